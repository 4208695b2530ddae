// SPDX-License-Identifier: Apache-2.0
#include "base/heap.h"

#include <stdlib.h>

#include "base/xalloc.h"

static void put_at(struct heap *h, size_t place, struct heap_node *n) {
    h->items[place - 1] = n;
    n->place = (uint32_t)place;
}

static bool before(const struct heap_node *a, const struct heap_node *b) {
    return a->key != b->key ? a->key < b->key : a->tie < b->tie;
}

/* Moves the node up or down, until no parent has a higher key than its children. */
static void sift(struct heap *h, struct heap_node *n) {
    size_t at = n->place;
    for (; at > 1 && before(n, h->items[at / 2 - 1]); at /= 2)
        put_at(h, at, h->items[at / 2 - 1]);
    for (size_t child; (child = at * 2) <= h->count; at = child) {
        if (child < h->count && before(h->items[child], h->items[child - 1]))
            child++;
        if (!before(h->items[child - 1], n))
            break;
        put_at(h, at, h->items[child - 1]);
    }
    put_at(h, at, n);
}

void heap_put(struct heap *h, struct heap_node *n, int64_t key) {
    if (!n->place) {
        xgrow(&h->items, &h->capacity, h->count + 1, sizeof(struct heap_node *));
        put_at(h, ++h->count, n);
    }
    n->key = key;
    sift(h, n);
}

void heap_remove(struct heap *h, struct heap_node *n) {
    if (!n->place)
        return;
    size_t at = n->place;
    struct heap_node *last = h->items[--h->count];
    n->place = 0;
    if (last == n)
        return;
    put_at(h, at, last);
    sift(h, last);
}

struct heap_node *heap_first(const struct heap *h) {
    return h->count ? h->items[0] : NULL;
}

void heap_free(struct heap *h) {
    free(h->items);
    *h = (struct heap){0};
}
