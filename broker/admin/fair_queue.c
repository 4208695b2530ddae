// SPDX-License-Identifier: Apache-2.0
#include "admin/fair_queue.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>
#include <xxhash.h>

#include "admin/http/http.h"
#include "admin/router/router.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "config/address.h"
#include "config/memory.h"
#include "wire/loop.h"

enum {
    SHARES = 2048,        /* parties, and paths, with the same hash take their turns as one */
    SPARE_THREADS = 2,    /* for parties that have none */
    TRIM_BYTES = 4 << 20, /* larger work returns its freed memory to the kernel */
    ROOM_WAIT_MS = 20000,
    ROOM_LOOK_MS = 20 /* room also comes from other queues and processes, which send no signal */
};

/* The share of the queue that a party, or one of its paths, has. */
struct share {
    uint64_t last_turn;
    unsigned waiting, running;
};

struct job {
    struct http_request *request;
    struct share *party, *path;
    struct need need;
    int64_t short_since_ms; /* 0: it had room at the last look */
    struct job *prev, *next;
};

struct fair_queue {
    struct fair_queue_options o;
    pthread_mutex_t lock; /* for the fields below */
    pthread_cond_t changed;
    struct job *jobs; /* oldest first */
    uint64_t turns;
    unsigned running;
    usec_t swept_at;
    struct share parties[SHARES], paths[SHARES];
};

struct fair_queue *fair_queue_new(const struct fair_queue_options *options) {
    struct fair_queue *q = xcalloc(1, sizeof *q);
    pthread_condattr_t clock;
    q->o = *options;
    pthread_mutex_init(&q->lock, NULL);
    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&q->changed, &clock);
    return q;
}

static void refuse(struct http_request *request) {
    struct http_answer answer = {0};
    http_busy(&answer);
    http_reply(request, &answer);
}

static void dequeue(struct fair_queue *q, struct job *j) {
    j->party->waiting--;
    DL_DELETE(q->jobs, j);
    free(j);
}

static void drop_abandoned(struct fair_queue *q) {
    struct job *j, *next;
    if (clock_now() - q->swept_at < 100 * USEC_MS)
        return;
    q->swept_at = clock_now();
    DL_FOREACH_SAFE(q->jobs, j, next) {
        if (http_abandoned(j->request)) {
            refuse(j->request);
            dequeue(q, j);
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

void fair_queue_add(struct fair_queue *q, struct http_request *request, struct need need) {
    uint64_t party = party_of(request), path = XXH64(http_path(request), strlen(http_path(request)), party);
    struct job *j = xmalloc(sizeof *j);
    *j = (struct job){request, &q->parties[party % SHARES], &q->paths[path % SHARES], need};
    pthread_mutex_lock(&q->lock);
    drop_abandoned(q);
    DL_APPEND(q->jobs, j);
    if (++j->party->waiting > http_room_size()) {
        refuse(request);
        dequeue(q, j);
    }
    pthread_cond_signal(&q->changed);
    pthread_mutex_unlock(&q->lock);
}

/* Notes which requests have no room, and refuses those that have waited too long for it. */
static void look_for_room(struct fair_queue *q) {
    struct job *j, *next;
    int64_t now = now_ms();
    DL_FOREACH_SAFE(q->jobs, j, next) {
        if (charge_may_begin(http_charge(j->request), j->need)) {
            j->short_since_ms = 0;
        } else if (!j->short_since_ms) {
            j->short_since_ms = now;
        } else if (now - j->short_since_ms > ROOM_WAIT_MS) {
            struct http_answer refusal = router_no_room(j->request);
            http_reply(j->request, &refusal);
            dequeue(q, j);
        }
    }
}

static bool may_begin(const struct fair_queue *q, const struct job *j) {
    bool has_thread = !j->party->running || q->running + SPARE_THREADS < q->o.threads;
    return has_thread && !j->short_since_ms && !(q->o.costly && j->path->running);
}

/* Changes keep their order. */
static bool overtakes(const struct job *later, const struct job *earlier) {
    if (later->party != earlier->party)
        return later->party->last_turn < earlier->party->last_turn;
    return !http_posted(later->request) && later->path->last_turn < earlier->path->last_turn;
}

/* False: no request may begin now. */
static bool take(struct fair_queue *q, struct job *taken) {
    struct job *best = NULL, *j, *next;
    drop_abandoned(q);
    look_for_room(q);
    DL_FOREACH(q->jobs, j) {
        if (may_begin(q, j) && (!best || overtakes(j, best)))
            best = j;
    }
    if (!best || !charge_begin(http_charge(best->request), best->need))
        return false;
    *taken = *best;
    DL_FOREACH_SAFE(q->jobs, j, next) {
        if (j->request == taken->request || (j->path == taken->path && http_join(taken->request, j->request)))
            dequeue(q, j);
    }
    taken->party->last_turn = taken->path->last_turn = ++q->turns;
    taken->party->running++;
    taken->path->running++;
    q->running++;
    if (q->jobs) /* another thread takes over the waiting */
        pthread_cond_signal(&q->changed);
    return true;
}

/* Returns false at until_ms. */
static bool await_change(struct fair_queue *q, int64_t until_ms) {
    int64_t wake_ms = now_ms() + ROOM_LOOK_MS;
    if (!q->jobs || wake_ms > until_ms)
        wake_ms = until_ms;
    pthread_cond_timedwait(&q->changed, &q->lock,
                           &(struct timespec){wake_ms / 1000, wake_ms % 1000 * 1000000});
    return now_ms() < until_ms;
}

void fair_queue_serve(struct fair_queue *q, int64_t until_ms) {
    struct job j = {0};
    pthread_mutex_lock(&q->lock);
    while (!take(q, &j) && await_change(q, until_ms))
        ;
    pthread_mutex_unlock(&q->lock);
    if (!j.request)
        return;
    struct http_answer answer = q->o.answer(q->o.ctx, j.request);
    if (j.need.input + answer.body.size >= TRIM_BYTES) /* before the next request gets this room */
        memory_trim();
    pthread_mutex_lock(&q->lock);
    j.party->running--;
    j.path->running--;
    q->running--;
    pthread_mutex_unlock(&q->lock);
    http_reply(j.request, &answer);
}
