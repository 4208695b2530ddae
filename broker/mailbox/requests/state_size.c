// SPDX-License-Identifier: Apache-2.0
/* Each function here bounds a part that ledger_checkpoint.c writes. */
#include "mailbox/requests/state_size.h"

#include "base/minmax.h"
#include "mailbox/ledger/ledger_checkpoint.h"
#include "mailbox/requests/layer.h"

enum {
    VARINT_BYTES = 10,
    WORD_BYTES = sizeof(uint32_t),
    /* The head, the settings, the clocks, the length of each list, and each list's first value, which is no
     * difference. */
    FIXED_BYTES = 4096,
    RECORD_BYTES = 5 * VARINT_BYTES + 2,
    PRODUCER_BYTES = sizeof(struct producer_id) + 4 * VARINT_BYTES,
    SUBSCRIPTION_BYTES = NAME_BYTES_MAX + 19 * VARINT_BYTES,
    HOLDER_BYTES = sizeof(struct consumer_id) + VARINT_BYTES + 1,
    HISTORY_BYTES = 2 * VARINT_BYTES + 1, /* a returned message has a due time or an intent, never both */
    SCHEDULED_BYTES = 4 * VARINT_BYTES + 28
};

/* For every width w, a varint takes at most w bytes plus its value divided by 128^w. */
uint64_t varints_bytes_max(uint64_t count, uint64_t sum) {
    uint64_t width = 1;
    for (sum >>= 7; sum - (sum >> 7) > count; sum >>= 7)
        width++;
    return count ? count * width + sum : 0;
}

static uint64_t live_count(const struct batches *all) {
    return all->count - all->dead;
}

/* The byte that says which traits a batch has. A second one is needed only if a trait differs between its
 * messages. Early versions have a key even for a batch without one. */
static uint64_t traits_bytes(const struct ledger *l) {
    uint64_t count = live_count(&l->batches), words = l->batches.saved_words;
    uint64_t with_several = MIN(count, l->stored_messages - count);
    uint64_t absent_keys = format_of(l) < 4 && ledger_by_key(l) ? count : 0;
    return count + MIN(with_several, words / 2) + (words + absent_keys) * WORD_BYTES;
}

static uint64_t batches_bytes(const struct ledger *l) {
    const struct batches *all = &l->batches;
    uint64_t count = live_count(all);
    if (!count)
        return 0;
    const struct stored_batch *first = batches_item(all, 0), *last = batches_item(all, all->count - 1);
    uint64_t places = varints_bytes_max(count, batch_place(all, last) - batch_place(all, first));
    uint64_t gaps = varints_bytes_max(count, batch_end(last) - first->base - l->stored_messages);
    uint64_t stamps = varints_bytes_max(count, (uint64_t)(last->stamp - first->stamp));
    uint64_t sizes = varints_bytes_max(count, l->stored_messages) + varints_bytes_max(count, l->stored_bytes);
    return places + gaps + stamps + sizes + traits_bytes(l);
}

static uint64_t merged_bytes(const struct ledger *l) {
    uint64_t count = ranges_count(&l->batches.merged);
    if (!count)
        return 0;
    uint64_t offset = varints_bytes_max(1, l->next_offset), place = varints_bytes_max(1, l->applied);
    return varints_bytes_max(count, l->applied) + count * (1 + offset + place + VARINT_BYTES);
}

/* A range is a gap and a length. Those of one map add up to at most the next offset. */
static void add_subscription(struct state_size *size, const struct ledger *l, const struct subscription *s) {
    uint64_t settled = ranges_count(&s->settled), returned = ranges_count(&s->returned);
    size->bytes += SUBSCRIPTION_BYTES + (uint64_t)HASH_COUNT(s->holders) * HOLDER_BYTES;
    size->bytes += varints_bytes_max(2 * settled, l->next_offset);
    size->bytes += varints_bytes_max(2 * returned, l->next_offset) + returned * HISTORY_BYTES;
    uint64_t replayed = ranges_count(&s->replayed);
    size->bytes += varints_bytes_max(2 * replayed, l->next_offset) + replayed * VARINT_BYTES;
    if (settled > returned) /* unsettled messages follow each settled range */
        size->failover_bytes += (settled - returned) * (2 + HISTORY_BYTES);
}

static uint64_t ids_bytes(const struct ids *ids) {
    if (!ids->count)
        return 0;
    int64_t span = ids_at(ids, ids->count - 1)->stamp - ids_at(ids, 0)->stamp;
    return ids->count * sizeof(struct id_hash) + varints_bytes_max(ids->count, (uint64_t)span);
}

static uint64_t in_flight_bytes(const struct dispatcher *d) {
    uint64_t messages = d->proposed_messages + d->letters.refused_messages;
    return messages * TRAITS * WORD_BYTES + d->proposed_ids.count * (sizeof(struct id_hash) + VARINT_BYTES) +
           d->proposals.count * (RECORD_BYTES + PRODUCER_BYTES);
}

static uint64_t live_span(const struct ledger *l) {
    uint64_t first = l->applied + 1;
    if (l->batches.count)
        first = batch_place(&l->batches, batches_item(&l->batches, 0));
    if (l->schedule.count)
        first = MIN(first, l->schedule.items[0].index);
    return l->applied + 1 - first;
}

struct state_size mailbox_state_size(const struct mailbox *m) {
    const struct ledger *l = &m->ledger;
    if (l->settings.durability == DURABILITY_NONE)
        return (struct state_size){0};
    uint64_t scheduled = l->schedule.count - l->schedule.dead;
    struct state_size size = {.live_batches = live_count(&l->batches) + scheduled, .live_span = live_span(l)};
    size.bytes = FIXED_BYTES + batches_bytes(l) + merged_bytes(l) + scheduled * SCHEDULED_BYTES;
    size.bytes += (uint64_t)HASH_COUNT(l->producers) * PRODUCER_BYTES + ids_bytes(&l->ids);
    size.bytes += l->intents_bytes + l->annotated_bytes;
    size.bytes += varints_bytes_max(2 * ranges_count(&l->removed), l->next_offset);
    size.bytes += varints_bytes_max(2 * ranges_count(&l->schedule.cancelled), l->schedule.numbered + 1);
    for (size_t i = 0; i < l->subscriptions_count; i++)
        add_subscription(&size, l, l->subscriptions[i]);
    if (m->dispatcher)
        size.in_flight_bytes = in_flight_bytes(m->dispatcher);
    return size;
}
