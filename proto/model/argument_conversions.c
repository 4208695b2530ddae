// SPDX-License-Identifier: Apache-2.0
#include "model/argument_conversions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "model/dead_letter_key.h"
#include "model/settings/dead_letter_causes.h"

const struct setting *argument_setting(const struct row *row) {
    static const struct setting none;
    SETTINGS_FOREACH(setting) {
        if (row->setting.size && setting->place.offset == row->setting.offset)
            return setting;
    }
    return &none;
}

static bool says(const struct reader *r, const char *word) {
    return strcmp(r->value.text, word) == 0;
}

static void give_text(struct value *out, const char *text) {
    snprintf(out->text, sizeof out->text, "%s", text);
    out->is_text = true;
}

/* ---- numbers: counts, bytes and milliseconds ---- */

/* A value above the setting's range counts as the highest. */
static const char *read_number(struct reader *r) {
    const struct setting *setting = argument_setting(r->row);
    bool is_span = setting->type == SETTING_DURATION;
    uint64_t n = (uint64_t)r->value.integer, unit = is_span ? USEC_MS : 1;
    uint64_t most = is_span ? SETTINGS_SPAN_MAX_US : setting_max(setting);
    if (!r->value.is_integer || r->value.integer < 0)
        return "an integer, 0 or more";
    if (!n && r->row->zero.size)
        setting_put(r->settings, r->row->zero, true);
    setting_put(r->settings, setting->place, n < most / unit ? n * unit : most);
    return NULL;
}

static bool write_number(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    const struct setting *setting = argument_setting(row);
    uint64_t n = setting_get(s, row->setting);
    out->integer = setting->type == SETTING_DURATION ? (int64_t)duration_ms((usec_t)n) : (int64_t)n;
    bool is_zero = row->zero.size && setting_get(s, row->zero) && setting->type != SETTING_SIZE;
    return n != setting->initial || is_zero;
}

static const char *read_lifetime(struct reader *r) {
    return r->value.is_integer && !r->value.integer ? "more than 0 milliseconds" : read_number(r);
}

static const char *read_timeout(struct reader *r) {
    if (!r->value.integer)
        r->value.integer = 1;
    return read_number(r);
}

static bool same_timeout(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return a->ack_timeout == b->ack_timeout || a->ack_timeout == QUEUE_ACK_TIMEOUT_US;
}

/* ---- the retention of streams; other queues ignore these rows ---- */

static const char *read_age(struct reader *r) {
    bool valid = queue_age_parse(r->value.text, strlen(r->value.text), &r->settings->retain_time);
    return valid ? NULL : "a positive number and one of Y M D h m s, such as 7D";
}

static bool write_age(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    snprintf(out->text, sizeof out->text, "%" PRId64 "s", (int64_t)((s->retain_time - 1) / USEC_S + 1));
    out->is_text = true;
    return s->stream && s->retain_time;
}

static bool same_age(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return !a->stream || a->retain_time == b->retain_time;
}

static const char *read_history_size(struct reader *r) {
    r->settings->max_bytes = 0; /* the meaning of this argument for other queues */
    return r->value.integer > 0 ? read_number(r) : "more than 0 bytes";
}

static bool write_history_size(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    return s->stream && write_number(row, s, out);
}

static bool same_history_size(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return !a->stream || a->retain_bytes == b->retain_bytes;
}

/* ---- overflow and retries ---- */

static const char *read_overflow(struct reader *r) {
    if (says(r, "reject-publish") || says(r, OVERFLOW_WITH_LETTERS))
        r->choices.overflow = OVERFLOW_REJECT;
    else if (!says(r, "drop-head"))
        return "drop-head, reject-publish or reject-publish-dlx";
    return NULL;
}

static bool write_overflow(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    give_text(out, s->overflow == OVERFLOW_REJECT ? "reject-publish" : "drop-head");
    return settings_limit_length(s) && s->overflow == OVERFLOW_REJECT;
}

/* RabbitMQ does not count the first delivery. */
static const char *read_redeliveries(struct reader *r) {
    if (!r->value.is_integer)
        return "an integer";
    if (r->value.integer >= 0 && r->value.integer < UINT32_MAX)
        r->settings->max_deliveries = (uint32_t)r->value.integer + 1;
    return NULL;
}

static bool write_redeliveries(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    out->integer = (int64_t)s->max_deliveries - 1;
    return s->max_deliveries;
}

/* A wrong value is no error, because stored declarations and exports may have any. */
static const char *read_isolation(struct reader *r) {
    r->ignores_value = read_number(r) != NULL;
    return NULL;
}

static const char *read_retry_type(struct reader *r) {
    r->retries_disabled = says(r, "disabled");
    return NULL;
}

static const char *read_retry_min(struct reader *r) {
    const char *expected = r->retries_disabled ? NULL : read_number(r);
    r->settings->retry_max = r->settings->retry_min;
    return expected;
}

static const char *read_retry_max(struct reader *r) {
    const char *expected = r->settings->retry_min ? read_number(r) : NULL;
    return r->settings->retry_max < r->settings->retry_min ? "at least x-delayed-retry-min" : expected;
}

/* ---- dead letters ---- */

static void send_dead_letters(struct reader *r, const char *exchange) {
    route_exchange_name(r->queue->prefix, exchange, r->settings->dead_letter_exchange);
    r->settings->dead_letter_on = CAUSES_OF_QUEUES;
}

static const char *read_exchange(struct reader *r) {
    if (!r->value.is_text)
        return ARGUMENT_TEXT_EXPECTED;
    send_dead_letters(r, r->value.text);
    return NULL;
}

static bool write_exchange(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    out->is_text = true;
    if (s->dead_letter_exchange[0])
        route_exchange_declared(s->dead_letter_exchange, out->text);
    return s->dead_letter[0] || s->dead_letter_exchange[0];
}

/* A key without an exchange names a queue. */
static const char *read_key(struct reader *r) {
    struct mailbox_settings *s = r->settings;
    if (!r->value.is_text)
        return ARGUMENT_TEXT_EXPECTED;
    if (!s->dead_letter_exchange[0])
        send_dead_letters(r, "");
    if (says(r, "") && route_is_default(s->dead_letter_exchange)) { /* no queue has this name */
        s->dead_letter_exchange[0] = 0;
        s->dead_letter_on = 0;
    } else {
        setting_put_text(s, r->row->setting, says(r, "") ? DEAD_LETTER_KEY_EMPTY : r->value.text);
    }
    return NULL;
}

static bool write_key(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    const char *key = s->dead_letter[0] ? route_queue_declared(s->dead_letter, "") : s->dead_letter_key;
    give_text(out, dead_letter_key_read(key));
    return key[0];
}

static bool same_dead_letters(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    if (b->dead_letter[0])
        return strcmp(a->dead_letter_key, b->dead_letter) == 0;
    /* a user who may not publish to every queue gets the queue's own name as key */
    bool own_key = !a->dead_letter_key[0] && route_is_default(a->dead_letter_exchange) &&
                   strcmp(b->dead_letter_key, b->declared_name) == 0;
    return strcmp(a->dead_letter_exchange, b->dead_letter_exchange) == 0 &&
           (own_key || strcmp(a->dead_letter_key, b->dead_letter_key) == 0);
}

/* If only the key differs, the key's row reports that. */
static bool same_exchange(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return same_dead_letters(a, b) ||
           (!b->dead_letter[0] && strcmp(a->dead_letter_exchange, b->dead_letter_exchange) == 0);
}

/* Earlier releases accepted any value. */
static const char *read_strategy(struct reader *r) {
    r->choices.at_least_once = says(r, "at-least-once");
    r->choices.has_strategy = r->choices.at_least_once || says(r, "at-most-once");
    return NULL;
}

/* ---- type and dispatch ---- */

/* RabbitMQ takes "undefined" for its default. */
static const char *read_type(struct reader *r) {
    r->settings->quorum = says(r, "quorum");
    r->settings->stream = r->settings->no_default = says(r, "stream");
    r->has_type = r->settings->quorum || r->settings->stream || says(r, "classic");
    return r->has_type || says(r, "undefined") ? NULL : "classic, quorum or stream";
}

static bool write_type(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    give_text(out, queue_type_name(s->stream, s->quorum));
    return s->quorum || s->stream;
}

static bool same_type(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return a->stream == b->stream && (a->quorum == b->quorum || !b->declared_name[0]);
}

static const char *read_priority(struct reader *r) {
    int64_t n = r->value.integer;
    if (!r->value.is_integer || n < 0 || n > UINT8_MAX)
        return "0 to 255";
    if (n)
        r->settings->priorities = n < MAILBOX_PRIORITIES_MAX ? (uint32_t)n + 1 : MAILBOX_PRIORITIES_MAX;
    return NULL;
}

static bool write_priority(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    out->integer = (int64_t)s->priorities - 1;
    return s->priorities && !s->quorum;
}

static bool same_priority(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return a->priorities == b->priorities || a->quorum || b->quorum;
}

/* An unknown value is no error, because stored declarations and exports may have any. */
static const char *read_dispatch(struct reader *r) {
    enum dispatch mode;
    if (dispatch_parse(r->value.text, &mode) && dispatch_is_switchable(mode))
        r->settings->dispatch = mode;
    else
        r->ignores_value = true;
    return NULL;
}

/* Only for policies: a declaration agrees with its queue without this argument. */
static bool write_dispatch(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    give_text(out, dispatch_name(s->dispatch));
    return false;
}

/* A switch must not make a program's declaration fail. */
static bool same_dispatch(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return true;
}

static const char *read_single(struct reader *r) {
    if (r->value.is_true || says(r, "true") || r->value.integer)
        r->settings->dispatch = DISPATCH_EXCLUSIVE;
    return NULL;
}

static bool write_single(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    out->is_true = s->dispatch == DISPATCH_EXCLUSIVE;
    return out->is_true;
}

static bool same_single(const struct mailbox_settings *a, const struct mailbox_settings *b) {
    return (a->dispatch == DISPATCH_EXCLUSIVE) == (b->dispatch == DISPATCH_EXCLUSIVE);
}

static const char *read_flag(struct reader *r) {
    bool flag = r->value.is_true || r->value.integer == 1;
    bool is_bit = r->value.is_integer && (r->value.integer == 0 || flag);
    if (!r->value.is_boolean && !is_bit && !flag_parse(r->value.text, &flag))
        return "true or false";
    setting_put(r->settings, r->row->setting, flag);
    return NULL;
}

static bool write_flag(const struct row *row, const struct mailbox_settings *s, struct value *out) {
    out->is_true = setting_get(s, row->setting);
    return out->is_true;
}

/* An unknown value is no error, because stored declarations and exports may have any. */
static const char *read_locator(struct reader *r) {
    if (says(r, "client-local"))
        r->choices.locator = LOCATOR_CLIENT_LOCAL;
    else if (says(r, "balanced") || says(r, "least-leaders") || says(r, "min-masters") || says(r, "random"))
        r->choices.locator = LOCATOR_BALANCED;
    return NULL;
}

/* ---- the conversions ---- */

const struct conversion as_number = {read_number, write_number};
const struct conversion as_lifetime = {read_lifetime, write_number};
const struct conversion as_timeout = {read_timeout, .same = same_timeout};
const struct conversion as_age = {read_age, write_age, same_age};
const struct conversion as_history_size = {read_history_size, write_history_size, same_history_size};
const struct conversion as_overflow = {read_overflow, write_overflow};
const struct conversion as_redeliveries = {read_redeliveries, write_redeliveries};
const struct conversion as_isolation = {read_isolation, write_number};
const struct conversion as_retry_type = {read_retry_type};
const struct conversion as_retry_min = {read_retry_min};
const struct conversion as_retry_max = {read_retry_max};
const struct conversion as_exchange = {read_exchange, write_exchange, same_exchange};
const struct conversion as_key = {read_key, write_key, same_dead_letters};
const struct conversion as_strategy = {read_strategy};
const struct conversion as_locator = {read_locator};
const struct conversion as_type = {read_type, write_type, same_type};
const struct conversion as_priority = {read_priority, write_priority, same_priority};
const struct conversion as_dispatch = {read_dispatch, write_dispatch, same_dispatch};
const struct conversion as_single = {read_single, write_single, same_single};
const struct conversion as_flag = {read_flag, write_flag};
