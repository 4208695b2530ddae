// SPDX-License-Identifier: Apache-2.0
#include "front/logins.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <utlist.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/lib/proxy/proxy.h"
#include "config/address.h"
#include "config/machine.h"
#include "front/access.h"
#include "front/keyfile.h"
#include "model/password.h"
#include "model/password_turns.h"

enum {
    REFUSALS = 4096,     /* that are remembered, */
    REFUSAL_MS = 120000, /* for this time */
    RESERVED_CHECKS = 2, /* each step of doubt leaves so many more places to others */
    SPARE_PART = 4,      /* of the spare memory, for further hashes: clients and other processes share it */
    LEFT_SWEEP_MS = 200
};

/* How likely a check is to end in a refusal, which keeps its place for up to 10 s. */
enum doubt { DOUBT_NONE, DOUBT_USER, DOUBT_PASSWORD };

struct refusal {
    uint64_t hash;
    int64_t until_ms;
};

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

/* The check of a user with the gateway. */
struct check {
    struct logins *logins;
    struct login *login;
    struct config_address peer; /* the first client that waits */
    uint64_t network;           /* of that client */
    int64_t start_by_ms;
    uint64_t user_hash, login_hash; /* of the name; of name and secret */
    struct waiting *waiting;
    unsigned clients; /* in `waiting` */
    struct check *prev, *next; /* in logins.running or logins.queued */
};

struct logins {
    struct logins_options o;
    pthread_mutex_t lock; /* protects the fields below */
    char *authorities;
    struct login **items; /* o.users_max; NULL: unused */
    struct check *running, *queued; /* a running one has a thread; oldest first */
    unsigned clients;               /* that wait for them */
    int64_t swept_ms;               /* for clients that have left */
    uint8_t hash_key[crypto_shorthash_KEYBYTES];
    struct refusal refusals[REFUSALS];
};

static const mr_error busy = {
    .code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many logins at the same time; try again"};
static const mr_error crowded = {
    .code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many users at the same time"};

struct logins *logins_new(const struct logins_options *options) {
    struct logins *l = xcalloc(1, sizeof *l);
    l->o = *options;
    l->o.server = xstrdup(options->server);
    l->o.cluster = xstrdup(options->cluster);
    l->o.name = xstrdup(options->name);
    l->o.port = xstrdup(options->port);
    l->o.clients_max = options->clients_max ? options->clients_max : LOGINS_CLIENTS_MAX;
    crypto_shorthash_keygen(l->hash_key);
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

static bool is_of(const struct login *login, const char *user, const char *secret, bool remote) {
    size_t size = strnlen(secret, PASSWORD_BYTES_MAX) + 1;
    return login->credentials.for_remote == remote && strcmp(login->user, user) == 0 &&
           sodium_memcmp(login->secret, secret, size) == 0;
}

/* The user's newest connection; NULL: none. */
static struct login *find(const struct logins *l, const char *user, const char *secret, bool remote) {
    struct login *found = NULL;
    for (size_t i = 0; i < l->o.users_max; i++)
        if (l->items[i] && is_of(l->items[i], user, secret, remote) &&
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
    counters_add(COUNTER_login_checks, 1);
    int code = mr_client_open(&options, &login->client, error);
    if (code == MR_OK) {
        proxy_await_verdict(login->client, LOGINS_CHECK_MS);
        code = mr_client_wait(login->client, LOGINS_CHECK_MS, error);
    }
    counters_sub(COUNTER_login_checks, 1);
    return code == MR_OK ? proxy_await_user(login->client, LOGINS_CHECK_MS, error) : code;
}

/* With the client's address: the gateway only sees this process. */
static void log_refusal(const struct logins *l, const char *user, const char *peer) {
    struct config_address address = {0};
    address_parse(peer, &address);
    log_event(LOG_WARN, EVENT_LOGIN_REFUSED, address.host,
              "refused %s at the %s port: unknown user or wrong credentials of user '%.128s'", peer, l->o.port,
              user);
}

/* With the lock: keep the connection of an admitted user. *spare: the one to close instead, or NULL. False:
 * there is no room. */
static bool admit(struct logins *l, struct login *login, struct login **spare) {
    struct login *known = find(l, login->user, login->secret, login->credentials.for_remote);
    if (known && known->until_ms && mr_client_wait(known->client, 0, NULL) == MR_OK) {
        known->until_ms = now_ms() + LOGINS_KEPT_MS; /* so a user takes one place, however long it stays */
        return true;
    }
    struct login **place = find_place(l);
    if (!place)
        return false;
    *spare = *place;
    *place = login;
    login->until_ms = now_ms() + LOGINS_KEPT_MS;
    return true;
}

/* For a check that is in no list. Without the lock, if clients wait for it. */
static void check_end(struct check *c, const mr_error *error) {
    struct waiting *w, *next;
    LL_FOREACH_SAFE(c->waiting, w, next) {
        w->checked(w->ctx, error);
        free(w);
    }
    login_free(c->login);
    free(c);
}

/* ---- recent refusals; call these with the lock ---- */

static uint64_t hash_of(const struct logins *l, const char *text) {
    uint64_t hash;
    crypto_shorthash((uint8_t *)&hash, (const uint8_t *)text, strlen(text), l->hash_key);
    return hash;
}

static void note_refusal(struct logins *l, uint64_t hash) {
    l->refusals[hash % REFUSALS] = (struct refusal){hash, now_ms() + REFUSAL_MS};
}

static bool was_refused(const struct logins *l, uint64_t hash) {
    const struct refusal *r = &l->refusals[hash % REFUSALS];
    return r->hash == hash && now_ms() < r->until_ms;
}

static enum doubt doubt_of(const struct logins *l, const struct check *c) {
    if (was_refused(l, c->login_hash))
        return DOUBT_PASSWORD;
    for (const struct check *other = l->running; other; other = other->next)
        if (other->user_hash == c->user_hash)
            return DOUBT_USER;
    return was_refused(l, c->user_hash) ? DOUBT_USER : DOUBT_NONE;
}

/* ---- the queue ---- */

/* With the lock, like the next three. */
static void check_remove(struct check **list, struct check *c) {
    c->logins->clients -= c->clients;
    DL_DELETE(*list, c);
}

static unsigned count_from(const struct check *list, uint64_t network) {
    unsigned count = 0;
    for (; list; list = list->next)
        count += list->network == network;
    return count;
}

/* How many more checks like this one may run now. */
static int places_for(const struct logins *l, const struct check *c) {
    const struct check *other;
    int running, reserved = RESERVED_CHECKS * (int)doubt_of(l, c);
    DL_COUNT(l->running, other, running);
    if (running + reserved >= LOGINS_CHECKS_MAX)
        return 0;
    return LOGINS_CHECKS_PEER_MAX - reserved - (int)count_from(l->running, c->network);
}

/* The check that runs next; NULL: none may. Those that have waited for too long move to *late. */
static struct check *take_queued(struct logins *l, struct check **late) {
    struct check *c, *best = NULL;
    int most = 0;
    while ((c = l->queued) && c->start_by_ms < now_ms()) {
        check_remove(&l->queued, c);
        DL_APPEND(*late, c);
    }
    for (; c && most < LOGINS_CHECKS_PEER_MAX; c = c->next) {
        int places = places_for(l, c);
        bool serves_more = best && places == most && c->clients > best->clients;
        if (places > most || serves_more) {
            most = places;
            best = c;
        }
    }
    if (best) {
        DL_DELETE(l->queued, best);
        DL_APPEND(l->running, best);
    }
    return best;
}

/* Returns the thread's next check, or NULL. */
static struct check *run_check(struct check *c) {
    struct logins *l = c->logins;
    struct check *late = NULL, *given_up, *after;
    mr_error error = {0};
    int code = ask_gateway(l, c->login, &error);
    if (code == MR_OK && !access_allows(c->login->client, MAY_LOG_IN_REMOTELY, ""))
        proxy_stay_home(c->login->client); /* other nodes would refuse the user */
    if (code == MR_OK)
        proxy_password_proved(c->login->client);
    if (code == MR_ELOGIN)
        log_refusal(l, c->login->user, c->peer.text);
    pthread_mutex_lock(&l->lock);
    if (code == MR_ELOGIN) {
        note_refusal(l, c->user_hash);
        note_refusal(l, c->login_hash);
    }
    bool admitted = code == MR_OK && admit(l, c->login, &c->login);
    check_remove(&l->running, c);
    struct check *next = take_queued(l, &late);
    pthread_mutex_unlock(&l->lock);
    check_end(c, admitted ? NULL : code == MR_OK ? &crowded : &error);
    DL_FOREACH_SAFE(late, given_up, after) {
        check_end(given_up, &busy);
    }
    return next;
}

static void *run_checks(void *first) {
    for (struct check *c = first; c;)
        c = run_check(c);
    return NULL;
}

/* With the lock. Joins a check of this user, or starts or queues one; NULL: there are too many. */
static struct check *find_check(struct logins *l, const char *user, const char *secret, const char *peer,
                                bool remote) {
    unsigned running = 0, queued = 0;
    uint64_t network = address_network(peer);
    struct check *c;
    pthread_t thread;
    uint64_t user_hash = hash_of(l, user), login_hash = user_hash + hash_of(l, secret);
    if (l->clients >= (was_refused(l, login_hash) ? l->o.clients_max / 2 : l->o.clients_max))
        return NULL;
    for (c = l->running; c; c = c->next, running++)
        if (is_of(c->login, user, secret, remote))
            return c;
    for (c = l->queued; c; c = c->next, queued++)
        if (is_of(c->login, user, secret, remote))
            return c;
    unsigned same = count_from(l->running, network);
    if (running + queued >= LOGINS_QUEUE_MAX || same + count_from(l->queued, network) >= LOGINS_QUEUE_PEER_MAX)
        return NULL;
    c = xcalloc(1, sizeof *c);
    *c = (struct check){.logins = l,
                        .login = xcalloc(1, sizeof *c->login),
                        .network = network,
                        .user_hash = user_hash,
                        .login_hash = login_hash,
                        .start_by_ms = now_ms() + LOGINS_QUEUE_MS};
    address_parse(peer, &c->peer);
    snprintf(c->login->user, sizeof c->login->user, "%s", user);
    snprintf(c->login->secret, sizeof c->login->secret, "%s", secret);
    c->login->credentials = (struct keyfile){.fd = -1, .for_remote = remote};
    if (places_for(l, c) <= 0) {
        DL_APPEND(l->queued, c);
        return c;
    }
    if (pthread_create(&thread, NULL, run_checks, c) != 0) {
        check_end(c, &busy);
        return NULL;
    }
    pthread_detach(thread);
    DL_APPEND(l->running, c);
    return c;
}

/* With the lock. Moves the clients that have left to *left. */
static void collect_left(struct logins *l, struct check *c, struct waiting **left) {
    for (struct waiting **at = &c->waiting, *w; (w = *at);) {
        if (l->o.has_left(w->ctx)) {
            *at = w->next;
            LL_PREPEND(*left, w);
            l->clients--;
            c->clients--;
        } else {
            at = &w->next;
        }
    }
}

/* The checks themselves go on. Otherwise a client could guess faster by leaving. */
static void release_left(struct logins *l) {
    struct waiting *left = NULL, *w, *next;
    pthread_mutex_lock(&l->lock);
    if (l->o.has_left && now_ms() - l->swept_ms >= LEFT_SWEEP_MS) {
        l->swept_ms = now_ms();
        for (struct check *c = l->running; c; c = c->next)
            collect_left(l, c, &left);
        for (struct check *c = l->queued; c; c = c->next)
            collect_left(l, c, &left);
    }
    pthread_mutex_unlock(&l->lock);
    LL_FOREACH_SAFE(left, w, next) {
        w->checked(w->ctx, &busy);
        free(w);
    }
}

void logins_check(struct logins *l, const char *user, const char *secret, const char *peer, bool remote,
                  logins_checked checked, void *ctx) {
    static const mr_error none = {.code = MR_ELOGIN,
                                  .text = "login required: the name and the password or secret of a user"};
    /* only a login of a valid form can be written to a credentials file */
    bool valid = user && secret && user_name_valid(user) && secret[0] && strlen(secret) <= PASSWORD_BYTES_MAX;
    if (!valid) {
        if (user && secret)
            log_refusal(l, user, peer);
        checked(ctx, &none);
        return;
    }
    release_left(l);
    pthread_mutex_lock(&l->lock);
    struct login *known = find(l, user, secret, remote);
    bool usable =
        known && known->until_ms && !proxy_is_expelled(known->client) && !proxy_is_doubted(known->client);
    int state = usable ? mr_client_wait(known->client, 0, NULL) : MR_ELOGIN;
    if (state == MR_OK) /* the gateway closes the connection of a login that has become invalid */
        known->until_ms = now_ms() + LOGINS_KEPT_MS;
    bool good = state != MR_ELOGIN && known->until_ms > now_ms();
    struct check *c = good ? NULL : find_check(l, user, secret, peer, remote);
    if (c) {
        struct waiting *w = xcalloc(1, sizeof *w);
        *w = (struct waiting){.checked = checked, .ctx = ctx};
        LL_PREPEND(c->waiting, w);
        l->clients++;
        c->clients++;
    }
    pthread_mutex_unlock(&l->lock);
    if (!c)
        checked(ctx, good ? NULL : &busy);
}

bool logins_are_checked(struct logins *l) {
    if (!l)
        return false;
    pthread_mutex_lock(&l->lock);
    bool any = l->running != NULL;
    pthread_mutex_unlock(&l->lock);
    return any;
}

void logins_set_spare(int64_t bytes) {
    int64_t by_memory = bytes > 0 ? bytes / SPARE_PART / PASSWORD_MEMORY_BYTES : 0;
    int64_t by_cores = machine_cores_at_start() - 1;
    password_turns_allow((unsigned)(by_memory < by_cores ? by_memory : by_cores));
}

/* ---- connections ---- */

mr_client *logins_acquire(struct logins *l, const char *user, const char *secret, bool remote, mr_error *error) {
    pthread_mutex_lock(&l->lock);
    struct login *login = find(l, user, secret, remote);
    if (login)
        login->uses++;
    else
        *error = crowded;
    pthread_mutex_unlock(&l->lock);
    return login ? login->client : NULL;
}

void logins_release(struct logins *l, mr_client *client) {
    pthread_mutex_lock(&l->lock);
    for (size_t i = 0; i < l->o.users_max; i++) {
        struct login *login = l->items[i];
        if (login && login->client == client)
            login->uses--;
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
