// SPDX-License-Identifier: Apache-2.0
/* Waiting, and the object that a blocking call shares with the client's thread. Either may finish first. */
#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/lib/core/core.h"

void steady_cond_init(pthread_cond_t *cond) {
    pthread_condattr_t attr;
    CHECK(pthread_condattr_init(&attr) == 0);
    CHECK(pthread_condattr_setclock(&attr, CLOCK_MONOTONIC) == 0);
    CHECK(pthread_cond_init(cond, &attr) == 0);
    pthread_condattr_destroy(&attr);
}

/* Deadlines use CLOCK_BOOTTIME, which condition variables do not support. The clocks differ while the
 * machine sleeps, so convert the remaining time for each wait. */
bool steady_wait(pthread_cond_t *cond, pthread_mutex_t *lock, usec_t deadline) {
    usec_t left = deadline - clock_now();
    if (left <= 0)
        return false;
    if (left > 3600 * USEC_S)
        left = 3600 * USEC_S; /* the caller checks again */
    struct timespec t = clock_after(CLOCK_MONOTONIC, left);
    NO_CANCEL;
    pthread_cond_timedwait(cond, lock, &t);
    return true;
}

struct waiter *waiter_new(void) {
    struct waiter *w = xcalloc(1, sizeof *w);
    CHECK(pthread_mutex_init(&w->lock, NULL) == 0);
    steady_cond_init(&w->done_cond);
    w->refs = 2;
    return w;
}

static void waiter_unlock_drop(struct waiter *w) {
    bool last = --w->refs == 0;
    pthread_mutex_unlock(&w->lock);
    if (!last)
        return;
    pthread_cond_destroy(&w->done_cond);
    pthread_mutex_destroy(&w->lock);
    free(w->answer);
    if (w->reply)
        w->free_reply(w->reply);
    free(w);
}

void waiter_drop(struct waiter *w) {
    pthread_mutex_lock(&w->lock);
    waiter_unlock_drop(w);
}

void waiter_done(struct waiter *w) {
    pthread_mutex_lock(&w->lock);
    w->done = true;
    pthread_cond_signal(&w->done_cond);
    waiter_unlock_drop(w);
}

bool waiter_wait(struct waiter *w, usec_t deadline) {
    pthread_mutex_lock(&w->lock);
    while (!w->done && steady_wait(&w->done_cond, &w->lock, deadline)) {
    }
    bool done = w->done;
    pthread_mutex_unlock(&w->lock);
    return done;
}
