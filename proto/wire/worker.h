// SPDX-License-Identifier: Apache-2.0
/* A thread for computations that would block an event loop. Runs one job after the other. */
#ifndef MAILROOM_WIRE_WORKER_H
#define MAILROOM_WIRE_WORKER_H

#include "wire/loop.h"

struct worker;

/* Embedded in the object that it works on. Between worker_do and `done`, only `run` may use that object. */
struct worker_job {
    struct worker_job *next;
    void (*run)(struct worker_job *job); /* on the worker's thread */
    struct loop *loop;                   /* `done` is posted there afterwards */
    struct loop_event done;
};

struct worker *worker_new(void);
/* Any thread. */
void worker_do(struct worker *worker, struct worker_job *job);
/* End the thread after the jobs that are queued. NULL is allowed. */
void worker_free(struct worker *worker);

#endif
