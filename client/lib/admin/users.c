// SPDX-License-Identifier: Apache-2.0
/*
 * Users (model/users.h). A change replaces one user, and names the version of the table at which that user was
 * read. If the user has changed meanwhile, the change is computed again.
 * The administrator signs it, so that no process that forwards it can forge or alter it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "model/password_hash.h"

#define TEXT_NO_USER "user '%s' not found"

struct shown_user {
    mr_user user;
    mr_access access;
    mr_user_limits limits;
    uint64_t hash_check;
    const char *tag_names;
};

static int user_name_check(const char *name, mr_error *error) {
    return name && user_name_valid(name)
               ? MR_OK
               : error_set(error, MR_EINVALID, "user name '%.128s' is not valid, expected " USER_NAME_EXPECTED,
                           name ? name : "NULL");
}

/* --- reading the table -------------------------------------------------------- */

/* name: the user that is needed; "": all. size may be NULL. Free *out with users_free, also after an error. */
static int table_read(mr_client *c, const char *name, usec_t deadline, struct users *out, Mr__UsersSize *size,
                      mr_error *error) {
    Mr__Response *response = NULL;
    Mr__UserList what = MR__USER_LIST__INIT;
    what.name = (char *)name;
    what.level = RELEASE_LEVEL;
    int code = call_run(c, MR__REQUEST__WHAT_USER_LIST, &what, left_ms(deadline), &response, error);
    if (code != MR_OK)
        return code;
    if (response->what_case == MR__RESPONSE__WHAT_USERS) {
        struct decoder d = decoder_of(response->users.data, response->users.len);
        if (!users_decode(&d, out))
            code = error_set(error, MR_EPROTOCOL, "the list of users is malformed");
    } else {
        code = error_set(error, MR_EPROTOCOL, "the response does not match the request");
    }
    if (response->users_size && response->users_size->never_removed)
        out->removed_at = 0;
    if (size && response->users_size)
        *size = *response->users_size;
    mr__response__free_unpacked(response, NULL);
    return code;
}

int internal_users(mr_client *c, const char *name, int64_t timeout_ms, struct users *table, mr_error *error) {
    usec_t deadline;
    int code = client_wait_start(c, timeout_ms, &deadline, error);
    return code == MR_OK ? table_read(c, name, deadline, table, NULL, error) : code;
}

static int64_t limit_show(struct user_limit limit) {
    return limit.set ? (int64_t)limit.most : -1;
}

static void user_show(struct info *info, const struct user *u, uint64_t version, struct shown_user *out) {
    mr_user_key *keys = info_piece(info, u->keys_count * sizeof *keys);
    mr_user_rule *rules = info_piece(info, u->rules_count * sizeof *rules);
    for (uint32_t i = 0; i < u->keys_count; i++) {
        char text[LOGIN_TEXT_BYTES];
        login_key_text(u->keys[i].key, text);
        keys[i] = (mr_user_key){info_text(info, text), info_text(info, u->keys[i].label), u->keys[i].expires};
    }
    for (uint32_t i = 0; i < u->rules_count; i++)
        rules[i] = (mr_user_rule){u->rules[i].rights, info_text(info, u->rules[i].pattern),
                                  u->rules[i].mailboxes_max, u->rules[i].bytes_max};
    mr_user_permission *permissions = info_piece(info, u->permissions_count * sizeof *permissions);
    for (uint32_t i = 0; i < u->permissions_count; i++) {
        char *const *texts = u->permissions[i].expressions;
        permissions[i] = (mr_user_permission){info_text(info, u->permissions[i].vhost), info_text(info, texts[0]),
                                              info_text(info, texts[1]), info_text(info, texts[2])};
    }
    out->user = (mr_user){sizeof out->user, info_text(info, u->name), u->admin, u->observe, u->keys_count, u->rules_count,
                     keys, rules, version};
    out->access = (mr_access){u->tags, u->permissions_count, permissions};
    out->limits = (mr_user_limits){limit_show(u->limits[USER_CONNECTIONS]), limit_show(u->limits[USER_CHANNELS])};
    out->hash_check = u->hash_check;
    out->tag_names = info_text(info, u->tag_names ? u->tag_names : "");
}

int mr_users(mr_client *c, int64_t timeout_ms, const mr_user_list **list, mr_error *error) {
    struct users table = {0};
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = internal_users(c, "", timeout_ms, &table, error);
    if (code == MR_OK) {
        struct info *info = info_new(NULL, sizeof(mr_user_list));
        struct shown_user **users = info_list(info, table.count, sizeof **users);
        for (size_t i = 0; i < table.count; i++)
            user_show(info, &table.items[i], table.version, users[i]);
        mr_user_list *out = info_public(info);
        *out = (mr_user_list){table.count, (const mr_user *const *)users};
        *list = out;
    }
    users_free(&table);
    return code;
}

int mr_user_show(mr_client *c, const char *name, int64_t timeout_ms, const mr_user **user, mr_error *error) {
    struct users table = {0};
    error_clear(error);
    if (argument_check(user, "user", error) != MR_OK)
        return MR_EINVALID;
    *user = NULL;
    int code = client_check(c, error);
    if (code == MR_OK)
        code = user_name_check(name, error);
    if (code == MR_OK)
        code = internal_users(c, name, timeout_ms, &table, error);
    const struct user *found = code == MR_OK ? users_find(&table, name) : NULL;
    if (found) {
        struct info *info = info_new(NULL, sizeof(struct shown_user));
        user_show(info, found, table.version, info_public(info));
        *user = info_public(info);
    } else if (code == MR_OK) {
        code = error_set(error, MR_ENOTFOUND, TEXT_NO_USER, name);
    }
    users_free(&table);
    return code;
}

const mr_access *mr_user_access(const mr_user *user) {
    return &((const struct shown_user *)user)->access;
}

const mr_user_limits *mr_user_limits_of(const mr_user *user) {
    return &((const struct shown_user *)user)->limits;
}

const char *mr_user_tag_names(const mr_user *user) {
    return ((const struct shown_user *)user)->tag_names;
}

int mr_user_has_hash(const mr_user *user, const char *text) {
    uint64_t check = ((const struct shown_user *)user)->hash_check;
    struct password_hash hash;
    struct user_key key = {0};
    for (size_t i = 0; text && i < user->keys_count; i++) {
        const mr_user_key *k = &user->keys[i];
        if (!password_label_parse(k->label, NULL) || !login_key_parse(k->key, key.key) || !password_hash_parse(text, &hash))
            continue;
        name_copy(key.label, k->label);
        return password_hash_is_known(&hash, &key, check);
    }
    return 0;
}

int mr_users_size(mr_client *c, int64_t timeout_ms, uint64_t *count, uint64_t *bytes, mr_error *error) {
    struct users none = {0};
    Mr__UsersSize size = MR__USERS_SIZE__INIT;
    usec_t deadline;
    error_clear(error);
    if (argument_check(count, "count", error) != MR_OK || argument_check(bytes, "bytes", error) != MR_OK)
        return MR_EINVALID;
    int code = client_wait_start(c, timeout_ms, &deadline, error);
    if (code == MR_OK)
        code = table_read(c, USER_NODE, deadline, &none, &size, error); /* no user has that name */
    users_free(&none);
    *count = size.count;
    *bytes = size.bytes;
    return code;
}

/* --- changing it ---------------------------------------------------------------- */

static void permit(struct user *u, const mr_user_permission *p) {
    user_permit(u, p->vhost ? p->vhost : "",
                (const char *const[]){p->configure ? p->configure : "", p->write ? p->write : "", p->read ? p->read : ""});
}

/* Free *out with user_free, also after an error. */
static int user_from_public(const mr_user *in, const mr_access *access, struct user *out, mr_error *error) {
    struct err_detail detail;
    int code = user_name_check(in->name, error);
    if (code != MR_OK)
        return code;
    if (in->keys_count > USER_KEYS_MAX || in->rules_count > USER_RULES_MAX)
        return error_set(error, MR_EINVALID,
                         "user '%s' has %zu keys and %zu rules, expected at most %d and %d", in->name,
                         in->keys_count, in->rules_count, USER_KEYS_MAX, USER_RULES_MAX);
    name_copy(out->name, in->name);
    out->admin = in->admin;
    out->observe = in->observe;
    out->keys = xcalloc(in->keys_count + 1, sizeof *out->keys);
    out->rules = xcalloc(in->rules_count + 1, sizeof *out->rules);
    for (; code == MR_OK && out->keys_count < in->keys_count; out->keys_count++) {
        const mr_user_key *from = &in->keys[out->keys_count];
        struct user_key *to = &out->keys[out->keys_count];
        to->expires = from->expires;
        if (!from->key || !login_key_parse(from->key, to->key))
            return error_set(error, MR_EINVALID, "key '%.60s' is not valid, expected mrp1_ and 43 characters",
                             from->key ? from->key : "");
        code = from->label && from->label[0] ? name_check("label", from->label, error) : MR_OK;
        name_copy(to->label, from->label ? from->label : "");
    }
    for (; code == MR_OK && out->rules_count < in->rules_count; out->rules_count++) {
        const mr_user_rule *from = &in->rules[out->rules_count];
        struct user_rule *to = &out->rules[out->rules_count];
        to->rights = from->rights <= RIGHTS_ALL ? (uint8_t)from->rights : 0;
        to->mailboxes_max = from->mailboxes_max;
        to->bytes_max = from->bytes_max;
        if (!from->pattern || strlen(from->pattern) > NAME_BYTES_MAX)
            return error_set(error, MR_EINVALID,
                             "pattern '%.128s' is not valid, expected at most %d characters",
                             from->pattern ? from->pattern : "NULL", NAME_BYTES_MAX);
        name_copy(to->pattern, from->pattern);
    }
    out->tags = !access ? 0 : access->tags > USER_TAGS_ALL ? ~0u : (unsigned)access->tags;
    for (size_t i = 0; access && i < access->permissions_count && i <= USER_PERMISSIONS_MAX; i++)
        permit(out, &access->permissions[i]);
    return code == MR_OK && user_check(out, &detail) != ERR_OK ? error_from(error, &detail) : code;
}

static int change_send(mr_client *c, const struct user_change *change, usec_t deadline, mr_error *error) {
    uint8_t key[USER_KEY_BYTES], signature[LOGIN_SIGNATURE_BYTES];
    char author[NAME_BYTES_MAX + 1];
    struct encoder bytes = {0};
    user_change_encode(change, &bytes);
    Mr__UserChange what = MR__USER_CHANGE__INIT;
    what.change = (ProtobufCBinaryData){bytes.size, bytes.data};
    client_lock(c);
    if (session_sign_change(c, &bytes, key, signature)) {
        name_copy(author, session_login_status(c).name);
        what.author = author;
        what.key = (ProtobufCBinaryData){sizeof key, key};
        what.signature = (ProtobufCBinaryData){sizeof signature, signature};
    }
    client_unlock(c);
    int code = call_run(c, MR__REQUEST__WHAT_USER_CHANGE, &what, left_ms(deadline), NULL, error);
    encoder_free(&bytes);
    return code;
}

static bool same(const struct user *a, const struct user *b) {
    struct encoder x = {0}, y = {0};
    user_change_encode(&(struct user_change){.user = *a}, &x);
    user_change_encode(&(struct user_change){.user = *b}, &y);
    bool equal = x.size == y.size && memcmp(x.data, y.data, x.size) == 0;
    encoder_free(&x);
    encoder_free(&y);
    return equal;
}

enum verb {
    CREATE,
    UPDATE, /* if no user has changed since the version */
    STORE,  /* if this user has not */
    PERMIT,
    DELETE
};

struct order {
    enum verb verb;
    const mr_access *access; /* NULL: it stays, as do the next two */
    const mr_user_limits *limits;
    const char *tag_names;
    const mr_user_permission *permission;
    uint64_t version; /* 0: any */
    struct user user; /* has_limits: its limits replace the stored ones */
    bool sets_access; /* its tags and permissions do */
    bool guarded;     /* by user_mistake */
};

static struct user_limit limit_of(int64_t most) {
    return most < 0 || most >= UINT32_MAX ? (struct user_limit){0} : (struct user_limit){true, (uint32_t)most};
}

/* The user as the order would leave it. Free the result. */
static struct user wanted_by(const struct order *o, const struct user *old) {
    struct user u = o->verb == PERMIT && old ? *old : o->user;
    u.has_limits = false;
    if (old && !o->sets_access && (o->verb == UPDATE || o->verb == STORE)) {
        u.tags = old->tags;
        u.permissions = old->permissions;
        u.permissions_count = old->permissions_count;
    }
    if (old && o->verb != DELETE) {
        u.hash_check = old->hash_check;
        u.has_limits = old->has_limits;
        memcpy(u.limits, old->limits, sizeof u.limits);
    }
    char *had_names = old && o->verb != DELETE ? old->tag_names : NULL;
    if (!u.tag_names || (!u.tag_names[0] && !had_names))
        u.tag_names = had_names;
    if (o->user.has_limits) {
        memcpy(u.limits, o->user.limits, sizeof u.limits);
        u.has_limits |= u.limits[USER_CONNECTIONS].set || u.limits[USER_CHANNELS].set;
    }
    return user_copy(&u);
}

static int change_permission(struct user *u, const mr_user_permission *p, bool again, mr_error *error) {
    const char *vhost = p->vhost ? p->vhost : "";
    struct err_detail detail;
    if (p->configure || p->write || p->read)
        permit(u, p);
    else if (!user_revoke(u, vhost) && !again)
        return error_set(error, MR_ENOTFOUND, "user '%.100s' has no permission in virtual host '%.100s'", u->name, vhost);
    return user_check(u, &detail) == ERR_OK ? MR_OK : error_from(error, &detail);
}

/* `again`: an earlier attempt may have been applied. */
static int attempt(mr_client *c, const struct order *o, const struct users *table, bool again, usec_t deadline,
                   mr_error *error) {
    const char *name = o->user.name;
    const struct user *old = users_find(table, name);
    if (!old && o->verb != CREATE)
        return o->verb == DELETE && again ? MR_OK : error_set(error, MR_ENOTFOUND, TEXT_NO_USER, name);
    struct user_change change = {o->version ? o->version : table->version, o->verb == DELETE, wanted_by(o, old)};
    int code = o->permission ? change_permission(&change.user, o->permission, again, error) : MR_OK;
    bool due = code == MR_OK && (!old || change.removed || !same(old, &change.user));
    bool outdated = o->verb == UPDATE && change.version != table->version;
    const struct mistake mistake = due && o->guarded ? user_mistake(&change.user, old) : (struct mistake){0};
    if (due && old && o->verb == CREATE)
        code = error_set(error, MR_EEXISTS, "user '%s' already exists", name);
    else if (due && outdated)
        code = error_set(error, MR_ESTALE, "the users were changed meanwhile: read user '%s' again", name);
    else if (due && !mistake.refuses)
        code = change_send(c, &change, deadline, error);
    if (code == MR_OK)
        code = guard_apply(c, "user", name, mistake, error);
    user_free(&change.user);
    return code;
}

static int order_run(mr_client *c, const struct order *o, int64_t timeout_ms, mr_error *error) {
    struct users table = {0};
    usec_t deadline;
    int code = deadline_of(c, timeout_ms, &deadline, error);
    for (bool again = false; code == MR_OK; again = true) {
        code = table_read(c, o->user.name, deadline, &table, NULL, error);
        if (code == MR_OK)
            code = attempt(c, o, &table, again, deadline, error);
        if (code != MR_ESTALE || (o->version && (again || o->verb == STORE)))
            break;
        code = MR_OK;
    }
    users_free(&table);
    return code;
}

int internal_user_store(mr_client *c, const struct user *user, uint64_t version, int64_t timeout_ms,
                        mr_error *error) {
    const struct order o = {version ? STORE : CREATE, .version = version, .user = *user, .sets_access = true};
    struct err_detail detail;
    if (user_check(user, &detail) != ERR_OK)
        return error_from(error, &detail);
    return order_run(c, &o, timeout_ms, error);
}

static int user_change(mr_client *c, struct order o, const mr_user *user, int64_t timeout_ms, mr_error *error) {
    mr_user in = {0};
    o.user.tag_names = o.tag_names ? xstrdup(o.tag_names) : NULL;
    error_clear(error);
    int code = client_check(c, error);
    if (code == MR_OK)
        code = argument_check(user, "user", error);
    if (code == MR_OK)
        code = options_copy(&in, sizeof in, user, "user", error);
    if (code == MR_OK)
        code = user_from_public(&in, o.access, &o.user, error);
    o.guarded = true;
    o.sets_access = o.access != NULL;
    o.user.has_limits = o.limits != NULL;
    if (o.limits) {
        o.user.limits[USER_CONNECTIONS] = limit_of(o.limits->connections);
        o.user.limits[USER_CHANNELS] = limit_of(o.limits->channels);
    }
    o.version = o.verb == CREATE ? 0 : in.version;
    if (o.verb == STORE && !o.version)
        o.verb = CREATE;
    if (code == MR_OK)
        code = order_run(c, &o, timeout_ms, error);
    user_free(&o.user);
    if (code == MR_OK)
        error_clear(error);
    return code;
}

int mr_user_create(mr_client *c, const mr_user *user, int64_t timeout_ms, mr_error *error) {
    return user_change(c, (struct order){CREATE}, user, timeout_ms, error);
}

int mr_user_update(mr_client *c, const mr_user *user, int64_t timeout_ms, mr_error *error) {
    return user_change(c, (struct order){UPDATE}, user, timeout_ms, error);
}

int mr_user_create_with(mr_client *c, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                        mr_error *error) {
    return user_change(c, (struct order){CREATE, access}, user, timeout_ms, error);
}

int mr_user_update_with(mr_client *c, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                        mr_error *error) {
    return user_change(c, (struct order){UPDATE, access}, user, timeout_ms, error);
}

int mr_user_store(mr_client *c, const mr_user *user, const mr_access *access, const mr_user_limits *limits,
                  int64_t timeout_ms, mr_error *error) {
    return user_change(c, (struct order){STORE, access, limits}, user, timeout_ms, error);
}

int mr_user_store_tagged(mr_client *c, const mr_user *user, const mr_access *access, const mr_user_limits *limits,
                         const char *tag_names, int64_t timeout_ms, mr_error *error) {
    return user_change(c, (struct order){STORE, access, limits, tag_names}, user, timeout_ms, error);
}

int mr_user_permit(mr_client *c, const char *name, const mr_user_permission *permission, int64_t timeout_ms,
                   mr_error *error) {
    if (argument_check(permission, "permission", error) != MR_OK)
        return MR_EINVALID;
    return user_change(c, (struct order){PERMIT, .permission = permission}, &(mr_user){sizeof(mr_user), name},
                       timeout_ms, error);
}

int mr_user_delete(mr_client *c, const char *name, int64_t timeout_ms, mr_error *error) {
    return user_change(c, (struct order){DELETE}, &(mr_user){sizeof(mr_user), name}, timeout_ms, error);
}
