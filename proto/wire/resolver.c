// SPDX-License-Identifier: Apache-2.0
#include "wire/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "wire/loop_private.h"

enum { URL_BYTES = 320, NUMERIC_BYTES = 96, PORT_BYTES = 8 };

struct addresses {
    char urls[RESOLVER_ADDRESSES_MAX][NUMERIC_BYTES];
    size_t count;
};

enum lookup_state { LOOKUP_RUNNING, LOOKUP_POSTED, LOOKUP_ABANDONED };

/* Its thread frees it if it was abandoned, else its event does. */
struct lookup {
    pthread_mutex_t lock;
    enum lookup_state state;
    struct loop *loop;
    struct loop_event done;
    struct resolver *resolver; /* NULL: freed after the event was posted */
    char host[URL_BYTES], port[PORT_BYTES];
    struct addresses found;
    int error; /* of getaddrinfo */
};

struct resolver {
    struct loop *loop;
    void (*ready)(void *ctx);
    void *ctx;
    char host[URL_BYTES], port[PORT_BYTES]; /* host "": the url has no name */
    char current[URL_BYTES], preferred[URL_BYTES];
    struct addresses known, round;
    size_t used;           /* addresses of the round */
    struct lookup *lookup; /* in progress */
    struct loop_timer patience;
    int error;
};

static void begin_round(struct resolver *r) {
    r->round = r->known;
    r->used = 0;
    for (size_t i = 1; i < r->known.count; i++)
        if (strcmp(r->known.urls[i], r->preferred) == 0) {
            memcpy(r->round.urls[0], r->known.urls[i], NUMERIC_BYTES);
            memcpy(r->round.urls[i], r->known.urls[0], NUMERIC_BYTES);
            return;
        }
}

static void on_waited(struct loop_timer *timer) {
    struct resolver *r = container_of(timer, struct resolver, patience);
    loop_timer_stop(r->loop, timer);
    begin_round(r);
    r->ready(r->ctx);
}

static void lookup_free(struct lookup *l) {
    pthread_mutex_lock(&l->lock); /* its thread may still be inside loop_post */
    pthread_mutex_unlock(&l->lock);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

static void *look_up(void *arg) {
    struct lookup *l = arg;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *all = NULL;
    char host[64];
    l->error = getaddrinfo(l->host, NULL, &hints, &all);
    for (const struct addrinfo *a = all; a && l->found.count < RESOLVER_ADDRESSES_MAX; a = a->ai_next)
        if (getnameinfo(a->ai_addr, a->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST) == 0) {
            char url[NUMERIC_BYTES] = "";
            snprintf(url, sizeof url, strchr(host, ':') ? "tcp://[%s]:%s" : "tcp://%s:%s", host, l->port);
            memcpy(l->found.urls[l->found.count++], url, sizeof url);
        }
    if (all)
        freeaddrinfo(all);
    pthread_mutex_lock(&l->lock);
    bool wanted = l->state == LOOKUP_RUNNING;
    l->state = LOOKUP_POSTED;
    if (wanted)
        loop_post(l->loop, &l->done);
    pthread_mutex_unlock(&l->lock);
    if (!wanted)
        lookup_free(l);
    return NULL;
}

static void on_looked_up(struct loop_event *event) {
    struct lookup *l = container_of(event, struct lookup, done);
    struct resolver *r = l->resolver;
    if (r) {
        r->lookup = NULL;
        r->error = l->error;
        if (l->found.count)
            r->known = l->found;
    } else {
        l->loop->attached--;
    }
    lookup_free(l);
    if (r && resolver_waits(r))
        on_waited(&r->patience);
}

static void lookup_start(struct resolver *r) {
    struct lookup *l = xmalloc(sizeof *l);
    pthread_t thread;
    *l = (struct lookup){
        .lock = PTHREAD_MUTEX_INITIALIZER, .loop = r->loop, .done.fire = on_looked_up, .resolver = r};
    memcpy(l->host, r->host, sizeof l->host);
    memcpy(l->port, r->port, sizeof l->port);
    sigset_t before; /* the loop may run on a program's thread, which takes signals */
    pthread_sigmask(SIG_BLOCK, NULL, &before);
    loop_block_signals();
    int rc = pthread_create(&thread, NULL, look_up, l);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0) {
        pthread_detach(thread);
        r->lookup = l;
    } else {
        r->error = EAI_MEMORY;
        lookup_free(l);
    }
}

struct resolver *resolver_new(struct loop *loop, const char *url, void (*ready)(void *ctx), void *ctx) {
    struct resolver *r = xmalloc(sizeof *r);
    struct in_addr numeric;
    *r = (struct resolver){.loop = loop, .ready = ready, .ctx = ctx, .patience.fire = on_waited};
    if (sscanf(url, "tcp://%319[^:[]:%7[0-9]", r->host, r->port) != 2 ||
        inet_pton(AF_INET, r->host, &numeric) == 1) {
        r->host[0] = 0;
        r->known.count = 1;
        snprintf(r->current, sizeof r->current, "%s", url);
    }
    return r;
}

void resolver_free(struct resolver *r) {
    if (!r)
        return;
    struct lookup *l = r->lookup;
    if (l) {
        pthread_mutex_lock(&l->lock);
        r->loop->attached += l->state == LOOKUP_POSTED; /* loop_drain waits for its event */
        l->state = LOOKUP_ABANDONED;
        l->resolver = NULL;
        pthread_mutex_unlock(&l->lock);
    }
    loop_timer_stop(r->loop, &r->patience);
    free(r);
}

void resolver_rewind(struct resolver *r) {
    bool slow = r->lookup && r->known.count; /* an earlier round has waited for it in vain */
    begin_round(r);
    if (r->host[0] && !r->lookup)
        lookup_start(r);
    if (r->host[0] && !slow)
        loop_timer_start(r->loop, &r->patience,
                         loop_now(r->loop) + (r->known.count ? RESOLVER_FRESH_USEC : RESOLVER_FIRST_USEC));
}

bool resolver_waits(const struct resolver *r) {
    return loop_timer_started(&r->patience);
}

bool resolver_has_next(const struct resolver *r) {
    return r->used < r->round.count;
}

const char *resolver_next(struct resolver *r) {
    if (!resolver_has_next(r))
        return NULL;
    if (r->host[0])
        memcpy(r->current, r->round.urls[r->used], NUMERIC_BYTES);
    r->used++;
    return r->current;
}

const char *resolver_current(const struct resolver *r) {
    return r->current;
}

void resolver_prefer(struct resolver *r) {
    memcpy(r->preferred, r->current, sizeof r->preferred);
}

bool resolver_at_preferred(const struct resolver *r) {
    return r->current[0] && strcmp(r->current, r->preferred) == 0;
}

const char *resolver_trouble(const struct resolver *r) {
    if (r->lookup)
        return "name lookup timed out";
    if (r->error == EAI_AGAIN)
        return "host name not found: the name server failed or is silent";
    if (r->error == EAI_MEMORY || r->error == EAI_SYSTEM)
        return "name lookup failed: no memory, thread or descriptor is left";
    return "host name not found";
}
