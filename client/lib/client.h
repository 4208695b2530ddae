// SPDX-License-Identifier: Apache-2.0
/* Shared by client.c, drain.c and handlers.c. These files stand above all modules, and connect them. */
#ifndef MAILROOM_CLIENT_CLIENT_H
#define MAILROOM_CLIENT_CLIENT_H

#include "client/lib/consume/consume.h"
#include "client/lib/publish/publish.h"
#include "client/lib/reply/reply.h"
#include "client/lib/session/session.h"

struct client_life {
    pthread_t thread;
    bool stopped;           /* the thread has ended */
    bool lingers;           /* except that it still waits for links to close */
    struct callback *drain; /* of mr_client_drain_async, while mr_client.draining */
    bool drained;           /* that has left nothing to wait for */
    usec_t leave_by;        /* closing: from then on, consumers wait for no callback */
};

/* handlers.c */
extern const struct client_handlers library_handlers;

/* drain.c; with the lock */
int drain_wait(mr_client *c, usec_t deadline, mr_error *error); /* the result of mr_client_close */
void drain_check(mr_client *c, usec_t now);

#endif
