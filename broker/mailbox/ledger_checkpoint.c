// SPDX-License-Identifier: Apache-2.0
/*
 * Checkpoints: the ledger as bytes. Equal logs give equal bytes on every replica, even after restores,
 * because the order of all elements depends only on the log.
 *
 * u8 version, varint release level, settings, position (applied, next offset, last stamp, release
 * below, next subscription), batches, producers (idle, then pinned), subscriptions (with settled and
 * returned ranges), dead letters, holders of each subscription, scheduled batches, ids, clocks.
 *
 * To change the format, add a version number, which format_of() uses from a new release level on
 * (base/level.h). Keep the reader and the writer of the old version. Version 1 had no `made` of
 * subscriptions, version 2 no release level and no holders. Version 3 had only the trait KEY, only dead
 * letters of DEAD_LETTER_STARTED entries, no schedule and no ids. Version 4 had no roles of holders and no
 * clocks.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "mailbox/ledger.h"

enum { CHECKPOINT_VERSION = 5, KEYS_NONE = 0, KEYS_ONE = 1, KEYS_EACH = 2 };
enum { WALL_TIME_BIT = 0x80 }; /* in the generation of a scheduled batch */

static uint8_t format_of(const struct ledger *l) {
    if (l->level >= LEVEL_SAFETY)
        return CHECKPOINT_VERSION;
    return l->level >= LEVEL_JOBS ? 4 : l->level >= LEVEL_PARTITIONS ? 3 : 2;
}

/* ---- writing ---- */

static void write_traits(const struct ledger *l, const struct stored_batch *b, struct encoder *e) {
    const struct batch_extra *x = batch_extra(&l->batches, b);
    if (format_of(l) > 3) {
        encode_varint(e, x->present | (unsigned)x->each << TRAITS | sizes_form(&l->batches, b));
    } else {
        encode_u8(e, !ledger_by_key(l) ? KEYS_NONE : x->each ? KEYS_EACH : KEYS_ONE);
        if (ledger_by_key(l) && !x->present)
            encode_u32(e, 0);
    }
    for (uint32_t i = 0; i < x->words; i++)
        encode_u32(e, batch_extra_words(x)[i]);
    if (format_of(l) > 3)
        sizes_write(&l->batches, b, e);
}

static void write_batches(const struct ledger *l, struct encoder *e) {
    uint64_t index = 0, end = 0;
    int64_t stamp = 0;
    encode_varint(e, l->batches.count - l->batches.dead);
    const struct stored_batch *b = batches_from(&l->batches, 0);
    for (; b; b = batches_next(&l->batches, b)) {
        encode_varint(e, b->index - index);
        encode_varint(e, b->base - end);
        encode_varint(e, (uint64_t)b->stamp - (uint64_t)stamp);
        encode_varint(e, b->count);
        encode_varint(e, b->bytes);
        write_traits(l, b, e);
        index = b->index;
        end = batch_end(b);
        stamp = b->stamp;
    }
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

static void write_ranges(const struct ranges *s, bool with_value, struct encoder *e) {
    uint64_t end = 0;
    encode_varint(e, ranges_count(s));
    for (size_t i = 0; i < s->count; i++)
        for (const struct range *r = s->chunks[i].items; r < s->chunks[i].items + s->chunks[i].count; r++) {
            encode_varint(e, r->first - end);
            encode_varint(e, r->end - r->first);
            if (with_value) {
                encode_varint(e, r->value.a);
                encode_varint(e, r->value.b);
                encode_varint(e, r->value.c);
            }
            end = r->end;
        }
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

static void write_subscription(const struct ledger *l, struct subscription *s, struct encoder *e) {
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
    write_ranges(&s->settled, false, e);
    write_ranges(MUTATED(marks_not_in_checkpoint) ? &(struct ranges){0} : &s->returned, true, e);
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

void ledger_write(const struct ledger *l, struct encoder *e) {
    uint8_t version = format_of(l);
    const struct dead_letter *d;
    encode_u8(e, version);
    if (version > 2)
        encode_varint(e, l->level);
    settings_encode(&l->settings, e);
    encode_varint(e, l->applied);
    encode_varint(e, l->next_offset);
    encode_varint(e, (uint64_t)l->last_stamp);
    encode_varint(e, l->release_below);
    encode_varint(e, l->next_subscription);
    write_batches(l, e);
    write_producers(l->idle_producers, e);
    write_producers(l->pinned_producers, e);
    encode_varint(e, l->subscriptions_count);
    for (size_t i = 0; i < l->subscriptions_count; i++)
        write_subscription(l, l->subscriptions[i], e);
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

static bool read_batches(struct ledger *l, struct decoder *d) {
    uint64_t index = 0, end = 0;
    int64_t stamp = 0;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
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

static bool unsettled_is_stored(const struct ledger *l, const struct subscription *s) {
    uint64_t at = 0, stop;
    for (; ranges_gap(&s->settled, &at, l->next_offset, &stop); at = stop)
        for (const struct stored_batch *b = NULL; at < stop; at = batch_end(b)) {
            b = b ? batches_next(&l->batches, b) : batches_from(&l->batches, at);
            if (!b || b->base > at)
                return false;
        }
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
        if (value.c && (value.b > DEAD_LETTER_REASON_MAX || (value.c == UNROUTED && !value.b)))
            return false;
        *dying += value.c && value.c != UNROUTED ? end - first : 0;
    }
    return !d->failed && ranges_covered(&s->settled, 0, start) == start &&
           absent <= s->settled.total - start && subscription_settled(s) == sum && unsettled_is_stored(l, s);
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

static bool read_all(struct ledger *l, struct decoder *d) {
    uint8_t version = decode_u8(d);
    uint64_t dying = 0;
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
    if (d->failed || !read_batches(l, d) || !read_producers(l, d, false) || !read_producers(l, d, true))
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
           (version < 5 || clocks_read(&l->clocks, d));
}

bool ledger_read(struct ledger *l, struct decoder *d) {
    *l = (struct ledger){0};
    if (!read_all(l, d)) {
        ledger_free(l);
        return false;
    }
    batches_count(l, 0);
    return true;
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
