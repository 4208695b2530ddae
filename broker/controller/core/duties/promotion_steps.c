// SPDX-License-Identifier: Apache-2.0
/* Drives a promotion, and installs its metadata. sites/promotion.h explains the steps. */
#include "base/xalloc.h"
#include "controller/core/duties/layer.h"
#include "controller/core/requests/recovery.h"
#include "controller/core/sites/promotion.h"

enum { ROUND_US = 500000 }; /* a candidate is left alone for one to two times this */

/* The counts include this node. */
struct tally {
    size_t present, votes, accepted;
    uint64_t highest_round;
    member_t challenger; /* asks for votes in a round above this node's */
    bool contested;      /* a node can no longer vote for this one */
    bool behind, yields; /* another node is ahead; or that, or equal with a lower identity */
    bool chosen;         /* this node's proposal, as another one knows */
};

static struct tally count_ballots(const struct controller *c) {
    const struct fence_record *r = &c->fence.record;
    const struct ballot *own = &r->ballot;
    struct tally t = {.present = 1, .votes = 1, .accepted = 1, .highest_round = own->round};
    for (const member_t *m = r->nodes.controllers; m < r->nodes.controllers + r->nodes.count; m++) {
        const Mr__Ballot *b = promotion_ballot_of(c, *m);
        if (!b || !b->promised)
            continue;
        bool votes = b->round == own->round && b->candidate == c->self;
        int order = promotion_compare(c, b);
        t.present++;
        t.votes += votes;
        t.accepted += b->accepted == own->accepted;
        t.chosen |= b->accepted == own->accepted && b->chosen;
        t.contested |= b->round >= own->round && !votes;
        t.behind |= order > 0;
        t.yields |= order > 0 || (order == 0 && *m < c->self);
        if (b->round > t.highest_round)
            t.highest_round = b->round;
        if (b->round > own->round && b->candidate == *m)
            t.challenger = *m;
    }
    return t;
}

static void vote(struct controller *c, uint64_t round, member_t candidate) {
    c->fence.record.ballot.round = round;
    c->fence.record.ballot.candidate = candidate;
    c->promotion.stand_at = controller_now(c) + ROUND_US + (usec_t)rng_below(&c->rng, ROUND_US);
    fence_store(c);
}

static void propose(struct controller *c) {
    struct fence_record *r = &c->fence.record;
    if (!r->proposal && inventory_take(c, &r->nodes)) {
        r->proposal = promotion_plan(c, r->generation, &r->nodes);
        inventory_end(c);
    }
    if (!r->proposal)
        return;
    r->ballot.accepted = r->ballot.round;
    fence_store(c);
}

static void send_proposal(struct controller *c, struct peer *p) {
    const struct fence_record *r = &c->fence.record;
    const Mr__Ballot *b = promotion_ballot_of(c, p->member);
    struct proposal_transfer *t = &p->proposal;
    if (!b || !b->promised || b->chosen || b->accepted == r->ballot.accepted || !p->link)
        return;
    if (!r->ballot.chosen && (b->round != r->ballot.accepted || b->candidate != c->self))
        return;
    if (t->sent_round == r->ballot.accepted && t->sent_link == p->link->id &&
        t->sent_chosen == r->ballot.chosen)
        return;
    t->sent_round = r->ballot.accepted;
    t->sent_link = p->link->id;
    t->sent_chosen = r->ballot.chosen;
    for (size_t at = 0; at < r->proposal->size; at += CONTROLLER_FRAME_BYTES) {
        size_t left = r->proposal->size - at;
        bool last = left <= CONTROLLER_FRAME_BYTES;
        SEND(p->link->link, proposal, .round = t->sent_round, .chosen = t->sent_chosen, .offset = at,
             .last = last, .piece = {last ? left : CONTROLLER_FRAME_BYTES, r->proposal->data + at});
    }
}

static void agree(struct controller *c) {
    struct ballot *own = &c->fence.record.ballot;
    size_t all = c->fence.record.nodes.count, majority = all / 2 + 1;
    struct tally t = count_ballots(c);
    bool stands = own->candidate == c->self;
    if (own->accepted && (t.chosen || t.accepted >= majority)) {
        own->chosen = true;
        fence_store(c);
    } else if (t.challenger) {
        vote(c, promotion_ballot_of(c, t.challenger)->round, t.challenger);
    } else if (stands && t.votes >= majority) {
        if (own->accepted < own->round && !t.behind)
            propose(c);
    } else if ((!stands || t.contested) && !t.yields && controller_now(c) >= c->promotion.stand_at &&
               t.present >= (sites_own(c)[0] ? majority : all)) { /* a recovery has named its survivors */
        vote(c, t.highest_round + 1, c->self);
    }
}

static void install(struct controller *c) {
    struct body *proposal = c->fence.record.proposal;
    size_t at = promotion_checkpoint_offset(proposal);
    struct body *checkpoint = body_slice(proposal, at, proposal->size - at);
    group_restart(c, checkpoint);
    body_drop(checkpoint);
}

/* Of the proposal, the description stays, for a request that is repeated. */
static void settle(struct controller *c) {
    struct fence_record *r = &c->fence.record;
    struct body *proposal = r->proposal;
    r->proposal = r->ballot.chosen ? body_copy(proposal->data, promotion_checkpoint_offset(proposal)) : NULL;
    body_drop(proposal);
    r->stage = FENCE_SETTLED;
    r->ballot = (struct ballot){.round = r->ballot.round};
    fence_store(c);
    promotion_reset(c);
    if (c->leads && sites_own(c)[0])
        controller_event(c, LOG_WARN, EVENT_PROMOTION, sites_own(c),
                         "site %s is promoted (generation %u); the nodes of the other site are removed",
                         sites_own(c), r->generation);
    else if (c->leads)
        controller_event(c, LOG_WARN, EVENT_PROMOTION, "",
                         "the cluster is recovered with %zu nodes (generation %u)", r->nodes.count,
                         r->generation);
}

static void step(struct controller *c) {
    const struct ballot *own = &c->fence.record.ballot;
    struct ballot *told = &c->promotion.told;
    c->beat_wanted |=
        told->round != own->round || told->accepted != own->accepted || told->chosen != own->chosen;
    *told = *own;
    for (struct peer *p = own->accepted ? c->peers : NULL; p; p = p->next)
        send_proposal(c, p);
    if (fence_frozen(c) && own->chosen)
        install(c);
    else if (fence_frozen(c))
        agree(c);
    else if (replica_current(c->replica))
        settle(c);
}

void promotion_turn(struct controller *c) {
    if (c->fence.record.stage == FENCE_PROMISED && fence_synced(c))
        step(c);
    promotion_requests_turn(c);
}

void promotion_free(struct controller *c) {
    promotion_reset(c);
    promotion_requests_free(c);
    body_drop(c->fence.record.proposal);
}

void on_inventory(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Inventory *m = message;
    struct shard_inventory *in = &l->shard->inventory;
    if (m->request == SITES_SWEEP)
        shards_sweep(l->shard, m);
    comparison_on_inventory(l->shard, m);
    if (!in->request || m->request != in->request || in->complete ||
        in->count + m->n_logs > 4 * (size_t)CLUSTER_PARTITIONS_MAX)
        return;
    xgrow(&in->logs, &in->capacity, in->count + m->n_logs, sizeof *in->logs);
    for (size_t i = 0; i < m->n_logs; i++)
        in->logs[in->count++] = *m->logs[i];
    in->complete = m->last;
    in->safe_point = m->safe_point;
}
