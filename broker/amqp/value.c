// SPDX-License-Identifier: Apache-2.0
#include "amqp/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"

enum { DEPTH_MAX = 4 /* described values inside each other */ };

uint64_t big_endian(const uint8_t *p, size_t size) {
    uint64_t v = 0;
    for (size_t i = 0; i < size; i++)
        v = v << 8 | p[i];
    return v;
}

static bool read_bytes(struct amqp_cursor *c, size_t size, const uint8_t **out) {
    if (size > (size_t)(c->end - c->at))
        return false;
    *out = c->at;
    c->at += size;
    return true;
}

bool amqp_read_as(struct amqp_cursor *c, uint8_t code, struct amqp_value *v) {
    /* by the upper half of the code: bytes of a fixed value, or of the size of a variable one */
    static const uint8_t widths[16] = {[5] = 1,   [6] = 2,   [7] = 4,   [8] = 8,   [9] = 16, [0xa] = 1,
                                       [0xb] = 4, [0xc] = 1, [0xd] = 4, [0xe] = 1, [0xf] = 4};
    *v = (struct amqp_value){.code = code, .data = c->at};
    unsigned half = v->code >> 4;
    if (half < 4)
        return false;
    if (!read_bytes(c, widths[half], &v->data))
        return false;
    v->size = widths[half];
    if (half < 0xa)
        return true;
    v->size = (size_t)big_endian(v->data, widths[half]);
    if (!read_bytes(c, v->size, &v->data))
        return false;
    if (half < 0xc || half > 0xd)
        return true;
    /* Lists and maps start with the number of their elements, which counts for their size. */
    if (v->size < widths[half])
        return false;
    v->count = (uint32_t)big_endian(v->data, widths[half]);
    v->data += widths[half];
    v->size -= widths[half];
    return v->count <= v->size;
}

static bool read_at(struct amqp_cursor *c, struct amqp_value *v, int depth) {
    const uint8_t *p;
    struct amqp_value part;
    if (!read_bytes(c, 1, &p))
        return false;
    *v = (struct amqp_value){.code = *p, .data = c->at};
    if (v->code == AMQP_DESCRIBED) {
        if (depth == DEPTH_MAX || !read_at(c, &part, depth + 1) || !read_at(c, &part, depth + 1))
            return false;
        v->size = (size_t)(c->at - v->data);
        return true;
    }
    return amqp_read_as(c, v->code, v);
}

bool amqp_read(struct amqp_cursor *c, struct amqp_value *v) {
    return read_at(c, v, 0);
}

uint8_t amqp_kind(const struct amqp_value *v) {
    return v->code >= 0xb0 && (v->code & 0x10) ? (uint8_t)(v->code - 0x10) : v->code;
}

bool amqp_is_text(const struct amqp_value *v) {
    uint8_t kind = amqp_kind(v);
    return kind == AMQP_STRING8 || kind == AMQP_SYMBOL8 || kind == AMQP_BINARY8;
}

struct amqp_cursor amqp_elements(const struct amqp_value *v) {
    return (struct amqp_cursor){v->data, v->data + (v->count ? v->size : 0)};
}

static int uuid_text(const uint8_t *p, char *out) {
    return snprintf(out, AMQP_TEXT_BYTES,
                    "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", p[0], p[1], p[2],
                    p[3], p[4], p[5], p[6], p[7], p[8], p[9], p[10], p[11], p[12], p[13], p[14], p[15]);
}

static int float_text(const struct amqp_value *v, uint64_t bits, char *out) {
    uint32_t half = (uint32_t)bits;
    float f;
    double d;
    memcpy(&f, &half, sizeof f);
    memcpy(&d, &bits, sizeof d);
    return v->size == 4 ? snprintf(out, AMQP_TEXT_BYTES, "%.9g", (double)f)
                        : snprintf(out, AMQP_TEXT_BYTES, "%.17g", d);
}

size_t amqp_text(const struct amqp_value *v, char out[AMQP_TEXT_BYTES]) {
    uint64_t u = v->size <= 8 ? big_endian(v->data, v->size) : 0;
    unsigned unused = v->size && v->size <= 8 ? 64 - 8 * (unsigned)v->size : 0;
    int64_t i = (int64_t)(u << unused) >> unused;
    int size = 0;
    switch (v->code) {
    case AMQP_TRUE:
    case AMQP_FALSE:
        size = snprintf(out, AMQP_TEXT_BYTES, "%s", v->code == AMQP_TRUE ? "true" : "false");
        break;
    case AMQP_BOOLEAN:
        size = snprintf(out, AMQP_TEXT_BYTES, "%s", u ? "true" : "false");
        break;
    case 0x43: /* unsigned: uint0, ulong0, ubyte, smalluint, smallulong, ushort, uint, ulong */
    case 0x44:
    case 0x50:
    case 0x52:
    case AMQP_SMALL_ULONG:
    case 0x60:
    case 0x70:
    case AMQP_ULONG:
        size = snprintf(out, AMQP_TEXT_BYTES, "%" PRIu64, u);
        break;
    case 0x51: /* signed: byte, smallint, smalllong, short, int, long, timestamp */
    case 0x54:
    case 0x55:
    case 0x61:
    case 0x71:
    case 0x81:
    case 0x83:
        size = snprintf(out, AMQP_TEXT_BYTES, "%" PRId64, i);
        break;
    case 0x72:
    case 0x82:
        size = float_text(v, u, out);
        break;
    case 0x98:
        size = uuid_text(v->data, out);
        break;
    default:
        break;
    }
    return (size_t)size;
}

bool amqp_integer(const struct amqp_value *v, int64_t *out) {
    char text[AMQP_TEXT_BYTES], *end;
    if (v->size > 8 || !amqp_text(v, text))
        return false;
    *out = strtoll(text, &end, 10);
    return end > text && !strchr(end, 'e');
}

bool amqp_is_true(const struct amqp_value *v) {
    return v->code == AMQP_TRUE || (v->code == AMQP_BOOLEAN && v->data[0]);
}

bool amqp_find(const struct amqp_value *map, const char *key, struct amqp_value *out) {
    struct amqp_value name;
    if (amqp_kind(map) != AMQP_MAP8)
        return false;
    for (struct amqp_cursor c = amqp_elements(map); amqp_read(&c, &name) && amqp_read(&c, out);)
        if (amqp_is_text(&name) && amqp_text_equals(name.data, name.size, key))
            return out->code != AMQP_NULL;
    return false;
}

/* ---- writing ---- */

static void write_u32(struct encoder *e, uint32_t v) {
    encode_u32(e, __builtin_bswap32(v));
}

void amqp_write_descriptor(struct encoder *e, uint8_t code) {
    encode_u8(e, AMQP_DESCRIBED);
    encode_u8(e, AMQP_SMALL_ULONG);
    encode_u8(e, code);
}

void amqp_write_null(struct encoder *e) {
    encode_u8(e, AMQP_NULL);
}

void amqp_write_uint(struct encoder *e, uint32_t v) {
    encode_u8(e, 0x70);
    write_u32(e, v);
}

void amqp_write_size(struct encoder *e, uint8_t kind, size_t size) {
    encode_u8(e, size <= UINT8_MAX ? kind : (uint8_t)(kind + 0x10));
    if (size <= UINT8_MAX)
        encode_u8(e, (uint8_t)size);
    else
        write_u32(e, (uint32_t)size);
}

void amqp_write_bytes(struct encoder *e, uint8_t kind, const void *data, size_t size) {
    amqp_write_size(e, kind, size);
    encode_raw(e, data, size);
}

/* In the long form, as RabbitMQ does: its JavaScript client compares the byte with 1. */
void amqp_write_bool(struct encoder *e, bool v) {
    encode_u8(e, AMQP_BOOLEAN);
    encode_u8(e, v);
}

void amqp_write_wide(struct encoder *e, uint8_t kind, uint64_t v) {
    encode_u8(e, kind);
    encode_u64(e, __builtin_bswap64(v));
}

void amqp_write_symbol(struct encoder *e, const char *text) {
    amqp_write_bytes(e, AMQP_SYMBOL8, text, strlen(text));
}

void amqp_write_string(struct encoder *e, const char *text) {
    amqp_write_bytes(e, AMQP_STRING8, text, utf8_part(text, strlen(text)));
}

void amqp_write_strings(struct encoder *e, const char *const *texts, size_t count) {
    size_t array = amqp_begin(e, AMQP_ARRAY32);
    encode_u8(e, AMQP_STRING32);
    for (size_t i = 0; i < count; i++) {
        size_t size = utf8_part(texts[i], strlen(texts[i]));
        write_u32(e, (uint32_t)size);
        encode_raw(e, texts[i], size);
    }
    amqp_end(e, array, (uint32_t)count);
}

size_t amqp_begin(struct encoder *e, uint8_t kind) {
    encode_u8(e, kind);
    return amqp_begin_element(e);
}

size_t amqp_begin_element(struct encoder *e) {
    size_t begun = e->size;
    write_u32(e, 0);
    write_u32(e, 0);
    return begun;
}

void amqp_end(struct encoder *e, size_t begun, uint32_t count) {
    put_u32(e->data + begun, __builtin_bswap32((uint32_t)(e->size - begun - 4)));
    put_u32(e->data + begun + 4, __builtin_bswap32(count));
}

bool amqp_is_utf8(const void *data, size_t size) {
    return utf8_part(data, size) == size;
}

bool amqp_text_equals(const void *data, size_t size, const char *expected) {
    return size == strlen(expected) && memcmp(data, expected, size) == 0;
}
