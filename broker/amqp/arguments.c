// SPDX-License-Identifier: Apache-2.0
#include "amqp/arguments.h"

#include <string.h>

#include "base/queue_names.h"

/* RabbitMQ's default. AMQP clients cannot extend a lease. */
enum { ACK_TIMEOUT_MS = 30 * 60 * 1000 };
#define SPAN_MAX_MS (SETTINGS_SPAN_MAX_US / USEC_MS)

static const char EMPTY_KEY[] = "\"\""; /* as dead_letter_key, where "" keeps the message's own key */

/* Its functions return true if the argument is present and valid. */
struct reader {
    const amqp_table_t *table;
    struct wrong_argument wrong;
};

static bool check(struct reader *r, const char *name, bool valid, const char *expected) {
    if (!valid && table_get(r->table, name) && !r->wrong.name)
        r->wrong = (struct wrong_argument){name, expected};
    return valid;
}

static bool read_number(struct reader *r, const char *name, int64_t *n) {
    return check(r, name, field_integer(table_get(r->table, name), n) && *n >= 0, "an integer, 0 or more");
}

/* A longer time counts as the longest. */
static bool read_span(struct reader *r, const char *name, int64_t *ms) {
    bool found = read_number(r, name, ms);
    if (found && *ms > SPAN_MAX_MS)
        *ms = SPAN_MAX_MS;
    return found;
}

static bool read_text(struct reader *r, const char *name, char out[ROUTE_NAME_BYTES]) {
    const amqp_field_value_t *v = table_get(r->table, name);
    return check(r, name, field_is_text(v) && bytes_copy(v->value.bytes, out, ROUTE_NAME_BYTES),
                 "a string of at most 255 bytes");
}

/* ---- queues ---- */

static void read_limits(struct reader *r, mr_settings *s) {
    char overflow[ROUTE_NAME_BYTES] = "drop-head";
    int64_t n;
    if (read_span(r, "x-message-ttl", &s->ttl_ms))
        s->ttl_zero = s->ttl_ms == 0;
    bool limited = read_number(r, "x-max-length", &n);
    if (limited)
        s->max_messages = (uint64_t)n;
    if (read_number(r, "x-max-length-bytes", &n))
        s->max_bytes = (uint64_t)n;
    read_text(r, "x-overflow", overflow);
    bool drops = strcmp(overflow, "drop-head") == 0;
    check(r, "x-overflow",
          drops || strcmp(overflow, "reject-publish") == 0 || strcmp(overflow, "reject-publish-dlx") == 0,
          "drop-head, reject-publish or reject-publish-dlx");
    s->overflow = drops && (s->max_messages || s->max_bytes) ? MR_OVERFLOW_DROP_OLDEST : MR_OVERFLOW_REJECT;
    s->ttl_zero |= drops && limited && !s->max_messages; /* no message may wait */
    s->limit_ready = 1;
    if (read_span(r, "x-expires", &s->expires_ms))
        check(r, "x-expires", s->expires_ms > 0, "more than 0 milliseconds");
    read_span(r, "x-cache-ttl", &s->dedup_window_ms);
}

static void read_dispatch(struct reader *r, mr_settings *s) {
    const amqp_field_value_t *single = table_get(r->table, "x-single-active-consumer");
    char type[ROUTE_NAME_BYTES] = "classic";
    int64_t n = 0;
    if (field_is_true(single) || field_equals(single, "true") || (field_integer(single, &n) && n))
        s->dispatch = MR_DISPATCH_EXCLUSIVE;
    read_text(r, "x-queue-type", type);
    s->quorum = strcmp(type, "quorum") == 0;
    check(r, "x-queue-type", s->quorum || strcmp(type, "classic") == 0, "classic or quorum");
    if (s->quorum)
        s->priorities = MAILBOX_PRIORITIES_MAX;
    if (read_number(r, "x-max-priority", &n) && check(r, "x-max-priority", n <= UINT8_MAX, "0 to 255") && n)
        s->priorities = n < MAILBOX_PRIORITIES_MAX ? (uint32_t)n + 1 : MAILBOX_PRIORITIES_MAX;
    s->ack_timeout_ms = ACK_TIMEOUT_MS;
    if (read_span(r, "x-consumer-timeout", &n))
        s->ack_timeout_ms = n ? n : 1;
}

static void read_retries(struct reader *r, mr_settings *s) {
    int64_t n = 0;
    bool limited = field_integer(table_get(r->table, "x-delivery-limit"), &n);
    if (check(r, "x-delivery-limit", limited, "an integer") && n >= 0 && n < UINT32_MAX)
        s->max_deliveries = (uint32_t)n + 1; /* RabbitMQ counts redeliveries */
    if (field_equals(table_get(r->table, "x-delayed-retry-type"), "disabled") ||
        !read_span(r, "x-delayed-retry-min", &s->retry_min_ms) || !s->retry_min_ms)
        return;
    s->retry_max_ms = s->retry_min_ms;
    if (read_span(r, "x-delayed-retry-max", &s->retry_max_ms))
        check(r, "x-delayed-retry-max", s->retry_max_ms >= s->retry_min_ms, "at least x-delayed-retry-min");
}

/* A key without an exchange names a queue. */
static void read_dead_letters(struct reader *r, const char *prefix, mr_settings *s) {
    char exchange[ROUTE_NAME_BYTES] = "";
    bool has_key = read_text(r, "x-dead-letter-routing-key", s->dead_letter_key);
    if (!read_text(r, "x-dead-letter-exchange", exchange) && !has_key)
        return;
    if (has_key && !s->dead_letter_key[0] && !exchange[0]) /* no queue has this name */
        return;
    if (has_key && !s->dead_letter_key[0])
        memcpy(s->dead_letter_key, EMPTY_KEY, sizeof EMPTY_KEY);
    route_exchange_name(prefix, exchange, s->dead_letter_exchange);
    s->dead_letter_on = MR_DEAD_LETTER_ON_EXPIRED | MR_DEAD_LETTER_ON_OVERFLOW;
}

struct wrong_argument arguments_read(const amqp_queue_declare_t *m, const char *prefix, mr_settings *out) {
    struct reader r = {.table = &m->arguments};
    mr_settings_init(out);
    if (!m->durable)
        out->durability = m->exclusive || m->auto_delete ? MR_NONE : MR_WRITTEN;
    out->auto_delete = m->auto_delete != 0;
    read_limits(&r, out);
    read_dispatch(&r, out);
    read_retries(&r, out);
    read_dead_letters(&r, prefix, out);
    return r.wrong;
}

bool arguments_downgrade(mr_settings *s) {
    const char *key = s->dead_letter_key;
    if ((s->priorities && !s->quorum) || s->retry_min_ms || s->dedup_window_ms ||
        (s->dead_letter_exchange[0] && strcmp(s->dead_letter_exchange, "amq.default") != 0) ||
        (key[0] && (s->ttl_ms || s->ttl_zero || !name_valid(key))))
        return false;
    name_copy(s->dead_letter, key);
    if (s->ttl_zero)
        s->ttl_ms = 1;
    if (s->durability == MR_NONE)
        s->replicas = 1;
    s->struct_size = offsetof(mr_settings, retry_min_ms);
    return true;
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
        {a->max_messages != b->max_messages, "x-max-length"},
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
    struct reader r = {.table = &m->arguments};
    char text[ROUTE_NAME_BYTES];
    *out = (mr_exchange_options){.struct_size = sizeof *out,
                                 .auto_delete = m->auto_delete,
                                 .internal = m->internal,
                                 .delayed = bytes_equal(m->type, "x-delayed-message"),
                                 .passive = m->passive};
    if (m->passive)
        return r.wrong;
    out->type = type_of(out->delayed && read_text(&r, "x-delayed-type", text) ? bytes_text(text) : m->type);
    if (out->type < 0)
        return (struct wrong_argument){out->delayed ? "x-delayed-type" : "type",
                                       "direct, fanout, topic or headers"};
    if (read_text(&r, "alternate-exchange", text) && text[0]) {
        char *alternate = pool_alloc(pool, NAME_BYTES_MAX + 1);
        route_exchange_name(prefix, text, alternate);
        out->alternate = alternate;
    }
    return r.wrong;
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
