// SPDX-License-Identifier: Apache-2.0
#include "controller/core/sites/promotion.h"

#include <stdlib.h>

#include "controller/core/core.h"
#include "journal/holes.h"

enum { ROUND_US = 500000 }; /* a candidate is left alone for one to two times this */

void promotion_nodes(const struct metadata *m, const char *site, struct node_set *out) {
    out->count = 0;
    for (size_t i = 0; i < metadata_nodes_count(m) && out->count < CLUSTER_NODES_MAX; i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        if (n->state != NODE_LEFT && (!site || strcmp(n->info.site, site) == 0))
            out->controllers[out->count++] = n->info.controller;
    }
}

/* ---- ballots ---- */

/* A plan uses the log only up to its first hole. */
static uint64_t readable_end(const struct controller *c) {
    uint64_t hole = journal_hole_from(c->logs.journal, GROUP_PARTITION, c->log->applied + 1);
    uint64_t last = replica_last_index(c->replica);
    return hole && hole <= last ? hole - 1 : last;
}

void promotion_add(struct controller *c, Mr__Heartbeat *m) {
    const struct ballot *b = &c->promotion.told;
    bool promised = c->fence.record.stage == FENCE_PROMISED;
    struct node_set site;
    if (!sites_own(c)[0] && !promised)
        return;
    promotion_nodes(c->metadata, sites_own(c), &site);
    const char *heard = fence_hears(c, &site);
    m->ballot =
        PART(c, ballot, .generation = c->fence.record.generation, .promised = promised,
             .last_epoch = replica_epoch_at(c->replica, readable_end(c)), .last_index = readable_end(c),
             .hears = (char *)(heard ? heard : ""), .has_listened = fence_has_listened(c), .round = b->round,
             .candidate = b->candidate, .accepted = b->accepted, .chosen = b->chosen);
}

const Mr__Ballot *promotion_ballot_of(const struct controller *c, member_t controller) {
    const struct peer *p = controllers_heard_lately(c, controller);
    const Mr__Ballot *b = p && p->heartbeat ? p->heartbeat->ballot : NULL;
    return b && b->generation == c->fence.record.generation ? b : NULL;
}

int promotion_compare(const struct controller *c, const Mr__Ballot *b) {
    const uint64_t pairs[][2] = {{b->accepted, c->fence.record.ballot.accepted},
                                 {b->last_epoch, replica_epoch_at(c->replica, readable_end(c))},
                                 {b->last_index, readable_end(c)}};
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++)
        if (pairs[i][0] != pairs[i][1])
            return pairs[i][0] > pairs[i][1] ? 1 : -1;
    return 0;
}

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

/* ---- proposals ---- */

static size_t checkpoint_offset(const struct body *proposal) {
    struct decoder d = decoder_of(proposal->data, proposal->size);
    size_t size;
    decode_bytes(&d, &size);
    return d.failed ? proposal->size : d.position;
}

static bool is_valid(const struct controller *c, const struct body *proposal) {
    size_t at = checkpoint_offset(proposal);
    struct decoder d = decoder_of(proposal->data + at, proposal->size - at);
    struct replica_state state = {0};
    struct metadata_changes changes = {0};
    struct metadata *m = metadata_new();
    bool valid = replica_decode(&d, &state) && state.config.count && metadata_restore(m, &d, &changes) &&
                 metadata_index(m) == state.base_index &&
                 metadata_sites(m)->generation == c->fence.record.generation;
    free((void *)state.epochs);
    metadata_free(m);
    return valid;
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

void on_proposal(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Proposal *m = message;
    struct controller *c = l->controller;
    struct fence_record *r = &c->fence.record;
    struct proposal_transfer *t = &l->peer->proposal;
    if (r->stage != FENCE_PROMISED || r->ballot.chosen || !node_set_has(&r->nodes, l->peer->member) ||
        !m->round || (!m->chosen && m->round != r->ballot.round))
        return;
    if (m->round != t->round)
        encoder_free(&t->received);
    t->round = m->round;
    if (m->offset != t->received.size || !m->piece.len || m->offset + m->piece.len > REPLICA_STATE_BYTES_MAX)
        return; /* a round has one proposal, so pieces from two links fit together */
    encode_raw(&t->received, m->piece.data, m->piece.len);
    if (!m->last)
        return;
    struct body *proposal = encoder_body(&t->received);
    if (!is_valid(c, proposal)) {
        body_drop(proposal);
        link_refuse(l->link, ERR_PROTOCOL, "PROPOSAL: malformed metadata");
        return;
    }
    body_drop(r->proposal);
    r->proposal = proposal;
    r->ballot.accepted = m->round;
    r->ballot.chosen = m->chosen;
    fence_store(c);
}

/* ---- the steps ---- */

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
    size_t at = checkpoint_offset(proposal);
    struct body *checkpoint = body_slice(proposal, at, proposal->size - at);
    group_restart(c, checkpoint);
    body_drop(checkpoint);
}

/* Of the proposal, the description stays, for a request that is repeated. */
static void settle(struct controller *c) {
    struct fence_record *r = &c->fence.record;
    struct body *proposal = r->proposal;
    r->proposal = r->ballot.chosen ? body_copy(proposal->data, checkpoint_offset(proposal)) : NULL;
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

void promotion_reset(struct controller *c) {
    c->promotion.told = (struct ballot){0};
    inventory_end(c);
    PEERS_EACH(c, p) {
        encoder_free(&p->proposal.received);
        p->proposal = (struct proposal_transfer){0};
    }
}

void promotion_free(struct controller *c) {
    promotion_reset(c);
    promotion_requests_free(c);
    body_drop(c->fence.record.proposal);
}
