// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for the limits of virtual hosts and users. */
#include <string.h>

#include "admin/management/provisioning.h"
#include "client/json/json.h"

/* *out is -1 for no limit: after a DELETE, or for a negative value. */
static bool read_value(struct inquiry *q, int64_t most, int64_t *out) {
    const json_t *value = json_object_get(q->input, "value");
    q->answer.status = 204;
    *out = -1;
    if (strcmp(http_method(q->request), "DELETE") == 0)
        return true;
    if (!json_is_integer(value) || json_integer_value(value) > most)
        return inquiry_invalid(q, "wrong value, expected a whole number up to %lld, or -1 for no limit",
                               (long long)most);
    if (json_integer_value(value) >= 0)
        *out = json_integer_value(value);
    return true;
}

/* Takes ownership of the limits. */
static void add_limits(struct inquiry *q, const char *kind, const char *name, json_t *limits) {
    if (json_object_size(limits))
        listing_add(q, json_pack("{s:o, s:O}", kind, json_name(name), "value", limits));
    json_decref(limits);
}

/* ---- virtual hosts ---- */

json_t *vhost_limits_json(const mr_vhost *v) {
    json_t *limits = json_object();
    for (int i = 0; i < VHOST_LIMITS; i++)
        if (v->limits[i] >= 0)
            json_object_set_new(limits, vhost_limits[i].name, json_integer(v->limits[i]));
    return limits;
}

bool vhost_limits_list(struct inquiry *q) {
    const mr_vhost_list *list;
    if (mr_vhosts(q->by.client, q->vhost, list_budget_ms(), &list, &q->by.error) != MR_OK)
        return false;
    for (size_t i = 0; i < list->count; i++)
        add_limits(q, "vhost", list->vhosts[i]->name, vhost_limits_json(list->vhosts[i]));
    mr_info_free(list);
    return true;
}

bool vhost_limit_change(struct inquiry *q) {
    for (int i = 0; i < VHOST_LIMITS; i++) {
        mr_vhost v = {.struct_size = sizeof v, .name = q->vhost, .fields = VHOST_SET_LIMIT << i};
        if (strcmp(q->path.parts[2], vhost_limits[i].name) == 0)
            return vhost_exists(q) && read_value(q, INT64_MAX, &v.limits[i]) &&
                   mr_vhost_update(q->by.client, &v, MR_TIMEOUT_DEFAULT, &q->by.error) == MR_OK;
    }
    return inquiry_invalid(
        q, "wrong limit, expected max-connections, max-queues, max-bindings, max-messages or max-bytes");
}

/* ---- users ---- */

json_t *user_limits_json(const mr_user *u) {
    const int64_t most[USER_LIMITS] = {mr_user_limits_of(u)->connections, mr_user_limits_of(u)->channels};
    json_t *limits = json_object();
    for (int i = 0; i < USER_LIMITS; i++)
        if (most[i] >= 0)
            json_object_set_new(limits, user_limit_keys[i], json_integer(most[i]));
    return limits;
}

static void add_user_limits(struct inquiry *q, const mr_user *u) {
    add_limits(q, "user", u->name, user_limits_json(u));
}

bool user_limits_list(struct inquiry *q) {
    return inquiry_each_user(q, q->path.count > 1 ? q->path.parts[1] : NULL, add_user_limits);
}

static void store_limit(struct inquiry *q, const mr_user *u) {
    mr_user_limits limits = *mr_user_limits_of(u);
    bool of_channels = strcmp(q->path.parts[2], user_limit_keys[USER_CHANNELS]) == 0;
    if (!of_channels && strcmp(q->path.parts[2], user_limit_keys[USER_CONNECTIONS]) != 0)
        inquiry_invalid(q, "wrong limit, expected max-connections or max-channels");
    else if (read_value(q, INT32_MAX, of_channels ? &limits.channels : &limits.connections))
        mr_user_store(q->by.client, u, NULL, &limits, MR_TIMEOUT_DEFAULT, &q->by.error);
}

/* Each further attempt means that another request has changed the user. */
bool user_limit_change(struct inquiry *q) {
    do
        inquiry_each_user(q, q->path.parts[1], store_limit);
    while (q->by.error.code == MR_ESTALE && !http_given_up(q->request));
    if (q->by.error.code == MR_ENOTFOUND && strcmp(http_method(q->request), "PUT") == 0) /* as in RabbitMQ */
        q->answer.status = 400;
    return !q->by.error.code;
}
