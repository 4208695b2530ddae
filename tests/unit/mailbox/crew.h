// SPDX-License-Identifier: Apache-2.0
/* Workers for a world. Each takes its messages in order, on a number of threads, in steps of 10 ms. */
#ifndef MAILROOM_TESTS_MAILBOX_CREW_H
#define MAILROOM_TESTS_MAILBOX_CREW_H

#include "world.h"

enum { CREW_JOBS_MAX = 2048, CREW_WORKERS_MAX = 4, CREW_HELD_MAX = 256 };

enum deed { ACKS, NACKS, REJECTS, RELEASES, CRASHES };

struct conduct {
    enum deed deed;
    usec_t takes;
};

struct worker {
    unsigned threads, prefetch; /* 0: one thread; as many as the threads */
    unsigned batch;             /* it begins no job until it holds so many */
    struct conduct fault;       /* unless that is ACKS, it does this to every job */
    unsigned done, failed, crashes;
    /* the rest belongs to crew.c */
    char name;
    usec_t starts_at; /* while it is down */
    struct {
        uint64_t offset;
        uint32_t number;
        usec_t ends_at; /* 0: it has not begun */
    } held[CREW_HELD_MAX];
    unsigned held_count;
};

struct crew {
    struct world *w;
    struct worker workers[CREW_WORKERS_MAX];
    unsigned workers_count, jobs_count, starts;
    struct conduct jobs[CREW_JOBS_MAX]; /* by offset */
    unsigned runs[CREW_JOBS_MAX];
    unsigned good_jobs, good_done;
};

struct crew *crew_open(struct world *w);
void crew_close(struct crew *c); /* with its world */
struct worker *crew_hire(struct crew *c, const struct worker *plan);
#define HIRE(c, ...) crew_hire(c, &(struct worker){__VA_ARGS__})
/* keys: the jobs have so many keys in turn; 0: each has its own. */
enum { NO_KEY = INT32_MAX };
void crew_publish(struct crew *c, unsigned count, unsigned keys, struct conduct each);
void crew_work(struct crew *c, usec_t time);
/* Works until all jobs that can succeed are done. False: that takes longer than the limit. */
bool crew_finishes(struct crew *c, usec_t limit);
void crew_kill(struct crew *c, struct worker *worker); /* it starts again after 100 ms */

#endif
