// SPDX-License-Identifier: Apache-2.0
/*
 * Frames of AMQP 0-9-1: type, channel, size, payload, end byte. Methods and properties are read and
 * written with librabbitmq's codec. Pure.
 */
#ifndef MAILROOM_AMQP_FRAMING_H
#define MAILROOM_AMQP_FRAMING_H

#include <stdarg.h>

#include "amqp/value.h"
#include "base/codec.h"
#include "front/table.h"

enum {
    FRAMING_FRAME_BYTES_MAX = 131072,
    FRAMING_NAME_BYTES = 256,  /* of a short string with a NUL */
    FRAMING_BYTES = 8,         /* of a frame without its payload */
    FRAMING_CONTENT_BYTES = 12 /* of a header frame's payload before the properties */
};

/* Older releases of librabbitmq do not know these methods. */
enum { FRAMING_UPDATE_SECRET = 0x000A0046, FRAMING_UPDATE_SECRET_OK = 0x000A0047 };

struct framed {
    uint8_t type; /* AMQP_FRAME_* */
    uint16_t channel;
    const uint8_t *payload;
    size_t size;
};

/* Returns the frame's bytes; 0: it is incomplete; -1: malformed, or larger than frame_max. */
int framing_read(const uint8_t *data, size_t size, size_t frame_max, struct framed *out);

uint16_t framing_u16(const uint8_t *p);
uint32_t framing_u32(const uint8_t *p);
uint64_t framing_u64(const uint8_t *p);

void framing_heartbeat(struct encoder *out);
/* `fields`: the method's struct, such as amqp_queue_declare_ok_t; NULL if it has none. */
void framing_method(struct encoder *out, uint16_t channel, amqp_method_number_t method, void *fields);
/* The header and body frames of a message. */
void framing_content(struct encoder *out, uint16_t channel, size_t frame_max, const void *properties,
                     size_t properties_size, const void *body, size_t size);
/* The same in two steps. The body may come in pieces. */
void framing_header(struct encoder *out, uint16_t channel, const void *properties, size_t properties_size,
                    size_t size);
void framing_body(struct encoder *out, uint16_t channel, size_t frame_max, const void *body, size_t size);

/* The text of a close, as RabbitMQ writes it: "NOT_FOUND - ...". It is cut between characters. */
void framing_reason(char out[FRAMING_NAME_BYTES], uint16_t code, const char *format, va_list args)
    __attribute__((format(printf, 3, 0)));
/* As in the standard: "tx.select". Returns `out`. */
const char *framing_method_name(amqp_method_number_t method, char out[FRAMING_NAME_BYTES]);
/* A number of messages in a reply. */
uint32_t framing_count(uint64_t count);

#endif
