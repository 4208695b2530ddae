// SPDX-License-Identifier: Apache-2.0
#include "amqp/arguments.h"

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

static bool same_dead_letters(const mr_settings *declared, const mr_settings *existing) {
    if (existing->dead_letter[0])
        return strcmp(declared->dead_letter_key, existing->dead_letter) == 0;
    return strcmp(declared->dead_letter_exchange, existing->dead_letter_exchange) == 0 &&
           strcmp(declared->dead_letter_key, existing->dead_letter_key) == 0;
}

const char *arguments_mismatch(const mr_settings *declared, const mr_settings *existing) {
    const mr_settings *a = declared, *b = existing;
    const struct {
        bool differs;
        const char *name;
    } rows[] = {
        {(a->durability == MR_SYNCED) != (b->durability == MR_SYNCED), "durable"},
        {a->auto_delete != b->auto_delete, "auto_delete"},
        {a->ttl_ms != b->ttl_ms || a->ttl_zero != b->ttl_zero, "x-message-ttl"},
        {a->expires_ms != b->expires_ms, "x-expires"},
        {a->max_messages != b->max_messages || a->limit_zero != b->limit_zero, "x-max-length"},
        {a->max_bytes != b->max_bytes, "x-max-length-bytes"},
        {a->overflow != b->overflow, "x-overflow"},
        {!same_dead_letters(a, b), "x-dead-letter-exchange"},
        {a->max_deliveries != b->max_deliveries, "x-delivery-limit"},
        {a->quorum != b->quorum && b->declared_name[0], "x-queue-type"},
        {a->priorities != b->priorities && !a->quorum, "x-max-priority"},
        {(a->dispatch == MR_DISPATCH_EXCLUSIVE) != (b->dispatch == MR_DISPATCH_EXCLUSIVE),
         "x-single-active-consumer"},
        {a->retry_min_ms != b->retry_min_ms || a->retry_max_ms != b->retry_max_ms, "x-delayed-retry-min"},
        {a->dedup_window_ms != b->dedup_window_ms, "x-cache-ttl"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (rows[i].differs)
            return rows[i].name;
    return NULL;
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
        char buffer[AMQP_TEXT_BYTES];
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
