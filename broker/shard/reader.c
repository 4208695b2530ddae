// SPDX-License-Identifier: Apache-2.0
/*
 * Reads from disk (rlog/read.c) on a thread of their own, because the loop must not wait for the disk.
 */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "shard/process.h"

enum { STAND_IN_US = 50000 };

struct reader {
    struct shard_process *process;
    pthread_t thread;
    pthread_mutex_t lock; /* for all fields below */
    pthread_cond_t wake;
    struct rlog_read *first, *last; /* to read */
    struct rlog_read *done, **done_end;
    bool stopping;
    bool standing_in;
    bool posted; /* process->read_event */
};

/* Called with the lock. */
static void wait_for_work(struct reader *r) {
    struct shard_process *p = r->process;
    struct timespec until;
    if (!r->standing_in) {
        pthread_cond_wait(&r->wake, &r->lock);
        return;
    }
    until = clock_after(CLOCK_MONOTONIC, STAND_IN_US);
    if (pthread_cond_timedwait(&r->wake, &r->lock, &until) != ETIMEDOUT)
        return;
    r->standing_in = atomic_fetch_sub(&p->stand_in_left, STAND_IN_US) > 0;
    if (r->standing_in)
        child_beat(p->child);
}

void reader_stand_in(void *host) {
    struct shard_process *p = host;
    struct reader *r = p->reader;
    if (!r || p->stand_in_left > 0)
        return;
    pthread_mutex_lock(&r->lock);
    p->stand_in_left = PROCESS_LONG_TURN_US;
    if (!r->standing_in)
        pthread_cond_signal(&r->wake);
    r->standing_in = true;
    pthread_mutex_unlock(&r->lock);
}

static void *run(void *arg) {
    struct reader *r = arg;
    for (;;) {
        pthread_mutex_lock(&r->lock);
        while (!r->first && !r->stopping)
            wait_for_work(r);
        struct rlog_read *job = r->stopping ? NULL : r->first;
        if (job)
            r->first = job->next;
        if (!r->first)
            r->last = NULL;
        pthread_mutex_unlock(&r->lock);
        if (!job)
            return NULL;

        rlog_read_execute(job);
        job->next = NULL;
        pthread_mutex_lock(&r->lock);
        *r->done_end = job;
        r->done_end = &job->next;
        bool post = !r->posted;
        r->posted = true;
        pthread_mutex_unlock(&r->lock);
        if (post)
            loop_post(r->process->loop, &r->process->read_event);
    }
}

static void on_done(struct loop_event *event) {
    struct shard_process *p =
        (struct shard_process *)((char *)event - offsetof(struct shard_process, read_event));
    struct reader *r = p->reader;
    if (!r)
        return; /* posted just before it was stopped */
    pthread_mutex_lock(&r->lock);
    struct rlog_read *job = r->done;
    r->done = NULL;
    r->done_end = &r->done;
    r->posted = false;
    pthread_mutex_unlock(&r->lock);
    while (job) {
        struct rlog_read *next = job->next;
        rlog_read_done(job, loop_now(p->loop));
        job = next;
    }
}

void reader_give(void *host, struct rlog_read *job) {
    struct reader *r = ((struct shard_process *)host)->reader;
    job->next = NULL;
    pthread_mutex_lock(&r->lock);
    if (r->last)
        r->last->next = job;
    else
        r->first = job;
    r->last = job;
    pthread_cond_signal(&r->wake);
    pthread_mutex_unlock(&r->lock);
}

struct reader *reader_start(struct shard_process *p) {
    struct reader *r = xcalloc(1, sizeof *r);
    r->process = p;
    r->done_end = &r->done;
    p->read_event.fire = on_done;
    pthread_mutex_init(&r->lock, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&r->wake, &monotonic);
    pthread_condattr_destroy(&monotonic);
    CHECK(pthread_create(&r->thread, NULL, run, r) == 0);
    return r;
}

static void free_all(struct rlog_read *job) {
    while (job) {
        struct rlog_read *next = job->next;
        rlog_read_free(job);
        job = next;
    }
}

void reader_stop(struct reader *r) {
    pthread_mutex_lock(&r->lock);
    r->stopping = true;
    pthread_cond_signal(&r->wake);
    pthread_mutex_unlock(&r->lock);
    pthread_join(r->thread, NULL);
    free_all(r->first);
    free_all(r->done);
    pthread_mutex_destroy(&r->lock);
    pthread_cond_destroy(&r->wake);
    r->process->reader = NULL;
    free(r);
}
