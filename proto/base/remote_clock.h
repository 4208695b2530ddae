// SPDX-License-Identifier: Apache-2.0
/*
 * Another process's CLOCK_BOOTTIME, known from a reading that it has sent. A time limit that is expressed in
 * the receiver's own clock holds however long its frame is delayed; one that counts from the arrival does
 * not.
 *
 * The estimate is never ahead of that clock, so such a limit ends early rather than late: by the time that
 * the reading took to arrive, and by what two clocks can drift apart since.
 */
#ifndef MAILROOM_BASE_REMOTE_CLOCK_H
#define MAILROOM_BASE_REMOTE_CLOCK_H

#include "base/units.h"

enum { REMOTE_CLOCK_DRIFT = 1000 }; /* one part in so many; NTP slews a clock by half of that at most */

struct remote_clock {
    usec_t reading; /* 0: none has arrived */
    usec_t arrived; /* by the own clock */
};

/* Ignores a missing reading (0), and values that no clock has. */
static inline void remote_clock_set(struct remote_clock *c, usec_t reading, usec_t now) {
    if (reading > 0 && reading < USEC_NEVER / 4)
        *c = (struct remote_clock){reading, now};
}

/* The other clock shows at least this at the own time `at`, which is not before the reading. 0: not known. */
static inline usec_t remote_clock_at(const struct remote_clock *c, usec_t at) {
    if (!c->reading || at >= USEC_NEVER / 4)
        return c->reading ? USEC_NEVER : 0;
    usec_t since = at > c->arrived ? at - c->arrived : 0;
    return c->reading + since - since / REMOTE_CLOCK_DRIFT;
}

#endif
