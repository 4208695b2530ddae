// SPDX-License-Identifier: Apache-2.0
/*
 * Little-endian encoding into a growing buffer, and decoding with bounds checks. Used for everything
 * that the pure folders store: checkpoints, settlements, metadata commands. (Frames between processes
 * use protobuf.)
 *
 * If data is missing, the decoder sets `failed` and returns zeros from then on. Check `failed` once at
 * the end.
 */
#ifndef MAILROOM_BASE_CODEC_H
#define MAILROOM_BASE_CODEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct body;

struct encoder {
    uint8_t *data; /* owned, until encoder_free or encoder_body */
    size_t size;
    size_t capacity;
    uint32_t level; /* the highest that encoder_needs was given */
};

struct decoder {
    const uint8_t *data;
    size_t size;
    size_t position;
    bool failed;
};

void encoder_free(struct encoder *e);
void encoder_reserve(struct encoder *e, size_t more);
/* Return the bytes as a body with one reference. The encoder is empty afterwards. */
struct body *encoder_body(struct encoder *e);

/* Notes that only releases from this level on (base/level.h) understand the part that is being written. */
static inline void encoder_needs(struct encoder *e, uint32_t level) {
    if (level > e->level)
        e->level = level;
}

void encode_u8(struct encoder *e, uint8_t v);
void encode_u16(struct encoder *e, uint16_t v);
void encode_u32(struct encoder *e, uint32_t v);
void encode_u64(struct encoder *e, uint64_t v);
/* LEB128, 1 to 10 bytes. */
void encode_varint(struct encoder *e, uint64_t v);
void encode_raw(struct encoder *e, const void *data, size_t size);
void encode_text(struct encoder *e, const char *text);     /* like encode_raw, without the NUL */
void encode_body(struct encoder *e, const struct body *b); /* like encode_raw, for a body of any form */
/* varint length, then bytes. */
void encode_bytes(struct encoder *e, const void *data, size_t size);
void encode_string(struct encoder *e, const char *text);

struct decoder decoder_of(const void *data, size_t size);
size_t decoder_left(const struct decoder *d);
uint8_t decode_u8(struct decoder *d);
uint32_t decode_u32(struct decoder *d);
uint64_t decode_u64(struct decoder *d);
uint64_t decode_varint(struct decoder *d);
/* A pointer into the decoder's bytes; NULL if there are too few. */
const uint8_t *decode_raw(struct decoder *d, size_t size);
const uint8_t *decode_bytes(struct decoder *d, size_t *size);
/* Copies the string and a NUL. The decoder fails if that needs more than `capacity` bytes or if the
 * string contains a NUL. */
void decode_string(struct decoder *d, char *out, size_t capacity);

/* Direct access, for fixed layouts (headers of batches and records). */
static inline void put_u16(uint8_t *p, uint16_t v) {
    p[0] = (uint8_t)v;
    p[1] = (uint8_t)(v >> 8);
}
static inline void put_u32(uint8_t *p, uint32_t v) {
    put_u16(p, (uint16_t)v);
    put_u16(p + 2, (uint16_t)(v >> 16));
}
static inline void put_u64(uint8_t *p, uint64_t v) {
    put_u32(p, (uint32_t)v);
    put_u32(p + 4, (uint32_t)(v >> 32));
}
static inline uint16_t get_u16(const uint8_t *p) {
    return (uint16_t)(p[0] | p[1] << 8);
}
static inline uint32_t get_u32(const uint8_t *p) {
    return (uint32_t)get_u16(p) | (uint32_t)get_u16(p + 2) << 16;
}
static inline uint64_t get_u64(const uint8_t *p) {
    return (uint64_t)get_u32(p) | (uint64_t)get_u32(p + 4) << 32;
}

#endif
