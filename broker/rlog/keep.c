// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the log for a peer that is catching up. A checkpoint would delete the entries that follow the peer's
 * snapshot, so the peer would need another snapshot, and another. The leader therefore postpones its
 * checkpoints.
 *
 * If publishers take 70 % of a link, they add 7/3 of the copied data before the peer is current. So the logs
 * of one journal may together grow by KEPT_FACTOR times the data that the journal needs. Beyond that, and
 * when disk or memory become scarce, the checkpoint is written, and the peer starts again.
 *
 * The same keeps settled messages for a backup. That has a fixed amount to read, so only scarcity stops it.
 */
#include <utlist.h>

#include "base/minmax.h"
#include "rlog/rlog.h"
#include "testing/mutation.h"

enum {
    KEPT_FACTOR = 4,
    /* For a standby, logs take at most this part of the space that is left, so that publishers never notice.
     */
    STANDBY_SPACE_PART = 4,
    IN_FLIGHT_BYTES = 4 * REPLICA_WINDOW_BYTES_MAX, /* allowance for what waits in the links */
    ENTRY_DISK_BYTES = 48,                          /* beside the body */
    ENTRY_MEMORY_BYTES = 24
};

static void keep_begin(struct rlog *l) {
    struct rlogs *s = l->logs;
    struct journal_statistics journal;
    journal_statistics(s->journal, &journal);
    l->kept.allowed = KEPT_FACTOR * (journal.live_bytes + l->checkpoint_bytes + IN_FLIGHT_BYTES);
    DL_APPEND2(s->keeping, l, kept.prev, kept.next);
    s->keeping_count++;
}

void keep_end(struct rlog *l) {
    struct rlogs *s = l->logs;
    if (!l->kept.prev)
        return;
    DL_DELETE2(s->keeping, l, kept.prev, kept.next);
    s->keeping_count--;
    s->kept_bytes -= l->kept.bytes;
    l->kept = (struct kept_log){0};
}

void keep_count(struct rlog *l, const struct entry *entry) {
    if (!l->kept.prev)
        return;
    uint64_t bytes = ENTRY_DISK_BYTES + (entry->body ? entry->body->size : 0);
    l->kept.bytes += bytes;
    l->logs->kept_bytes += bytes;
}

static bool must_give_way(const struct rlog *l, bool for_owner) {
    const struct rlogs *s = l->logs;
    uint64_t reserve = journal_reserve(s->journal), margin = MIN(s->kept_bytes, reserve);
    if (draft_awaits_standby(l) && !for_owner)
        margin = s->kept_bytes * STANDBY_SPACE_PART;
    bool disk_fills = journal_full(s->journal) || journal_space(s->journal) < reserve + margin;
    bool too_long = s->kept_bytes > l->kept.allowed && l->kept.bytes > l->kept.allowed / s->keeping_count;
    bool memory_fills = s->kept_memory_max && l->dead * ENTRY_MEMORY_BYTES + draft_awaits_standby(l) >
                                                  s->kept_memory_max / s->keeping_count;
    return disk_fills || (too_long && !for_owner) || memory_fills;
}

/* A snapshot carries the whole state, which is about as large as the journal's index. So after a short
 * absence from a history of many batches, the log is cheaper. */
static bool is_cheaper_than_snapshot(const struct rlog *l) {
    uint64_t state_bytes = journal_memory(l->logs->journal, l->id);
    bool is_mostly_live = l->dead * ENTRY_MEMORY_BYTES < state_bytes / 2;
    return state_bytes > REPLICA_CHUNK_BYTES_MAX && is_mostly_live &&
           l->kept.bytes < KEPT_FACTOR * state_bytes;
}

bool keep_log(struct rlog *l) {
    bool for_owner = l->machine->needs_log && l->machine->needs_log(l->owner);
    bool for_peer = draft_awaits_standby(l) || replica_feeds_from_log(l->replica, l->checkpoint_base);
    for_peer |= replica_awaits_return(l->replica, l->checkpoint_base) && is_cheaper_than_snapshot(l);
    if (!(for_owner || for_peer) || MUTATED(log_not_kept))
        return false;
    if (!l->kept.prev)
        keep_begin(l);
    return !must_give_way(l, for_owner);
}
