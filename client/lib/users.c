// SPDX-License-Identifier: Apache-2.0
/*
 * Users. The cluster has one table of users, which is always sent as a whole (model/users.h). A change
 * replaces one user and names the table's version that it is based on. If the table has changed
 * meanwhile, the change is computed again. The administrator signs it, so that no process that forwards it
 * can forge or alter it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/admin.h"
#include "model/users.h"

#define TEXT_NO_USER "user '%s' not found"

struct shown_user {
    mr_user user;
    mr_access access;
};

static int user_name_check(const char *name, mr_error *error) {
    return name && user_name_valid(name)
               ? MR_OK
               : error_set(error, MR_EINVALID, "user name '%.128s' is not valid, expected " USER_NAME_EXPECTED,
                           name ? name : "NULL");
}

/* --- reading the table -------------------------------------------------------- */

static int64_t left_ms(usec_t deadline) {
    usec_t left = deadline - clock_now();
    return left > 0 ? left / USEC_MS : 0;
}

/* Free *out with users_free, also after an error. */
static int table_read(mr_client *c, usec_t deadline, struct users *out, mr_error *error) {
    Mr__Response *response = NULL;
    Mr__UserList what = MR__USER_LIST__INIT;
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
    mr__response__free_unpacked(response, NULL);
    return code;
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
}

int mr_users(mr_client *c, int64_t timeout_ms, const mr_user_list **list, mr_error *error) {
    struct users table = {0};
    usec_t deadline;
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = client_check(c, error);
    if (code == MR_OK)
        code = deadline_of(c, timeout_ms, &deadline, error);
    if (code == MR_OK)
        code = table_read(c, deadline, &table, error);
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
    usec_t deadline;
    error_clear(error);
    if (argument_check(user, "user", error) != MR_OK)
        return MR_EINVALID;
    *user = NULL;
    int code = client_check(c, error);
    if (code == MR_OK)
        code = user_name_check(name, error);
    if (code == MR_OK)
        code = deadline_of(c, timeout_ms, &deadline, error);
    if (code == MR_OK)
        code = table_read(c, deadline, &table, error);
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

/* --- changing it ---------------------------------------------------------------- */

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
    for (size_t i = 0; access && i < access->permissions_count && i <= USER_PERMISSIONS_MAX; i++) {
        const mr_user_permission *p = &access->permissions[i];
        user_permit(out, p->vhost ? p->vhost : "",
                    (const char *const[]){p->configure ? p->configure : "", p->write ? p->write : "",
                                          p->read ? p->read : ""});
    }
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
    if (c->credentials.user[0]) {
        login_public(&c->credentials.secret, key);
        login_sign_change(&c->credentials.secret, c->credentials.cluster, bytes.data, bytes.size, signature);
        name_copy(author, c->credentials.user);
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

enum verb { CREATE, UPDATE, DELETE };

/* False: there is nothing to change, and *code is the result. `again`: an earlier attempt may have
 * been applied. */
static bool is_due(enum verb verb, const struct users *table, const struct user_change *change, bool again,
                   int *code, mr_error *error) {
    const struct user *found = users_find(table, change->user.name);
    const char *name = change->user.name;
    if (found ? verb != DELETE && same(found, &change->user) : verb == DELETE && again)
        *code = MR_OK;
    else if (found && verb == CREATE)
        *code = error_set(error, MR_EEXISTS, "user '%s' already exists", name);
    else if (!found && verb != CREATE)
        *code = error_set(error, MR_ENOTFOUND, TEXT_NO_USER, name);
    else if (change->version && change->version != table->version)
        *code = error_set(error, MR_ESTALE, "the users were changed meanwhile: read user '%s' again", name);
    else
        return true;
    return false;
}

/* The result shares their memory. */
static struct user with_newer_fields(struct user u, const struct user *from) {
    u.tags = from->tags;
    u.permissions = from->permissions;
    u.permissions_count = from->permissions_count;
    return u;
}

static int change_run(mr_client *c, enum verb verb, struct user_change given, bool partial, int64_t timeout_ms,
                      mr_error *error) {
    struct user_change *change = &given;
    struct users table = {0};
    uint64_t wanted = change->version;
    usec_t deadline;
    int code = deadline_of(c, timeout_ms, &deadline, error);
    for (bool again = false; code == MR_OK; again = true) {
        code = table_read(c, deadline, &table, error);
        change->version = wanted;
        const struct user *found = users_find(&table, given.user.name);
        if (partial && verb == UPDATE)
            given.user = with_newer_fields(given.user, found ? found : &(struct user){0});
        if (code != MR_OK || !is_due(verb, &table, change, again, &code, error))
            break;
        change->version = table.version;
        code = change_send(c, change, deadline, error);
        if (code != MR_ESTALE)
            break;
        code = MR_OK;
    }
    users_free(&table);
    return code;
}

static int user_change(mr_client *c, enum verb verb, const mr_user *user, const mr_access *access,
                       int64_t timeout_ms, mr_error *error) {
    struct user_change change = {.removed = verb == DELETE};
    mr_user in;
    error_clear(error);
    int code = client_check(c, error);
    if (code == MR_OK)
        code = argument_check(user, "user", error);
    if (code == MR_OK)
        code = options_copy(&in, sizeof in, user, "user", error);
    if (code == MR_OK)
        code = user_from_public(&in, access, &change.user, error);
    change.version = verb == UPDATE && code == MR_OK ? in.version : 0;
    if (code == MR_OK)
        code = change_run(c, verb, change, !access, timeout_ms, error);
    user_free(&change.user);
    if (code == MR_OK)
        error_clear(error);
    return code;
}

int mr_user_create(mr_client *c, const mr_user *user, int64_t timeout_ms, mr_error *error) {
    return user_change(c, CREATE, user, NULL, timeout_ms, error);
}

int mr_user_update(mr_client *c, const mr_user *user, int64_t timeout_ms, mr_error *error) {
    return user_change(c, UPDATE, user, NULL, timeout_ms, error);
}

int mr_user_create_with(mr_client *c, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                        mr_error *error) {
    return user_change(c, CREATE, user, access, timeout_ms, error);
}

int mr_user_update_with(mr_client *c, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                        mr_error *error) {
    return user_change(c, UPDATE, user, access, timeout_ms, error);
}

int mr_user_delete(mr_client *c, const char *name, int64_t timeout_ms, mr_error *error) {
    return user_change(c, DELETE, &(mr_user){.struct_size = sizeof(mr_user), .name = name}, NULL, timeout_ms,
                       error);
}
