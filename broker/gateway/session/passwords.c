// SPDX-License-Identifier: Apache-2.0
/*
 * Logins of users that still have RabbitMQ's password hash (model/password_hash.h). After the first one, the
 * controller is asked to store the login's key instead. Users are replaced one at a time, because each
 * costs the controller some milliseconds.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "gateway/session/private.h"
#include "model/password_hash.h"

#define RETRY_US (100 * USEC_MS)

struct replacement {
    char user[NAME_BYTES_MAX + 1];
    uint8_t key[USER_KEY_BYTES];
    uint8_t salt[PASSWORD_SALT_BYTES]; /* of the key */
    struct password_hash hash;
    UT_hash_handle hh;
};

static void forget(struct passwords *all, struct replacement *r) {
    if (r == all->due) /* a late response must not count for the next one */
        all->request = 0;
    HASH_DEL(all->due, r);
    explicit_bzero(r, sizeof *r);
    free(r);
}

static bool is_due(const struct gateway *g, const struct replacement *r) {
    const struct user_key *digest = password_hash_of(users_find(&g->sessions->users, r->user));
    return digest && password_hash_fits(digest, r->hash.bytes, r->hash.size);
}

static void on_timer(struct loop_timer *timer) {
    struct gateway *g = ENCLOSING(timer, struct sessions, passwords.timer)->gateway;
    struct passwords *all = &g->sessions->passwords;
    while (all->due && !is_due(g, all->due))
        forget(all, all->due);
    struct replacement *r = all->due;
    usec_t until = loop_now(g->loop) + REQUEST_COPY_US;
    if (!r)
        return;
    all->request = gateway_next_number(g);
    if (controller_connected(g))
        SEND(controller_connected(g), request, .request = all->request, .deadline_us = REQUEST_COPY_US,
             .expires = until, .by = r->user, .what_case = MR__REQUEST__WHAT_PASSWORD_REPLACE,
             .password_replace = NEW(password_replace, .user = r->user, .hash = {r->hash.size, r->hash.bytes},
                                     .key = {sizeof r->key, r->key}, .salt = {sizeof r->salt, r->salt}));
    loop_timer_start(g->loop, timer, until);
}

bool passwords_answered(struct gateway *g, const Mr__Response *m) {
    struct passwords *all = &g->sessions->passwords;
    if (!all->due || m->request != all->request)
        return false;
    if (m->code == ERR_DENIED || m->code == ERR_FULL)
        forget(all, all->due);
    loop_timer_start(g->loop, &all->timer, loop_now(g->loop) + (m->code ? RETRY_US : 0));
    return true;
}

void passwords_salt(const struct gateway *g, const char *user, uint8_t salt[PASSWORD_SALT_BYTES]) {
    struct replacement *r;
    HASH_FIND_STR(g->sessions->passwords.due, user, r);
    if (r && is_due(g, r))
        memcpy(salt, r->salt, sizeof r->salt);
    else
        password_salt(&g->sessions->users, user, g->cluster_id, salt);
}

void passwords_check(struct session *s, ProtobufCBinaryData password) {
    struct gateway *g = s->gateway;
    const struct user_key *digest = password_hash_of(users_find(&g->sessions->users, s->user));
    struct passwords *all = &g->sessions->passwords;
    struct replacement *known;
    s->own->has_digest = false;
    if (!digest || !password.len || password.len > PASSWORD_BYTES_MAX)
        return;
    struct replacement *r = xcalloc(1, sizeof *r);
    name_copy(r->user, s->user);
    memcpy(r->key, s->own->key, sizeof r->key);
    if (s->own->has_salt)
        memcpy(r->salt, s->own->salt, sizeof r->salt);
    else
        password_label_parse(digest->label, r->salt);
    password_hash_compute(digest, password.data, password.len, &r->hash);
    s->own->has_digest = is_due(g, r);
    memcpy(s->own->digest, digest->key, USER_KEY_BYTES);
    HASH_FIND_STR(all->due, r->user, known);
    if (s->own->has_digest && known && !is_due(g, known)) { /* from an earlier hash */
        forget(all, known);
        known = NULL;
    }
    if (!s->own->has_digest || known) {
        explicit_bzero(r, sizeof *r);
        free(r);
        return;
    }
    HASH_ADD_STR(all->due, user, r);
    all->timer.fire = on_timer;
    if (all->due == r || !loop_timer_started(&all->timer))
        loop_timer_start(g->loop, &all->timer, loop_now(g->loop));
}

void passwords_users_changed(struct gateway *g) {
    g->sessions->passwords.wanted = false;
    for (size_t i = 0; i < g->sessions->users.count && !g->sessions->passwords.wanted; i++)
        g->sessions->passwords.wanted = password_hash_of(&g->sessions->users.items[i]) != NULL;
}

void passwords_free(struct gateway *g) {
    loop_timer_stop(g->loop, &g->sessions->passwords.timer);
    while (g->sessions->passwords.due)
        forget(&g->sessions->passwords, g->sessions->passwords.due);
}
