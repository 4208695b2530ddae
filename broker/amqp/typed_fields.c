// SPDX-License-Identifier: Apache-2.0
#include "amqp/typed_fields.h"

#include <stdio.h>
#include <string.h>

#include "amqp/properties.h"

enum { DEPTH_MAX = 30 }; /* librabbitmq refuses deeper tables; what lies below is left out */
enum { STRING_BYTES_MAX = 4096, SIZE_BYTES = 4, MS_PER_S = 1000 };
enum { AMQP_ULONG0 = 0x44, AMQP_DOUBLE = 0x82, AMQP_ARRAY8 = 0xe0 };

/* Numbers, by their kind in AMQP 0-9-1. */
static const struct number {
    uint8_t kind, bytes;
    bool is_signed;
    uint8_t codes[3]; /* of AMQP 1.0: the full form, then shorter ones; 0: none */
} numbers[] = {{AMQP_FIELD_KIND_I8, 1, true, {0x51}},
               {AMQP_FIELD_KIND_U8, 1, false, {AMQP_UBYTE}},
               {AMQP_FIELD_KIND_I16, 2, true, {0x61}},
               {AMQP_FIELD_KIND_U16, 2, false, {0x60}},
               {AMQP_FIELD_KIND_I32, 4, true, {0x71, 0x54}},
               {AMQP_FIELD_KIND_U32, 4, false, {0x70, 0x52, 0x43}},
               {AMQP_FIELD_KIND_I64, 8, true, {AMQP_LONG, 0x55}},
               {AMQP_FIELD_KIND_U64, 8, false, {AMQP_ULONG, AMQP_SMALL_ULONG, AMQP_ULONG0}},
               {AMQP_FIELD_KIND_F32, 4, false, {0x72}},
               {AMQP_FIELD_KIND_F64, 8, false, {AMQP_DOUBLE}}};
enum { NUMBERS = sizeof numbers / sizeof *numbers };

/* ---- from AMQP 1.0 ---- */

static bool take_room(struct field_room *room, size_t bytes) {
    if (bytes > room->left)
        return false;
    room->left -= bytes;
    return true;
}

uint64_t field_bits_of(const struct amqp_value *v) {
    return big_endian(v->data, v->size);
}

static amqp_bytes_t text_of(const char *prefix, const struct amqp_value *v, amqp_pool_t *pool) {
    char text[AMQP_TEXT_BYTES] = "", whole[sizeof UUID_PREFIX + AMQP_TEXT_BYTES];
    amqp_text(v, text);
    snprintf(whole, sizeof whole, "%s%s", prefix, text);
    return bytes_text(pool_text(pool, bytes_text(whole)));
}

amqp_bytes_t field_text_of_uuid(const struct amqp_value *uuid, amqp_pool_t *pool) {
    return text_of(UUID_PREFIX, uuid, pool);
}

static bool read_text(amqp_bytes_t text, struct field_room *room, amqp_field_value_t *out) {
    *out = field_of_text(text);
    return take_room(room, SIZE_BYTES + text.len);
}

/* Clients of AMQP 0-9-1 do not agree on a kind for unsigned numbers of 64 bits. */
static bool read_number(const struct number *n, const struct amqp_value *v, struct field_room *room,
                        amqp_field_value_t *out) {
    uint64_t bits = field_bits_of(v);
    if (n->kind == AMQP_FIELD_KIND_U64 && bits > INT64_MAX)
        return read_text(text_of("", v, room->pool), room, out);
    if (n->is_signed && v->size == 1)
        bits = (uint64_t)(int64_t)(int8_t)bits;
    out->kind = n->kind == AMQP_FIELD_KIND_U64 ? AMQP_FIELD_KIND_I64 : n->kind;
    if (n->bytes == 1)
        out->value.u8 = (uint8_t)bits;
    else if (n->bytes == 2)
        out->value.u16 = (uint16_t)bits;
    else if (n->bytes == 4)
        out->value.u32 = (uint32_t)bits;
    else
        out->value.u64 = bits;
    return take_room(room, n->bytes);
}

static bool read_value(const struct amqp_value *v, struct field_room *room, int depth,
                       amqp_field_value_t *out);

/* code: that of all elements of an array; 0: each has its own. The room is taken before the memory, because
 * an array of nulls states any count in a few bytes. */
static bool read_elements(struct amqp_cursor c, uint32_t count, uint8_t code, struct field_room *room,
                          int depth, amqp_field_value_t *out) {
    if (count > room->left || !take_room(room, SIZE_BYTES + count))
        return false;
    amqp_array_t array = {0, pool_alloc(room->pool, count * sizeof *array.entries)};
    struct amqp_value item;
    for (uint32_t i = 0; i < count; i++) {
        if (!(code ? amqp_read_as(&c, code, &item) : amqp_read(&c, &item)))
            return false;
        array.num_entries += read_value(&item, room, depth + 1, &array.entries[array.num_entries]);
    }
    *out = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_ARRAY, .value.array = array};
    return true;
}

static bool read_array(const struct amqp_value *v, struct field_room *room, int depth,
                       amqp_field_value_t *out) {
    struct amqp_value count = {.data = v->data, .size = v->code == AMQP_ARRAY8 ? 1 : SIZE_BYTES};
    if (v->size <= count.size || v->data[count.size] == AMQP_DESCRIBED)
        return false;
    struct amqp_cursor elements = {v->data + count.size + 1, v->data + v->size};
    return read_elements(elements, (uint32_t)field_bits_of(&count), v->data[count.size], room, depth, out);
}

static bool add_entry(amqp_table_t *table, amqp_bytes_t name, const struct amqp_value *v,
                      struct field_room *room, int depth) {
    amqp_table_entry_t *entry = &table->entries[table->num_entries];
    if (name.len > PROPERTIES_SHORT_BYTES_MAX || !take_room(room, 1 + name.len + 1))
        return false;
    if (!read_value(v, room, depth, &entry->value))
        return false;
    entry->key = name;
    table->num_entries++;
    return true;
}

static bool read_map(const struct amqp_value *v, struct field_room *room, int depth,
                     amqp_field_value_t *out) {
    uint32_t count = v->count / 2;
    if (count > room->left || !take_room(room, SIZE_BYTES))
        return false;
    amqp_table_t table = {0, pool_alloc(room->pool, count * sizeof *table.entries)};
    struct amqp_cursor c = amqp_elements(v);
    struct amqp_value name, item;
    for (uint32_t i = 0; i < count; i++) {
        if (!amqp_read(&c, &name) || !amqp_read(&c, &item))
            return false;
        if (amqp_is_text(&name))
            add_entry(&table, (amqp_bytes_t){name.size, (void *)(uintptr_t)name.data}, &item, room,
                      depth + 1);
    }
    *out = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_TABLE, .value.table = table};
    return true;
}

static bool read_compound(const struct amqp_value *v, struct field_room *room, int depth,
                          amqp_field_value_t *out) {
    uint8_t kind = amqp_kind(v);
    if (depth == DEPTH_MAX)
        return false;
    if (kind == AMQP_LIST0 || kind == AMQP_LIST8)
        return read_elements(amqp_elements(v), v->count, 0, room, depth, out);
    if (kind == AMQP_ARRAY8)
        return read_array(v, room, depth, out);
    return kind == AMQP_MAP8 && read_map(v, room, depth, out);
}

static bool read_value(const struct amqp_value *v, struct field_room *room, int depth,
                       amqp_field_value_t *out) {
    if (amqp_is_text(v))
        return read_text((amqp_bytes_t){v->size, (void *)(uintptr_t)v->data}, room, out);
    switch (v->code) {
    case AMQP_DESCRIBED:
        return false;
    case AMQP_NULL:
        *out = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_VOID};
        return true;
    case AMQP_TRUE:
    case AMQP_FALSE:
    case AMQP_BOOLEAN:
        *out = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_BOOLEAN, .value.boolean = amqp_is_true(v)};
        return take_room(room, 1);
    case AMQP_TIMESTAMP:
        *out = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_TIMESTAMP,
                                    .value.i64 = (int64_t)field_bits_of(v) / MS_PER_S};
        if (out->value.i64 < 0) /* a timestamp has no sign */
            out->kind = AMQP_FIELD_KIND_I64;
        return take_room(room, sizeof(int64_t));
    case AMQP_UUID:
        return read_text(field_text_of_uuid(v, room->pool), room, out);
    default:
        break;
    }
    for (const struct number *n = numbers; n < numbers + NUMBERS; n++)
        if (memchr(n->codes, v->code, sizeof n->codes))
            return read_number(n, v, room, out);
    return read_compound(v, room, depth, out);
}

bool field_add_value(amqp_table_t *table, amqp_bytes_t name, const struct amqp_value *v,
                     struct field_room *room) {
    return add_entry(table, name, v, room, 0);
}

/* ---- to AMQP 1.0 ---- */

static void write_number(struct encoder *e, const struct number *n, const amqp_field_value_t *field) {
    uint64_t bits = n->bytes == 1   ? field->value.u8
                    : n->bytes == 2 ? field->value.u16
                    : n->bytes == 4 ? field->value.u32
                                    : field->value.u64;
    encode_u8(e, n->codes[0]);
    for (unsigned left = n->bytes; left > 0; left--)
        encode_u8(e, (uint8_t)(bits >> 8 * (left - 1)));
}

static void write_decimal(struct encoder *e, amqp_decimal_t decimal) {
    double divisor = 1;
    for (unsigned i = 0; i < decimal.decimals; i++)
        divisor *= 10;
    field_write_value(
        e, &(amqp_field_value_t){.kind = AMQP_FIELD_KIND_F64, .value.f64 = (int32_t)decimal.value / divisor});
}

static bool is_string(amqp_bytes_t text) {
    if (text.len > STRING_BYTES_MAX)
        return false;
    return !text.len || (!memchr(text.bytes, 0, text.len) && amqp_is_utf8(text.bytes, text.len));
}

bool field_is_symbol(amqp_bytes_t text) {
    for (size_t i = 0; i < text.len; i++)
        if (((const uint8_t *)text.bytes)[i] > INT8_MAX)
            return false;
    return true;
}

static void write_field(struct encoder *e, const amqp_field_value_t *field, int depth);

static void write_table(struct encoder *e, const amqp_table_t *table, int depth) {
    size_t map = amqp_begin(e, AMQP_MAP32);
    uint32_t count = 0;
    for (int i = 0; i < table->num_entries && depth < DEPTH_MAX; i++) {
        amqp_bytes_t name = table->entries[i].key;
        if (!amqp_is_utf8(name.bytes, name.len))
            continue;
        amqp_write_bytes(e, field_is_symbol(name) ? AMQP_SYMBOL8 : AMQP_STRING8, name.bytes, name.len);
        write_field(e, &table->entries[i].value, depth + 1);
        count += 2;
    }
    amqp_end(e, map, count);
}

static void write_array(struct encoder *e, const amqp_array_t *array, int depth) {
    size_t list = amqp_begin(e, AMQP_LIST32);
    int count = depth < DEPTH_MAX ? array->num_entries : 0;
    for (int i = 0; i < count; i++)
        write_field(e, &array->entries[i], depth + 1);
    amqp_end(e, list, (uint32_t)count);
}

static void write_field(struct encoder *e, const amqp_field_value_t *field, int depth) {
    for (const struct number *n = numbers; n < numbers + NUMBERS; n++) {
        if (n->kind == field->kind) {
            write_number(e, n, field);
            return;
        }
    }
    switch (field->kind) {
    case AMQP_FIELD_KIND_UTF8:
        amqp_write_bytes(e, is_string(field->value.bytes) ? AMQP_STRING8 : AMQP_BINARY8,
                         field->value.bytes.bytes, field->value.bytes.len);
        break;
    case AMQP_FIELD_KIND_BYTES:
        amqp_write_bytes(e, AMQP_BINARY8, field->value.bytes.bytes, field->value.bytes.len);
        break;
    case AMQP_FIELD_KIND_BOOLEAN:
        amqp_write_bool(e, field->value.boolean);
        break;
    case AMQP_FIELD_KIND_TIMESTAMP:
        amqp_write_wide(e, AMQP_TIMESTAMP, field->value.u64 * MS_PER_S);
        break;
    case AMQP_FIELD_KIND_DECIMAL:
        write_decimal(e, field->value.decimal);
        break;
    case AMQP_FIELD_KIND_TABLE:
        write_table(e, &field->value.table, depth);
        break;
    case AMQP_FIELD_KIND_ARRAY:
        write_array(e, &field->value.array, depth);
        break;
    default:
        amqp_write_null(e);
    }
}

void field_write_value(struct encoder *e, const amqp_field_value_t *field) {
    write_field(e, field, 0);
}
