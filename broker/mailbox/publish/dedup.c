// SPDX-License-Identifier: Apache-2.0
#include "mailbox/publish/dedup.h"

#include "base/minmax.h"
#include "mailbox/publish/layer.h"
#include "mailbox/queue/drops.h"

enum {
    IDS_LINGER_US = 10000000,   /* an idle partition frees expired ids at most this often */
    IDS_KEPT_HALF_FULL = 65536, /* the default window keeps so many even if memory is half full, */
    IDS_KEPT_FULL = 16          /* or full */
};

/* A purge adds a mark to the ids, which voids the earlier ones. So its cost does not depend on their number.
 * These values are stored: never change them. */
static const struct id_hash purged_plain = {1, 0}, purged_scheduled = {2, 0};

/* ---- forgetting ---- */

static int64_t window_start(const struct dispatcher *d) {
    return log_time(d) - settings_id_window(&d->latest_settings);
}

uint64_t ids_remembered(const struct dispatcher *d) {
    return d->ledger->ids.count - ids_until(&d->ledger->ids, window_start(d)) + d->proposed_ids.count;
}

void ids_arm(struct dispatcher *d) {
    const struct ledger *l = d->ledger;
    if (l->ids.count)
        heap_put(&d->timers, &d->ids_timer,
                 time_after(ids_at(&l->ids, 0)->stamp, settings_id_window(&l->settings) + IDS_LINGER_US) -
                     d->clock_offset);
    else
        heap_remove(&d->timers, &d->ids_timer);
}

static size_t ids_to_keep(const struct dispatcher *d) {
    size_t count = d->ledger->ids.count;
    bool may_forget = d->latest_settings.drops_repeats && d->ledger->settings.drops_repeats;
    may_forget |= MUTATED(named_window_forgets);
    if (!may_forget || d->proposals.committed < d->ids_forgotten_by)
        return count;
    if (d->pressure.memory_full || d->pressure.history_full)
        return MUTATED(named_window_forgets) ? 0 : MAX(count / 2, IDS_KEPT_FULL);
    return d->pressure.memory_half_full && count > 2 * IDS_KEPT_HALF_FULL ? count / 2 : count;
}

bool ids_must_shrink(const struct dispatcher *d) {
    return ids_to_keep(d) < d->ledger->ids.count;
}

/* Nobody has asked for the default window, so its ids give way before they can stop a publisher. */
void ids_turn(struct dispatcher *d) {
    struct encoder e = {0};
    if (!ids_must_shrink(d))
        return;
    encode_varint(&e, ids_to_keep(d));
    d->ids_forgotten_by = propose(d, (struct proposal){.type = ENTRY_IDS_FORGOTTEN}, encoder_body(&e)) + 1;
}

static void add_mark(struct dispatcher *d, struct encoder *entry, struct id_hash mark) {
    entry_encode_removed(entry, (struct entry_removed){REMOVED_ID, mark.low, mark.high});
    ids_add(&d->proposed_ids, mark, d->proposed_stamp);
}

void ids_purge(struct dispatcher *d, bool takes_scheduled) {
    struct encoder entry = {0};
    bool has_ids = d->ledger->ids.count || d->proposed_ids.count;
    if (!has_ids || !d->latest_settings.drops_repeats || MUTATED(purged_job_is_repeat))
        return;
    add_mark(d, &entry, purged_plain);
    if (takes_scheduled)
        add_mark(d, &entry, purged_scheduled);
    propose(d, (struct proposal){.type = ENTRY_REMOVE, .ids = 1 + takes_scheduled}, encoder_body(&entry));
}

/* ---- repeats ---- */

/* The copy has the same attributes as the new message. */
static bool is_due(const struct dispatcher *d, const struct batch_attributes *copy, int64_t stamp) {
    if (MUTATED(due_job_is_repeat))
        return false;
    if (copy->delay)
        return time_after(stamp, copy->delay) <= log_time(d);
    return copy->due && copy->due <= log_time(d) + d->skew;
}

/* True: every subscription will deliver the message, and no consumer can hold it now. */
static bool waits(const struct dispatcher *d, uint64_t offset) {
    for (size_t i = 0; i < d->queues_count; i++) {
        const struct range *r = ranges_at(&d->queues[i]->messages, offset);
        enum message_state state = r && !maybe_delivered(d, r) ? state_of(r) : MESSAGE_SETTLED;
        if (state != MESSAGE_READY && state != MESSAGE_DELAYED && state != MESSAGE_REQUEUEING)
            return false;
    }
    return d->queues_count > 0;
}

/* Whether the second run of a job finds its successor due, but untouched. The ids do not have the successor's
 * offset, so all messages since it has become due must still wait. */
static bool is_second_run(const struct dispatcher *d, const uint64_t *taken, int64_t stamp, int64_t delay) {
    bool has_run_earlier_copy = taken && taken[0] && taken[0] < (uint64_t)stamp;
    int64_t since = time_after(stamp, delay);
    if (!has_run_earlier_copy || d->ledger->deleted_until >= since || !d->queues_count)
        return false;
    uint64_t later_messages = d->ledger->next_offset - mailbox_seek(d->mailbox, since).offset;
    return later_messages <= mailbox_waiting_tail(d->mailbox);
}

/* taken: the two numbers of Publish.taken. A later stamp may stand for this copy too: promotion gives a
 * scheduled message a new one, and a worker may have kept only an upper bound. */
static bool is_taken(const struct dispatcher *d, const uint64_t *taken, int64_t stamp) {
    if (!taken[0] || MUTATED(successor_is_repeat))
        return false;
    if (taken[0] == (uint64_t)stamp)
        return taken[1] >= d->ledger->next_offset || !waits(d, taken[1]);
    return taken[0] > (uint64_t)stamp || MUTATED(worker_never_repeats);
}

bool ids_is_repeat(const struct dispatcher *d, const struct admitted *a, uint32_t position,
                   const struct batch_message *m, struct id_hash hash) {
    const struct ids *stored = &d->ledger->ids, *proposed = &d->proposed_ids;
    int64_t after = window_start(d);
    if (a->header.flags & BATCH_FLAG_ANY_ID)
        return false;
    if (ids_has(&a->ids, hash, after))
        return true;
    bool is_proposed = ids_has(proposed, hash, after) && !MUTATED(ids_in_flight_ignored);
    int64_t stamp = ids_stamp(stored, hash);
    if (!is_proposed && stamp <= after)
        return false;

    struct batch_attributes copy;
    attributes_read(m->attributes, &copy);
    bool is_default = d->latest_settings.drops_repeats;
    struct id_hash purged = attributes_timed(&copy) ? purged_scheduled : purged_plain;
    if (is_default && ids_is_newer(proposed, purged, hash))
        return false;
    if (is_proposed)
        return true;
    if (ids_is_newer(stored, id_freed(copy.id), hash))
        return false;
    if (!is_default)
        return true;
    if (ids_is_newer(stored, purged, hash))
        return false;
    const uint64_t *taken = a->taken ? &a->taken[2 * (size_t)position] : NULL;
    if (is_due(d, &copy, stamp))
        return is_second_run(d, taken, stamp, copy.delay);
    if (!taken || copy.delay) /* no worker gets a delayed copy before it is due */
        return true;
    return !is_taken(d, taken, stamp);
}
