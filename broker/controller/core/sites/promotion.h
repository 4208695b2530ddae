// SPDX-License-Identifier: Apache-2.0
/*
 * The promotion of a site: its controllers agree on one checkpoint of new metadata, and then start the
 * metadata group from it. The agreement is single-decree Paxos (Lamport, "Paxos Made Simple", 2001).
 * Heartbeats carry each node's ballot as soon as it is synced.
 *
 *   1. The node with the longest metadata log gets the request, and promises a generation
 * (promotion_request.c). The others promise when they meet it (fence.h). From then on, the logs of these
 * nodes stand still.
 *   2. Of a majority, the node with the latest proposal, or else the longest log, asks for votes in a new
 * round.
 *   3. With a majority of votes, it repeats that proposal. If there is none, it asks the shards for their
 * logs, and makes one (promotion_plan.c).
 *   4. A proposal that a majority has stored is chosen. Each node installs it.
 *   5. The generation has begun when the group has committed an entry. Only then is the old site superseded.
 *
 * Each step follows from the journals, so any majority continues after a failure, without a new request.
 */
#ifndef MAILROOM_CONTROLLER_PROMOTION_H
#define MAILROOM_CONTROLLER_PROMOTION_H

#include "controller/core/nodes/fence.h"

struct request_terms;

/* A shard's answer to InventoryAsk. */
struct shard_inventory {
    uint64_t request; /* 0: not asked on this link */
    bool complete;
    usec_t safe_point;
    Mr__InventoryLog *logs;
    size_t count, capacity;
};

/* Proposals on their way to and from another controller. */
struct proposal_transfer {
    uint64_t sent_round, sent_link;
    bool sent_chosen;
    uint64_t round; /* of the next */
    struct encoder received;
};

struct promotion {
    struct ballot told; /* as synced */
    usec_t stand_at;
    uint64_t inventory;  /* number of the latest InventoryAsk */
    usec_t inventory_at; /* when it began; 0: none is being taken */
    struct promotion_request *requests;
    uint64_t removal; /* the id of the request for which this node has removed a lost voter */
};

/* ---- promotion.c ---- */

void on_proposal(struct controller_link *l, const void *message, struct body *body);
/* From the last heartbeat of a controller of this generation; NULL: that controller is not heard. */
const Mr__Ballot *promotion_ballot_of(const struct controller *c, member_t controller);
/* Positive: that controller has a later proposal or a longer log than this one. */
int promotion_compare(const struct controller *c, const Mr__Ballot *b);
void promotion_add(struct controller *c, Mr__Heartbeat *m);

/* ---- promotion_plan.c ---- */

/* Asks the shards of these nodes for their logs. Call it until it returns true. */
bool inventory_take(struct controller *c, const struct node_set *nodes);
/* A copy of the metadata with all entries of this node's log, committed or not. */
struct metadata *promotion_metadata(struct controller *c);
/* Makes a proposal from the inventory: bytes of a SitePromotion, followed by a checkpoint of the group. NULL:
 * this node's metadata name no shard that could take the partitions. */
struct body *promotion_plan(struct controller *c, uint32_t generation, const struct node_set *nodes);

/* ---- lost_voter.c ---- */

/* The other node of two, if that has the only vote and is silent; else NULL. */
const struct metadata_node *lost_voter_of_two(struct controller *c);
/* Tells an operator what to do about that node, and what its removal would lose. Returns ERR_UNSAFE. */
enum err lost_voter_describe(const struct controller *c, const struct metadata_node *lost,
                             struct err_detail *out);
/* Takes a drain or a removal that names that node. ERR_OK: the request names another one. */
enum err lost_voter_leave(struct controller *c, const struct command *request,
                          const struct request_terms *terms, struct err_detail *detail);

/* ---- promotion_request.c ---- */

void promotion_request(struct controller_link *l, const struct request_terms *terms, const Mr__SiteChange *m);
void promotion_requests_turn(struct controller *c);
void promotion_requests_free(struct controller *c);

/* ---- group_journal.c: also for a stopped node ---- */

/* Applies the journal's entries that follow those in `m`, up to one that is damaged
 * (see journal_load), or whose command this release cannot read (ERR_VERSION). */
enum err group_apply_rest(struct journal *j, struct metadata *m);
/* Appends a checkpoint from which these voters start the group, far ahead of that epoch. */
void group_encode_start(const struct metadata *m, uint64_t epoch, const struct replica_set *voters,
                        struct encoder *e);
/* Replaces the group's log by such a checkpoint. */
enum err group_write_start(struct journal *j, struct body *checkpoint);

#endif
