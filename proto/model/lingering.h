// SPDX-License-Identifier: Apache-2.0
/*
 * A mailbox lingers when its lifetime is over, but its scheduled messages are not due yet
 * (mailbox/consumers/lifetime.c). The metadata record that as a number, which rises at each beginning and at
 * each end. So of two reports, the one with the higher number is the later one.
 */
#ifndef MAILROOM_MODEL_LINGERING_H
#define MAILROOM_MODEL_LINGERING_H

#include <stdbool.h>
#include <stdint.h>

static inline bool lingering_is_on(uint64_t number) {
    return number % 2 == 1;
}

/* Returns the lowest number from this one on that stands for the wanted state. */
static inline uint64_t lingering_next(uint64_t number, bool on) {
    return lingering_is_on(number) == on ? number : number + 1;
}

#endif
