// SPDX-License-Identifier: Apache-2.0
/*
 * The leader, from the record that names it to the commit index.
 *
 * A replica leads an epoch at most once, and only if its log ends exactly where the record says. It
 * first appends the EPOCH entry and sends nothing before that is synced. Nothing counts as committed
 * before the EPOCH entry is, so older entries are committed together with it.
 */
#include <stdlib.h>

#include "replica/core.h"

enum { SHORT_ROUND_US = 500000, LEAVING_BYTES_MAX = 65536 };

static void set_role(struct replica *r, enum replica_role role) {
    CHECK(role_may_change(r->role, role));
    r->role = role;
}

/* ---- reports ---- */

void report_again(struct replica *r, usec_t now, struct replica_effects *fx) {
    r->report_at = USEC_NEVER;
    /* A change of sets always begins a new epoch, so both sets have counted for the EPOCH entry. */
    bool epoch_is_committed = r->role == ROLE_LEADER_COMMITTED || r->role == ROLE_LEADER_ACTIVE;
    if (epoch_is_committed && r->record.activating) {
        fx_epoch(fx, REPLICA_REPORT_ACTIVATED, r->epoch);
    } else if (broken(r)) {
        fx_push(fx, REPLICA_REPORT_DAMAGED);
        follow_damaged(r, fx);
    } else if (r->role == ROLE_UNABLE && r->promise > r->record.epoch) {
        fx_push(fx, REPLICA_REPORT_SUPERSEDED)->promise.epoch = r->promise;
    } else if (r->role == ROLE_UNABLE) {
        fx_epoch(fx, REPLICA_REPORT_CANNOT, r->record.epoch);
    } else {
        return;
    }
    r->report_at = now + REPLICA_RETRY_US;
}

/* ---- peers ---- */

struct peer *lead_peer(const struct replica *r, member_t id) {
    for (size_t i = 0; i < r->peers_count; i++)
        if (r->peers[i].id == id)
            return &r->peers[i];
    return NULL;
}

static void add_peers(struct replica *r, const member_t *members, size_t count, bool learners) {
    for (size_t i = 0; i < count; i++) {
        struct peer *p = lead_peer(r, members[i]);
        if (members[i] == r->self || (p && p->keep))
            continue;
        if (!p) {
            xgrow(&r->peers, &r->peers_capacity, r->peers_count + 1, sizeof *r->peers);
            p = &r->peers[r->peers_count++];
            peer_init(r, p, members[i]);
        }
        if (learners &&
            p->standby) { /* it has to catch up anew, and to report that, even if the log is idle */
            p->caught_up = false;
            if (p->mode == PEER_STREAM && !p->sent_count)
                peer_probe(r, p, p->next);
        }
        p->learner = learners;
        p->standby =
            replica_is_standby(&r->record, p->id) || (members == r->learners && i < r->standbys_count);
        p->keep = true;
    }
}

void lead_add_learners(struct replica *r) {
    add_peers(r, r->record.learners.members, r->record.learners.count, true);
    r->dirty = true;
}

void lead_free_peers(struct replica *r) {
    for (size_t i = 0; i < r->peers_count; i++)
        peer_free(&r->peers[i]);
    free(r->peers);
    r->peers = NULL;
    r->peers_count = r->peers_capacity = 0;
    r->dirty = false;
}

static void lead_peers(struct replica *r) {
    for (size_t i = 0; i < r->peers_count; i++)
        r->peers[i].keep = false;
    const struct replica_set *voters = replica_voters(r), *previous = &r->record.previous;
    add_peers(r, voters->members, voters->count, false);
    if (r->record.activating)
        add_peers(r, previous->members, previous->count, false);
    lead_add_learners(r);
    add_peers(r, r->learners, r->learners_count, false);
    add_peers(r, &r->record.standby, r->record.standby != 0, false);
    size_t kept = 0;
    for (size_t i = 0; i < r->peers_count; i++) {
        if (r->peers[i].keep)
            r->peers[kept++] = r->peers[i];
        else
            peer_free(&r->peers[i]);
    }
    r->peers_count = kept;
    r->dirty = true;
}

void replica_set_learners(struct replica *r, const member_t *members, size_t count, size_t standbys,
                          struct replica_effects *fx) {
    r->learners = xrealloc(r->learners, (count ? count : 1) * sizeof *r->learners);
    for (size_t i = 0; i < count; i++)
        r->learners[i] = members[i];
    r->learners_count = count;
    r->standbys_count = standbys;
    if (leads(r))
        lead_peers(r);
}

/* ---- majorities ---- */

static int descending(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

/* The value that a majority of the set has reached, from value(peer), and `own` for the leader. */
static uint64_t set_majority(const struct replica *r, const struct replica_set *set,
                             uint64_t (*value)(const struct peer *peer), uint64_t own) {
    uint64_t values[REPLICA_SET_MAX] = {0};
    uint32_t count = set->count;
    if (set->count == 0)
        return 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = lead_peer(r, set->members[i]);
        if (set->members[i] == r->self)
            values[i] = own;
        else if (p && (!p->damaged || MUTATED(damaged_counts)))
            values[i] = value(p);
    }
    for (size_t i = 0; MUTATED(learner_counts) && i < r->peers_count && count < REPLICA_SET_MAX; i++)
        if (r->peers[i].learner)
            values[count++] = value(&r->peers[i]);
    qsort(values, count, sizeof values[0], descending);
    return values[MUTATED(minority_commits) ? 0 : set->count / 2];
}

uint64_t sets_majority(const struct replica *r, uint64_t (*value)(const struct peer *peer), uint64_t own) {
    uint64_t current = set_majority(r, replica_voters(r), value, own);
    if (!r->record.activating || r->config_in_log || MUTATED(new_set_alone))
        return current;
    uint64_t previous = set_majority(r, &r->record.previous, value, own);
    return current < previous ? current : previous;
}

static uint64_t match_of(const struct peer *p) {
    return p->match;
}

void lead_commit(struct replica *r, usec_t now, struct replica_effects *fx) {
    uint64_t stored = sets_majority(r, match_of, r->log.stored);
    uint64_t previous =
        MUTATED(activated_by_one) ? set_majority(r, &r->record.previous, match_of, r->log.stored) : 0;
    bool epoch_is_stored = stored >= r->epoch_index || previous >= r->epoch_index;
    if (r->role == ROLE_LEADER_NEW && epoch_is_stored) {
        set_role(r, ROLE_LEADER_COMMITTED);
        if (r->record.activating) /* the controller can remove the old set */
            report_again(r, now, fx);
    }
    if (stored >= r->epoch_index || MUTATED(older_by_majority))
        commit_to(r, stored, fx);
}

void lead_applied(struct replica *r, struct replica_effects *fx) {
    if (r->role != ROLE_LEADER_COMMITTED || r->applied < r->epoch_index)
        return;
    set_role(r, ROLE_LEADER_ACTIVE);
    fx_epoch(fx, REPLICA_ACTIVE, r->epoch);
}

/* ---- start and stop ---- */

static void lead(struct replica *r, usec_t now, struct replica_effects *fx) {
    if (r->snapshot_receive.open)
        snapshot_receive_abandon(r, fx);
    follow_reset(r);
    set_role(r, ROLE_LEADER_NEW);
    r->led_since = now;
    r->lease_at = r->record.wait_lease ? now + REPLICA_LEASE_US : USEC_NEVER;
    r->epoch = r->promise = r->record.epoch;
    r->candidate = r->config_in_log ? r->self : 0;
    r->epoch_index = r->log.last_index + 1;
    struct entry entry = {.index = r->epoch_index, .epoch = r->epoch, .type = ENTRY_EPOCH};
    log_append(r, &entry, fx);
    r->promise_mark = r->mark;
    if (r->health == LOG_TAIL_SUSPECT) /* a seal has chosen this log */
        damage_accepted(r, fx);
    lead_peers(r);
    fx_epoch(fx, REPLICA_LEADING, r->epoch);
}

void lead_stop(struct replica *r, struct replica_effects *fx) {
    CHECK(leads(r));
    set_role(r, ROLE_FOLLOWER);
    r->relayed = (struct relayed){0};
    lead_free_peers(r);
    fx_epoch(fx, REPLICA_STOPPED, r->epoch);
}

/* The metadata group elects its next leader by itself. */
void lead_give_up(struct replica *r, struct replica_effects *fx) {
    lead_stop(r, fx);
    if (!r->config_in_log)
        set_role(r, ROLE_UNABLE);
}

static bool can_lead(const struct replica *r) {
    const struct replica_record *record = &r->record;
    return !broken(r) && !r->snapshot_receive.installing && r->promise <= record->epoch &&
           r->restored < record->epoch &&
           ((r->log.last_epoch < record->epoch && r->log.last_epoch == record->last_epoch &&
             r->log.last_index == record->last_index) ||
            (MUTATED(leads_again) && r->log.last_epoch == record->epoch));
}

void replica_on_record(struct replica *r, const struct replica_record *record, usec_t now,
                       struct replica_effects *fx) {
    if (record->version <= r->record.version)
        return;
    if (record->standby != r->record.standby)
        r->standby_match = 0;
    bool same_learners = record->standby == r->record.standby && replica_set_equal(&record->learners, &r->record.learners);
    if (replica_sends(r) && (!same_learners || record->epoch != r->record.epoch))
        relay_stop(r);
    r->record = *record;
    damage_mark_due(r, fx); /* depends on the record */
    if (r->role == ROLE_UNABLE)
        set_role(r, ROLE_FOLLOWER);
    if (leads(r) && record->epoch > r->epoch)
        lead_stop(r, fx);
    if (leads(r)) {
        lead_peers(r);
        lead_commit(r, now, fx);
    } else if (record->leader == r->self && can_lead(r)) {
        lead(r, now, fx);
    } else if (record->leader == r->self) {
        set_role(r, ROLE_UNABLE);
        report_again(r, now, fx);
    } else {
        relay_asked(r, r->relay.ask);
    }
}

/* ---- proposals ---- */

/* For a moment at the end of a switch, all voters are at the other site, and each entry crosses the link once for
 * each. A queue there would delay the other partitions, and the hand-over itself. */
bool replica_room(const struct replica *r) {
    bool leaves_site = r->record.standby && !replica_set_has(&r->record.current, r->self);
    size_t most = leaves_site ? LEAVING_BYTES_MAX : REPLICA_UNCOMMITTED_BYTES_MAX;
    return leads(r) && r->log.uncommitted_bytes < most;
}

enum err replica_propose(struct replica *r, uint8_t type, struct body *body, usec_t now, uint64_t *index,
                         struct replica_effects *fx) {
    CHECK(body && type != ENTRY_EPOCH);
    if (!leads(r))
        return ERR_NOT_LEADER;
    if (type == ENTRY_COMMAND && !replica_room(r))
        return ERR_BUSY;
    struct entry entry = {.index = r->log.last_index + 1, .epoch = r->epoch, .type = type, .body = body};
    log_append(r, &entry, fx);
    *index = entry.index;
    r->dirty = true;
    if (r->config_in_log && type == ENTRY_CONFIG)
        lead_peers(r);
    return ERR_OK;
}

/* ---- replies ---- */

void lead_caught_up(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    p->caught_up = true;
    if (!leads(r)) {
        relay_caught_up(r, fx);
        return;
    }
    p->report_at = p->learner ? now + REPLICA_RETRY_US : USEC_NEVER;
    fx_push(fx, REPLICA_REPORT_CAUGHT_UP)->peer = p->id;
}

void lead_copying(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    if (!leads(r)) {
        r->relay.progress += !p->caught_up;
        return;
    }
    if (!p->learner || p->caught_up || now < p->copying_at)
        return;
    p->copying_at = now + REPLICA_COPYING_US;
    fx_push(fx, REPLICA_REPORT_COPYING)->peer = p->id;
}

/* Under steady load, a distant learner never has the latest commit. So it catches up in rounds, each up to the commit
 * index at its start, until a round is short. */
static bool has_caught_up(const struct replica *r, struct peer *p, usec_t now) {
    if (p->match < p->round_to)
        return false;
    bool round_was_short = p->round_to && now - p->round_at <= SHORT_ROUND_US;
    p->round_to = r->commit;
    p->round_at = now;
    return round_was_short || p->match >= r->commit;
}

static void on_stored(struct replica *r, struct peer *p, const struct replica_append_reply *m, usec_t now,
                      struct replica_effects *fx) {
    bool more = m->verified > p->match;
    if (more) {
        p->match = m->verified;
        p->matched_at = now;
        p->takes = p->takes ? (3 * p->takes + now - m->sent_at) / 4 : now - m->sent_at;
    }
    if (p->id == r->record.standby && p->mode != PEER_SNAPSHOT && !p->wait.waits)
        r->standby_match = p->match;
    if (p->mode == PEER_STREAM && p->next <= p->match) /* it had asked for an old entry (resend.c) */
        peer_probe(r, p, p->match + 1);
    if (p->mode == PEER_PROBE) {
        p->mode = PEER_STREAM;
        p->waiting = false;
        p->next = p->match + 1;
    }
    if (p->mode == PEER_STREAM) {
        peer_arrived(p, p->match, now);
        p->retry_at = p->sent_count || p->damaged ? now + REPLICA_RETRY_US : USEC_NEVER;
    }
    if (m->sent_at >= p->commit_sent_at && m->verified >= p->commit_sent)
        p->commit_confirmed = p->commit_sent;
    if (leads(r))
        lead_commit(r, now, fx);
    relay_reported(r, &m->relay, now, fx);
    bool voter = replica_set_has(replica_voters(r), p->id) ||
                 (r->record.activating && replica_set_has(&r->record.previous, p->id));
    if (!p->caught_up && !voter && !p->standby && !p->damaged && !p->wait.waits && r->commit >= r->epoch_index &&
        has_caught_up(r, p, now))
        lead_caught_up(r, p, now, fx);
    if (more)
        lead_copying(r, p, now, fx);
}

/* Choose where to search the last common entry next. Ignore replies to anything sent before the latest
 * probe. */
static void on_mismatch(struct replica *r, struct peer *p, const struct replica_append_reply *m) {
    if (p->mode == PEER_SNAPSHOT || m->sent_at < p->probe_at)
        return;
    if (m->verified < p->match) {
        /* An old reply; or (durability written) the peer lost its unsynced entries in a power failure. */
        if (p->mode != PEER_PROBE && m->sent_at <= p->matched_at)
            return;
        p->match = 0;
    }
    uint64_t next = m->verified + 1;
    if (p->mode == PEER_PROBE && next >= p->next)
        next = p->next > 1 ? p->next - 1 : 1;
    peer_probe(r, p, next > p->match ? next : p->match + 1);
}

static void on_declined(struct replica *r, struct peer *p, const struct replica_append_reply *m, usec_t now,
                        struct replica_effects *fx) {
    if (p->mode == PEER_SNAPSHOT || p->wait.waits || m->sent_at < p->probe_at)
        return;
    if (r->applied > m->verified)
        snapshot_send_start(p, fx);
    else /* a snapshot would have nothing new */
        peer_wait(r, p, 0, now);
}

void replica_on_append_reply(struct replica *r, const struct replica_append_reply *m, usec_t now,
                             struct replica_effects *fx) {
    struct peer *p = m->to == r->self && m->epoch == r->epoch ? lead_peer(r, m->from) : NULL;
    if (!p || relay_feeds(r, p) || (m->status == REPLICA_APPEND_STORED && m->verified > r->log.last_index))
        return;
    if (!leads(r) && (m->damaged || m->status == REPLICA_APPEND_REFUSED)) { /* matters for the leader */
        relay_stop(r);
        return;
    }
    r->dirty = true;
    if (m->status == REPLICA_APPEND_REFUSED) {
        if (m->promise <= r->epoch)
            return;
        p->confirmed = 0;
        peer_probe(r, p, p->match + 1);
        p->waiting = true;
        p->retry_at = now + REPLICA_RETRY_US;
        fx_push(fx, REPLICA_REPORT_SUPERSEDED)->promise.epoch = m->promise;
        return;
    }
    if (m->damage < p->damage)
        return; /* the reply is older than the last known damage */
    bool new_damage = m->damaged && (!p->damaged || m->damage > p->damage);
    p->damaged = m->damaged;
    p->damage = m->damage;
    if (new_damage) {
        p->match = 0;
        p->mend_to = r->log.last_index;
        peer_probe(r, p, m->verified + 1);
        return;
    }
    if (m->sent_at > p->confirmed)
        p->confirmed = m->sent_at;
    if (p->snapshot_send.asked_at && m->sent_at >= p->snapshot_send.asked_at)
        p->snapshot_send.passed = true;
    if (m->status == REPLICA_APPEND_STORED)
        on_stored(r, p, m, now, fx);
    else if (m->wants_snapshot)
        on_declined(r, p, m, now, fx);
    else if (m->status == REPLICA_APPEND_MISMATCH)
        on_mismatch(r, p, m);
}

void replica_peer_up(struct replica *r, member_t peer, usec_t now, struct replica_effects *fx) {
    struct peer *p = lead_peer(r, peer);
    if (!p)
        return;
    p->up = true;
    p->wait.offer_at = 0;
    peer_probe(r, p, p->match ? p->match + 1 : p->next);
    r->dirty = true;
}

bool replica_peer_pause(struct replica *r, member_t peer, bool paused) {
    struct peer *p = lead_peer(r, peer);
    if (!p || p->paused == paused)
        return false;
    p->paused = paused;
    r->dirty = r->dirty || !paused;
    return true;
}

void replica_peer_down(struct replica *r, member_t peer, usec_t now, struct replica_effects *fx) {
    struct peer *p = lead_peer(r, peer);
    r->current &= peer != r->follow_leader;
    if (!p)
        return;
    p->up = false;
    r->dirty = true; /* a peer that waits may be needed now */
    peer_probe(r, p, p->match ? p->match + 1 : p->next);
}
