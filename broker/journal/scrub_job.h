// SPDX-License-Identifier: Apache-2.0
/* The scrub's work on the disk. It uses the files by name, and holds no lock while it waits for the disk. */
#ifndef MAILROOM_JOURNAL_SCRUB_JOB_H
#define MAILROOM_JOURNAL_SCRUB_JOB_H

#include "journal/format.h"
#include "journal/job.h"
#include "journal/scrub_stamp.h"

enum scrub_verdict { SCRUB_GOOD, SCRUB_WRONG, SCRUB_MISSING, SCRUB_REFUSED };

struct scrub_look {
    bool wanted;
    uint32_t newest;           /* later segments may have no header yet */
    enum scrub_verdict folder; /* SCRUB_REFUSED: unknown */
    struct store_view *files;
    enum scrub_verdict *verdicts;
    size_t count;
};

/* A position in one segment. A failed step leaves it where the next step has to try again. */
struct scrub_cursor {
    uint32_t segment; /* 0: none */
    uint32_t end;
    uint32_t at;
    uint32_t record, body_left, crc, expected_crc; /* of the record that contains `at` */
};

struct scrub_step {
    uint64_t bytes; /* to read; 0: no step */
    uint32_t newest;
    struct scrub_cursor cursor;
    enum scrub_verdict verdict;
    uint64_t read_bytes;
    bool finished;   /* the segment */
    bool disk_works; /* just after the failure, another read succeeded */
};

enum { SCRUB_PROBE_PLACES = 8, SCRUB_IDENTITY_FILE = 0 };

struct scrub_probe {
    struct position places[SCRUB_PROBE_PLACES];
    size_t count; /* 0: no probe */
    bool failed;  /* at all places */
};

struct scrub_save {
    bool wanted, succeeded;
    struct scrub_stamp stamp;
};

struct scrub_job {
    struct journal_job job; /* first */
    uint64_t identity;
    struct scrub_look look;
    struct scrub_step step;
    struct scrub_probe probe;
    struct scrub_save save;
    _Atomic bool done;
};

void scrub_job_run(struct journal_job *job);

/* scrub_thread.c */
struct scrub_thread *scrub_thread_start(struct journal_job *job);
void scrub_thread_wake(struct scrub_thread *t); /* runs the job once */
void scrub_thread_stop(struct scrub_thread *t);

#endif
