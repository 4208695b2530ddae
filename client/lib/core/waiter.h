// SPDX-License-Identifier: Apache-2.0
/* A blocking call shares a waiter with the client's thread. The last user frees the waiter. */
#ifndef MAILROOM_LIB_WAITER_H
#define MAILROOM_LIB_WAITER_H

#include <pthread.h>
#include <stdbool.h>

#include "base/units.h"
#include "client/include/mailroom.h"

struct waiter {
    pthread_mutex_t lock;
    pthread_cond_t done_cond;
    int refs;
    bool done;
    mr_error error;
    mr_receipt receipt;
    int result; /* of a settlement */
    mr_message *reply;
    void (*free_reply)(mr_message *reply); /* for a reply that the caller has not taken */
    uint8_t *answer;                       /* of a request: the packed Response */
    size_t answer_size;
    bool resent; /* an earlier copy of the request may have been applied */
    void *ctx;   /* of call_async */
};
struct waiter *waiter_new(void);
/* False: not done before the deadline; the caller then only drops its reference. */
bool waiter_wait(struct waiter *w, usec_t deadline);
void waiter_done(struct waiter *w); /* wakes the caller and drops the thread's reference */
void waiter_drop(struct waiter *w);
/* A condition variable that uses the monotonic clock. steady_wait returns false at `deadline` (as
 * clock_now counts). */
void steady_cond_init(pthread_cond_t *cond);
bool steady_wait(pthread_cond_t *cond, pthread_mutex_t *lock, usec_t deadline);

#endif
