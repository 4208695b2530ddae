// SPDX-License-Identifier: Apache-2.0
/* Pools that each show one way in which dispatch can go wrong. DISPATCH_PRINT=1 prints their waits. */
#include <criterion/criterion.h>

#include "pool.h"

static const struct worker unlimited = {.prefetch = PREFETCH_AMPLE};

/* Runs the body with `p` as an empty pool on one node, and on three nodes with 3 and with 12 partitions. */
#define IN_EACH_LAYOUT(name)                                                                                 \
    static void name(struct pool p);                                                                         \
    Test(one_partition, name) {                                                                              \
        name(pool_new(1, 1, 1));                                                                             \
    }                                                                                                        \
    Test(three_partitions, name) {                                                                           \
        name(pool_new(1, 3, 3));                                                                             \
    }                                                                                                        \
    Test(twelve_partitions, name) {                                                                          \
        name(pool_new(1, 3, 12));                                                                            \
    }                                                                                                        \
    static void name(struct pool p)

static unsigned largest(const unsigned shares[WORKERS_MAX]) {
    unsigned most = 0;
    for (unsigned i = 0; i < WORKERS_MAX; i++)
        most = shares[i] > most ? shares[i] : most;
    return most;
}

static struct comparison with_faulty_worker(struct pool *p, enum fault fault, const char *name) {
    p->max_deliveries = 3;
    pool_add_workers(p, 1, (struct worker){.prefetch = PREFETCH_AMPLE, .fault = fault});
    pool_add_workers(p, 3, unlimited);
    pool_add_jobs(p, 100, 0.15, 0.2);
    struct comparison c = pool_compare(p, name);
    cr_expect(!c.round_robin.stranded && !c.least_loaded.stranded, "%s", c.text);
    return c;
}

IN_EACH_LAYOUT(nacking_worker_attracts_no_jobs) {
    struct comparison c = with_faulty_worker(&p, NACKS, __func__);
    cr_expect(c.least_loaded.lost <= 3, "%s", c.text);
}

IN_EACH_LAYOUT(rejecting_worker_attracts_no_jobs) {
    struct comparison c = with_faulty_worker(&p, REJECTS, __func__);
    cr_expect(c.least_loaded.lost <= 30, "%s", c.text);
}

IN_EACH_LAYOUT(hung_worker_loses_no_job) {
    p.ack_timeout = 2 * USEC_S;
    struct comparison c = with_faulty_worker(&p, HANGS, __func__);
    cr_expect(!c.round_robin.lost && !c.least_loaded.lost, "%s", c.text);
    cr_expect(!c.round_robin.wrongly_to_hung && !c.least_loaded.wrongly_to_hung,
              "the hung worker gets retries: %s", c.text);
}

static void expect_work_for_all(const struct pool *p, const struct comparison *c, double longest_wait) {
    unsigned least = (p->job_count - p->measured_from) / p->worker_count / 4;
    for (unsigned i = 0; i < p->worker_count; i++)
        cr_expect(c->round_robin.shares[i] >= least && c->least_loaded.shares[i] >= least,
                  "worker %u got %u and %u: %s", i, c->round_robin.shares[i], c->least_loaded.shares[i],
                  c->text);
    cr_expect(c->round_robin.wait < longest_wait && c->least_loaded.wait < longest_wait, "%s", c->text);
}

static void check_skipping_workers(struct pool p, unsigned count, const char *name) {
    unsigned skipped = count - 1;
    p.max_deliveries = 1;
    p.ack_timeout = 4 * USEC_S;
    pool_add_workers(&p, count, unlimited);
    pool_add_jobs(&p, skipped, 0.1, 0.2);
    for (unsigned i = 0; i < skipped; i++)
        p.jobs[i].skipped = true;
    pool_add_jobs(&p, 1, 7, 0.2);
    pool_add_jobs(&p, 60 * count, 0.25 / count, 0.2);
    struct comparison c = pool_compare(&p, name);
    expect_work_for_all(&p, &c, 0.3);
    cr_expect(c.round_robin.lost == skipped && c.least_loaded.lost == skipped, "%s", c.text);
}

IN_EACH_LAYOUT(workers_that_skip_a_job_get_more) {
    check_skipping_workers(p, 3, __func__);
    check_skipping_workers(p, 20, __func__);
}

/* All workers but one hold a part of a batch during a lull. Afterwards, all are needed. */
static void check_batching_workers(struct pool p, unsigned count, unsigned attempts, const char *name) {
    p.max_deliveries = attempts;
    p.ack_timeout = 8 * USEC_S;
    pool_add_workers(&p, count, (struct worker){.prefetch = 40, .batch = 20});
    p.workers[0].batch = 0;
    pool_add_jobs(&p, 3 * count, 0.01, 0.05);
    p.measured_from = p.job_count;
    pool_add_jobs(&p, 1, 9, 0.05);
    pool_add_jobs(&p, 2400, 0.05 / count / 0.97, 0.05);
    struct comparison c = pool_compare(&p, name);
    expect_work_for_all(&p, &c, 3);
}

IN_EACH_LAYOUT(workers_that_batch_get_more_after_a_lull) {
    check_batching_workers(p, 4, 0, __func__);
    check_batching_workers(p, 4, 1, __func__);
    check_batching_workers(p, 10, 0, __func__);
}

/* Jobs take 50 ms, and one takes two minutes. Only jobs that arrive while that one is overdue count. */
static void check_long_job(struct pool p, unsigned count, unsigned prefetch, double load, const char *name) {
    enum { LONG_JOB = 300 };
    unsigned parked = 0;
    pool_add_workers(&p, count, (struct worker){.prefetch = prefetch});
    pool_draw_jobs(&p, 1500, 1, 0.05 / count / load, EQUAL, 0.05);
    p.jobs[LONG_JOB].length = 120 * USEC_S;
    struct comparison c = pool_compare(&p, name);
    for (unsigned i = LONG_JOB; i < p.job_count; i++)
        if (p.jobs[i].at > c.least_loaded.jobs[LONG_JOB].start + 100 * USEC_MS)
            parked += c.least_loaded.jobs[i].start - p.jobs[i].at > 3 * USEC_S;
    cr_expect(parked <= 1, "%u jobs at load %.1f, prefetch %u: %s", parked, load, prefetch, c.text);
}

IN_EACH_LAYOUT(one_job_at_most_waits_behind_a_long_one) {
    for (unsigned count = 4; count <= 16; count *= 2) {
        check_long_job(p, count, 4, 0.1, __func__);
        check_long_job(p, count, 4, 0.5, __func__);
        check_long_job(p, count, PREFETCH_AMPLE, 0.5, __func__);
    }
}

IN_EACH_LAYOUT(new_worker_is_not_flooded) {
    pool_add_workers(&p, 4, unlimited);
    pool_add_jobs(&p, 30, 0.2, 0.5);
    p.workers[3].joins_at = pool_last_publish(&p) + USEC_S;
    p.measured_from = p.job_count;
    pool_add_jobs(&p, 1, 2, 0.5);
    pool_add_jobs(&p, 39, 0, 0.5);
    struct comparison c = pool_compare(&p, __func__);
    unsigned most = largest(c.least_loaded.shares);
    cr_expect(most <= 14, "one worker got %u of 40: %s", most, c.text);
}

IN_EACH_LAYOUT(slow_worker_is_not_flooded_after_a_failover) {
    pool_add_workers(&p, 1, (struct worker){.prefetch = 32, .slowness = 10});
    pool_add_workers(&p, 3, (struct worker){.prefetch = 32});
    pool_add_jobs(&p, 100, 0.1, 0.2);
    p.failover_at = pool_last_publish(&p);
    p.measured_from = p.job_count;
    pool_add_jobs(&p, 100, 0.1, 0.2);
    struct comparison c = pool_compare(&p, __func__);
    cr_expect(c.least_loaded.wait < 0.2, "%s", c.text);
}

IN_EACH_LAYOUT(automatic_acks_take_turns) {
    pool_add_workers(&p, 4, (struct worker){.prefetch = PREFETCH_AMPLE, .acks = ACKS_AUTOMATIC});
    pool_add_jobs(&p, 120, 0.1, 0.2);
    struct comparison c = pool_compare(&p, __func__);
    for (unsigned first = 0; first + 20 <= p.job_count; first++) {
        unsigned shares[WORKERS_MAX] = {0};
        for (unsigned i = first; i < first + 20; i++)
            shares[c.least_loaded.jobs[i].worker]++;
        cr_assert(largest(shares) <= 10, "one worker got %u of 20 successive jobs: %s", largest(shares),
                  c.text);
    }
}

IN_EACH_LAYOUT(recovered_worker_is_used_again) {
    pool_add_workers(&p, 3, (struct worker){.prefetch = 10});
    pool_add_jobs(&p, 30, 0, 0.05);
    p.workers[0].slow_until = pool_last_publish(&p) + 10 * USEC_S;
    p.measured_from = p.job_count;
    for (unsigned i = 0; i < 50; i++) {
        pool_add_jobs(&p, 1, i ? 0.5 : 10.5, 0.05);
        pool_add_jobs(&p, 5, 0, 0.05);
    }
    struct comparison c = pool_compare(&p, __func__);
    cr_expect(c.least_loaded.shares[0] >= 45, "it got %u of 300: %s", c.least_loaded.shares[0], c.text);
}

/* Half of the workers are idle at any time, so each wait is needless. */
IN_EACH_LAYOUT(no_job_waits_beside_an_idle_worker) {
    unsigned late = 0;
    pool_add_workers(&p, 6, (struct worker){.prefetch = 4});
    pool_add_jobs(&p, 120, 0.3, 0.9);
    struct comparison c = pool_compare(&p, __func__);
    for (unsigned i = 20; i < p.job_count; i++)
        late += c.least_loaded.jobs[i].start - p.jobs[i].at > USEC_S / 4;
    cr_expect(late <= 5, "%u of 100 jobs waited over 250 ms: %s", late, c.text);
}

/* Several partitions choose at the same moment. If all took the same worker, jobs would wait for 2.5 s. */
static void check_scattered_bursts(struct pool p, unsigned gateways, const char *name) {
    p.gateways = gateways;
    pool_add_workers(&p, 6, (struct worker){.prefetch = 10});
    for (unsigned i = 0; i < 50; i++) {
        pool_add_jobs(&p, 1, 10, 1);
        pool_add_jobs(&p, 5, 10e-6, 1);
    }
    struct comparison c = pool_compare(&p, name);
    cr_expect(c.least_loaded.wait < 0.3 && c.round_robin.wait < 0.6, "%s", c.text);
}

IN_EACH_LAYOUT(partitions_choose_different_workers) {
    check_scattered_bursts(p, 1, __func__);
    check_scattered_bursts(p, 3, __func__);
}

IN_EACH_LAYOUT(round_robin_reaches_the_workers_of_all_nodes) {
    p.latency = 500;
    pool_add_workers(&p, 3, unlimited);
    pool_add_jobs(&p, 30, 0, 0.5);
    struct outcome o = pool_run(&p, DISPATCH_ROUND_ROBIN);
    cr_expect(largest(o.shares) == 10, "one worker got %u of 30", largest(o.shares));
}

/* Equal workers and evenly spaced, equal jobs are the best case of round-robin. Some jobs are like `odd`. */
static void check_odd_jobs(struct pool p, unsigned percent, struct job odd, const char *name) {
    pool_add_workers(&p, 4, (struct worker){.prefetch = 100});
    pool_add_jobs(&p, 1000, 0.1, 0.3);
    for (unsigned i = 0; i < p.job_count; i++) {
        odd.at = p.jobs[i].at;
        if (rng_below(&p.rng, 100) < percent)
            p.jobs[i] = odd;
    }
    struct comparison c = pool_compare(&p, name);
    cr_expect(c.least_loaded.wait < c.round_robin.wait + 0.12, "%s", c.text);
}

IN_EACH_LAYOUT(jobs_that_are_set_aside_are_no_load) {
    check_odd_jobs(p, 10, (struct job){.length = 100, .set_aside = true}, __func__);
}

IN_EACH_LAYOUT(bad_jobs_do_not_count_against_their_workers) {
    p.max_deliveries = 4;
    check_odd_jobs(p, 10, (struct job){.length = 100, .poison = true}, __func__);
    p.max_deliveries = 1;
    check_odd_jobs(p, 40, (struct job){.length = 300 * USEC_MS, .poison = true}, __func__);
}

/* Celery holds tasks with a countdown like this. */
IN_EACH_LAYOUT(workers_that_have_set_all_jobs_aside_get_more) {
    pool_add_workers(&p, 3, unlimited);
    pool_add_jobs(&p, 30, 0.01, 0.0001);
    for (unsigned i = 0; i < p.job_count; i++)
        p.jobs[i].set_aside = true;
    p.workers[2].joins_at = pool_last_publish(&p) + USEC_S / 10;
    p.measured_from = p.job_count;
    pool_add_jobs(&p, 100, 0.5, 1);
    struct comparison c = pool_compare(&p, __func__);
    cr_expect(c.least_loaded.wait < 1, "%s", c.text);
}

/* One worker sets aside a job and the try that follows. The other one alone is just fast enough. */
IN_EACH_LAYOUT(worker_that_has_set_its_try_aside_relieves_a_busy_pool) {
    pool_add_workers(&p, 2, (struct worker){.prefetch = 16});
    pool_add_jobs(&p, 2, 3, 0.5);
    p.jobs[0].skipped = p.jobs[1].skipped = true;
    p.ack_timeout = 900 * USEC_S;
    p.workers[1].joins_at = pool_last_publish(&p) + USEC_S;
    for (unsigned burst = 0; burst < 240; burst++) {
        pool_add_jobs(&p, 1, 3, 0.5);
        pool_add_jobs(&p, 4, 0.001, 0.5);
    }
    p.measured_from = 100 + 60 * p.partitions; /* each leader learns from its own jobs */
    struct comparison c = pool_compare(&p, __func__);
    expect_work_for_all(&p, &c, 0.8);
}

static void check_unequal_threads(struct pool *p, double length, const char *name) {
    pool_add_workers(p, 2, (struct worker){.prefetch = 32});
    pool_add_workers(p, 1, (struct worker){.prefetch = 32, .threads = 8});
    pool_add_jobs(p, 400, 0.15 * length, length);
    for (unsigned i = 0; i < p->job_count; i++) /* as on a busy host */
        p->jobs[i].length += (usec_t)rng_below(&p->rng, (uint64_t)p->jobs[i].length / 5);
    p->measured_from = 100;
    struct comparison c = pool_compare(p, name);
    cr_expect(c.least_loaded.wait < 0.1 * length, "%s", c.text);
}

IN_EACH_LAYOUT(more_threads_get_more_jobs) {
    check_unequal_threads(&p, 0.4, __func__);
}

IN_EACH_LAYOUT(more_threads_get_more_jobs_of_minutes) {
    check_unequal_threads(&p, 120, __func__);
}

/* A gateway lends a new consumer's credit for small messages, so the leader returns that credit. */
Test(one_partition, large_jobs_reach_all_workers) {
    for (unsigned count = 3; count <= 30; count *= 10) {
        struct pool p = pool_new(1, 1, 1);
        p.padding = 10000;
        pool_add_workers(&p, count, (struct worker){.prefetch = 4});
        pool_add_jobs(&p, 10, 0.1, 0.05);
        p.workers[0].joins_at = pool_last_publish(&p);
        pool_add_jobs(&p, 10 * count, 0.1, 0.05);
        struct comparison c = pool_compare(&p, __func__);
        for (unsigned i = 0; i < count; i++)
            cr_assert(c.round_robin.shares[i] >= 8 && c.least_loaded.shares[i] >= 8,
                      "worker %u got %u and %u: %s", i, c.round_robin.shares[i], c.least_loaded.shares[i],
                      c.text);
    }
}

Test(twelve_partitions, the_first_jobs_go_to_different_workers) {
    struct pool p = pool_new(1, 1, 12);
    pool_add_workers(&p, 6, unlimited);
    pool_add_jobs(&p, 12, 0.1, 5);
    struct outcome o = pool_run(&p, DISPATCH_ROUND_ROBIN);
    cr_expect(largest(o.shares) <= 4, "one worker got %u of 12", largest(o.shares));
}

/* Four workers at 54 % load. Nine jobs in ten take 0.1 s, the others 3 s. */
static struct comparison check_unequal_jobs(const char *name, unsigned prefetch, enum acks acks,
                                            double ratio) {
    struct pool p = pool_new(1, 1, 1);
    pool_add_workers(&p, 4, (struct worker){.prefetch = prefetch, .acks = acks});
    pool_draw_jobs(&p, JOBS_MAX, 1, 0.39 / 4 / 0.54, MIXED, 0.39);
    struct comparison c = pool_compare(&p, name);
    cr_expect(c.least_loaded.wait <= ratio * c.round_robin.wait, "above %.2f: %s", ratio, c.text);
    return c;
}

Test(unequal_jobs, prefetch_1_is_nearly_ideal) {
    struct comparison c = check_unequal_jobs("prefetch 1", 1, ACKS_LATE, 1.05);
    cr_expect(c.round_robin.wait >= c.ideal_wait && c.round_robin.wait <= 1.1 * c.ideal_wait, "%s", c.text);
}

Test(unequal_jobs, prefetch_4) {
    check_unequal_jobs("prefetch 4", 4, ACKS_LATE, 0.45);
}

Test(unequal_jobs, acks_at_the_start) {
    check_unequal_jobs("Celery's defaults", 4, ACKS_AT_START, 0.6);
}

Test(unequal_jobs, automatic_acks) {
    check_unequal_jobs("automatic acks", PREFETCH_AMPLE, ACKS_AUTOMATIC, 1.1);
}
