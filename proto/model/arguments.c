// SPDX-License-Identifier: Apache-2.0
#include "model/arguments.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"

static int compare(const void *a, size_t a_size, const void *b, size_t b_size) {
    int order = a_size && b_size ? memcmp(a, b, MIN(a_size, b_size)) : 0;
    return order ? order : (a_size > b_size) - (a_size < b_size);
}

static int compare_names(const struct argument *a, const struct argument *b) {
    return compare(a->name, a->name_size, b->name, b->name_size);
}

/* ---- reading ---- */

/* Fails for a size that is written with more bytes than it needs. */
static const uint8_t *decode_part(struct decoder *d, size_t *size) {
    size_t start = d->position;
    const uint8_t *bytes = decode_bytes(d, size);
    if (!d->failed && d->position - *size - start > 1 && !d->data[d->position - *size - 1])
        d->failed = true;
    return bytes;
}

static bool read_value(const uint8_t *value, size_t size, struct argument *out) {
    uint64_t bits = size == sizeof bits ? get_u64(value) : 0;
    switch (out->type) {
    case ARGUMENT_NULL:
        return size == 0;
    case ARGUMENT_BOOLEAN:
        out->boolean = size && value[0];
        return size == 1 && value[0] <= 1;
    case ARGUMENT_INTEGER:
        out->integer = (int64_t)bits;
        return size == sizeof bits;
    case ARGUMENT_FLOAT:
        memcpy(&out->real, &bits, sizeof bits);
        return size == sizeof bits;
    case ARGUMENT_STRING:
        out->string = (const char *)value;
        out->string_size = size;
        return true;
    case ARGUMENT_ARRAY:
    case ARGUMENT_TABLE:
        out->items = (struct arguments){value, size};
        return true;
    }
    return false;
}

bool arguments_next(struct arguments *rest, struct argument *out) {
    struct decoder d = decoder_of(rest->data, rest->size);
    struct argument a = {0};
    size_t size;
    *out = a;
    if (!rest->size)
        return false;
    a.name = (const char *)decode_part(&d, &a.name_size);
    a.type = decode_u8(&d);
    const uint8_t *value = decode_part(&d, &size);
    if (d.failed || !read_value(value, size, &a))
        return false;
    *rest = (struct arguments){rest->data + d.position, decoder_left(&d)};
    *out = a;
    return true;
}

static bool items_valid(struct arguments rest, enum argument_type type, int depth) {
    struct argument a, before = {0};
    if (rest.size && depth > ARGUMENTS_DEPTH_MAX)
        return false;
    for (; arguments_next(&rest, &a); before = a) {
        bool in_order =
            type == ARGUMENT_ARRAY ? !a.name_size : !before.name || compare_names(&before, &a) < 0;
        if (!in_order || !items_valid(a.items, a.type, depth + 1))
            return false;
    }
    return !rest.size;
}

bool arguments_valid(struct arguments table) {
    return table.size <= ARGUMENTS_BYTES_MAX && items_valid(table, ARGUMENT_TABLE, 1);
}

bool arguments_equal(struct arguments a, struct arguments b) {
    return compare(a.data, a.size, b.data, b.size) == 0;
}

bool arguments_find(struct arguments table, const char *name, struct argument *out) {
    while (arguments_next(&table, out))
        if (argument_named(out, name))
            return true;
    return false;
}

bool argument_named(const struct argument *a, const char *name) {
    return compare(a->name, a->name_size, name, strlen(name)) == 0;
}

bool argument_is(const struct argument *a, const char *text) {
    return a->type == ARGUMENT_STRING && compare(a->string, a->string_size, text, strlen(text)) == 0;
}

bool argument_text(const struct argument *a, char *out, size_t capacity) {
    if (a->type != ARGUMENT_STRING || a->string_size >= capacity || memchr(a->string, 0, a->string_size))
        return false;
    memcpy(out, a->string, a->string_size);
    out[a->string_size] = 0;
    return true;
}

struct arguments arguments_decode(struct decoder *d) {
    struct arguments table;
    table.data = decode_bytes(d, &table.size);
    d->failed = d->failed || !arguments_valid(table);
    return d->failed ? (struct arguments){0} : table;
}

/* ---- writing ---- */

void arguments_add(struct encoder *e, const struct argument *a) {
    uint64_t bits = (uint64_t)a->integer;
    encode_bytes(e, a->name, a->name_size);
    encode_u8(e, (uint8_t)a->type);
    if (a->type == ARGUMENT_FLOAT)
        memcpy(&bits, &a->real, sizeof bits);
    if (a->type == ARGUMENT_INTEGER || a->type == ARGUMENT_FLOAT) {
        encode_varint(e, sizeof bits);
        encode_u64(e, bits);
    } else if (a->type == ARGUMENT_BOOLEAN) {
        encode_bytes(e, &(uint8_t){a->boolean}, 1);
    } else if (a->type == ARGUMENT_STRING) {
        encode_bytes(e, a->string, a->string_size);
    } else {
        encode_bytes(e, a->items.data, a->items.size);
    }
}

void arguments_add_text(struct encoder *e, const char *name, const char *text) {
    arguments_add(e, &(struct argument){name, strlen(name), ARGUMENT_STRING, .string = text,
                                        .string_size = strlen(text)});
}

void arguments_add_integer(struct encoder *e, const char *name, int64_t n) {
    arguments_add(e, &(struct argument){name, strlen(name), ARGUMENT_INTEGER, .integer = n});
}

static int by_name_and_place(const void *left, const void *right) {
    const struct argument *a = left, *b = right;
    int order = compare_names(a, b);
    return order ? order : (a->name > b->name) - (a->name < b->name);
}

struct arguments arguments_sort(struct encoder *e) {
    struct argument *all = NULL, a;
    struct encoder sorted = {0};
    size_t count = 0, capacity = 0;
    for (struct arguments rest = arguments_in(e); arguments_next(&rest, &a); all[count++] = a)
        xgrow(&all, &capacity, count + 1, sizeof *all);
    if (count)
        qsort(all, count, sizeof *all, by_name_and_place);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || compare_names(&all[i - 1], &all[i]) != 0)
            arguments_add(&sorted, &all[i]);
    free(all);
    encoder_free(e);
    *e = sorted;
    return arguments_in(e);
}
