// SPDX-License-Identifier: Apache-2.0
/* The time for deadlines and ages in code that has no event loop. */
#ifndef MAILROOM_BASE_NOW_H
#define MAILROOM_BASE_NOW_H

#include <stdint.h>
#include <time.h>

/* CLOCK_MONOTONIC, which condition variables can wait for. */
static inline int64_t now_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

#endif
