// SPDX-License-Identifier: Apache-2.0
/*
 * After a copy, a replica's journal has each batch that its state needs, as it was committed (copied).
 * Everything committed stays on a majority, and a replica empties its log only if that majority does not need
 * the replica (majority). Both are judged by the journals and the injected faults, not by what replicas
 * report.
 */
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/xalloc.h"
#include "check.h"
#include "copies.h"
#include "damage.h"
#include "journal/holes.h"
#include "kept.h"
#include "proto/batch_body.h"
#include "sites.h"

struct log_position {
    uint64_t index, epoch;
};

/* What one disk has of one partition. */
struct holding {
    struct holding *next;
    uint64_t partition;
    member_t self;
    const struct log *log;   /* differs between generations */
    struct log_position end; /* after the partition's last turn */
    uint64_t offered_base;   /* of the last snapshot whose list has arrived */
    uint64_t incarnation;    /* of the process at that turn */
    bool has_copied;         /* it has begun a copy, at any time */
    bool just_installed;
    bool just_deleted; /* entries may have left the journal in this turn */
    usec_t damaged_at; /* when the unrepaired damage was first marked; 0: there is none */
};

static struct holding *holding_of(struct process *p, uint64_t partition) {
    struct holding *h;
    LL_FOREACH(p->holdings, h) {
        if (h->partition == partition && h->self == p->self)
            return h;
    }
    h = xmalloc(sizeof *h);
    *h = (struct holding){.partition = partition, .self = p->self};
    LL_PREPEND(p->holdings, h);
    return h;
}

void copy_check_free(struct process *p) {
    struct holding *h, *next;
    LL_FOREACH_SAFE(p->holdings, h, next) {
        free(h);
    }
}

/* Large clusters have too many partitions for these checks. After a storage failure, nothing is written. */
static bool is_checked(const struct process *p) {
    return p->kind == PROCESS_SHARD && p->sim->branches && !p->storage_failed;
}

/* ---- majority ---- */

static struct log_position log_end(struct process *p, uint64_t partition) {
    struct journal_partition stored = {0};
    if (!p->up)
        return holding_of(p, partition)->end;
    journal_get(p->journal, partition, &stored);
    return (struct log_position){stored.last_index, stored.last_epoch};
}

static bool reaches(struct log_position end, struct log_position committed) {
    return end.index >= committed.index && end.epoch >= committed.epoch;
}

/* True from the start at which the journal misses identifiers, until the replica is repaired. */
static bool lost_identifiers(struct process *p, uint64_t partition) {
    struct journal_partition stored = {0};
    if (!p->had_hidden_damage)
        return false;
    if (!p->up)
        return inventory_of(p, partition)->damaged;
    journal_get(p->journal, partition, &stored);
    return stored.damaged || journal_suspect(p->journal, partition);
}

/* True if an injected fault may have taken entries that the replica had confirmed. */
static bool is_harmed(struct process *p, uint64_t partition) {
    return lost_identifiers(p, partition) || p->set_back || power_may_lack(p, partition);
}

/* A promotion keeps one replica of a partition, and the old generation does not learn that. */
static bool was_dropped_by_promotion(struct process *p, uint64_t partition, const struct log *l) {
    struct journal_partition stored = {0};
    if (!p->up || !p->sim->sites || l->record.generation >= p->sim->sites->generation)
        return false;
    journal_get(p->journal, partition, &stored);
    return stored.dropped && stored.promise > l->record.epoch;
}

/* A replica that has lost entries through a fault or a promotion counts, because the broker is not to blame.
 */
static bool counts_as_holder(struct process *p, uint64_t partition, const struct log *l, uint64_t index) {
    if (!p || !mem_disk_count(p->disk) || is_harmed(p, partition))
        return true;
    const struct log *own = holding_of(p, partition)->log;
    if ((own && own != l) || was_dropped_by_promotion(p, partition, l))
        return true;
    return reaches(log_end(p, partition), (struct log_position){index, l->slots[index].epoch});
}

/* True if a majority has the committed entries up to `index`, not counting the member `without`. */
static bool majority_holds(struct process *p, uint64_t partition, uint64_t index, member_t without) {
    const struct log *l = check_log_at(p, partition);
    const struct replica_set *set = l->record.activating ? &l->record.previous : &l->record.current;
    if (!index || !set->count || l->deleted || power_may_lose(p->sim, partition))
        return true;
    uint32_t holders = 0;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i] != without)
            holders += counts_as_holder(sites_shard_of(p->sim, set->members[i]), partition, l, index);
    return holders * 2 > set->count;
}

/* Asks the journal, because the replica has forgotten its log before its effect is carried out. */
static bool has_committed_entry(struct process *p, const struct partition *at, uint64_t index) {
    const struct log *l = check_log_at(p, at->id);
    struct journal_partition stored = {0};
    struct journal_location entry;
    journal_get(p->journal, at->id, &stored);
    if (index > l->applied || losses_entry(l, stored.base_index, stored.base_epoch))
        return false;
    if (index <= stored.base_index)
        return true;
    if (journal_locate(p->journal, at->id, index, &entry) != ERR_OK)
        return false;
    body_drop(entry.in_flight);
    return entry.epoch == l->slots[index].epoch;
}

void copy_check_emptying(struct process *p, const struct partition *at) {
    struct log_position end = log_end(p, at->id);
    uint64_t needed = check_log_at(p, at->id)->applied;
    sim_count(p->sim, RARE_logs_emptied);
    sim_trace(p->sim, "%s p%d empties its log, which ends at %llu", p->name, (int)at->id,
              (unsigned long long)end.index);
    if (is_harmed(p, at->id)) /* the fault has taken the later entries already */
        needed = MIN(needed, end.index);
    if (!majority_holds(p, at->id, needed, p->self))
        sim_violation(p->sim, "majority", "p%d: %s empties its log, but no other majority has entry %llu",
                      (int)at->id, p->name, (unsigned long long)needed);
    /* A leader may still count the replica's confirmations of entries after the base. */
    uint64_t base = holding_of(p, at->id)->offered_base;
    if (has_committed_entry(p, at, base))
        sim_violation(p->sim, "majority", "p%d: %s empties a log that has the snapshot's base %llu",
                      (int)at->id, p->name, (unsigned long long)base);
    kept_dropped(p, at->id);
}

/* ---- copied ---- */

/* A known hole is being repaired, and the scrub will find bytes that a fault has touched. But the repair of a
 * damaged replica must read what it keeps. */
static bool may_be_unreadable(struct process *p, uint64_t partition, uint64_t index) {
    const struct holding *h = holding_of(p, partition);
    struct journal_location at;
    if (!journal_describe(p->journal, partition, index, &at))
        return lost_identifiers(p, partition) && !h->just_installed;
    usec_t reads_fail_until = p->sim->nodes[p->node].reads_fail_until;
    if (p->sim->now <= reads_fail_until)
        return true;
    if (inventory_is_good(p, &at))
        return journal_is_hole(p->journal, partition, index) && (p->damaged_at || reads_fail_until);
    return !h->just_installed || h->damaged_at <= p->damaged_at;
}

static void count_batch(struct sim *s, const struct entry *e) {
    struct batch_header header;
    if (e->type != ENTRY_BATCH)
        return;
    batch_read_header(body_head(e->body), &header);
    if (header.version == BATCH_VERSION_MERGED)
        sim_count(s, RARE_copied_merged);
    else if (header.flags & BATCH_FLAG_SCHEDULED)
        sim_count(s, RARE_copied_scheduled);
}

static void check_batch(struct process *p, uint64_t partition, uint64_t index) {
    struct journal_location location;
    struct entry e = {.index = index};
    enum err err = journal_locate(p->journal, partition, index, &location);
    if (err == ERR_OK)
        err = journal_read(p->journal, &location, &e.body);
    if (err != ERR_OK && may_be_unreadable(p, partition, index))
        return;
    if (err != ERR_OK)
        sim_violation(p->sim, "copied", "p%d: %s cannot read batch %llu after a copy: %s", (int)partition,
                      p->name, (unsigned long long)index, err_text(err));
    e.epoch = location.epoch;
    e.type = location.type;
    if (!check_is_committed(p, partition, &e))
        sim_violation(p->sim, "copied", "p%d: batch %llu of epoch %llu at %s is not the committed one",
                      (int)partition, (unsigned long long)index, (unsigned long long)e.epoch, p->name);
    count_batch(p->sim, &e);
    if (location.tail_offset && holding_of(p, partition)->just_installed)
        sim_count(p->sim, RARE_shared_kept_by_copy);
    body_drop(e.body);
}

static void check_batches(struct process *p, struct partition *at) {
    const struct rlog *log = at->log;
    if (losses_entry(check_log_at(p, at->id), log->applied, replica_epoch_at(at->replica, log->applied)))
        return;
    struct encoder state = {0};
    size_t count = 0;
    uint64_t *needed = log->machine->checkpoint(log->owner, &state, &count);
    for (size_t i = 0; i < count; i++)
        check_batch(p, at->id, needed[i]);
    free(needed);
    encoder_free(&state);
}

/* ---- events ---- */

static void count_install(struct process *p, const struct partition *at) {
    struct sim *s = p->sim;
    if (holding_of(p, at->id)->damaged_at)
        sim_count(s, RARE_copied_after_damage);
    if (at->settings.durability == DURABILITY_WRITTEN)
        sim_count(s, RARE_copied_written);
    if (replica_set_has(&shard_record(p, at->id)->learners, p->self))
        sim_count(s, RARE_copied_to_learner);
    const struct process *leader = sites_shard_of(s, replica_followed(at->replica));
    if (leader && leader->level != p->level)
        sim_count(s, RARE_copied_across_releases);
    if (shard_record(p, at->id)->generation)
        sim_count(s, SITE_copied_after_promotion);
}

static bool writes_missed_batch(struct process *p, const struct partition *at,
                                const struct replica_effect *e) {
    if (e->type == REPLICA_WRITE && e->entry.type == ENTRY_BATCH)
        return e->entry.index + COPY_CURRENT_ENTRIES <= check_log_at(p, at->id)->applied;
    return e->type == REPLICA_PIECE;
}

void copy_check_effect(struct process *p, const struct partition *at, const struct replica_effect *e) {
    if (!is_checked(p))
        return;
    struct holding *h = holding_of(p, at->id);
    if (e->type == REPLICA_TRUNCATE || e->type == REPLICA_EMPTY || e->type == REPLICA_INSTALL) {
        inventory_update(p, at->id);
        inventory_of(p, at->id)->emptied = e->type == REPLICA_EMPTY;
        h->just_deleted = true;
    }
    if (writes_missed_batch(p, at, e))
        p->copied_at = p->sim->now;
    if (e->type == REPLICA_WRITE && body_tail(e->entry.body) && writes_missed_batch(p, at, e))
        sim_count(p->sim, RARE_shared_caught_up);
    if (e->type == REPLICA_MARK_DAMAGED && !h->damaged_at)
        h->damaged_at = p->sim->now;
    if (e->type == REPLICA_LIST) {
        h->offered_base = e->piece.base_index;
        h->has_copied = true;
    }
    if (e->type == REPLICA_MARK_WHOLE)
        h->damaged_at = 0;
    if (e->type == REPLICA_INSTALLED && e->install.base_index) {
        h->just_installed = true;
        count_install(p, at);
    }
}

/* While a checkpoint replaces the log, the state in memory is still the old one. */
static bool state_matches_journal(const struct process *p, const struct partition *at) {
    struct journal_partition stored = {0};
    journal_get(p->journal, at->id, &stored);
    return stored.base_index <= at->log->applied && at->log->applied <= stored.last_index;
}

/* Otherwise, the repair would hide a record that the journal has written wrongly. */
static void check_holes_have_a_cause(struct process *p, uint64_t partition) {
    if (p->damaged_at || p->sim->nodes[p->node].reads_fail_until)
        return;
    if (journal_hole_from(p->journal, partition, 1))
        sim_violation(p->sim, "durable", "%s has a hole, although its disk has had no fault", p->name);
}

void copy_check_turn(struct process *p, struct partition *at) {
    if (!is_checked(p))
        return;
    check_holes_have_a_cause(p, at->id);
    struct holding *h = holding_of(p, at->id);
    struct log_position before = h->end;
    bool restarted = h->incarnation != p->incarnation;
    h->incarnation = p->incarnation;
    h->end = log_end(p, at->id);
    h->log = check_log_at(p, at->id);
    bool due = h->just_installed || (restarted && h->has_copied);
    if (due && state_matches_journal(p, at))
        check_batches(p, at);
    if (h->just_deleted)
        inventory_update(p, at->id);
    h->just_installed = h->just_deleted = false;
    bool may_have_changed = h->end.index < before.index || replica_leading(at->replica);
    if (may_have_changed && !majority_holds(p, at->id, h->log->applied, 0))
        sim_violation(p->sim, "majority", "p%d: no majority has the committed entry %llu", (int)at->id,
                      (unsigned long long)h->log->applied);
}
