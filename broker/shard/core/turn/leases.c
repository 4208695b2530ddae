// SPDX-License-Identifier: Apache-2.0
#include "shard/core/turn/leases.h"

#include <utlist.h>

#include "base/minmax.h"
#include "shard/core/turn/layer.h"
#include "testing/mutation.h"

enum { REVIEW_PAUSE_US = 500 }; /* for each partition, so that reviews take about 0.1 % of a core */

static bool wants_lease(const struct hosted_partition *h) {
    return h->partition && mailbox_leading(h->partition->mailbox) &&
           (mailbox_consumers(h->partition->mailbox) > 0 || readers_exist(h->partition->mailbox) ||
            peeks_wait(h));
}

/* ---- reading confirmations ---- */

static usec_t runs_out_at(const struct peer_lease *lease) {
    return lease->sent_at + lease->extension + REPLICA_LEASE_US;
}

/* The part of a member's confirmation that holds for this partition. */
static struct peer_lease confirmation_for(const struct hosted_partition *h, member_t member) {
    const struct replica *r = h->partition->replica;
    const struct peer *p = peers_find(h->shard, member);
    const struct fence *f = NULL;
    struct replica_peer_status status;
    if (!p || !replica_peer_status(r, member, &status) || status.damaged)
        return (struct peer_lease){0};
    HASH_FIND(hh, p->fences, &h->id, sizeof h->id, f);
    if (f && f->promise > replica_epoch(r) && !MUTATED(fences_ignored))
        return (struct peer_lease){0};
    struct peer_lease lease = p->lease;
    if (!status.match) /* a peer reports an extension only for the leader that it follows */
        lease.extension = 0;
    return lease;
}

static usec_t majority_until(const struct hosted_partition *h, const struct replica_set *set, usec_t since) {
    usec_t ends[REPLICA_SET_MAX] = {0}; /* latest first */
    for (uint32_t i = 0; i < set->count; i++) {
        struct peer_lease lease = confirmation_for(h, set->members[i]);
        usec_t end = lease.sent_at && lease.resumed_at <= since ? runs_out_at(&lease) : 0;
        if (set->members[i] == h->shard->self)
            end = USEC_NEVER;
        uint32_t at = i;
        for (; at > 0 && ends[at - 1] < end; at--)
            ends[at] = ends[at - 1];
        ends[at] = end;
    }
    return ends[set->count / 2];
}

/* The end of the lease by the peers that have confirmed without a long gap since then. This predicts what a
 * partition at rest will find; only replica_lease_until allows deliveries. */
static usec_t confirmed_until(const struct hosted_partition *h, usec_t since) {
    usec_t current = majority_until(h, &h->record.current, since);
    usec_t previous = h->record.activating ? majority_until(h, &h->record.previous, since) : USEC_NEVER;
    return MIN(current, previous);
}

static void read_set(struct hosted_partition *h, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++) {
        struct peer_lease lease = confirmation_for(h, set->members[i]);
        if (lease.sent_at)
            replica_confirm(h->partition->replica, set->members[i], lease.sent_at, lease.extension);
    }
}

void leases_read(struct hosted_partition *h) {
    struct shard *s = h->shard;
    if (h->lease.replies == s->leases.replies || !h->partition || !mailbox_leading(h->partition->mailbox))
        return;
    h->lease.replies = s->leases.replies;
    read_set(h, &h->record.current);
    read_set(h, &h->record.previous);
    if (!h->lease.prev_blocked)
        mailbox_lease_lasted(h->partition->mailbox,
                             confirmed_until(h, shard_now(s) - MAILBOX_LEASE_EXCUSE_US));
}

bool lease_in_doubt(const struct hosted_partition *h) {
    return wants_lease(h) && (h->lease.prev_blocked || confirmed_until(h, USEC_NEVER) <= shard_now(h->shard));
}

/* ---- the partitions that want a lease ---- */

/* Returns whether a member was not being asked yet. */
static bool ask_members(const struct hosted_partition *h) {
    const struct replica_set *sets[] = {&h->record.current, &h->record.previous};
    bool any_new = false;
    for (size_t k = 0; k < 2; k++)
        for (uint32_t i = 0; i < sets[k]->count; i++) {
            struct peer *p = peers_find(h->shard, sets[k]->members[i]);
            any_new |= p && !p->lease.asked;
            if (p)
                p->lease.asked = p->lease.needed = true;
        }
    return any_new;
}

void leases_ask(const struct hosted_partition *h) {
    h->shard->leases.outdated |= ask_members(h);
    h->shard->leases.ask_now = true;
}

static void set_blocked(struct hosted_partition *h, bool blocked) {
    struct shard_leases *all = &h->shard->leases;
    if (blocked && !h->lease.prev_blocked) {
        DL_APPEND2(all->blocked, h, lease.prev_blocked, lease.next_blocked);
    } else if (!blocked && h->lease.prev_blocked) {
        if (all->waking == h)
            all->waking = h->lease.next_blocked;
        DL_DELETE2(all->blocked, h, lease.prev_blocked, lease.next_blocked);
        h->lease.prev_blocked = NULL;
    }
}

void leases_update(struct hosted_partition *h) {
    struct shard_leases *all = &h->shard->leases;
    bool wants = wants_lease(h);
    if (h->lease.prev && (!wants || h->lease.version != h->record.version)) {
        if (all->reviewing == h)
            all->reviewing = h->lease.next;
        DL_DELETE2(all->wanting, h, lease.prev, lease.next);
        h->lease.prev = NULL;
        all->outdated = true;
    }
    if (wants && !h->lease.prev) {
        DL_APPEND2(all->wanting, h, lease.prev, lease.next);
        h->lease.version = h->record.version;
        all->ask_now |= ask_members(h);
    }
    set_blocked(h, wants && h->partition->allowed_until <= shard_now(h->shard));
}

static void review_begin(struct shard *s) {
    s->leases.outdated = s->leases.ran_out = false;
    s->leases.review_at = shard_now(s);
    s->leases.reviewing = s->leases.wanting;
    for (struct peer *p = s->peers; p; p = p->hh.next)
        p->lease.needed = false;
}

/* Finds out which peers are still needed, and which partitions have lost their majority. */
static void review_continue(struct shard *s) {
    struct shard_leases *all = &s->leases;
    usec_t until = shard_spent(s) + SHARD_LOOK_US;
    for (bool in_time = true; in_time && all->reviewing; in_time = shard_spent(s) < until) {
        ask_members(all->reviewing);
        progress_watch(all->reviewing);
        all->review_at += REVIEW_PAUSE_US;
        all->reviewing = all->reviewing->lease.next;
    }
    for (struct peer *p = all->reviewing ? NULL : s->peers; p; p = p->hh.next)
        p->lease.asked = p->lease.needed;
}

/* ---- peers ---- */

/* A confirmation holds only together with the fences of its link. */
void leases_peer_up(struct shard *s, struct peer *p) {
    p->lease.sent_at = p->lease.extension = 0;
    if (s->leases.wanting)
        p->lease.asked = p->lease.needed = s->leases.outdated = s->leases.ask_now = true;
}

/* A longer lease can delay a failover, so one late reply is no reason for an extension. */
static void time_confirmation(struct peer_lease *lease, usec_t took, usec_t now) {
    lease->quick = took < SHARD_CONFIRM_US / 2;
    if (took < REPLICA_LEASE_US - SHARD_CONFIRM_US)
        lease->slow_since = 0;
    else if (!lease->slow_since)
        lease->slow_since = now;
    bool stays_slow = lease->slow_since && now - lease->slow_since >= REPLICA_LEASE_US;
    lease->extension_wanted = stays_slow ? took + took / 2 : 0;
}

void leases_confirmed(struct shard *s, struct peer *p, usec_t sent_at, usec_t extension) {
    usec_t now = shard_now(s);
    time_confirmation(&p->lease, now - sent_at, now);
    if (!p->lease.sent_at || now - runs_out_at(&p->lease) >= MAILBOX_LEASE_EXCUSE_US)
        p->lease.resumed_at = now;
    p->lease.sent_at = sent_at;
    p->lease.extension = extension;
    p->lease.valid |= now < runs_out_at(&p->lease);
    s->leases.replies++;
    s->leases.replied |= now < runs_out_at(&p->lease);
}

bool leases_wake(struct shard *s) {
    struct shard_leases *all = &s->leases;
    if (!all->waking && all->replied) {
        all->waking = all->blocked;
        all->replied = false;
    }
    if (!all->waking)
        return false;
    usec_t until = shard_spent(s) + SHARD_LOOK_US;
    for (bool in_time = true; in_time && all->waking; in_time = shard_spent(s) < until) {
        struct hosted_partition *h = all->waking;
        all->waking = h->lease.next_blocked;
        leases_read(h);
        if (h->partition && replica_lease_until(h->partition->replica, shard_now(s)))
            shard_touch(h);
    }
    shard_working_on(s, 0);
    return all->waking || all->replied;
}

void leases_send(struct shard *s) {
    for (struct peer *p = s->leases.ask_now ? s->peers : NULL; p; p = p->hh.next)
        if (p->lease.asked && p->link)
            SEND(shard_out(p->link), confirm, .sent_at = shard_now(s),
                 .extension_us = p->lease.extension_wanted);
    s->leases.ask_now = false;
}

void leases_tick(struct shard *s) {
    usec_t now = shard_now(s);
    for (struct peer *p = s->peers; p; p = p->hh.next)
        if (p->lease.valid && now >= runs_out_at(&p->lease)) {
            p->lease.valid = false;
            s->leases.ran_out |= p->lease.asked;
        }
    bool due = s->leases.ran_out || (s->leases.outdated && now >= s->leases.review_at);
    if (due && !s->leases.reviewing)
        review_begin(s);
    review_continue(s);
    s->leases.ask_now = true;
}

usec_t leases_pause(const struct shard *s) {
    usec_t pause = USEC_NEVER;
    for (const struct peer *p = s->peers; p && pause > SHARD_CONFIRM_US; p = p->hh.next)
        if (p->lease.asked)
            pause = p->lease.quick && !s->leases.reviewing ? 2 * SHARD_CONFIRM_US : SHARD_CONFIRM_US;
    return pause;
}
