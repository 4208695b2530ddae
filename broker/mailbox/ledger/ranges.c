// SPDX-License-Identifier: Apache-2.0
#include "mailbox/ledger/ranges.h"

#include <stdlib.h>
#include <string.h>

#include "base/bulk.h"
#include "base/large.h"
#include "base/minmax.h"
#include "base/search.h"
#include "base/xalloc.h"

enum { RANGES_CHUNK_MAX = 128, RANGES_CHUNK_MIN = 4, FREED_CHUNKS_MAX = 1024 };
enum { SINGLE_CHANGE_COST = 8 }; /* of one range, beside copying one in a pass through the map */

struct place { /* a position: chunk and item; chunk == count: the end */
    size_t chunk;
    uint32_t item;
};

/* Copies of a map share the items of a chunk until one of them changes these. */
struct shared {
    size_t users;
    struct range items[];
};

static struct shared *shared_of(const struct range_chunk *c) {
    return (struct shared *)(void *)(c->items - c->front) - 1;
}

static void items_drop(const struct range_chunk *c) {
    if (c->items && --shared_of(c)->users == 0)
        free(shared_of(c));
}

/* Gives the chunk new items, as a copy of `from`. */
static void items_renew(struct range_chunk *c, const struct range *from) {
    struct shared *fresh = xmalloc(sizeof *fresh + c->capacity * sizeof *c->items);
    fresh->users = 1;
    if (c->count)
        memcpy(fresh->items, from, c->count * sizeof *from);
    items_drop(c);
    c->items = fresh->items;
    c->front = 0;
}

static struct range_chunk *chunk_to_change(struct ranges *s, size_t at) {
    struct range_chunk *c = &s->chunks[at];
    if (c->items && shared_of(c)->users > 1)
        items_renew(c, c->items);
    return c;
}

struct ranges ranges_copy(const struct ranges *s) {
    struct ranges copy = {.count = s->count, .capacity = s->count, .total = s->total, .items = s->items};
    copy.chunks = s->count ? xmalloc(s->count * sizeof *s->chunks) : NULL;
    for (size_t i = 0; i < s->count; i++) {
        const struct range_chunk *c = &s->chunks[i];
        copy.chunks[i] = *c;
        shared_of(c)->users++;
    }
    return copy;
}

static bool free_some(void *ranges) {
    struct ranges *s = ranges;
    for (size_t i = 0; s->count && i < FREED_CHUNKS_MAX; i++)
        items_drop(&s->chunks[--s->count]);
    if (s->count)
        return false;
    free(s->chunks - s->front);
    free(s);
    return true;
}

void ranges_free(struct ranges *s) {
    if (s->chunks)
        large_dispose(free_some, memcpy(xmalloc(sizeof *s), s, sizeof *s));
    *s = (struct ranges){0};
}

static uint64_t chunk_end(const struct ranges *s, size_t chunk) {
    return s->chunks[chunk].end;
}

/* After a change of the chunk's items, of which there must be one. */
static void note_end(struct range_chunk *c) {
    c->end = c->items[c->count - 1].end;
}

/* Some chunk must end above the offset. */
static size_t chunk_of(const struct ranges *s, uint64_t offset) {
    size_t near = s->finger.chunk;
    bool is_near = near < s->count && offset < chunk_end(s, near) && (!near || chunk_end(s, near - 1) <= offset);
    return is_near ? near : LOWER_BOUND(i, 0, s->count, chunk_end(s, i) <= offset);
}

/* The chunk must end above the offset. */
static uint32_t item_of(const struct range_chunk *c, uint64_t offset, uint32_t near) {
    if (near < c->count && c->items[near].end <= offset)
        near++;
    bool is_near = near < c->count && offset < c->items[near].end && (!near || c->items[near - 1].end <= offset);
    return is_near ? near : (uint32_t)LOWER_BOUND(i, 0, c->count, c->items[i].end <= offset);
}

/* The first range with end > offset. */
static struct place place_of(const struct ranges *s, uint64_t offset) {
    bulk_mark();
    if (!s->count || chunk_end(s, s->count - 1) <= offset)
        return (struct place){s->count, 0};
    struct place p = {chunk_of(s, offset), 0};
    p.item = item_of(&s->chunks[p.chunk], offset, s->finger.item);
    struct ranges *moved = (struct ranges *)(uintptr_t)s; /* the finger is no part of the map's content */
    moved->finger.chunk = (uint32_t)p.chunk;
    moved->finger.item = p.item;
    return p;
}

static struct range *range_of(const struct ranges *s, struct place p) {
    return p.chunk < s->count ? &s->chunks[p.chunk].items[p.item] : NULL;
}

static void chunk_remove(struct ranges *s, size_t at) {
    items_drop(&s->chunks[at]);
    if (at >= --s->count / 2) {
        memmove(&s->chunks[at], &s->chunks[at + 1], (s->count - at) * sizeof *s->chunks);
        return;
    }
    s->chunks = memmove(s->chunks + 1, s->chunks, at * sizeof *s->chunks);
    s->front++;
    s->capacity--;
}

static void chunk_insert(struct ranges *s, size_t at) {
    if (s->count == s->capacity && s->front) {
        s->chunks = memmove(s->chunks - s->front, s->chunks, s->count * sizeof *s->chunks);
        s->capacity += s->front;
        s->front = 0;
    }
    xgrow(&s->chunks, &s->capacity, s->count + 1, sizeof *s->chunks);
    memmove(&s->chunks[at + 1], &s->chunks[at], (s->count - at) * sizeof *s->chunks);
    s->chunks[at] = (struct range_chunk){0};
    s->count++;
}

static struct place next_place(const struct ranges *s, struct place p) {
    return p.item + 1 < s->chunks[p.chunk].count ? (struct place){p.chunk, p.item + 1}
                                                 : (struct place){p.chunk + 1, 0};
}

/* The range before p; NULL if p is the first. */
static struct range *range_before(const struct ranges *s, struct place *p) {
    if (p->item == 0 && p->chunk == 0)
        return NULL;
    *p = p->item ? (struct place){p->chunk, p->item - 1}
                 : (struct place){p->chunk - 1, s->chunks[p->chunk - 1].count - 1};
    return range_of(s, *p);
}

static void write_at(struct ranges *s, struct place p, struct range r) {
    chunk_to_change(s, p.chunk)->items[p.item] = r;
    s->chunks[p.chunk].kinds |= (uint64_t)1 << (r.value.a & 63);
    note_end(&s->chunks[p.chunk]);
}

/* Inserts r before p; returns its position. */
static struct place insert_at(struct ranges *s, struct place p, struct range r) {
    if (s->count == 0)
        chunk_insert(s, 0);
    if (p.item == 0 && p.chunk > 0) /* append to the previous chunk */
        p = (struct place){p.chunk - 1, s->chunks[p.chunk - 1].count};
    if (s->chunks[p.chunk].count == RANGES_CHUNK_MAX) { /* move the upper part to a new chunk behind it */
        chunk_insert(s, p.chunk + 1);
        struct range_chunk *low = &s->chunks[p.chunk], *high = low + 1;
        /* a map that grows in order keeps its chunks nearly full */
        low->count = p.item > RANGES_CHUNK_MAX * 7 / 8 ? RANGES_CHUNK_MAX * 7 / 8 : RANGES_CHUNK_MAX / 2;
        *high = (struct range_chunk){
            .count = RANGES_CHUNK_MAX - low->count, .capacity = RANGES_CHUNK_MAX, .kinds = low->kinds};
        items_renew(high, &low->items[low->count]);
        note_end(low);
        note_end(high);
        if (p.item > low->count)
            p = (struct place){p.chunk + 1, p.item - low->count};
    }
    struct range_chunk *c = chunk_to_change(s, p.chunk);
    if (c->count == c->capacity) {
        c->capacity = c->capacity ? c->capacity * 2 : RANGES_CHUNK_MIN;
        items_renew(c, c->items);
    }
    if (c->front + c->count == c->capacity) {
        c->items = memmove(c->items - c->front, c->items, c->count * sizeof *c->items);
        c->front = 0;
    }
    memmove(&c->items[p.item + 1], &c->items[p.item], (c->count - p.item) * sizeof *c->items);
    c->count++;
    write_at(s, p, r);
    return p;
}

static void remove_at(struct ranges *s, struct place p, size_t count) {
    while (count > 0) {
        struct range_chunk *c = chunk_to_change(s, p.chunk);
        uint32_t here = c->count - p.item < count ? c->count - p.item : (uint32_t)count;
        c->count -= here;
        count -= here;
        if (p.item < c->count / 2u) {
            c->items = memmove(c->items + here, c->items, p.item * sizeof *c->items);
            c->front += here;
        } else {
            memmove(&c->items[p.item], &c->items[p.item + here], (c->count - p.item) * sizeof *c->items);
        }
        if (c->count == 0) {
            chunk_remove(s, p.chunk);
        } else if (p.item == c->count) {
            note_end(c);
            p = (struct place){p.chunk + 1, 0};
        }
    }
}

static bool value_equal(struct range_value x, struct range_value y) {
    return x.a == y.a && x.b == y.b && x.c == y.c;
}

/* Sets [first, end) to `value`, or removes it (NULL). Ranges that overlap its edges are cut, or merged with
 * it if they have the same value. */
static void replace(struct ranges *s, uint64_t first, uint64_t end, const struct range_value *value) {
    struct range new[3], middle = {first, end, value ? *value : (struct range_value){0}};
    size_t new_count = 0, old_count = 0;
    struct place at = place_of(s, first), before = at;
    const struct range *r = range_of(s, at);
    if (r && r->first < first && value && value_equal(r->value, *value))
        middle.first = r->first;
    else if (r && r->first < first)
        new[new_count++] = (struct range){r->first, first, r->value};
    else if (value && (r = range_before(s, &before)) && r->end == first && value_equal(r->value, *value)) {
        middle.first = r->first;
        at = before;
    }
    struct range rest = {end, end, {0}};
    for (struct place p = at; (r = range_of(s, p)); p = next_place(s, p)) {
        bool merges = value && r->first <= end && value_equal(r->value, *value);
        if (r->first >= end && !merges)
            break;
        old_count++;
        s->total -= r->end - r->first;
        if (r->end > end && merges)
            middle.end = r->end;
        else if (r->end > end)
            rest = (struct range){end, r->end, r->value};
    }
    if (value)
        new[new_count++] = middle;
    if (rest.end > end)
        new[new_count++] = rest;
    s->items += new_count - old_count;
    for (size_t i = 0; i < new_count; i++) {
        s->total += new[i].end - new[i].first;
        if (old_count > 0) {
            old_count--;
            write_at(s, at, new[i]);
        } else {
            at = insert_at(s, at, new[i]);
        }
        at = next_place(s, at);
    }
    remove_at(s, at, old_count);
}

/* The common case of a map that grows in order. False: the range needs more than the next free item. */
static bool append(struct ranges *s, struct range r) {
    struct range_chunk *c = s->count ? &s->chunks[s->count - 1] : NULL;
    if (!c || c->front + c->count == c->capacity || r.first <= c->end)
        return false;
    bulk_mark();
    chunk_to_change(s, s->count - 1)->count++;
    write_at(s, (struct place){s->count - 1, c->count - 1u}, r);
    s->items++;
    s->total += r.end - r.first;
    return true;
}

void ranges_set(struct ranges *s, uint64_t first, uint64_t end, struct range_value value) {
    if (first < end && !append(s, (struct range){first, end, value}))
        replace(s, first, end, &value);
}

void ranges_add(struct ranges *s, uint64_t first, uint64_t end) {
    ranges_set(s, first, end, (struct range_value){0});
}

void ranges_clear(struct ranges *s, uint64_t first, uint64_t end) {
    if (first < end && s->count)
        replace(s, first, end, NULL);
}

const struct range *ranges_from(const struct ranges *s, uint64_t offset) {
    return range_of(s, place_of(s, offset));
}

const struct range *ranges_at(const struct ranges *s, uint64_t offset) {
    const struct range *r = ranges_from(s, offset);
    return r && r->first <= offset ? r : NULL;
}

bool ranges_has(const struct ranges *s, uint64_t offset) {
    return ranges_at(s, offset) != NULL;
}

const struct range *ranges_find(const struct ranges *s, uint64_t offset, uint64_t kind) {
    return ranges_find_any(s, offset, (uint64_t)1 << kind);
}

const struct range *ranges_find_any(const struct ranges *s, uint64_t offset, uint64_t kinds) {
    for (struct place p = place_of(s, offset); p.chunk < s->count; p = (struct place){p.chunk + 1, 0}) {
        struct range_chunk *c = &s->chunks[p.chunk];
        if (!(c->kinds & kinds))
            continue;
        for (uint32_t i = p.item; i < c->count; i++)
            if (c->items[i].value.a < 64 && kinds >> c->items[i].value.a & 1)
                return &c->items[i];
        if (p.item == 0)
            c->kinds &= ~kinds;
    }
    return NULL;
}

uint64_t ranges_covered(const struct ranges *s, uint64_t first, uint64_t end) {
    uint64_t sum = 0;
    const struct range *r;
    if (!s->count || first >= end)
        return 0;
    for (struct place p = place_of(s, first); (r = range_of(s, p)) && r->first < end;
         p = next_place(s, p)) {
        uint64_t low = r->first > first ? r->first : first, high = r->end < end ? r->end : end;
        sum += high - low;
    }
    return sum;
}

bool ranges_gap(const struct ranges *s, uint64_t *at, uint64_t end, uint64_t *stop) {
    const struct range *r = ranges_from(s, *at);
    while (r && r->first <= *at) {
        *at = r->end;
        r = ranges_from(s, *at);
    }
    if (*at >= end)
        return false;
    *stop = r && r->first < end ? r->first : end;
    return true;
}

uint64_t ranges_piece_end(const struct ranges *s, uint64_t first, uint64_t end, size_t most) {
    if (s->items <= most)
        return end;
    struct place p = place_of(s, first);
    size_t item = p.item + most;
    for (; p.chunk < s->count && item >= s->chunks[p.chunk].count; p.chunk++)
        item -= s->chunks[p.chunk].count;
    return p.chunk < s->count ? MIN(end, s->chunks[p.chunk].items[item].first) : end;
}

size_t ranges_memory(const struct ranges *s) {
    return (s->count == 1 ? s->chunks[0].capacity : s->count * RANGES_CHUNK_MAX) * sizeof(struct range);
}

/* ---- whole maps ---- */

struct walk { /* through a map, in order */
    const struct range *range; /* NULL: the walk has ended */
    struct range_chunk *chunk, *chunks_end;
    bool consumes; /* frees each chunk that it has passed */
};

struct stretch {
    uint64_t end;
    const struct range_value *value; /* NULL: a gap */
};

static struct walk walk_of(const struct ranges *s, bool consumes) {
    if (!s->count)
        return (struct walk){0};
    struct range_chunk *c = s->chunks;
    return (struct walk){c->items, c, c + s->count, consumes};
}

static void pass_chunks(struct walk *w, uint64_t offset) {
    for (; w->chunk < w->chunks_end && w->chunk->end <= offset; w->chunk++) {
        bulk_mark();
        if (w->consumes)
            items_drop(w->chunk);
    }
    w->range = w->chunk < w->chunks_end ? w->chunk->items : NULL;
}

/* The range or gap at this offset, which must not be below the previous one. */
static inline struct stretch walk_to(struct walk *w, uint64_t offset) {
    if (w->range && w->chunk->end <= offset)
        pass_chunks(w, offset);
    if (!w->range)
        return (struct stretch){UINT64_MAX, NULL};
    while (w->range->end <= offset)
        w->range++;
    if (w->range->first > offset)
        return (struct stretch){w->range->first, NULL};
    return (struct stretch){w->range->end, &w->range->value};
}

struct builder { /* collects the ranges of a new map, in order */
    struct ranges map;
    struct range items[RANGES_CHUNK_MAX]; /* of its next chunk */
    size_t count;
};

static void build_chunk(struct builder *b) {
    struct ranges *s = &b->map;
    chunk_insert(s, s->count);
    struct range_chunk *c = &s->chunks[s->count - 1];
    c->count = (uint16_t)b->count;
    c->capacity = s->count > 1 ? RANGES_CHUNK_MAX : RANGES_CHUNK_MIN;
    while (c->capacity < c->count)
        c->capacity *= 2;
    items_renew(c, b->items);
    note_end(c);
    for (const struct range *r = b->items; r < b->items + b->count; r++) {
        s->total += r->end - r->first;
        c->kinds |= (uint64_t)1 << (r->value.a & 63);
    }
    s->items += b->count;
    b->count = 0;
}

static inline void build(struct builder *b, uint64_t first, uint64_t end, const struct range_value *value) {
    struct range *last = b->count ? &b->items[b->count - 1] : NULL;
    if (last && last->end == first && value_equal(last->value, *value)) {
        last->end = end;
        return;
    }
    if (b->count == RANGES_CHUNK_MAX)
        build_chunk(b);
    b->items[b->count++] = (struct range){first, end, *value};
}

enum combination { KEEP, CLEAR, SET };

/* Builds the map anew, in one pass through both. */
static void combine(struct ranges *s, const struct ranges *other, enum combination how,
                    const struct range_value *value) {
    struct walk own = walk_of(s, true), others = walk_of(other, false);
    struct builder out;
    out.map = (struct ranges){0};
    out.count = 0;
    for (uint64_t at = 0, end; at < UINT64_MAX; at = end) {
        struct stretch mine = walk_to(&own, at), theirs = walk_to(&others, at);
        end = how == SET || mine.value ? MIN(mine.end, theirs.end) : mine.end;
        if (how == SET && theirs.value)
            build(&out, at, end, value ? value : theirs.value);
        else if (mine.value && (how == KEEP) == (theirs.value != NULL))
            build(&out, at, end, mine.value);
    }
    walk_to(&own, UINT64_MAX);
    if (s->chunks)
        free(s->chunks - s->front);
    if (out.count)
        build_chunk(&out);
    *s = out.map;
}

static bool is_much_smaller(const struct ranges *s, const struct ranges *than) {
    return s->items <= than->items / SINGLE_CHANGE_COST;
}

void ranges_set_all(struct ranges *s, const struct ranges *where, const struct range_value *value) {
    if (!s->items && !value) {
        ranges_free(s);
        *s = ranges_copy(where);
    } else if (is_much_smaller(where, s)) {
        for (const struct range *r = ranges_from(where, 0); r; r = ranges_from(where, r->end))
            ranges_set(s, r->first, r->end, value ? *value : r->value);
    } else {
        combine(s, where, SET, value);
    }
}

void ranges_add_all(struct ranges *s, const struct ranges *more) {
    ranges_set_all(s, more, &(struct range_value){0});
}

void ranges_clear_all(struct ranges *s, const struct ranges *gone) {
    if (!is_much_smaller(gone, s)) {
        combine(s, gone, CLEAR, NULL);
        return;
    }
    for (const struct range *r = ranges_from(gone, 0); r; r = ranges_from(gone, r->end))
        ranges_clear(s, r->first, r->end);
}

void ranges_keep_only(struct ranges *s, const struct ranges *kept) {
    if (!is_much_smaller(kept, s)) {
        combine(s, kept, KEEP, NULL);
        return;
    }
    for (uint64_t at = 0, stop; ranges_gap(kept, &at, UINT64_MAX, &stop); at = stop)
        ranges_clear(s, at, stop);
}

uint64_t ranges_end(const struct ranges *s) {
    return s->count ? chunk_end(s, s->count - 1) : 0;
}
