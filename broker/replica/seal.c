// SPDX-License-Identifier: Apache-2.0
/*
 * Promises. A seal asks the replica to refuse all lower epochs. The reply says where the log ends, and
 * is sent when the promise and everything before it is synced. A promise has its own record or is
 * implied by the epoch of a stored entry.
 */
#include <string.h>

#include "replica/core.h"

void promise_write(struct replica *r, struct replica_effects *fx) {
    if (MUTATED(promise_not_kept))
        return;
    struct replica_effect *e = fx_journal(r, fx, REPLICA_PROMISE);
    e->promise.epoch = r->promise;
    e->promise.candidate = r->candidate;
    r->promise_mark = r->mark;
    r->promise_recorded = r->promise;
}

void promise_record(struct replica *r, struct replica_effects *fx) {
    if (r->promise_recorded < r->promise)
        promise_write(r, fx);
}

static struct replica_seal_reply *new_seal_reply(struct replica *r, uint64_t token, uint64_t epoch,
                                                 struct replica_effects *fx) {
    struct replica_seal_reply *a = &fx_push(fx, REPLICA_SEND_SEAL_REPLY)->seal_reply;
    *a = (struct replica_seal_reply){.token = token,
                                     .from = r->self,
                                     .epoch = epoch,
                                     .promise = r->promise,
                                     .last_epoch = r->log.last_epoch,
                                     .last_index = r->log.last_index,
                                     .damaged = broken(r),
                                     .tail_suspect = replica_tail_suspect(r)};
    return a;
}

/* An epoch that has entries cannot be promised again. In the metadata group, an epoch is promised to
 * one candidate only. */
static bool refuses(const struct replica *r, uint64_t epoch, member_t candidate) {
    if ((epoch < r->promise && !MUTATED(seal_below_promise)) || epoch <= r->log.last_epoch)
        return true;
    return epoch == r->promise && r->config_in_log && candidate != r->candidate && !MUTATED(two_votes);
}

static void promise(struct replica *r, uint64_t epoch, member_t candidate, usec_t now,
                    struct replica_effects *fx) {
    if (leads(r)) {
        lead_give_up(r, fx);
        /* Usually, the record with the new leader follows soon. If not, the sender of the seal has failed
         * or was replaced, so report that this partition has no leader. */
        if (r->role == ROLE_UNABLE)
            r->report_at = now + REPLICA_RETRY_US;
    }
    if (r->snapshot_receive.open && !r->snapshot_receive.installing)
        snapshot_receive_abandon(r, fx);
    relay_stop(r);
    r->reply_pending = false;
    r->promise = epoch;
    r->candidate = candidate;
    promise_write(r, fx);
}

void replica_on_seal(struct replica *r, const struct replica_seal *m, usec_t now,
                     struct replica_effects *fx) {
    damage_mark_due(r, fx);
    if (m->to != r->self)
        return;
    if (m->accept_loss && !r->snapshot_receive.installing) {
        r->accepted_to = r->log.last_index;
        if (broken(r))
            damage_accepted(r, fx);
    }
    if ((broken(r) && !MUTATED(damaged_counts)) || refuses(r, m->epoch, m->candidate)) {
        new_seal_reply(r, m->token, m->epoch, fx);
        return;
    }
    if (m->epoch > r->promise || MUTATED(seal_below_promise))
        promise(r, m->epoch, m->candidate, now, fx);
    if (r->seals_count == REPLICA_SEALS_PENDING_MAX) /* drop the oldest */
        memmove(r->seals, r->seals + 1, --r->seals_count * sizeof *r->seals);
    r->seals[r->seals_count++] = (struct pending_seal){.token = m->token, .epoch = m->epoch, .mark = r->mark};
    seal_stored(r, fx);
}

void seal_stored(struct replica *r, struct replica_effects *fx) {
    size_t kept = 0;
    for (size_t i = 0; i < r->seals_count; i++) {
        struct pending_seal *seal = &r->seals[i];
        if (seal->mark > r->synced_mark && !MUTATED(sealed_before_sync)) {
            r->seals[kept++] = *seal;
            continue;
        }
        bool granted = (!broken(r) || MUTATED(damaged_counts)) && seal->epoch == r->promise &&
                       seal->epoch > r->log.last_epoch;
        new_seal_reply(r, seal->token, seal->epoch, fx)->granted = granted;
    }
    r->seals_count = kept;
}
