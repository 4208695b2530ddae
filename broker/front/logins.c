// SPDX-License-Identifier: Apache-2.0
#include "front/logins.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <utlist.h>

#include "config/address.h"
#include "base/log.h"
#include "base/password.h"
#include "base/xalloc.h"
#include "front/keyfile.h"

struct login {
    char user[NAME_BYTES_MAX + 1], secret[PASSWORD_BYTES_MAX + 1];
    struct keyfile credentials;
    mr_client *client;
    int64_t until_ms; /* time of the next check */
    unsigned uses;    /* calls in progress */
};

struct waiting {
    logins_checked checked;
    void *ctx;
    struct waiting *next;
};

/* A thread that checks a user with the gateway. */
struct check {
    struct logins *logins;
    struct login *login;
    struct config_address peer; /* the first client that waits */
    struct waiting *waiting;
    struct check *next;
};

struct logins {
    struct logins_options o;
    pthread_mutex_t lock; /* protects the fields below */
    char *authorities;
    struct login **items; /* o.users_max; NULL: unused */
    struct check *checks;
};

static int64_t now_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

struct logins *logins_new(const struct logins_options *options) {
    struct logins *l = xcalloc(1, sizeof *l);
    l->o = *options;
    l->o.server = xstrdup(options->server);
    l->o.cluster = xstrdup(options->cluster);
    l->o.name = xstrdup(options->name);
    l->o.port = xstrdup(options->port);
    l->items = xcalloc(options->users_max, sizeof(struct login *));
    pthread_mutex_init(&l->lock, NULL);
    return l;
}

void logins_trust(struct logins *l, const char *authorities) {
    pthread_mutex_lock(&l->lock);
    free(l->authorities);
    l->authorities = xstrdup(authorities);
    for (size_t i = 0; i < l->o.users_max; i++)
        if (l->items[i])
            l->items[i]->until_ms = 0;
    pthread_mutex_unlock(&l->lock);
}

/* ---- the table; call these with the lock ---- */

static bool is_of(const struct login *login, const char *user, const char *secret) {
    size_t size = strnlen(secret, PASSWORD_BYTES_MAX) + 1;
    return strcmp(login->user, user) == 0 && sodium_memcmp(login->secret, secret, size) == 0;
}

/* The user's newest connection; NULL: none. */
static struct login *find(const struct logins *l, const char *user, const char *secret) {
    struct login *found = NULL;
    for (size_t i = 0; i < l->o.users_max; i++)
        if (l->items[i] && is_of(l->items[i], user, secret) &&
            (!found || l->items[i]->until_ms > found->until_ms))
            found = l->items[i];
    return found;
}

/* An unused place, or that of the idle connection that expires first; NULL: all are in use. */
static struct login **find_place(struct logins *l) {
    struct login **first = NULL;
    for (struct login **at = l->items; at < l->items + l->o.users_max; at++) {
        if (!*at)
            return at;
        if ((*at)->uses == 0 && (!first || (*at)->until_ms < (*first)->until_ms))
            first = at;
    }
    return first;
}

/* Call it without the lock; NULL is allowed. */
static void login_free(struct login *login) {
    if (!login)
        return;
    mr_client_close(login->client, 0, NULL);
    keyfile_close(&login->credentials);
    explicit_bzero(login->secret, sizeof login->secret);
    free(login);
}

/* ---- checks ---- */

/* Connect as the user. */
static int ask_gateway(struct logins *l, struct login *login, mr_error *error) {
    const mr_cluster_info *info;
    pthread_mutex_lock(&l->lock);
    bool written =
        keyfile_open(&login->credentials) &&
        keyfile_write(&login->credentials, l->o.cluster, login->user, login->secret, l->authorities);
    pthread_mutex_unlock(&l->lock);
    if (!written) {
        *error =
            (mr_error){.code = MR_EIO, .advice = MR_RETRYABLE, .text = "cannot store credentials in memory"};
        return error->code;
    }
    mr_client_options options = {.struct_size = sizeof options,
                                 .servers = l->o.server,
                                 .name = l->o.name,
                                 .credentials = login->credentials.path};
    int code = mr_client_open(&options, &login->client, error);
    if (code == MR_OK)
        code = mr_client_wait(login->client, LOGINS_CHECK_MS, error);
    if (code == MR_OK && l->o.observers_only) {
        code = mr_cluster_status(login->client, LOGINS_CHECK_MS, &info, error);
        mr_info_free(code == MR_OK ? info : NULL);
    }
    return code;
}

/* With the client's address: the gateway only sees this process. */
static void log_refusal(const struct logins *l, const char *user, const char *peer) {
    struct config_address address = {0};
    address_parse(peer, &address);
    log_event(LOG_WARN, EVENT_LOGIN_REFUSED, address.host,
              "refused %s at the %s port: unknown user or wrong credentials of user '%.128s'", peer, l->o.port,
              user);
}

static void *run_check(void *check) {
    struct check *c = check;
    struct logins *l = c->logins;
    struct login *closed = c->login;
    struct waiting *w, *tmp;
    mr_error error = {0};
    int code = ask_gateway(l, c->login, &error);
    if (code == MR_ELOGIN)
        log_refusal(l, c->login->user, c->peer.text);
    pthread_mutex_lock(&l->lock);
    struct login **place = code == MR_OK ? find_place(l) : NULL;
    if (place) {
        closed = *place;
        *place = c->login;
        c->login->until_ms = now_ms() + LOGINS_KEPT_MS;
    } else if (code == MR_OK) {
        error =
            (mr_error){.code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many users at the same time"};
    }
    LL_DELETE(l->checks, c);
    pthread_mutex_unlock(&l->lock);
    LL_FOREACH_SAFE(c->waiting, w, tmp) {
        w->checked(w->ctx, place ? NULL : &error);
        free(w);
    }
    login_free(closed);
    free(c);
    return NULL;
}

/* With the lock. Joins a check of this user that is in progress, or starts one; NULL: there are too many. */
static struct check *find_check(struct logins *l, const char *user, const char *secret, const char *peer) {
    unsigned count = 0, same = 0;
    struct check *c;
    uint64_t network = address_network(peer);
    LL_FOREACH(l->checks, c) {
        if (is_of(c->login, user, secret))
            return c;
        count++;
        same += address_network(c->peer.text) == network;
    }
    if (count >= LOGINS_CHECKS_MAX || same >= LOGINS_CHECKS_PEER_MAX)
        return NULL;
    pthread_t thread;
    c = xcalloc(1, sizeof *c);
    *c = (struct check){.logins = l, .login = xcalloc(1, sizeof *c->login)};
    address_parse(peer, &c->peer);
    snprintf(c->login->user, sizeof c->login->user, "%s", user);
    snprintf(c->login->secret, sizeof c->login->secret, "%s", secret);
    c->login->credentials.fd = -1;
    if (pthread_create(&thread, NULL, run_check, c) == 0) {
        pthread_detach(thread);
        LL_PREPEND(l->checks, c);
        return c;
    }
    login_free(c->login);
    free(c);
    return NULL;
}

void logins_check(struct logins *l, const char *user, const char *secret, const char *peer,
                  logins_checked checked, void *ctx) {
    static const mr_error none = {.code = MR_ELOGIN,
                                  .text = "login required: the name and the password or secret of a user"};
    static const mr_error busy = {
        .code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many logins at the same time; try again"};
    /* only a login of a valid form can be written to a credentials file */
    struct login_secret parsed;
    bool valid =
        user && secret && name_valid(user) && (login_secret_parse(secret, &parsed) || !password_fault(secret));
    login_secret_wipe(&parsed);
    if (!valid) {
        if (user && secret)
            log_refusal(l, user, peer);
        checked(ctx, &none);
        return;
    }
    pthread_mutex_lock(&l->lock);
    const struct login *known = find(l, user, secret);
    bool good = known && known->until_ms > now_ms() && mr_client_wait(known->client, 0, NULL) != MR_ELOGIN;
    struct check *c = good ? NULL : find_check(l, user, secret, peer);
    if (c) {
        struct waiting *w = xcalloc(1, sizeof *w);
        *w = (struct waiting){.checked = checked, .ctx = ctx};
        LL_PREPEND(c->waiting, w);
    }
    pthread_mutex_unlock(&l->lock);
    if (!c)
        checked(ctx, good ? NULL : &busy);
}

/* ---- connections ---- */

mr_client *logins_acquire(struct logins *l, const char *user, const char *secret, mr_error *error) {
    pthread_mutex_lock(&l->lock);
    struct login *login = find(l, user, secret);
    if (login)
        login->uses++;
    else
        *error =
            (mr_error){.code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many users at the same time"};
    pthread_mutex_unlock(&l->lock);
    return login ? login->client : NULL;
}

void logins_release(struct logins *l, mr_client *client, int code) {
    pthread_mutex_lock(&l->lock);
    for (size_t i = 0; i < l->o.users_max; i++) {
        struct login *login = l->items[i];
        if (!login || login->client != client)
            continue;
        login->uses--;
        if (code == MR_ELOGIN)
            login->until_ms = 0;
    }
    pthread_mutex_unlock(&l->lock);
}

void logins_sweep(struct logins *l) {
    for (size_t i = 0; i < l->o.users_max; i++) {
        pthread_mutex_lock(&l->lock);
        struct login *login = l->items[i];
        if (login && mr_client_wait(login->client, 0, NULL) == MR_ELOGIN)
            login->until_ms = 0;
        bool unused = login && login->uses == 0 && login->until_ms + LOGINS_REST_MS <= now_ms();
        if (unused)
            l->items[i] = NULL;
        pthread_mutex_unlock(&l->lock);
        if (unused)
            login_free(login);
    }
}

void logins_close(struct logins *l, int64_t timeout_ms) {
    int64_t until = now_ms() + timeout_ms, left;
    pthread_mutex_lock(&l->lock);
    for (size_t i = 0; i < l->o.users_max && (left = until - now_ms()) > 0; i++)
        if (l->items[i]) {
            mr_client_close(l->items[i]->client, left, NULL);
            l->items[i]->client = NULL;
        }
    pthread_mutex_unlock(&l->lock);
}
