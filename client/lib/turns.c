// SPDX-License-Identifier: Apache-2.0
/* The turns of a client's loop run on its own thread, or on the program's while that has borrowed the loop.
 */
#include <limits.h>

#include "client/lib/client.h"

static _Thread_local const mr_client *turning;

bool client_in_turn(const mr_client *c) {
    return turning == c;
}

void turns_run(mr_client *c) {
    turning = c;
    for (bool closed = false; !closed;) {
        loop_run(c->loop);
        client_lock(c);
        c->parked = true;
        pthread_cond_broadcast(&c->changed);
        while (c->borrowed)
            pthread_cond_wait(&c->returned, &c->lock);
        c->parked = false;
        closed = c->closed;
        client_unlock(c);
    }
}

int mr_client_borrow_loop(mr_client *c, int *fd, mr_error *error) {
    error_clear(error);
    int code = client_check_wait(c, error);
    if (code == MR_OK)
        code = argument_check(fd, "fd", error);
    if (code != MR_OK)
        return code;
    usec_t deadline = clock_now() + CLIENT_GRACE_USEC;
    client_lock(c);
    if (c->borrowed) {
        client_unlock(c);
        return error_set(error, MR_EUSAGE, "the client's loop is borrowed already");
    }
    c->borrowed = true;
    if (!c->parked)
        loop_stop(c->loop);
    while (!c->parked && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    bool borrowed = c->borrowed = c->parked;
    client_unlock(c);
    *fd = borrowed ? loop_descriptor(c->loop) : -1;
    return borrowed ? MR_OK : error_set(error, MR_ETIMEOUT, TEXT_BLOCKED);
}

/* Only the borrower changes `borrowed`, so it reads it without the lock. */
static bool may_turn(mr_client *c) {
    return client_check_wait(c, NULL) == MR_OK && c->borrowed;
}

int mr_client_turn(mr_client *c) {
    if (!may_turn(c))
        return -1;
    const mr_client *outer = turning;
    turning = c;
    loop_turn(c->loop, 0);
    turning = outer;
    usec_t due = loop_due(c->loop);
    if (due == USEC_NEVER)
        return -1;
    usec_t ms = (due - clock_now() + USEC_MS - 1) / USEC_MS;
    return ms < 0 ? 0 : ms < INT_MAX ? (int)ms : INT_MAX;
}

void mr_client_return_loop(mr_client *c) {
    if (!may_turn(c))
        return;
    client_lock(c);
    c->borrowed = false;
    pthread_cond_signal(&c->returned);
    client_unlock(c);
}
