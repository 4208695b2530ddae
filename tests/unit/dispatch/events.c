// SPDX-License-Identifier: Apache-2.0
#include "events.h"

#include <stdlib.h>
#include <string.h>

#include "base/heap.h"
#include "base/xalloc.h"

struct event {
    struct heap_node node;
    void (*happen)(void *data);
    max_align_t data[];
};

static struct heap events;
static usec_t now;
static int64_t added;

usec_t events_now(void) {
    return now;
}

void events_add(usec_t delay, void (*happen)(void *data), const void *data, size_t size) {
    struct event *e = xmalloc(sizeof *e + size);
    e->node = (struct heap_node){.tie = added++};
    e->happen = happen;
    if (size)
        memcpy(e->data, data, size);
    heap_put(&events, &e->node, now + delay);
}

static struct event *take_first(void) {
    struct heap_node *first = heap_first(&events);
    now = first->key;
    heap_remove(&events, first);
    return (struct event *)(void *)first;
}

void events_step(void) {
    struct event *e = take_first();
    e->happen(e->data);
    free(e);
}

void events_reset(void) {
    while (events.count)
        free(take_first());
    now = 0;
}
