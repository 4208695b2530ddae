// SPDX-License-Identifier: Apache-2.0
/*
 * A frame on the wire (little-endian):
 *
 *   at  size  field
 *    0    4   length    bytes after this field: 8 + header + body
 *    4    2   type      not 0; proto/frames.h has the list
 *    6    2   reserved  0, or a mark for shared messages: see shares.h and repeats.h
 *    8    4   header    size of the header, at most length - 8
 *   12        header    a protobuf message; the type determines which
 *             body      the rest: raw bytes
 *
 * Valid: length >= 8 and within the link's limit, header within its limit and length - 8, type not 0,
 * reserved as above. Anything else ends the link before more is read.
 */
#ifndef MAILROOM_WIRE_FRAME_H
#define MAILROOM_WIRE_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/frames.h"

struct body;
struct loop;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;

enum {
    FRAME_LENGTH_BYTES = 4, /* of the prefix, not counted by `length` */
    FRAME_REST_BYTES = 8    /* of the prefix, counted by `length` */
};

/* A received frame. The header's bytes are valid until the handler returns. To hold the body longer,
 * use body_keep. */
struct frame {
    uint16_t type;
    const uint8_t *header; /* encoded; frame_decode reads it */
    size_t header_size;
    struct body *body; /* NULL: empty */
    bool evicted;      /* the body lacks its shared messages: see link_options.share_room */
};

/* Decode the header as the message `descriptor`; NULL: malformed. The result is in the loop's arena
 * and valid until the handler returns: copy what you need, free nothing. */
void *frame_decode(struct loop *loop, const struct ProtobufCMessageDescriptor *descriptor,
                   const struct frame *frame);

#endif
