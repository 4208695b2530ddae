// SPDX-License-Identifier: Apache-2.0
/*
 * Worker threads for calls of the client library that wait, such as creating a mailbox. The event loop
 * must not block, so it adds a job and gets it back as an event.
 */
#ifndef MAILROOM_AMQP_JOBS_H
#define MAILROOM_AMQP_JOBS_H

#include "wire/loop.h"

enum {
    JOBS_THREADS_KEPT = 64, /* started when needed, so that a call that hangs does not delay other clients */
    JOBS_THREADS_MAX = 1000, /* while all others hang; below the calls that one client may have in progress */
    JOBS_WAITING_MAX = 32768 /* enough for more than one per connection */
};

struct jobs;

/* Embedded in its owner. */
struct job {
    struct loop_event event;      /* `fire` runs on the loop when `run` has returned */
    void (*run)(struct job *job); /* on a worker thread; may block */
    struct job *next;
};

struct jobs *jobs_new(struct loop *loop);
/* On the loop. False: too many jobs wait; nothing is called. */
bool jobs_add(struct jobs *jobs, struct job *job);
/* Wait until no job is left, for at most `timeout`. */
void jobs_finish(struct jobs *jobs, usec_t timeout);

#endif
