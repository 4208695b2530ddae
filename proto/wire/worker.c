// SPDX-License-Identifier: Apache-2.0
#include "wire/worker.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"

struct worker {
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct worker_job *first;
    struct worker_job **last;
    bool ending;
};

static void *worker_main(void *arg) {
    struct worker *w = arg;
    for (;;) {
        pthread_mutex_lock(&w->lock);
        while (!w->first && !w->ending)
            pthread_cond_wait(&w->changed, &w->lock);
        struct worker_job *job = w->first;
        if (job && !(w->first = job->next))
            w->last = &w->first;
        pthread_mutex_unlock(&w->lock);
        if (!job) /* the worker is ending, and no job is left */
            return NULL;
        job->run(job);
        loop_post(job->loop, &job->done);
    }
}

struct worker *worker_new(void) {
    struct worker *w = xcalloc(1, sizeof *w);
    w->last = &w->first;
    CHECK(pthread_mutex_init(&w->lock, NULL) == 0);
    CHECK(pthread_cond_init(&w->changed, NULL) == 0);
    CHECK(pthread_create(&w->thread, NULL, worker_main, w) == 0);
    return w;
}

void worker_do(struct worker *worker, struct worker_job *job) {
    job->next = NULL;
    pthread_mutex_lock(&worker->lock);
    *worker->last = job;
    worker->last = &job->next;
    pthread_cond_signal(&worker->changed);
    pthread_mutex_unlock(&worker->lock);
}

void worker_free(struct worker *worker) {
    if (!worker)
        return;
    pthread_mutex_lock(&worker->lock);
    worker->ending = true;
    pthread_cond_signal(&worker->changed);
    pthread_mutex_unlock(&worker->lock);
    pthread_join(worker->thread, NULL);
    pthread_cond_destroy(&worker->changed);
    pthread_mutex_destroy(&worker->lock);
    free(worker);
}
