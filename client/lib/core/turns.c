// SPDX-License-Identifier: Apache-2.0
/* The turns of a client's loop run on its own thread, or on the program's while that has borrowed the loop.
 *
 * A busy borrower makes no turns, so it would send no heartbeats. If the client has a heartbeat timeout, its
 * own thread stands in meanwhile. That thread runs no callbacks then, so it can give the loop back at once.
 */
#include <limits.h>

#include "base/minmax.h"
#include "client/lib/core/core_private.h"

/* How long a thread that may or may not run the loop waits for another one to make a turn. */
#define TURNS_HANDOVER_USEC (250 * USEC_MS)

static _Thread_local const mr_client *turning;

/* Not 0. Unlike a pthread_t, it is never used again for another thread. */
static uint64_t thread_number(void) {
    static _Atomic uint64_t last;
    static _Thread_local uint64_t own;
    if (!own)
        own = ++last;
    return own;
}

/* A program may borrow the loop for another thread, or pass it around. Only a turn shows that. */
bool client_runs_loop(mr_client *c) {
    uint64_t self = thread_number();
    if (c->core->runner == self && c->core->runners != RUNNERS_ONE) {
        usec_t deadline = clock_now() + TURNS_HANDOVER_USEC;
        client_kick(c);
        while (c->core->runner == self && steady_wait(&c->changed, &c->lock, deadline)) {
        }
    }
    return c->core->runner == self;
}

int client_check_loop(mr_client *c, mr_error *error) {
    if (c->core->runner != thread_number())
        return MR_OK;
    client_lock(c);
    bool runs = client_runs_loop(c);
    client_unlock(c);
    return runs ? error_set(error, MR_EUSAGE,
                            "blocking call on the thread that has borrowed the client's loop: use a call "
                            "that does not wait, or mr_client_return_loop")
                : MR_OK;
}

static void runner_note(mr_client *c) {
    uint64_t self = thread_number();
    if (c->core->runner == self && c->core->runners != RUNNERS_NONE)
        return;
    client_lock(c);
    c->core->runners = c->core->runners == RUNNERS_NONE ? RUNNERS_ONE : RUNNERS_SEVERAL;
    c->core->runner = self;
    pthread_cond_broadcast(&c->changed);
    client_unlock(c);
}

bool client_in_turn(const mr_client *c) {
    return turning == c;
}

bool turns_are_borrowed(const mr_client *c) {
    return c->core->borrowed;
}

bool turns_are_mine(const mr_client *c) {
    return c->core->borrowed && c->core->runner == thread_number();
}

void turns_stand_in_after(mr_client *c, usec_t delay) {
    c->core->overdue_after = delay;
}

bool turns_stand_in(const mr_client *c) {
    return c->core->stands_in;
}

/* With the lock, on the client's thread, while the loop is borrowed. */
static void wait_or_stand_in(mr_client *c) {
    struct client_core *core = c->core;
    if (!core->overdue_after) {
        pthread_cond_wait(&core->returned, &c->lock);
        return;
    }
    usec_t now = clock_now();
    if (now - core->overdue_after < core->turn_due) {
        steady_wait(&core->returned, &c->lock, MIN(now, core->turn_due) + core->overdue_after);
        return;
    }
    core->stands_in = true;
    client_unlock(c);
    loop_run(c->loop);
    client_lock(c);
    core->stands_in = false;
    pthread_cond_broadcast(&c->changed);
}

/* With the lock. The caller gets the loop, also if the client's thread stands in. */
static void take_loop(mr_client *c) {
    c->core->turn_due = USEC_NEVER;
    if (!c->core->stands_in)
        return;
    loop_stop(c->loop);
    while (c->core->stands_in)
        pthread_cond_wait(&c->changed, &c->lock);
    client_kick(c); /* for the callbacks that have waited */
}

void turns_run(mr_client *c) {
    turning = c;
    for (bool closed = false; !closed;) {
        loop_run(c->loop);
        client_lock(c);
        c->core->parked = true;
        pthread_cond_broadcast(&c->changed);
        while (c->core->borrowed)
            wait_or_stand_in(c);
        c->core->parked = false;
        closed = c->closed;
        client_unlock(c);
    }
}

int mr_client_borrow_loop(mr_client *c, int *fd, mr_error *error) {
    error_clear(error);
    int code = client_check_poll(c, 0, error);
    if (code == MR_OK)
        code = argument_check(fd, "fd", error);
    if (code != MR_OK)
        return code;
    usec_t deadline = clock_now() + CLIENT_GRACE_USEC;
    client_lock(c);
    if (c->core->borrowed) {
        client_unlock(c);
        return error_set(error, MR_EUSAGE, "the client's loop is borrowed already");
    }
    c->core->borrowed = true;
    c->core->turn_due = USEC_NEVER;
    if (!c->core->parked)
        loop_stop(c->loop);
    while (!c->core->parked && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    bool borrowed = c->core->borrowed = c->core->parked;
    c->core->runner = borrowed ? thread_number() : 0;
    c->core->runners = RUNNERS_NONE;
    c->core->turn_due = clock_now();
    client_unlock(c);
    *fd = borrowed ? loop_descriptor(c->loop) : -1;
    return borrowed ? MR_OK : error_set(error, MR_ETIMEOUT, TEXT_BLOCKED);
}

/* Only the borrower changes `borrowed`, so it reads it without the lock. */
static bool may_turn(mr_client *c) {
    return client_check_poll(c, 0, NULL) == MR_OK && c->core->borrowed;
}

/* Returns when the next turn is due. */
static usec_t borrower_turn(mr_client *c) {
    bool is_watched = c->core->overdue_after;
    if (is_watched) {
        client_lock(c);
        take_loop(c);
        client_unlock(c);
    }
    const mr_client *outer = turning;
    turning = c;
    loop_turn(c->loop, 0);
    turning = outer;
    usec_t due = loop_due(c->loop);
    if (is_watched) {
        client_lock(c);
        c->core->turn_due = due;
        client_unlock(c);
    }
    return due;
}

int mr_client_turn(mr_client *c) {
    NO_CANCEL;
    if (!may_turn(c))
        return -1;
    runner_note(c);
    usec_t due = borrower_turn(c);
    if (due == USEC_NEVER)
        return -1;
    usec_t ms = (due - clock_now() + USEC_MS - 1) / USEC_MS;
    return ms < 0 ? 0 : ms < INT_MAX ? (int)ms : INT_MAX;
}

void mr_client_return_loop(mr_client *c) {
    if (!may_turn(c))
        return;
    client_lock(c);
    take_loop(c);
    c->core->borrowed = false;
    c->core->runner = 0;
    pthread_cond_signal(&c->core->returned);
    client_unlock(c);
}
