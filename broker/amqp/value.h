// SPDX-License-Identifier: Apache-2.0
/*
 * AMQP 1.0 values (part 1 of the standard), read in place and written. Enough for messages; the
 * protocol itself is the engine's (libqpid-proton).
 *
 * Reading checks all sizes. A compound value is skipped as a whole, so its cost does not depend on its
 * contents.
 */
#ifndef MAILROOM_AMQP_VALUE_H
#define MAILROOM_AMQP_VALUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/codec.h"

enum {
    AMQP_DESCRIBED = 0x00,
    AMQP_NULL = 0x40,
    AMQP_TRUE = 0x41,
    AMQP_FALSE = 0x42,
    AMQP_LIST0 = 0x45,
    AMQP_UBYTE = 0x50,
    AMQP_SMALL_ULONG = 0x53,
    AMQP_BOOLEAN = 0x56,
    AMQP_ULONG = 0x80,
    AMQP_LONG = 0x81,
    AMQP_TIMESTAMP = 0x83,
    AMQP_BINARY8 = 0xa0,
    AMQP_STRING8 = 0xa1,
    AMQP_SYMBOL8 = 0xa3,
    AMQP_BINARY32 = 0xb0,
    AMQP_STRING32 = 0xb1,
    AMQP_SYMBOL32 = 0xb3,
    AMQP_LIST8 = 0xc0,
    AMQP_MAP8 = 0xc1,
    AMQP_LIST32 = 0xd0,
    AMQP_MAP32 = 0xd1,
    AMQP_ARRAY32 = 0xf0,
    AMQP_TEXT_BYTES = 64 /* enough for each number, time and UUID */
};

struct amqp_cursor {
    const uint8_t *at, *end;
};

struct amqp_value {
    uint8_t code;        /* its constructor */
    const uint8_t *data; /* contents; of a list or map: its elements */
    size_t size;
    uint32_t count; /* elements of a list or map */
};

/* False: incomplete or malformed. */
bool amqp_read(struct amqp_cursor *c, struct amqp_value *v);
/* The same behind the constructor, as in an array. */
bool amqp_read_as(struct amqp_cursor *c, uint8_t code, struct amqp_value *v);
/* For types of variable size: the code of the form with a one-byte size, such as 0xa1 for all strings. */
uint8_t amqp_kind(const struct amqp_value *v);
bool amqp_is_text(const struct amqp_value *v); /* string, symbol or binary */
/* The elements of a list or map. */
struct amqp_cursor amqp_elements(const struct amqp_value *v);
/* A number, boolean, time or UUID as text. Returns its size; 0: another type. */
size_t amqp_text(const struct amqp_value *v, char out[AMQP_TEXT_BYTES]);

/* An integer or time of any width; larger ones than INT64_MAX count as that. JavaScript sends large ones as
 * floating point. False: another type. */
bool amqp_integer(const struct amqp_value *v, int64_t *out);
bool amqp_is_true(const struct amqp_value *v);
/* The value for a string or symbol in a map. False: there is none, or null. */
bool amqp_find(const struct amqp_value *map, const char *key, struct amqp_value *out);

/* ---- writing ---- */

/* Descriptor of a section or performative. */
void amqp_write_descriptor(struct encoder *e, uint8_t code);
void amqp_write_null(struct encoder *e);
void amqp_write_uint(struct encoder *e, uint32_t v);
void amqp_write_bool(struct encoder *e, bool v);
/* kind: AMQP_ULONG, AMQP_LONG or AMQP_TIMESTAMP. */
void amqp_write_wide(struct encoder *e, uint8_t kind, uint64_t v);
void amqp_write_symbol(struct encoder *e, const char *text);
/* These two leave out everything from the first byte on that is not UTF-8. */
void amqp_write_string(struct encoder *e, const char *text);
void amqp_write_strings(struct encoder *e, const char *const *texts, size_t count); /* an array */
/* kind: AMQP_BINARY8, AMQP_STRING8 or AMQP_SYMBOL8. */
void amqp_write_bytes(struct encoder *e, uint8_t kind, const void *data, size_t size);
/* The same without the bytes themselves. */
void amqp_write_size(struct encoder *e, uint8_t kind, size_t size);
/* kind: AMQP_LIST32 or AMQP_MAP32. Write the elements, then call amqp_end with what this returned. */
size_t amqp_begin(struct encoder *e, uint8_t kind);
/* The same for an element of an array, which has no constructor. */
size_t amqp_begin_element(struct encoder *e);
void amqp_end(struct encoder *e, size_t begun, uint32_t count);

uint64_t big_endian(const uint8_t *p, size_t size);
bool amqp_is_utf8(const void *data, size_t size);
bool amqp_text_equals(const void *data, size_t size, const char *expected);

#endif
