// SPDX-License-Identifier: Apache-2.0
/* The copy at a standby site: a peer that never counts, and applies only what its owner allows. */
#include "replica/core.h"

bool replica_is_standby(const struct replica_record *record, member_t member) {
    return record->standby == member && record->leader != member &&
           !replica_set_has(&record->current, member) && !replica_set_has(&record->previous, member) &&
           !replica_set_has(&record->learners, member);
}

void replica_apply_until(struct replica *r, uint64_t index, struct replica_effects *fx) {
    if (index == r->apply_until)
        return;
    r->apply_until = index;
    if (!r->snapshot_receive.installing)
        apply_committed(r, fx);
}

void replica_discard(struct replica *r, struct replica_effects *fx) {
    damage_mark_due(r, fx);
    if (!r->snapshot_receive.installing)
        damage_overruled(r, fx);
}

bool replica_standby_lacks(const struct replica *r, uint64_t base, uint64_t index) {
    if (!r->record.standby || r->record.standby == r->self || replica_promoting(r))
        return false;
    return r->standby_match < index && (!r->standby_match || r->standby_match >= base);
}

uint64_t replica_standby_lag(const struct replica *r, uint64_t stored_bytes) {
    const struct peer *p = leads(r) ? lead_peer(r, r->record.standby) : NULL;
    if (!p)
        return 0;
    const struct snapshot_send *g = &p->snapshot_send;
    if (r->standby_match == STANDBY_WAITS)
        return stored_bytes;
    if (p->mode == PEER_SNAPSHOT && g->list)
        return g->total - g->done;
    if (!r->standby_match || r->standby_match < r->log.base_index)
        return stored_bytes;
    return r->commit > r->standby_match
               ? (r->commit - r->standby_match) * (r->log.appended_bytes / r->log.appended)
               : 0;
}

bool replica_promoting(const struct replica *r) {
    return r->log.base_epoch < r->record.promoted_epoch;
}
