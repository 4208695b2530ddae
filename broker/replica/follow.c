// SPDX-License-Identifier: Apache-2.0
/*
 * The follower: compares an append with its log, stores the new entries, and replies with the last
 * index that is verified and stored.
 *
 *   replica_on_append -> follow -> accept -> (the journal syncs) -> follow_stored -> SEND_APPEND_REPLY
 *
 * An append of an older epoch is refused. If the previous (index, epoch) does not match, the reply
 * suggests where to continue. Entries that differ are cut, but never at or below the commit index. An
 * append that ends before the log does cuts nothing.
 */
#include "replica/core.h"

static uint64_t committed_here(const struct replica *r) {
    /* A damaged replica may know of commits that it no longer has. */
    return r->commit < r->log.last_index ? r->commit : r->log.last_index;
}

void follow_reset(struct replica *r) {
    r->verified = r->reported = 0;
    r->reply_pending = false;
    r->last_sent_at = 0;
    damage_forget_leader(r);
    r->resend = (struct resend){0};
    relay_asked(r, 0);
}

bool follow(struct replica *r, uint64_t epoch, member_t leader, struct replica_effects *fx) {
    CHECK(epoch >= r->promise || MUTATED(promise_ignored));
    if (leads(r))
        lead_stop(r, fx);
    if (epoch > r->follow_epoch) {
        if (r->snapshot_receive.open && !r->snapshot_receive.installing)
            snapshot_receive_abandon(r, fx);
        follow_reset(r);
        r->follow_epoch = epoch;
        r->follow_leader = leader;
        if (epoch > r->epoch)
            r->epoch = epoch;
    }
    if (epoch == r->follow_epoch && leader != r->follow_leader) { /* a relay begins or ends; it has its own clock */
        r->follow_leader = leader;
        r->reported = 0;
        r->last_sent_at = 0;
        r->reply_pending = false;
    }
    if (epoch <= r->promise)
        return false;
    r->promise = epoch;
    r->candidate = r->config_in_log ? leader : 0;
    return true;
}

/* ---- replies ---- */

struct replica_append_reply *follow_reply(struct replica *r, member_t to, uint64_t epoch,
                                          enum replica_append_status status, struct replica_effects *fx) {
    struct replica_append_reply *a = &fx_push(fx, REPLICA_SEND_APPEND_REPLY)->append_reply;
    *a = (struct replica_append_reply){.from = r->self,
                                       .to = to,
                                       .epoch = epoch,
                                       .status = status,
                                       .promise = r->promise,
                                       .damaged = !is_whole(r),
                                       .damage = r->damage};
    return a;
}

/* The damage was found without an append (while applying, or reading for a peer). An idle leader would
 * continue to count this replica, so inform it. sent_at 0 marks the reply as old in everything except
 * the damage. Repeated until the leader names mend_to. */
void follow_damaged(struct replica *r, struct replica_effects *fx) {
    if (r->repair == REPAIR_UNMARKED || damage_is_unsynced(r))
        return;
    if (r->mend_to || r->snapshot_receive.open)
        return;
    if (r->follow_leader == 0 || r->follow_epoch != r->promise)
        return;
    follow_reply(r, r->follow_leader, r->follow_epoch, REPLICA_APPEND_MISMATCH, fx)->verified =
        r->log.last_index;
}

/* The pending reply: sent as soon as more is stored than was reported, and once for each append when
 * all of it is stored. */
void follow_stored(struct replica *r, struct replica_effects *fx) {
    if (!r->reply_pending || r->synced_mark < r->promise_mark)
        return;
    uint64_t stored = r->verified < r->log.stored && !MUTATED(own_log_answered) ? r->verified : r->log.stored;
    if (MUTATED(stored_before_sync))
        stored = r->verified;
    if (stored < r->verified && stored <= r->reported)
        return;
    r->reply_pending = stored < r->verified;
    r->reported = stored;
    struct replica_append_reply *a =
        follow_reply(r, r->follow_leader, r->follow_epoch, REPLICA_APPEND_STORED, fx);
    a->verified = stored;
    a->relay = r->relay;
    a->sent_at = r->last_sent_at;
}

/* ---- storing ---- */

static bool well_formed(const struct replica_append *m) {
    uint64_t epoch = m->prev_epoch;
    for (size_t i = 0; i < m->count; i++) {
        const struct entry *entry = &m->entries[i];
        if (entry->index != m->prev_index + 1 + i || entry->epoch < epoch || entry->epoch > m->epoch)
            return false;
        if (!entry->body && entry->type != ENTRY_EPOCH)
            return false;
        epoch = entry->epoch;
    }
    return epoch <= m->epoch;
}

/* Committed entries are equal everywhere, so only later ones have to be compared. */
static bool previous_matches(const struct replica *r, const struct replica_append *m) {
    if (m->prev_index <= committed_here(r) ||
        (MUTATED(previous_ignored) && m->prev_index <= r->log.last_index))
        return true;
    return m->prev_index <= r->log.last_index && log_epoch_at(&r->log, m->prev_index) == m->prev_epoch;
}

/* Durability `written`: a majority lost power at the same time, and the log continued with what was
 * left (replica.h). Entries that were committed here may not be in it. */
static bool overruled(const struct replica *r, const struct replica_append *m) {
    uint64_t committed = committed_here(r);
    uint64_t known = log_epoch_at(&r->log, m->prev_index);
    if (r->synced || m->prev_index > committed)
        return false;
    if (known && known != m->prev_epoch)
        return true;
    for (size_t i = 0; i < m->count && m->entries[i].index <= committed; i++) {
        known = log_epoch_at(&r->log, m->entries[i].index);
        if (known && known != m->entries[i].epoch)
            return true;
    }
    return false;
}

/* The first entry of m that is not in the log; m->count: all are. */
static size_t first_new(const struct replica *r, const struct replica_append *m) {
    uint64_t committed = committed_here(r);
    size_t i = 0;
    for (; i < m->count && !MUTATED(cut_agreeing); i++) {
        const struct entry *entry = &m->entries[i];
        if (entry->index <= committed) {
            CHECK(log_epoch_at(&r->log, entry->index) == entry->epoch);
            continue;
        }
        if (entry->index > r->log.last_index || log_epoch_at(&r->log, entry->index) != entry->epoch)
            break;
    }
    return i;
}

/* `due`: the epoch is not promised durably yet. Storing an entry of this epoch implies the promise,
 * but if entries are cut, it needs a record of its own. */
static void accept(struct replica *r, const struct replica_append *m, bool due, struct replica_effects *fx) {
    size_t i = first_new(r, m);
    bool cuts = i < m->count && m->entries[i].index <= r->log.last_index;
    bool implied = i < m->count && m->entries[m->count - 1].epoch == m->epoch && !cuts;
    if (due && !implied)
        promise_write(r, fx);
    if (i < m->count)
        damage_before_append(r, fx);
    if (cuts) {
        CHECK(m->entries[i].index > r->verified || MUTATED(cut_agreeing));
        promise_record(r, fx);
        log_truncate(r, m->entries[i].index - 1, fx);
    }
    for (; i < m->count; i++)
        log_append(r, &m->entries[i], fx);
    if (due && implied)
        r->promise_mark = r->mark;
    uint64_t last = m->prev_index + m->count;
    if (MUTATED(shorter_frame_cuts) && last < r->log.last_index)
        log_truncate(r, last, fx);

    if (last > r->verified)
        r->verified = last;
    if (m->sent_at > r->last_sent_at)
        r->last_sent_at = m->sent_at;
    r->standby_match = m->standby_match;
    /* The leader needs no reply about earlier entries, unless an append of them still waits for one. */
    if (!r->reply_pending && m->prev_index > r->reported)
        r->reported = m->prev_index;
    r->reply_pending = true;
    damage_on_append(r, m);
    uint64_t known = MUTATED(commit_unverified) ? r->log.last_index : r->verified;
    uint64_t commit = m->commit < known ? m->commit : known;
    commit_to(r, commit, fx);
    /* the leader knows what is committed only after it has committed an entry of its own epoch */
    r->current |= m->commit <= r->verified && replica_epoch_at(r, m->commit) == m->epoch;
}

/* The replica must not count, and accepts nothing until its promise is restored. Limited in frequency,
 * because the leader sends another probe after each reply. */
static void report_promise_lost(struct replica *r, const struct replica_append *m, usec_t now,
                                struct replica_effects *fx) {
    if (m->from == r->promise_lost_to && now < r->promise_lost_at)
        return;
    r->promise_lost_to = m->from;
    r->promise_lost_at = now + REPLICA_RETRY_US / 2;
    struct replica_append_reply *a = follow_reply(r, m->from, m->epoch, REPLICA_APPEND_MISMATCH, fx);
    a->verified = r->log.last_index;
    a->sent_at = m->sent_at;
}

void replica_on_append(struct replica *r, const struct replica_append *m, usec_t now,
                       struct replica_effects *fx) {
    damage_mark_due(r, fx);
    bool ours = m->to == r->self && m->from != r->self && !(leads(r) && m->epoch == r->epoch);
    if (!ours || r->snapshot_receive.installing || !well_formed(m))
        return;
    if (damage_is_unsynced(r))
        return; /* do not report damage before it is durably marked; the leader will ask again */
    if (replica_promise_lost(r) && r->config_in_log)
        damage_outbid(r, m->epoch, fx);
    if (m->epoch < r->promise && !MUTATED(promise_ignored)) {
        follow_reply(r, m->from, m->epoch, REPLICA_APPEND_REFUSED, fx)->sent_at = m->sent_at;
        return;
    }
    if (replica_promise_lost(r)) {
        report_promise_lost(r, m, now, fx);
        return;
    }
    bool due = follow(r, m->epoch, m->from, fx);
    if (overruled(r, m)) {
        damage_overruled(r, fx); /* also records the promise */
        return;
    }
    if (r->resend.index && !resend_on_append(r, m, now, fx))
        return;
    bool matches = previous_matches(r, m);
    if (matches && !m->declined) {
        accept(r, m, due, fx);
        relay_asked(r, m->relay);
        damage_stored(r, now, fx);
        follow_stored(r, fx);
        return;
    }
    if (due)
        promise_write(r, fx);
    /* Suggest where to continue: before the epoch that differs, or at the end of this log. */
    uint64_t hint = r->log.last_index;
    if (matches) {
        hint = m->prev_index;
        r->current = false;
    } else if (m->prev_index <= hint) {
        hint = log_epoch_first(&r->log, m->prev_index) - 1;
        if (hint < committed_here(r))
            hint = committed_here(r);
    }
    struct replica_append_reply *a = follow_reply(r, m->from, m->epoch, REPLICA_APPEND_MISMATCH, fx);
    a->verified = hint;
    a->wants_snapshot = matches;
    a->sent_at = m->sent_at;
}
