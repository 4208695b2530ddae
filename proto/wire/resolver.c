// SPDX-License-Identifier: Apache-2.0
#include "wire/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/xalloc.h"
#include "wire/loop_private.h"

enum { URL_BYTES = 320, NUMERIC_BYTES = 64, PORT_BYTES = 8 };

struct addresses {
    char hosts[RESOLVER_ADDRESSES_MAX][NUMERIC_BYTES];
    size_t count;
};

enum lookup_state { LOOKUP_RUNNING, LOOKUP_POSTED, LOOKUP_ABANDONED };

/* Its thread frees it if it was abandoned, else its event does. */
struct lookup {
    pthread_mutex_t lock;
    enum lookup_state state;
    struct loop *loop;
    struct loop_event done;
    struct host_name *name; /* NULL: freed after the event was posted */
    char host[URL_BYTES];
    struct addresses found;
    int error; /* of getaddrinfo */
};

/* Shared by the loop's resolvers with this name, and freed with the last one. */
struct host_name {
    struct host_name *prev, *next;
    struct resolver *resolvers;
    char host[URL_BYTES];
    struct addresses known;
    struct lookup *lookup; /* in progress */
    usec_t started_at, fresh_until;
    int error;
};

struct resolver {
    struct resolver *prev, *next;
    struct loop *loop;
    void (*ready)(void *ctx);
    void *ctx;
    struct host_name *name; /* NULL: the url has none */
    char port[PORT_BYTES], current[URL_BYTES], preferred[URL_BYTES];
    struct addresses round;
    size_t used; /* addresses of the round */
    struct loop_timer patience;
};

static const char *url_of(const struct resolver *r, const char *host, char out[URL_BYTES]) {
    snprintf(out, URL_BYTES, strchr(host, ':') ? "tcp://[%s]:%s" : "tcp://%s:%s", host, r->port);
    return out;
}

static void begin_round(struct resolver *r) {
    char url[URL_BYTES];
    r->used = 0;
    if (!r->name) {
        r->round.count = 1;
        return;
    }
    const struct addresses *known = &r->name->known;
    r->round = *known;
    for (size_t i = 1; i < known->count; i++)
        if (strcmp(url_of(r, known->hosts[i], url), r->preferred) == 0) {
            memcpy(r->round.hosts[0], known->hosts[i], NUMERIC_BYTES);
            memcpy(r->round.hosts[i], known->hosts[0], NUMERIC_BYTES);
            return;
        }
}

static void on_waited(struct loop_timer *timer) {
    struct resolver *r = container_of(timer, struct resolver, patience);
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
    l->error = getaddrinfo(l->host, NULL, &hints, &all);
    for (const struct addrinfo *a = all; a && l->found.count < RESOLVER_ADDRESSES_MAX; a = a->ai_next)
        l->found.count += getnameinfo(a->ai_addr, a->ai_addrlen, l->found.hosts[l->found.count],
                                      NUMERIC_BYTES, NULL, 0, NI_NUMERICHOST) == 0;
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
    struct host_name *name = l->name;
    if (name) {
        name->lookup = NULL;
        name->error = l->error;
        name->fresh_until = loop_now(l->loop) + RESOLVER_REUSE_USEC;
        if (l->found.count)
            name->known = l->found;
        for (struct resolver *r = name->resolvers; r; r = r->next)
            if (resolver_waits(r))
                loop_timer_start(r->loop, &r->patience, loop_now(r->loop));
    } else {
        l->loop->attached--;
    }
    lookup_free(l);
}

static void lookup_start(struct loop *loop, struct host_name *name) {
    struct lookup *l = xmalloc(sizeof *l);
    pthread_t thread;
    *l = (struct lookup){
        .lock = PTHREAD_MUTEX_INITIALIZER, .loop = loop, .done.fire = on_looked_up, .name = name};
    memcpy(l->host, name->host, sizeof l->host);
    name->started_at = loop_now(loop);
    sigset_t before; /* the loop may run on a program's thread, which takes signals */
    pthread_sigmask(SIG_BLOCK, NULL, &before);
    loop_block_signals();
    int rc = pthread_create(&thread, NULL, look_up, l);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0) {
        pthread_detach(thread);
        name->lookup = l;
    } else {
        name->error = EAI_MEMORY;
        lookup_free(l);
    }
}

static struct host_name *name_of(struct loop *loop, const char host[URL_BYTES]) {
    for (struct host_name *name = loop->host_names; name; name = name->next)
        if (strcmp(name->host, host) == 0)
            return name;
    struct host_name *name = xcalloc(1, sizeof *name);
    memcpy(name->host, host, sizeof name->host);
    DL_APPEND(loop->host_names, name);
    return name;
}

static void name_free(struct loop *loop, struct host_name *name) {
    struct lookup *l = name->lookup;
    if (l) {
        pthread_mutex_lock(&l->lock);
        loop->attached += l->state == LOOKUP_POSTED; /* loop_drain waits for its event */
        l->state = LOOKUP_ABANDONED;
        l->name = NULL;
        pthread_mutex_unlock(&l->lock);
    }
    DL_DELETE(loop->host_names, name);
    free(name);
}

struct resolver *resolver_new(struct loop *loop, const char *url, void (*ready)(void *ctx), void *ctx) {
    struct resolver *r = xmalloc(sizeof *r);
    struct in_addr numeric;
    char host[URL_BYTES] = "";
    *r = (struct resolver){.loop = loop, .ready = ready, .ctx = ctx, .patience.fire = on_waited};
    if (sscanf(url, "tcp://%319[^:[]:%7[0-9]", host, r->port) != 2 ||
        inet_pton(AF_INET, host, &numeric) == 1) {
        snprintf(r->current, sizeof r->current, "%s", url);
    } else {
        r->name = name_of(loop, host);
        DL_APPEND(r->name->resolvers, r);
    }
    return r;
}

void resolver_free(struct resolver *r) {
    if (!r)
        return;
    if (r->name) {
        DL_DELETE(r->name->resolvers, r);
        if (!r->name->resolvers)
            name_free(r->loop, r->name);
    }
    loop_timer_stop(r->loop, &r->patience);
    free(r);
}

void resolver_rewind(struct resolver *r) {
    struct host_name *name = r->name;
    usec_t now = loop_now(r->loop), until = now;
    begin_round(r);
    if (!name)
        return;
    if (!name->lookup && now >= name->fresh_until)
        lookup_start(r->loop, name);
    if (name->lookup)
        until = name->known.count ? name->started_at + RESOLVER_FRESH_USEC : now + RESOLVER_FIRST_USEC;
    /* A round without addresses also ends through `ready`. */
    if (until > now || !name->known.count)
        loop_timer_start(r->loop, &r->patience, until);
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
    if (r->name)
        url_of(r, r->round.hosts[r->used], r->current);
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
    int error = r->name ? r->name->error : 0;
    if (r->name && r->name->lookup)
        return "name lookup timed out";
    if (error == EAI_AGAIN)
        return "host name not found: the name server failed or is silent";
    if (error == EAI_MEMORY || error == EAI_SYSTEM)
        return "name lookup failed: no memory, thread or descriptor is left";
    return "host name not found";
}
