// SPDX-License-Identifier: Apache-2.0
/* Emits APPLY for each committed entry, in order. Entries that are no longer in the cache are fetched,
 * one FETCH at a time. */
#include "replica/core.h"

static void apply(struct replica *r, const struct entry *entry, struct replica_effects *fx) {
    CHECK(entry->index == r->applied + 1 && entry->index <= r->commit);
    struct replica_effect *e = fx_push(fx, REPLICA_APPLY);
    e->entry = *entry;
    body_keep(entry->body);
    r->applied++;
    r->apply_rests = entry->type < 64 && r->costly_types >> entry->type & 1;
    lead_applied(r, fx);
}

static uint64_t applicable(const struct replica *r) {
    if (r->snapshot_receive.installing)
        return 0;
    return r->commit < r->apply_until ? r->commit : r->apply_until;
}

void apply_committed(struct replica *r, struct replica_effects *fx) {
    /* A damaged replica may know of commits that it no longer has. */
    while (!r->fetch_from && !r->apply_rests && r->applied < applicable(r) && r->applied < r->log.last_index) {
        uint64_t from = r->applied + 1;
        const struct slot *slot = log_slot(&r->log, from);
        if (slot) {
            struct entry entry = slot_entry(slot, from);
            apply(r, &entry, fx);
            continue;
        }
        uint64_t to = applicable(r) < r->log.cache_from - 1 ? applicable(r) : r->log.cache_from - 1;
        if (to - from >= REPLICA_APPEND_ENTRIES_MAX)
            to = from + REPLICA_APPEND_ENTRIES_MAX - 1;
        r->fetch_from = from;
        r->fetch_void = false;
        struct replica_effect *e = fx_push(fx, REPLICA_FETCH);
        e->fetch.from = from;
        e->fetch.to = to;
        return;
    }
    log_trim(r);
}

void apply_tick(struct replica *r, struct replica_effects *fx) {
    if (!r->apply_rests)
        return;
    r->apply_rests = false;
    apply_committed(r, fx);
}

void commit_to(struct replica *r, uint64_t index, struct replica_effects *fx) {
    if (index <= r->commit)
        return;
    CHECK(index <= r->log.last_index);
    uint64_t from = r->commit;
    r->commit = index;
    log_commit_moved(r, from);
    r->dirty = r->dirty || replica_sends(r);
    apply_committed(r, fx);
}

/* Whether the entry is missing without a reason. Reasons are: a checkpoint covers it, also one that is
 * not durable yet (the journal drops entries at once), or it is a live batch that was settled
 * meanwhile. A batch that the next snapshot names again is lost. */
static bool lost(const struct replica *r, struct peer *p, uint64_t from) {
    if (p->mode != PEER_SNAPSHOT)
        return from > r->log.base_index && from > r->log.written_base && from <= r->log.last_index;
    bool again = p->gone == from;
    p->gone = from;
    return again;
}

void replica_fetched(struct replica *r, member_t reader, uint64_t from, const struct entry *entries,
                     size_t count, bool unreadable, usec_t now, struct replica_effects *fx) {
    if (reader == 0) {
        if (from != r->fetch_from)
            return;
        bool outdated = r->fetch_void || from > r->apply_until;
        r->fetch_from = 0;
        for (size_t i = 0; i < count && !r->apply_rests; i++)
            if (entries[i].index == r->applied + 1 && entries[i].index <= applicable(r) &&
                log_epoch_at(&r->log, entries[i].index) == entries[i].epoch)
                apply(r, &entries[i], fx);
        /* If the journal no longer has an entry that was neither truncated nor covered by a checkpoint,
         * the replica is damaged. */
        if (r->applied < from && !outdated && !unreadable)
            damage_found(r, from, fx);
        else
            apply_committed(r, fx);
        return;
    }
    struct peer *p = lead_peer(r, reader);
    if (!p || p->fetch_from != from)
        return;
    p->fetch_from = 0;
    if (MUTATED(hole_not_passed) && unreadable) {
        r->dirty = true;
        return;
    }
    if (count == 0 && unreadable)
        peer_fetch_failed(r, p, from);
    else if (count == 0 && !replica_accepts_loss(r, from) && lost(r, p, from))
        damage_found(r, from, fx);
    else
        peer_fetched(r, p, entries, count, now, fx);
}
