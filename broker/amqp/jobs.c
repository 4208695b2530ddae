// SPDX-License-Identifier: Apache-2.0
#include "amqp/jobs.h"

#include <pthread.h>
#include <time.h>

#include "base/check.h"
#include "base/xalloc.h"

struct jobs {
    struct loop *loop;
    pthread_mutex_t lock;
    pthread_cond_t added;
    struct job *first, *last; /* that wait for a thread */
    unsigned waiting;
    pthread_cond_t finished;
    unsigned running, threads;
};

/* The threads end with the process. */
static void *work(void *ctx) {
    struct jobs *jobs = ctx;
    pthread_mutex_lock(&jobs->lock);
    for (;;) {
        while (!jobs->first)
            pthread_cond_wait(&jobs->added, &jobs->lock);
        struct job *job = jobs->first;
        jobs->first = job->next;
        jobs->waiting--;
        jobs->running++;
        pthread_mutex_unlock(&jobs->lock);
        job->run(job);
        loop_post(jobs->loop, &job->event);
        pthread_mutex_lock(&jobs->lock);
        jobs->running--;
        pthread_cond_signal(&jobs->finished);
    }
    return NULL;
}

/* If the system has no thread left, the others do the work. */
static void add_thread(struct jobs *jobs) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, work, jobs) != 0)
        return;
    pthread_detach(thread);
    jobs->threads++;
}

struct jobs *jobs_new(struct loop *loop) {
    struct jobs *jobs = xcalloc(1, sizeof *jobs);
    jobs->loop = loop;
    pthread_mutex_init(&jobs->lock, NULL);
    pthread_cond_init(&jobs->added, NULL);
    pthread_cond_init(&jobs->finished, NULL);
    add_thread(jobs);
    CHECK(jobs->threads);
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
        if (jobs->waiting + jobs->running > jobs->threads && jobs->threads < JOBS_THREADS_MAX)
            add_thread(jobs);
        pthread_cond_signal(&jobs->added);
    }
    pthread_mutex_unlock(&jobs->lock);
    return room;
}

void jobs_finish(struct jobs *jobs, usec_t timeout) {
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += timeout / USEC_S;
    pthread_mutex_lock(&jobs->lock);
    while ((jobs->waiting || jobs->running) &&
           pthread_cond_timedwait(&jobs->finished, &jobs->lock, &until) == 0) {
    }
    pthread_mutex_unlock(&jobs->lock);
}
