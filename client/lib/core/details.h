// SPDX-License-Identifier: Apache-2.0
/* Converts the attributes of a delivered or peeked message for the program. */
#ifndef MAILROOM_CLIENT_DETAILS_H
#define MAILROOM_CLIENT_DETAILS_H

#include "base/units.h"
#include "client/include/mailroom.h"
#include "model/removal.h"
#include "proto/attributes.h"

/* The attributes that the program gets as C strings. Their bytes follow the deaths. */
struct details {
    const char *id;
    size_t deaths_count;
    mr_dead deaths[];
};

/* Rounds up, because 0 means that the message never expires. */
static inline int64_t ttl_ms_of(int64_t usec) {
    return usec == ATTRIBUTE_TTL_ZERO ? MR_TTL_ZERO : usec / USEC_MS + (usec % USEC_MS > 0);
}

/* The shorter of two times to live; 0: none. */
static inline int64_t ttl_shorter(int64_t a, int64_t b) {
    return a && (!b || a < b) ? a : b;
}

/* In such a mailbox, a time to live may be a delay, after which the message moves on. So a move into a
 * mailbox that drops expired messages removes the time to live. */
static inline bool ttl_passes_on(const struct mailbox_settings *s) {
    return dead_letters_wanted(s) && s->dead_letter_on & DEAD_LETTER_ON_EXPIRED;
}

/* For mr_publication.ttl_ms: no consumer gets the message, and its mailbox treats it as expired. */
#define TTL_OVER_MS (INT64_MIN + 1)

/* The time to live with which a copy keeps the deadline of its original. */
static inline int64_t ttl_rest_ms(int64_t ttl_ms, int64_t began_us, int64_t now_us) {
    if (ttl_ms <= 0 || began_us <= 0 || began_us >= now_us)
        return ttl_ms;
    int64_t age_ms = (now_us - began_us) / USEC_MS;
    return age_ms < ttl_ms ? ttl_ms - age_ms : TTL_OVER_MS;
}

size_t details_bytes(const struct batch_attributes *a);
/* Fills and returns `out`, which must hold details_bytes zeros. */
struct details *details_fill(const struct batch_attributes *a, struct details *out);

#endif
