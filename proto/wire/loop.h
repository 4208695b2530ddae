// SPDX-License-Identifier: Apache-2.0
/*
 * A role's event loop: one thread, one inbox.
 *
 * Each turn does this, in this order:
 *
 *   1. wait for an event or the next timer;
 *   2. handle watched descriptors;
 *   3. handle received bytes and events from other threads, in the order in which they were posted, up to
 *      LOOP_TURN_BYTES_MAX of bodies (the rest follows in the next turn);
 *   4. run timers that are due. They come after the events, so that a loop that was suspended
 *      handles what arrived meanwhile before it decides who was silent;
 *   5. call the role's `turn`: write, send and reply once for everything;
 *   6. run deferred work: links send their queues and report their ends.
 *
 * Only the loop's thread (which calls loop_run or loop_turn) may call these functions, except
 * loop_post and loop_stop, which any thread may call. Handlers never run inside each other.
 *
 * Time is CLOCK_BOOTTIME in usec, read once per turn.
 */
#ifndef MAILROOM_WIRE_LOOP_H
#define MAILROOM_WIRE_LOOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/heap.h"
#include "base/units.h"

struct loop;

/* Limit for the bodies handled in one turn. The event that reaches it is still handled completely. */
#define LOOP_TURN_BYTES_MAX (4 * MIB)

/* An event, embedded in its owner. After loop_post it belongs to the loop until `fire` is called; do
 * not post it again before. */
struct loop_event {
    struct loop_event *next;
    void (*fire)(struct loop_event *event); /* on the loop's thread */
};

/* Passes a number that only rises, such as a journal's ticket, to the loop's thread. Embedded; set
 * `loop` and `fire`. Several posts may lead to one call, with the latest number. */
struct loop_ticket {
    struct loop_event event;
    struct loop *loop;
    void (*fire)(struct loop_ticket *ticket, uint64_t number);
    _Atomic uint64_t latest;
    _Atomic bool posted;
};
void loop_ticket_post(struct loop_ticket *t, uint64_t number); /* from one other thread */

/* A timer, embedded in its owner and initially zeroed. Each start fires it once. */
struct loop_timer {
    struct heap_node node; /* the first member; in the loop's heap while the timer is started */
    usec_t at;
    usec_t from; /* the earliest time to fire; before `at` only for loop_timer_start_lazy */
    void (*fire)(struct loop_timer *timer);
};

/* A descriptor to watch. `events` and `ready` are as for poll(2); `events` may also have EPOLLET. Stop the
 * watch before you close the descriptor. It may fire although nothing is ready. */
struct loop_watch {
    int fd;
    uint32_t events;
    bool active; /* used by the loop */
    void (*fire)(struct loop_watch *watch, short ready);
};

/* Work for the end of this turn (step 6); embedded, initially zeroed. */
struct loop_deferred {
    struct loop_deferred *next;
    bool queued;
    void (*fire)(struct loop_deferred *deferred);
};

/* Only the loop's thread writes these counters. Other readers see whole numbers, but not all of the
 * same moment. */
struct loop_stats {
    uint64_t turns;
    uint64_t events;
    uint64_t late_usec_max; /* see loop_late */
    uint64_t links;         /* current links, including those that are ending */
    uint64_t frames_in;
    uint64_t frames_out;
    uint64_t bytes_in; /* received over the network */
    uint64_t bytes_out;
    uint64_t refused_frames; /* oversized or malformed */
};

struct loop_options {
    void (*turn)(void *ctx, struct loop *loop); /* step 5; NULL: none */
    void *ctx;
    bool auxiliary;           /* not the process's main loop: no alarm.h, no turns in base/counters.h */
};

/* Block all signals except those of faults in the calling thread. Call it before the first link,
 * listener or thread, because new threads inherit the mask. The client library restores the
 * program's mask afterwards. */
void loop_block_signals(void);

/* Ends the process if the system has no descriptor or memory left. options may be NULL; copied. */
struct loop *loop_new(const struct loop_options *options);
/* The same, but NULL and errno if no descriptor is left. */
struct loop *loop_try_new(const struct loop_options *options);
/* All links, listeners, dialers and timers must have ended before (see loop_drain). */
void loop_free(struct loop *loop);

/* Turns until loop_stop. */
void loop_run(struct loop *loop);
/* From any thread or handler: loop_run returns after the current turn, or at once if it is called later. */
void loop_stop(struct loop *loop);
/* One turn that waits at most `wait` usec. For owners with their own event loop, and for tests. */
void loop_turn(struct loop *loop, usec_t wait);
/* For owners with their own event loop: a turn is needed when this descriptor is readable, and at this time. */
int loop_descriptor(const struct loop *loop);
usec_t loop_due(const struct loop *loop);
/* The only other descriptor of an auxiliary loop. */
int loop_inbox_descriptor(const struct loop *loop);
/* Run turns until no link and no listener is left, for at most `timeout` usec. True: none is left.
 * Close them first. */
bool loop_drain(struct loop *loop, usec_t timeout);

/* From any thread. Never blocks and takes no lock. */
void loop_post(struct loop *loop, struct loop_event *event);

/* Start or move a timer. It fires in the next turn at the earliest. */
void loop_timer_start(struct loop *loop, struct loop_timer *timer, usec_t at);
/* For periodic work. It fires within `period`, and in its second half if the loop wakes up anyway. */
void loop_timer_start_lazy(struct loop *loop, struct loop_timer *timer, usec_t period);
void loop_timer_stop(struct loop *loop, struct loop_timer *timer);
/* The first multiple of `period` after `at`. Periodic timers that use it share their wake-ups. */
static inline usec_t loop_grid(usec_t at, usec_t period) {
    return (at / period + 1) * period;
}
static inline bool loop_timer_started(const struct loop_timer *timer) {
    return timer->node.place != 0;
}

void loop_watch_start(struct loop *loop, struct loop_watch *watch);
void loop_watch_change(struct loop *loop, struct loop_watch *watch, uint32_t events); /* of an active watch */
void loop_watch_stop(struct loop *loop, struct loop_watch *watch);

/* Run `deferred` at the end of this turn. No effect if it is queued already. */
void loop_defer(struct loop *loop, struct loop_deferred *deferred);
void loop_defer_cancel(struct loop *loop, struct loop_deferred *deferred);

usec_t loop_now(const struct loop *loop);
/* usec since 1970, read together with loop_now. */
usec_t loop_wall(const struct loop *loop);
/* How late this turn started, compared to its earliest timer; 0: in time. It is large if the process
 * was stopped, starved or had a long turn. Add it to deadlines by which others are considered dead. */
usec_t loop_late(const struct loop *loop);
/* A random number in [0, below), for jitter; not for secrets. */
uint64_t loop_random(struct loop *loop, uint64_t below);
const struct loop_stats *loop_stats(const struct loop *loop);
/* Add the loop's frames and bytes to the process's counters. */
void loop_count(const struct loop *loop);

/* CLOCK_BOOTTIME, read now. For code without a loop. */
usec_t clock_now(void);

#endif
