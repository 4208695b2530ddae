// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/framing.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"

enum { METHOD_BYTES_MAX = 4096 /* of methods that this process sends */ };

uint16_t framing_u16(const uint8_t *p) {
    return (uint16_t)(p[0] << 8 | p[1]);
}

uint32_t framing_u32(const uint8_t *p) {
    return (uint32_t)framing_u16(p) << 16 | framing_u16(p + 2);
}

uint64_t framing_u64(const uint8_t *p) {
    return (uint64_t)framing_u32(p) << 32 | framing_u32(p + 4);
}

static void put_be16(uint8_t *p, uint16_t v) {
    p[0] = (uint8_t)(v >> 8);
    p[1] = (uint8_t)v;
}

static void put_be32(uint8_t *p, uint32_t v) {
    put_be16(p, (uint16_t)(v >> 16));
    put_be16(p + 2, (uint16_t)v);
}

int framing_read(const uint8_t *data, size_t size, size_t frame_max, struct framed *out) {
    if (size < FRAMING_BYTES - 1)
        return 0;
    *out = (struct framed){data[0], framing_u16(data + 1), data + 7, framing_u32(data + 3)};
    if (out->size > frame_max - FRAMING_BYTES)
        return -1;
    if (size < out->size + FRAMING_BYTES)
        return 0;
    return out->payload[out->size] == AMQP_FRAME_END ? (int)(out->size + FRAMING_BYTES) : -1;
}

/* Returns where the frame starts. Write its payload, then call end_frame. */
static size_t begin_frame(struct encoder *out, uint8_t type, uint16_t channel) {
    uint8_t start[FRAMING_BYTES - 1] = {type};
    put_be16(start + 1, channel);
    encode_raw(out, start, sizeof start);
    return out->size - sizeof start;
}

static void end_frame(struct encoder *out, size_t begun) {
    put_be32(out->data + begun + 3, (uint32_t)(out->size - begun - FRAMING_BYTES + 1));
    encode_u8(out, AMQP_FRAME_END);
}

void framing_heartbeat(struct encoder *out) {
    end_frame(out, begin_frame(out, AMQP_FRAME_HEARTBEAT, 0));
}

void framing_method(struct encoder *out, uint16_t channel, amqp_method_number_t method, void *fields) {
    size_t begun = begin_frame(out, AMQP_FRAME_METHOD, channel);
    encoder_reserve(out, METHOD_BYTES_MAX);
    put_be32(out->data + out->size, method);
    amqp_bytes_t room = {METHOD_BYTES_MAX - 4, out->data + out->size + 4};
    int size = fields ? amqp_encode_method(method, fields, room) : 0;
    CHECK(size >= 0);
    out->size += 4 + (size_t)size;
    end_frame(out, begun);
}

void framing_header(struct encoder *out, uint16_t channel, const void *properties, size_t properties_size,
                    size_t size) {
    uint8_t header[FRAMING_CONTENT_BYTES] = {0};
    size_t begun = begin_frame(out, AMQP_FRAME_HEADER, channel);
    put_be16(header, AMQP_BASIC_CLASS);
    put_be32(header + 4, (uint32_t)((uint64_t)size >> 32));
    put_be32(header + 8, (uint32_t)size);
    encode_raw(out, header, sizeof header);
    encode_raw(out, properties, properties_size);
    end_frame(out, begun);
}

void framing_body(struct encoder *out, uint16_t channel, size_t frame_max, const void *body, size_t size) {
    size_t most = frame_max - FRAMING_BYTES;
    for (size_t at = 0, part; at < size; at += part) {
        part = size - at < most ? size - at : most;
        size_t begun = begin_frame(out, AMQP_FRAME_BODY, channel);
        encode_raw(out, (const uint8_t *)body + at, part);
        end_frame(out, begun);
    }
}

void framing_content(struct encoder *out, uint16_t channel, size_t frame_max, const void *properties,
                     size_t properties_size, const void *body, size_t size) {
    framing_header(out, channel, properties, properties_size, size);
    framing_body(out, channel, frame_max, body, size);
}

void framing_reason(char out[FRAMING_NAME_BYTES], uint16_t code, const char *format, va_list args) {
    char text[FRAMING_NAME_BYTES + 1];
    size_t size = (size_t)snprintf(text, sizeof text, "%.32s - ", amqp_constant_name(code) + strlen("AMQP_"));
    vsnprintf(text + size, sizeof text - size, format, args);
    size = strnlen(text, FRAMING_NAME_BYTES - 1);
    while ((text[size] & 0xc0) == 0x80)
        size--;
    memcpy(out, text, size);
    out[size] = 0;
}

const char *framing_method_name(amqp_method_number_t method, char out[FRAMING_NAME_BYTES]) {
    const char *name = amqp_method_name(method) + strlen("AMQP_");
    size_t size = strlen(name) - strlen("_METHOD");
    for (size_t i = 0; i < size; i++)
        out[i] = (char)(name[i] == '_' ? '-' : tolower(name[i]));
    out[strcspn(name, "_")] = '.';
    out[size] = 0;
    return out;
}

uint32_t framing_count(uint64_t count) {
    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}
