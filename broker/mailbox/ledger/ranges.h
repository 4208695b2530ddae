// SPDX-License-Identifier: Apache-2.0
/*
 * An ordered map from disjoint ranges of offsets to a small value. A million messages in
 * the same state cost one range. Adjacent ranges of equal value are always merged, so that
 * equal content has one form (checkpoints are compared byte by byte).
 *
 * A two-level sorted array: a lookup is a binary search, an insert moves at most one chunk.
 * A lookup beside the previous one needs no search, so a walk in order takes linear time.
 * Pointers to ranges are valid until the next change of the map.
 */
#ifndef MAILROOM_MAILBOX_RANGES_H
#define MAILROOM_MAILBOX_RANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct range_value {
    uint64_t a, b, c;
};

struct range {
    uint64_t first, end; /* [first, end) */
    struct range_value value;
};

struct range_chunk {
    struct range *items;
    uint16_t count, capacity;
    uint16_t front; /* unused items before `items`, so that removing the first ones moves no others */
    uint64_t end;   /* of its last item, so that a search reads no other chunk's items */
    uint64_t kinds; /* for ranges_find: bit n is set if an item may have value.a == n */
};

struct ranges { /* all zero: empty */
    struct range_chunk *chunks;
    size_t count, capacity;
    size_t front;   /* unused chunks before `chunks`, so that removing one near the start moves few others */
    uint64_t total; /* offsets covered */
    size_t items;   /* in all chunks */
    struct {
        uint32_t chunk, item;
    } finger; /* where the last lookup ended; it may be outdated */
};

void ranges_free(struct ranges *s); /* afterwards, the map is empty and usable */
struct ranges ranges_copy(const struct ranges *s);
/* The first range that ends above `offset`: the one that covers it, or the next; NULL: none. */
const struct range *ranges_from(const struct ranges *s, uint64_t offset);
/* The range that covers `offset`, or NULL. */
const struct range *ranges_at(const struct ranges *s, uint64_t offset);
bool ranges_has(const struct ranges *s, uint64_t offset);
/* The first range that ends above `offset` and has value.a == kind (below 64); skips chunks without any. */
const struct range *ranges_find(const struct ranges *s, uint64_t offset, uint64_t kind);
/* The same for several kinds, one bit for each. */
const struct range *ranges_find_any(const struct ranges *s, uint64_t offset, uint64_t kinds);
/* Sets the value of [first, end). Does nothing if the range is empty. */
void ranges_set(struct ranges *s, uint64_t first, uint64_t end, struct range_value value);
void ranges_add(struct ranges *s, uint64_t first, uint64_t end); /* with a value of zeros */
/* Removes [first, end) from the map. */
void ranges_clear(struct ranges *s, uint64_t first, uint64_t end);
/* The same for all ranges of another map, in linear time. value NULL: that of each range. */
void ranges_set_all(struct ranges *s, const struct ranges *where, const struct range_value *value);
void ranges_add_all(struct ranges *s, const struct ranges *more);
void ranges_clear_all(struct ranges *s, const struct ranges *gone);
void ranges_keep_only(struct ranges *s, const struct ranges *kept);
uint64_t ranges_end(const struct ranges *s); /* of the last range; 0: there is none */
/* How many offsets of [first, end) are covered. */
uint64_t ranges_covered(const struct ranges *s, uint64_t first, uint64_t end);
/* The next uncovered range [*at, *stop) within [*at, end); false if there is none.
 * Loop: for (at = first; ranges_gap(s, &at, end, &stop); at = stop). */
bool ranges_gap(const struct ranges *s, uint64_t *at, uint64_t end, uint64_t *stop);
/* Where a piece of [first, end) with at most so many ranges (not 0) ends. */
uint64_t ranges_piece_end(const struct ranges *s, uint64_t first, uint64_t end, size_t most);
static inline size_t ranges_count(const struct ranges *s) {
    return s->items;
}
size_t ranges_memory(const struct ranges *s); /* bytes, about */

#endif
