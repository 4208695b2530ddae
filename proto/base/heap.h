// SPDX-License-Identifier: Apache-2.0
/* A binary min-heap, for timers and for the consumers with credit. The nodes are members of other structs, so
 * that each can be moved or removed by itself. Equal nodes are in any order. */
#ifndef MAILROOM_BASE_HEAP_H
#define MAILROOM_BASE_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct heap_node {
    int64_t key;
    int64_t tie;    /* decides between equal keys; set it before heap_put */
    uint32_t place; /* from 1; 0: not in a heap */
    uint8_t kind; /* for the owner: which struct contains the node */
};

struct heap {
    struct heap_node **items;
    size_t count, capacity;
};

void heap_put(struct heap *h, struct heap_node *n, int64_t key); /* inserts or moves the node */
void heap_remove(struct heap *h, struct heap_node *n);           /* does nothing if it is not in a heap */
struct heap_node *heap_first(const struct heap *h);              /* NULL: empty */
void heap_free(struct heap *h);                                  /* the array, not the nodes */

#endif
