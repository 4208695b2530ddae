// SPDX-License-Identifier: Apache-2.0
/*
 * Checkpoints: the ledger as bytes. Equal logs give equal bytes on every replica, even after restores,
 * because the order of all elements depends only on the log.
 *
 * u8 version, varint release level, settings, position (applied, next offset, last stamp, release
 * below, next subscription), batches, producers (idle, then pinned), subscriptions (with settled and
 * returned ranges), dead letters, holders of each subscription.
 *
 * To change the format, add a version number, which format_of() uses from a new release level on
 * (base/level.h). Keep the reader and the writer of the old version. Version 1 had no `made` of
 * subscriptions, version 2 no release level and no holders.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "mailbox/ledger.h"

enum { CHECKPOINT_VERSION = 3, KEYS_NONE = 0, KEYS_ONE = 1, KEYS_EACH = 2 };

static uint8_t format_of(const struct ledger *l) {
    return l->level >= LEVEL_PARTITIONS ? CHECKPOINT_VERSION : 2;
}

/* ---- writing ---- */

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
        encode_u8(e, !b->keys ? KEYS_NONE : b->one_key ? KEYS_ONE : KEYS_EACH);
        uint32_t keys = !b->keys ? 0 : b->one_key ? 1 : b->count;
        for (uint32_t i = 0; i < keys; i++)
            encode_u32(e, b->keys[i]);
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
    for (const struct range *r = ranges_from(s, 0); r; r = ranges_from(s, end)) {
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
    DL_FOREACH(l->dead_letters, d) {
        encode_varint(e, d->intent);
        encode_varint(e, d->subscription->id);
        encode_varint(e, d->offset);
        encode_varint(e, d->attempts);
        encode_u8(e, d->reason);
        encode_string(e, d->target);
        encode_varint(e, d->target_partition);
    }
    for (size_t i = 0; version > 2 && i < l->subscriptions_count; i++) {
        const struct holder *h = l->subscriptions[i]->holders;
        encode_varint(e, HASH_COUNT(h));
        for (; h; h = h->hh.next) {
            encode_raw(e, h->id.bytes, sizeof h->id.bytes);
            encode_varint(e, h->connection);
        }
    }
}

/* ---- reading: false if a value is invalid ---- */

static bool read_batches(struct ledger *l, struct decoder *d) {
    uint64_t index = 0, end = 0;
    int64_t stamp = 0;
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        uint64_t step = decode_varint(d), gap = decode_varint(d), later = decode_varint(d);
        uint64_t count = decode_varint(d), bytes = decode_varint(d);
        if (d->failed || step == 0 || step > UINT64_MAX - index || gap > l->next_offset - end || count == 0 ||
            count > BATCH_MESSAGES_MAX || count > l->next_offset - end - gap || bytes > UINT32_MAX ||
            bytes < BATCH_HEADER_BYTES)
            return false;
        struct stored_batch *b = batches_push(&l->batches);
        b->index = index += step;
        b->base = end + gap;
        b->stamp = stamp = (int64_t)((uint64_t)stamp + later);
        b->count = (uint32_t)count;
        b->bytes = (uint32_t)bytes;
        l->stored_bytes += bytes;
        end = batch_end(b);
        uint8_t form = decode_u8(d);
        uint32_t keys = form == KEYS_ONE ? 1 : form == KEYS_EACH ? b->count : 0;
        if (d->failed || form > KEYS_EACH || (form != KEYS_NONE) != ledger_by_key(l) ||
            decoder_left(d) / 4 < keys)
            return false;
        b->one_key = form == KEYS_ONE;
        b->keys = keys ? xmalloc(keys * sizeof *b->keys) : NULL;
        for (uint32_t i = 0; i < keys; i++)
            b->keys[i] = decode_u32(d);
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
        for (uint64_t from = at; from < stop;) {
            const struct stored_batch *b = batches_at(&l->batches, from);
            if (!b)
                return false;
            from = batch_end(b);
        }
    return true;
}

/* *dying: increases by its messages on their way to the dead-letter mailbox. */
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
        *dying += value.c ? end - first : 0;
    }
    return !d->failed && ranges_covered(&s->settled, 0, start) == start &&
           absent <= s->settled.total - start && subscription_settled(s) == sum && unsettled_is_stored(l, s);
}

static bool read_dead_letter(struct ledger *l, struct decoder *d) {
    uint64_t intent = decode_varint(d);
    struct subscription *s = ledger_subscription_by_id(l, decode_varint(d));
    uint64_t offset = decode_varint(d), attempts = decode_varint(d);
    uint8_t reason = decode_u8(d);
    char target[NAME_BYTES_MAX + 1];
    decode_string(d, target, sizeof target);
    uint64_t partition = decode_varint(d);
    struct returned history = {0};
    if (s)
        returned_run(s, offset, offset, &history);
    if (d->failed || intent == 0 || history.dead_letter != intent || reason < DEAD_LETTER_REJECTED ||
        reason > DEAD_LETTER_REASON_MAX || (l->dead_letters && l->dead_letters->prev->intent >= intent))
        return false;
    struct dead_letter *letter = dead_letter_new(l, intent);
    letter->subscription = s;
    letter->offset = offset;
    letter->attempts = (uint32_t)attempts;
    letter->reason = reason;
    memcpy(letter->target, target, sizeof letter->target);
    letter->target_partition = (uint32_t)partition;
    return true;
}

static bool read_holders(struct subscription *s, struct decoder *d) {
    for (uint64_t n = decode_varint(d); n > 0; n--) {
        struct consumer_id id;
        const uint8_t *bytes = decode_raw(d, sizeof id.bytes);
        if (d->failed)
            return false;
        memcpy(id.bytes, bytes, sizeof id.bytes);
        if (!holder_set(s, &id, decode_varint(d), true))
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
    if (!settings_decode(d, &l->settings))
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
        if (!read_dead_letter(l, d))
            return false;
    for (size_t i = 0; version > 2 && i < l->subscriptions_count; i++)
        if (!read_holders(l->subscriptions[i], d))
            return false;
    return !d->failed && dying == count;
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
    if (version < CHECKPOINT_VERSION)
        return LEVEL_FIRST;
    uint64_t level = decode_varint(&head);
    return version > CHECKPOINT_VERSION || level > MAILBOX_LEVEL_UNKNOWN ? MAILBOX_LEVEL_UNKNOWN
                                                                         : (uint32_t)level;
}
