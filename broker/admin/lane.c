// SPDX-License-Identifier: Apache-2.0
#include "admin/lane.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>
#include <xxhash.h>

#include "admin/http_room.h"
#include "base/xalloc.h"
#include "config/address.h"
#include "wire/loop.h"

enum {
    SHARES = 2048,     /* parties, and paths, with the same hash take their turns as one */
    SPARE_THREADS = 2, /* for parties that have none */
    PARTY_DIVISOR = 4  /* of lane_options.unsent_bytes, for one party */
};

/* What a party, or one of its paths, has of the lane. */
struct share {
    struct lane *lane;
    uint64_t last_turn;
    unsigned waiting, running;
    size_t unsent_bytes;
};

struct job {
    struct http_request *request;
    struct share *party, *path;
    struct job *prev, *next;
};

struct lane {
    struct lane_options o;
    pthread_mutex_t lock; /* for the fields below */
    pthread_cond_t changed;
    struct job *queue; /* oldest first */
    uint64_t turns;
    unsigned running;
    size_t unsent_bytes;
    usec_t swept_at;
    struct share parties[SHARES], paths[SHARES];
};

struct lane *lane_new(const struct lane_options *options) {
    struct lane *l = xcalloc(1, sizeof *l);
    pthread_condattr_t clock;
    l->o = *options;
    pthread_mutex_init(&l->lock, NULL);
    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&l->changed, &clock);
    return l;
}

static void refuse(struct http_request *request) {
    struct http_answer answer = {0};
    http_busy(&answer);
    http_reply(request, &answer);
}

static void dequeue(struct lane *l, struct job *j) {
    j->party->waiting--;
    DL_DELETE(l->queue, j);
    free(j);
}

static void drop_abandoned(struct lane *l) {
    struct job *j, *next;
    if (clock_now() - l->swept_at < 100 * USEC_MS)
        return;
    l->swept_at = clock_now();
    DL_FOREACH_SAFE(l->queue, j, next) {
        if (http_abandoned(j->request)) {
            refuse(j->request);
            dequeue(l, j);
        }
    }
}

static uint64_t party_of(const struct http_request *request) {
    char peer[CONFIG_HOST_BYTES_MAX + 9];
    const char *user = http_user(request);
    if (user)
        return XXH64(user, strlen(user), 0);
    http_peer(request, peer, sizeof peer);
    return XXH64("", 0, address_network(peer));
}

void lane_add(struct lane *l, struct http_request *request) {
    uint64_t party = party_of(request), path = XXH64(http_path(request), strlen(http_path(request)), party);
    struct job *j = xmalloc(sizeof *j);
    *j = (struct job){request, &l->parties[party % SHARES], &l->paths[path % SHARES]};
    pthread_mutex_lock(&l->lock);
    drop_abandoned(l);
    j->party->lane = l;
    DL_APPEND(l->queue, j);
    if (++j->party->waiting > room_size()) {
        refuse(request);
        dequeue(l, j);
    }
    pthread_cond_signal(&l->changed);
    pthread_mutex_unlock(&l->lock);
}

static bool may_begin(const struct lane *l, const struct job *j) {
    bool has_thread = !j->party->running || l->running + SPARE_THREADS < l->o.threads;
    bool has_memory =
        l->unsent_bytes <= l->o.unsent_bytes && j->party->unsent_bytes <= l->o.unsent_bytes / PARTY_DIVISOR;
    return has_thread && has_memory && !(l->o.costly && j->path->running);
}

/* Changes keep their order. */
static bool overtakes(const struct job *later, const struct job *earlier) {
    if (later->party != earlier->party)
        return later->party->last_turn < earlier->party->last_turn;
    return !http_posted(later->request) && later->path->last_turn < earlier->path->last_turn;
}

/* False: no request may begin now. */
static bool take(struct lane *l, struct job *taken) {
    struct job *best = NULL, *j, *next;
    drop_abandoned(l);
    DL_FOREACH(l->queue, j) {
        if (may_begin(l, j) && (!best || overtakes(j, best)))
            best = j;
    }
    if (!best)
        return false;
    *taken = *best;
    DL_FOREACH_SAFE(l->queue, j, next) {
        if (j->request == taken->request || (j->path == taken->path && http_join(taken->request, j->request)))
            dequeue(l, j);
    }
    taken->party->last_turn = taken->path->last_turn = ++l->turns;
    taken->party->running++;
    taken->path->running++;
    l->running++;
    return true;
}

static void on_sent(void *ctx, size_t bytes) {
    struct share *party = ctx;
    struct lane *l = party->lane;
    pthread_mutex_lock(&l->lock);
    party->unsent_bytes -= bytes;
    l->unsent_bytes -= bytes;
    if (l->queue)
        pthread_cond_broadcast(&l->changed);
    pthread_mutex_unlock(&l->lock);
}

void lane_serve(struct lane *l, int64_t until_ms) {
    struct timespec until = {until_ms / 1000, until_ms % 1000 * 1000000};
    struct job j = {0};
    pthread_mutex_lock(&l->lock);
    while (!take(l, &j) && pthread_cond_timedwait(&l->changed, &l->lock, &until) != ETIMEDOUT)
        ;
    pthread_mutex_unlock(&l->lock);
    if (!j.request)
        return;
    struct http_answer answer = l->o.answer(l->o.ctx, j.request);
    answer.sent = on_sent;
    answer.sent_ctx = j.party;
    pthread_mutex_lock(&l->lock);
    j.party->unsent_bytes += answer.body.size;
    l->unsent_bytes += answer.body.size;
    j.party->running--;
    j.path->running--;
    l->running--;
    pthread_mutex_unlock(&l->lock);
    http_reply(j.request, &answer);
}
