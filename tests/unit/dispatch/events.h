// SPDX-License-Identifier: Apache-2.0
/* Simulated time, from 0. Events of the same time happen in the order in which they were added. */
#ifndef MAILROOM_TESTS_DISPATCH_EVENTS_H
#define MAILROOM_TESTS_DISPATCH_EVENTS_H

#include <stddef.h>

#include "base/units.h"

usec_t events_now(void);
/* Calls `happen` with a copy of the data, after the delay. */
void events_add(usec_t delay, void (*happen)(void *data), const void *data, size_t size);
#define AFTER(delay, happen, value) events_add(delay, happen, &(value), sizeof(value))
/* Runs the next event, which must exist. */
void events_step(void);
/* Drops all events, and sets the time to 0. */
void events_reset(void);

#endif
