// SPDX-License-Identifier: Apache-2.0
/*
 * Measures the processor time of a loop's turns. The process exports its longest turn, and logs a long one
 * with the work that took most of it. A metered loop also limits the time that one turn spends on events, and
 * the time that it spends on timers; the rest follows in the next turn.
 *
 * Reading the thread's processor time is a system call. So the meter samples: it reads that time only when
 * the kernel's coarse clock has advanced, and may be wrong by one tick of that clock (1 to 10 ms).
 */
#ifndef MAILROOM_WIRE_TURN_METER_H
#define MAILROOM_WIRE_TURN_METER_H

#include "wire/loop.h"

#define TURN_LONG_USEC (100 * USEC_MS)
#define TURN_STEP_USEC (15 * USEC_MS) /* for all events of a turn, and again for its timers */

/* For the main loop of a process. On other loops, naming the work has no effect. */
void turn_meter_start(struct loop *loop);
/* How to find the mailbox of a partition for the log. The function may return NULL. */
typedef const char *(*turn_namer)(void *ctx, uint64_t partition);
void turn_meter_names(struct loop *loop, turn_namer name, void *ctx);

/* Name the work that follows, until the next call. what: a string that is never freed. client: who has caused
 * the work; copied; may be NULL. */
void turn_doing(struct loop *loop, const char *what, const char *client);
/* That work now concerns this partition; 0: none. */
void turn_on_partition(struct loop *loop, uint64_t partition);

/* For the loop: */
void turn_meter_begin(struct loop *loop);
usec_t turn_meter_spent(struct loop *loop); /* in this turn so far */
void turn_meter_end(struct loop *loop, usec_t by_the_clock);

#endif
