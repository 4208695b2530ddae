// SPDX-License-Identifier: Apache-2.0
#include "journal/commit_thread.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/gamble.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/units.h"
#include "base/xalloc.h"

struct queue {
    struct journal_job *first;
    struct journal_job **end;
};

struct stand_in { /* under the mutex */
    pthread_t thread;
    pthread_cond_t work;
    bool may_write; /* the commit thread is busy with something other than writing */
    bool writes;    /* the first of commit_thread.turns */
    bool stop;
};

struct commit_thread {
    struct store *store;
    usec_t free_at; /* used by the thread only: the time of the next step of freeing */
    struct job_unsynced unsynced; /* used by the thread that may write; late turns wait here until sync_at */
    usec_t sync_at;
    usec_t batch_wait, batch_due; /* these three are used by the thread only: see expect_batch */
    struct gamble sharing;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t work;
    struct queue turns;  /* under the mutex */
    struct queue chores; /* under the mutex; earlier turns may still be queued */
    struct queue ready;  /* used by the thread only; the turns before them are done before the next chore */
    bool stop;           /* under the mutex */
    size_t awaited;      /* under the mutex: so many of `turns` have write_awaited */
    struct stand_in stand_in;
};

static void queue_clear(struct queue *q) {
    q->first = NULL;
    q->end = &q->first;
}

static struct journal_job *dequeue(struct queue *q) {
    struct journal_job *job = q->first;
    q->first = job->next;
    if (!q->first)
        queue_clear(q);
    return job;
}

/* Called with the mutex, which is released while this waits. False: the time has come. */
static bool wait_for_work(struct commit_thread *t, usec_t until) {
    if (until == USEC_NEVER)
        return pthread_cond_wait(&t->work, &t->mutex) == 0;
    struct timespec at = {until / 1000000, until % 1000000 * 1000};
    return pthread_cond_timedwait(&t->work, &t->mutex, &at) != ETIMEDOUT;
}

/* There is no space for the next segment, because other programs have filled the disk. Waiting loses
 * nothing, and queued removals may free space. */
static bool wait_for_space(void *thread) {
    struct commit_thread *t = thread;
    usec_t until = monotonic_us() + COMMIT_SPACE_PAUSE_US;
    /* A segment must not be sealed before the next one exists: after a restart, that would look like a lost
     * end of the journal. A seal only makes the start faster. */
    while (t->ready.first && t->ready.first->kind == JOB_SEAL)
        journal_job_forget(dequeue(&t->ready));
    if (t->ready.first)
        job_run_chore(dequeue(&t->ready));
    pthread_mutex_lock(&t->mutex);
    while (!t->stop && wait_for_work(t, until)) {
    }
    bool stop = t->stop;
    pthread_mutex_unlock(&t->mutex);
    store_measure(t->store);
    return !stop;
}

static usec_t next_sync(const struct commit_thread *t) {
    if (!t->unsynced.last)
        return USEC_NEVER;
    if (t->unsynced.urgency == URGENCY_LATE)
        return t->sync_at;
    return t->unsynced.urgency == URGENCY_SHARED ? t->batch_due : 0;
}

/* After a sync of messages, their acks and their publishers' next messages arrive almost together. If the acks
 * began a sync at once, those messages would wait for two syncs. So on a slow disk, the acks wait for them.
 * The wait outlasts one sync, because another replica may be that far behind. With a shorter one, the replicas
 * would take turns at being late. */
static void expect_batch(struct commit_thread *t, enum urgency synced, usec_t took) {
    if (t->batch_due && synced == URGENCY_BATCH)
        gamble_won(&t->sharing);
    else if (t->batch_due)
        gamble_lost(&t->sharing);
    bool waits = synced == URGENCY_BATCH && took >= COMMIT_SLOW_SYNC_US && gamble_try(&t->sharing);
    t->batch_wait = waits ? MIN(took + took / 2, JOURNAL_LATE_SYNC_US) : 0;
    t->batch_due = 0;
}

static void begin_batch_wait(struct commit_thread *t) {
    if (t->unsynced.urgency == URGENCY_SHARED && t->batch_wait && !t->batch_due)
        t->batch_due = monotonic_us() + t->batch_wait;
}

static usec_t next_free_step(const struct commit_thread *t) {
    return trash_empty(&t->store->trash) || store_failed(t->store) ? USEC_NEVER : t->free_at;
}

static void free_step(struct commit_thread *t) {
    usec_t began = monotonic_us();
    bool hurry = store_free_step(t->store);
    usec_t ended = monotonic_us(), pause = hurry ? 0 : COMMIT_FREE_PAUSE_FACTOR * (ended - began);
    t->free_at = ended + MIN(pause, COMMIT_FREE_PAUSE_US_MAX);
}

static void plan_sync(struct commit_thread *t) {
    if (!t->unsynced.last)
        t->sync_at = monotonic_us() + JOURNAL_LATE_SYNC_US;
}

/* ---- the stand-in ---- */

static bool stand_in_has_work(const struct commit_thread *t) {
    return t->stand_in.may_write && t->awaited;
}

static void *stand_in_main(void *arg) {
    struct commit_thread *t = arg;
    struct stand_in *s = &t->stand_in;
    pthread_mutex_lock(&t->mutex);
    while (!s->stop) {
        if (!stand_in_has_work(t)) {
            pthread_cond_wait(&s->work, &t->mutex);
            continue;
        }
        struct journal_job *turn = t->turns.first;
        s->writes = true;
        pthread_mutex_unlock(&t->mutex);
        plan_sync(t);
        bool is_written = job_try_turn(turn, &t->unsynced);
        pthread_mutex_lock(&t->mutex);
        s->writes = false;
        if (is_written)
            t->awaited -= dequeue(&t->turns)->write_awaited;
        else
            s->may_write = false;
        if (!s->may_write)
            pthread_cond_signal(&t->work);
    }
    pthread_mutex_unlock(&t->mutex);
    return NULL;
}

static void hand_writing_over(struct commit_thread *t) {
    pthread_mutex_lock(&t->mutex);
    t->stand_in.may_write = true;
    bool has_work = stand_in_has_work(t);
    pthread_mutex_unlock(&t->mutex);
    if (has_work)
        pthread_cond_signal(&t->stand_in.work);
}

/* Called with the mutex. */
static void take_writing_back(struct commit_thread *t) {
    t->stand_in.may_write = false;
    while (t->stand_in.writes)
        pthread_cond_wait(&t->work, &t->mutex);
}

/* ---- the commit thread ---- */

/* All that can wait for the disk. The turns of a sync are chosen before the stand-in may add any. True: a sync
 * has ended. */
static bool do_slow_work(struct commit_thread *t) {
    struct job_unsynced written = {0};
    if (t->ready.first || monotonic_us() >= next_sync(t)) { /* a chore relies on the turns before it */
        written = t->unsynced;
        t->unsynced = (struct job_unsynced){0};
    } else if (monotonic_us() < next_free_step(t)) {
        return false;
    }
    bool syncs = written.last;
    enum urgency urgency = written.urgency;
    usec_t began = monotonic_us();
    hand_writing_over(t);
    job_sync_turns(&written);
    if (syncs)
        expect_batch(t, urgency, monotonic_us() - began);
    if (t->ready.first) /* only one, so that turns do not wait for all of them */
        job_run_chore(dequeue(&t->ready));
    if (monotonic_us() >= next_free_step(t))
        free_step(t);
    return syncs;
}

static void *commit_main(void *arg) {
    struct commit_thread *t = arg;
    pthread_mutex_lock(&t->mutex);
    for (;;) {
        struct journal_job *turns = t->turns.first;
        queue_clear(&t->turns);
        t->awaited = 0;
        if (t->chores.first) { /* ready after `turns` */
            *t->ready.end = t->chores.first;
            t->ready.end = t->chores.end;
            queue_clear(&t->chores);
        }
        if (t->stop && t->unsynced.last)
            t->unsynced.urgency = URGENCY_NOW;
        bool idle = !turns && !t->ready.first && monotonic_us() < next_sync(t);
        if (idle && t->stop)
            break;
        if (idle && monotonic_us() < next_free_step(t)) {
            wait_for_work(t, MIN(next_sync(t), next_free_step(t)));
            continue;
        }
        pthread_mutex_unlock(&t->mutex);
        plan_sync(t);
        job_write_turns(turns, &t->unsynced);
        begin_batch_wait(t);
        bool has_synced = do_slow_work(t);
        pthread_mutex_lock(&t->mutex);
        take_writing_back(t);
        begin_batch_wait(t); /* the stand-in may have written acks */
        /* A publisher that has just got its receipt is about to send again. If late turns began their sync
         * at once, each of its messages would wait for two syncs. */
        if (has_synced)
            t->sync_at = monotonic_us() + JOURNAL_LATE_SYNC_US;
    }
    pthread_mutex_unlock(&t->mutex);
    return NULL;
}

struct commit_thread *commit_thread_start(struct store *s) {
    struct commit_thread *t = xcalloc(1, sizeof *t);
    sigset_t all, before;
    pthread_condattr_t monotonic;
    t->store = s;
    s->wait_for_space = wait_for_space;
    s->waiter = t;
    pthread_mutex_init(&t->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&t->work, &monotonic);
    pthread_condattr_destroy(&monotonic);
    pthread_cond_init(&t->stand_in.work, NULL);
    queue_clear(&t->turns);
    queue_clear(&t->chores);
    queue_clear(&t->ready);
    /* the owner's thread handles signals */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    CHECK(pthread_create(&t->thread, NULL, commit_main, t) == 0);
    CHECK(pthread_create(&t->stand_in.thread, NULL, stand_in_main, t) == 0);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return t;
}

void commit_thread_execute(void *thread, struct journal_job *job) {
    struct commit_thread *t = thread;
    struct queue *q = job->kind == JOB_TURN ? &t->turns : &t->chores;
    pthread_mutex_lock(&t->mutex);
    job->next = NULL;
    *q->end = job;
    q->end = &job->next;
    t->awaited += job->write_awaited;
    pthread_cond_t *work = stand_in_has_work(t) ? &t->stand_in.work : &t->work;
    pthread_mutex_unlock(&t->mutex);
    pthread_cond_signal(work); /* after unlocking, or the thread would wake only to wait for the mutex */
}

void commit_thread_stop(struct commit_thread *t) {
    pthread_mutex_lock(&t->mutex);
    t->stop = true;
    pthread_cond_signal(&t->work);
    pthread_mutex_unlock(&t->mutex);
    pthread_join(t->thread, NULL);
    pthread_mutex_lock(&t->mutex);
    t->stand_in.stop = true;
    pthread_cond_signal(&t->stand_in.work);
    pthread_mutex_unlock(&t->mutex);
    pthread_join(t->stand_in.thread, NULL);
    pthread_cond_destroy(&t->stand_in.work);
    pthread_cond_destroy(&t->work);
    pthread_mutex_destroy(&t->mutex);
    free(t);
}
