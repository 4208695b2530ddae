// SPDX-License-Identifier: Apache-2.0
/*
 * Matches for event loops, with the results of expression_match. A quick match runs at once. A slow one runs
 * on another thread, and the caller asks again later. Results that took some time are remembered.
 *
 * Nothing has to be cancelled: a match that nobody has asked for in the last second is not begun.
 * Any thread may call these functions.
 */
#ifndef MAILROOM_BASE_MATCHER_H
#define MAILROOM_BASE_MATCHER_H

#include "base/expression.h"

#define MATCHER_AGAIN_US (5 * USEC_MS) /* a good pause before asking again */

/* Once for a process. Without this call, as in the simulator, every match runs at once and no clock is read.
 */
void matcher_start(void);
/* Takes a few milliseconds at most. EXPRESSION_PENDING: ask again. */
enum expression_result matcher_ask(const char *text, const char *subject);
/* For a thread that may block, between two questions: until a slow match ends, at most MATCHER_AGAIN_US. */
void matcher_wait(void);
/* True: matcher_ask has had its share of the time for now, so a loop over many matches should pause. */
bool matcher_is_spent(void);

#endif
