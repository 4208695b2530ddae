// SPDX-License-Identifier: Apache-2.0
#include "client/json/policy.h"

#include "client/json/arguments.h"
#include "client/json/declared.h"
#include "model/queue_arguments.h"

const char *const policy_targets[] = {"all", "classic", "quorum", "queues", "exchanges", "streams", NULL};
const char *const policy_strategies[] = {"at-most-once", "at-least-once", NULL};

/* The types of queues that the policy reaches; if none, what it was said to apply to. */
static const char *reach_of(const struct policy *p) {
    bool classic = !(p->flags & POLICY_ONLY_QUORUM), quorum = !(p->flags & POLICY_ONLY_CLASSIC);
    if (classic != quorum)
        return policy_targets[classic ? POLICY_TO_CLASSIC : POLICY_TO_QUORUM];
    return policy_targets[classic ? POLICY_TO_ALL : p->target];
}

json_t *json_policies(const struct policy_list *list, const char *vhost) {
    json_t *all = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const struct policy *p = list->policies[i];
        if (!policy_in_vhost(p, vhost))
            continue;
        json_array_append_new(all, json_pack("{s:o, s:o, s:o, s:I, s:s, s:b, s:o, s:s, s:o?}", "name",
                                             json_name(p->name), "vhost", json_name(p->vhost), "pattern",
                                             json_name(p->pattern), "priority", (json_int_t)p->priority,
                                             "apply_to", reach_of(p), "operator", p->flags & POLICY_OPERATOR,
                                             "settings", json_settings(&p->settings, p->fields),
                                             "declared_apply_to", policy_targets[p->target], "definition",
                                             json_arguments(p->definition)));
    }
    return json_pack("{s:o}", "policies", all);
}

const struct policy *policy_find(const struct policy_list *list, const char *name, bool of_operator) {
    for (size_t i = 0; list && i < list->count; i++) {
        const struct policy *p = list->policies[i];
        if (strcmp(p->name, name) == 0 && !(p->flags & POLICY_OPERATOR) == !of_operator)
            return p;
    }
    return NULL;
}

unsigned policy_own_fields(const struct policy *p) {
    struct mailbox_settings defined;
    struct queue_choices said;
    queue_policy_settings(p->prefix, p->definition, &defined, &said);
    unsigned own = ~said.fields;
    for (uint32_t field = 1; field <= said.fields; field <<= 1) {
        struct mailbox_settings merged = p->settings;
        settings_merge(&merged, &defined, field);
        own |= settings_equal(&merged, &p->settings) ? 0 : field;
    }
    return own & p->fields;
}

json_t *json_policy_definition(const struct policy *p) {
    struct encoder keys = {0};
    json_t *all = json_arguments(queue_policy_keys_of(&p->settings, policy_own_fields(p), &keys));
    json_t *given = json_arguments(p->definition);
    json_object_update_missing(all, given);
    json_decref(given);
    encoder_free(&keys);
    return all;
}

void json_set_origins(json_t *mailbox, const mr_declared *d) {
    const struct declaration declaration = internal_declaration(d);
    const struct mailbox_settings own = settings_own_shown(&declaration);
    const unsigned fields[] = {d->policy_fields, d->operator_fields};
    static const char *const words[] = {"policy", "operator_policy"};
    json_t *origins = json_object(), *value;
    const char *key;
    for (size_t i = 0; i < 2; i++) {
        json_t *decided = json_settings(&own, fields[i]);
        json_object_foreach(decided, key, value) {
            json_object_set_new(origins, key,
                                json_pack("{s:s, s:o, s:O}", "from", words[i], "name",
                                          json_name(i ? d->operator_policy : d->policy), "own", value));
        }
        json_decref(decided);
    }
    json_t *arguments = json_loads(d->arguments, JSON_ALLOW_NUL, NULL);
    json_object_set_new(mailbox, "arguments", arguments ? arguments : json_null());
    json_object_set_new(mailbox, "policy", json_name_or_null(d->policy));
    json_object_set_new(mailbox, "operator_policy", json_name_or_null(d->operator_policy));
    json_object_set_new(mailbox, "origins", origins);
}
