// SPDX-License-Identifier: Apache-2.0
/* Creation, completions of the journal, time, accessors. */
#include "replica/replica.h"

#include <stdlib.h>

#include "replica/core.h"

bool replica_set_has(const struct replica_set *set, member_t m) {
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i] == m)
            return true;
    return false;
}

bool replica_set_equal(const struct replica_set *a, const struct replica_set *b) {
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++)
        if (!replica_set_has(b, a->members[i]))
            return false;
    return true;
}

static enum log_health health_at_start(const struct replica_state *state) {
    bool promise_lost = state->promise_lost && !MUTATED(forgotten_promise);
    if (state->damaged)
        return promise_lost || state->set_back ? LOG_DAMAGED_FORGETFUL : LOG_DAMAGED;
    if (state->set_back)
        return LOG_SET_BACK;
    return state->tail_suspect ? LOG_TAIL_SUSPECT : LOG_WHOLE;
}

struct replica *replica_new(const struct replica_options *options, const struct replica_state *state) {
    struct replica *r = xcalloc(1, sizeof *r);
    r->self = options->self;
    r->synced = options->synced;
    r->trailing = options->trailing;
    r->config_in_log = options->config_in_log;
    r->costly_types = options->costly_types;
    r->cache_limit = options->cache_bytes ? options->cache_bytes : REPLICA_CACHE_BYTES_DEFAULT;
    r->append_entries = options->append_entries ? options->append_entries : REPLICA_APPEND_CACHED_MAX;
    CHECK(r->append_entries <= REPLICA_APPEND_CACHED_MAX);
    log_init(r, state);
    r->promise = state->promise;
    r->candidate = state->candidate;
    if (r->promise < r->log.last_epoch) {
        r->promise = r->log.last_epoch;
        r->candidate = 0;
    }
    r->commit = r->applied = state->base_index;
    r->apply_until = UINT64_MAX;
    r->epoch = r->log.last_epoch;
    r->health = health_at_start(state);
    r->repair = is_whole(r) ? REPAIR_NONE : REPAIR_UNMARKED;
    r->damage = state->damage;
    r->report_at = USEC_NEVER;
    return r;
}

void replica_free(struct replica *r) {
    if (!r)
        return;
    for (size_t i = 0; i < r->peers_count; i++)
        peer_free(&r->peers[i]);
    free(r->peers);
    free(r->learners);
    parts_free(&r->parts);
    snapshot_receive_free(&r->snapshot_receive);
    log_free(&r->log);
    free(r);
}

/* ---- the journal ---- */

uint64_t replica_mark(const struct replica *r) {
    return r->mark;
}

void replica_stored(struct replica *r, uint64_t mark, bool synced, usec_t now, struct replica_effects *fx) {
    CHECK(mark <= r->mark);
    if (mark > r->written_mark)
        r->written_mark = mark;
    if (synced && mark > r->synced_mark)
        r->synced_mark = mark;
    uint64_t stored = r->log.stored;
    log_advance(r);
    snapshot_receive_stored(r, fx);
    damage_stored(r, now, fx);
    follow_stored(r, fx);
    seal_stored(r, fx);
    if (!leads(r) || r->log.stored == stored)
        return;
    r->dirty = r->dirty || stored < r->epoch_index; /* now entries of this epoch may be sent */
    lead_commit(r, now, fx);
}

void replica_checkpointed(struct replica *r, uint64_t base_index) {
    struct log *log = &r->log;
    /* Meanwhile, the replica was damaged or its log was replaced, so the checkpoint does not describe
     * this log. */
    if (r->snapshot_receive.installing || !is_whole(r) || base_index <= log->base_index ||
        base_index > r->applied)
        return;
    log->base_epoch = log_epoch_at(log, base_index);
    log->base_index = base_index;
}

/* ---- time ---- */

bool replica_dirty(const struct replica *r) {
    return r->dirty;
}

void replica_pump(struct replica *r, usec_t now, struct replica_effects *fx) {
    if (leads(r) && r->log.stored < r->epoch_index && !MUTATED(epoch_unsynced))
        return;
    if (leads(r))
        relay_review(r, now, fx);
    else
        relay_check_peers(r);
    r->dirty = false;
    for (size_t i = 0; i < r->peers_count; i++)
        peer_pump(r, &r->peers[i], now, fx);
}

usec_t replica_deadline(const struct replica *r) {
    if (r->repair == REPAIR_UNMARKED || r->apply_rests)
        return 0;
    usec_t at = r->report_at;
    if (leads(r) && r->lease_at < at)
        at = r->lease_at;
    if (r->resend.index && r->resend.until < at)
        at = r->resend.until;
    if (r->relayed.ask && r->relayed.poll_at < at)
        at = r->relayed.poll_at;
    bool sending = !leads(r) || r->log.stored >= r->epoch_index;
    for (size_t i = 0; sending && i < r->peers_count; i++) {
        usec_t peer_at = peer_deadline(&r->peers[i]);
        if (peer_at < at)
            at = peer_at;
    }
    return at;
}

void replica_tick(struct replica *r, usec_t now, struct replica_effects *fx) {
    damage_mark_due(r, fx);
    apply_tick(r, fx);
    resend_tick(r, now, fx);
    if (r->report_at <= now)
        report_again(r, now, fx);
    if (!replica_sends(r))
        return;
    if (r->lease_at <= now) /* the owner calls replica_lease_until after each event */
        r->lease_at = USEC_NEVER;
    for (size_t i = 0; i < r->peers_count; i++) {
        struct peer *p = &r->peers[i];
        if (p->report_at <= now) {
            fx_push(fx, REPLICA_REPORT_CAUGHT_UP)->peer = p->id;
            p->report_at = p->learner ? now + REPLICA_RETRY_US : USEC_NEVER;
        }
        if (p->up && p->retry_at <= now)
            peer_retry(r, p, now, fx);
    }
    replica_pump(r, now, fx);
}

/* ---- questions ---- */

bool replica_leading(const struct replica *r) {
    return leads(r);
}

uint64_t replica_epoch(const struct replica *r) {
    return r->epoch;
}

uint64_t replica_promise(const struct replica *r) {
    return r->promise;
}

uint64_t replica_last_index(const struct replica *r) {
    return r->log.last_index;
}

uint64_t replica_last_epoch(const struct replica *r) {
    return r->log.last_epoch;
}

uint64_t replica_commit(const struct replica *r) {
    return r->commit;
}

uint64_t replica_applied(const struct replica *r) {
    return r->applied;
}

uint64_t replica_base(const struct replica *r) {
    return r->log.base_index;
}

uint64_t replica_epoch_at(const struct replica *r, uint64_t index) {
    return index == r->log.base_index ? r->log.base_epoch : log_epoch_at(&r->log, index);
}

bool replica_damaged(const struct replica *r) {
    return !is_whole(r);
}

bool replica_tail_suspect(const struct replica *r) {
    return r->health == LOG_TAIL_SUSPECT || r->health == LOG_SET_BACK;
}

bool replica_promise_lost(const struct replica *r) {
    return r->health == LOG_SET_BACK || r->health == LOG_DAMAGED_FORGETFUL;
}

uint64_t replica_damage(const struct replica *r) {
    return r->damage;
}

/* An empty log has confirmed nothing: the first entry is an EPOCH entry, which is always synced. */
bool replica_suspect_tail(bool written, uint64_t boot_then, uint64_t boot_now, uint64_t last_index) {
    return written && boot_now && boot_then != boot_now && last_index > 0;
}

bool replica_current(const struct replica *r) {
    bool applying_waits = r->config_in_log && r->applied < r->commit;
    return r->role == ROLE_LEADER_ACTIVE || (r->current && !applying_waits);
}

bool replica_counts(const struct replica *r) {
    return is_whole(r) && !r->snapshot_receive.open;
}

bool replica_receives_snapshot(const struct replica *r) {
    return r->snapshot_receive.open;
}

member_t replica_self(const struct replica *r) {
    return r->self;
}

const struct replica_set *replica_voters(const struct replica *r) {
    return r->config_in_log ? log_voters(r) : &r->record.current;
}

bool replica_was_voter(const struct replica *r) {
    const struct log *log = &r->log;
    if (log->configs_count < 2)
        return false;
    const struct config_at *last = &log->configs[log->configs_count - 1];
    return last->index > r->commit && !replica_set_has(&last->voters, r->self) &&
           replica_set_has(&last[-1].voters, r->self);
}

uint64_t replica_config_index(const struct replica *r) {
    const struct log *log = &r->log;
    return log->configs_count ? log->configs[log->configs_count - 1].index : 0;
}

static bool needs_log(const struct replica *r, const struct peer *p, uint64_t base) {
    if (p->mode == PEER_SNAPSHOT)
        return p->snapshot_send.base_index >= base;
    if (p->wait.waits)
        return false;
    bool is_behind =
        p->match && p->next <= r->applied && p->id != r->record.standby; /* see replica_standby_lacks */
    return is_behind && p->next > base && !replica_accepts_loss(r, p->next);
}

bool replica_feeds_from_log(const struct replica *r, uint64_t base) {
    for (size_t i = 0; i < r->peers_count; i++)
        if (r->peers[i].up && needs_log(r, &r->peers[i], base))
            return true;
    return false;
}

bool replica_awaits_return(const struct replica *r, uint64_t base) {
    for (size_t i = 0; i < r->peers_count; i++) {
        const struct peer *p = &r->peers[i];
        if (!p->up && !p->wait.waits && p->next > base && replica_set_has(&r->record.current, p->id))
            return true;
    }
    return false;
}

struct body *replica_cached(const struct replica *r, uint64_t index) {
    const struct slot *slot = log_slot(&r->log, index);
    return slot ? slot->body : NULL;
}

bool replica_cached_entry(const struct replica *r, uint64_t index, struct entry *out) {
    const struct slot *slot = log_slot(&r->log, index);
    if (slot)
        *out = slot_entry(slot, index);
    return slot;
}

const struct replica_record *replica_record(const struct replica *r) {
    return &r->record;
}

member_t replica_followed(const struct replica *r) {
    return r->follow_leader;
}

uint64_t replica_match(const struct replica *r, member_t peer) {
    const struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    return p ? p->match : 0;
}

bool replica_peer_status(const struct replica *r, member_t peer, struct replica_peer_status *out) {
    const struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    if (p)
        *out = (struct replica_peer_status){.match = p->match,
                                            .up = p->up,
                                            .damaged = p->damaged,
                                            .waits = p->wait.waits,
                                            .lacks_bytes = p->wait.lacks_bytes};
    return p;
}

static size_t size_of(const struct body *body) {
    return body ? body->size : 0;
}

size_t replica_transfer_bytes(const struct replica *r) {
    const struct snapshot_receive *in = &r->snapshot_receive;
    size_t sum = size_of(r->parts.body) + in->state.capacity + size_of(in->checkpoint);
    for (size_t i = 0; i < r->peers_count; i++) {
        const struct snapshot_send *out = &r->peers[i].snapshot_send;
        sum += size_of(out->state) + size_of(out->list) + size_of(out->fetched);
    }
    return sum;
}
