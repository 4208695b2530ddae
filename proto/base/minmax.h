// SPDX-License-Identifier: Apache-2.0
/* The macros of <sys/param.h>, without the system's declarations, which pure code must not see. Each macro
 * evaluates one of its arguments twice. */
#ifndef MAILROOM_BASE_MINMAX_H
#define MAILROOM_BASE_MINMAX_H

#include <stdint.h>

#ifndef MIN
#define MIN(a, b) ((a) < (b) ? (a) : (b))
#define MAX(a, b) ((a) > (b) ? (a) : (b))
#endif

static inline uint64_t saturating_sub(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

#endif
