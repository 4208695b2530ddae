// SPDX-License-Identifier: Apache-2.0
/*
 * A typed table: the arguments of a queue, exchange or binding, or the definition of a policy. Pure.
 *
 * A table is always encoded, as a row of entries: name (varint size, bytes), u8 type, value (varint size,
 * bytes). Names rise, and a value has one form, so equal tables have equal bytes. An array is such a row with
 * empty names. No bytes are the empty table.
 */
#ifndef MAILROOM_MODEL_ARGUMENTS_H
#define MAILROOM_MODEL_ARGUMENTS_H

#include "base/codec.h"

enum { ARGUMENTS_BYTES_MAX = 64 << 10, ARGUMENTS_DEPTH_MAX = 32 };
enum { ARGUMENTS_TEXT_BYTES_MAX = 8 * ARGUMENTS_BYTES_MAX }; /* as JSON, where an escape takes six bytes */
#define ARGUMENTS_EXPECTED "at most 64 KiB, nested at most 32 deep"

/* Points to bytes that another owns. */
struct arguments {
    const uint8_t *data;
    size_t size;
};

/* These numbers are stored. */
enum argument_type {
    ARGUMENT_NULL,
    ARGUMENT_BOOLEAN,
    ARGUMENT_INTEGER,
    ARGUMENT_FLOAT,
    ARGUMENT_STRING,
    ARGUMENT_ARRAY,
    ARGUMENT_TABLE
};

/* Names and strings have any bytes, and no NUL at their end. Fields of other types are 0. */
struct argument {
    const char *name;
    size_t name_size;
    enum argument_type type;
    bool boolean;
    int64_t integer;
    double real;
    const char *string;
    size_t string_size;
    struct arguments items; /* of an array or table */
};

/* ---- reading: safe for any bytes ---- */

/* The table is canonical and within the bounds. Check this before storing or recursing. */
bool arguments_valid(struct arguments table);
bool arguments_equal(struct arguments a, struct arguments b);
/* Takes the first entry off *rest. False: there is none. */
bool arguments_next(struct arguments *rest, struct argument *out);
/* False: the name is missing, and *out is null. */
bool arguments_find(struct arguments table, const char *name, struct argument *out);
bool argument_named(const struct argument *a, const char *name);
/* The value is this string. */
bool argument_is(const struct argument *a, const char *text);
/* Copies a string with a NUL. False: another type, too long, or with a NUL inside. */
bool argument_text(const struct argument *a, char *out, size_t capacity);
/* Reads what encode_bytes has written, in place. An invalid table fails the decoder. */
struct arguments arguments_decode(struct decoder *d);
/* A valid table as compact JSON; free it. A value that JSON cannot hold becomes {"$typed": "its encoding in
 * hex"}: a string that is not UTF-8, a table with such a name, an infinite number. */
char *arguments_json_text(struct arguments table);
bool argument_has_json_name(const struct argument *a);
#define ARGUMENT_TYPED_KEY "$typed"

/* ---- writing: add entries to an empty encoder in any order, then sort a table ---- */

void arguments_add(struct encoder *e, const struct argument *a);
void arguments_add_text(struct encoder *e, const char *name, const char *text);
void arguments_add_integer(struct encoder *e, const char *name, int64_t n);
/* Of entries with the same name, the first stays. Returns arguments_in(e). */
struct arguments arguments_sort(struct encoder *e);

static inline struct arguments arguments_in(const struct encoder *e) {
    return (struct arguments){e->data, e->size};
}

#endif
