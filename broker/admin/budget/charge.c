// SPDX-License-Identifier: Apache-2.0
#include "admin/budget/budget.h"

#include <pthread.h>
#include <stdio.h>

#include "base/check.h"
#include "base/log.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "front/hosts.h"
#include "model/queue_names.h"

#define USER_MARK "@" /* begins the key of a user's account, but no prefix of a virtual host */

enum { TURN_BYTES = 12 << 20 }; /* the largest publish, with its parsed copies */

enum direction { INWARD, OUTWARD, DIRECTIONS };

/* The context of a host. */
struct payer {
    const struct charge *turns[DIRECTIONS]; /* NULL: free */
    size_t bodies, reserved;
};

struct charge {
    struct host *host;
    size_t input, reply, reserve;
    size_t body; /* a part of `input` */
    bool overdraws;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct hosts hosts;
static size_t reserved; /* by all charges */

/* ---- with the lock ---- */

static struct payer *payer_of(const struct charge *c) {
    return c->host->context;
}

static void set_input(struct charge *c, size_t bytes) {
    account_recharge(&c->host->uses[USE_FLOWING], &c->input, bytes);
}

/* The body becomes the whole input. */
static void set_body(struct charge *c, size_t bytes) {
    payer_of(c)->bodies = payer_of(c)->bodies - c->body + bytes;
    c->body = bytes;
    set_input(c, bytes);
}

static void set_reply(struct charge *c, size_t bytes) {
    account_recharge(&c->host->uses[USE_DELIVERIES], &c->reply, bytes);
}

static void set_reserve(struct charge *c, size_t bytes) {
    reserved = reserved - c->reserve + bytes;
    payer_of(c)->reserved = payer_of(c)->reserved - c->reserve + bytes;
    c->reserve = bytes;
}

static bool fits_share(const struct charge *c, size_t more) {
    return account_fits(&c->host->account, more);
}

/* Requests that wait for a reserve lose nothing, so a host's reserves leave as much again to the others. */
static bool fits_reserve(const struct charge *c, size_t bytes) {
    return bytes <= CHARGE_SMALL_BYTES || fits_share(c, bytes + reserved + payer_of(c)->reserved);
}

static bool may_have_turn(const struct charge *c, enum direction direction) {
    const struct charge *holder = payer_of(c)->turns[direction];
    return !holder || holder == c;
}

static void end_turn(struct charge *c, enum direction direction) {
    if (payer_of(c)->turns[direction] == c)
        payer_of(c)->turns[direction] = NULL;
}

static size_t bytes_in_turns(const struct payer *p) {
    size_t inward = p->turns[INWARD] ? p->turns[INWARD]->input : 0;
    return inward + (p->turns[OUTWARD] ? p->turns[OUTWARD]->reply : 0);
}

/* A request with a turn leaves the assured room to the others of its account. */
static bool fits_beside_turns(const struct charge *c, size_t more) {
    size_t others = c->host->account.used - bytes_in_turns(payer_of(c));
    return (int64_t)(others + more) <= hosts.root.least_room;
}

enum fit { FITS_NOT, FITS_SHARE, FITS_TURN };

static enum fit fit_of(const struct charge *c, enum direction direction, size_t bytes) {
    size_t has = direction == INWARD ? c->input : c->reply;
    if (bytes <= has || bytes <= CHARGE_SMALL_BYTES || fits_share(c, bytes - has))
        return FITS_SHARE;
    if (!may_have_turn(c, direction))
        return fits_beside_turns(c, bytes - has) ? FITS_SHARE : FITS_NOT;
    bool node_has_room = bytes <= TURN_BYTES || (int64_t)(bytes - has) <= account_spare(&hosts.root);
    return node_has_room ? FITS_TURN : FITS_NOT;
}

/* Takes the turn if the bytes need it. Returns false if they have no room. */
static bool make_room(struct charge *c, enum direction direction, size_t bytes) {
    enum fit fit = fit_of(c, direction, bytes);
    if (fit == FITS_TURN)
        payer_of(c)->turns[direction] = c;
    return fit != FITS_NOT;
}

static bool may_begin(const struct charge *c, struct need need) {
    if (fit_of(c, INWARD, c->input + need.input) == FITS_NOT)
        return false;
    return fits_reserve(c, need.reserve) || may_have_turn(c, OUTWARD);
}

static void enter(struct charge *c, const char *key) {
    c->host = hosts_acquire(&hosts, key);
    if (!c->host->context)
        c->host->context = xcalloc(1, sizeof(struct payer));
}

static void leave(struct charge *c) {
    set_body(c, 0);
    set_reply(c, 0);
    set_reserve(c, 0);
    end_turn(c, INWARD);
    end_turn(c, OUTWARD);
    if (c->host->refs == 1)
        free(c->host->context);
    hosts_release(&hosts, c->host);
}

/* ---- one request ---- */

struct charge *charge_new(void) {
    struct charge *c = xcalloc(1, sizeof *c);
    pthread_mutex_lock(&lock);
    enter(c, USER_MARK);
    pthread_mutex_unlock(&lock);
    return c;
}

void charge_free(struct charge *c) {
    if (!c)
        return;
    pthread_mutex_lock(&lock);
    leave(c);
    pthread_mutex_unlock(&lock);
    free(c);
}

void charge_to_host(struct charge *c, const char *prefix) {
    CHECK(!c->reserve && !c->overdraws);
    pthread_mutex_lock(&lock);
    size_t body = c->body;
    leave(c);
    enter(c, prefix);
    set_body(c, body);
    pthread_mutex_unlock(&lock);
}

void charge_to_user(struct charge *c, const char *user) {
    char key[sizeof USER_MARK + MR_NAME_BYTES_MAX];
    snprintf(key, sizeof key, USER_MARK "%s", user);
    charge_to_host(c, key);
}

bool charge_body(struct charge *c, size_t bytes) {
    pthread_mutex_lock(&lock);
    /* a body cannot wait for room, so the work on other requests does not count against the assured room */
    bool is_assured = (int64_t)(payer_of(c)->bodies - c->body + bytes) <= hosts.root.least_room;
    bool fits = is_assured || make_room(c, INWARD, bytes);
    if (fits)
        set_body(c, bytes);
    pthread_mutex_unlock(&lock);
    return fits;
}

bool charge_may_begin(const struct charge *c, struct need need) {
    pthread_mutex_lock(&lock);
    bool may = may_begin(c, need);
    pthread_mutex_unlock(&lock);
    return may;
}

bool charge_begin(struct charge *c, struct need need) {
    pthread_mutex_lock(&lock);
    bool begins = may_begin(c, need);
    if (begins) {
        c->overdraws = !fits_reserve(c, need.reserve);
        if (c->overdraws)
            payer_of(c)->turns[OUTWARD] = c;
        make_room(c, INWARD, c->input + need.input);
        set_input(c, c->input + need.input);
        set_reserve(c, need.reserve);
    }
    pthread_mutex_unlock(&lock);
    return begins;
}

bool charge_overdraws(const struct charge *c) {
    return c->overdraws;
}

bool charge_reply(struct charge *c, size_t bytes) {
    pthread_mutex_lock(&lock);
    bool fits = bytes <= c->reserve || make_room(c, OUTWARD, bytes);
    if (fits)
        set_reply(c, bytes);
    pthread_mutex_unlock(&lock);
    return fits;
}

void charge_finish(struct charge *c, size_t reply_bytes) {
    pthread_mutex_lock(&lock);
    set_body(c, 0);
    set_reserve(c, 0);
    set_reply(c, reply_bytes);
    end_turn(c, INWARD);
    if (reply_bytes <= CHARGE_SMALL_BYTES || fits_share(c, 0))
        end_turn(c, OUTWARD);
    pthread_mutex_unlock(&lock);
}

void charge_refusal(const struct charge *c, mr_error *error) {
    const struct host *host = c->host;
    bool of_user = host->prefix[0] == USER_MARK[0];
    char name[ROUTE_NAME_BYTES];
    if (of_user)
        snprintf(name, sizeof name, "%s", host->prefix[1] ? host->prefix + 1 : "anonymous");
    else
        route_vhost(host->prefix, name);
    *error = (mr_error){.code = MR_EBUSY, .advice = MR_RETRYABLE};
    pthread_mutex_lock(&lock);
    snprintf(error->text, sizeof error->text,
             "%s '%.64s' has no room for this HTTP request in its share of limits.memory, beside %u MiB of "
             "requests and %u MiB of replies: try again, or send or ask for less",
             of_user ? "user" : "virtual host", name, (unsigned)(host->uses[USE_FLOWING].used / MIB),
             (unsigned)(host->uses[USE_DELIVERIES].used / MIB));
    pthread_mutex_unlock(&lock);
    log_event(LOG_WARN, of_user ? EVENT_LIMIT_REACHED : EVENT_MEMORY_SHORT, name, "%s", error->text);
}

/* ---- the whole process ---- */

struct charges charges_now(void) {
    pthread_mutex_lock(&lock);
    struct charges now = {.counted = hosts.root.account.used,
                          .spare = account_spare(&hosts.root),
                          .has_requests = hosts.by_prefix};
    for (const struct host *host = hosts.by_prefix; host; host = host->hh.next)
        now.overshoot += bytes_in_turns(host->context);
    pthread_mutex_unlock(&lock);
    return now;
}

void charges_set_spare(size_t counted, int64_t spare, int64_t assured) {
    pthread_mutex_lock(&lock);
    int64_t charged_since = (int64_t)hosts.root.account.used - (int64_t)counted;
    hosts_set_spare(&hosts, spare - charged_since, assured);
    pthread_mutex_unlock(&lock);
}
