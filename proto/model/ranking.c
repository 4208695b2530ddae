// SPDX-License-Identifier: Apache-2.0
#include "model/ranking.h"
#include "base/minmax.h"

enum {
    MILLION = 1000000,
    POOL_MEMORY = 16,     /* measurements that make up what is usual */
    RECOVERY_MEMORY = 32, /* the same for recoveries */
    QUEUE_MEMORY = 64,    /* and for the load that a delivery finds, */
    QUEUED_MAX = 3,       /* which counts only up to this, so that a single burst changes little */
    IDLE_JOBS = 8,        /* an idle consumer's wait counts after the time of so many of its jobs */
    OVERDUE_PART = 4,     /* of the time of an overdue job is expected for each further one */
    TAIL_FACTOR = 8,      /* with a long tail, the time of a job so far counts so many times */
    SILENT_JOBS = 8,
    TRY_JOBS = 6,     /* a message waits for so many jobs elsewhere, for each unanswered try of a consumer */
    FAILING = 2,      /* unusual failures in a row */
    EXCUSED_MAX = 16, /* failures in a row that are usual if every ack follows one */
    REST_JOBS_MAX = 8,
    REST_US_MIN = 20000, /* a returned message is ready again by then */
    LOAD_MAX = MILLION,
    RUN_US = 10000, /* of work */
    PATIENCE_PART = 8,
    PATIENCE_US_MAX = 20000,
    SILENT_PATIENCE_US_MAX = 100000
};
#define JOB_US_UNKNOWN (600 * USEC_S) /* before the pool's first ack */
#define RANK_IDLE      (INT64_MIN / 2)
#define RANK_FAILING   (INT64_MAX / 2)

/* ---- the pool ---- */

void ranking_learn_ack(struct usual *pool, const struct workload *w, bool after_failure) {
    int64_t memory = pool->pace.mean_ns ? POOL_MEMORY : 1;
    if (!w->pace.mean_ns)
        return;
    pool->pace.mean_ns += (w->pace.mean_ns - pool->pace.mean_ns) / memory;
    pool->pace.spread_ns += (w->pace.spread_ns - pool->pace.spread_ns) / memory;
    pool->recoveries += ((after_failure ? MILLION : 0) - pool->recoveries) / RECOVERY_MEMORY;
}

void ranking_learn_load(struct usual *pool, uint64_t load) {
    pool->queued += ((int64_t)MIN(load, QUEUED_MAX) * MILLION - pool->queued) / QUEUE_MEMORY;
}

/* One long pause, such as a night, changes little. */
void ranking_learn_round(struct usual *pool, usec_t round) {
    usec_t most = workload_clamp(POOL_MEMORY * pool->round, USEC_S, WORKLOAD_JOB_US_MAX);
    pool->round += (workload_clamp(round, 0, most) - pool->round) / POOL_MEMORY;
}

static usec_t pool_job(const struct usual *pool) {
    return pool->pace.mean_ns ? pool->pace.mean_ns / WORKLOAD_NS_PER_US : JOB_US_UNKNOWN;
}

/* ---- a consumer ---- */

static usec_t own_job(const struct workload *w, const struct usual *pool) {
    return WORKLOAD_NOISE_US + (w->pace.mean_ns ? w->pace.mean_ns / WORKLOAD_NS_PER_US : pool_job(pool));
}

static int64_t unusual_failures(const struct workload *w, const struct usual *pool) {
    int64_t excused = (pool->recoveries * EXCUSED_MAX + MILLION / 2) / MILLION;
    return workload_clamp(w->failures - excused, 0, REST_JOBS_MAX);
}

static usec_t rest_of(const struct workload *w, const struct usual *pool) {
    return unusual_failures(w, pool) * MAX(pool_job(pool), REST_US_MIN);
}

/* A consumer that is known to set messages aside is expected to have done so with one overdue message. */
static usec_t idle_from(const struct workload *w, uint64_t load, const struct usual *pool) {
    if (!load)
        return w->since + rest_of(w, pool);
    if (load > 1 || !w->overtakes)
        return USEC_NEVER;
    usec_t job = MAX(own_job(w, pool), pool_job(pool));
    return w->took_at + rest_of(w, pool) + job + job / 2;
}

/* Returns the first of step, 2 * step, 4 * step and so on that is longer than the time. */
static usec_t doubled_beyond(usec_t step, usec_t time) {
    while (step <= time && step < WORKLOAD_JOB_US_MAX)
        step *= 2;
    return step;
}

/* Where a few jobs are far longer than the rest, a job that has taken long is likely to be one of those. */
static bool has_long_tail(const struct usual *pool) {
    return pool->pace.spread_ns > pool->pace.mean_ns;
}

static struct rank busy_rank(const struct workload *w, int64_t load, const struct usual *pool,
                             usec_t known_at) {
    usec_t job = own_job(w, pool), elapsed = known_at - w->since;
    usec_t current = doubled_beyond(job, elapsed);
    usec_t further = MAX(job, current / OVERDUE_PART);
    struct rank r = {.value = w->since + current + load * further,
                     .until = w->since + current,
                     .patience = workload_clamp(job / PATIENCE_PART, 0, PATIENCE_US_MAX)};
    if (has_long_tail(pool)) {
        usec_t step = doubled_beyond(WORKLOAD_NOISE_US + pool_job(pool) / TAIL_FACTOR, elapsed);
        r.value += TAIL_FACTOR * workload_clamp(step, 0, pool_job(pool));
        r.until = w->since + MIN(step, current);
    }
    return r;
}

/* A try may make one message wait for long. That is no worse if nearly every message waits anyway. */
static bool is_short_of_workers(const struct usual *pool) {
    return pool->queued >= MILLION - MILLION / 10;
}

/* Returns how many messages a consumer has got while it was overdue, at most. Whenever the silence has
 * doubled, they count as one or none, so that no load is too high for a further try. */
static int64_t unanswered_tries(const struct workload *w, int64_t load, const struct usual *pool,
                                usec_t silence, usec_t now) {
    usec_t tried_after = w->took_at - w->since;
    if (tried_after <= WORKLOAD_NOISE_US + pool_job(pool))
        return 0;
    bool has_doubled = now - w->took_at >= MAX(silence, tried_after);
    if (!has_doubled)
        return load - 1;
    if (w->overtakes || is_short_of_workers(pool))
        return 0;
    return MIN(load - 1, 1);
}

/* A silent consumer is in a long job, or has set its messages aside. Only a further message can tell which.
 * The first such try needs all other consumers to be busy, and later ones need queues there. */
static void allow_tries(struct rank *r, const struct workload *w, int64_t load, const struct usual *pool,
                        usec_t now) {
    usec_t job = WORKLOAD_NOISE_US + pool_job(pool);
    usec_t silence = rest_of(w, pool) + SILENT_JOBS * MAX(own_job(w, pool), MAX(job, pool->round));
    if (now < w->since + silence) {
        r->until = MIN(r->until, w->since + silence);
        return;
    }
    int64_t tries = unanswered_tries(w, load, pool, silence, now);
    r->value = MIN(r->value, now + tries * TRY_JOBS * job);
    r->until = MIN(r->until, now + job);
    r->patience = MIN((now - w->since) / PATIENCE_PART, SILENT_PATIENCE_US_MAX);
}

struct rank ranking_of(const struct workload *w, uint64_t load, const struct usual *pool, usec_t known_at,
                       usec_t now) {
    usec_t idle_at = idle_from(w, load, pool);
    if (idle_at <= now)
        return (struct rank){RANK_IDLE + idle_at + IDLE_JOBS * own_job(w, pool), USEC_NEVER, 0};
    int64_t failures = unusual_failures(w, pool);
    int64_t jobs = load < LOAD_MAX ? (int64_t)load : LOAD_MAX;
    struct rank r = busy_rank(w, jobs + failures, pool, known_at);
    if (failures >= FAILING) {
        r.value += RANK_FAILING;
        r.patience = PATIENCE_US_MAX;
    }
    if (r.patience < WORKLOAD_NOISE_US / 2)
        r.patience = 0;
    if (r.until <= now || r.until > idle_at)
        r.until = idle_at;
    if (load)
        allow_tries(&r, w, jobs, pool, now);
    return r;
}

uint64_t ranking_run(const struct workload *w) {
    if (!w->pace.mean_ns || w->failures)
        return 1;
    return (uint64_t)((int64_t)RUN_US * WORKLOAD_NS_PER_US / w->pace.mean_ns) + 1;
}
