// SPDX-License-Identifier: Apache-2.0
/*
 * Checkpoints: the ledger as bytes. Equal logs give equal bytes on every replica, even after restores,
 * because the order of all elements depends only on the log.
 *
 * u8 version, varint release level, settings, position (applied, next offset, last stamp, release
 * below, next subscription), batches, producers (idle, then pinned), subscriptions (with settled and
 * returned ranges), dead letters, holders of each subscription, scheduled batches, ids, clocks, annotations.
 *
 * To change the format, add a version number, which format_of() uses from a new release level on
 * (base/level.h). Keep the reader and the writer of the old version. Version 1 had no `made` of
 * subscriptions, version 2 no release level and no holders. Version 3 had only the trait KEY, only dead
 * letters of DEAD_LETTER_STARTED entries, no schedule and no ids. Version 4 had no roles of holders and no
 * clocks, version 5 no annotations.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "mailbox/ledger.h"

enum { CHECKPOINT_VERSION = 6, KEYS_NONE = 0, KEYS_ONE = 1, KEYS_EACH = 2 };
enum { WALL_TIME_BIT = 0x80 }; /* in the generation of a scheduled batch */

static uint8_t format_of(const struct ledger *l) {
    if (l->level >= LEVEL_SAFETY)
        return l->level >= LEVEL_TENANTS ? CHECKPOINT_VERSION : 5;
    return l->level >= LEVEL_JOBS ? 4 : l->level >= LEVEL_PARTITIONS ? 3 : 2;
}

/* ---- writing ---- */

static void write_traits(const struct ledger *l, uint8_t version, const struct stored_batch *b,
                         struct encoder *e) {
    const struct batch_extra *x = batch_extra(&l->batches, b);
    if (version > 3) {
        encode_varint(e, x->present | (unsigned)x->each << TRAITS | sizes_form(&l->batches, b));
    } else {
        encode_u8(e, !ledger_by_key(l) ? KEYS_NONE : x->each ? KEYS_EACH : KEYS_ONE);
        if (ledger_by_key(l) && !x->present)
            encode_u32(e, 0);
    }
    for (uint32_t i = 0; i < x->words; i++)
        encode_u32(e, batch_extra_words(x)[i]);
    if (version > 3)
        sizes_write(&l->batches, b, e);
}

static void write_batch(const struct ledger *l, uint8_t version, const struct stored_batch *b,
                        struct stored_batch *previous, struct encoder *e) {
    encode_varint(e, b->index - previous->index);
    encode_varint(e, b->base - batch_end(previous));
    encode_varint(e, (uint64_t)b->stamp - (uint64_t)previous->stamp);
    encode_varint(e, b->count);
    encode_varint(e, b->bytes);
    write_traits(l, version, b, e);
    *previous = *b;
}

static void write_producers(const struct producer *list, struct encoder *e) {
    const struct producer *p;
    size_t count;
    if (MUTATED(producers_not_in_checkpoint))
        list = NULL;
    DL_COUNT(list, p, count);
    encode_varint(e, count);
    DL_FOREACH(list, p) {
        encode_raw(e, p->id.bytes, sizeof p->id.bytes);
        encode_varint(e, p->last);
        encode_varint(e, p->last_base);
        encode_varint(e, (uint64_t)p->stamp);
    }
}

struct ranges_writer {
    struct ranges ranges;
    bool with_value;
    size_t position; /* in the tail */
    size_t chunk;
    uint64_t end;
    struct ranges_writer *prev, *next;
};

/* Stops when the encoder has `full` bytes. True: all are written. */
static bool write_chunks(struct ranges_writer *w, struct encoder *e, size_t full) {
    for (; w->chunk < w->ranges.count && e->size < full; w->chunk++) {
        const struct range_chunk *c = &w->ranges.chunks[w->chunk];
        for (const struct range *r = c->items; r < c->items + c->count; r++) {
            encode_varint(e, r->first - w->end);
            encode_varint(e, r->end - r->first);
            if (w->with_value) {
                encode_varint(e, r->value.a);
                encode_varint(e, r->value.b);
                encode_varint(e, r->value.c);
            }
            w->end = r->end;
        }
    }
    return w->chunk == w->ranges.count;
}

/* later: if not NULL, the ranges are left out, and a copy joins this list. */
static void write_ranges(const struct ranges *s, bool with_value, struct encoder *e,
                         struct ranges_writer **later) {
    encode_varint(e, ranges_count(s));
    if (!later) {
        write_chunks(&(struct ranges_writer){.ranges = *s, .with_value = with_value}, e, SIZE_MAX);
        return;
    }
    struct ranges_writer *w = xmalloc(sizeof *w);
    *w = (struct ranges_writer){.ranges = ranges_copy(s), .with_value = with_value, .position = e->size};
    DL_APPEND(*later, w);
}

static void counters_of(struct subscription *s, uint64_t *out[5]) {
    out[0] = &s->acked;
    out[1] = &s->dead;
    out[2] = &s->expired;
    out[3] = &s->dropped;
    out[4] = &s->purged;
}

/* For a mutation: the offset of an acked message whose batch is still stored. UINT64_MAX: none. */
static uint64_t acked_and_stored(const struct ledger *l, const struct subscription *s) {
    const struct stored_batch *b = s->acked ? batches_from(&l->batches, s->start) : NULL;
    while (b && !ranges_has(&s->settled, batch_end(b) - 1))
        b = batches_next(&l->batches, b);
    return b ? batch_end(b) - 1 : UINT64_MAX;
}

static void write_subscription(const struct ledger *l, struct subscription *s, struct encoder *e,
                               struct ranges_writer **later) {
    uint64_t *counters[5];
    counters_of(s, counters);
    uint64_t lost = MUTATED(settled_not_in_checkpoint) ? acked_and_stored(l, s) : UINT64_MAX;
    if (lost != UINT64_MAX) {
        ranges_clear(&s->settled, lost, lost + 1);
        s->acked--;
    }
    encode_string(e, s->name);
    encode_varint(e, s->id);
    encode_varint(e, s->made);
    encode_varint(e, s->first_epoch);
    encode_varint(e, s->start);
    encode_varint(e, s->absent);
    for (size_t i = 0; i < 5; i++)
        encode_varint(e, *counters[i]);
    write_ranges(&s->settled, false, e, later);
    write_ranges(MUTATED(marks_not_in_checkpoint) ? &(struct ranges){0} : &s->returned, true, e, later);
    if (lost != UINT64_MAX) {
        ranges_add(&s->settled, lost, lost + 1);
        s->acked++;
    }
}

static void write_dead_letter(const struct dead_letter *d, uint8_t version, struct encoder *e) {
    struct returned history;
    encode_varint(e, d->intent);
    if (version > 3) {
        entry_write_intent(&d->plan, e);
        return;
    }
    returned_run(d->subscription, d->plan.offsets[0], UINT64_MAX, &history);
    encode_varint(e, d->subscription->id);
    encode_varint(e, d->plan.offsets[0]);
    encode_varint(e, history.attempts + 1);
    encode_u8(e, d->plan.direct_reason);
    encode_string(e, d->plan.targets[0]);
    encode_varint(e, d->plan.target_partition);
}

static void write_schedule(const struct schedule *s, struct encoder *e) {
    encode_varint(e, s->numbered);
    encode_varint(e, s->count - s->dead);
    for (size_t i = 0; i < s->count; i++) {
        const struct scheduled_batch *b = &s->items[i];
        if (b->taken == b->count)
            continue;
        encode_varint(e, b->index);
        encode_varint(e, b->chain);
        encode_u64(e, (uint64_t)b->next.time);
        encode_varint(e, b->next.number);
        encode_u64(e, (uint64_t)b->last.time);
        encode_varint(e, b->last.number);
        encode_varint(e, b->count);
        encode_varint(e, MUTATED(taken_not_in_checkpoint) ? 0 : b->taken);
        encode_varint(e, b->bytes);
        encode_u8(e, (uint8_t)(b->generation | (b->wall_time ? WALL_TIME_BIT : 0)));
    }
}

static void write_ids(const struct ids *ids, struct encoder *e) {
    uint64_t stamp = 0;
    encode_varint(e, ids->count);
    for (size_t i = 0; i < ids->count; i++) {
        const struct known_id *id = ids_at(ids, i);
        encode_u64(e, id->hash.low);
        encode_u64(e, id->hash.high);
        encode_varint(e, (uint64_t)id->stamp - stamp);
        stamp = (uint64_t)id->stamp;
    }
}

static void write_head(const struct ledger *l, struct encoder *e) {
    uint8_t version = format_of(l);
    encode_u8(e, version);
    if (version > 2)
        encode_varint(e, l->level);
    settings_encode(&l->settings, e);
    encode_varint(e, l->applied);
    encode_varint(e, l->next_offset);
    encode_varint(e, (uint64_t)l->last_stamp);
    encode_varint(e, l->release_below);
    encode_varint(e, l->next_subscription);
    encode_varint(e, l->batches.count - l->batches.dead);
}

/* All that follows the batches. */
static void write_tail(const struct ledger *l, struct encoder *e, struct ranges_writer **later) {
    uint8_t version = format_of(l);
    const struct dead_letter *d;
    write_producers(l->idle_producers, e);
    write_producers(l->pinned_producers, e);
    encode_varint(e, l->subscriptions_count);
    for (size_t i = 0; i < l->subscriptions_count; i++)
        write_subscription(l, l->subscriptions[i], e, later);
    encode_varint(e, HASH_COUNT(l->dead_letters_by_intent));
    DL_FOREACH(l->dead_letters, d)
    write_dead_letter(d, version, e);
    for (size_t i = 0; version > 2 && i < l->subscriptions_count; i++) {
        const struct holder *h = l->subscriptions[i]->holders;
        encode_varint(e, HASH_COUNT(h));
        for (; h; h = h->hh.next) {
            encode_raw(e, h->id.bytes, sizeof h->id.bytes);
            encode_varint(e, h->connection);
            if (version > 4)
                encode_u8(e, holder_roles(l->subscriptions[i], h));
        }
    }
    if (version > 3) {
        write_schedule(&l->schedule, e);
        write_ids(MUTATED(ids_not_in_checkpoint) ? &(struct ids){0} : &l->ids, e);
    }
    if (version > 4)
        clocks_write(l->clocks, e);
    if (version > 5)
        annotated_write(l, e);
}

void ledger_write(const struct ledger *l, struct encoder *e) {
    struct stored_batch previous = {0};
    write_head(l, e);
    for (const struct stored_batch *b = batches_from(&l->batches, 0); b; b = batches_next(&l->batches, b))
        write_batch(l, format_of(l), b, &previous, e);
    write_tail(l, e, NULL);
}

/* ---- writing in steps: the bytes of a batch never change, so only the tail is fixed at the beginning ----
 */

enum { STEP_BATCH_BYTES = 8 }; /* a step also ends after so many bytes for each batch that it may visit */

struct ledger_writer {
    struct ledger *ledger;
    uint8_t version;
    struct stored_batch previous;
    struct encoder tail;
    size_t tail_written;
    struct ranges_writer *ranges; /* that the tail lacks */
    size_t scheduled_count;
    uint64_t scheduled[]; /* the indexes of scheduled batches that are not listed yet, descending */
};

struct ledger_writer *ledger_write_begin(struct ledger *l, struct encoder *e) {
    struct ledger_writer *w = xcalloc(1, sizeof *w + l->schedule.count * sizeof *w->scheduled);
    w->ledger = l;
    w->version = format_of(l);
    for (size_t i = l->schedule.count; i-- > 0;)
        if (l->schedule.items[i].taken < l->schedule.items[i].count)
            w->scheduled[w->scheduled_count++] = l->schedule.items[i].index;
    l->batches.owed.end = l->next_offset;
    write_head(l, e);
    write_tail(l, &w->tail, &w->ranges);
    return w;
}

static void forget_first_ranges(struct ledger_writer *w) {
    struct ranges_writer *first = w->ranges;
    DL_DELETE(w->ranges, first);
    ranges_free(&first->ranges);
    free(first);
}

/* True: the tail is complete. */
static bool append_tail(struct ledger_writer *w, struct encoder *e, size_t full) {
    while (e->size < full && w->tail_written < w->tail.size) {
        size_t left = (w->ranges ? w->ranges->position : w->tail.size) - w->tail_written;
        size_t bytes = left < full - e->size ? left : full - e->size;
        encode_raw(e, w->tail.data + w->tail_written, bytes);
        w->tail_written += bytes;
        if (w->ranges && bytes == left && write_chunks(w->ranges, e, full))
            forget_first_ranges(w);
    }
    return w->tail_written == w->tail.size;
}

bool ledger_write_step(struct ledger_writer *w, struct encoder *e, size_t most, uint64_t *live,
                       size_t *live_count) {
    struct batches *all = &w->ledger->batches;
    size_t at = batches_position(all, all->owed.first), full = e->size + most * STEP_BATCH_BYTES;
    for (*live_count = 0; most && e->size < full; most--) {
        const struct stored_batch *b = at < all->count ? batches_item(all, at) : NULL;
        b = b && b->base < all->owed.end ? b : NULL;
        if (w->scheduled_count && (!b || w->scheduled[w->scheduled_count - 1] < b->index)) {
            live[(*live_count)++] = w->scheduled[--w->scheduled_count];
            continue;
        }
        if (!b)
            return append_tail(w, e, full);
        if (!b->dead || (ranges_has(&all->owed.died, b->base) && !MUTATED(died_not_in_checkpoint))) {
            write_batch(w->ledger, w->version, b, &w->previous, e);
            live[(*live_count)++] = b->index;
        }
        all->owed.first = batch_end(b);
        at++;
    }
    return false;
}

void ledger_write_end(struct ledger_writer *w) {
    struct batches *all = &w->ledger->batches;
    all->owed.first = all->owed.end = 0;
    ranges_free(&all->owed.died);
    while (w->ranges)
        forget_first_ranges(w);
    encoder_free(&w->tail);
    free(w);
}

/* ---- reading: false if a value is invalid ---- */

static bool read_traits(struct ledger *l, const struct stored_batch *b, struct decoder *d) {
    uint64_t form = decode_varint(d), present = form % (1 << TRAITS), each = form >> TRAITS;
    if (format_of(l) < 4) {
        struct decoder ahead = *d;
        if (form > KEYS_EACH || (form != KEYS_NONE) != ledger_by_key(l))
            return false;
        present = form == KEYS_EACH || (form == KEYS_ONE && decode_u32(&ahead) != 0);
        each = form == KEYS_EACH;
        if (!present)
            *d = ahead;
    }
    if (d->failed || each & ~present)
        return false;
    uint8_t others = (uint8_t)(present & ~(1u << TRAIT_SIZE));
    uint32_t *words = others ? traits_make(&l->batches, b, others, (uint8_t)(each & others)) : NULL;
    for (uint32_t i = 0, count = batch_extra(&l->batches, b)->words; words && i < count; i++)
        words[i] = decode_u32(d);
    if (present != others && !sizes_read(&l->batches, b, each >> TRAIT_SIZE & 1, d))
        return false;
    for (uint64_t at = b->base, end; present >> TRAIT_PRIORITY & 1 && at < batch_end(b); at = end) {
        end = UINT64_MAX;
        if (batch_trait(&l->batches, b, TRAIT_PRIORITY, at, &end) >= l->settings.priorities)
            return false;
    }
    return !d->failed;
}

static bool read_batches(struct ledger *l, struct decoder *d, uint64_t n) {
    struct stored_batch last =
        l->batches.count ? l->batches.items[l->batches.count - 1] : (struct stored_batch){0};
    uint64_t index = last.index, end = batch_end(&last);
    int64_t stamp = last.stamp;
    for (; n > 0; n--) {
        uint64_t step = decode_varint(d), gap = decode_varint(d), later = decode_varint(d);
        uint64_t count = decode_varint(d), bytes = decode_varint(d);
        if (d->failed || step == 0 || step > UINT64_MAX - index || gap > l->next_offset - end || count == 0 ||
            count > BATCH_MESSAGES_MAX || count > l->next_offset - end - gap || bytes >> STORED_BYTES_BITS ||
            bytes < BATCH_HEADER_BYTES)
            return false;
        struct stored_batch *b = batches_push(&l->batches);
        b->index = index += step;
        b->base = end + gap;
        b->stamp = stamp = (int64_t)((uint64_t)stamp + later);
        b->count = (uint32_t)count;
        b->bytes = (uint32_t)bytes;
        l->stored_messages += count;
        l->stored_bytes += bytes;
        end = batch_end(b);
        if (!read_traits(l, b, d))
            return false;
    }
    return !d->failed && stamp <= l->last_stamp && index <= l->applied;
}

static bool read_producers(struct ledger *l, struct decoder *d, bool pinned) {
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        struct producer_id id;
        const uint8_t *bytes = decode_raw(d, sizeof id.bytes);
        uint64_t last = decode_varint(d), base = decode_varint(d), stamp = decode_varint(d);
        if (d->failed)
            return false;
        memcpy(id.bytes, bytes, sizeof id.bytes);
        if (ledger_producer(l, &id))
            return false;
        struct producer *p = producer_new(l, &id, pinned);
        p->last = last;
        p->last_base = base;
        p->stamp = (int64_t)stamp;
    }
    return !d->failed;
}

static bool read_range(struct decoder *d, uint64_t limit, uint64_t *end, uint64_t *first) {
    uint64_t gap = decode_varint(d), length = decode_varint(d);
    if (d->failed || gap > limit - *end || length == 0 || length > limit - *end - gap)
        return false;
    *first = *end + gap;
    *end = *first + length;
    return true;
}

/* *dying: increases by its messages that have an intent. */
static bool read_subscription(struct ledger *l, uint8_t version, struct decoder *d, uint64_t *dying) {
    char name[NAME_BYTES_MAX + 1];
    uint64_t *counters[5], sum = 0;
    decode_string(d, name, sizeof name);
    uint64_t id = decode_varint(d), made = version > 1 ? decode_varint(d) : 0, first_epoch = decode_varint(d),
             start = decode_varint(d), absent = decode_varint(d);
    if (d->failed || id == 0 || id >= l->next_subscription || ledger_subscription(l, name) ||
        start > l->next_offset || ledger_subscription_by_id(l, id))
        return false;
    struct subscription *s = subscription_new(l, name, id);
    counters_of(s, counters);
    s->made = made;
    s->first_epoch = first_epoch;
    s->start = start;
    s->absent = absent;
    for (size_t i = 0; i < 5; i++)
        sum += *counters[i] = decode_varint(d);
    uint64_t end = 0, first;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        if (!read_range(d, l->next_offset, &end, &first))
            return false;
        ranges_add(&s->settled, first, end);
    }
    end = 0;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        if (!read_range(d, l->next_offset, &end, &first) || ranges_covered(&s->settled, first, end))
            return false;
        struct range_value value;
        value.a = decode_varint(d);
        value.b = decode_varint(d);
        value.c = decode_varint(d);
        ranges_set(&s->returned, first, end, value);
        if (value.c && (value.b > DEAD_LETTER_SET_ASIDE || (value.c == UNROUTED && !value.b)))
            return false;
        *dying += value.c && value.c != UNROUTED ? end - first : 0;
    }
    return !d->failed && ranges_covered(&s->settled, 0, start) == start &&
           absent <= s->settled.total - start && subscription_settled(s) == sum;
}

static bool read_direct_intent(struct decoder *d, struct entry_intent *out) {
    struct entry_dead_letter in = {.subscription = decode_varint(d)};
    in.offset = decode_varint(d);
    decode_varint(d); /* its attempts, which the subscription has too */
    in.reason = decode_u8(d);
    decode_string(d, in.target, sizeof in.target);
    in.target_partition = (uint32_t)decode_varint(d);
    if (d->failed || in.reason < DEAD_LETTER_REJECTED || in.reason > DEAD_LETTER_REASON_MAX)
        return false;
    *out = entry_direct_intent(&in);
    return true;
}

/* *dying: decreases by its messages. */
static bool read_dead_letter(struct ledger *l, struct decoder *d, uint64_t *dying) {
    uint64_t intent = decode_varint(d);
    struct entry_intent plan;
    if (intent == 0 || intent > l->applied || intent == UNROUTED ||
        (l->dead_letters && l->dead_letters->prev->intent >= intent) ||
        !(format_of(l) > 3 ? entry_decode_intent(d, &plan) : read_direct_intent(d, &plan)))
        return false;
    struct subscription *s = ledger_subscription_by_id(l, plan.subscription);
    dead_letter_add(l, intent, s, &plan);
    for (size_t i = 0; s && i < plan.count; i++) {
        struct returned history;
        returned_run(s, plan.offsets[i], UINT64_MAX, &history);
        if (history.dead_letter != intent || (!history.reason && !plan.direct_reason))
            return false;
    }
    *dying -= plan.count;
    return s != NULL;
}

static bool read_schedule(struct ledger *l, struct decoder *d) {
    uint64_t index = 0;
    l->schedule.numbered = decode_varint(d);
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        struct scheduled_batch b = {.index = decode_varint(d)};
        b.chain = decode_varint(d);
        b.next.time = (int64_t)decode_u64(d);
        b.next.number = decode_varint(d);
        b.last.time = (int64_t)decode_u64(d);
        b.last.number = decode_varint(d);
        b.count = (uint32_t)decode_varint(d);
        b.taken = (uint32_t)decode_varint(d);
        b.bytes = (uint32_t)decode_varint(d);
        b.generation = decode_u8(d);
        b.wall_time = b.generation & WALL_TIME_BIT;
        b.generation &= WALL_TIME_BIT - 1;
        if (d->failed || b.index <= index || b.index > l->applied || b.taken >= b.count ||
            b.count > BATCH_MESSAGES_MAX || b.next.time < 0)
            return false;
        schedule_add(&l->schedule, &b);
        index = b.index;
    }
    return !d->failed;
}

static bool read_ids(struct ledger *l, struct decoder *d) {
    uint64_t stamp = 0;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        struct id_hash hash = {.low = decode_u64(d)};
        hash.high = decode_u64(d);
        uint64_t later = decode_varint(d);
        if (d->failed || l->last_stamp < 0 || later > (uint64_t)l->last_stamp - stamp)
            return false;
        stamp += later;
        ids_add(&l->ids, hash, (int64_t)stamp);
    }
    return !d->failed;
}

static bool read_holders(struct subscription *s, uint8_t version, struct decoder *d) {
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        struct entry_holder h = {.holds = true};
        const uint8_t *bytes = decode_raw(d, sizeof h.consumer.bytes);
        h.connection = decode_varint(d);
        h.roles = version > 4 ? decode_u8(d) : 0;
        if (d->failed)
            return false;
        memcpy(h.consumer.bytes, bytes, sizeof h.consumer.bytes);
        if (!holder_set(s, &h))
            return false;
    }
    return !d->failed;
}

static bool read_head(struct ledger *l, uint8_t version, struct decoder *d) {
    if (version < 1 || version > CHECKPOINT_VERSION)
        return false;
    l->level = version > 2 ? (uint32_t)decode_varint(d) : LEVEL_FIRST;
    if (((version > 3 || format_of(l) > 3) && version != format_of(l)) || !settings_decode(d, &l->settings))
        return false;
    l->applied = decode_varint(d);
    l->next_offset = decode_varint(d);
    l->last_stamp = (int64_t)decode_varint(d);
    l->release_below = decode_varint(d);
    l->next_subscription = decode_varint(d);
    return !d->failed;
}

static bool read_tail(struct ledger *l, uint8_t version, struct decoder *d) {
    uint64_t dying = 0;
    if (!read_producers(l, d, false) || !read_producers(l, d, true))
        return false;
    uint64_t count = decode_varint(d);
    if (count > MAILBOX_SUBSCRIPTIONS_MAX)
        return false;
    for (uint64_t n = count; n > 0; n--)
        if (!read_subscription(l, version, d, &dying))
            return false;
    count = decode_varint(d);
    for (uint64_t n = count; n > 0; n--)
        if (!read_dead_letter(l, d, &dying))
            return false;
    for (size_t i = 0; version > 2 && i < l->subscriptions_count; i++)
        if (!read_holders(l->subscriptions[i], version, d))
            return false;
    return !d->failed && dying == 0 && (version < 4 || (read_schedule(l, d) && read_ids(l, d))) &&
           (version < 5 || clocks_read(&l->clocks, d)) && (version < 6 || annotated_read(l, d));
}

static bool read_stage(struct ledger_reader *r, struct decoder *d, size_t most) {
    struct ledger *l = &r->ledger;
    uint64_t n = r->left < most ? r->left : most;
    r->left -= n;
    if (r->stage == READ_HEAD) {
        r->version = decode_u8(d);
        r->stage = READ_BATCHES;
        bool good = read_head(l, r->version, d);
        r->left = decode_varint(d);
        return good;
    }
    if (r->stage == READ_BATCHES && n)
        return read_batches(l, d, n);
    if (r->stage == READ_BATCHES) {
        r->stage = READ_COUNTS;
        r->left = l->batches.count;
        return l->last_stamp >= 0 && read_tail(l, r->version, d);
    }
    if (n) {
        const struct stored_batch *first = &l->batches.items[r->left];
        batches_count(l, first->base, batch_end(first + n - 1));
        return true;
    }
    r->stage = READ_DONE;
    return l->messages == ledger_unsettled(l, 0, l->next_offset); /* every unsettled message is in a batch */
}

void ledger_read_step(struct ledger_reader *r, struct decoder d, size_t most) {
    size_t start = d.position;
    decode_raw(&d, r->bytes);
    if (r->stage < READ_DONE && !read_stage(r, &d, most)) {
        ledger_free(&r->ledger);
        r->stage = READ_MALFORMED;
    }
    r->bytes = d.position - start;
}

bool ledger_read_finish(struct ledger_reader *r, struct ledger *l, struct decoder *d) {
    while (r->stage < READ_DONE)
        ledger_read_step(r, *d, SIZE_MAX);
    decode_raw(d, r->bytes);
    *l = r->ledger;
    r->ledger = (struct ledger){0};
    return r->stage == READ_DONE;
}

bool ledger_read(struct ledger *l, struct decoder *d) {
    return ledger_read_finish(&(struct ledger_reader){0}, l, d);
}

uint32_t mailbox_checkpoint_level(const struct decoder *d) {
    struct decoder head = *d;
    uint8_t version = decode_u8(&head);
    if (version < 3)
        return LEVEL_FIRST;
    uint64_t level = decode_varint(&head);
    return version > CHECKPOINT_VERSION || level > MAILBOX_LEVEL_UNKNOWN ? MAILBOX_LEVEL_UNKNOWN
                                                                         : (uint32_t)level;
}
