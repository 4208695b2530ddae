// SPDX-License-Identifier: Apache-2.0
/*
 * Joins small frames of one type into one frame. Works for messages that consist only of lists, such as
 * APPENDS, REPORTS or SHARD_RECEIPTS: protobuf reads concatenated headers as one header with longer
 * lists. So a sender fills a message with a single item and adds it here.
 *
 * An outbox belongs to one link and collects one frame at a time. Before other frames for which the
 * order matters, and at the end of the turn, the owner calls outbox_send.
 */
#ifndef MAILROOM_WIRE_OUTBOX_H
#define MAILROOM_WIRE_OUTBOX_H

#include <stddef.h>
#include <stdint.h>

struct body;
struct link;
struct ProtobufCMessage;

enum {
    OUTBOX_HEADER_BYTES = 131072, /* a frame is sent when its header has this many bytes, .. */
    OUTBOX_BODY_BYTES = 4194304   /* .. or its bodies */
};

struct outbox {
    struct link *link;
    uint16_t type;   /* of the frame that is collected */
    uint8_t *header; /* encoded */
    size_t header_size, header_capacity;
    struct body **bodies; /* holds a reference to each */
    size_t bodies_count, bodies_capacity, bodies_bytes;
};

/* Sends the frame collected so far first if it has another type. NULL bodies are skipped. */
void outbox_add(struct outbox *o, uint16_t type, const struct ProtobufCMessage *header,
                struct body *const *bodies, size_t count);
void outbox_send(struct outbox *o);
void outbox_free(struct outbox *o); /* what was not sent is lost */

#endif
