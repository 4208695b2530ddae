// SPDX-License-Identifier: Apache-2.0
#include "admin/management/properties.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "amqp/v091/content.h"
#include "base/xalloc.h"

enum { SHOWN_DEPTH_MAX = 128 }; /* more than an AMQP client can publish */

static const struct property {
    const char *name, *wrong;
    amqp_flags_t flag;
    size_t offset;
    enum { SHORT_TEXT, OCTET, SECONDS, TABLE } type;
} properties[] = {
#define PROPERTY(field, flag, type, expected)                                                                \
    {                                                                                                        \
#field, "wrong " #field ", expected " expected, AMQP_BASIC_##flag##_FLAG,                            \
            offsetof(amqp_basic_properties_t, field), type                                                   \
    }
#define TEXT(field, flag) PROPERTY(field, flag, SHORT_TEXT, "a text of at most 255 bytes")
    TEXT(content_type, CONTENT_TYPE),
    TEXT(content_encoding, CONTENT_ENCODING),
    PROPERTY(headers, HEADERS, TABLE, "an object without null, names above 255 bytes or more than 32 levels"),
    PROPERTY(delivery_mode, DELIVERY_MODE, OCTET, "1 or 2"),
    PROPERTY(priority, PRIORITY, OCTET, "0 to 255"),
    TEXT(correlation_id, CORRELATION_ID),
    TEXT(reply_to, REPLY_TO),
    TEXT(expiration, EXPIRATION),
    TEXT(message_id, MESSAGE_ID),
    PROPERTY(timestamp, TIMESTAMP, SECONDS, "seconds since 1970"),
    TEXT(type, TYPE),
    TEXT(user_id, USER_ID),
    TEXT(app_id, APP_ID),
    TEXT(cluster_id, CLUSTER_ID),
#undef TEXT
#undef PROPERTY
};
enum { PROPERTIES = sizeof properties / sizeof *properties };

/* ---- from JSON ---- */

// NOLINTNEXTLINE(misc-no-recursion): the depth is limited
amqp_field_value_t field_of_json(json_t *json, amqp_pool_t *pool, int depth) {
    amqp_field_value_t v = {.kind = AMQP_FIELD_KIND_VOID};
    const char *key;
    json_t *item;
    size_t i;
    if (json_is_string(json))
        return field_of_text((amqp_bytes_t){json_string_length(json), (void *)json_string_value(json)});
    if (json_is_integer(json))
        return field_of_integer(json_integer_value(json));
    if (json_is_real(json))
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_F64, .value.f64 = json_real_value(json)};
    if (json_is_boolean(json))
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_BOOLEAN, .value.boolean = json_is_true(json)};
    if (json_is_object(json) && depth < ARGUMENTS_DEPTH_MAX) {
        v = (amqp_field_value_t){.kind = AMQP_FIELD_KIND_TABLE, .value.table = amqp_empty_table};
        table_reserve(&v.value.table, pool, json_object_size(json));
        json_object_foreach(json, key, item) v.value.table.entries[v.value.table.num_entries++] =
            (amqp_table_entry_t){bytes_text(key), field_of_json(item, pool, depth + 1)};
    } else if (json_is_array(json) && depth < ARGUMENTS_DEPTH_MAX) {
        v.kind = AMQP_FIELD_KIND_ARRAY;
        v.value.array =
            (amqp_array_t){(int)json_array_size(json), pool_alloc(pool, json_array_size(json) * sizeof v)};
        json_array_foreach(json, i, item) v.value.array.entries[i] = field_of_json(item, pool, depth + 1);
    }
    return v;
}

// NOLINTNEXTLINE(misc-no-recursion): field_of_json limits the depth
static bool is_valid_header(const amqp_field_value_t *v) {
    for (int i = 0; v->kind == AMQP_FIELD_KIND_TABLE && i < v->value.table.num_entries; i++) {
        const amqp_table_entry_t *entry = &v->value.table.entries[i];
        if (entry->key.len > UINT8_MAX || !is_valid_header(&entry->value))
            return false;
    }
    for (int i = 0; v->kind == AMQP_FIELD_KIND_ARRAY && i < v->value.array.num_entries; i++)
        if (!is_valid_header(&v->value.array.entries[i]))
            return false;
    return v->kind != AMQP_FIELD_KIND_VOID;
}

/* Some tools send an empty object as an empty list. */
static bool is_table(const json_t *json) {
    return json_is_object(json) || (json_is_array(json) && !json_array_size(json));
}

static bool read_property(const struct property *p, json_t *json, amqp_pool_t *pool, void *out) {
    amqp_field_value_t v = field_of_json(json, pool, 0);
    json_int_t number = json_is_integer(json) ? json_integer_value(json) : -1;
    if (p->type == SHORT_TEXT && json_is_string(json) && v.value.bytes.len <= UINT8_MAX)
        *(amqp_bytes_t *)out = v.value.bytes;
    else if (p->type == OCTET && number >= 0 && number <= UINT8_MAX)
        *(uint8_t *)out = (uint8_t)number;
    else if (p->type == SECONDS && number >= 0)
        *(uint64_t *)out = (uint64_t)number;
    else if (p->type == TABLE && is_table(json) && is_valid_header(&v))
        *(amqp_table_t *)out = json_is_object(json) ? v.value.table : amqp_empty_table;
    else
        return false;
    return true;
}

const char *properties_unknown(json_t *object) {
    const char *name;
    json_t *unused;
    json_object_foreach(object, name, unused) {
        size_t i = 0;
        while (i < PROPERTIES && strcmp(properties[i].name, name) != 0)
            i++;
        if (i == PROPERTIES)
            return name;
    }
    return NULL;
}

const char *properties_from_json(json_t *object, amqp_pool_t *pool, amqp_bytes_t *encoded) {
    amqp_basic_properties_t all = {0};
    if (!is_table(object))
        return "wrong properties, expected a JSON object";
    for (const struct property *p = properties; p < properties + PROPERTIES; p++) {
        json_t *given = json_object_get(object, p->name);
        if (given && !read_property(p, given, pool, (char *)&all + p->offset))
            return p->wrong;
        all._flags |= given ? p->flag : 0;
    }
    encoded->len = FRAMING_FRAME_BYTES_MAX - FRAMING_BYTES - FRAMING_CONTENT_BYTES;
    encoded->bytes = pool_alloc(pool, encoded->len);
    int size = amqp_encode_properties(AMQP_BASIC_CLASS, &all, *encoded);
    if (size < 0)
        return "the properties do not fit into an AMQP frame of 128 KiB";
    encoded->len = (size_t)size;
    return NULL;
}

/* ---- to JSON ---- */

static json_t *json_base64(const char *prefix, amqp_bytes_t bytes) {
    size_t room = sodium_base64_encoded_len(bytes.len, sodium_base64_VARIANT_ORIGINAL);
    char *text = xmalloc(strlen(prefix) + room);
    sodium_bin2base64(stpcpy(text, prefix), room, bytes.bytes, bytes.len, sodium_base64_VARIANT_ORIGINAL);
    json_t *json = json_string_nocheck(text);
    free(text);
    return json;
}

static json_t *text_json(amqp_bytes_t text) {
    json_t *json = json_stringn(text.len ? text.bytes : "", text.len);
    return json ? json : json_base64("Not UTF-8, base64 is: ", text);
}

static json_t *unsigned_json(uint64_t n) {
    return n <= INT64_MAX ? json_integer((json_int_t)n) : json_real((double)n);
}

/* NULL: JSON has no such value. */
static json_t *scalar_json(const amqp_field_value_t *v) {
    int64_t n;
    switch (v->kind) {
    case AMQP_FIELD_KIND_UTF8:
    case AMQP_FIELD_KIND_BYTES:
        return text_json(v->value.bytes);
    case AMQP_FIELD_KIND_BOOLEAN:
        return json_boolean(v->value.boolean);
    case AMQP_FIELD_KIND_U64:
    case AMQP_FIELD_KIND_TIMESTAMP:
        return unsigned_json(v->value.u64);
    case AMQP_FIELD_KIND_F32:
        return json_real((double)v->value.f32);
    case AMQP_FIELD_KIND_F64:
        return json_real(v->value.f64);
    case AMQP_FIELD_KIND_DECIMAL:
        return json_pack("[i, I]", v->value.decimal.decimals, (json_int_t)v->value.decimal.value);
    default:
        return field_integer(v, &n) ? json_integer(n) : NULL;
    }
}

// NOLINTNEXTLINE(misc-no-recursion): the depth is limited
static json_t *field_json(const amqp_field_value_t *v, int depth) {
    json_t *json = scalar_json(v);
    if (v->kind == AMQP_FIELD_KIND_TABLE && depth < SHOWN_DEPTH_MAX) {
        json = json_object();
        for (int i = 0; i < v->value.table.num_entries; i++) {
            const amqp_table_entry_t *entry = &v->value.table.entries[i];
            json_t *name = text_json(entry->key);
            json_object_set_new(json, json_string_value(name), field_json(&entry->value, depth + 1));
            json_decref(name);
        }
    } else if (v->kind == AMQP_FIELD_KIND_ARRAY && depth < SHOWN_DEPTH_MAX) {
        json = json_array();
        for (int i = 0; i < v->value.array.num_entries; i++)
            json_array_append_new(json, field_json(&v->value.array.entries[i], depth + 1));
    }
    return json ? json : json_string("undefined");
}

static json_t *property_json(const struct property *p, const void *value) {
    if (p->type == SHORT_TEXT)
        return text_json(*(const amqp_bytes_t *)value);
    if (p->type != TABLE)
        return unsigned_json(p->type == OCTET ? *(const uint8_t *)value : *(const uint64_t *)value);
    amqp_field_value_t table = {.kind = AMQP_FIELD_KIND_TABLE, .value.table = *(const amqp_table_t *)value};
    return field_json(&table, 0);
}

json_t *properties_json(amqp_bytes_t encoded, amqp_pool_t *pool) {
    void *decoded;
    if (amqp_decode_properties(AMQP_BASIC_CLASS, pool, encoded, &decoded) < 0)
        return NULL;
    const amqp_basic_properties_t *all = decoded;
    json_t *json = all->_flags ? json_object() : json_array(); /* as RabbitMQ writes it */
    for (const struct property *p = properties; p < properties + PROPERTIES; p++)
        if (all->_flags & p->flag)
            json_object_set_new(json, p->name, property_json(p, (const char *)all + p->offset));
    return json;
}
