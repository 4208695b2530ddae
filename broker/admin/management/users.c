// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for users and their permissions. No reply has a key or a hash. */
#include <string.h>

#include "admin/management/provisioning.h"
#include "admin/router/router.h"
#include "base/expression.h"
#include "client/json/json.h"
#include "client/lib/proxy/proxy.h"
#include "model/mistakes.h"
#include "model/password.h"

/* Free *out. */
static bool find_user(struct inquiry *q, const char *name, const mr_user **out) {
    *out = NULL;
    if (!user_name_valid(name))
        inquiry_not_found(q);
    else
        mr_user_show(q->by.client, name, MR_TIMEOUT_DEFAULT, out, &q->by.error);
    return *out;
}

bool inquiry_each_user(struct inquiry *q, const char *name,
                       void (*visit)(struct inquiry *q, const mr_user *u)) {
    const mr_user_list *list = NULL;
    const mr_user *named = NULL;
    if (!q->all->logins)
        return !name || inquiry_not_found(q);
    if (!name)
        mr_users(q->by.client, list_budget_ms(), &list, &q->by.error);
    else if (find_user(q, name, &named) && visit)
        visit(q, named);
    for (size_t i = 0; list && i < list->count && visit; i++)
        visit(q, list->users[i]);
    mr_info_free(named);
    mr_info_free(list);
    return !q->by.error.code;
}

/* ---- users ---- */

static json_t *describe(const mr_user *u) {
    uint64_t flags = mr_user_access(u)->tags;
    bool has_password = false;
    for (size_t i = 0; i < u->keys_count; i++)
        has_password |= password_label_parse(u->keys[i].label, NULL);
    json_t *own = json_user(u);
    json_t *json = json_pack("{s:s, s:o, s:o, s:b, s:b, s:O}", "name", u->name, "tags",
                             rabbitmq_tags(u->admin, u->observe, flags, mr_user_tag_names(u)), "limits",
                             user_limits_json(u), "has_password", has_password, "imported",
                             (flags & MR_USER_IMPORTED) != 0, "rules", json_object_get(own, "rules"));
    json_decref(own);
    return json;
}

bool whoami_get(struct inquiry *q) {
    bool logs_in;
    const struct user *u = proxy_user_lock(q->by.client, &logs_in);
    json_t *tags = u ? rabbitmq_tags(u->admin, u->observe, u->tags, u->tag_names ? u->tag_names : "")
                     : rabbitmq_tags(false, true, 0, "");
    proxy_user_unlock(q->by.client);
    q->object = json_pack("{s:o, s:o, s:b}", "name", json_name(q->all->logins ? q->by.user : USER_ANONYMOUS),
                          "tags", tags, "is_internal_user", true);
    return true;
}

/* Some clients cannot read the list without the field password_hash. */
static void add_user(struct inquiry *q, const mr_user *u) {
    json_t *json = describe(u);
    json_object_set_new(json, "password_hash", json_string(""));
    listing_add(q, json);
}

bool users_list(struct inquiry *q) {
    return inquiry_each_user(q, NULL, add_user);
}

/* Tools delete these users, so mailroom's own rights count too. */
static void add_if_without_rights(struct inquiry *q, const mr_user *u) {
    const mr_access *access = mr_user_access(u);
    bool enters_all = (u->admin || u->observe) && !(access->tags & MR_USER_IMPORTED);
    if (!access->permissions_count && !u->rules_count && !enters_all)
        add_user(q, u);
}

bool users_without_permissions(struct inquiry *q) {
    return inquiry_each_user(q, NULL, add_if_without_rights);
}

static void show_user(struct inquiry *q, const mr_user *u) {
    q->object = describe(u);
}

bool user_get(struct inquiry *q) {
    return inquiry_each_user(q, q->path.parts[1], show_user);
}

bool user_put(struct inquiry *q) {
    const char *name = q->path.parts[1];
    if (!user_name_valid(name))
        return inquiry_invalid(q, "wrong user name, expected " USER_NAME_EXPECTED);
    if (!json_object_get(q->input, "tags"))
        return inquiry_invalid(q, "tags are missing, expected a list, which may be empty");
    if (json_string_length(json_object_get(q->input, "password")) &&
        json_string_length(json_object_get(q->input, "password_hash")))
        return inquiry_invalid(q, "expected password or password_hash, not both");
    json_object_set_new(q->input, "name", json_string(name));
    return inquiry_apply(q, "users", json_incref(q->input));
}

static bool check_form(struct inquiry *q, const char *name, bool is_new) {
    const char *password = json_string_value(json_object_get(q->input, "password"));
    const mr_user *user = NULL;
    if (!access_allows(q->by.client, MAY_ADMINISTER, ""))
        error_of(&q->by.error, MR_EDENIED, "only an administrator may do this");
    else if (!user_name_valid(name))
        inquiry_invalid(q, "wrong user name, expected " USER_NAME_EXPECTED);
    else if (password && password_fault(password))
        inquiry_invalid(q, "%s", password_fault(password));
    else if (find_user(q, name, &user) && is_new)
        error_of(&q->by.error, MR_EEXISTS, "user '%s' exists already", name);
    else if (is_new && q->by.error.code == MR_ENOTFOUND)
        q->by.error.code = MR_OK;
    mr_info_free(user);
    return !q->by.error.code;
}

json_t *user_form_store(mr_client *client, json_t *entry, bool is_new, mr_error *error) {
    struct inquiry q = {.by = {.client = client, .user = ""}, .input = entry};
    const char *name = json_string_value(json_object_get(entry, "name"));
    bool done = check_form(&q, name, is_new) && inquiry_apply(&q, "users", json_deep_copy(entry));
    if (done && json_object_get(entry, "password"))
        warning_give(client, "user", name, login_name_mistake(name).text);
    *error = q.by.error;
    return done ? json_pack("{s:s}", "user", name) : NULL;
}

static void delete_user(struct inquiry *q, const mr_user *u) {
    mr_user_delete(q->by.client, u->name, MR_TIMEOUT_DEFAULT, &q->by.error);
}

bool user_remove(struct inquiry *q) {
    q->answer.status = 204;
    return inquiry_each_user(q, q->path.parts[1], delete_user);
}

bool users_remove(struct inquiry *q) {
    json_t *names = json_object_get(q->input, "users"), *name;
    bool valid = json_is_array(names);
    size_t i;
    json_array_foreach(names, i, name) {
        valid = valid && json_is_string(name) && user_name_valid(json_string_value(name));
    }
    if (!valid)
        return inquiry_invalid(q, "wrong users, expected a list of names");
    for (i = 0; i < json_array_size(names) && !q->by.error.code; i++)
        if (mr_user_delete(q->by.client, json_string_value(json_array_get(names, i)), MR_TIMEOUT_DEFAULT,
                           &q->by.error) == MR_ENOTFOUND)
            q->by.error.code = MR_OK;
    q->answer.status = 204;
    return !q->by.error.code;
}

/* ---- permissions ---- */

static json_t *describe_permission(const mr_user *u, const mr_user_permission *p) {
    return json_pack("{s:s, s:s, s:s, s:s, s:s}", "user", u->name, "vhost", p->vhost, "configure",
                     p->configure, "write", p->write, "read", p->read);
}

static const mr_user_permission *permission_in(const mr_user *u, const char *vhost) {
    const mr_access *access = mr_user_access(u);
    for (size_t i = 0; i < access->permissions_count; i++)
        if (strcmp(access->permissions[i].vhost, vhost) == 0)
            return &access->permissions[i];
    return NULL;
}

static void add_permissions(struct inquiry *q, const mr_user *u) {
    const mr_access *access = mr_user_access(u);
    for (size_t i = 0; i < access->permissions_count; i++)
        if (!q->vhost || strcmp(access->permissions[i].vhost, q->vhost) == 0)
            listing_add(q, describe_permission(u, &access->permissions[i]));
}

bool permissions_list(struct inquiry *q) {
    return inquiry_each_user(q, NULL, add_permissions);
}

bool permissions_of_user(struct inquiry *q) {
    return inquiry_each_user(q, q->path.parts[1], add_permissions);
}

bool topic_permissions_of_user(struct inquiry *q) {
    return inquiry_each_user(q, q->path.parts[1], NULL);
}

static void show_permission(struct inquiry *q, const mr_user *u) {
    const mr_user_permission *p = permission_in(u, q->vhost);
    if (p)
        q->object = describe_permission(u, p);
    else
        inquiry_not_found(q);
}

bool permission_get(struct inquiry *q) {
    return inquiry_each_user(q, q->path.parts[2], show_permission);
}

static bool read_expression(struct inquiry *q, const char *key, const char **out) {
    char why[ERR_DETAIL_BYTES] = "it is missing, or no text";
    *out = json_string_value(json_object_get(q->input, key));
    return (*out && expression_check(*out, why, sizeof why)) ||
           inquiry_invalid(q, "wrong %s, expected a regular expression: %s", key, why);
}

bool permission_put(struct inquiry *q) {
    mr_user_permission p = {q->vhost};
    const mr_user *u = NULL;
    if (!inquiry_has_full_host(q))
        return false;
    if (read_expression(q, "configure", &p.configure) && read_expression(q, "write", &p.write) &&
        read_expression(q, "read", &p.read) && vhost_exists(q) && find_user(q, q->path.parts[2], &u)) {
        q->answer.status = permission_in(u, q->vhost) ? 204 : 201;
        mr_user_permit(q->by.client, u->name, &p, MR_TIMEOUT_DEFAULT, &q->by.error);
    }
    mr_info_free(u);
    if (q->by.error.code == MR_ENOTFOUND || q->by.code == AMQP_NOT_FOUND)
        return inquiry_invalid(q, "vhost_or_user_not_found");
    return !q->by.error.code;
}

static void revoke_permission(struct inquiry *q, const mr_user *u) {
    mr_user_permit(q->by.client, u->name, &(mr_user_permission){q->vhost}, MR_TIMEOUT_DEFAULT, &q->by.error);
}

bool permission_remove(struct inquiry *q) {
    q->answer.status = 204;
    return inquiry_each_user(q, q->path.parts[2], revoke_permission);
}
