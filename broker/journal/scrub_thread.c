// SPDX-License-Identifier: Apache-2.0
/* The scrub has its own thread, so that neither commits nor deliveries wait behind a slow sector. */
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "journal/scrub_job.h"

struct scrub_thread {
    struct journal_job *job;
    pthread_t thread;
    sem_t work;
    _Atomic bool stop;
};

static void *scrub_main(void *arg) {
    struct scrub_thread *t = arg;
    while (!t->stop)
        if (sem_wait(&t->work) == 0 && !t->stop)
            scrub_job_run(t->job);
    return NULL;
}

struct scrub_thread *scrub_thread_start(struct journal_job *job) {
    struct scrub_thread *t = xcalloc(1, sizeof *t);
    sigset_t all, before;
    t->job = job;
    sem_init(&t->work, 0, 0);
    sigfillset(&all); /* the owner's thread handles signals */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    CHECK(pthread_create(&t->thread, NULL, scrub_main, t) == 0);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return t;
}

void scrub_thread_wake(struct scrub_thread *t) {
    sem_post(&t->work);
}

void scrub_thread_stop(struct scrub_thread *t) {
    t->stop = true;
    sem_post(&t->work);
    pthread_join(t->thread, NULL);
    sem_destroy(&t->work);
    free(t);
}
