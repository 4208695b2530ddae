// SPDX-License-Identifier: Apache-2.0
/*
 * The jobs of the journal's thread. A turn is one write per segment and one sync; queued turns share
 * the sync. Chores (sealing a segment, reserving space for the next one, removing files) run one by
 * one between turns.
 *
 * The job of a turn is part of the turn. After completed() was called for its ticket, it must not be
 * used. Chores are freed by the code that runs them.
 */
#ifndef MAILROOM_JOURNAL_JOB_H
#define MAILROOM_JOURNAL_JOB_H

#include "journal/journal.h"
#include "journal/store.h"

enum job_kind { JOB_TURN, JOB_SEAL, JOB_RESERVE, JOB_REMOVE, JOB_FETCH, JOB_MEASURE, JOB_SCRUB };

struct job_write {
    uint32_t segment;
    uint32_t begin_bytes; /* not 0: create the segment's file first */
    uint32_t offset;
    const struct iovec *pieces;
    size_t count;
};

/* Called when turns are written and synced; shared by the jobs of a journal. */
struct job_hooks {
    void (*completed)(void *ctx, uint64_t ticket);
    void (*written)(void *ctx, uint64_t ticket);
    void (*filled)(void *ctx);
    void *ctx;
};

enum urgency {      /* of a turn's sync */
    URGENCY_LATE,   /* it may wait for JOURNAL_LATE_SYNC_US */
    URGENCY_SHARED, /* acks and similar entries: on a slow disk, they may wait briefly for the next batch */
    URGENCY_NOW,
    URGENCY_BATCH /* now, and the turn has messages */
};

struct journal_job {
    struct journal_job *next;
    struct store *store;
    const struct job_hooks *hooks;
    enum job_kind kind;
    uint64_t ticket; /* JOB_TURN */
    enum urgency urgency; /* JOB_TURN */
    bool write_awaited; /* JOB_TURN: it has an entry of journal_write_entry_late */
    struct job_write *writes;
    size_t writes_count;
    uint32_t segment; /* JOB_SEAL, JOB_REMOVE */
    uint8_t *data;    /* JOB_SEAL: owned */
    size_t size;
};

/* Turns that are written, but not synced. Initially zeroed. */
struct job_unsynced {
    const struct journal_job *last; /* NULL: none */
    uint32_t segment;               /* that has unsynced bytes; 0: none */
    enum urgency urgency;           /* the highest */
};

/* The two halves of job_run_turns. False: the disk failed. */
bool job_write_turns(struct journal_job *list, struct job_unsynced *u);
bool job_sync_turns(struct job_unsynced *u);
/* Write one turn while another thread syncs earlier ones or runs a chore. False: the turn needs a new segment
 * or space, or the disk failed. It is left to job_write_turns then. */
bool job_try_turn(struct journal_job *job, struct job_unsynced *u);
/* Write all turns of the list, sync, call the hooks. False: the disk failed. */
bool job_run_turns(struct journal_job *list);
/* Run a chore and free it. */
void job_run_chore(struct journal_job *job);

/* For JOB_SEAL, set its data and size too. */
struct journal_job *job_chore(struct store *s, enum job_kind kind, uint32_t segment);

#endif
