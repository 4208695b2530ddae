// SPDX-License-Identifier: Apache-2.0
/* Worker threads. */
#include "amqp/jobs.h"

#include <criterion/criterion.h>
#include <semaphore.h>

enum { HANGING = 3 * JOBS_THREADS_KEPT };

static struct loop *loop;
static sem_t released;
static int finished;

static void hang(struct job *job) {
    (void)job;
    sem_wait(&released);
}

static void release_all(struct job *job) {
    (void)job;
    for (int i = 0; i < HANGING; i++)
        sem_post(&released);
}

static void on_finished(struct loop_event *event) {
    (void)event;
    if (++finished == HANGING + 1)
        loop_stop(loop);
}

Test(jobs, those_that_hang_do_not_hold_up_a_later_one, .timeout = 50) {
    static struct job all[HANGING + 1];
    static struct jobs *jobs;
    loop = loop_new(NULL);
    jobs = jobs_new(loop);
    sem_init(&released, 0, 0);
    for (int round = 0; round < 2; round++) {
        finished = 0;
        for (int i = 0; i <= HANGING; i++) {
            all[i] = (struct job){.event.fire = on_finished, .run = i < HANGING ? hang : release_all};
            cr_assert(jobs_add(jobs, &all[i]));
        }
        loop_run(loop);
        cr_assert_eq(finished, HANGING + 1);
    }
}
