// SPDX-License-Identifier: Apache-2.0
#include "amqp/arguments.h"

#include <stdlib.h>
#include <string.h>

enum { AMQP_FLOAT = 0x72, AMQP_DOUBLE = 0x82 };

/* ---- reading ---- */

amqp_field_value_t amqp_scalar_field(const struct amqp_value *v, amqp_pool_t *pool) {
    char text[AMQP_TEXT_BYTES] = "";
    int64_t n;
    amqp_text(v, text);
    if (amqp_is_text(v))
        return field_of_text((amqp_bytes_t){v->size, (void *)v->data});
    if (v->code == AMQP_TRUE || v->code == AMQP_FALSE || v->code == AMQP_BOOLEAN)
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_BOOLEAN, .value.boolean = amqp_is_true(v)};
    if (!strchr(text, '.') && amqp_integer(v, &n)) /* JavaScript sends large integers as doubles */
        return field_of_integer(n);
    if (v->code == AMQP_FLOAT)
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_F32, .value.f32 = strtof(text, NULL)};
    if (v->code == AMQP_DOUBLE)
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_F64, .value.f64 = strtod(text, NULL)};
    if (text[0])
        return field_of_text(bytes_text(pool_text(pool, bytes_text(text))));
    return (amqp_field_value_t){.kind = v->code == AMQP_NULL ? AMQP_FIELD_KIND_VOID : AMQP_FIELD_KIND_ARRAY,
                                .value.array = amqp_empty_array};
}

static bool read_field(const struct amqp_value *v, amqp_pool_t *pool, int depth, amqp_field_value_t *out);

static bool read_map(const struct amqp_value *map, amqp_pool_t *pool, int depth, amqp_table_t *out) {
    struct amqp_cursor c = amqp_elements(map);
    struct amqp_value key, item;
    *out = (amqp_table_t){(int)(map->count / 2), pool_alloc(pool, map->count / 2 * sizeof *out->entries)};
    for (int i = 0; i < out->num_entries; i++) {
        if (!amqp_read(&c, &key) || !amqp_is_text(&key) || !amqp_read(&c, &item))
            return false;
        out->entries[i].key = (amqp_bytes_t){key.size, (void *)key.data};
        if (!read_field(&item, pool, depth + 1, &out->entries[i].value))
            return false;
    }
    return true;
}

static bool read_list(const struct amqp_value *list, amqp_pool_t *pool, int depth, amqp_array_t *out) {
    struct amqp_cursor c = amqp_elements(list);
    struct amqp_value item;
    *out = (amqp_array_t){(int)list->count, pool_alloc(pool, list->count * sizeof *out->entries)};
    for (int i = 0; i < out->num_entries; i++)
        if (!amqp_read(&c, &item) || !read_field(&item, pool, depth + 1, &out->entries[i]))
            return false;
    return true;
}

/* Checked before memory is taken for the elements. */
static bool has_its_elements(const struct amqp_value *v) {
    struct amqp_cursor c = amqp_elements(v);
    struct amqp_value item;
    for (uint32_t i = 0; i < v->count; i++)
        if (!amqp_read(&c, &item))
            return false;
    return true;
}

static bool read_field(const struct amqp_value *v, amqp_pool_t *pool, int depth, amqp_field_value_t *out) {
    bool is_map = amqp_kind(v) == AMQP_MAP8;
    if (depth > ARGUMENTS_DEPTH_MAX || (!is_map && amqp_kind(v) != AMQP_LIST8)) {
        *out = amqp_scalar_field(v, pool);
        return true;
    }
    if (!has_its_elements(v))
        return false;
    out->kind = is_map ? AMQP_FIELD_KIND_TABLE : AMQP_FIELD_KIND_ARRAY;
    return is_map ? read_map(v, pool, depth, &out->value.table)
                  : read_list(v, pool, depth, &out->value.array);
}

bool amqp_read_arguments(const struct amqp_value *map, amqp_pool_t *pool, amqp_table_t *out) {
    return amqp_kind(map) == AMQP_MAP8 && has_its_elements(map) && read_map(map, pool, 0, out);
}

/* ---- writing ---- */

static void write_text(struct encoder *e, const char *text, size_t size) {
    amqp_write_bytes(e, amqp_is_utf8(text, size) ? AMQP_STRING8 : AMQP_BINARY8, text, size);
}

static void write_items(struct encoder *e, struct arguments items, bool named) {
    size_t begun = amqp_begin(e, named ? AMQP_MAP32 : AMQP_LIST32);
    uint32_t count = 0;
    uint64_t bits;
    for (struct argument a; arguments_next(&items, &a); count += 1 + named) {
        if (named)
            write_text(e, a.name, a.name_size);
        switch (a.type) {
        case ARGUMENT_NULL:
            amqp_write_null(e);
            break;
        case ARGUMENT_BOOLEAN:
            amqp_write_bool(e, a.boolean);
            break;
        case ARGUMENT_INTEGER:
            amqp_write_wide(e, AMQP_LONG, (uint64_t)a.integer);
            break;
        case ARGUMENT_FLOAT:
            memcpy(&bits, &a.real, sizeof bits);
            amqp_write_wide(e, AMQP_DOUBLE, bits);
            break;
        case ARGUMENT_STRING:
            write_text(e, a.string, a.string_size);
            break;
        default:
            write_items(e, a.items, a.type == ARGUMENT_TABLE);
        }
    }
    amqp_end(e, begun, count);
}

void amqp_write_arguments(struct encoder *e, struct arguments table) {
    write_items(e, table, true);
}
