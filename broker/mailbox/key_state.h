// SPDX-License-Identifier: Apache-2.0
/* The state that keys.c stores for each key. */
#ifndef MAILROOM_MAILBOX_KEY_STATE_H
#define MAILROOM_MAILBOX_KEY_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "base/heap.h"

struct offsets { /* ascending */
    uint64_t *items;
    size_t head, count, capacity; /* items[head .. head+count) */
};

struct key { /* by key, or ordered keys: a key with delivered, returning or blocked messages */
    uint32_t hash;
    UT_hash_handle hh;
    struct consumer *owner;   /* gets all messages of the key while some are delivered or returning */
    struct key *prev, *next;  /* keys of the owner */
    uint64_t delivered;       /* messages that are DELIVERED or ACKING */
    bool contested;           /* two consumers hold messages: no more until these are settled or returned */
    struct offsets returning; /* REQUEUEING or DELAYED */
    struct offsets blocked;   /* MESSAGE_BLOCKED */
    struct key *list_prev, *list_next; /* `blocked` of the owner or the queue */
    bool listed;
    /* Only with ordered keys, which have no owner and are never contested. */
    uint64_t latest;       /* offset of the message that was last delivered or returned; UINT64_MAX: none */
    struct heap_node line; /* in queue->key_lines while messages are blocked */
};

#endif
