// SPDX-License-Identifier: Apache-2.0
/* For tests with real connections: protobuf messages (see the end of wire/frames.h), and UNTIL. */
#ifndef MAILROOM_TESTS_WORLD_MESSAGES_H
#define MAILROOM_TESTS_WORLD_MESSAGES_H

#include "wire/frames.h"
#include "wire/loop.h"

/* Run the loop until the condition is true. The test fails after 30 s. */
#define UNTIL(loop, condition)                                                                               \
    do {                                                                                                     \
        usec_t until_deadline = clock_now() + 30 * USEC_S;                                                   \
        while (!(condition)) {                                                                               \
            cr_assert(clock_now() < until_deadline, "still false after 30 s: %s", #condition);               \
            loop_turn((loop), 20 * USEC_MS);                                                                 \
        }                                                                                                    \
    } while (0)

#endif
