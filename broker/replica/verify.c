// SPDX-License-Identifier: Apache-2.0
/* The replica's contract: what holds between any two events. Only tests call it. */
#include "replica/core.h"

static void verify_indexes(const struct replica *r) {
    const struct log *log = &r->log;
    CHECK(log->base_index <= r->applied && r->applied <= r->commit);
    CHECK(log->stored <= log->written && log->written <= log->last_index);
    CHECK(log->base_index <= log->last_index && r->verified <= log->last_index);
    /* Only damage takes committed entries away. */
    CHECK(r->commit <= log->last_index || broken(r));
    /* An entry that can be applied waits only for its read, for the next tick, or for a snapshot that
     * replaces it. */
    bool can_apply = r->applied < r->commit && r->applied < r->apply_until;
    if (can_apply && is_whole(r))
        CHECK(r->fetch_from || r->apply_rests || r->snapshot_receive.installing);
}

/* Epochs rise along the log. The promise covers each epoch in which the replica has taken part. */
static void verify_epochs(const struct replica *r) {
    const struct log *log = &r->log;
    struct replica_epoch_start before = {0};
    for (size_t i = 0; i < log->epochs_count; i++) {
        CHECK(before.epoch < log->epochs[i].epoch && before.first_index < log->epochs[i].first_index);
        before = log->epochs[i];
    }
    CHECK(!before.epoch || before.epoch == log->last_epoch);
    CHECK(before.first_index <= log->last_index && replica_config_index(r) <= log->last_index);
    CHECK(log->base_epoch <= log->last_epoch && log->last_epoch <= r->epoch);
    CHECK(r->follow_epoch <= r->epoch && r->epoch <= r->promise && r->promise_recorded <= r->promise);
}

/* A reply waits only for a write that is under way. */
static void verify_marks(const struct replica *r) {
    CHECK(r->synced_mark <= r->written_mark && r->written_mark <= r->mark);
    CHECK(r->promise_mark <= r->mark && r->damage_mark <= r->mark);
    for (size_t i = 0; i < r->seals_count; i++)
        CHECK(r->synced_mark < r->seals[i].mark && r->seals[i].epoch <= r->promise);
    if (r->synced_mark == r->mark)
        CHECK(r->log.stored == r->log.last_index && !r->reply_pending);
}

/* The cache is the end of the log, with each entry that is not stored yet. */
static void verify_cache(const struct replica *r) {
    const struct log *log = &r->log;
    CHECK(log->cache_from + log->ring_count == log->last_index + 1);
    CHECK(log->cache_from <= log->stored + 1);
    size_t bytes = 0, uncommitted_bytes = 0;
    for (size_t i = 0; i < log->ring_count; i++) {
        size_t cost = body_cost(ring_at(log, i)->body);
        bytes += cost;
        if (log->cache_from + i > r->commit)
            uncommitted_bytes += cost;
    }
    CHECK(bytes == log->cache_bytes && uncommitted_bytes == log->uncommitted_bytes);
}

static void verify_repair(const struct replica *r) {
    CHECK(is_whole(r) == (r->repair == REPAIR_NONE));
    if (r->repair == REPAIR_SYNCING)
        CHECK(r->synced_mark < r->whole_mark && !r->cut_due);
    else
        CHECK((r->repair == REPAIR_COPYING) == (r->mend_to != 0));
    if (r->cut_due)
        CHECK(r->health == LOG_DAMAGED || r->health == LOG_DAMAGED_FORGETFUL);
    if (replica_promise_lost(r)) /* the replica takes no entries */
        CHECK(r->repair == REPAIR_UNMARKED || r->repair == REPAIR_ASKING);
    if (broken(r) || r->role == ROLE_UNABLE) /* the replica keeps asking for help */
        CHECK(r->repair == REPAIR_UNMARKED || r->report_at != USEC_NEVER);
}

static void verify_follower(const struct replica *r) {
    const struct snapshot_receive *snapshot = &r->snapshot_receive;
    CHECK(r->role != ROLE_UNABLE || r->record.leader == r->self);
    CHECK(!r->relayed.ask);
    if (r->reply_pending) /* nothing is confirmed to a replaced leader */
        CHECK(r->follow_epoch == r->promise);
    if (r->resend.index)
        CHECK(is_whole(r) && r->resend.index <= r->log.stored);
    if (r->peers_count) /* a relay */
        CHECK(r->relay.ask && r->record.standby == r->self && replica_counts(r));
    if (snapshot->installing)
        CHECK(snapshot->open && r->synced_mark < snapshot->mark);
    CHECK(snapshot->confirmed <= snapshot->next && snapshot->ack <= snapshot->next);
}

static void verify_leader(const struct replica *r) {
    CHECK(replica_counts(r) && !r->reply_pending && !r->resend.index);
    CHECK(r->record.leader == r->self && r->record.epoch == r->epoch);
    CHECK(r->promise == r->epoch && r->log.last_epoch == r->epoch);
    CHECK(r->epoch_index == log_epoch_first(&r->log, r->log.last_index));
    CHECK((r->role == ROLE_LEADER_NEW) == (r->commit < r->epoch_index));
    CHECK((r->role == ROLE_LEADER_ACTIVE) == (r->applied >= r->epoch_index));
    const struct replica_set *voters = replica_voters(r);
    for (uint32_t i = 0; i < voters->count; i++)
        CHECK(voters->members[i] == r->self || lead_peer(r, voters->members[i]));
}

/* What is in flight is counted, and has a deadline. */
static void verify_in_flight(const struct peer *p) {
    size_t bytes = 0;
    for (size_t i = 0; i < p->sent_count; i++) {
        CHECK(i == 0 || p->sent[i - 1].last <= p->sent[i].last);
        bytes += p->sent[i].bytes;
    }
    CHECK(bytes == p->sent_bytes);
    CHECK(p->mode == PEER_PROBE ? !p->sent_count : !p->waiting);
    if (p->sent_count || p->waiting)
        CHECK(p->retry_at != USEC_NEVER);
}

/* The claim has a seat or a place in line, and nobody waits beside a free seat. */
static void verify_claim(const struct window_claim *claim) {
    const struct window *window = claim->window;
    unsigned seated = 0;
    for (const struct window_claim *other = window->seated; other; other = other->next)
        seated += other->traffic == claim->traffic;
    CHECK(seated == window->classes[claim->traffic].taken);
    CHECK(seated >= (claim->seated ? 1 : WINDOW_SEATS_MIN));
    size_t pinged = 0;
    for (size_t i = 0; i < window->pings_count; i++)
        pinged += window->pings[i].bytes;
    CHECK(window->in_flight == pinged + window->unpinged);
}

static void verify_peer(const struct replica *r, const struct peer *p) {
    const struct snapshot_send *snapshot = &p->snapshot_send;
    CHECK(p->id != r->self && lead_peer(r, p->id) == p);
    CHECK(p->match <= r->log.last_index && p->next <= r->log.last_index + 1);
    CHECK(p->commit_confirmed <= p->commit_sent && p->commit_sent <= r->commit);
    if (p->mode == PEER_STREAM)
        CHECK(p->match < p->next);
    if (p->unsent.count)
        CHECK(p->mode == PEER_STREAM && p->unsent.entries[p->unsent.next].index == p->next);
    CHECK((p->mode == PEER_SNAPSHOT) == (snapshot->requested || snapshot->state));
    CHECK(snapshot->done <= snapshot->next && snapshot->next <= snapshot->total);
    CHECK(snapshot->base_index <= r->applied);
    verify_in_flight(p);
    if (p->pace.claim && p->pace.claim->window)
        verify_claim(p->pace.claim);
}

void replica_verify(const struct replica *r) {
    verify_indexes(r);
    verify_epochs(r);
    verify_marks(r);
    verify_cache(r);
    verify_repair(r);
    if (leads(r))
        verify_leader(r);
    else
        verify_follower(r);
    for (size_t i = 0; i < r->peers_count; i++)
        verify_peer(r, &r->peers[i]);
}
