// SPDX-License-Identifier: Apache-2.0
/* The loop's timers: a binary heap of pointers. Each timer knows its position. */
#ifndef MAILROOM_WIRE_TIMERS_H
#define MAILROOM_WIRE_TIMERS_H

#include "wire/loop.h"

/* When the earliest timer is due; USEC_NEVER: there is none. */
usec_t timers_next(const struct loop *loop);
/* Fire all that are due at `now`, earliest first. Those started meanwhile wait for the next turn. */
void timers_fire(struct loop *loop, usec_t now);

#endif
