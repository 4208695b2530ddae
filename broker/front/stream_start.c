// SPDX-License-Identifier: Apache-2.0
#include "front/stream_start.h"

#include "client/include/mailroom.h"
#include "model/queue_arguments.h"

struct stream_start stream_start_at(int64_t count, int64_t unit) {
    if (count <= 0)
        return (struct stream_start){.from = MR_FROM_FIRST};
    if (count > INT64_MAX / 2 / unit)
        return (struct stream_start){.from = MR_FROM_NEW};
    return (struct stream_start){MR_FROM_TIME, (uint64_t)(count * unit)};
}

bool stream_start_read(const amqp_field_value_t *given, int64_t wall, struct stream_start *out) {
    int64_t n;
    if (!given || field_equals(given, "next"))
        *out = (struct stream_start){.from = MR_FROM_NEW};
    else if (field_equals(given, "first"))
        *out = (struct stream_start){.from = MR_FROM_FIRST};
    else if (field_equals(given, "last"))
        *out = (struct stream_start){.from = MR_FROM_LAST};
    else if (given->kind == AMQP_FIELD_KIND_TIMESTAMP)
        *out = stream_start_at(given->value.i64, USEC_S);
    else if (field_integer(given, &n))
        *out = (struct stream_start){n > 0 ? MR_FROM_OFFSET : MR_FROM_FIRST, n > 0 ? (uint64_t)n : 0};
    else if (field_is_text(given) && queue_age_parse(given->value.bytes.bytes, given->value.bytes.len, &n))
        *out = stream_start_at(wall - n, 1);
    else
        return false;
    return true;
}
