// SPDX-License-Identifier: Apache-2.0
/* Users. A user that exists keeps the keys, rules and permissions that the file does not name. */
#include <stdlib.h>
#include <string.h>

#include "base/expression.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "client/definitions/apply.h"
#include "model/password.h"

static const char *const rights[] = {"publish", "consume", "manage", NULL};                 /* by bit */
static const char *const tags[] = {"imported", "management", "impersonate", "local", NULL}; /* likewise */

const char *const user_limit_keys[USER_LIMITS] = {"max-connections", "max-channels"};

/* ---- export ---- */

static json_t *rule_export(const mr_user_rule *r) {
    json_t *words = json_array();
    char size[32];
    for (size_t i = 0; rights[i]; i++)
        if (r->rights >> i & 1)
            json_array_append_new(words, json_string(rights[i]));
    return json_pack("{s:s, s:o, s:o*, s:s*}", "pattern", r->pattern, "rights", words, "max-mailboxes",
                     r->mailboxes_max ? json_integer(r->mailboxes_max) : NULL, "max-bytes",
                     r->bytes_max ? size_format(r->bytes_max, size) : NULL);
}

static json_t *user_export(const mr_user *u, const mr_access *a, const mr_user_limits *limits,
                           const char *tag_names) {
    const int64_t most[USER_LIMITS] = {limits->connections, limits->channels};
    json_t *rules = json_array(), *keys = json_array();
    for (size_t i = 0; i < u->rules_count; i++)
        json_array_append_new(rules, rule_export(&u->rules[i]));
    for (size_t i = 0; i < u->keys_count; i++) {
        const mr_user_key *k = &u->keys[i];
        json_array_append_new(keys, json_pack("{s:s, s:s*, s:o*}", "key", k->key, "label",
                                              k->label[0] ? k->label : NULL, "expires",
                                              k->expires ? json_time(k->expires * USEC_S) : NULL));
    }
    json_t *out = json_pack("{s:b, s:b, s:o, s:o}", "admin", u->admin, "observe", u->observe, "rules", rules,
                            "keys", keys);
    for (size_t i = 0; tags[i]; i++)
        if (a->tags >> i & 1)
            json_object_set_new(out, tags[i], json_true());
    for (int i = 0; i < USER_LIMITS; i++)
        if (most[i] >= 0)
            json_object_set_new(out, user_limit_keys[i], json_integer(most[i]));
    if (tag_names[0])
        json_object_set_new(out, "tag-names", json_string(tag_names));
    if (a->permissions_count)
        json_object_set_new(out, "permissions", json_array());
    for (size_t i = 0; i < a->permissions_count; i++) {
        const mr_user_permission *p = &a->permissions[i];
        json_array_append_new(json_object_get(out, "permissions"),
                              json_pack("{s:s, s:s, s:s, s:s}", "vhost", p->vhost, "configure", p->configure,
                                        "write", p->write, "read", p->read));
    }
    return out;
}

json_t *users_export(mr_client *client, mr_error *error) {
    const mr_user_list *list = NULL;
    json_t *all = json_object();
    mr_users(client, MR_TIMEOUT_DEFAULT, &list, error);
    for (size_t i = 0; list && i < list->count; i++)
        json_object_set_new(all, list->users[i]->name,
                            user_export(list->users[i], mr_user_access(list->users[i]),
                                        mr_user_limits_of(list->users[i]),
                                        mr_user_tag_names(list->users[i])));
    mr_info_free(list);
    return all;
}

/* ---- apply ---- */

static mr_user_rule rule_read(struct document *d, json_t *rule) {
    mr_user_rule r = {.pattern = document_text(d, rule, "pattern", "")};
    json_t *words = document_list(d, rule, "rights");
    uint64_t count = 0;
    bool known = json_array_size(words);
    document_keys(d, rule, (const char *const[]){"pattern", "rights", "max-mailboxes", "max-bytes", NULL});
    for (size_t i = 0; known && i < json_array_size(words); i++) {
        int bit = choice_parse(document_scalar(d, json_array_get(words, i), "rights", ""), rights);
        known = bit >= 0;
        r.rights |= known ? 1U << bit : 0;
    }
    if (!known)
        document_invalid(d, rule, "rights", "some of [publish, consume, manage]");
    if (!r.pattern[0] || strlen(r.pattern) > NAME_BYTES_MAX)
        document_invalid(d, rule, "pattern", "a name in which * stands for any characters");
    if (!number_parse(document_text(d, rule, "max-mailboxes", "0"), &count) || count > UINT32_MAX)
        document_invalid(d, rule, "max-mailboxes", "a number");
    if (!size_parse(document_text(d, rule, "max-bytes", "0"), &r.bytes_max))
        document_invalid(d, rule, "max-bytes", SIZE_EXPECTED);
    r.mailboxes_max = (uint32_t)count;
    return r;
}

static mr_user_key key_read(struct document *d, json_t *key) {
    mr_user_key k = {document_text(d, key, "key", ""), document_text(d, key, "label", "")};
    uint8_t bytes[USER_KEY_BYTES];
    usec_t expires = 0;
    document_keys(d, key, (const char *const[]){"key", "label", "expires", NULL});
    if (!login_key_parse(k.key, bytes)) /* not shown: it may be a secret */
        document_error(d, key, "key: expected a public key, mrp1_...");
    if (k.label[0] && !name_valid(k.label))
        document_invalid(d, key, "label", "a name");
    if (document_get(key, "expires") && !instant_parse(document_text(d, key, "expires", ""), &expires))
        document_invalid(d, key, "expires", INSTANT_EXPECTED);
    k.expires = expires / USEC_S;
    return k;
}

static void permission_read(struct document *d, json_t *permission, struct user *into) {
    static const char *const keys[] = {"configure", "write", "read", "vhost", NULL};
    const char *expressions[PERMITS];
    char why[ERR_DETAIL_BYTES];
    document_keys(d, permission, keys);
    for (int i = 0; i < PERMITS; i++)
        if (!expression_check(expressions[i] = document_text(d, permission, keys[i], ""), why, sizeof why))
            document_error(d, permission, "%s: expected a regular expression: %s", keys[i], why);
    user_permit(into, document_text(d, permission, "vhost", "/"), expressions);
}

static void permit_all(struct user *all, const mr_access *has) {
    for (size_t i = 0; i < has->permissions_count; i++) {
        const mr_user_permission *p = &has->permissions[i];
        user_permit(all, p->vhost, (const char *const[]){p->configure, p->write, p->read});
    }
}

/* Those of the cluster and of the file, in the cluster's order. The result points into *all; free both. */
static mr_user_permission *permissions_read(struct document *d, json_t *user, const mr_access *has,
                                            struct user *all) {
    json_t *list = document_list(d, user, "permissions");
    permit_all(all, has);
    for (size_t i = 0; i < json_array_size(list) && all->permissions_count <= USER_PERMISSIONS_MAX; i++)
        permission_read(d, json_array_get(list, i), all);
    mr_user_permission *out = xcalloc(all->permissions_count + 1, sizeof *out);
    for (uint32_t i = 0; i < all->permissions_count; i++) {
        const struct user_permission *p = &all->permissions[i];
        out[i] = (mr_user_permission){p->vhost, p->expressions[0], p->expressions[1], p->expressions[2]};
    }
    return out;
}

struct size {
    uint64_t count, bytes;
};

struct wanted_user { /* with room for those of the file and of the cluster */
    mr_user user;
    mr_user_rule rules[2 * USER_RULES_MAX + 1];
    mr_user_key keys[2 * USER_KEYS_MAX + 2];
    mr_access access;
    mr_user_limits limits;
    const char *tag_names;
    bool without_password;
    struct user permitted; /* has only the permissions */
};

static void keep_others(struct wanted_user *w, const mr_user *has) {
    size_t rules = w->user.rules_count, keys = w->user.keys_count;
    for (size_t i = 0; i < has->rules_count; i++) {
        size_t k = 0;
        while (k < rules && strcmp(w->rules[k].pattern, has->rules[i].pattern) != 0)
            k++;
        if (k == rules)
            w->rules[w->user.rules_count++] = has->rules[i];
    }
    for (size_t i = 0; i < has->keys_count; i++) {
        size_t k = 0;
        bool password = password_label_parse(has->keys[i].label, NULL); /* a user has one */
        while (k < keys && strcmp(w->keys[k].key, has->keys[i].key) != 0 &&
               !(password && password_label_parse(w->keys[k].label, NULL)))
            k++;
        if (k == keys && !(password && w->without_password))
            w->keys[w->user.keys_count++] = has->keys[i];
    }
}

/* Returns what the user counts against USERS_BYTES_MAX. */
static size_t check_user(struct document *d, json_t *source, const mr_user *in, const mr_access *access,
                         const char *tag_names) {
    struct err_detail detail;
    if (in->rules_count > USER_RULES_MAX || in->keys_count > USER_KEYS_MAX) {
        document_error(d, source, "expected at most %d rules and %d keys", USER_RULES_MAX, USER_KEYS_MAX);
        return 0;
    }
    struct user u = {.tags = (unsigned)access->tags,
                     .tag_names = xstrdup(tag_names),
                     .keys = xcalloc(in->keys_count + 1, sizeof *u.keys),
                     .rules = xcalloc(in->rules_count + 1, sizeof *u.rules)};
    permit_all(&u, access);
    name_copy(u.name, in->name);
    for (const mr_user_rule *r = in->rules; u.rules_count < in->rules_count; r++) {
        u.rules[u.rules_count] = (struct user_rule){(uint8_t)r->rights, "", r->mailboxes_max, r->bytes_max};
        name_copy(u.rules[u.rules_count++].pattern, r->pattern);
    }
    for (const mr_user_key *k = in->keys; u.keys_count < in->keys_count; k++) {
        u.keys[u.keys_count].expires = k->expires;
        login_key_parse(k->key, u.keys[u.keys_count].key);
        name_copy(u.keys[u.keys_count++].label, k->label);
    }
    if (user_check(&u, &detail) != ERR_OK)
        document_error(d, source, "%s", detail.text);
    size_t bytes = user_bytes(&u);
    user_free(&u);
    return bytes;
}

static int by_key(const void *a, const void *b) {
    return strcmp(((const mr_user_key *)a)->key, ((const mr_user_key *)b)->key);
}

static json_t *export_sorted(mr_user u, const mr_access *access, const mr_user_limits *limits,
                             const char *tag_names) {
    mr_user_key keys[USER_KEYS_MAX];
    for (size_t i = 0; i < u.keys_count; i++)
        keys[i] = u.keys[i];
    qsort(keys, u.keys_count, sizeof *keys, by_key);
    u.keys = keys;
    return user_export(&u, access, limits, tag_names);
}

static bool users_equal(const mr_user *a, const struct wanted_user *b) {
    json_t *first = export_sorted(*a, mr_user_access(a), mr_user_limits_of(a), mr_user_tag_names(a));
    json_t *second = export_sorted(b->user, &b->access, &b->limits, b->tag_names);
    bool equal = json_equal(first, second);
    json_decref(first);
    json_decref(second);
    return equal;
}

static void user_store(struct apply *a, const struct wanted_user *w) {
    int code = mr_user_store_tagged(a->client, &w->user, &w->access, &w->limits, w->tag_names,
                                    MR_TIMEOUT_DEFAULT, &a->error);
    if (code == MR_EVERSION && a->imports_users && !a->options->exact &&
        mr_user_store(a->client, &w->user, &w->access, NULL, MR_TIMEOUT_DEFAULT, &a->error) == MR_OK)
        apply_skip(a, "its limits on connections and channels: " TEXT_UNFINISHED);
}

static void user_write(struct apply *a, json_t *source, const struct wanted_user *w, bool exists) {
    if (a->writes)
        user_store(a, w);
    else if (!a->options->logged_in)
        document_error(a->document, source,
                       "only an administrator can change users: use a cluster with tls, and --credentials");
    apply_note(a, exists ? "update" : "create", "%s", "");
}

static int64_t limit_read(struct document *d, json_t *user, const char *key, int64_t most) {
    const char *text = document_text(d, user, key, NULL);
    if (text && strcmp(text, "none") == 0)
        return -1;
    if (text && (!integer_parse(text, &most) || most > INT32_MAX))
        document_invalid(d, user, key, "a number up to 2147483647, or none");
    return most;
}

/* has: NULL if it does not exist. size: of all users; it follows the change. */
static void user_apply(struct apply *a, const char *name, json_t *user, const mr_user *has,
                       struct size *size) {
    struct document *d = a->document;
    size_t errors = d->errors_count;
    document_place(d, "user", name);
    document_keys(d, user,
                  (const char *const[]){"rules", "keys", "admin", "observe", "name", "permissions",
                                        "password", "password-hash", "imported", "management", "impersonate",
                                        "local", "max-connections", "max-channels", "tag-names", NULL});
    json_t *rules = document_list(d, user, "rules"), *keys = document_list(d, user, "keys");
    struct wanted_user w = {.user = {.struct_size = sizeof w.user,
                                     .name = name,
                                     .admin = document_flag(d, user, "admin", has && has->admin),
                                     .observe = document_flag(d, user, "observe", has && has->observe),
                                     .keys = w.keys,
                                     .rules = w.rules}};
    for (size_t i = 0; i < json_array_size(rules) && i <= USER_RULES_MAX; i++)
        w.rules[w.user.rules_count++] = rule_read(d, json_array_get(rules, i));
    for (size_t i = 0; i < json_array_size(keys) && i <= USER_KEYS_MAX; i++)
        w.keys[w.user.keys_count++] = key_read(d, json_array_get(keys, i));
    for (size_t i = 0; i < w.user.rules_count && !a->writes; i++)
        if (strncmp(w.rules[i].pattern, ".*", 2) == 0)
            apply_warn(a, "user %s: '.*' is no regular expression; '*' matches all names", name);
    w.user.keys_count += passwords_read(a, name, user, has, &w.keys[w.user.keys_count]);
    const mr_access had = has ? *mr_user_access(has) : (mr_access){0};
    for (size_t i = 0; tags[i]; i++)
        w.access.tags |= (unsigned)document_flag(d, user, tags[i], had.tags >> i & 1) << i;
    mr_user_permission *permissions = permissions_read(d, user, &had, &w.permitted);
    w.access.permissions = permissions;
    w.access.permissions_count = w.permitted.permissions_count;
    w.limits = has ? *mr_user_limits_of(has) : (mr_user_limits){-1, -1};
    w.limits.connections = limit_read(d, user, user_limit_keys[USER_CONNECTIONS], w.limits.connections);
    w.limits.channels = limit_read(d, user, user_limit_keys[USER_CHANNELS], w.limits.channels);
    const char *had_names = has ? mr_user_tag_names(has) : "";
    w.tag_names = document_text(d, user, "tag-names", had_names);
    w.without_password = !document_text(d, user, "password-hash", "absent")[0];
    w.user.version = has ? has->version : 0;
    if (has)
        keep_others(&w, has);
    if (d->errors_count == errors)
        size->bytes += check_user(d, user, &w.user, &w.access, w.tag_names) -
                       (has ? check_user(d, user, has, &had, had_names) : 0);
    size->count += !has;
    if (d->errors_count == errors && !(has && users_equal(has, &w)))
        user_write(a, user, &w, has != NULL);
    free(permissions);
    user_free(&w.permitted);
}

static int by_name(const void *name, const void *item) {
    return strcmp(name, (*(const mr_user *const *)item)->name);
}

static bool was_overtaken(const struct apply *a) {
    return a->error.code == MR_ESTALE || a->error.code == MR_EEXISTS || a->error.code == MR_ENOTFOUND;
}

/* list may be NULL. Each further attempt means that another client has changed this user. */
static void user_read_and_apply(struct apply *a, const char *name, json_t *user, const mr_user_list *list,
                                struct size *size) {
    enum { ATTEMPTS = 1000 };
    if (list || !user_name_valid(name)) {
        const mr_user *const *found =
            list ? bsearch(name, list->users, list->count, sizeof(void *), by_name) : NULL;
        user_apply(a, name, user, found ? *found : NULL, size);
        if (!was_overtaken(a))
            return;
    }
    for (int i = 0; i == 0 || (i < ATTEMPTS && was_overtaken(a)); i++) {
        const mr_user *has;
        if (mr_user_show(a->client, name, MR_TIMEOUT_DEFAULT, &has, &a->error) == MR_ENOTFOUND)
            a->error = (mr_error){0};
        if (!a->error.code)
            user_apply(a, name, user, has, size);
        mr_info_free(has);
    }
}

void users_apply(struct apply *a, json_t *users) {
    enum { LISTED_PER_USER = 32 }; /* reading one user costs about as much as so many in a list */
    const mr_user_list *list = NULL;
    struct size size;
    const char *name;
    json_t *user;
    if (a->error.code || !json_object_size(users))
        return;
    document_place(a->document, "the", "users");
    if (mr_users_size(a->client, MR_TIMEOUT_DEFAULT, &size.count, &size.bytes, &a->error) == MR_OK &&
        size.count <= json_object_size(users) * LISTED_PER_USER)
        mr_users(a->client, MR_TIMEOUT_DEFAULT, &list, &a->error);
    bool too_many = json_object_size(users) > USERS_MAX;
    json_object_foreach(users, name, user) {
        if (too_many)
            size.count += !list || !bsearch(name, list->users, list->count, sizeof(void *), by_name);
        else if (!a->error.code)
            user_read_and_apply(a, name, user, list, &size);
    }
    mr_info_free(list);
    if (a->writes || a->error.code)
        return;
    document_place(a->document, "the", "users");
    document_check_total(a->document, "users", size.count, USERS_MAX);
    document_check_total(a->document, "bytes of keys and rights", size.bytes, USERS_BYTES_MAX);
}
