// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for policies and operator policies. */
#include "admin/provisioning.h"
#include "client/json/policy.h"

static bool is_of_operator(const struct inquiry *q) {
    return strcmp(q->path.parts[0], "operator-policies") == 0;
}

/* RabbitMQ's management tags show the policies of a user's virtual hosts. */
static bool fetch(struct inquiry *q, const mr_full_policy_list **list) {
    mr_client *client = access_of(q->by.client).imported ? q->all->client : q->by.client;
    return mr_policies_in(client, q->vhost, list_budget_ms(), list, &q->by.error) == MR_OK;
}

static bool list_layer(struct inquiry *q, unsigned layer) {
    const mr_full_policy_list *list;
    if (!fetch(q, &list))
        return false;
    for (size_t i = 0; i < list->count; i++) {
        char prefix[ROUTE_PREFIX_BYTES];
        route_prefix(list->policies[i]->vhost, prefix);
        if ((list->policies[i]->flags & MR_POLICY_OPERATOR) == layer &&
            access_allows(q->by.client, MAY_SEE_HOST, prefix))
            listing_add(q, rabbitmq_policy_export(list->policies[i]));
    }
    mr_info_free(list);
    return true;
}

bool policies_list(struct inquiry *q) {
    return list_layer(q, 0);
}

bool operator_policies_list(struct inquiry *q) {
    return list_layer(q, MR_POLICY_OPERATOR);
}

bool policy_get(struct inquiry *q) {
    const mr_full_policy_list *list;
    if (!fetch(q, &list))
        return false;
    const mr_full_policy *p = policy_find(list, q->path.parts[2], is_of_operator(q));
    q->object = p ? rabbitmq_policy_export(p) : NULL;
    mr_info_free(list);
    return q->object || inquiry_not_found(q);
}

bool policy_put(struct inquiry *q) {
    return vhost_exists(q) &&
           inquiry_apply(q, "parameters",
                         json_pack("{s:s, s:o, s:O}", "component",
                                   is_of_operator(q) ? "operator_policy" : "policy", "name",
                                   json_string_nocheck(q->path.parts[2]), "value", q->input));
}

bool policy_remove(struct inquiry *q) {
    const struct change c = {CHANGE_POLICY_DELETE,
                             .policy = {.struct_size = sizeof c.policy,
                                        .name = q->path.parts[2],
                                        .vhost = q->vhost,
                                        .pattern = "",
                                        .flags = is_of_operator(q) ? MR_POLICY_OPERATOR : 0},
                             .settings.struct_size = sizeof c.settings};
    return inquiry_change(q, &c);
}
