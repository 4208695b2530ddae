// SPDX-License-Identifier: Apache-2.0
/* Converts the attributes of a delivered or peeked message for the program. */
#ifndef MAILROOM_CLIENT_DETAILS_H
#define MAILROOM_CLIENT_DETAILS_H

#include "base/units.h"
#include "client/include/mailroom.h"
#include "proto/attributes.h"

/* The attributes that the program gets as C strings. Their bytes follow the deaths. */
struct details {
    const char *id;
    size_t deaths_count;
    mr_dead deaths[];
};

static inline int64_t ttl_ms_of(int64_t usec) {
    return usec == ATTRIBUTE_TTL_ZERO ? MR_TTL_ZERO : usec / USEC_MS;
}

size_t details_bytes(const struct batch_attributes *a);
/* Fills and returns `out`, which must hold details_bytes zeros. */
struct details *details_fill(const struct batch_attributes *a, struct details *out);

#endif
