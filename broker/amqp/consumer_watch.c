// SPDX-License-Identifier: Apache-2.0
#include "amqp/consumer_watch.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/xalloc.h"
#include "client/lib/proxy/proxy.h"

struct bell {
    struct loop_event event; /* first */
    atomic_bool posted;
    struct loop *loop;
    struct connection *connection;
    struct bell *prev, *next; /* in supply.bells */
    mr_consumer *consumer;
    struct proxy_memory charged;
    void (*ring)(void *owner);
    void *owner; /* NULL: stopped while it was posted, so the event frees it */
};

void bell_recount(struct bell *b) {
    struct proxy_memory bytes = proxy_memory_of(b->consumer);
    account_recharge(&b->connection->memory[USE_DELIVERIES], &b->charged.waiting, bytes.waiting);
    account_recharge(&b->connection->memory[USE_UNACKED], &b->charged.taken, bytes.taken);
}

static void on_event(struct loop_event *event) {
    struct bell *b = (struct bell *)event;
    atomic_store(&b->posted, false);
    if (!b->owner) {
        free(b);
        return;
    }
    bell_recount(b);
    supply_check(b->connection->tenant);
    b->ring(b->owner);
}

static void post(void *bell) {
    struct bell *b = bell;
    if (!atomic_exchange(&b->posted, true))
        loop_post(b->loop, &b->event);
}

struct bell *bell_new(struct connection *c, mr_consumer *consumer, void (*ring)(void *owner), void *owner) {
    struct bell *b = xmalloc(sizeof *b);
    *b = (struct bell){.event.fire = on_event,
                       .loop = c->server->loop,
                       .connection = c,
                       .consumer = consumer,
                       .ring = ring,
                       .owner = owner};
    DL_APPEND(c->supply.bells, b);
    c->tenant->consumers_count++;
    proxy_limit_supply(consumer, supply_limits(c));
    proxy_watch(consumer, post, b);
    return b;
}

void bell_stop(struct bell **bell) {
    struct bell *b = *bell;
    if (!b)
        return;
    *bell = NULL;
    proxy_watch(b->consumer, NULL, NULL);
    account_release(&b->connection->memory[USE_DELIVERIES], b->charged.waiting);
    account_release(&b->connection->memory[USE_UNACKED], b->charged.taken);
    DL_DELETE(b->connection->supply.bells, b);
    b->connection->tenant->consumers_count--;
    b->owner = NULL;
    if (!atomic_load(&b->posted))
        free(b);
}

void bells_recount(const struct connection *c) {
    for (struct bell *b = c->supply.bells; b; b = b->next)
        bell_recount(b);
}

void bells_limit(const struct connection *c) {
    struct proxy_supply limits = supply_limits(c);
    for (const struct bell *b = c->supply.bells; b; b = b->next)
        proxy_limit_supply(b->consumer, limits);
}

void bells_ring(const struct connection *c) {
    for (struct bell *b = c->supply.bells; b; b = b->next)
        post(b);
}
