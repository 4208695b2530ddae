// SPDX-License-Identifier: Apache-2.0
/*
 * The copies of a fan-out cross a local socket only once in each turn. From LEVEL_TENANTS on, the field
 * `reserved` of a publish or delivery on such a socket names two slots, each from 1, or 0 for none:
 *
 *   low byte    the receiver keeps this frame's body in the slot
 *   high byte   the frame lacks its messages: the receiver takes them out of the slot
 *
 * The sender marks a queued frame as kept only when it queues the repetition, so idle links hold no bodies.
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
    struct repeat_source {
        const uint8_t *messages; /* the send queue holds these bytes, and those of `mark` */
        size_t size;
        uint16_t type;
        uint8_t *mark; /* `reserved` of the last frame with these messages */
    } sources[REPEAT_SLOTS];
    size_t count; /* of sources; set it to 0 before anything leaves the send queue */
    struct body *kept[REPEAT_SLOTS];
};

/* For a frame that is being queued. size: of its whole body, which ends with `last`. mark: its zeroed field
 * `reserved`. Returns how many bytes at the end of `last` are to be left out. */
size_t repeats_shorten(struct repeats *r, uint16_t type, size_t size, const struct body *last, uint8_t *mark);
/* For a received frame whose mark is not 0. May replace *body, which the caller owns. False: malformed. */
bool repeats_restore(struct repeats *r, uint16_t type, uint16_t mark, struct body **body);
void repeats_free(struct repeats *r); /* NULL is allowed */

#endif
