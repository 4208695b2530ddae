// SPDX-License-Identifier: Apache-2.0
/*
 * Opens a log: creates the replica and its state machine from the contents of the journal.
 *
 *   the journal has              the replica
 *   nothing                      is new
 *   a checkpoint, entries        continues: the normal case
 *   holes                        continues too, and repairs them (holes.h)
 *   damage after the base        uses the readable part, and copies the rest from the other replicas
 *   damage at or below the base  trusts only its promise, and copies everything
 *   possibly lost the partition  copies everything, and its promise may be lost too
 *   damage, and no other copy    uses everything that can be read, once an operator has accepted the loss
 */
#include <stdlib.h>

#include "testing/mutation.h"
#include "base/xalloc.h"
#include "rlog/rlog.h"

/* A deleted replica counts as new, except for its promise. */
static struct journal_partition state_in_journal(struct rlog *l) {
    struct journal *j = l->logs->journal;
    struct journal_partition jp = {.id = l->id};
    if (journal_suspect(j, l->id) && !MUTATED(lost_as_new))
        journal_write_lost(j, l->id);
    journal_get(j, l->id, &jp);
    if (jp.dropped)
        jp = (struct journal_partition){
            .id = l->id, .promise = jp.promise, .damaged = jp.promise_lost, .promise_lost = jp.promise_lost};
    return jp;
}

enum checkpoint { CHECKPOINT_NONE, CHECKPOINT_READ, CHECKPOINT_LOST, CHECKPOINT_MALFORMED };

static enum checkpoint read_checkpoint(struct rlog *l, const struct journal_partition *jp, bool only_copy,
                                       struct replica_state *state) {
    struct body *body = NULL;
    if (jp->damaged && jp->damaged_from <= jp->base_index && !only_copy)
        return CHECKPOINT_LOST;
    if (!jp->checkpointed)
        return CHECKPOINT_NONE;
    rlog_announce(l, 0);
    if (journal_load_checkpoint(l->logs->journal, l->id, &body) != ERR_OK)
        return CHECKPOINT_LOST;
    enum checkpoint result = CHECKPOINT_READ;
    l->checkpoint_bytes = body->size;
    rlog_announce(l, body->size);
    struct decoder d = decoder_of(body->data, body->size);
    if (replica_newer(&d))
        l->machine->problem(l->owner, RLOG_NEWER, jp->base_index);
    if (body->size == 0 && (jp->base_index == 0 || only_copy))
        result = CHECKPOINT_NONE; /* journal_carry writes an empty one if there was none */
    else if (!replica_decode(&d, state))
        result = CHECKPOINT_LOST;
    else if (decoder_left(&d) && !l->machine->restore(l->owner, &d))
        result = CHECKPOINT_MALFORMED;
    body_drop(body);
    return result;
}

/* The entries after the base, up to the first that is damaged. Bodies are read when they are needed; only
 * then is a hole within a sealed segment found. */
static struct entry *read_log(struct rlog *l, struct journal_partition *jp, const struct rlog_options *o,
                              size_t *count) {
    uint64_t last = jp->last_index, epoch = jp->base_epoch;
    if (jp->damaged && jp->damaged_from && jp->damaged_from <= last && !o->only_copy)
        last = jp->damaged_from - 1;
    struct entry *entries = xcalloc(last > jp->base_index ? last - jp->base_index : 0, sizeof *entries);
    for (uint64_t index = jp->base_index + 1; index <= last; index++) {
        struct entry *e = &entries[*count];
        struct journal_location at = {0};
        enum err err = journal_locate(l->logs->journal, l->id, index, &at);
        if (err != ERR_OK && !at.epoch && !o->only_copy)
            break;
        body_drop(at.in_flight);
        epoch = at.epoch > epoch ? at.epoch : epoch; /* that of a lost entry may be unknown */
        *e = (struct entry){.index = index, .epoch = epoch, .type = at.type};
        bool may_name_voters = o->config_in_log && (at.type == ENTRY_CONFIG || !at.type);
        if (may_name_voters && rlog_read_entry(l, index, e) != ERR_OK)
            break;
        restart_found(l, &at);
        ++*count;
    }
    jp->damaged |= jp->base_index + *count < last;
    return entries;
}

static bool recover(struct rlog *l, const struct rlog_options *o) {
    struct rlogs *s = l->logs;
    struct replica_state state = {0};
    struct journal_partition jp = state_in_journal(l);
    enum checkpoint checkpoint = read_checkpoint(l, &jp, o->only_copy, &state);
    if (checkpoint == CHECKPOINT_LOST) {
        jp.damaged = true;
        jp.damaged_from = 1;
        jp.base_index = jp.base_epoch = jp.last_index = 0;
    }
    state.base_index = jp.base_index;
    state.base_epoch = jp.base_epoch;
    state.promise_lost = jp.promise_lost;
    state.tail_suspect = replica_suspect_tail(o->check_boot, jp.boot, history_boot(s, true), jp.last_index);
    state.set_back = !o->only_copy && history_suspects(s, l->id, jp.boot);
    state.damage = s->starts << RLOG_DAMAGE_START_SHIFT;
    if (jp.promise >= state.promise) {
        state.promise = jp.promise;
        state.candidate = jp.candidate;
    }
    if (!state.config.count)
        state.config = o->founders;
    struct entry *entries = read_log(l, &jp, o, &state.entries_count);
    state.entries = entries;
    state.damaged = jp.damaged;
    if (checkpoint != CHECKPOINT_MALFORMED)
        l->replica = replica_new(&(struct replica_options){.self = s->self,
                                                           .synced = o->synced,
                                                           .config_in_log = o->config_in_log,
                                                           .trailing = !o->config_in_log,
                                                           .append_entries = o->append_entries,
                                                           .costly_types = o->costly_types},
                                 &state);
    l->checkpoint_base = l->applied = state.base_index;
    if (l->replica && checkpoint == CHECKPOINT_NONE && state.base_index) { /* the start of the log is lost */
        l->machine->apply(l->owner, &(struct entry){.index = state.base_index, .type = ENTRY_LOST}, 0);
        l->end_at_loss = replica_last_index(l->replica);
    }
    for (size_t i = 0; i < state.entries_count; i++)
        body_drop(entries[i].body);
    free(entries);
    free((void *)(uintptr_t)state.epochs);
    return l->replica;
}

struct rlog *rlog_open(struct rlogs *s, const struct rlog_options *o) {
    struct rlog *l = xcalloc(1, sizeof *l);
    *l = (struct rlog){.id = o->id,
                       .logs = s,
                       .machine = o->machine,
                       .owner = o->owner,
                       .effects = o->effects,
                       .checkpoint_entries = o->checkpoint_entries,
                       .lists_snapshots = !o->config_in_log,
                       .check_boot = o->check_boot,
                       .may_have_staged = true,
                       .references = 1};
    if (!recover(l, o)) {
        free(l);
        return NULL;
    }
    HASH_ADD(hh, s->open, id, sizeof l->id, l);
    if (o->check_boot)
        s->any_written = true;
    if (history_boot(s, o->check_boot) && !replica_damaged(l->replica))
        journal_write_boot(s->journal, l->id, history_boot(s, o->check_boot));
    holes_begin(l);
    return l;
}

void rlog_drop(struct rlog *l) {
    if (--l->references == 0)
        free(l);
}

void rlog_close(struct rlog *l) {
    if (!l)
        return;
    keep_end(l);
    holes_forget(l);
    survey_forget(l);
    draft_cancel(l);
    install_forget(l);
    room_end_wait(l);
    HASH_DEL(l->logs->open, l);
    replica_free(l->replica);
    l->replica = NULL;
    rlog_drop(l);
}
