// SPDX-License-Identifier: Apache-2.0
/* A key's queue: ascending offsets, packed as gaps. It grows at its end, and shrinks at its head. */
#ifndef MAILROOM_MAILBOX_KEY_QUEUE_H
#define MAILROOM_MAILBOX_KEY_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

enum { KEY_QUEUE_SMALL_BYTES = 128 }; /* a capacity that a key gets even if memory is short */

/* In `bytes`, a run is the varint 2 * gap for one offset, or 2 * gap + 1 and then its length. */
struct key_queue {
    uint64_t first, end; /* the first run, which is not in `bytes`; equal: there is none */
    uint64_t last;       /* the end of the last run */
    uint8_t *bytes;
    uint32_t head, size, capacity;
    bool has_stale; /* a message behind the first one has left, and is still listed */
};

static inline uint64_t key_queue_first(const struct key_queue *l) {
    return l->first < l->end ? l->first : UINT64_MAX;
}

#endif
