// SPDX-License-Identifier: Apache-2.0
/*
 * Reads the marks of release 0.4.0, which sends equal messages over a local socket only once in each turn. On
 * such a link of LEVEL_TENANTS, the field `reserved` of a publish or delivery names two slots, each from 1,
 * or 0 for none:
 *
 *   low byte    the receiver keeps this frame's body in the slot
 *   high byte   the frame lacks its messages: the receiver takes them out of the slot
 */
#ifndef MAILROOM_WIRE_REPEATS_H
#define MAILROOM_WIRE_REPEATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/body.h"

enum { REPEAT_SLOTS = 64, REPEAT_BYTES_MIN = 2048, REPEAT_BYTES_MAX = 192 * 1024 };

/* Initially zeroed. */
struct repeats {
    struct body *kept[REPEAT_SLOTS];
};

/* For a received frame whose mark is not 0. May replace *body, which the caller owns. False: malformed. */
bool repeats_restore(struct repeats *r, uint16_t type, uint16_t mark, struct body **body);
void repeats_free(struct repeats *r); /* NULL is allowed */

#endif
