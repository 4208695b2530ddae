// SPDX-License-Identifier: Apache-2.0
#include "controller/core/sites/promotion.h"

#include <stdlib.h>

#include "controller/core/sites/layer.h"
#include "journal/holes.h"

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

/* ---- proposals ---- */

size_t promotion_checkpoint_offset(const struct body *proposal) {
    struct decoder d = decoder_of(proposal->data, proposal->size);
    size_t size;
    decode_bytes(&d, &size);
    return d.failed ? proposal->size : d.position;
}

static bool is_valid(const struct controller *c, const struct body *proposal) {
    size_t at = promotion_checkpoint_offset(proposal);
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
