// SPDX-License-Identifier: Apache-2.0
#include "front/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"

amqp_bytes_t bytes_text(const char *text) {
    return (amqp_bytes_t){strlen(text), (void *)(uintptr_t)text};
}

bool bytes_copy(amqp_bytes_t from, char *out, size_t capacity) {
    if (from.len >= capacity || (from.len && memchr(from.bytes, 0, from.len)))
        return false;
    if (from.len)
        memcpy(out, from.bytes, from.len);
    out[from.len] = 0;
    return true;
}

bool bytes_equal(amqp_bytes_t bytes, const char *text) {
    return bytes.len == strlen(text) && bytes_start_with(bytes, text);
}

bool bytes_start_with(amqp_bytes_t bytes, const char *prefix) {
    size_t size = strlen(prefix);
    return size == 0 || (bytes.len >= size && memcmp(bytes.bytes, prefix, size) == 0);
}

void *pool_alloc(amqp_pool_t *pool, size_t size) {
    void *memory = amqp_pool_alloc(pool, size ? size : 1);
    CHECK(memory);
    return memory;
}

char *pool_text(amqp_pool_t *pool, amqp_bytes_t text) {
    char *copy = pool_alloc(pool, text.len + 1);
    if (text.len)
        memcpy(copy, text.bytes, text.len);
    copy[text.len] = 0;
    return copy;
}

/* ---- tables ---- */

const amqp_field_value_t *table_get(const amqp_table_t *table, const char *name) {
    for (int i = 0; i < table->num_entries; i++)
        if (bytes_equal(table->entries[i].key, name))
            return &table->entries[i].value;
    return NULL;
}

amqp_array_t table_array(const amqp_table_t *table, const char *name) {
    const amqp_field_value_t *v = table_get(table, name);
    return v && v->kind == AMQP_FIELD_KIND_ARRAY ? v->value.array : amqp_empty_array;
}

bool table_remove(amqp_table_t *table, const char *name) {
    int before = table->num_entries;
    table->num_entries = 0;
    for (int i = 0; i < before; i++)
        if (!bytes_equal(table->entries[i].key, name))
            table->entries[table->num_entries++] = table->entries[i];
    return table->num_entries < before;
}

void table_reserve(amqp_table_t *table, amqp_pool_t *pool, size_t more) {
    size_t count = (size_t)table->num_entries;
    amqp_table_entry_t *entries = pool_alloc(pool, (count + more) * sizeof *entries);
    if (count)
        memcpy(entries, table->entries, count * sizeof *entries);
    table->entries = entries;
}

void table_set(amqp_table_t *table, amqp_bytes_t name, amqp_field_value_t value) {
    int i = 0;
    while (i < table->num_entries && (table->entries[i].key.len != name.len ||
                                      memcmp(table->entries[i].key.bytes, name.bytes, name.len) != 0))
        i++;
    if (i == table->num_entries)
        table->num_entries++;
    table->entries[i] = (amqp_table_entry_t){.key = name, .value = value};
}

/* ---- values ---- */

bool field_is_text(const amqp_field_value_t *v) {
    return v && (v->kind == AMQP_FIELD_KIND_UTF8 || v->kind == AMQP_FIELD_KIND_BYTES);
}

bool field_equals(const amqp_field_value_t *v, const char *text) {
    return field_is_text(v) && bytes_equal(v->value.bytes, text);
}

bool field_is_true(const amqp_field_value_t *v) {
    return v && v->kind == AMQP_FIELD_KIND_BOOLEAN && v->value.boolean;
}

bool field_integer(const amqp_field_value_t *v, int64_t *out) {
    switch (v ? v->kind : AMQP_FIELD_KIND_VOID) {
    case AMQP_FIELD_KIND_I8:
        *out = (int64_t)v->value.i8;
        return true;
    case AMQP_FIELD_KIND_U8:
        *out = v->value.u8;
        return true;
    case AMQP_FIELD_KIND_I16:
        *out = v->value.i16;
        return true;
    case AMQP_FIELD_KIND_U16:
        *out = v->value.u16;
        return true;
    case AMQP_FIELD_KIND_I32:
        *out = v->value.i32;
        return true;
    case AMQP_FIELD_KIND_U32:
        *out = v->value.u32;
        return true;
    case AMQP_FIELD_KIND_I64:
    case AMQP_FIELD_KIND_U64: /* 'L', which py-amqp sends as a signed number */
        *out = v->value.i64;
        return true;
    default:
        return false;
    }
}

bool field_as_text(const amqp_field_value_t *v, char buffer[FIELD_TEXT_BYTES], amqp_bytes_t *out) {
    int64_t n;
    if (!v)
        return false;
    if (field_is_text(v)) {
        *out = v->value.bytes;
        return true;
    }
    if (v->kind == AMQP_FIELD_KIND_U64 || v->kind == AMQP_FIELD_KIND_TIMESTAMP)
        snprintf(buffer, FIELD_TEXT_BYTES, "%" PRIu64, v->value.u64);
    else if (field_integer(v, &n))
        snprintf(buffer, FIELD_TEXT_BYTES, "%" PRId64, n);
    else if (v->kind == AMQP_FIELD_KIND_BOOLEAN)
        snprintf(buffer, FIELD_TEXT_BYTES, "%s", v->value.boolean ? "true" : "false");
    else if (v->kind == AMQP_FIELD_KIND_F32)
        snprintf(buffer, FIELD_TEXT_BYTES, "%.9g", (double)v->value.f32);
    else if (v->kind == AMQP_FIELD_KIND_F64)
        snprintf(buffer, FIELD_TEXT_BYTES, "%.17g", v->value.f64);
    else if (v->kind == AMQP_FIELD_KIND_VOID)
        buffer[0] = 0;
    else
        return false;
    *out = bytes_text(buffer);
    return true;
}

amqp_field_value_t field_of_text(amqp_bytes_t text) {
    return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = text};
}

amqp_field_value_t field_of_integer(int64_t n) {
    return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_I64, .value.i64 = n};
}

/* ---- typed tables ---- */

static bool add_field(struct encoder *e, amqp_bytes_t name, const amqp_field_value_t *v, int depth);

static bool add_entries(struct encoder *e, const amqp_table_t *table, int depth) {
    for (int i = 0; i < table->num_entries; i++)
        if (!add_field(e, table->entries[i].key, &table->entries[i].value, depth))
            return false;
    arguments_sort(e);
    return true;
}

static struct argument scalar_of(const amqp_field_value_t *v) {
    int64_t n;
    double divisor = 1;
    if (field_is_text(v))
        return (struct argument){
            .type = ARGUMENT_STRING, .string = v->value.bytes.bytes, .string_size = v->value.bytes.len};
    if (field_integer(v, &n))
        return (struct argument){.type = ARGUMENT_INTEGER, .integer = n};
    switch (v->kind) {
    case AMQP_FIELD_KIND_BOOLEAN:
        return (struct argument){.type = ARGUMENT_BOOLEAN, .boolean = v->value.boolean};
    case AMQP_FIELD_KIND_TIMESTAMP:
        return (struct argument){.type = ARGUMENT_INTEGER, .integer = v->value.i64};
    case AMQP_FIELD_KIND_F32:
        return (struct argument){.type = ARGUMENT_FLOAT, .real = (double)v->value.f32};
    case AMQP_FIELD_KIND_F64:
        return (struct argument){.type = ARGUMENT_FLOAT, .real = v->value.f64};
    case AMQP_FIELD_KIND_DECIMAL:
        for (int i = 0; i < v->value.decimal.decimals; i++)
            divisor *= 10;
        return (struct argument){.type = ARGUMENT_FLOAT, .real = v->value.decimal.value / divisor};
    default:
        return (struct argument){.type = ARGUMENT_NULL};
    }
}

static bool add_field(struct encoder *e, amqp_bytes_t name, const amqp_field_value_t *v, int depth) {
    struct argument a = scalar_of(v);
    struct encoder items = {0};
    bool fits = true;
    if (depth > ARGUMENTS_DEPTH_MAX)
        return false;
    if (v->kind == AMQP_FIELD_KIND_TABLE) {
        a.type = ARGUMENT_TABLE;
        fits = add_entries(&items, &v->value.table, depth + 1);
    } else if (v->kind == AMQP_FIELD_KIND_ARRAY) {
        a.type = ARGUMENT_ARRAY;
        for (int i = 0; fits && i < v->value.array.num_entries; i++)
            fits = add_field(&items, amqp_empty_bytes, &v->value.array.entries[i], depth + 1);
    }
    a.name = name.bytes;
    a.name_size = name.len;
    a.items = arguments_in(&items);
    arguments_add(e, &a);
    encoder_free(&items);
    return fits && e->size <= ARGUMENTS_BYTES_MAX;
}

bool arguments_from_table(const amqp_table_t *table, struct encoder *out) {
    return add_entries(out, table, 1);
}
