// SPDX-License-Identifier: Apache-2.0
/*
 * Of the policies that match an object, only the one with the highest priority applies. A policy with a key
 * that the queue's type does not support does not match at all. Operator policies are chosen in the same way,
 * and are merged into the policy. The result is merged with the queue's arguments, key by key.
 */
#include "client/cli/definitions/policies.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <stdlib.h>
#include <string.h>

#include "base/queue_names.h"
#include "base/xalloc.h"

enum { MATCH_STEPS_MAX = 1000000, MATCH_KIB_MAX = 16384, PCRE_TEXT_BYTES = 128 };

enum target { TO_ALL, TO_QUEUES, TO_CLASSIC, TO_QUORUM, TO_STREAMS, TO_EXCHANGES };
static const char *const targets[] = {"all",       "queues", "classic_queues", "quorum_queues", "streams",
                                      "exchanges", NULL};

struct policy {
    const char *name, *vhost;
    json_t *source, *definition;
    pcre2_code *pattern; /* NULL: it has caused an error */
    enum target target;
    int64_t priority;
    bool of_operator;
};

/* ---- reading ---- */

static const char *pcre_text(int code, char text[PCRE_TEXT_BYTES]) {
    pcre2_get_error_message(code, (PCRE2_UCHAR *)text, PCRE_TEXT_BYTES);
    return text;
}

/* Like RabbitMQ, it matches bytes, and anywhere in the name. */
static pcre2_code *compile(struct document *d, json_t *source, const char *pattern) {
    char text[PCRE_TEXT_BYTES];
    int error;
    PCRE2_SIZE at;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED, 0, &error, &at, NULL);
    if (!code)
        document_error(d, document_get(source, "pattern"), "pattern '%.200s' is not valid: %s at offset %zu",
                       pattern, pcre_text(error, text), at);
    return code;
}

void policies_add(struct policies *all, json_t *source, const char *name, const char *vhost,
                  bool of_operator) {
    struct document *d = all->apply->document;
    const char *pattern = document_text(d, source, "pattern", NULL);
    int target = choice_parse(document_text(d, source, "apply-to", "all"), targets);
    json_t *definition = document_get(source, "definition");
    if (!pattern)
        document_invalid(d, source, "pattern", "a regular expression");
    if (target < 0)
        document_invalid(d, source, "apply-to",
                         "all, queues, classic_queues, quorum_queues, streams or exchanges");
    if (!json_is_object(definition))
        document_invalid(d, source, "definition", "keys with values, like {\"max-length\": 1000}");
    if (!pattern || target < 0)
        return;
    xgrow(&all->items, &all->capacity, all->count + 1, sizeof *all->items);
    all->items[all->count++] = (struct policy){.name = name,
                                               .vhost = vhost,
                                               .source = source,
                                               .definition = definition,
                                               .pattern = compile(d, source, pattern),
                                               .target = (enum target)target,
                                               .priority = document_integer(d, source, "priority", 0),
                                               .of_operator = of_operator};
    apply_skip(all->apply,
               "its pattern '%s' applies to the queues and exchanges of this file, not to later ones",
               pattern);
}

void policies_free(struct policies *all) {
    for (size_t i = 0; i < all->count; i++)
        pcre2_code_free(all->items[i].pattern);
    free(all->items);
}

/* ---- choosing ---- */

/* A match that reaches its limit is an error: without its result, another policy could apply by mistake. */
static bool matches(struct document *d, struct policy *p, const char *name) {
    char text[PCRE_TEXT_BYTES];
    pcre2_match_context *limits = pcre2_match_context_create(NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    int result = PCRE2_ERROR_NOMEMORY;
    if (limits && data) {
        pcre2_set_match_limit(limits, MATCH_STEPS_MAX);
        pcre2_set_heap_limit(limits, MATCH_KIB_MAX);
        result = pcre2_match(p->pattern, (PCRE2_SPTR)name, PCRE2_ZERO_TERMINATED, 0, 0, data, limits);
    }
    pcre2_match_data_free(data);
    pcre2_match_context_free(limits);
    if (result >= 0 || result == PCRE2_ERROR_NOMATCH)
        return result >= 0;
    document_error(d, document_get(p->source, "pattern"),
                   "cannot tell whether the pattern of policy %.100s matches: %s; simplify the pattern",
                   p->name, pcre_text(result, text));
    pcre2_code_free(p->pattern);
    p->pattern = NULL;
    return false;
}

/* NULL: the type supports all keys of the policy. */
static const char *unsupported_key(const struct policy *p, enum target kind) {
    static const struct {
        const char *key;
        enum target only;
    } keys[] = {{"delivery-limit", TO_QUORUM},
                {"dead-letter-strategy", TO_QUORUM},
                {"max-in-memory-length", TO_QUORUM},
                {"max-in-memory-bytes", TO_QUORUM},
                {"target-group-size", TO_QUORUM},
                {"max-priority", TO_CLASSIC},
                {"queue-mode", TO_CLASSIC},
                {"queue-master-locator", TO_CLASSIC},
                {"ha-mode", TO_CLASSIC},
                {"ha-params", TO_CLASSIC},
                {"ha-sync-mode", TO_CLASSIC},
                {"ha-promote-on-shutdown", TO_CLASSIC},
                {"ha-promote-on-failure", TO_CLASSIC},
                {"max-age", TO_STREAMS},
                {"stream-max-segment-size-bytes", TO_STREAMS},
                {"initial-cluster-size", TO_STREAMS}};
    for (size_t i = 0; kind != TO_EXCHANGES && i < sizeof keys / sizeof *keys; i++)
        if (keys[i].only != kind && json_object_get(p->definition, keys[i].key))
            return keys[i].key;
    return NULL;
}

/* The definition of the policy that applies. kind: TO_CLASSIC, TO_QUORUM or TO_EXCHANGES. */
static json_t *choose(struct policies *all, const char *vhost, const char *name, enum target kind,
                      bool of_operator) {
    const struct policy *best = NULL, *rival = NULL, *unfit = NULL;
    for (size_t i = 0; i < all->count; i++) {
        struct policy *p = &all->items[i];
        bool aims =
            p->target == TO_ALL || p->target == kind || (p->target == TO_QUEUES && kind != TO_EXCHANGES);
        if (!aims || !p->pattern || p->of_operator != of_operator || strcmp(p->vhost, vhost) != 0 ||
            (best && p->priority < best->priority) || !matches(all->apply->document, p, name))
            continue;
        if (unsupported_key(p, kind)) {
            unfit = unfit && unfit->priority >= p->priority ? unfit : p;
        } else if (!best || p->priority > best->priority) {
            best = p;
            rival = NULL;
        } else if (!json_equal(p->definition, best->definition)) {
            rival = p;
        }
    }
    if (unfit && (!best || unfit->priority >= best->priority))
        apply_skip(all->apply, "policy %s does not apply, as in RabbitMQ: a %s queue has no %s", unfit->name,
                   kind == TO_QUORUM ? "quorum" : "classic", unsupported_key(unfit, kind));
    if (rival)
        apply_skip(all->apply,
                   "policy %s: it has the same priority as %s, which applies; RabbitMQ uses either",
                   rival->name, best->name);
    return best ? best->definition : NULL;
}

/* ---- queues ---- */

/* Which of two values counts. */
enum rule {
    LOWER,
    LOWER_LIMIT, /* a negative number means no limit */
    ARGUMENT,
    OVERFLOW /* an operator's before the policy's; that before the argument of a quorum queue only */
};

static const struct {
    const char *key;
    enum rule rule;
} rules[] = {{"message-ttl", LOWER},
             {"expires", LOWER},
             {"max-length", LOWER},
             {"max-length-bytes", LOWER},
             {"consumer-timeout", LOWER},
             {"delivery-limit", LOWER_LIMIT},
             {"overflow", OVERFLOW},
             {"dead-letter-exchange", ARGUMENT},
             {"dead-letter-routing-key", ARGUMENT},
             {"dead-letter-strategy", ARGUMENT},
             {"delayed-retry-type", ARGUMENT}, /* these three exist from RabbitMQ 4.3 on */
             {"delayed-retry-min", ARGUMENT},
             {"delayed-retry-max", ARGUMENT}};

/* Puts the policy's value into `values` under `name`, unless the value there goes first. */
static void merge_value(struct document *d, json_t *values, const char *name, json_t *policy, size_t row,
                        bool overflow_wins) {
    const char *key = rules[row].key;
    enum rule rule = rules[row].rule;
    json_t *value = json_object_get(policy, key);
    if (!value || json_is_null(value))
        return;
    bool wins = !document_get(values, name) || (rule == OVERFLOW && overflow_wins);
    if (!wins && (rule == LOWER || rule == LOWER_LIMIT)) {
        int64_t ours = document_integer(d, policy, key, 0), theirs = document_integer(d, values, name, 0);
        wins = rule == LOWER_LIMIT && (ours < 0 || theirs < 0) ? ours > theirs : ours < theirs;
    }
    if (wins)
        json_object_set(values, name, value);
}

static void note_other_keys(struct apply *a, json_t *definition) {
    const char *key;
    json_t *value;
    json_object_foreach(definition, key, value) {
        bool known = strcmp(key, "alternate-exchange") == 0; /* only exchanges use it */
        for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
            known |= strcmp(key, rules[i].key) == 0;
        if (!known)
            apply_skip(a, "%s of its policy has no effect", key);
    }
}

void policies_merge(struct policies *all, const char *vhost, const char *queue, bool quorum,
                    json_t *arguments) {
    struct document *d = all->apply->document;
    enum target kind = quorum ? TO_QUORUM : TO_CLASSIC;
    json_t *policy = json_object(), *of_operator = choose(all, vhost, queue, kind, true);
    json_object_update(policy, choose(all, vhost, queue, kind, false));
    note_other_keys(all->apply, policy);
    note_other_keys(all->apply, of_operator);
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
        merge_value(d, policy, rules[i].key, of_operator, i, true);
    if (!document_get(policy, "dead-letter-exchange") && !document_get(arguments, "x-dead-letter-exchange"))
        json_object_del(policy, "dead-letter-routing-key"); /* as an argument, it would name a queue */
    if (quorum && strcmp(document_text(d, policy, "overflow", ""), "reject-publish-dlx") == 0) {
        apply_skip(all->apply,
                   "overflow reject-publish-dlx acts as drop-head, as in RabbitMQ's quorum queues");
        json_object_set_new(policy, "overflow", json_string("drop-head"));
    }
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        char name[ROUTE_NAME_BYTES];
        snprintf(name, sizeof name, "x-%s", rules[i].key);
        merge_value(d, arguments, name, policy, i, quorum);
    }
    json_decref(policy);
}

/* ---- exchanges ---- */

json_t *policies_of_exchange(struct policies *all, const char *vhost, const char *exchange) {
    return choose(all, vhost, exchange, TO_EXCHANGES, false);
}

void policies_note_built_in(struct policies *all) {
    static const char *const names[] = {"amq.direct", "amq.fanout", "amq.topic", "amq.headers", "amq.match"};
    struct document *d = all->apply->document;
    json_t *seen = json_object(), *value;
    const char *key;
    for (size_t i = 0; i < all->count; i++) {
        const char *vhost = all->items[i].vhost;
        for (size_t k = 0; !json_object_get(seen, vhost) && k < sizeof names / sizeof *names; k++) {
            rabbitmq_place(d, "exchange", names[k], vhost);
            json_t *definition = policies_of_exchange(all, vhost, names[k]);
            json_object_foreach(definition, key, value) {
                if (strstr(key, "federation") || strcmp(key, "alternate-exchange") == 0)
                    apply_skip(all->apply, "%s of its policy: a built-in exchange has no settings", key);
            }
        }
        json_object_set_new_nocheck(seen, vhost, json_true());
    }
    json_decref(seen);
}
