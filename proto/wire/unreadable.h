// SPDX-License-Identifier: Apache-2.0
/* The words for messages that no running replica can read. */
#ifndef MAILROOM_WIRE_UNREADABLE_H
#define MAILROOM_WIRE_UNREADABLE_H

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "wire/frames.h"

enum { UNREADABLE_TEXT_BYTES = 160 };

/* "3 messages at offsets 10 to 12 and 1 scheduled message" */
static inline const char *unreadable_text(const Mr__Unreadable *u, char out[UNREADABLE_TEXT_BYTES]) {
    out[0] = 0;
    if (u->messages == 1)
        snprintf(out, UNREADABLE_TEXT_BYTES, "1 message at offset %" PRIu64, u->first_offset);
    else if (u->messages)
        snprintf(out, UNREADABLE_TEXT_BYTES, "%" PRIu64 " messages at offsets %" PRIu64 " to %" PRIu64,
                 u->messages, u->first_offset, u->last_offset);
    if (u->scheduled)
        text_append(out, UNREADABLE_TEXT_BYTES, "%s%" PRIu64 " scheduled message%s", out[0] ? " and " : "",
                    u->scheduled, u->scheduled == 1 ? "" : "s");
    return out;
}

#endif
