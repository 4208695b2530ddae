// SPDX-License-Identifier: Apache-2.0
/*
 * Measures how long a process waits for storage. The watchdog does not count that time, because a restart
 * cannot cure storage. The waits of all threads count: the event loop may need a lock that such a thread
 * holds.
 *
 * The first millisecond of each wait counts as work, so that an endless loop around file calls is still
 * ended.
 */
#ifndef MAILROOM_BASE_STORAGE_WAIT_H
#define MAILROOM_BASE_STORAGE_WAIT_H

#include <stdbool.h>

#include "base/units.h"

/* The rest of the enclosing block calls the file system, and does nothing else that could hang. */
#define WAITS_FOR_STORAGE                                                                                    \
    __attribute__((cleanup(storage_wait_end), unused)) const bool storage_wait = storage_wait_begin()

/* One word, so that another process can read it at any time. */
struct storage_clock {
    usec_t word; /* the sum of all waits; during a wait, that sum minus the wait's start, which is negative */
};

/* Call this before any thread starts. Without the call, nothing is measured. */
void storage_wait_measure(struct storage_clock *clock);
/* The sum until `now`, which is a time of CLOCK_BOOTTIME. Up to a millisecond too low early in a wait. */
usec_t storage_waited(const struct storage_clock *clock, usec_t now);

/* For the macro. Neither changes errno. */
bool storage_wait_begin(void);
void storage_wait_end(const bool *measured);

#endif
