// SPDX-License-Identifier: Apache-2.0
/* The macros of <sys/param.h>, without the system's declarations, which pure code must not see. Each macro
 * evaluates one of its arguments twice. */
#ifndef MAILROOM_BASE_MINMAX_H
#define MAILROOM_BASE_MINMAX_H

#ifndef MIN
#define MIN(a, b) ((a) < (b) ? (a) : (b))
#define MAX(a, b) ((a) > (b) ? (a) : (b))
#endif

#endif
