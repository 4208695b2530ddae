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

/* ---- exchanges ---- */

static int type_of(amqp_bytes_t name) {
    static const char *const names[] = {"direct", "fanout", "topic", "headers"};
    for (int i = 0; i <= MR_EXCHANGE_HEADERS; i++)
        if (bytes_equal(name, names[i]))
            return i;
    return -1;
}

struct wrong_argument arguments_exchange(const amqp_exchange_declare_t *m, const char *prefix,
                                         amqp_pool_t *pool, mr_exchange_options *out) {
    struct queue_argument type = {0}, other = {0};
    *out = (mr_exchange_options){.struct_size = sizeof *out,
                                 .auto_delete = m->auto_delete,
                                 .internal = m->internal,
                                 .delayed = bytes_equal(m->type, "x-delayed-message"),
                                 .passive = m->passive};
    if (m->passive)
        return (struct wrong_argument){0};
    argument_get(&m->arguments, "x-delayed-type", &type);
    out->type = type_of(out->delayed ? bytes_text(type.text) : m->type);
    if (out->type < 0)
        return (struct wrong_argument){out->delayed ? "x-delayed-type" : "type",
                                       "direct, fanout, topic or headers"};
    if (argument_get(&m->arguments, "alternate-exchange", &other) && !other.is_text)
        return (struct wrong_argument){"alternate-exchange", ARGUMENT_TEXT_EXPECTED};
    if (other.text[0]) {
        char *alternate = pool_alloc(pool, NAME_BYTES_MAX + 1);
        route_exchange_name(prefix, other.text, alternate);
        out->alternate = alternate;
    }
    return (struct wrong_argument){0};
}

struct wrong_argument arguments_binding(const amqp_table_t *arguments, amqp_pool_t *pool,
                                        mr_binding_options *out) {
    const amqp_field_value_t *match = table_get(arguments, "x-match");
    mr_header *headers = pool_alloc(pool, (size_t)arguments->num_entries * sizeof *headers);
    bool with_x = field_equals(match, "all-with-x") || field_equals(match, "any-with-x");
    out->match_any = field_equals(match, "any") || field_equals(match, "any-with-x");
    out->headers = headers;
    out->headers_count = 0;
    if (match && !with_x && !out->match_any && !field_equals(match, "all"))
        return (struct wrong_argument){"x-match", "all, any, all-with-x or any-with-x"};
    for (int i = 0; i < arguments->num_entries; i++) {
        const amqp_table_entry_t *e = &arguments->entries[i];
        char buffer[FIELD_TEXT_BYTES];
        amqp_bytes_t text = bytes_text("(no text)"); /* a table or array matches no message */
        if (with_x ? bytes_equal(e->key, "x-match") : bytes_start_with(e->key, "x-"))
            continue;
        field_as_text(&e->value, buffer, &text);
        headers[out->headers_count++] =
            (mr_header){.name = pool_text(pool, e->key),
                        .value = e->value.kind == AMQP_FIELD_KIND_VOID ? NULL : pool_text(pool, text),
                        .value_size = text.len};
    }
    return (struct wrong_argument){0};
}
