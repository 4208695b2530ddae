// SPDX-License-Identifier: Apache-2.0
/* The state of core/. */
#ifndef MAILROOM_CLIENT_CORE_PRIVATE_H
#define MAILROOM_CLIENT_CORE_PRIVATE_H

#include "client/lib/core/core.h"

struct client_core {
    mr_client *client;
    atomic_int refs;  /* handle, thread, runs, consumers */
    uint64_t request; /* last number used */

    struct loop_event kick;
    bool kicked;
    struct loop_timer timer;
    usec_t wake_at;     /* next time at which client_tick has something to do */
    struct heap timers; /* of mailboxes and consumers, so that a tick visits only those that are due */
    bool ended;         /* the loop is ending: turns do nothing */

    bool borrowed; /* the program runs the turns */
    bool parked;   /* the thread waits for `returned` */
    pthread_cond_t returned;
    _Atomic uint64_t runner; /* the thread of the last borrowed turn, or else the borrower; 0: not borrowed */
    _Atomic enum { RUNNERS_NONE, RUNNERS_ONE, RUNNERS_SEVERAL } runners; /* threads that made those turns */
    usec_t overdue_after; /* the thread stands in for a borrower that is so late; 0: never. Constant */
    usec_t turn_due;      /* of the borrower; USEC_NEVER during its turn */
    bool stands_in;

    mr_notice notice; /* NULL: none, or the client is closed */
    void *notice_ctx;
    struct callback *callbacks, *callbacks_last;
    uint64_t callbacks_pushed, callbacks_done; /* since the start */
    uint32_t results_owed;                     /* queued or running callbacks, without notices */
};

/* Returns MR_EUSAGE if client_runs_loop. Call it without the lock. */
int client_check_loop(mr_client *c, mr_error *error);

void client_timers_init(mr_client *c);

#endif
