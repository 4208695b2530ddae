// SPDX-License-Identifier: Apache-2.0
/* The system's clocks. Code that runs in an event loop takes the loop's time instead (wire/loop.h), which the
 * simulator replaces. */
#ifndef MAILROOM_BASE_NOW_H
#define MAILROOM_BASE_NOW_H

#include <time.h>

#include "base/units.h"

static inline usec_t clock_usec(clockid_t clock) {
    struct timespec t;
    clock_gettime(clock, &t);
    return (usec_t)t.tv_sec * USEC_S + t.tv_nsec / 1000;
}

/* Returns the time since 1970. This clock can jump, so it is not for deadlines. */
static inline usec_t wall_us(void) {
    return clock_usec(CLOCK_REALTIME);
}

/* These two return the time for deadlines and ages. Condition variables can wait for this clock. */
static inline usec_t monotonic_us(void) {
    return clock_usec(CLOCK_MONOTONIC);
}

static inline int64_t now_ms(void) {
    return monotonic_us() / USEC_MS;
}

/* Returns the time `wait` from now, in the form that pthread_cond_timedwait takes. */
static inline struct timespec clock_after(clockid_t clock, usec_t wait) {
    usec_t until = clock_usec(clock) + wait;
    return (struct timespec){.tv_sec = until / USEC_S, .tv_nsec = until % USEC_S * 1000};
}

#endif
