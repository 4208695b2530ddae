// SPDX-License-Identifier: Apache-2.0
/*
 * The positions of a partition's live batches, ascending by index. A backlog of single messages has one for
 * each, so they take only 16 bytes: neighbours share their epoch and most of their index in a span.
 */
#ifndef MAILROOM_JOURNAL_LIVE_H
#define MAILROOM_JOURNAL_LIVE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    SLOT_DEAD = 1,
    SLOT_CHECKED = 2, /* staged: written or read since the start */
    SLOT_JOINED = 4,
    SLOT_LENT = 8, /* joined: a staged slot has the same record, and counts as the tail's user */
    SLOT_BAD = 16  /* of a log: the last read has failed (holes.h) */
};

struct slot {
    uint32_t segment; /* 0: the bytes are lost */
    uint32_t offset;
    union { /* see slot_bytes */
        uint32_t bytes;
        uint32_t tail; /* with SLOT_JOINED: an index into its segment's tails */
    };
    uint8_t type;
    uint8_t flags;
    uint16_t above; /* in a live_list: its index minus that of its span */
};

static inline bool slot_is_hole(const struct slot *slot) {
    return !slot->segment || slot->flags & SLOT_BAD;
}

struct live_span {
    uint64_t index, epoch;
    size_t first; /* of its items */
};

struct live_list {
    struct slot *items;
    size_t count, capacity;
    struct live_span *spans;
    size_t spans_count, spans_capacity;
};

/* An item of a list; valid until the list changes. */
struct live_cursor {
    struct slot *slot; /* NULL: after the last one */
    uint64_t index, epoch;
    size_t item, span;
};

/* The first item with this index or a higher one. */
struct live_cursor live_from(const struct live_list *l, uint64_t index);
void live_next(const struct live_list *l, struct live_cursor *c);
/* NULL: none. epoch may be NULL. */
struct slot *live_find(const struct live_list *l, uint64_t index, uint64_t *epoch);
/* The index must be above all others. */
void live_append(struct live_list *l, uint64_t index, uint64_t epoch, struct slot slot);
/* At any index; fast only at the end. Returns the slot that it replaces, or zeros. */
struct slot live_put(struct live_list *l, uint64_t index, uint64_t epoch, struct slot slot);
struct slot live_pop(struct live_list *l); /* removes the last item */
bool live_shrink(struct live_list *l);     /* frees some unused capacity. True: none is left */
size_t live_memory(const struct live_list *l);
void live_free(struct live_list *l);

#endif
