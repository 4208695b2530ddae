// SPDX-License-Identifier: Apache-2.0
/*
 * nng starts its threads at its first use and keeps them until the process ends. If one of them cannot be
 * started, nng crashes or hangs while it cleans up. So the library first tries whether there is room.
 */
#ifndef MAILROOM_WIRE_NNG_TRIAL_H
#define MAILROOM_WIRE_NNG_TRIAL_H

#include <stddef.h>

/* The most threads that nng will start in this process. */
size_t trial_nng_threads(void);
/* Runs `count` threads at the same time, and ends them. Returns 0 or an errno value. */
int trial_run(size_t count);

#endif
