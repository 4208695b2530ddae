// SPDX-License-Identifier: Apache-2.0
/*
 * The only include for the generated protobuf headers. It provides the message types (Mr__Publish,
 * from the .proto files), the frame types (FRAME_PUBLISH, from proto/frames.h), and for each frame
 * type:
 *
 *   enum err frame_send_publish(link, &header, bodies, count);   like link_send
 *   Mr__Publish *frame_read_publish(link, frame);                or NULL
 *
 * If a header is malformed, the link is refused (link_refuse) and the result is NULL: the handler just
 * returns. The result is valid until the handler returns.
 */
#ifndef MAILROOM_WIRE_FRAMES_H
#define MAILROOM_WIRE_FRAMES_H

#include <protobuf-c/protobuf-c.h>

#include "client.pb-c.h"
#include "common.pb-c.h"
#include "local.pb-c.h"
#include "peer.pb-c.h"

#include "proto/frames.h"
#include "wire/frame.h"
#include "wire/link.h"

/* "PUBLISH"; "unknown" for a number that is not in the list. */
const char *frame_name(uint16_t type);
/* NULL for a number that is not in the list. */
const ProtobufCMessageDescriptor *frame_descriptor(uint16_t type);

/* Read the frame's header according to its type. NULL: malformed, and the link was refused. */
void *frame_read(struct link *link, const struct frame *frame);

/*
 * Dispatch by type. A role's table has FRAME_TYPES elements; `header` is the decoded message.
 *
 *   static void on_publish(void *ctx, struct link *link, const void *header, struct body *body)
 *   { const Mr__Publish *publish = header; ... }
 *   static const frame_handler from_client[FRAME_TYPES] = { [FRAME_PUBLISH] = on_publish, ... };
 */
typedef void (*frame_handler)(void *ctx, struct link *link, const void *header, struct body *body);

/* Refuses the link, with an error that names the frame, if its type has no handler or its header is
 * malformed. */
void frame_dispatch(const frame_handler table[FRAME_TYPES], void *ctx, struct link *link,
                    const struct frame *frame);

/* For link_handlers.refusing: sends a FAIL with request 0 and the reason. */
void frame_say_why(void *ctx, struct link *link, const struct link_end *end);
/* Send a FAIL as the reply to `request` (0: it ends the session). */
enum err frame_send_failure(struct link *link, uint64_t request, enum err code, const char *text);

#define X(name, number, message, lower)                                                                      \
    static inline enum err frame_send_##lower(struct link *link, const Mr__##message *header,                \
                                              struct body *const *bodies, size_t count) {                    \
        return link_send(link, FRAME_##name, &header->base, bodies, count);                                  \
    }                                                                                                        \
    static inline Mr__##message *frame_read_##lower(struct link *link, const struct frame *frame) {          \
        return frame->type == FRAME_##name ? frame_read(link, frame) : NULL;                                 \
    }
FRAME_LIST(X)
#undef X

/*
 * Messages in one expression. The names are those of the .proto files, as in frame_send_led():
 *
 *     SEND(link, led, .leading = ONE(leading, .partition = 7, .epoch = 2), .n_leading = 1);
 */
#define MESSAGE_TYPE(name) __typeof__(*mr__##name##__unpack(NULL, 0, NULL))
/* A pointer to a message, valid until the end of the block. */
#define NEW(name, ...)                                                                                       \
    (&(MESSAGE_TYPE(name)){.base = PROTOBUF_C_MESSAGE_INIT(&mr__##name##__descriptor), __VA_ARGS__})
/* A list of one. */
#define ONE(name, ...) ((MESSAGE_TYPE(name) *[]){NEW(name, __VA_ARGS__)})

#define SEND(link, name, ...)            frame_send_##name(link, NEW(name, __VA_ARGS__), NULL, 0)
#define SEND_WITH(body, link, name, ...) frame_send_##name(link, NEW(name, __VA_ARGS__), &(body), 1)

/* Copies any protobuf message; free the copy with mr__..._free_unpacked. NULL: no memory. */
void *message_copy(const void *message);

#endif
