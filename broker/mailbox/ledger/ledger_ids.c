// SPDX-License-Identifier: Apache-2.0
/*
 * The ids of recent messages, as 128-bit hashes in log order. Each has a serial number. A bucket
 * names its newest id, and each id the next older one, so expired ids need not be unlinked.
 *
 * A partition can have a hundred million ids, too many to move in one turn. So they lie in small chunks, and
 * each new id adds one bucket (linear hashing).
 *
 * The default window hashes the whole message with its attributes, so that only an exact repeat is known. A
 * removal cannot name those hashes, so it adds another one for the id: id_freed.
 */
#include <stdlib.h>
#include <xxhash.h>

#include "base/body.h"
#include "base/bulk.h"
#include "base/check.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "mailbox/ledger/ledger.h"
#include "mailbox/ledger/past.h"
#include "proto/batch_body.h"
#include "testing/mutation.h"

enum { CHUNK_IDS = 32, SPARSE_BUCKETS = 16 /* for each id; then the buckets are made anew */ };

/* ---- chunks ---- */

static struct known_id **chunk_of(const struct ids *ids, uint64_t number) {
    return &ids->chunks[number & (ids->chunks_capacity - 1)];
}

static uint64_t chunks_end(const struct ids *ids) {
    return (ids->first + ids->count + CHUNK_IDS - 1) / CHUNK_IDS;
}

static size_t chunks_count(const struct ids *ids) {
    return chunks_end(ids) - ids->first / CHUNK_IDS;
}

struct known_id *ids_at(const struct ids *ids, uint64_t position) {
    uint64_t at = ids->first + position;
    return &(*chunk_of(ids, at / CHUNK_IDS))[at % CHUNK_IDS];
}

/* Makes room for the chunks and at least one more. */
static void resize_ring(struct ids *ids) {
    size_t capacity = 1;
    while (capacity <= chunks_count(ids))
        capacity *= 2;
    struct known_id **chunks = xmalloc(capacity * sizeof(struct known_id *));
    for (uint64_t number = ids->first / CHUNK_IDS; number < chunks_end(ids); number++)
        chunks[number & (capacity - 1)] = *chunk_of(ids, number);
    free(ids->chunks);
    ids->chunks = chunks;
    ids->chunks_capacity = capacity;
}

/* ---- buckets ---- */

static uint64_t highest_bit(uint64_t n) {
    return UINT64_C(1) << (63 - __builtin_clzll(n));
}

/* A bucket that does not exist yet is still part of the one without its highest bit. */
static uint64_t *bucket_of(const struct ids *ids, struct id_hash hash) {
    uint64_t bit = highest_bit(ids->buckets_count), number = hash.low & (2 * bit - 1);
    return &ids->buckets[number < ids->buckets_count ? number : number - bit];
}

static void link_newest(struct ids *ids, uint64_t position) {
    bulk_mark();
    struct known_id *id = ids_at(ids, position);
    uint64_t *bucket = bucket_of(ids, id->hash);
    id->older = *bucket;
    *bucket = ids->first + position + 1;
}

/* The new bucket takes its ids from the bucket that has stood for it. Both keep their order. */
static void add_bucket(struct ids *ids) {
    uint64_t added = ids->buckets_count++, bit = added ? highest_bit(added) : 0;
    xgrow(&ids->buckets, &ids->buckets_capacity, ids->buckets_count, sizeof *ids->buckets);
    ids->buckets[added] = 0;
    uint64_t *stays = &ids->buckets[added - bit], *moves = &ids->buckets[added];
    for (uint64_t serial = *stays; serial > ids->first;) {
        struct known_id *id = ids_at(ids, serial - 1 - ids->first);
        uint64_t **end = id->hash.low & bit ? &moves : &stays;
        **end = serial;
        *end = &id->older;
        serial = id->older;
    }
    *stays = *moves = 0;
}

static void remake_buckets(struct ids *ids) {
    free(ids->buckets);
    ids->buckets = xcalloc(ids->count, sizeof *ids->buckets);
    ids->buckets_count = ids->buckets_capacity = ids->count;
    for (size_t i = 0; i < ids->count; i++)
        link_newest(ids, i);
}

/* ---- checkpoints ---- */

static void write_next(const struct ids *ids, struct ids_writer *w, struct encoder *e) {
    const struct known_id *id = ids_at(ids, w->next++ - ids->first);
    encode_u64(e, id->hash.low);
    encode_u64(e, id->hash.high);
    encode_varint(e, (uint64_t)id->stamp - w->stamp);
    w->stamp = (uint64_t)id->stamp;
}

bool ids_write(const struct ids *ids, struct ids_writer *w, struct encoder *e, size_t full) {
    encode_raw(e, w->early.data, w->early.size);
    encoder_free(&w->early);
    while (w->next < w->end && e->size < full)
        write_next(ids, w, e);
    return w->next == w->end;
}

/* A checkpoint in steps has the ids of its beginning, so it needs the oldest ones before they go. */
static void write_early(const struct ids *ids, size_t count) {
    struct ids_writer *w = ids->writer;
    while (w && w->next < w->end && w->next < ids->first + count)
        write_next(ids, w, &w->early);
}

/* ---- the table ---- */

void ids_free(struct ids *ids) {
    write_early(ids, ids->count);
    for (uint64_t number = ids->first / CHUNK_IDS; number < chunks_end(ids); number++)
        free(*chunk_of(ids, number));
    free(ids->chunks);
    free(ids->buckets);
    *ids = (struct ids){0};
}

size_t ids_memory(const struct ids *ids) {
    return chunks_count(ids) * CHUNK_IDS * sizeof(struct known_id) +
           ids->chunks_capacity * sizeof(struct known_id *) + ids->buckets_count * sizeof *ids->buckets;
}

void ids_add(struct ids *ids, struct id_hash hash, int64_t stamp) {
    if (ids->count == ids->buckets_count)
        add_bucket(ids);
    if ((ids->first + ids->count) % CHUNK_IDS == 0) {
        if (chunks_count(ids) == ids->chunks_capacity)
            resize_ring(ids);
        *chunk_of(ids, chunks_end(ids)) = xmalloc(CHUNK_IDS * sizeof(struct known_id));
    }
    *ids_at(ids, ids->count) = (struct known_id){hash, stamp, 0};
    link_newest(ids, ids->count++);
}

/* The place of the serial number of the newest entry with this hash; NULL: there is none. */
static uint64_t *link_to(const struct ids *ids, struct id_hash hash) {
    for (uint64_t *link = ids->count ? bucket_of(ids, hash) : NULL; link && *link > ids->first;) {
        struct known_id *id = ids_at(ids, *link - 1 - ids->first);
        if (id->hash.low == hash.low && id->hash.high == hash.high)
            return link;
        link = &id->older;
    }
    return NULL;
}

int64_t ids_stamp(const struct ids *ids, struct id_hash hash) {
    const uint64_t *link = link_to(ids, hash);
    return link ? ids_at(ids, *link - 1 - ids->first)->stamp : INT64_MIN;
}

bool ids_has(const struct ids *ids, struct id_hash hash, int64_t after) {
    return ids_stamp(ids, hash) > after;
}

bool ids_is_newer(const struct ids *ids, struct id_hash hash, struct id_hash than) {
    const uint64_t *link = link_to(ids, hash), *other = link ? link_to(ids, than) : NULL;
    return link && (!other || *link > *other);
}

int64_t ids_take(struct ids *ids, struct id_hash hash) {
    uint64_t *link = link_to(ids, hash);
    if (!link)
        return 0;
    const struct known_id *id = ids_at(ids, *link - 1 - ids->first);
    *link = id->older;
    return id->stamp;
}

size_t ids_until(const struct ids *ids, int64_t stamp) {
    return LOWER_BOUND(i, 0, ids->count, ids_at(ids, i)->stamp <= stamp);
}

void ids_forget(struct ids *ids, size_t count) {
    if (count == ids->count) {
        ids_free(ids);
        return;
    }
    write_early(ids, count);
    for (uint64_t number = ids->first / CHUNK_IDS; number < (ids->first + count) / CHUNK_IDS; number++)
        free(*chunk_of(ids, number));
    ids->first += count;
    ids->count -= count;
    if (ids->count < ids->buckets_count / SPARSE_BUCKETS) {
        resize_ring(ids);
        remake_buckets(ids);
    }
}

bool message_id(const struct mailbox_settings *s, const struct batch_message *m, struct id_hash *out) {
    struct batch_attributes a;
    if (!attributes_read(m->attributes, &a) || a.id.size == 0)
        return false;
    bool is_whole = s->drops_repeats && !MUTATED(default_window_by_id_alone);
    XXH128_hash_t hash = is_whole ? XXH3_128bits(m->start, m->bytes) : XXH3_128bits(a.id.data, a.id.size);
    *out = (struct id_hash){hash.low64, hash.high64};
    return true;
}

struct id_hash id_freed(struct batch_string id) {
    XXH128_hash_t hash = XXH3_128bits_withSeed(id.data, id.size, 1);
    return (struct id_hash){hash.low64, hash.high64};
}

void ids_store(struct ledger *l, const struct batch_header *h, const struct body *body) {
    usec_t window = settings_id_window(&l->settings);
    if (!window)
        return;
    ids_forget(&l->ids, ids_until(&l->ids, h->stamp - window));
    if (h->version == BATCH_VERSION || h->flags & BATCH_FLAG_MOVED)
        return;
    struct batch_cursor cursor = batch_body_messages(body);
    struct id_hash hash;
    bool is_capped = h->flags & BATCH_FLAG_ANY_ID && l->level < STORED_UNLIMITED_IDS;
    uint32_t accepted = h->count - batch_refused(h); /* a refused message may be published again */
    for (struct batch_message m; accepted-- && batch_next(&cursor, &m);)
        if (message_id(&l->settings, &m, &hash) && (!is_capped || l->ids.count < IDS_OF_LEVEL_9))
            ids_add(&l->ids, hash, h->stamp);
}

void ids_apply_forgotten(struct ledger *l, const struct entry *e) {
    CHECK(e->body);
    struct decoder d = decoder_of(e->body->data, e->body->size);
    uint64_t kept = decode_varint(&d);
    CHECK(!d.failed);
    if (l->ids.count > kept)
        ids_forget(&l->ids, l->ids.count - kept);
}
