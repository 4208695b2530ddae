// SPDX-License-Identifier: Apache-2.0
#include "model/ranking.h"

enum {
    NS_PER_US = 1000,
    MEMORY = 8,       /* measurements that make up a consumer's pace */
    POOL_MEMORY = 16, /* the same for a pool */
    MESSAGE_WEIGHT = 16,
    WEIGHT_MAX = 1024 * MESSAGE_WEIGHT,
    NOISE_US = 1000,  /* shorter times say more about the broker than about a consumer */
    IDLE_JOBS = 8,    /* an idle consumer's wait counts after the time of so many of its jobs */
    FAILING = 2,      /* failures in a row */
    OVERDUE_PART = 4, /* of the time of an overdue job is expected for each further one */
    SPREAD_PART = 3,  /* of the pool's spread is added to every pace */
    REST_JOBS_MAX = 8,
    REST_US_MIN = 20000, /* a returned message is ready again by then */
    HELD_MAX = 1000000,
    RUN_US = 10000, /* of work */
    PATIENCE_PART = 8,
    PATIENCE_US_MAX = 20000
};
#define JOB_US_MAX     (21600 * USEC_S)
#define JOB_US_UNKNOWN (600 * USEC_S) /* before the pool's first ack */
#define RANK_IDLE      (INT64_MIN / 2)
#define RANK_FAILING   (INT64_MAX / 2)

static int64_t within(int64_t value, int64_t least, int64_t most) {
    if (value < least)
        return least;
    return value < most ? value : most;
}

static int64_t at_most(uint64_t value, int64_t most) {
    return value < (uint64_t)most ? (int64_t)value : most;
}

/* ---- measuring ---- */

void workload_begins(struct workload *w, usec_t now) {
    w->since = now;
}

/* Old measurements fade with each new one, not with each ack. Otherwise a consumer that acks a hundred
 * messages at once would seem to need no time. */
void workload_acked(struct workload *w, uint64_t messages, usec_t now) {
    struct pace *p = &w->pace;
    int64_t count = at_most(messages, HELD_MAX);
    int64_t error = within(now - w->since, 0, JOB_US_MAX) * NS_PER_US / count + 1 - p->mean_ns;
    if (now - w->measured_at >= NOISE_US) {
        w->measured_at = now;
        w->weight -= w->weight / MEMORY;
        if (p->mean_ns)
            p->spread_ns += ((error < 0 ? -error : error) - p->spread_ns) / MEMORY;
    }
    int64_t weight = within(count * MESSAGE_WEIGHT, 1, WEIGHT_MAX);
    w->weight = (uint32_t)within(w->weight + weight, 1, (int64_t)MEMORY * WEIGHT_MAX);
    p->mean_ns += error * weight / w->weight;
    w->failures = 0;
    w->since = now;
}

void workload_failed(struct workload *w, uint64_t messages, usec_t now) {
    w->failures = (uint32_t)at_most(w->failures + messages, REST_JOBS_MAX);
    w->since = now;
}

bool workload_is_failing(const struct workload *w) {
    return w->failures >= FAILING;
}

struct workload_report workload_report(const struct workload *w, uint64_t held, usec_t now) {
    return (struct workload_report){
        .pace = w->pace, .failures = w->failures, .age = now - w->since, .held = held};
}

void workload_adopt(struct workload *w, const struct workload_report *report, usec_t now) {
    w->pace.mean_ns = within(report->pace.mean_ns, 0, JOB_US_MAX * NS_PER_US);
    w->pace.spread_ns = within(report->pace.spread_ns, 0, JOB_US_MAX * NS_PER_US);
    w->weight = w->pace.mean_ns ? MEMORY * MESSAGE_WEIGHT : 0;
    w->failures = (uint32_t)at_most(report->failures, REST_JOBS_MAX);
    w->since = now - within(report->age, 0, HELD_MAX * JOB_US_MAX);
}

void ranking_learn(struct pace *pool, const struct workload *w) {
    int64_t memory = pool->mean_ns ? POOL_MEMORY : 1;
    pool->mean_ns += (w->pace.mean_ns - pool->mean_ns) / memory;
    pool->spread_ns += (w->pace.spread_ns - pool->spread_ns) / memory;
}

/* ---- ranking ---- */

static usec_t pool_job(const struct pace *pool) {
    return pool->mean_ns ? pool->mean_ns / NS_PER_US : JOB_US_UNKNOWN;
}

static usec_t own_job(const struct workload *w, const struct pace *pool) {
    return w->pace.mean_ns ? w->pace.mean_ns / NS_PER_US : pool_job(pool);
}

static struct rank busy_rank(const struct workload *w, int64_t held, const struct pace *pool,
                             usec_t known_at) {
    usec_t job = own_job(w, pool) + NOISE_US;
    struct rank r = {.patience = within(job / PATIENCE_PART, 0, PATIENCE_US_MAX)};
    usec_t current = job;
    while (w->since + current <= known_at && current < JOB_US_MAX)
        current *= 2;
    usec_t further =
        within(current / OVERDUE_PART, job, INT64_MAX) + pool->spread_ns / NS_PER_US / SPREAD_PART;
    r.until = w->since + current;
    r.value = r.until + (held + w->failures) * further;
    return r;
}

struct rank ranking_of(const struct workload *w, uint64_t held, const struct pace *pool, usec_t known_at,
                       usec_t now) {
    usec_t rest_ends = w->since + w->failures * within(pool_job(pool), REST_US_MIN, JOB_US_MAX);
    if (!held && rest_ends <= now)
        return (struct rank){RANK_IDLE + rest_ends + IDLE_JOBS * own_job(w, pool), USEC_NEVER, 0};
    struct rank r = busy_rank(w, at_most(held, HELD_MAX), pool, known_at);
    if (workload_is_failing(w)) {
        r.value += RANK_FAILING;
        r.patience = PATIENCE_US_MAX;
    }
    if (r.patience < NOISE_US / 2)
        r.patience = 0;
    if (!held)
        r.until = rest_ends;
    else if (r.until <= now)
        r.until = USEC_NEVER;
    return r;
}

uint64_t ranking_run(const struct workload *w) {
    if (!w->pace.mean_ns || w->failures)
        return 1;
    return (uint64_t)((int64_t)RUN_US * NS_PER_US / w->pace.mean_ns) + 1;
}
