// SPDX-License-Identifier: Apache-2.0
#include "model/mistakes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "model/aside.h"
#include "model/exchange_arguments.h"
#include "model/password.h"
#include "model/settings/setting_words.h"

enum { SHOWN_NAME_BYTES = 80 };

#define YEAR_1971_US (365 * 86400 * USEC_S)

static const struct mistake none;

__attribute__((format(printf, 2, 3))) static struct mistake found(bool refuses, const char *format, ...) {
    struct mistake m = {refuses};
    TEXT_FORMAT(m.text, sizeof m.text, format);
    return m;
}

#define REFUSAL(...) found(true, __VA_ARGS__)
#define WARNING(...) found(false, __VA_ARGS__)

/* ---- exchanges and bindings ---- */

static const char *name_of(const struct argument *a, char out[SHOWN_NAME_BYTES]) {
    snprintf(out, SHOWN_NAME_BYTES, "%.*s", (int)a->name_size, a->name);
    return out;
}

/* Without its alternate, an exchange drops the messages that match no binding. */
static struct mistake creation_mistake(const struct exchange_change *c) {
    struct mistake last = none;
    struct arguments rest = c->declared.arguments;
    char name[SHOWN_NAME_BYTES];
    for (struct argument a; arguments_next(&rest, &a);) {
        if (argument_named(&a, EXCHANGE_ALTERNATE) ||
            (c->delayed && argument_named(&a, EXCHANGE_DELAYED_TYPE)))
            continue;
        name_of(&a, name);
        if (!c->alternate[0] && strcasestr(name, "alternat"))
            return REFUSAL("the argument '%s' has no effect; write " EXCHANGE_ALTERNATE, name);
        last = WARNING("the argument '%s' has no effect", name);
    }
    return last;
}

/* The key "#" asks for all messages. */
static bool key_selects(const struct exchange_change *c) {
    return c->binding.key[0] && strcmp(c->binding.key, "#") != 0;
}

static bool is_header(const struct exchange_change *c, const struct argument *a) {
    struct decoder d = decoder_of(c->headers, c->binding.headers_size);
    for (struct route_header h; binding_header_next(&d, &h);)
        if (h.name_size == a->name_size && memcmp(h.name, a->name, h.name_size) == 0)
            return true;
    return false;
}

static bool find_idle_argument(const struct exchange_change *c, struct argument *out) {
    for (struct arguments rest = c->declared.arguments; arguments_next(&rest, out);)
        if (!argument_named(out, BINDING_MATCH) && !is_header(c, out))
            return true;
    return false;
}

#define TEXT_IGNORES "a %s exchange ignores %s, so the target gets other messages too"

/* A binding with arguments stands for that of an AMQP client, which may have any key, and notes. */
static struct mistake binding_mistake(const struct exchange_change *c, enum exchange_type type) {
    bool by_headers = type == EXCHANGE_HEADERS;
    const char *part = NULL;
    struct argument idle;
    char name[SHOWN_NAME_BYTES];
    const struct argument match = {.name = BINDING_MATCH, .name_size = strlen(BINDING_MATCH)};
    if (by_headers && is_header(c, &match))
        return REFUSAL(BINDING_MATCH " is no header of a message; leave it out, and set match to all or any");
    if (c->binding.headers_size && !by_headers)
        part = "headers";
    else if (key_selects(c) && (by_headers || type == EXCHANGE_FANOUT))
        part = "the key";
    if (part && !c->declared.recorded)
        return REFUSAL(TEXT_IGNORES "; leave out %s, or use another exchange", exchange_types[type], part,
                       part);
    if (part)
        return WARNING(TEXT_IGNORES, exchange_types[type], part);
    if (!find_idle_argument(c, &idle))
        return none;
    return WARNING("the argument '%s' selects no messages%s", name_of(&idle, name),
                   by_headers ? "; give it as a header" : "");
}

bool exchange_may_be_mistake(const struct exchange_change *c) {
    if (c->action == EXCHANGE_CREATE)
        return creation_mistake(c).text[0];
    return c->action == EXCHANGE_BIND &&
           (key_selects(c) || c->binding.headers_size || c->declared.arguments.size);
}

struct mistake exchange_mistake(const struct exchanges *x, const struct exchange_change *c) {
    if (!exchanges_would_grow(x, c))
        return none;
    if (c->action == EXCHANGE_CREATE)
        return creation_mistake(c);
    const struct exchange *source = exchanges_find(x, c->exchange);
    enum exchange_type type = source ? source->type : EXCHANGE_DIRECT;
    return source || exchange_is_predeclared(c->exchange, &type) ? binding_mistake(c, type) : none;
}

/* ---- policies and settings ---- */

struct mistake policy_mistake(const struct policy *p) {
    struct argument unused;
    bool is_for_exchanges = p->target == POLICY_TO_EXCHANGES;
    if (arguments_find(p->definition, POLICY_KEY_ALTERNATE, &unused) && !policy_aims_at_exchanges(p))
        return REFUSAL("alternate needs an ordinary policy that applies to all or to exchanges");
    if (arguments_find(p->definition, POLICY_KEY_STRATEGY, &unused) &&
        (is_for_exchanges || p->target == POLICY_TO_CLASSIC))
        return REFUSAL("a policy has " POLICY_KEY_STRATEGY " only for quorum queues");
    if (p->fields && is_for_exchanges)
        return REFUSAL("exchanges have no settings but alternate");
    return none;
}

struct mistake name_mistake(const char *mailbox, const struct mailbox_settings *s) {
    if (aside_use(mailbox, s) != ASIDE_LONG_NAME || dead_letters_wanted(s))
        return none;
    return WARNING(
        "the stored name has more than %d bytes, so there is no aside, and failed jobs wait as dying; "
        "choose a shorter name, or a dead-letter target",
        ASIDE_SOURCE_BYTES_MAX);
}

struct mistake update_mistake(const struct settings_request *update) {
    const struct setting *fixed = request_fixed(update);
    if (fixed)
        return REFUSAL("%s is fixed when a mailbox is created. To replace the mailbox, see \"Repartition a "
                       "mailbox\" in docs/mailboxes.md",
                       fixed->option + strlen("--"));
    return request_fields(update) ? none : REFUSAL("expected at least one setting to change");
}

struct mistake retention_mistake(const struct settings_request *update, const struct mailbox_settings *has) {
    const struct setting *time = option_named("retain"), *size = time + 1;
    if (request_names(update, time) == request_names(update, size))
        return none;
    const struct setting *other = request_names(update, time) ? size : time;
    if (!setting_is_on(other, has) || setting_is_on(other, &update->values))
        return none;
    char text[SETTING_EXPECTED_BYTES];
    const char *limit = setting_format(other, has, text), *kind = other == size ? "size" : "time";
    if (!setting_is_on(time, has) || !setting_is_on(size, has))
        return WARNING("retain: this lifts the %s limit %s; name that too in order to keep it", kind, limit);
    return REFUSAL("retain: this would lift the %s limit %s; name that too, or %s to lift it", kind, limit,
                   other == size ? "0B" : "0s");
}

/* ---- users ---- */

static bool has_pattern(const struct user *u, const char *pattern) {
    for (uint32_t i = 0; u && i < u->rules_count; i++)
        if (strcmp(u->rules[i].pattern, pattern) == 0)
            return true;
    return false;
}

static bool has_password(const struct user *u) {
    for (uint32_t i = 0; u && i < u->keys_count; i++)
        if (strncmp(u->keys[i].label, PASSWORD_LABEL ".", strlen(PASSWORD_LABEL ".")) == 0)
            return true;
    return false;
}

struct mistake login_name_mistake(const char *name) {
    return strchr(name, ':') ? WARNING("a name with a colon cannot log in to the dashboard or the HTTP APIs")
                             : none;
}

struct mistake user_mistake(const struct user *u, const struct user *had) {
    if (strcmp(u->name, USER_ANONYMOUS) == 0 && u->keys_count > (had ? had->keys_count : 0))
        return REFUSAL("nobody logs in as '" USER_ANONYMOUS "'");
    for (uint32_t i = 0; i < u->rules_count; i++)
        if (strncmp(u->rules[i].pattern, ".*", 2) == 0 && !has_pattern(had, u->rules[i].pattern))
            return WARNING(
                "a pattern is no regular expression: '.*' matches only names that begin with a dot, "
                "'*' matches all");
    return has_password(u) && !has_password(had) ? login_name_mistake(u->name) : none;
}

/* ---- messages ---- */

struct mistake offset_mistake(uint64_t offset) {
    char date[48];
    usec_t unused;
    snprintf(date, sizeof date, "%" PRIu64 "-%02d-%02dT00:00Z", offset / 10000, (int)(offset / 100 % 100),
             (int)(offset % 100));
    bool is_date = offset < 21000000 && instant_parse(date, &unused);
    bool is_seconds = offset >= 1000000000;
    if (!is_date && !is_seconds)
        return none;
    return WARNING("from %" PRIu64 " is an offset; write a date like %s", offset,
                   is_date ? date : "2026-01-31T12:00:00Z");
}

struct mistake due_mistake(usec_t due) {
    if (due <= 0 || due >= YEAR_1971_US)
        return none;
    return REFUSAL(
        "the time of delivery is in 1970, so its unit is probably wrong: AMQP counts milliseconds, "
        "and C microseconds");
}

struct mistake id_mistake(const char *mailbox, const struct mailbox_settings *in_force) {
    if (settings_id_window(in_force))
        return none;
    return WARNING("the id has no effect on duplicates, because mailbox '%s' has no --dedup-window", mailbox);
}

struct mistake priority_mistake(const char *mailbox, const struct mailbox_settings *in_force) {
    if (in_force->priorities)
        return none;
    return WARNING("the priority has no effect, because mailbox '%s' has no --priorities", mailbox);
}
