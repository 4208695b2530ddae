// SPDX-License-Identifier: Apache-2.0
/*
 * Of the policies that match an object, only the one with the highest priority applies. A policy with a key
 * that the queue's type does not support does not match at all. Operator policies are chosen in the same way,
 * and apply in addition. The cluster does the same for queues (model/policies.h). It has no policies for
 * exchanges, so those of the file get theirs here.
 */
#include "client/definitions/rabbitmq_policies.h"

#include <string.h>

#include "base/expression.h"
#include "base/xalloc.h"
#include "client/lib/settings_public.h"
#include "model/queue_arguments.h"

enum target { TO_ALL, TO_QUEUES, TO_CLASSIC, TO_QUORUM, TO_STREAMS, TO_EXCHANGES };
static const char *const targets[] = {"all",       "queues", "classic_queues", "quorum_queues", "streams",
                                      "exchanges", NULL};

struct rabbitmq_policy {
    const char *name, *vhost;
    const char *pattern; /* NULL: it has caused an error */
    json_t *source, *definition;
    enum target target;
    int64_t priority;
    bool of_operator;
};

/* ---- choosing ---- */

/* A match that reaches its limit is an error: without its result, another policy could apply by mistake. */
static bool matches(struct document *d, struct rabbitmq_policy *p, const char *name) {
    enum expression_result result = expression_match(p->pattern, name);
    if (result != EXPRESSION_UNDECIDED)
        return result == EXPRESSION_YES;
    document_error(d, document_get(p->source, "pattern"),
                   "cannot tell whether the pattern of policy %.100s matches: match limit exceeded; simplify "
                   "the pattern",
                   p->name);
    p->pattern = NULL;
    return false;
}

/* NULL: the type supports all keys of the policy. */
static const char *unsupported_key(const struct rabbitmq_policy *p, enum target kind) {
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

static bool aims_at(const struct rabbitmq_policy *p, enum target kind) {
    return p->target == TO_ALL || p->target == kind || (p->target == TO_QUEUES && kind != TO_EXCHANGES);
}

/* The definition of the policy that applies. kind: TO_CLASSIC, TO_QUORUM or TO_EXCHANGES. */
static json_t *choose(struct rabbitmq_policies *all, const char *vhost, const char *name, enum target kind,
                      bool of_operator) {
    const struct rabbitmq_policy *best = NULL, *rival = NULL, *unfit = NULL;
    for (size_t i = 0; i < all->count; i++) {
        struct rabbitmq_policy *p = &all->items[i];
        if (!aims_at(p, kind) || !p->pattern || p->of_operator != of_operator ||
            strcmp(p->vhost, vhost) != 0 || (best && p->priority < best->priority) ||
            !matches(all->apply->document, p, name))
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

bool policies_note_queue(struct rabbitmq_policies *all, const char *vhost, const char *queue, bool quorum) {
    enum target kind = quorum ? TO_QUORUM : TO_CLASSIC;
    json_t *policy = choose(all, vhost, queue, kind, false),
           *of_operator = choose(all, vhost, queue, kind, true);
    return json_object_get(policy, "delivery-limit") || json_object_get(of_operator, "delivery-limit");
}

/* The keys that stand for a queue's argument, which has "x-" before them. */
static const struct {
    const char *key;
    uint32_t fields;
} known_keys[] = {{"message-ttl", SETTINGS_TTL},
                  {"expires", SETTINGS_EXPIRES},
                  {"max-length", SETTINGS_MAX_MESSAGES},
                  {"max-length-bytes", SETTINGS_MAX_BYTES},
                  {"consumer-timeout", SETTINGS_ACK_TIMEOUT},
                  {"delivery-limit", SETTINGS_MAX_DELIVERIES},
                  {"overflow", SETTINGS_OVERFLOW},
                  {"dead-letter-exchange", SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_ON},
                  {"dead-letter-routing-key", SETTINGS_DEAD_LETTER_KEY},
                  {"dead-letter-strategy", 0}, /* always at least once */
                  {"delayed-retry-type", 0},   /* these three exist from RabbitMQ 4.3 on */
                  {"delayed-retry-min", SETTINGS_RETRY_BACKOFF},
                  {"delayed-retry-max", 0}};

/* The key's row; -1: it has none. */
static int key_find(const char *key) {
    int row = sizeof known_keys / sizeof *known_keys;
    while (row-- > 0 && strcmp(known_keys[row].key, key) != 0)
        continue;
    return row;
}

struct definition {
    struct document *d;
    json_t *values;
};

static bool value_get(const void *arguments, const char *name, struct queue_argument *out) {
    const struct definition *from = arguments;
    const char *key = name + strlen("x-");
    return key_find(key) >= 0 && argument_parse(document_text(from->d, from->values, key, NULL), out);
}

/* Returns the fields that the policy has. */
static uint32_t translate_settings(struct apply *a, const struct rabbitmq_policy *p,
                                   struct mailbox_settings *s) {
    char prefix[ROUTE_PREFIX_BYTES];
    const struct definition from = {a->document, p->definition};
    const char *overflow = document_text(a->document, p->definition, "overflow", ""), *key;
    uint32_t fields = 0;
    json_t *value;
    route_prefix(p->vhost, prefix);
    struct wrong_argument wrong = queue_settings(
        &(struct queue_declaration){.prefix = prefix, .get = value_get, .arguments = &from}, s);
    if (wrong.name)
        document_invalid(a->document, p->definition, wrong.name + strlen("x-"), wrong.expected);
    json_object_foreach(p->definition, key, value) {
        int row = key_find(key);
        if (row >= 0 && !json_is_null(value))
            fields |= known_keys[row].fields;
        else if (row < 0 && strcmp(key, "alternate-exchange") != 0)
            apply_skip(a, "%s has no effect", key);
    }
    s->overflow = strcmp(overflow, "drop-head") == 0 ? OVERFLOW_DROP_OLDEST : OVERFLOW_REJECT;
    if (strcmp(overflow, "reject-publish-dlx") == 0)
        apply_skip(a, "overflow reject-publish-dlx acts as reject-publish");
    if (s->ttl_zero) {
        apply_skip(a, "message-ttl 0 acts as 1 ms");
        s->ttl = USEC_MS;
    }
    if (s->limit_zero)
        apply_skip(a, "a length limit of 0 has no effect; declare the queues with it");
    return fields;
}

/* RabbitMQ has each name once, but a file that was written by hand may repeat one. */
static const char *unique_name(struct rabbitmq_policies *all, const struct rabbitmq_policy *p) {
    size_t earlier = 0;
    for (const struct rabbitmq_policy *other = all->items; other < p; other++)
        earlier += other->of_operator == p->of_operator && strcmp(other->name, p->name) == 0 &&
                   strcmp(other->vhost, p->vhost) == 0;
    if (!earlier)
        return p->name;
    return json_string_value(
        document_keep(all->apply->document, json_sprintf("%s (%zu)", p->name, earlier + 1), 0));
}

static void translate(struct rabbitmq_policies *all, const struct rabbitmq_policy *p) {
    bool classic = aims_at(p, TO_CLASSIC) && !unsupported_key(p, TO_CLASSIC);
    bool quorum = aims_at(p, TO_QUORUM) && !unsupported_key(p, TO_QUORUM);
    bool of_exchanges = p->target == TO_EXCHANGES ||
                        (p->target == TO_ALL && document_get(p->definition, "alternate-exchange"));
    struct mailbox_settings read, s;
    mr_settings settings;
    if (of_exchanges)
        apply_skip(all->apply, "its pattern '%s' applies to the exchanges of this file, not to later ones",
                   p->pattern);
    if (!classic && !quorum) {
        if (!of_exchanges)
            apply_skip(all->apply, "it applies to no classic or quorum queue");
        return;
    }
    uint32_t fields = translate_settings(all->apply, p, &read);
    if (!fields && !of_exchanges)
        apply_skip(all->apply, "it has no setting, so its pattern '%s' only keeps other policies away",
                   p->pattern);
    settings_default(&s);
    settings_merge(&s, &read, fields);
    settings_to_public(&s, &settings);
    const mr_policy out = {.name = unique_name(all, p),
                           .vhost = p->vhost,
                           .pattern = p->pattern,
                           .settings = &settings,
                           .fields = fields,
                           .flags = (p->of_operator ? MR_POLICY_OPERATOR : 0) |
                                    (quorum ? 0 : MR_POLICY_ONLY_CLASSIC) |
                                    (classic ? 0 : MR_POLICY_ONLY_QUORUM),
                           .priority = p->priority};
    json_array_append_new(all->translated, policy_export(&out));
}

/* ---- reading ---- */

void policies_add(struct rabbitmq_policies *all, json_t *source, const char *name, const char *vhost,
                  bool of_operator) {
    struct document *d = all->apply->document;
    const char *pattern = document_text(d, source, "pattern", NULL);
    int target = choice_parse(document_text(d, source, "apply-to", "all"), targets);
    json_t *definition = document_get(source, "definition");
    bool valid = pattern_valid(d, source, pattern);
    if (target < 0)
        document_invalid(d, source, "apply-to",
                         "all, queues, classic_queues, quorum_queues, streams or exchanges");
    if (!json_is_object(definition))
        document_invalid(d, source, "definition", "keys with values, like {\"max-length\": 1000}");
    if (!valid || target < 0)
        return;
    xgrow(&all->items, &all->capacity, all->count + 1, sizeof *all->items);
    all->items[all->count] = (struct rabbitmq_policy){.name = name,
                                                      .vhost = vhost,
                                                      .source = source,
                                                      .definition = definition,
                                                      .pattern = pattern,
                                                      .target = (enum target)target,
                                                      .priority = document_integer(d, source, "priority", 0),
                                                      .of_operator = of_operator};
    translate(all, &all->items[all->count++]);
}

/* ---- exchanges ---- */

json_t *policies_of_exchange(struct rabbitmq_policies *all, const char *vhost, const char *exchange) {
    return choose(all, vhost, exchange, TO_EXCHANGES, false);
}

void policies_note_built_in(struct rabbitmq_policies *all) {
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
