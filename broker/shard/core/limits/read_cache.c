// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/read_cache.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "proto/batch_body.h"
#include "shard/core/limits/layer.h"
#include "testing/mutation.h"

enum {
    MARK_STEP = 32, /* messages */
    PAGE_BYTES_MIN = 4 << 10,
    PAGE_BYTES_MAX = 64 << 10,
    BATCH_PIECES_MAX = 64,
    PIECES_MAX = 32768, /* so that one turn can free them all */
    UNUSED_US = 60 * USEC_S
};

struct mark { /* a batch_place, as distances from the start of its piece */
    uint32_t messages_bytes, list_bytes;
    struct batch_part part;
};

/* A whole batch, or a page. */
struct piece {
    struct piece *prev, *next, *sibling;
    struct piece_list *list;
    struct cached_batch *batch;
    struct body *body;        /* NULL: only marks, for a batch that is in memory elsewhere */
    struct batch_place start; /* of a page */
    uint32_t end;             /* the position after a page; 0: a whole batch */
    uint32_t unsent;          /* messages that the piece is still kept for */
    bool is_last_read;
    struct mark *marks; /* [i]: after (i + 1) * MARK_STEP messages */
    size_t marks_count, marks_capacity, bytes;
    usec_t used_at;
};

struct cached_batch {
    uint64_t index;
    struct hosted_partition *partition;
    struct piece *pieces; /* newest first */
    UT_hash_handle hh;
};

void batch_place_skip(struct batch_place *place, uint32_t count) {
    const struct batch_part *part = &place->parts.part;
    CHECK(batch_skip(&place->messages, count));
    place->position += count;
    while (part->first + part->count <= place->position && batch_parts_next(&place->parts))
        continue;
}

/* ---- pieces ---- */

static struct piece *pieces_of(struct hosted_partition *h, uint64_t index) {
    struct cached_batch *b;
    HASH_FIND(hh, h->reads.batches, &index, sizeof index, b);
    return b ? b->pieces : NULL;
}

static struct piece *whole_of(struct hosted_partition *h, uint64_t index) {
    struct piece *p = pieces_of(h, index);
    while (p && p->end)
        p = p->sibling;
    return p;
}

static struct piece *page_of(struct hosted_partition *h, uint64_t index, uint32_t first, uint32_t count) {
    struct piece *p = pieces_of(h, index);
    uint32_t end = first + (MUTATED(run_outlasts_page) ? 1 : count);
    while (p && (first < p->start.position || end > p->end))
        p = p->sibling;
    return p;
}

static struct piece *add_piece(struct hosted_partition *h, uint64_t index, struct piece_list *list) {
    struct piece *p = xcalloc(1, sizeof *p);
    p->sibling = pieces_of(h, index);
    p->batch = p->sibling ? p->sibling->batch : xmalloc(sizeof *p->batch);
    if (!p->sibling) {
        *p->batch = (struct cached_batch){.index = index, .partition = h};
        HASH_ADD(hh, h->reads.batches, index, sizeof index, p->batch);
    }
    p->batch->pieces = p;
    p->list = list;
    DL_APPEND(list->first, p);
    list->count++;
    return p;
}

/* Also counts the piece's memory. */
static void touch(struct piece *p) {
    p->list->bytes -= p->bytes;
    p->bytes = sizeof *p + sizeof *p->batch + p->marks_capacity * sizeof *p->marks;
    p->bytes += p->body ? p->body->size : 0;
    p->list->bytes += p->bytes;
    p->used_at = shard_now(p->batch->partition->shard);
    DL_DELETE(p->list->first, p);
    DL_APPEND(p->list->first, p);
}

static void drop(struct piece *p) {
    struct cached_batch *b = p->batch;
    DL_DELETE(p->list->first, p);
    p->list->count--;
    p->list->bytes -= p->bytes;
    LL_DELETE2(b->pieces, p, sibling);
    body_drop(p->body);
    free(p->marks);
    free(p);
    if (!b->pieces) {
        HASH_DELETE(hh, b->partition->reads.batches, b);
        free(b);
    }
}

static void drop_if_spent(struct piece *p) {
    if (!p->unsent && !p->is_last_read)
        drop(p);
}

void read_cache_forget(struct hosted_partition *h) {
    while (h->reads.batches)
        drop(h->reads.batches->pieces);
}

/* ---- memory ---- */

size_t read_cache_bytes(const struct shard *s) {
    return s->reads.wholes.bytes + s->reads.pages.bytes;
}

/* With many shards, an equal share is too small for the pages of one busy partition. So a shard borrows its
 * share of the memory that the backlog and the leaders' caches leave, up to the cache of a whole node. */
static size_t room_of(const struct shard *s) {
    const struct budget *b = &s->budget;
    uint64_t used = budget_node_backlog(b) + s->leader_caches.granted_bytes + s->leader_caches.siblings_bytes;
    uint64_t unused = saturating_sub(b->backlog_limit, used) / b->shards;
    return MAX(b->cache_limit, MIN(unused, b->cache_limit * b->shards));
}

/* The limit is shared with the batches of readers. Those may take half of it. */
static size_t limit_of(const struct shard *s) {
    size_t most = s->budget.limit ? room_of(s) : SHARD_READS_BYTES_DEFAULT;
    return most - MIN(s->replay.in_use.bytes + s->replay.passed.bytes, most / 2);
}

/* Whole batches give way to pages, but for an eighth of the room. The newest piece of each kind has room. */
void read_cache_trim(struct shard *s, size_t bytes_max) {
    struct read_cache *c = &s->reads;
    size_t most = MIN(bytes_max, limit_of(s));
    usec_t now = shard_now(s);
    while (c->wholes.first && c->wholes.first->used_at + UNUSED_US < now)
        drop(c->wholes.first);
    while (c->pages.first && c->pages.first->used_at + UNUSED_US < now)
        drop(c->pages.first);
    while (read_cache_bytes(s) > most || c->wholes.count + c->pages.count > PIECES_MAX) {
        bool wholes_are_large = c->wholes.bytes > most / 8 || c->wholes.count > PIECES_MAX / 8;
        struct piece *oldest = c->wholes.count > 1 && wholes_are_large ? c->wholes.first : NULL;
        if (!oldest && c->pages.count < 2)
            return;
        if (oldest && oldest->body && oldest->unsent)
            c->crowded_until = now + UNUSED_US;
        drop(oldest ? oldest : c->pages.first);
    }
}

/* ---- reads ---- */

void read_cache_add(struct hosted_partition *h, uint64_t index, struct body *batch) {
    uint64_t *slot = &h->reads.last[h->reads.count++ % READ_CACHE_LAST_READS];
    struct piece *earlier = whole_of(h, *slot);
    if (earlier) {
        earlier->is_last_read = false;
        drop_if_spent(earlier);
    }
    *slot = index;
    struct piece *p = whole_of(h, index);
    if (!p)
        p = add_piece(h, index, &h->shard->reads.wholes);
    if (!p->body)
        p->body = body_keep(batch);
    p->is_last_read = true;
    touch(p);
    read_cache_trim(h->shard, SIZE_MAX);
}

struct body *read_cache_batch(struct hosted_partition *h, uint64_t index) {
    struct piece *p = whole_of(h, index);
    return p ? p->body : NULL;
}

/* ---- deliveries ---- */

static uint32_t first_of(const struct mailbox_effect *run) {
    return (uint32_t)(run->deliver.first_offset - run->deliver.base_offset);
}

bool read_cache_has_page(struct hosted_partition *h, const struct mailbox_effect *run) {
    return page_of(h, run->deliver.batch_index, first_of(run), run->deliver.count);
}

/* From the start of the piece. Adds the marks that are missing on the way. */
static struct batch_place seek(struct piece *p, struct batch_place start, uint32_t position) {
    struct batch_place place = start;
    size_t wanted = (position - start.position) / MARK_STEP, known = MIN(wanted, p->marks_count);
    if (known) {
        place.position += (uint32_t)known * MARK_STEP;
        place.messages.at += p->marks[known - 1].messages_bytes;
        place.parts.part = p->marks[known - 1].part;
        place.parts.list.position += p->marks[known - 1].list_bytes;
    }
    while (p->marks_count < wanted) {
        batch_place_skip(&place, MARK_STEP);
        size_t list_bytes = place.parts.list.position - start.parts.list.position;
        xgrow(&p->marks, &p->marks_capacity, wanted, sizeof *p->marks);
        p->marks[p->marks_count++] = (struct mark){(uint32_t)(place.messages.at - start.messages.at),
                                                   (uint32_t)list_bytes, place.parts.part};
    }
    batch_place_skip(&place, position - place.position);
    touch(p);
    return place;
}

/* A batch that is no longer among the last reads has stayed with the runs that waited for it. */
static bool is_on_disk_only(struct hosted_partition *h, const struct mailbox_effect *run) {
    return !run->deliver.to_reader && h->settings.durability != DURABILITY_NONE &&
           !replica_cached(h->partition->replica, run->deliver.batch_index);
}

struct batch_place read_cache_seek(struct hosted_partition *h, const struct mailbox_effect *run,
                                   struct body *batch) {
    uint64_t index = run->deliver.batch_index;
    uint32_t first = first_of(run);
    struct piece *p = page_of(h, index, first, run->deliver.count);
    if (p)
        return seek(p, p->start, first);
    struct batch_place start = {0, batch_body_messages(batch), batch_body_parts(batch), batch};
    struct batch_header header;
    batch_read_header(body_head(batch), &header);
    CHECK(batch_parts_next(&start.parts));
    bool keeps_bytes = run->deliver.count < header.count && is_on_disk_only(h, run);
    p = whole_of(h, index);
    if (!p && !keeps_bytes && first < MARK_STEP) {
        batch_place_skip(&start, first);
        return start;
    }
    if (!p)
        p = add_piece(h, index, &h->shard->reads.wholes);
    if (!p->body && keeps_bytes)
        p->body = body_keep(batch);
    if (!p->unsent)
        p->unsent = header.count - first;
    return seek(p, start, first);
}

/* Copies the messages from `start` on. The more pages there are, the smaller is a new one, so that all fit.
 */
static void add_page(struct piece *whole, struct batch_place start) {
    struct hosted_partition *h = whole->batch->partition;
    struct piece_list *pages = &h->shard->reads.pages;
    size_t share = MAX(limit_of(h->shard) / 3 * 2 / (pages->count + 1), PAGE_BYTES_MIN);
    size_t most = MIN(MIN(share, PAGE_BYTES_MAX), whole->body->size / 4), siblings;
    uint32_t count = 0;
    for (struct batch_cursor c = start.messages; batch_skip(&c, 1) && c.at - start.messages.at <= (long)most;)
        count++;
    struct piece *p;
    LL_COUNT2(whole->batch->pieces, p, siblings, sibling);
    if (!count || siblings >= BATCH_PIECES_MAX)
        return;
    struct batch_place end = start;
    batch_place_skip(&end, count);
    size_t bytes = (size_t)(end.messages.at - start.messages.at);
    size_t list_bytes = end.parts.list.position - start.parts.list.position;
    p = add_piece(h, whole->batch->index, pages);
    p->body = body_new(bytes + list_bytes);
    memcpy(p->body->data, start.messages.at, bytes);
    if (list_bytes)
        memcpy(p->body->data + bytes, start.parts.list.data + start.parts.list.position, list_bytes);
    p->start = (struct batch_place){start.position, batch_run(p->body->data, bytes),
                                    batch_parts_of_list(p->body->data + bytes, list_bytes, 0), p->body};
    p->start.parts.part = start.parts.part;
    p->end = end.position;
    p->unsent = count;
    touch(p);
}

void read_cache_sent(struct hosted_partition *h, const struct mailbox_effect *run, struct batch_place end) {
    uint64_t index = run->deliver.batch_index;
    struct piece *page = page_of(h, index, first_of(run), run->deliver.count);
    struct piece *p = page ? page : whole_of(h, index);
    if (!p)
        return;
    struct piece *left = page ? NULL : page_of(h, index, first_of(run), 1); /* the run went past its end */
    if (left)
        drop(left);
    bool is_crowded = shard_now(h->shard) < h->shard->reads.crowded_until;
    if (is_crowded && !page && p->body && !run->deliver.to_reader && !page_of(h, index, end.position, 1))
        add_page(p, end);
    p->unsent -= MIN(p->unsent, run->deliver.count);
    drop_if_spent(p);
    read_cache_trim(h->shard, SIZE_MAX);
}
