// SPDX-License-Identifier: Apache-2.0
#include "journal/commit_thread.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/xalloc.h"

struct queue {
    struct journal_job *first;
    struct journal_job **end;
};

struct commit_thread {
    struct store *store;
    struct timespec fill_at; /* used by the thread only: no filling before this time */
    struct job_unsynced unsynced; /* used by the thread only; late turns wait here until sync_at */
    struct timespec sync_at;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t work;
    struct queue turns;  /* under the mutex */
    struct queue chores; /* under the mutex; earlier turns may still be queued */
    struct queue ready;  /* used by the thread only; the turns before them are done before the next chore */
    bool stop;           /* under the mutex */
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

static struct timespec time_in(long usec) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    t.tv_nsec += usec * 1000;
    t.tv_sec += t.tv_nsec / 1000000000;
    t.tv_nsec %= 1000000000;
    return t;
}

/* Nothing is queued. Called with the mutex, which is released while this waits or fills. */
static void idle(struct commit_thread *t) {
    if (t->unsynced.last) {
        pthread_cond_timedwait(&t->work, &t->mutex, &t->sync_at);
        return;
    }
    if (!store_unfilled(t->store)) {
        pthread_cond_wait(&t->work, &t->mutex);
        return;
    }
    if (pthread_cond_timedwait(&t->work, &t->mutex, &t->fill_at) != ETIMEDOUT)
        return;
    pthread_mutex_unlock(&t->mutex);
    store_fill(t->store);
    t->fill_at = time_in(COMMIT_FILL_PAUSE_US);
    pthread_mutex_lock(&t->mutex);
}

/* There is no space for the next segment, because other programs have filled the disk. Waiting loses
 * nothing, and queued removals may free space. */
static bool wait_for_space(void *thread) {
    struct commit_thread *t = thread;
    struct timespec until = time_in(COMMIT_SPACE_PAUSE_US);
    /* A segment must not be sealed before the next one exists: after a restart, that would look like a lost
     * end of the journal. A seal only makes the start faster. */
    while (t->ready.first && t->ready.first->kind == JOB_SEAL)
        journal_job_forget(dequeue(&t->ready));
    if (t->ready.first)
        job_run_chore(dequeue(&t->ready));
    pthread_mutex_lock(&t->mutex);
    while (!t->stop && pthread_cond_timedwait(&t->work, &t->mutex, &until) != ETIMEDOUT) {
    }
    bool stop = t->stop;
    pthread_mutex_unlock(&t->mutex);
    store_measure(t->store);
    return !stop;
}

static bool sync_is_due(const struct commit_thread *t) {
    if (!t->unsynced.last || t->unsynced.urgent)
        return t->unsynced.urgent;
    struct timespec now = time_in(0);
    return now.tv_sec > t->sync_at.tv_sec ||
           (now.tv_sec == t->sync_at.tv_sec && now.tv_nsec >= t->sync_at.tv_nsec);
}

static void *commit_main(void *arg) {
    struct commit_thread *t = arg;
    pthread_mutex_lock(&t->mutex);
    for (;;) {
        struct journal_job *turns = t->turns.first;
        queue_clear(&t->turns);
        if (t->chores.first) { /* ready after `turns` */
            *t->ready.end = t->chores.first;
            t->ready.end = t->chores.end;
            queue_clear(&t->chores);
        }
        t->unsynced.urgent |= t->stop && t->unsynced.last;
        if (!turns && !t->ready.first && !sync_is_due(t)) {
            if (t->stop)
                break;
            idle(t);
            continue;
        }
        pthread_mutex_unlock(&t->mutex);
        if (!t->unsynced.last)
            t->sync_at = time_in(JOURNAL_LATE_SYNC_US);
        job_write_turns(turns, &t->unsynced);
        if (t->ready.first || sync_is_due(t)) /* a chore relies on the turns before it */
            job_sync_turns(&t->unsynced);
        if (t->ready.first) /* only one, so that turns do not wait for all of them */
            job_run_chore(dequeue(&t->ready));
        pthread_mutex_lock(&t->mutex);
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
    queue_clear(&t->turns);
    queue_clear(&t->chores);
    queue_clear(&t->ready);
    /* the owner's thread handles signals */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    CHECK(pthread_create(&t->thread, NULL, commit_main, t) == 0);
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
    pthread_cond_signal(&t->work);
    pthread_mutex_unlock(&t->mutex);
}

void commit_thread_stop(struct commit_thread *t) {
    pthread_mutex_lock(&t->mutex);
    t->stop = true;
    pthread_cond_signal(&t->work);
    pthread_mutex_unlock(&t->mutex);
    pthread_join(t->thread, NULL);
    pthread_cond_destroy(&t->work);
    pthread_mutex_destroy(&t->mutex);
    free(t);
}
