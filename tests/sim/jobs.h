// SPDX-License-Identifier: Apache-2.0
/* The theme `jobs`: mailboxes and messages with the features of a job queue, and their invariants. */
#ifndef MAILROOM_SIM_JOBS_H
#define MAILROOM_SIM_JOBS_H

#include "clients.h"
#include "proto/attributes.h"

enum { JOB_IDS = 64 /* an id is one byte, from 'A' on */ };

struct scheduled {
    struct stamp stamp;
    int64_t due;
    bool ended; /* promoted or purged */
};

struct job_log {                 /* of one partition */
    struct scheduled *scheduled; /* in the order of the log */
    size_t scheduled_count, scheduled_capacity;
    int64_t id_stamps[JOB_IDS]; /* when each was last stored */
    usec_t dedup_window;        /* as committed here; the metadata has a change earlier */
};

/* ---- jobs.c: the workload ---- */
void jobs_draw_clients(struct sim *s);            /* before the mailboxes are drawn */
void jobs_draw_box(struct sim *s, struct box *b); /* after all its other settings */
void jobs_start(struct sim *s);
enum job_kind { JOB_PLAIN, JOB_NOW, JOB_LATER };
enum job_kind jobs_draw_batch(struct sim *s);
struct batch_attributes jobs_draw_message(struct sim *s, const struct box *b, enum job_kind kind);

/* ---- check_jobs.c: scheduled, unique, fresh ---- */
/* A message of a committed batch. If it has got an offset, its origin is recorded already. */
void jobs_committed(struct sim *s, uint64_t partition, const struct batch_header *h, uint32_t number,
                    const struct batch_message *m, const struct stamp *stamp);
void jobs_check_filtered(struct sim *s, uint64_t partition, const struct batch_header *h);
void jobs_settings(struct job_log *l, const struct entry *e);
void jobs_purged(struct job_log *l);
void jobs_before_settings(struct process *p, const struct partition *at);
void jobs_delivery(struct process *p, uint64_t partition, int subscription, uint64_t offset, uint64_t epoch);
size_t jobs_waiting(const struct job_log *l);

/* ---- unbound.c: unbound ---- */
void unbound_start(struct sim *s);

/* ---- owner.c: owned ---- */
void owner_start(struct sim *s);
bool owner_done(struct sim *s, char *reason, size_t size);

#endif
