// SPDX-License-Identifier: Apache-2.0
#include "amqp/jobs.h"

#include <pthread.h>
#include <time.h>

#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"

#define STALLED_USEC (100 * USEC_MS)

struct jobs {
    struct loop_timer timer; /* runs while jobs wait for a thread; must be the first member */
    struct loop *loop;
    pthread_mutex_t lock;
    pthread_cond_t added;
    struct job *first, *last; /* that wait for a thread */
    unsigned waiting;
    pthread_cond_t finished;
    unsigned running, threads;
    bool advanced; /* a job has finished since the timer was started */
};

/* The threads that are kept end with the process. */
static void *work(void *ctx) {
    struct jobs *jobs = ctx;
    pthread_mutex_lock(&jobs->lock);
    while (jobs->first || jobs->threads <= JOBS_THREADS_KEPT) {
        struct job *job = jobs->first;
        if (!job) {
            pthread_cond_wait(&jobs->added, &jobs->lock);
            continue;
        }
        jobs->first = job->next;
        jobs->waiting--;
        jobs->running++;
        pthread_mutex_unlock(&jobs->lock);
        job->run(job);
        loop_post(jobs->loop, &job->event);
        pthread_mutex_lock(&jobs->lock);
        jobs->running--;
        jobs->advanced = true;
        pthread_cond_signal(&jobs->finished);
    }
    jobs->threads--;
    pthread_mutex_unlock(&jobs->lock);
    return NULL;
}

/* One for each job, up to `most`. If the system has no thread left, the others do the work. */
static void add_threads(struct jobs *jobs, unsigned most) {
    pthread_t thread;
    while (jobs->threads < most && (!jobs->threads || jobs->threads < jobs->waiting + jobs->running) &&
           pthread_create(&thread, NULL, work, jobs) == 0) {
        pthread_detach(thread);
        jobs->threads++;
    }
    if (jobs->threads >= jobs->waiting + jobs->running || loop_timer_started(&jobs->timer))
        return;
    jobs->advanced = false;
    loop_timer_start(jobs->loop, &jobs->timer, loop_now(jobs->loop) + STALLED_USEC);
}

/* After the death of a node, many clients may wait at once for the end of their old exclusive queues. */
static void on_timer(struct loop_timer *timer) {
    struct jobs *jobs = (struct jobs *)timer;
    pthread_mutex_lock(&jobs->lock);
    add_threads(jobs, jobs->advanced ? JOBS_THREADS_KEPT : JOBS_THREADS_MAX);
    pthread_mutex_unlock(&jobs->lock);
}

struct jobs *jobs_new(struct loop *loop) {
    struct jobs *jobs = xcalloc(1, sizeof *jobs);
    jobs->loop = loop;
    pthread_mutex_init(&jobs->lock, NULL);
    pthread_cond_init(&jobs->added, NULL);
    pthread_cond_init(&jobs->finished, NULL);
    jobs->timer.fire = on_timer;
    pthread_mutex_lock(&jobs->lock);
    add_threads(jobs, 1);
    CHECK(jobs->threads);
    pthread_mutex_unlock(&jobs->lock);
    return jobs;
}

bool jobs_add(struct jobs *jobs, struct job *job) {
    pthread_mutex_lock(&jobs->lock);
    bool room = jobs->waiting < JOBS_WAITING_MAX;
    if (room) {
        job->next = NULL;
        if (jobs->first)
            jobs->last->next = job;
        else
            jobs->first = job;
        jobs->last = job;
        jobs->waiting++;
        add_threads(jobs, JOBS_THREADS_KEPT);
        pthread_cond_signal(&jobs->added);
    }
    pthread_mutex_unlock(&jobs->lock);
    return room;
}

void jobs_finish(struct jobs *jobs, usec_t timeout) {
    struct timespec until = clock_after(CLOCK_REALTIME, timeout);
    pthread_mutex_lock(&jobs->lock);
    while ((jobs->waiting || jobs->running) &&
           pthread_cond_timedwait(&jobs->finished, &jobs->lock, &until) == 0) {
    }
    pthread_mutex_unlock(&jobs->lock);
}
