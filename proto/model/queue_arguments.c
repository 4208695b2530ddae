// SPDX-License-Identifier: Apache-2.0
#include "model/queue_arguments.h"

#include <string.h>

#define EMPTY_KEY "\"\"" /* as dead_letter_key, where "" keeps the message's own key */

/* The read_ functions return true if the argument is present and valid. */
struct reader {
    const struct queue_declaration *queue;
    struct wrong_argument wrong;
    const char *name; /* of the argument that was fetched last; NULL: it is missing */
    struct queue_argument value;
};

static const struct queue_argument *fetch(struct reader *r, const char *name) {
    r->value = (struct queue_argument){0};
    r->name = r->queue->get(r->queue->arguments, name, &r->value) ? name : NULL;
    return &r->value;
}

/* Checks the argument that was fetched last. */
static bool check(struct reader *r, bool valid, const char *expected) {
    if (!valid && r->name && !r->wrong.name)
        r->wrong = (struct wrong_argument){r->name, expected};
    return valid;
}

static bool read_number(struct reader *r, const char *name, uint64_t *n) {
    const struct queue_argument *a = fetch(r, name);
    *n = (uint64_t)a->integer;
    return check(r, a->is_integer && a->integer >= 0, "an integer, 0 or more");
}

/* A longer time counts as the longest. */
static bool read_span(struct reader *r, const char *name, usec_t *span) {
    uint64_t ms;
    if (!read_number(r, name, &ms))
        return false;
    *span = ms < SETTINGS_SPAN_MAX_US / USEC_MS ? (usec_t)ms * USEC_MS : SETTINGS_SPAN_MAX_US;
    return true;
}

static bool read_text(struct reader *r, const char *name, char out[ROUTE_NAME_BYTES]) {
    if (!check(r, fetch(r, name)->is_text, ARGUMENT_TEXT_EXPECTED))
        return false;
    memcpy(out, r->value.text, ROUTE_NAME_BYTES);
    return true;
}

static void read_limits(struct reader *r, struct mailbox_settings *s) {
    char overflow[ROUTE_NAME_BYTES] = "drop-head";
    if (read_span(r, "x-message-ttl", &s->ttl))
        s->ttl_zero = s->ttl == 0;
    s->limit_zero = read_number(r, "x-max-length", &s->max_messages) && !s->max_messages;
    s->limit_zero |= read_number(r, "x-max-length-bytes", &s->max_bytes) && !s->max_bytes;
    if (s->limit_zero)
        s->max_messages = s->max_bytes = 0;
    read_text(r, "x-overflow", overflow);
    bool drops = strcmp(overflow, "drop-head") == 0;
    check(r, drops || strcmp(overflow, "reject-publish") == 0 || strcmp(overflow, "reject-publish-dlx") == 0,
          "drop-head, reject-publish or reject-publish-dlx");
    bool limited = s->max_messages || s->max_bytes || s->limit_zero;
    s->overflow = drops && limited ? OVERFLOW_DROP_OLDEST : OVERFLOW_REJECT;
    s->limit_ready = true;
    if (read_span(r, "x-expires", &s->expires))
        check(r, s->expires > 0, "more than 0 milliseconds");
    read_span(r, "x-cache-ttl", &s->dedup_window);
}

static void read_dispatch(struct reader *r, struct mailbox_settings *s) {
    const struct queue_argument *single = fetch(r, "x-single-active-consumer");
    char type[ROUTE_NAME_BYTES] = "classic";
    uint64_t n;
    if (single->is_true || strcmp(single->text, "true") == 0 || single->integer)
        s->dispatch = DISPATCH_EXCLUSIVE;
    read_text(r, "x-queue-type", type);
    s->quorum = strcmp(type, "quorum") == 0;
    /* RabbitMQ takes "undefined" for its default */
    check(r, s->quorum || strcmp(type, "classic") == 0 || strcmp(type, "undefined") == 0,
          "classic or quorum");
    if (s->quorum)
        s->priorities = MAILBOX_PRIORITIES_MAX;
    if (read_number(r, "x-max-priority", &n) && check(r, n <= UINT8_MAX, "0 to 255") && n)
        s->priorities = n < MAILBOX_PRIORITIES_MAX ? (uint32_t)n + 1 : MAILBOX_PRIORITIES_MAX;
    s->ack_timeout = QUEUE_ACK_TIMEOUT_US;
    if (read_span(r, "x-consumer-timeout", &s->ack_timeout) && !s->ack_timeout)
        s->ack_timeout = USEC_MS;
}

static void read_retries(struct reader *r, struct mailbox_settings *s) {
    const struct queue_argument *limit = fetch(r, "x-delivery-limit");
    if (check(r, limit->is_integer, "an integer") && limit->integer >= 0 && limit->integer < UINT32_MAX)
        s->max_deliveries = (uint32_t)limit->integer + 1; /* RabbitMQ counts redeliveries */
    if (strcmp(fetch(r, "x-delayed-retry-type")->text, "disabled") == 0 ||
        !read_span(r, "x-delayed-retry-min", &s->retry_min) || !s->retry_min)
        return;
    s->retry_max = s->retry_min;
    if (read_span(r, "x-delayed-retry-max", &s->retry_max))
        check(r, s->retry_max >= s->retry_min, "at least x-delayed-retry-min");
}

/* A key without an exchange names a queue. */
static void read_dead_letters(struct reader *r, struct mailbox_settings *s) {
    char exchange[ROUTE_NAME_BYTES] = "";
    bool has_key = read_text(r, "x-dead-letter-routing-key", s->dead_letter_key);
    if (!read_text(r, "x-dead-letter-exchange", exchange) && !has_key)
        return;
    if (has_key && !s->dead_letter_key[0] && !exchange[0]) /* no queue has this name */
        return;
    if (has_key && !s->dead_letter_key[0])
        memcpy(s->dead_letter_key, EMPTY_KEY, sizeof EMPTY_KEY);
    route_exchange_name(r->queue->prefix, exchange, s->dead_letter_exchange);
    s->dead_letter_on = DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW;
}

struct wrong_argument queue_settings(const struct queue_declaration *q, struct mailbox_settings *out) {
    struct reader r = {.queue = q};
    settings_default(out);
    if (!q->durable)
        out->durability = q->exclusive || q->auto_delete ? DURABILITY_NONE : DURABILITY_WRITTEN;
    out->auto_delete = q->auto_delete;
    read_limits(&r, out);
    read_dispatch(&r, out);
    read_retries(&r, out);
    read_dead_letters(&r, out);
    return r.wrong;
}

/* ---- declaring again ---- */

static bool same_dead_letters(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    if (b->dead_letter[0])
        return strcmp(a->dead_letter_key, b->dead_letter) == 0;
    /* a user who may not publish to every queue gets the queue's own name as key */
    bool own_key = !a->dead_letter_key[0] && route_is_default(a->dead_letter_exchange) &&
                   strcmp(b->dead_letter_key, b->declared_name) == 0;
    return strcmp(a->dead_letter_exchange, b->dead_letter_exchange) == 0 &&
           (own_key || strcmp(a->dead_letter_key, b->dead_letter_key) == 0);
}

size_t queue_differences(const struct mailbox_settings *declared, const struct mailbox_settings *existing,
                         struct queue_difference out[QUEUE_DIFFERENCES_MAX]) {
    const struct mailbox_settings *a = declared, *b = existing;
    const struct {
        bool differs;
        struct queue_difference what;
    } rows[QUEUE_DIFFERENCES_MAX] = {
        {(a->durability == DURABILITY_SYNCED) != (b->durability == DURABILITY_SYNCED), {"durable"}},
        {a->auto_delete != b->auto_delete, {"auto_delete"}},
        {a->ttl_zero != b->ttl_zero, {"x-message-ttl"}},
        {a->ttl_zero == b->ttl_zero && a->ttl != b->ttl, {"x-message-ttl", SETTINGS_TTL}},
        {a->expires != b->expires, {"x-expires", SETTINGS_EXPIRES}},
        {a->limit_zero != b->limit_zero, {"x-max-length"}},
        {a->limit_zero == b->limit_zero && a->max_messages != b->max_messages,
         {"x-max-length", SETTINGS_MAX_MESSAGES}},
        {a->max_bytes != b->max_bytes, {"x-max-length-bytes", SETTINGS_MAX_BYTES}},
        {a->overflow != b->overflow, {"x-overflow", SETTINGS_OVERFLOW}},
        {!same_dead_letters(a, b),
         {"x-dead-letter-exchange", SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_ON |
                                        SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY}},
        {a->max_deliveries != b->max_deliveries, {"x-delivery-limit", SETTINGS_MAX_DELIVERIES}},
        {a->quorum != b->quorum && b->declared_name[0], {"x-queue-type"}},
        {a->priorities != b->priorities && !a->quorum && !b->quorum, {"x-max-priority"}},
        {(a->dispatch == DISPATCH_EXCLUSIVE) != (b->dispatch == DISPATCH_EXCLUSIVE),
         {"x-single-active-consumer"}},
        {a->retry_min != b->retry_min || a->retry_max != b->retry_max,
         {"x-delayed-retry-min", SETTINGS_RETRY_BACKOFF}},
        {a->dedup_window != b->dedup_window, {"x-cache-ttl", SETTINGS_DEDUP_WINDOW}},
        {a->ack_timeout != b->ack_timeout && a->ack_timeout != QUEUE_ACK_TIMEOUT_US,
         {"x-consumer-timeout", SETTINGS_ACK_TIMEOUT}},
        {!a->owner[0] != !b->owner[0], {"exclusive"}},
    };
    size_t count = 0;
    for (size_t i = 0; i < QUEUE_DIFFERENCES_MAX; i++)
        if (rows[i].differs)
            out[count++] = rows[i].what;
    return count;
}
