// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for policies and operator policies. */
#include "admin/management/provisioning.h"
#include "admin/management/setting_texts.h"
#include "client/json/arguments.h"
#include "client/json/policy.h"

bool policy_path_is_of_operator(const struct inquiry *q) {
    return strcmp(q->path.parts[0], "operator-policies") == 0;
}

/* RabbitMQ's management tags show the policies of a user's virtual hosts. */
static bool fetch(struct inquiry *q, const struct policy_list **list) {
    mr_client *client = access_of(q->by.client).imported ? q->all->client : q->by.client;
    return internal_policies(client, q->vhost, list_budget_ms(), list, &q->by.error) == MR_OK;
}

/* For the dashboard, mailroom's own settings keep their names instead of becoming RabbitMQ's keys. */
static json_t *describe(const struct inquiry *q, const struct policy *p) {
    json_t *json = rabbitmq_policy_export(p);
    if (strcmp(q->path.parts[3], "settings") == 0 || inquiry_flag(q, "settings")) {
        note_escapes(json, p->vhost);
        note_escapes(json, p->name);
        json_object_set_new(json, "definition", json_arguments(p->definition));
        json_object_set_new(json, "settings", setting_texts(&p->settings, policy_own_fields(p)));
        json_object_set_new(json, "from_definition",
                            setting_texts(&p->settings, p->fields & ~policy_own_fields(p)));
    }
    return json;
}

static bool list_layer(struct inquiry *q, unsigned layer) {
    const struct policy_list *list;
    if (!fetch(q, &list))
        return false;
    for (size_t i = 0; i < list->count; i++) {
        if ((list->policies[i]->flags & POLICY_OPERATOR) == layer &&
            access_allows(q->by.client, MAY_SEE_HOST, list->policies[i]->prefix))
            listing_add(q, describe(q, list->policies[i]));
    }
    mr_info_free(list);
    return true;
}

bool policies_list(struct inquiry *q) {
    return list_layer(q, 0);
}

bool operator_policies_list(struct inquiry *q) {
    return list_layer(q, POLICY_OPERATOR);
}

bool policy_get(struct inquiry *q) {
    const struct policy_list *list;
    if (!fetch(q, &list))
        return false;
    const struct policy *p = policy_find(list, q->path.parts[2], policy_path_is_of_operator(q));
    q->object = p ? describe(q, p) : NULL;
    mr_info_free(list);
    return q->object || inquiry_not_found(q);
}

bool policy_put(struct inquiry *q) {
    return vhost_exists(q) &&
           inquiry_apply(q, "parameters",
                         json_pack("{s:s, s:o, s:O}", "component",
                                   policy_path_is_of_operator(q) ? "operator_policy" : "policy", "name",
                                   json_string_nocheck(q->path.parts[2]), "value", q->input));
}

bool policy_remove(struct inquiry *q) {
    struct change c = {CHANGE_POLICY_DELETE};
    if (strlen(q->vhost) >= ROUTE_NAME_BYTES || strlen(q->path.parts[2]) > POLICY_NAME_BYTES_MAX)
        return inquiry_not_found(q);
    policy_init(&c.policy, q->vhost, q->path.parts[2], policy_path_is_of_operator(q));
    return inquiry_change(q, &c);
}
