// SPDX-License-Identifier: Apache-2.0
/*
 * Pools drawn from seeds, each under round-robin, least-loaded and an ideal shared queue.
 * DISPATCH_SEED=N runs one seed, and with DISPATCH_SEEDS=COUNT so many from there on. DISPATCH_PRINT=1 prints
 * a line for each pool.
 */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "pool.h"

enum { SEEDS = 150, ACKS_VARIOUS = ACKS_AUTOMATIC + 1 };
enum trouble { NONE, NACKING, REJECTING, HANGING, JOINING, RECOVERING };

#define ONE_OF(rng, ...)                                                                                     \
    ((const unsigned[]){__VA_ARGS__}[rng_below(rng, sizeof((unsigned[]){__VA_ARGS__}) / sizeof(unsigned))])

struct drawn {
    struct pool pool;
    unsigned acks, prefetch, slowest, most_threads; /* prefetch: for each thread */
    unsigned trouble, troubled;
    unsigned lengths, length_ms, load_percent, burst;
    char name[240];
};

static unsigned from_environment(const char *name, unsigned otherwise) {
    const char *text = getenv(name);
    return text ? (unsigned)strtoul(text, NULL, 10) : otherwise;
}

static void draw_workers(struct drawn *d, struct rng *r) {
    unsigned most = ONE_OF(r, 4, 8, 8, 8, 20, 20, 60, WORKERS_MAX);
    unsigned count = most / 2 + (unsigned)rng_below(r, most / 2 + 1);
    d->acks = ONE_OF(r, ACKS_LATE, ACKS_LATE, ACKS_LATE, ACKS_LATE, ACKS_AT_START, ACKS_AT_START,
                     ACKS_AUTOMATIC, ACKS_VARIOUS);
    d->prefetch = ONE_OF(r, 1, 2, 4, 4, 10, 32, PREFETCH_AMPLE);
    d->slowest = ONE_OF(r, 1, 1, 2, 8);
    d->most_threads = ONE_OF(r, 1, 1, 2, THREADS_MAX);
    d->trouble = ONE_OF(r, NONE, NONE, NONE, NACKING, REJECTING, HANGING, JOINING, RECOVERING);
    d->troubled = d->trouble == NONE ? 0 : 1 + (unsigned)rng_below(r, (count + 3) / 4);
    for (unsigned i = 0; i < count; i++) {
        struct worker w = {.threads = ONE_OF(r, 1, d->most_threads)};
        w.slowness = ONE_OF(r, 1, 1, d->slowest);
        w.acks = (enum acks)(d->acks == ACKS_VARIOUS ? rng_below(r, ACKS_VARIOUS) : d->acks);
        w.prefetch = w.acks == ACKS_AUTOMATIC ? PREFETCH_AMPLE : d->prefetch * w.threads;
        pool_add_workers(&d->pool, 1, w);
    }
}

/* The load refers to the workers without trouble. */
static void draw_jobs(struct drawn *d, struct rng *r) {
    struct pool *p = &d->pool;
    double capacity = 0;
    for (unsigned i = d->troubled; i < p->worker_count; i++)
        capacity += p->workers[i].threads / p->workers[i].slowness;
    d->lengths = ONE_OF(r, EQUAL, EXPONENTIAL, MIXED, RARELY_LONG);
    d->length_ms = ONE_OF(r, 5, 50, 390, 390, 5000, 120000);
    d->load_percent = ONE_OF(r, 30, 50, 70, 85);
    d->burst = ONE_OF(r, 1, 1, 1, 6, 40);
    double length = d->length_ms / 1e3, pause = length / capacity * 100 / d->load_percent;
    pool_draw_jobs(p, (unsigned)fmin(600 + 15 * capacity, JOBS_MAX), d->burst, pause,
                   (enum lengths)d->lengths, length);
}

static void draw_trouble(struct drawn *d, struct rng *r) {
    static const enum fault faults[] = {[NACKING] = NACKS, [REJECTING] = REJECTS, [HANGING] = HANGS};
    struct pool *p = &d->pool;
    usec_t span = pool_last_publish(p) - FIRST_JOB_US;
    p->max_deliveries = ONE_OF(r, 0, 3, 3, 5);
    if (d->trouble == HANGING)
        p->ack_timeout = USEC_S + span / 10;
    if (rng_below(r, 4) == 0)
        p->failover_at = FIRST_JOB_US + span / 2;
    for (unsigned i = 0; i < d->troubled; i++) {
        struct worker *w = &p->workers[i];
        usec_t at = FIRST_JOB_US + span * ONE_OF(r, 1, 2, 3, 4) / 10;
        if (d->trouble == JOINING) {
            w->joins_at = at;
        } else if (d->trouble == RECOVERING) {
            w->slow_until = at;
        } else {
            w->fault = faults[d->trouble];
            w->fault_at = rng_below(r, 2) ? at : 0;
            w->acks = ACKS_LATE;
        }
    }
}

static void draw(struct drawn *d, unsigned seed) {
    static const char *const acks[] = {"late", "start", "auto", "various"};
    static const char *const lengths[] = {"equal", "exponential", "mixed", "rarely-long"};
    static const char *const troubles[] = {"trouble", "nacking", "rejecting",
                                           "hanging", "joining", "recovering"};
    struct pool *p = &d->pool;
    struct rng *r = &p->rng;
    *p = pool_new(seed, 1, 1);
    p->gateways = ONE_OF(r, 1, 2, 3);
    p->partitions = ONE_OF(r, 1, 1, 3, 12);
    p->latency = ONE_OF(r, 100, 500, 3000);
    draw_workers(d, r);
    draw_jobs(d, r);
    draw_trouble(d, r);
    bool scattered = d->burst > 1 && rng_below(r, 2); /* each job of a burst is a batch of its own */
    for (unsigned i = 0; scattered && i < p->job_count; i++)
        p->jobs[i].at += i;
    snprintf(
        d->name, sizeof d->name,
        "seed=%u acks=%s prefetch=%u slowest=%u threads=%u %s=%u attempts=%u %s=%ums load=%u%% burst=%u%s "
        "link=%dus%s",
        seed, acks[d->acks], d->prefetch, d->slowest, d->most_threads, troubles[d->trouble], d->troubled,
        p->max_deliveries, lengths[d->lengths], d->length_ms, d->load_percent, d->burst,
        scattered ? " scattered" : "", (int)p->latency, p->failover_at ? " failover" : "");
}

static bool may_lose_jobs(const struct drawn *d) {
    if (d->trouble == REJECTING)
        return true;
    if (!d->pool.max_deliveries)
        return false;
    if (d->trouble == HANGING) /* a last attempt may go to a worker that the leader has not seen hang yet */
        return d->troubled > 1 || d->pool.failover_at;
    return d->trouble == NACKING;
}

static void check_jobs(const struct drawn *d, const struct outcome *o, const char *mode, const char *text) {
    cr_expect(!o->stranded, "%s strands %u jobs: %s", mode, o->stranded, text);
    cr_expect(!o->repeated, "%s repeats %u jobs: %s", mode, o->repeated, text);
    cr_expect(!o->lost || may_lose_jobs(d), "%s loses jobs: %s", mode, text);
    cr_expect(!o->wrongly_to_hung, "%s gives hung workers %u retries: %s", mode, o->wrongly_to_hung, text);
}

/* Returns a difference in waits, in seconds, that is small beside a job and a few round trips. */
static double negligible(const struct drawn *d) {
    return 0.1 * d->length_ms / 1e3 + 4.0 * (double)d->pool.latency / USEC_S + 0.002;
}

static void check_not_much_worse(const struct drawn *d, const struct comparison *c) {
    const struct outcome *rr = &c->round_robin, *ll = &c->least_loaded;
    unsigned few = d->pool.job_count * 3 / 100;
    cr_expect(ll->lost <= rr->lost + rr->lost / 4 + few, "least-loaded gives up far more: %s", c->text);
    if (ll->wait + ll->work < rr->wait + rr->work) /* the jobs have waited for faster workers */
        return;
    if (rr->lost <= ll->lost + few) /* otherwise, round-robin's workers had less to do */
        cr_expect(ll->wait <= 1.5 * rr->wait + negligible(d), "least-loaded waits far longer: %s", c->text);
}

Test(drawn, least_loaded_is_never_much_worse_and_mostly_better) {
    static struct drawn d;
    unsigned first = from_environment("DISPATCH_SEED", 1);
    unsigned count = from_environment("DISPATCH_SEEDS", getenv("DISPATCH_SEED") ? 1 : SEEDS);
    unsigned improvable = 0, better = 0;
    double log_ratios = 0;
    for (unsigned seed = first; seed < first + count; seed++) {
        draw(&d, seed);
        struct comparison c = pool_compare(&d.pool, d.name);
        check_jobs(&d, &c.round_robin, "round-robin", c.text);
        check_jobs(&d, &c.least_loaded, "least-loaded", c.text);
        check_not_much_worse(&d, &c);
        log_ratios += log((c.least_loaded.wait + negligible(&d)) / (c.round_robin.wait + negligible(&d)));
        /* automatic acks tell the broker nothing about the load */
        if (d.acks == ACKS_AUTOMATIC || c.round_robin.wait < 1.25 * c.ideal_wait + negligible(&d))
            continue;
        improvable++;
        better += c.least_loaded.wait < 0.9 * c.round_robin.wait;
    }
    if (getenv("DISPATCH_PRINT"))
        printf("least-loaded is better in %u of the %u pools that leave room; geometric mean of all ll/rr "
               "%.3f\n",
               better, improvable, exp(log_ratios / count));
    if (count >= SEEDS)
        cr_expect(3 * better >= 2 * improvable, "least-loaded is better in only %u of %u pools", better,
                  improvable);
}

/* One partition, and single jobs for workers that always have credit. */
Test(drawn, round_robin_takes_turns) {
    for (unsigned seed = 1; seed <= 20; seed++) {
        struct pool p = pool_new(seed, 1 + seed % GATEWAYS_MAX, 1);
        unsigned count = ONE_OF(&p.rng, 2, 3, 6, 8, 9, 30, WORKERS_MAX), out_of_turn = 0;
        pool_add_workers(&p, count,
                         (struct worker){.prefetch = 32, .acks = (enum acks)rng_below(&p.rng, ACKS_VARIOUS)});
        for (unsigned i = 0; i < 10 * count; i++) {
            double pause = ONE_OF(&p.rng, 10, 100, 5000) / 1e3;
            pool_add_jobs(&p, 1, pause, ONE_OF(&p.rng, 1, 250, 3000) / 1e3);
        }
        struct outcome o = pool_run(&p, DISPATCH_ROUND_ROBIN);
        for (unsigned i = count; i < p.job_count; i++)
            out_of_turn += o.jobs[i].worker != o.jobs[i - count].worker || o.shares[o.jobs[i].worker] != 10;
        cr_expect(!out_of_turn, "seed %u: %u jobs out of turn among %u workers", seed, out_of_turn, count);
    }
}
