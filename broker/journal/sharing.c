// SPDX-License-Identifier: Apache-2.0
#include "journal/sharing.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "journal/internal.h"
#include "testing/mutation.h"

static_assert(JOINED_HEAD_AT + BODY_HEAD_BYTES == JOINED_BYTES, "a joined record has the whole head");

/* A tail is written only where joined records of an eighth of its size can follow. Otherwise, a tail that
 * fills its segment would be written again after every few copies. */
enum { FOLLOWING_TAIL_PART = 8, FOLLOWING_RESERVE_PART = 16 };

/* ---- writing ---- */

void journal_allow_sharing(struct journal *j) {
    j->sharing.allowed = true;
}

static bool may_share(const struct journal *j, const struct record *r, const struct body *tail) {
    if (tail->size < SHARING_BYTES_MIN || !state_keeps(&j->state, r->type))
        return false;
    if (j->writer.shares)
        return true;
    return j->sharing.allowed && !journal_full(j); /* the first SHARED record needs a new segment */
}

static struct position write_whole(struct writer *w, struct record *r, struct body *body, uint32_t crc) {
    const struct body *tail = body_tail(body);
    struct record_part parts[] = {{.data = body_head(body), .size = BODY_HEAD_BYTES},
                                  {.data = tail->data, .size = tail->size, .body = body, .crc = &crc}};
    return writer_add_parts(w, r, parts, 2);
}

static struct position write_tail(struct journal *j, const struct record *entry, struct body *tail,
                                  uint32_t crc) {
    uint64_t following = MIN(tail->size / FOLLOWING_TAIL_PART, journal_reserve(j) / FOLLOWING_RESERVE_PART);
    writer_prepare_sharing(&j->writer, record_space(tail->size) + record_space(JOINED_BYTES) + following);
    struct record r = {.kind = RECORD_SHARED, .partition = entry->partition};
    struct record_part part = {.data = tail->data, .size = tail->size, .body = tail, .crc = &crc};
    struct position at = writer_add_parts(&j->writer, &r, &part, 1);
    segment_add_tail(segment_head(&j->state), at.offset, r.bytes);
    return at;
}

/* Whether the next record can name this SHARED record. */
static bool is_in_reach(const struct journal *j, struct position tail) {
    if (tail.segment != segment_head(&j->state)->number)
        return false;
    return writer_fits(&j->writer, record_space(JOINED_BYTES)) || MUTATED(shared_across_segments);
}

struct position sharing_write(struct journal *j, struct record *r, struct body *body) {
    struct sharing *s = &j->sharing;
    struct body *tail = body_tail(body);
    uint32_t crc = body_crc(0, tail, 0);
    if (!may_share(j, r, tail))
        return write_whole(&j->writer, r, body, crc);

    if (!s->written)
        s->written = xcalloc(SHARING_WRITTEN_TAILS, sizeof *s->written);
    uint64_t id = shared_id(tail);
    struct written_tail *written = &s->written[id % SHARING_WRITTEN_TAILS];
    if (written->id != id || !is_in_reach(j, written->at))
        *written = (struct written_tail){id, write_tail(j, r, tail, crc)};
    else if (r->kind == RECORD_MOVED)
        j->statistics.shared_moves++;
    else
        j->statistics.shared_writes++;

    uint8_t joined[JOINED_BYTES];
    r->flags |= RECORD_FLAG_JOINED;
    r->tail_offset = written->at.offset;
    put_u32(joined, r->tail_offset);
    put_u32(joined + JOINED_CRC_AT, crc);
    memcpy(joined + JOINED_HEAD_AT, body_head(body), BODY_HEAD_BYTES);
    struct record_part parts[] = {{.data = joined, .size = sizeof joined}, {.body = body}};
    return writer_add_parts(&j->writer, r, parts, 2);
}

/* ---- reading ---- */

enum err sharing_read_tail(struct journal *j, const struct journal_location *entry, struct body **out) {
    struct position at = {entry->segment, entry->tail_offset};
    struct record header;
    struct body *bytes = NULL;
    enum err e =
        journal_read_at(&j->store, j->writer.identity, at, entry->bytes - BODY_HEAD_BYTES, &header, &bytes);
    *out = e == ERR_OK ? body_share(bytes) : NULL;
    return e;
}

static bool is_record_of(const struct record *r, const struct journal_location *entry) {
    if (!record_has_entry(r->kind) || record_is_joined(r) != (entry->tail_offset != 0))
        return false;
    return r->partition == entry->partition && r->index == entry->index && r->epoch == entry->epoch;
}

enum err sharing_read_entry(struct journal *j, const struct journal_location *entry, struct body *tail,
                            struct body **out) {
    struct position at = {entry->segment, entry->offset};
    struct record header;
    struct body *own = NULL;
    *out = NULL;
    enum err e =
        journal_read_at(&j->store, j->writer.identity, at, tail ? JOINED_BYTES : entry->bytes, &header, &own);
    if (e != ERR_OK)
        return e;
    bool is_its_tail = !tail || get_u32(own->data + JOINED_CRC_AT) == body_crc(0, tail, 0);
    if (!is_record_of(&header, entry) || !is_its_tail) {
        body_drop(own);
        return ERR_DAMAGED;
    }
    *out = own;
    if (tail) {
        *out = body_join(own->data + JOINED_HEAD_AT, tail);
        body_drop(own);
    }
    return ERR_OK;
}

/* ---- the cache ---- */

/* Needs the mutex. */
static void evict_oldest(struct sharing *s) {
    struct body *body = s->cache[s->oldest].body;
    s->cached_bytes -= body->size;
    s->oldest = (s->oldest + 1) % SHARING_CACHED_TAILS;
    s->count--;
    body_drop(body);
}

static void cache_clear(struct sharing *s) {
    pthread_mutex_lock(&s->mutex);
    while (s->count)
        evict_oldest(s);
    pthread_mutex_unlock(&s->mutex);
}

static void cache_add(struct sharing *s, struct position at, struct body *tail) {
    pthread_mutex_lock(&s->mutex);
    while (s->count == SHARING_CACHED_TAILS || s->cached_bytes > SHARING_CACHE_BYTES)
        evict_oldest(s);
    s->cache[(s->oldest + s->count++) % SHARING_CACHED_TAILS] = (struct cached_tail){at, body_keep(tail)};
    s->cached_bytes += tail->size;
    pthread_mutex_unlock(&s->mutex);
}

/* Returns a new reference, or NULL. No position is ever used twice, so the result cannot be outdated. */
static struct body *cache_find(struct sharing *s, struct position at) {
    struct body *found = NULL;
    pthread_mutex_lock(&s->mutex);
    for (size_t i = s->count; i-- > 0 && !found;) {
        const struct cached_tail *c = &s->cache[(s->oldest + i) % SHARING_CACHED_TAILS];
        if (position_value(c->at) == position_value(at))
            found = body_keep(c->body);
    }
    pthread_mutex_unlock(&s->mutex);
    return found;
}

enum err sharing_read_cached_tail(struct journal *j, const struct journal_location *entry,
                                  struct body **out) {
    struct position at = {entry->segment, entry->tail_offset};
    j->sharing.used = true;
    *out = cache_find(&j->sharing, at);
    if (*out)
        return ERR_OK;
    enum err e = sharing_read_tail(j, entry, out);
    if (e == ERR_OK)
        cache_add(&j->sharing, at, *out);
    return e;
}

size_t journal_cached(const struct journal *j) {
    return j->sharing.cached_bytes + j->victim_tails_bytes;
}

void sharing_expire(struct sharing *s) {
    if (!atomic_exchange(&s->used, false))
        cache_clear(s);
}

void sharing_distrust(struct sharing *s) {
    cache_clear(s);
    free(s->written);
    s->written = NULL;
}

void sharing_open(struct sharing *s) {
    pthread_mutex_init(&s->mutex, NULL);
}

void sharing_close(struct sharing *s) {
    sharing_distrust(s);
    pthread_mutex_destroy(&s->mutex);
}
