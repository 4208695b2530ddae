// SPDX-License-Identifier: Apache-2.0
#include "pool.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "events.h"
#include "wiring.h"

enum { CLIENT_LINK_US = 100, SLOW_FACTOR = 20, FAILURES_PER_JOB_LENGTH = 100, LEASE_MARGIN_US = 20000 };

/* ---- the description ---- */

struct pool pool_new(uint64_t seed, unsigned gateways, unsigned partitions) {
    return (struct pool){.rng = {seed},
                         .gateways = gateways,
                         .partitions = partitions,
                         .latency = 300,
                         .ack_timeout = 36000 * USEC_S};
}

void pool_add_workers(struct pool *p, unsigned count, struct worker worker) {
    CHECK(p->worker_count + count <= WORKERS_MAX);
    worker.threads = worker.threads ? worker.threads : 1;
    worker.slowness = worker.slowness > 0 ? worker.slowness : 1;
    while (count--)
        p->workers[p->worker_count++] = worker;
}

usec_t pool_last_publish(const struct pool *p) {
    return p->job_count ? p->jobs[p->job_count - 1].at : FIRST_JOB_US;
}

void pool_add_jobs(struct pool *p, unsigned count, double pause, double length) {
    CHECK(p->job_count + count <= JOBS_MAX);
    while (count--) {
        struct job job = {pool_last_publish(p) + (usec_t)(pause * USEC_S), (usec_t)(length * USEC_S)};
        p->jobs[p->job_count++] = job;
    }
}

static double exponential(struct rng *rng) {
    return -log((double)(1 + rng_below(rng, 1000000)) / 1e6);
}

void pool_draw_jobs(struct pool *p, unsigned count, unsigned burst, double pause, enum lengths lengths,
                    double length) {
    for (unsigned i = 0; i < count; i++) {
        double factor = 1;
        if (lengths == EXPONENTIAL)
            factor = exponential(&p->rng);
        if (lengths == MIXED)
            factor = (rng_below(&p->rng, 10) ? 1 : 30) / 3.9;
        if (lengths == RARELY_LONG)
            factor = (rng_below(&p->rng, 500) ? 1 : 600) / 2.2;
        pool_add_jobs(p, 1, i % burst ? 0 : burst * pause * exponential(&p->rng), factor * length);
    }
}

static usec_t time_for(const struct worker *w, const struct job *job, usec_t start) {
    return (usec_t)((double)job->length * w->slowness) * (start < w->slow_until ? SLOW_FACTOR : 1);
}

/* ---- workers ---- */

struct task {
    struct delivery delivery;
    bool settled;
};

/* What one leader has delivered to a worker since the worker hangs. */
struct hung_leases {
    uint64_t epoch;
    usec_t first_ends;
};

struct process {
    struct task *tasks; /* all that the worker has received */
    size_t received, started, capacity;
    unsigned busy;
    struct hung_leases hung[PARTITIONS_MAX];
};

/* The data of a worker's events. */
struct step {
    unsigned worker;
    size_t task;
    enum settle_kind kind;
    usec_t start;
};

static struct {
    const struct pool *pool;
    struct process processes[WORKERS_MAX];
    struct outcome outcome;
    usec_t mean_length, deadline;
    bool over;
} * run;

static enum fault fault_now(unsigned worker) {
    const struct worker *w = &run->pool->workers[worker];
    return events_now() >= w->fault_at ? w->fault : HEALTHY;
}

static struct task *task_of(const struct step *s) {
    return &run->processes[s->worker].tasks[s->task];
}

static void settlement_arrives(void *data) {
    const struct step *s = data;
    wiring_settle(&task_of(s)->delivery, s->kind);
}

static void settle(struct step s, enum settle_kind kind) {
    if (task_of(&s)->settled)
        return;
    task_of(&s)->settled = kind != SETTLE_EXTEND;
    s.kind = kind;
    AFTER(CLIENT_LINK_US, settlement_arrives, s);
}

static void renew(void *data) {
    const struct step *s = data;
    if (task_of(s)->settled || fault_now(s->worker) == HANGS)
        return;
    settle(*s, SETTLE_EXTEND);
    AFTER(run->pool->ack_timeout / 2, renew, *s);
}

static void start_tasks(unsigned worker);

static void ack_late(void *data) {
    settle(*(struct step *)data, SETTLE_ACK);
}

static void ack_full_batch(struct step last, unsigned batch) {
    if ((last.task + 1) % batch)
        return;
    for (size_t task = last.task + 1 - batch; task <= last.task; task++)
        settle((struct step){.worker = last.worker, .task = task}, SETTLE_ACK);
}

static void finish(void *data) {
    const struct step *s = data;
    run->processes[s->worker].busy--;
    if (fault_now(s->worker) == HANGS)
        return;
    if (s->kind == SETTLE_ACK) {
        struct work *work = &run->outcome.jobs[task_of(s)->delivery.job];
        run->outcome.repeated += work->end != 0;
        *work = (struct work){s->worker, s->start, events_now()};
    }
    if (run->pool->jobs[task_of(s)->delivery.job].set_aside)
        AFTER(100 * run->mean_length, ack_late, *s);
    else if (run->pool->workers[s->worker].batch)
        ack_full_batch(*s, run->pool->workers[s->worker].batch);
    else
        settle(*s, s->kind);
    start_tasks(s->worker);
}

static void start_tasks(unsigned worker) {
    const struct worker *w = &run->pool->workers[worker];
    struct process *p = &run->processes[worker];
    for (; p->busy < w->threads && p->started < p->received; p->busy++) {
        struct step s = {worker, p->started++, SETTLE_ACK, events_now()};
        usec_t time = time_for(w, &run->pool->jobs[task_of(&s)->delivery.job], s.start);
        if (fault_now(worker) != HEALTHY) {
            s.kind = w->fault == NACKS ? SETTLE_NACK : SETTLE_REJECT;
            time = run->mean_length / FAILURES_PER_JOB_LENGTH;
        }
        if (run->pool->jobs[task_of(&s)->delivery.job].poison)
            s.kind = SETTLE_NACK;
        if (w->acks == ACKS_AT_START)
            settle(s, SETTLE_ACK);
        AFTER(time, finish, s);
    }
}

static void judge_delivery_to_hung(const struct delivery *d) {
    struct hung_leases *h = &run->processes[d->worker].hung[d->partition];
    usec_t now = events_now(), ends = now + run->pool->ack_timeout;
    if (h->epoch != d->epoch)
        *h = (struct hung_leases){.epoch = d->epoch, .first_ends = ends};
    if (now >= h->first_ends + LEASE_MARGIN_US)
        run->outcome.wrongly_to_hung += d->attempt > 1;
}

static void receive(void *data) {
    const struct delivery *d = data;
    struct process *p = &run->processes[d->worker];
    if (fault_now(d->worker) == HANGS) {
        judge_delivery_to_hung(d);
        return;
    }
    if (run->pool->jobs[d->job].skipped && d->attempt == 1)
        return;
    struct step s = {.worker = d->worker, .task = p->received++};
    xgrow(&p->tasks, &p->capacity, p->received, sizeof *p->tasks);
    *task_of(&s) = (struct task){.delivery = *d};
    if (run->pool->workers[d->worker].acks == ACKS_AUTOMATIC)
        settle(s, SETTLE_ACK);
    if (!run->pool->workers[d->worker].batch)
        AFTER(run->pool->ack_timeout / 2, renew, s);
    start_tasks(d->worker);
}

/* ---- a run ---- */

static void deliver(const struct delivery *d) {
    AFTER(CLIENT_LINK_US, receive, *d);
}

static void join(void *data) {
    wiring_subscribe(*(unsigned *)data);
}

static void fail_over(void *data) {
    wiring_change_leaders();
}

static void check_end(void *data) {
    unsigned left = wiring_unsettled();
    for (unsigned i = 0; i < run->pool->worker_count; i++)
        left += run->processes[i].busy;
    run->over = !left || events_now() > run->deadline;
    events_add(USEC_S + run->mean_length, check_end, NULL, 0);
}

static void publish(void *data) {
    const struct pool *p = run->pool;
    unsigned first = *(unsigned *)data, end = first;
    while (end < p->job_count && p->jobs[end].at == events_now())
        end++;
    wiring_publish(first, end - first);
    if (end < p->job_count)
        AFTER(p->jobs[end].at - events_now(), publish, end);
    else
        check_end(NULL);
}

static void sum_up(const struct pool *p, struct outcome *o) {
    unsigned done = 0, measured = 0;
    for (unsigned i = 0; i < p->job_count; i++) {
        if (!o->jobs[i].end)
            continue;
        done++;
        if (i < p->measured_from)
            continue;
        measured++;
        o->shares[o->jobs[i].worker]++;
        o->work += (double)(o->jobs[i].end - o->jobs[i].start) / USEC_S;
        o->wait += (double)(o->jobs[i].start - p->jobs[i].at) / USEC_S;
    }
    o->wait /= measured ? measured : 1;
    o->work /= measured ? measured : 1;
    o->stranded = wiring_unsettled();
    o->lost = p->job_count - done - o->stranded;
}

struct outcome pool_run(const struct pool *p, unsigned dispatch) {
    unsigned first_job = 0;
    run = xcalloc(1, sizeof *run);
    run->pool = p;
    for (unsigned i = 0; i < p->job_count; i++)
        run->mean_length += p->jobs[i].length / p->job_count;
    /* enough for one slow thread to do all jobs */
    run->deadline = pool_last_publish(p) + SLOW_FACTOR * run->mean_length * p->job_count + 600 * USEC_S;
    wiring_open(p, dispatch, deliver);
    for (unsigned i = 0; i < p->worker_count; i++)
        AFTER(p->workers[i].joins_at, join, i);
    if (p->failover_at)
        events_add(p->failover_at, fail_over, NULL, 0);
    AFTER(p->jobs[0].at, publish, first_job);
    while (!run->over)
        events_step();
    struct outcome outcome = run->outcome;
    sum_up(p, &outcome);
    wiring_close();
    events_reset();
    for (unsigned i = 0; i < p->worker_count; i++)
        free(run->processes[i].tasks);
    free(run);
    return outcome;
}

/* ---- the ideal queue ---- */

struct thread {
    const struct worker *worker;
    usec_t free_at;
};

/* Gives the job to the fastest of the threads that can start first. Returns the start. */
static usec_t start_ideally(struct thread *threads, size_t count, const struct job *job) {
    size_t best = 0;
    usec_t best_start = USEC_NEVER, best_end = USEC_NEVER;
    for (size_t i = 0; i < count; i++) {
        const struct worker *w = threads[i].worker;
        usec_t start = threads[i].free_at > job->at ? threads[i].free_at : job->at;
        if (start > best_start)
            continue;
        if (w->fault != HEALTHY && start >= w->fault_at)
            continue;
        usec_t end = start + time_for(w, job, start);
        if (start < best_start || end < best_end) {
            best = i;
            best_start = start;
            best_end = end;
        }
    }
    threads[best].free_at = best_end;
    return best_start;
}

double pool_ideal_wait(const struct pool *p) {
    struct thread threads[WORKERS_MAX * THREADS_MAX];
    size_t count = 0;
    usec_t waits = 0;
    for (unsigned i = 0; i < p->worker_count; i++)
        for (unsigned k = 0; k < p->workers[i].threads; k++)
            threads[count++] = (struct thread){&p->workers[i], p->workers[i].joins_at};
    for (unsigned i = 0; i < p->job_count; i++) {
        usec_t start = start_ideally(threads, count, &p->jobs[i]);
        if (i >= p->measured_from)
            waits += start - p->jobs[i].at;
    }
    return (double)waits / USEC_S / (p->job_count - p->measured_from);
}

struct comparison pool_compare(const struct pool *p, const char *name) {
    struct comparison c = {.ideal_wait = pool_ideal_wait(p)};
    c.round_robin = pool_run(p, DISPATCH_ROUND_ROBIN);
    c.least_loaded = pool_run(p, DISPATCH_LEAST_LOADED);
    snprintf(c.text, sizeof c.text,
             "%s workers=%u partitions=%u gateways=%u | ms: rr %.1f ll %.1f ideal %.1f ll/rr %.2f | lost: rr "
             "%u ll %u of %u",
             name, p->worker_count, p->partitions, p->gateways, 1000 * c.round_robin.wait,
             1000 * c.least_loaded.wait, 1000 * c.ideal_wait, c.least_loaded.wait / c.round_robin.wait,
             c.round_robin.lost, c.least_loaded.lost, p->job_count);
    if (getenv("DISPATCH_PRINT")) {
        puts(c.text);
        fflush(stdout);
    }
    return c;
}
