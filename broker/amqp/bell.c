// SPDX-License-Identifier: Apache-2.0
#include "amqp/bell.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/proxy.h"

struct bell {
    struct loop_event event; /* first */
    atomic_bool posted;
    struct loop *loop;
    mr_consumer *consumer;
    void (*ring)(void *owner);
    void *owner; /* NULL: stopped while it was posted, so the event frees it */
};

static void on_event(struct loop_event *event) {
    struct bell *b = (struct bell *)event;
    atomic_store(&b->posted, false);
    if (b->owner)
        b->ring(b->owner);
    else
        free(b);
}

static void post(void *bell) {
    struct bell *b = bell;
    if (!atomic_exchange(&b->posted, true))
        loop_post(b->loop, &b->event);
}

struct bell *bell_new(struct loop *loop, mr_consumer *consumer, void (*ring)(void *owner), void *owner) {
    struct bell *b = xmalloc(sizeof *b);
    *b = (struct bell){
        .event.fire = on_event, .loop = loop, .consumer = consumer, .ring = ring, .owner = owner};
    proxy_watch(consumer, post, b);
    return b;
}

void bell_stop(struct bell **bell) {
    struct bell *b = *bell;
    if (!b)
        return;
    *bell = NULL;
    proxy_watch(b->consumer, NULL, NULL);
    b->owner = NULL;
    if (!atomic_load(&b->posted))
        free(b);
}
