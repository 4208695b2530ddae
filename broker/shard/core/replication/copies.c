// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/copies.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "peering/replication.h"
#include "shard/core/replication/layer.h"

enum {
    ASK_AGAIN_US = 100000,
    REVIEW_US = 200000,
    VISIT_US = 5, /* pause per copy after a look at all, so that looks take a few percent of a core */
    IDLE_WRITE_US = 5000000, /* the stored safe point may lag so much while no mark moves */
    STALLED_US = 3000000,
    HELD_ENTRY_BYTES = 24 /* of memory */
};

#define COPIES_EACH(s, c) for (struct copy *c = (s)->copies.all; c; c = c->hh.next)

/* NULL: no record names this shard as the partition's standby now. */
static struct hosted_partition *hosted(struct shard *s, const struct copy *c) {
    struct hosted_partition *h = shard_find(s, c->partition);
    return h && h->record.standby == s->self ? h : NULL;
}

static usec_t visit_pause(const struct shard *s) {
    return (usec_t)HASH_COUNT(s->copies.all) * VISIT_US;
}

static void apply_until(struct hosted_partition *h, uint64_t index) {
    if (!h || !h->partition || !replica_is_standby(&h->record, h->shard->self))
        return;
    shard_touch(h);
    replica_apply_until(h->partition->replica, index, &h->partition->replica_effects);
    partition_run(h->partition, shard_now(h->shard));
    shard_working_on(h->shard, 0);
}

/* After a restart, the record may be older than the mark. */
void copies_record(struct hosted_partition *h) {
    struct shard *s = h->shard;
    struct partition *p = h->partition;
    const struct copy *c = h->record.standby == s->self ? copy_add(s, h->id) : copy_find(s, h->id);
    if (!p)
        return;
    bool holds = c && (replica_is_standby(&h->record, s->self) || c->safe.since > h->record.version);
    p->promotion.epoch = h->record.promoted_epoch;
    p->promotion.generation = h->record.generation;
    p->promotion.safe = c ? c->safe.index : 0;
    replica_apply_until(p->replica, holds ? c->safe.index : UINT64_MAX, &p->replica_effects);
}

/* ---- a round ---- */

/* An answer counts if the record's leader gave it in this round. A replaced leader may not know all commits.
 */
static void find_target(struct shard *s, struct copy *c, const struct hosted_partition *h) {
    const struct peer *leader = peers_find(s, h->record.leader);
    struct shard_link *l = leader ? leader->link : NULL;
    if (!l)
        return;
    struct link_asks *asks = &l->asks;
    bool known = c->told.link == l->id && c->told.epoch >= h->record.epoch;
    if (known && asks->answered >= s->copies.round.first_ask) {
        c->target = c->told.index;
        return;
    }
    asks->wanted = true;
    if (known || asks->count == COMMITS_PER_FRAME)
        return;
    xgrow(&asks->unknown, &asks->capacity, asks->count + 1, sizeof *asks->unknown);
    asks->unknown[asks->count++] = c->partition;
}

static void ask_leaders(struct shard *s) {
    LINKS_EACH(s, l) {
        struct link_asks *asks = &l->asks;
        bool due = asks->sent < s->copies.round.first_ask || shard_now(s) >= asks->sent_at + ASK_AGAIN_US;
        if (asks->wanted && due && asks->answered == asks->sent) {
            asks->sent = ++s->copies.asks;
            asks->sent_at = shard_now(s);
            SEND(shard_out(l), commits_ask, .number = asks->sent, .partitions = asks->unknown,
                 .n_partitions = asks->count);
        }
        asks->wanted = false;
        asks->count = 0;
    }
}

void on_commits(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body) {
    const Mr__Commits *m = message;
    for (size_t i = 0; i < m->n_commits; i++) {
        const Mr__Commit *in = m->commits[i];
        struct copy *c = copy_find(l->shard, in->partition);
        if (!c)
            continue;
        c->told.link = l->id;
        c->told.epoch = in->epoch;
        c->told.index = in->index;
        c->told.stored_bytes = in->stored_bytes;
    }
    if (m->number)
        l->asks.answered = m->number;
}

static bool have_targets(struct shard *s) {
    bool all = true;
    COPIES_EACH(s, c) {
        const struct hosted_partition *h = hosted(s, c);
        if (!h)
            continue;
        if (!c->target)
            find_target(s, c, h);
        const struct replica *r = h->partition ? h->partition->replica : NULL;
        all &= c->target && r && !replica_damaged(r) && replica_commit(r) >= c->target;
    }
    ask_leaders(s);
    return all;
}

static void take_marks(struct shard *s, uint32_t place) {
    s->copies.marked[place].number = s->copies.round.number;
    s->copies.marked[place].began = s->copies.round.began;
    COPIES_EACH(s, c) {
        const struct hosted_partition *h = hosted(s, c);
        c->taken[place] = (struct copy_mark){0};
        if (h)
            c->taken[place] =
                (struct copy_mark){replica_commit(h->partition->replica), h->record.standby_since};
    }
}

/* The journal gets the marks before any checkpoint that relies on them. */
static void use_marks(struct shard *s, uint32_t place) {
    struct shard_copies *all = &s->copies;
    bool due = !all->safe_point || llabs(all->marked[place].began - all->written.safe_point) >= IDLE_WRITE_US;
    for (struct copy *c = all->all, *next; c; c = next) {
        struct copy_mark taken = c->taken[place];
        next = c->hh.next;
        if (!hosted(s, c)) {
            copy_forget(s, c->partition);
        } else if (taken.index && (taken.index != c->safe.index || taken.since != c->safe.since)) {
            c->safe = taken;
            apply_until(hosted(s, c), c->safe.index);
            due = true;
        }
    }
    all->safe_point = all->marked[place].began;
    all->advanced_at = shard_now(s);
    all->review_at = 0;
    if (due)
        copies_write(s);
}

void on_round(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body) {
    const Mr__Round *m = message;
    struct shard *s = l->shard;
    struct shard_copies *all = &s->copies;
    for (uint32_t place = 0; m->safe && place < ROUND_PLACES; place++)
        if (m->safe == all->marked[place].number)
            use_marks(s, place);
    if (!m->number || m->number == all->round.number || !s->records_complete)
        return;
    all->round.stage = ROUND_COPIES;
    all->round.number = m->number;
    all->round.began = m->began;
    all->round.place = m->place;
    all->round.first_ask = all->asks + 1;
    COPIES_EACH(s, c) {
        c->target = 0;
    }
}

/* ---- the limits of waiting ---- */

static bool lacks_room(const struct shard *s, uint64_t held_entries) {
    uint64_t memory = s->logs.kept_memory_max;
    return journal_full(s->journal) || journal_space(s->journal) < 2 * journal_reserve(s->journal) ||
           (memory && held_entries * HELD_ENTRY_BYTES > memory);
}

/* A full shard takes no entries, and so no acks either. These are the bytes that a new copy would save. */
static uint64_t outdated_bytes(const struct copy *c, const struct partition *p) {
    uint64_t own = mailbox_stored_bytes(p->mailbox);
    bool stuck = c->told.epoch && c->told.index > replica_last_index(p->replica);
    return stuck && c->told.stored_bytes < own / 2 ? own - c->told.stored_bytes : 0;
}

/* The safe point stands still, and disk or memory fill. The copies become incomplete. They start again only
 * for memory: on a full disk, a snapshot frees space and keeps the batches that are still needed
 * (rlog/room.c). */
static void give_way(struct shard *s, uint64_t outdated) {
    bool frees_disk = journal_space(s->journal) + outdated > journal_reserve(s->journal) / 4 * 5;
    bool starts_again = s->budget.full && (frees_disk || !journal_full(s->journal));
    COPIES_EACH(s, c) {
        struct hosted_partition *h = hosted(s, c);
        struct partition *p = h && replica_is_standby(&h->record, s->self) ? h->partition : NULL;
        if (p && replica_applied(p->replica) < replica_commit(p->replica)) {
            p->log->checkpoint_due = replica_commit(p->replica);
            apply_until(h, replica_commit(p->replica));
        } else if (p && starts_again && outdated_bytes(c, p)) {
            replica_discard(p->replica, &p->replica_effects);
            apply_until(h, c->safe.index);
            rlog_forget_staged(p->log);
        }
    }
    LINKS_EACH(s, l) { /* for the next `told.stored_bytes` */
        l->asks.wanted = l->asks.sent;
    }
    ask_leaders(s);
    s->copies.advanced_at = shard_now(s);
}

static void review(struct shard *s) {
    Mr__CopiesState *state = &s->copies.state;
    uint64_t held = 0, outdated = 0;
    state->copies = state->incomplete = state->since_sum = 0;
    state->behind_bytes = s->copies.behind_bytes;
    COPIES_EACH(s, c) {
        const struct hosted_partition *h = hosted(s, c);
        if (!h)
            continue;
        Mr__InventoryLog log = copy_describe(s, h->id);
        state->copies++;
        state->since_sum += h->record.standby_since;
        state->incomplete += !h->partition || !safe_point_holds(&h->record, &log);
        if (!h->partition)
            continue;
        held += replica_commit(h->partition->replica) - replica_applied(h->partition->replica);
        outdated += outdated_bytes(c, h->partition);
    }
    if (state->copies && shard_now(s) - s->copies.advanced_at > STALLED_US &&
        (lacks_room(s, held) || s->budget.full))
        give_way(s, outdated);
}

/* ---- turns ---- */

void copies_turn(struct shard *s) {
    struct shard_copies *all = &s->copies;
    usec_t now = shard_now(s);
    if (all->round.stage == ROUND_COPIES && now >= all->round.look_at) {
        all->round.look_at = now + visit_pause(s);
        if (have_targets(s))
            all->round.stage = ROUND_FLUSHES;
        if (all->round.stage == ROUND_FLUSHES && all->round.place < ROUND_PLACES)
            take_marks(s, all->round.place);
    }
    if (now >= all->review_at) {
        all->review_at = now + REVIEW_US + visit_pause(s);
        review(s);
    }
}

static bool same_state(const Mr__CopiesState *a, const Mr__CopiesState *b) {
    return a->finished == b->finished && a->safe_point == b->safe_point && a->copies == b->copies &&
           a->incomplete == b->incomplete && a->behind_bytes == b->behind_bytes &&
           a->since_sum == b->since_sum;
}

void copies_flushed(struct shard *s) {
    struct shard_copies *all = &s->copies;
    if (all->written.unflushed)
        all->written.ticket = s->logs.flushed;
    all->written.unflushed = false;
    if (all->round.stage == ROUND_FLUSHES) {
        all->round.stage = ROUND_SYNCS;
        all->round.ticket = s->logs.flushed;
    }
    if (all->round.stage == ROUND_SYNCS && journal_synced(s->journal) >= all->round.ticket) {
        all->round.stage = ROUND_FINISHED;
        all->state.finished = all->round.number;
    }
    if (journal_synced(s->journal) < all->written.ticket)
        return;
    all->state.safe_point = all->safe_point;
    if (!all->sent_link && same_state(&all->state, &all->sent))
        return; /* as in every cluster without a standby */
    struct shard_link *l = controllers_own(s);
    if (!l || (l->id == all->sent_link && same_state(&all->state, &all->sent)))
        return;
    all->sent = all->state;
    all->sent_link = l->id;
    frame_send_copies_state(shard_out(l), &all->state, NULL, 0);
}
