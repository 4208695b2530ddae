// SPDX-License-Identifier: Apache-2.0
#include "journal/turn.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/search.h"
#include "base/xalloc.h"

struct turn *turn_new(uint64_t ticket) {
    struct turn *t = xcalloc(1, sizeof *t);
    t->ticket = ticket;
    return t;
}

void turn_free(struct turn *t) {
    while (t->blocks) {
        struct turn_block *next = t->blocks->next;
        free(t->blocks);
        t->blocks = next;
    }
    for (size_t i = 0; i < t->kept_count; i++)
        body_drop(t->kept[i].body);
    while (t->chores) { /* the turn was never sent */
        struct journal_job *next = t->chores->next;
        journal_job_forget(t->chores);
        t->chores = next;
    }
    free(t->pieces);
    free(t->chunks);
    free(t->kept);
    free(t->writes);
    free(t);
}

bool turn_empty(const struct turn *t) {
    return t->chunks_count == 0;
}

/* ---- pieces ---- */

static void piece(struct turn *t, void *data, size_t size) {
    size_t first = t->chunks_count ? t->chunks[t->chunks_count - 1].first_piece : 0;
    if (t->pieces_count > first) {
        struct iovec *last = &t->pieces[t->pieces_count - 1];
        if ((char *)last->iov_base + last->iov_len == (char *)data) {
            last->iov_len += size;
            return;
        }
    }
    xgrow(&t->pieces, &t->pieces_capacity, t->pieces_count + 1, sizeof *t->pieces);
    t->pieces[t->pieces_count++] = (struct iovec){data, size};
}

/* Reserve memory of the turn, and a piece for it. */
static uint8_t *room(struct turn *t, size_t size) {
    struct turn_block *b = t->blocks;
    if (!b || b->size - b->used < size) {
        size_t usual = b ? TURN_BLOCK_BYTES : TURN_FIRST_BLOCK_BYTES;
        size_t capacity = size > usual ? size : usual;
        b = xmalloc(sizeof *b + capacity);
        *b = (struct turn_block){.next = t->blocks, .size = capacity};
        t->blocks = b;
    }
    uint8_t *data = b->data + b->used;
    b->used += size;
    t->bytes += size;
    piece(t, data, size);
    return data;
}

/* ---- records ---- */

static bool has_open_chunk(const struct writer *w) {
    const struct turn *t = w->turn;
    return t->chunks_count > 0 && t->chunks[t->chunks_count - 1].segment == segment_head(w->state)->number;
}

static void index_add(struct writer *w, const struct record *r) {
    seal_add(&w->index, r);
    w->index_count++;
}

/* The FLUSH record's number and proven position are set when the turn is closed, so the seal only has
 * its place. */
static void begin_chunk(struct writer *w, uint32_t begin_bytes, const struct segment_header *header) {
    struct turn *t = w->turn;
    struct segment *head = segment_head(w->state);
    xgrow(&t->chunks, &t->chunks_capacity, t->chunks_count + 1, sizeof *t->chunks);
    struct turn_chunk *c = &t->chunks[t->chunks_count++];
    *c = (struct turn_chunk){.segment = head->number,
                             .begin_bytes = begin_bytes,
                             .offset = begin_bytes ? 0 : head->end,
                             .first_piece = t->pieces_count,
                             .seed = w->seed};
    if (header)
        segment_header_encode(room(t, SEGMENT_HEADER_BYTES), header);
    c->flush_offset = head->end;
    c->flush = room(t, RECORD_HEADER_BYTES);
    head->end += RECORD_HEADER_BYTES;
    head->framing += RECORD_HEADER_BYTES + (header ? SEGMENT_HEADER_BYTES : 0);
    index_add(w, &(struct record){.kind = RECORD_FLUSH});
}

void writer_begin(struct writer *w, uint32_t number, uint32_t bytes, uint8_t origin) {
    size_t n = w->state->segments_count;
    struct segment_header h = {.number = number,
                               .data_bytes = bytes,
                               .previous = n ? w->state->segments[n - 1]->number : 0,
                               .identity = w->identity,
                               .start = w->start,
                               .origin = origin,
                               .suspect = w->suspect,
                               .shares = w->shares};
    CHECK(number > h.previous);
    segment_add(w->state, number, bytes, SEGMENT_HEADER_BYTES);
    w->seed = segment_seed(w->identity, number);
    w->index.size = 0;
    w->index_count = 0;
    begin_chunk(w, bytes, &h);
}

static struct position put(struct writer *w, struct record *r, const struct record_part *parts,
                           size_t count) {
    struct turn *t = w->turn;
    struct segment *head = segment_head(w->state);
    struct position at = {head->number, head->end};
    uint8_t *header = room(t, RECORD_HEADER_BYTES);
    r->bytes = 0;
    r->body_crc = w->seed;
    for (const struct record_part *p = parts; p < parts + count; p++) {
        if (!p->size)
            continue;
        r->bytes += (uint32_t)p->size;
        r->body_crc =
            p->crc ? crc32c_join(r->body_crc, *p->crc, p->size) : crc32c(r->body_crc, p->data, p->size);
        if (!p->body || p->size <= TURN_COPY_BYTES_MAX) {
            memcpy(room(t, p->size), p->data, p->size);
        } else {
            piece(t, (void *)(uintptr_t)p->data, p->size);
            t->bytes += p->size;
        }
    }
    size_t padding = (size_t)record_space(r->bytes) - RECORD_HEADER_BYTES - r->bytes;
    if (padding)
        memset(room(t, padding), 0, padding);
    record_encode(header, w->seed, at.offset, r);
    head->end += (uint32_t)record_space(r->bytes);
    index_add(w, r);
    return at;
}

void writer_list(struct writer *w) {
    struct encoder e = {0};
    const struct state *s = w->state;
    for (size_t i = 0; i + 1 < s->segments_count; i++) {
        encode_u32(&e, s->segments[i]->number);
        encode_u32(&e, s->segments[i]->end);
    }
    struct record r = {.kind = RECORD_SEGMENTS};
    if (!has_open_chunk(w))
        begin_chunk(w, 0, NULL);
    put(w, &r, &(struct record_part){.data = e.data, .size = e.size}, 1);
    segment_head(s)->framing += (uint32_t)record_space(e.size);
    encoder_free(&e);
}

/* ---- segments ---- */

static bool head_has_space(const struct writer *w, uint64_t space, bool open) {
    const struct segment *head = segment_head(w->state);
    return head->end + space + (open ? 0 : RECORD_HEADER_BYTES) <= head->bytes;
}

bool writer_fits(const struct writer *w, uint64_t space) {
    return head_has_space(w, space, has_open_chunk(w));
}

void writer_seal(struct writer *w, uint32_t segment, uint32_t count, uint32_t end, const struct encoder *index) {
    struct journal_job *seal = job_chore(w->store, JOB_SEAL, segment);
    seal->size = SEAL_HEADER_BYTES + index->size;
    seal->data = xmalloc(seal->size);
    seal_header_encode(seal->data, segment_seed(w->identity, segment), count, end, index);
    memcpy(seal->data + SEAL_HEADER_BYTES, index->data, index->size);
    w->turn->chores = journal_job_link(w->turn->chores, seal);
}

static void rotate(struct writer *w, uint64_t space) {
    struct segment *head = segment_head(w->state);
    /* a new segment has room for its list and the record, whatever their size */
    uint64_t list = record_space(8 * w->state->segments_count);
    uint64_t need = SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES + list + space;
    uint64_t usual = atomic_load(&w->store->next_bytes);
    uint64_t bytes = need > usual ? (need + 4095) / 4096 * 4096 : usual;
    CHECK(bytes <= JOURNAL_SEGMENT_BYTES_MAX && head->number < UINT32_MAX);

    writer_seal(w, head->number, w->index_count, head->end, &w->index);
    head->records = w->index_count;

    writer_begin(w, head->number + 1, (uint32_t)bytes, ORIGIN_ROTATION);
    writer_list(w);
    w->turn->chores = journal_job_link(w->turn->chores, job_chore(w->store, JOB_RESERVE, 0));
}

void writer_rotate(struct writer *w) {
    rotate(w, 0);
    w->turn->bare = false;
    turn_hurry(w->turn, URGENCY_NOW);
}

/* Open a chunk with room for a record of this size, in a new segment if necessary. */
static void make_room(struct writer *w, uint64_t space) {
    bool open = has_open_chunk(w);
    if (!head_has_space(w, space, open))
        rotate(w, space);
    else if (!open)
        begin_chunk(w, 0, NULL);
}

void writer_prepare_sharing(struct writer *w, uint64_t space) {
    if (w->shares && writer_fits(w, space))
        return;
    w->shares = true;
    rotate(w, space);
}

struct position writer_add(struct writer *w, struct record *r, struct body *body) {
    struct record_part part = {.data = body ? body->data : NULL, .size = body ? body->size : 0, .body = body};
    return writer_add_parts(w, r, &part, 1);
}

struct position writer_add_parts(struct writer *w, struct record *r, const struct record_part *parts,
                                 size_t count) {
    struct turn *t = w->turn;
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].size;
    CHECK(size <= RECORD_BODY_BYTES_MAX);
    make_room(w, record_space(size));
    t->bare = false;
    turn_hurry(t, URGENCY_NOW);
    struct position at = put(w, r, parts, count);
    for (uint32_t i = 0; i < count;
         i++) { /* earlier parts get places within the header, where no record starts */
        struct body *body = parts[count - 1 - i].body;
        if (!body)
            continue;
        xgrow(&t->kept, &t->kept_capacity, t->kept_count + 1, sizeof *t->kept);
        t->kept[t->kept_count++] = (struct turn_kept){{at.segment, at.offset + i}, body_keep(body)};
    }
    t->chunks[t->chunks_count - 1].summary |= summary_bit(r->partition);
    return at;
}

void writer_touch(struct writer *w) {
    if (!turn_empty(w->turn))
        return;
    make_room(w, 0);
    w->turn->bare = true;
    turn_hurry(w->turn, URGENCY_NOW);
}

/* ---- closing ---- */

struct turn *writer_close_turn(struct writer *w) {
    struct turn *t = w->turn;
    t->writes = xcalloc(t->chunks_count, sizeof *t->writes);
    for (size_t i = 0; i < t->chunks_count; i++) {
        const struct turn_chunk *c = &t->chunks[i];
        size_t end = i + 1 < t->chunks_count ? t->chunks[i + 1].first_piece : t->pieces_count;
        struct record flush = {.kind = RECORD_FLUSH,
                               .partition = c->summary,
                               .epoch = ++w->flush,
                               .index = position_value(w->proven),
                               .body_crc = c->seed};
        record_encode(c->flush, c->seed, c->flush_offset, &flush);
        t->writes[i] = (struct job_write){.segment = c->segment,
                                          .begin_bytes = c->begin_bytes,
                                          .offset = c->offset,
                                          .pieces = t->pieces + c->first_piece,
                                          .count = end - c->first_piece};
    }
    const struct segment *head = segment_head(w->state);
    t->end = (struct position){head->number, head->end};
    t->job = (struct journal_job){.store = w->store,
                                  .hooks = w->hooks,
                                  .kind = JOB_TURN,
                                  .ticket = t->ticket,
                                  .urgency = t->urgency,
                                  .write_awaited = t->write_awaited,
                                  .writes = t->writes,
                                  .writes_count = t->chunks_count};
    w->proven_written = w->proven;
    w->turn = NULL;
    return t;
}

struct body *turn_find(const struct turn *t, struct position at) {
    size_t low = LOWER_BOUND(i, 0, t->kept_count, position_before(t->kept[i].at, at));
    bool found = low < t->kept_count && position_value(t->kept[low].at) == position_value(at);
    return found ? t->kept[low].body : NULL;
}
