// SPDX-License-Identifier: Apache-2.0
#include "client/json/json.h"

static json_t *json_user_limit(int64_t most) {
    return most < 0 ? json_null() : json_integer(most);
}

json_t *json_user(const mr_user *u) {
    json_t *keys = json_array(), *rules = json_array();
    for (size_t i = 0; i < u->keys_count; i++) {
        const mr_user_key *k = &u->keys[i];
        json_array_append_new(keys, json_pack("{s:s, s:s, s:o}", "label", k->label, "key", k->key, "expires",
                                              json_time(k->expires * 1000000)));
    }
    for (size_t i = 0; i < u->rules_count; i++) {
        const mr_user_rule *r = &u->rules[i];
        json_array_append_new(rules,
                              json_pack("{s:s, s:b, s:b, s:b, s:I, s:I}", "pattern", r->pattern, "publish",
                                        (r->rights & MR_RIGHT_PUBLISH) != 0, "consume",
                                        (r->rights & MR_RIGHT_CONSUME) != 0, "manage",
                                        (r->rights & MR_RIGHT_MANAGE) != 0, "max_mailboxes",
                                        (json_int_t)r->mailboxes_max, "max_bytes", (json_int_t)r->bytes_max));
    }
    json_t *permissions = json_array();
    const mr_access *a = mr_user_access(u);
    int tags = (int)a->tags;
    for (size_t i = 0; i < a->permissions_count; i++) {
        const mr_user_permission *p = &a->permissions[i];
        json_array_append_new(permissions, json_pack("{s:s, s:s, s:s, s:s}", "vhost", p->vhost, "configure",
                                                     p->configure, "write", p->write, "read", p->read));
    }
    return json_pack("{s:s, s:b, s:b, s:o, s:o, s:o, s:b, s:b, s:b, s:b, s:o, s:o}", "name", u->name, "admin", u->admin,
                     "observe", u->observe, "rules", rules, "keys", keys, "permissions", permissions, "imported",
                     tags & MR_USER_IMPORTED, "management", tags & MR_USER_MANAGEMENT, "impersonate",
                     tags & MR_USER_IMPERSONATE, "local", tags & MR_USER_LOCAL, "max_connections",
                     json_user_limit(mr_user_limits_of(u)->connections), "max_channels",
                     json_user_limit(mr_user_limits_of(u)->channels));
}

json_t *json_users(const mr_user_list *list) {
    json_t *all = json_array();
    for (size_t i = 0; i < list->count; i++)
        json_array_append_new(all, json_user(list->users[i]));
    return json_pack("{s:o}", "users", all);
}
