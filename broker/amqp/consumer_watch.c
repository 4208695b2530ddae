// SPDX-License-Identifier: Apache-2.0
#include "amqp/consumer_watch.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/xalloc.h"
#include "client/lib/proxy/proxy.h"

struct consumer_watch {
    struct loop_event event; /* first */
    atomic_bool posted;
    struct loop *loop;
    struct connection *connection;
    struct consumer_watch *prev, *next; /* in supply.watches */
    mr_consumer *consumer;
    struct proxy_memory charged;
    void (*notify)(void *owner);
    void *owner; /* NULL: stopped while it was posted, so the event frees it */
};

void consumer_watch_recount(struct consumer_watch *w) {
    struct proxy_memory bytes = proxy_memory_of(w->consumer);
    account_recharge(&w->connection->memory[USE_DELIVERIES], &w->charged.waiting, bytes.waiting);
    account_recharge(&w->connection->memory[USE_UNACKED], &w->charged.taken, bytes.taken);
}

static void on_event(struct loop_event *event) {
    struct consumer_watch *w = (struct consumer_watch *)event;
    atomic_store(&w->posted, false);
    if (!w->owner) {
        free(w);
        return;
    }
    consumer_watch_recount(w);
    supply_check(w->connection->tenant);
    w->notify(w->owner);
}

static void post(void *watch) {
    struct consumer_watch *w = watch;
    if (!atomic_exchange(&w->posted, true))
        loop_post(w->loop, &w->event);
}

struct consumer_watch *consumer_watch_new(struct connection *c, mr_consumer *consumer,
                                          void (*notify)(void *owner), void *owner) {
    struct consumer_watch *w = xmalloc(sizeof *w);
    *w = (struct consumer_watch){.event.fire = on_event,
                                 .loop = c->server->loop,
                                 .connection = c,
                                 .consumer = consumer,
                                 .notify = notify,
                                 .owner = owner};
    DL_APPEND(c->supply.watches, w);
    c->tenant->consumers_count++;
    proxy_limit_supply(consumer, supply_limits(c));
    proxy_watch(consumer, post, w);
    return w;
}

void consumer_watch_stop(struct consumer_watch **watch) {
    struct consumer_watch *w = *watch;
    if (!w)
        return;
    *watch = NULL;
    proxy_watch(w->consumer, NULL, NULL);
    account_release(&w->connection->memory[USE_DELIVERIES], w->charged.waiting);
    account_release(&w->connection->memory[USE_UNACKED], w->charged.taken);
    DL_DELETE(w->connection->supply.watches, w);
    w->connection->tenant->consumers_count--;
    w->owner = NULL;
    if (!atomic_load(&w->posted))
        free(w);
}

void consumer_watches_recount(const struct connection *c) {
    for (struct consumer_watch *w = c->supply.watches; w; w = w->next)
        consumer_watch_recount(w);
}

void consumer_watches_limit(const struct connection *c) {
    struct proxy_supply limits = supply_limits(c);
    for (const struct consumer_watch *w = c->supply.watches; w; w = w->next)
        proxy_limit_supply(w->consumer, limits);
}

void consumer_watches_notify(const struct connection *c) {
    for (struct consumer_watch *w = c->supply.watches; w; w = w->next)
        post(w);
}
