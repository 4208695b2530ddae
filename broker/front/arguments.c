// SPDX-License-Identifier: Apache-2.0
#include "front/arguments.h"

#include <jansson.h>
#include <string.h>

#include "client/lib/settings_public.h"

static bool argument_get(const void *table, const char *name, struct queue_argument *out) {
    const amqp_field_value_t *v = table_get(table, name);
    out->is_true = field_is_true(v);
    out->is_integer = field_integer(v, &out->integer);
    out->is_text = field_is_text(v) && bytes_copy(v->value.bytes, out->text, sizeof out->text);
    return v;
}

/* ---- queues ---- */

struct wrong_argument arguments_read(const amqp_queue_declare_t *m, const char *prefix, mr_settings *out) {
    const struct queue_declaration q = {.prefix = prefix,
                                        .durable = m->durable,
                                        .exclusive = m->exclusive,
                                        .auto_delete = m->auto_delete,
                                        .get = argument_get,
                                        .arguments = &m->arguments};
    struct mailbox_settings s;
    struct wrong_argument wrong = queue_settings(&q, &s);
    settings_to_public(&s, out);
    return wrong;
}

const char *arguments_mismatch(const mr_settings *declared, const mr_settings *existing) {
    struct mailbox_settings a, b;
    struct queue_difference found[QUEUE_DIFFERENCES_MAX];
    settings_from_public(declared, &a, NULL);
    settings_from_public(existing, &b, NULL);
    return queue_differences(&a, &b, found) ? found[0].name : NULL;
}

static json_t *table_json(const amqp_table_t *table, size_t *room);

/* Each value takes a byte of *room at least, which bounds the work. NULL: no room, or not UTF-8. */
static json_t *field_json(const amqp_field_value_t *v, size_t *room) {
    int64_t n;
    size_t size = field_is_text(v) ? v->value.bytes.len + 1 : 1;
    if (size > *room)
        return NULL;
    *room -= size;
    if (field_is_text(v))
        return json_stringn(size > 1 ? v->value.bytes.bytes : "", size - 1);
    if (field_integer(v, &n))
        return json_integer(n);
    if (v->kind == AMQP_FIELD_KIND_BOOLEAN)
        return json_boolean(v->value.boolean);
    if (v->kind == AMQP_FIELD_KIND_F32 || v->kind == AMQP_FIELD_KIND_F64)
        return json_real(v->kind == AMQP_FIELD_KIND_F32 ? (double)v->value.f32 : v->value.f64);
    if (v->kind == AMQP_FIELD_KIND_TABLE)
        return table_json(&v->value.table, room);
    json_t *json = v->kind == AMQP_FIELD_KIND_ARRAY ? json_array() : json_null();
    for (int i = 0; json_is_array(json) && i < v->value.array.num_entries; i++)
        if (json_array_append_new(json, field_json(&v->value.array.entries[i], room)) != 0) {
            json_decref(json);
            return NULL;
        }
    return json;
}

static json_t *table_json(const amqp_table_t *table, size_t *room) {
    json_t *json = json_object();
    for (int i = 0; i < table->num_entries; i++) {
        char key[ROUTE_NAME_BYTES];
        if (!bytes_copy(table->entries[i].key, key, sizeof key) ||
            json_object_set_new(json, key, field_json(&table->entries[i].value, room)) != 0) {
            json_decref(json);
            return NULL;
        }
    }
    return json;
}

void arguments_text(const amqp_table_t *arguments, char *out, size_t capacity) {
    size_t room = capacity;
    json_t *json = table_json(arguments, &room);
    size_t size = json ? json_dumpb(json, out, capacity, JSON_COMPACT | JSON_SORT_KEYS) : 0;
    out[size < capacity ? size : 0] = 0;
    json_decref(json);
}
