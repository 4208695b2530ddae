// SPDX-License-Identifier: Apache-2.0
/* Describes a pool of workers and its jobs, and runs it in simulated time. A run is deterministic. */
#ifndef MAILROOM_TESTS_DISPATCH_POOL_H
#define MAILROOM_TESTS_DISPATCH_POOL_H

#include <stdbool.h>

#include "base/rng.h"
#include "base/units.h"
#include "model/settings/settings.h"

enum { WORKERS_MAX = 200, THREADS_MAX = 8, JOBS_MAX = 3000, GATEWAYS_MAX = 3, PARTITIONS_MAX = 12 };
enum { PREFETCH_AMPLE = 256, FIRST_JOB_US = 2000000 };

enum acks { ACKS_LATE, ACKS_AT_START, ACKS_AUTOMATIC };
enum fault { HEALTHY, NACKS, REJECTS, HANGS };
enum lengths {
    EQUAL,
    EXPONENTIAL,
    MIXED,      /* one job in ten takes 30 times as long as the others */
    RARELY_LONG /* one job in 500 takes 600 times as long: two minutes beside jobs of 0.2 s */
};

/* A worker renews its leases unless it hangs or batches. Worker n uses gateway n, modulo their number. */
struct worker {
    unsigned threads, prefetch;
    double slowness; /* multiplies the length of each job */
    enum acks acks;
    unsigned batch;   /* acks only when it has done so many jobs; needs one thread and ACKS_LATE */
    enum fault fault; /* only with ACKS_LATE */
    usec_t fault_at, joins_at;
    usec_t slow_until; /* jobs that start earlier take 20 times as long */
};

struct job {
    usec_t at, length;
    bool poison;    /* every worker nacks it */
    bool skipped;   /* on the first attempt, its worker goes on with other jobs and never answers */
    bool set_aside; /* its worker goes on with other jobs, and acks it after the time of a hundred */
};

struct pool {
    struct rng rng;
    unsigned gateways, partitions, max_deliveries;
    unsigned padding; /* bytes that each job has beyond a hundred */
    usec_t latency;   /* of the slowest link between nodes, one way */
    usec_t ack_timeout;
    usec_t failover_at;     /* 0: the leaders stay */
    unsigned measured_from; /* earlier jobs count neither in the mean wait nor in the shares */
    unsigned worker_count, job_count;
    struct worker workers[WORKERS_MAX];
    struct job jobs[JOBS_MAX]; /* those of the same time are one batch */
};

struct outcome {
    double wait; /* seconds from the publish to the start of the work: the mean of the jobs that were done */
    double work; /* likewise, from the start of the work to its end */
    unsigned lost;            /* jobs that were rejected, or have used up their attempts */
    unsigned stranded;        /* jobs that were still in the mailbox long after the last publish */
    unsigned repeated;        /* jobs that were done more than once */
    unsigned wrongly_to_hung; /* retries for a worker whose lease the same leader has seen run out */
    unsigned shares[WORKERS_MAX];
    struct work {
        unsigned worker;
        usec_t start, end; /* 0: the job was not done */
    } jobs[JOBS_MAX];
};

struct pool pool_new(uint64_t seed, unsigned gateways, unsigned partitions);
/* Adds equal workers, by default of one thread and slowness 1. */
void pool_add_workers(struct pool *p, unsigned count, struct worker worker);
/* Adds equal jobs, each after a pause. Times are in seconds. */
void pool_add_jobs(struct pool *p, unsigned count, double pause, double length);
/* Adds jobs that arrive at random, `burst` at a time. `pause` and `length` are the means for one job. */
void pool_draw_jobs(struct pool *p, unsigned count, unsigned burst, double pause, enum lengths lengths,
                    double length);
usec_t pool_last_publish(const struct pool *p);

struct outcome pool_run(const struct pool *p, unsigned dispatch);
/* Returns the mean wait if the healthy workers take the jobs from one queue, without prefetch or latency. */
double pool_ideal_wait(const struct pool *p);

struct comparison {
    struct outcome round_robin, least_loaded;
    double ideal_wait;
    char text[400];
};
/* Runs all three. Prints the text if DISPATCH_PRINT is set. */
struct comparison pool_compare(const struct pool *p, const char *name);

#endif
