// SPDX-License-Identifier: Apache-2.0
/*
 * Who a client is. A HELLO may contain a login: a signature with a user's key. The cluster's users come with
 * the map, the administrators of this node from a file (model/login.h).
 *
 * When users change, all sessions are checked again in the same turn, so session.rights.user always points
 * into the current table.
 *
 * A node that has reached no majority since its start may have missed changes of any age. Its stored users
 * get no rights here; only the admin process learns who they are, so that Prometheus can report the outage.
 * A standby does trust them, because an administrator has to log in there when the active site is gone.
 * During a switch, both sites trust their stored administrators.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "config/address.h"
#include "gateway/gateway_private.h"
#include "model/password_hash.h"

/* ---- logins ---- */

/* No login is required without TLS, or while the cluster is being changed to TLS. */
static bool login_optional(const struct gateway *g) {
    return !g->config->tls_folder[0] || g->config->tls_mode != TLS_REQUIRE;
}

static bool is_own_node(const struct gateway *g, const struct session *s) {
    return g->administrators && strcmp(s->user, USER_NODE) == 0 &&
           (memcmp(s->key, g->node_keys[0], USER_KEY_BYTES) == 0 ||
            memcmp(s->key, g->node_keys[1], USER_KEY_BYTES) == 0);
}

static int64_t wall_seconds(const struct session *s) {
    return loop_wall(s->gateway->loop) / USEC_S;
}

static bool key_valid(const struct session *s, const struct user *u) {
    return !s->has_key || user_has_key(u, s->key, wall_seconds(s)) ||
           (s->has_digest && user_has_key(u, s->digest, wall_seconds(s)));
}

/* The amqp and admin processes have separate sessions for their clients on other machines. */
static bool address_fits(const struct session *s, const struct user *u) {
    bool same_machine = link_role(s->link) || address_is_local(link_peer(s->link));
    bool local = !s->for_remote && ((s->internal && s->has_key) || same_machine);
    return local || user_allows(u, MAY_LOG_IN_REMOTELY, (struct user_object){0}) == ANSWER_YES;
}

bool rights_update(struct session *s) {
    const struct gateway *g = s->gateway;
    const struct user *u = users_find(&g->users, s->user);
    s->rights = (struct rights){0};
    if (s->has_key && login_administrator(g->administrators, s->user, s->key))
        s->rights.user = user_unrestricted;
    else if (s->has_key && is_own_node(g, s))
        s->rights.user = user_observer;
    else if (!u || !key_valid(s, u) || !address_fits(s, u))
        return false;
    else if (g->users_current || s->visit == VISIT_OUTDATED || s->visit == VISIT_ENDING ||
             g->site.role == MR__SITE_ROLE__SITE_STANDS_BY ||
             (g->site.switching && user_allows(u, MAY_ADMINISTER, (struct user_object){0}) == ANSWER_YES))
        s->rights = (struct rights){.user = u, .of_cluster = true};
    else if (s->of_admin)
        s->rights = (struct rights){.stored = u, .of_cluster = true};
    else
        return false;
    s->rights.all = rights_allow(s, MAY_DO_ALL, "");
    return true;
}

static bool signature_valid(const struct session *s, const Mr__Login *l) {
    return user_name_valid(l->user) && l->key.len == USER_KEY_BYTES && s->has_binding &&
           login_verify(l->key.data, s->binding, l->user, l->signature.data, l->signature.len);
}

enum err rights_login(struct session *s, const Mr__Login *login) {
    s->rights = (struct rights){0};
    s->has_key = login != NULL;
    const char *role = link_role(s->link);
    s->internal = role || (s->hello->token && s->hello->token == s->gateway->options.token);
    s->of_admin = role ? strcmp(role, "admin") == 0 : s->internal && strcmp(s->hello->name, "dashboard") == 0;
    s->for_remote = s->hello->for_remote;
    s->user[0] = 0;
    if (!login && login_optional(s->gateway)) {
        s->rights = (struct rights){.user = user_unrestricted, .all = true};
        return ERR_OK;
    }
    if (login && !signature_valid(s, login))
        return ERR_LOGIN;
    snprintf(s->user, sizeof s->user, "%s", login ? login->user : USER_ANONYMOUS);
    if (login)
        memcpy(s->key, login->key.data, USER_KEY_BYTES);
    const struct user_key *digest = login ? passwords_check(s->gateway, login) : NULL;
    s->has_digest = digest != NULL;
    if (digest)
        memcpy(s->digest, digest->key, USER_KEY_BYTES);
    if (rights_update(s))
        return ERR_OK;
    /* This node may not know a new user yet. The admin port serves through an outage, so it cannot wait. */
    bool certain = map_lacks(&s->gateway->map) == ERR_NOT_FOUND || (s->of_admin && s->gateway->users.count);
    return certain ? ERR_LOGIN : ERR_UNAVAILABLE;
}

void rights_tell(struct session *s) {
    const struct rights *r = &s->rights;
    const struct user *u = r->stored ? r->stored : r->user;
    struct user_change told = {.user = *u};
    uint64_t digest = r->of_cluster ? u->digest + (r->stored != NULL) : 1u + r->all;
    struct encoder e = {0};
    if (!s->user[0] || link_level(s->link) < LEVEL_SAFETY || digest == s->rights_told)
        return;
    s->rights_told = digest;
    if (!r->of_cluster)
        name_copy(told.user.name, "user"); /* USER_NODE would not be decoded */
    told.user.keys_count = 0;
    told.user.has_limits = false;
    told.user.hash_check = 0;
    if (link_level(s->link) < LEVEL_TENANTS)
        told.user.tag_names = NULL;
    user_change_encode(&told, &e);
    SEND(s->link, rights, .user = {e.size, e.data}, .stored = r->stored != NULL, .of_node = !r->of_cluster);
    encoder_free(&e);
}

/* ---- changes of users ---- */

/* An import has put a hash with the same salt in place of the session's key. It may be the same password. */
static bool may_prove_again(const struct session *s) {
    const struct user_key *digest = password_hash_of(users_find(&s->gateway->users, s->user));
    uint8_t salt[PASSWORD_SALT_BYTES];
    return s->internal && digest && password_label_parse(digest->label, salt) &&
           memcmp(salt, s->salt, sizeof salt) == 0;
}

static void end_invalid_login(struct session *s) {
    s->rights = (struct rights){0};
    if (!link_is_open(s->link))
        return;
    controller_confirm_own_change(s);
    if (may_prove_again(s)) {
        session_end(s, ERR_CLOSED, "the password has to be checked again");
        return;
    }
    log_event(LOG_WARN, EVENT_USER_EXPELLED, s->user,
              "closed the connection of user '%s' from %s: the user or the key was removed, or has expired",
              s->user, link_peer(s->link));
    counters_add(COUNTER_sessions_refused, 1);
    session_end(s, ERR_LOGIN, "the user or the key was removed, or has expired");
}

/* changed: the only user that has changed; NULL: any. */
static void recheck_sessions(struct gateway *g, const char *changed) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions, s, tmp) {
        if (!s->greeted || !s->user[0])
            continue;
        if (changed && strcmp(s->user, changed) != 0 && !s->rights.stored) {
            if (s->rights.of_cluster) /* its place in the table may be another */
                s->rights.user = users_find(&g->users, s->user);
        } else if (rights_update(s)) {
            rights_tell(s);
            consume_check_rights(s);
        } else {
            end_invalid_login(s);
        }
    }
}

static void on_rights_due(struct loop_timer *timer) {
    struct gateway *g = (struct gateway *)((char *)timer - offsetof(struct gateway, rights_timer));
    for (struct session *s = g->sessions; s; s = s->hh.next) {
        if (!s->rights_due)
            continue;
        s->rights_due = false;
        consume_check_rights(s);
        routes_retry(s);
    }
}

void rights_check_later(struct session *s) {
    struct gateway *g = s->gateway;
    s->rights_due = true;
    g->rights_timer.fire = on_rights_due;
    if (!loop_timer_started(&g->rights_timer))
        loop_timer_start(g->loop, &g->rights_timer, loop_now(g->loop) + GATEWAY_TICK_US);
}

void rights_scan(struct session *s) {
    const struct user *u = s->rights.stored ? s->rights.stored : s->rights.user;
    if (s->rights.of_cluster && !key_valid(s, u))
        end_invalid_login(s);
}

void rights_set_users(struct gateway *g, const void *table, size_t size) {
    struct decoder d = decoder_of(table, size);
    struct users users = {0};
    if (!users_decode(&d, &users)) {
        log_error("cluster map: the table of users is malformed, the previous one stays in use");
        return;
    }
    users_free(&g->users);
    g->users = users;
    passwords_users_changed(g);
    recheck_sessions(g, NULL);
}

void rights_change_user(struct gateway *g, const void *bytes, size_t size) {
    struct user_change change;
    if (!user_change_decode(bytes, size, &change)) {
        log_error("cluster map: the change of a user is malformed");
        return;
    }
    if (change.version >= g->users.version) { /* a restarted controller repeats changes */
        bool had_hash = password_hash_of(users_find(&g->users, change.user.name));
        users_put(&g->users, &change);
        if (password_hash_of(&change.user))
            g->passwords.wanted = true;
        else if (had_hash)
            passwords_users_changed(g);
        recheck_sessions(g, change.user.name);
    }
    user_free(&change.user);
}

void rights_users_current(struct gateway *g) {
    g->users_current = true;
    recheck_sessions(g, NULL);
}

void gateway_keys(struct gateway *g, const struct key_texts *texts) {
    struct login_secret secret;
    bool first = !g->administrators;
    free(g->administrators);
    g->administrators = xstrdup(texts->administrators);
    login_secret_derive(texts->key, &secret);
    memcpy(g->node_keys[1], g->node_keys[0], USER_KEY_BYTES);
    login_public(&secret, g->node_keys[0]);
    login_secret_wipe(&secret);
    if (first)
        memcpy(g->node_keys[1], g->node_keys[0], USER_KEY_BYTES);
    recheck_sessions(g, NULL);
}
