// SPDX-License-Identifier: Apache-2.0
/* RabbitMQ's argument that says where a reader or a new subscription starts in a stream. Pure. */
#ifndef MAILROOM_FRONT_STREAM_START_H
#define MAILROOM_FRONT_STREAM_START_H

#include "front/table.h"

#define STREAM_OFFSET          "x-stream-offset" /* also the header or annotation of a delivery */
#define STREAM_OFFSET_EXPECTED "first, last, next, an offset, a timestamp, or an age such as 7D"

struct stream_start {
    int from;       /* MR_FROM_* */
    uint64_t value; /* an offset, or microseconds since 1970 */
};

/* given NULL: with the next message. `wall`: the time now. False: not STREAM_OFFSET_EXPECTED. */
bool stream_start_read(const amqp_field_value_t *given, int64_t wall, struct stream_start *out);
/* At `count` times `unit` microseconds since 1970. */
struct stream_start stream_start_at(int64_t count, int64_t unit);

#endif
