// SPDX-License-Identifier: Apache-2.0
/* Translates the users and permissions of RabbitMQ's definitions. No right is ever widened. */
#include <ctype.h>
#include <string.h>

#include "base/expression.h"
#include "client/definitions/apply.h"
#include "model/password_hash.h"
#include "model/permissions.h"

struct import {
    struct apply *apply;
    struct document *d;
    const char *vhost; /* of an export of one virtual host */
    json_t *existing;  /* by name: whether the cluster has this user */
    json_t *users;     /* of the new document */
};

#define skip(t, ...) apply_skip((t)->apply, __VA_ARGS__)

static const char *const permit_names[PERMITS] = {"configure", "write", "read"};

static bool name_fits(const char *name) {
    return user_name_valid(name) && strcmp(name, USER_ANONYMOUS) != 0 && strcmp(name, USER_NODE) != 0;
}

static bool exists(struct import *t, const char *name) {
    const mr_user *user;
    mr_error error;
    if (!json_object_get(t->existing, name) && !t->apply->error.code) {
        int code = mr_user_show(t->apply->client, name, MR_TIMEOUT_DEFAULT, &user, &error);
        if (code != MR_OK && code != MR_ENOTFOUND)
            t->apply->error = error;
        json_object_set_new(t->existing, name, json_boolean(code == MR_OK));
        mr_info_free(user);
    }
    return json_is_true(json_object_get(t->existing, name));
}

/* ---- users ---- */

static void read_tag(struct import *t, const char *tag, int size, json_t *out) {
    static const char *const tags[][2] = {{"administrator", "admin"},
                                          {"monitoring", "observe"},
                                          {"management", "management"},
                                          {"policymaker", "management"},
                                          {"impersonator", "impersonate"}};
    size_t i = 0, count = sizeof tags / sizeof *tags;
    while (i < count && (strncmp(tag, tags[i][0], (size_t)size) != 0 || tags[i][0][size]))
        i++;
    if (i == count)
        skip(t, "the tag %.*s, which has no meaning here", size, tag);
    else
        json_object_set_new(out, tags[i][1], json_true());
    if (i < count && strcmp(tags[i][0], "policymaker") == 0)
        skip(t, "the tag policymaker counts as management: only administrators change policies");
}

/* A list, or one text with commas. */
static void read_tags(struct import *t, json_t *user, json_t *out) {
    json_t *tags = document_list(t->d, user, "tags");
    for (size_t i = 0; i < json_array_size(tags); i++)
        for (const char *at = document_scalar(t->d, json_array_get(tags, i), "tags", "");
             *(at += strspn(at, ", ")); at += strcspn(at, ", "))
            read_tag(t, at, (int)strcspn(at, ", "), out);
}

static void read_password(struct import *t, json_t *user, json_t *out) {
    const char *text = document_text(t->d, user, "password", ""),
               *encoded = document_text(t->d, user, "password_hash", "");
    const char *method = document_text(t->d, user, "hashing_algorithm", NULL);
    struct password_hash hash;
    if (text[0] && passwords_fault(text))
        skip(t, "its password: %s", passwords_fault(text));
    else if (text[0])
        json_object_set_new(out, "password", json_string(text));
    else if (!encoded[0])
        skip(t, "it has no password; to let it log in, see 'mailroom user update --password'");
    else if (password_hash_parse(encoded, &hash) && (!method || strcasestr(method, hash.method)))
        json_object_set_new(out, "password-hash", json_string(encoded));
    else
        skip(t, "its password hash is no MD5, SHA-256 or SHA-512 of RabbitMQ; see 'mailroom user update "
                "--password'");
}

static void read_limits(struct import *t, json_t *limits, json_t *out) {
    const char *key;
    json_t *value;
    json_object_foreach(limits, key, value) {
        if (strcmp(key, "max-connections") == 0 || strcmp(key, "max-channels") == 0)
            json_object_set(out, key, value);
        else
            skip(t, "the limit %s, which has no meaning here", key);
    }
}

static void read_user(struct import *t, json_t *user) {
    const char *name = document_text(t->d, user, "name", "");
    bool guest = strcmp(name, "guest") == 0;
    document_place(t->d, "user", name);
    if (!name_fits(name)) {
        skip(t, "%s",
             user_name_valid(name) ? "this name is reserved" : "expected a name of " USER_NAME_EXPECTED);
        return;
    }
    json_t *out = json_pack("{s:b, s:b, s:b, s:b, s:b, s:[]}", "imported", 1, "admin", 0, "observe", 0,
                            "management", 0, "impersonate", 0, "permissions");
    json_object_set_new(t->users, name, out);
    read_tags(t, user, out);
    read_password(t, user, out);
    if (!json_object_get(out, "password") && !json_object_get(out, "password-hash"))
        json_object_set_new(out, "password-hash", json_string("")); /* an earlier password stops working */
    read_limits(t, json_object_get(user, "limits"), out);
    if (strcmp(name, "admin") == 0 && !exists(t, name))
        apply_warn(t->apply, "user admin: the nodes' first administrator usually has this name too; "
                             "they stay two logins, each with its own rights");
    if (guest && !exists(t, name)) { /* the file does not have RabbitMQ's loopback_users */
        json_object_set_new(out, "local", json_true());
        skip(t, "logins from other machines, which RabbitMQ refuses by default; see 'mailroom user update "
                "--no-local'");
    }
}

/* ---- permissions ---- */

/* The list for its user; NULL: there is no such user. */
static json_t *permissions_of(struct import *t, const char *kind, json_t *permission) {
    const char *name = document_text(t->d, permission, "user", "");
    rabbitmq_place(t->d, kind, name, document_text(t->d, permission, "vhost", t->vhost));
    if (!json_object_get(t->users, name) && name_fits(name) && exists(t, name))
        json_object_set_new(t->users, name, json_pack("{s:[]}", "permissions"));
    return json_object_get(json_object_get(t->users, name), "permissions");
}

static void set_expression(struct import *t, json_t *out, const char *key, const char *expression) {
    char why[ERR_DETAIL_BYTES] = "it is too long";
    bool valid =
        strlen(expression) <= USER_EXPRESSION_BYTES_MAX && expression_check(expression, why, sizeof why);
    if (!valid)
        skip(t, "%s: the expression cannot be used, so it allows nothing: %s", key, why);
    json_object_set_new(out, key, json_string(valid ? expression : ""));
}

static void read_permission(struct import *t, json_t *permission) {
    json_t *list = permissions_of(t, "permissions of", permission);
    if (!list) {
        skip(t, "there is no such user");
        return;
    }
    json_t *out = json_pack("{s:s}", "vhost", document_text(t->d, permission, "vhost", t->vhost));
    for (int i = 0; i < PERMITS; i++)
        set_expression(t, out, permit_names[i], document_text(t->d, permission, permit_names[i], ""));
    json_array_append_new(list, out);
}

static void exclude(struct import *t, json_t *permission, const char *key, const char *exchange) {
    const char *old = json_string_value(json_object_get(permission, key));
    char quoted[4 * ROUTE_NAME_BYTES] = "";
    if (expression_match(old, exchange) == EXPRESSION_NO || !old[0])
        return;
    for (size_t i = 0; exchange[i] && i < ROUTE_NAME_BYTES - 1; i++) {
        unsigned char c = (unsigned char)exchange[i];
        snprintf(quoted + strlen(quoted), 5, isalnum(c) ? "%c" : c == '.' ? "\\%c" : "\\x%02x", c);
    }
    json_t *narrow = json_sprintf("^(?!%s$)(?s:.*?)(?:%s)", quoted, old);
    skip(t, "%s on exchange %s, because it is limited to some routing keys", key, exchange);
    set_expression(t, permission, key, json_string_value(narrow));
    json_decref(narrow);
}

/* Here, a right on an exchange holds for all routing keys. */
static void read_topic_permission(struct import *t, json_t *topic) {
    json_t *list = permissions_of(t, "topic permissions of", topic);
    const char *vhost = document_text(t->d, topic, "vhost", t->vhost);
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *permission = json_array_get(list, i);
        for (int k = 1; k < PERMITS && strcmp(document_text(t->d, permission, "vhost", ""), vhost) == 0; k++)
            if (!permission_is_for_all(document_text(t->d, topic, permit_names[k], "")))
                exclude(t, permission, permit_names[k], document_text(t->d, topic, "exchange", ""));
    }
}

/* ---- the file ---- */

static void read_all(struct import *t, const char *key, void (*read)(struct import *t, json_t *item)) {
    json_t *items = document_list(t->d, t->d->root, key);
    for (size_t i = 0; i < json_array_size(items); i++)
        read(t, json_array_get(items, i));
}

static void skip_user(struct import *t, json_t *user) {
    document_place(t->d, "user", document_text(t->d, user, "name", ""));
    skip(t, "users and permissions need a cluster with tls, and the credentials of an administrator");
}

json_t *rabbitmq_users(struct apply *a, const char *vhost) {
    struct import t = {a, a->document, vhost, NULL, json_object()};
    mr_error error = {.code = MR_EDENIED};
    json_t *root = t.d->root;
    uint64_t count, bytes;
    if (a->error.code || (!json_array_size(document_list(t.d, root, "users")) &&
                          !json_array_size(document_list(t.d, root, "permissions"))))
        return t.users;
    if (a->options->logged_in &&
        mr_users_size(a->client, MR_TIMEOUT_DEFAULT, &count, &bytes, &error) == MR_OK) {
        a->imports_users = true;
        t.existing = json_object();
        read_all(&t, "users", read_user);
        read_all(&t, "permissions", read_permission);
        read_all(&t, "topic_permissions", read_topic_permission);
        json_decref(t.existing);
    } else if (error.code == MR_EDENIED) {
        read_all(&t, "users", skip_user);
    } else {
        a->error = error;
    }
    return t.users;
}
