// SPDX-License-Identifier: Apache-2.0
/*
 * Generations keep a promoted site and the old one apart. Epochs cannot, because an old controller seals
 * above any promise. Each HELLO has the sender's generation, and only equal ones get a link. A controller
 * informs its shards and gateways, and each process closes its other links when its generation
 * changes.
 *
 * A controller also announces who belongs to its generation. A node that meets a higher one:
 *
 *   that generation   this node belongs to it         this node does not
 *   is promised       promises it too, unless it      goes on
 *                     hears the other site
 *   has begun         enters it, and gets a snapshot  is superseded, and tells its site
 *
 * A node with an empty folder enters any generation that has begun.
 */
#ifndef MAILROOM_CONTROLLER_FENCE_H
#define MAILROOM_CONTROLLER_FENCE_H

#include "cluster/metadata/rescue.h"
#include "journal/journal.h"
#include "wire/frames.h"

#define TEXT_FENCED                                                                                          \
    "node %.64s is superseded: node %.64s reports that the cluster has continued without it. To rejoin: "    \
    "export its mailboxes, stop it, set 'cluster.join', empty its data folder, and start it"

struct controller;
struct controller_link;

enum fence_stage { FENCE_SETTLED, FENCE_PROMISED, FENCE_SUPERSEDED };

/* See promotion.h. */
struct ballot {
    uint64_t round; /* the highest that this node has voted in */
    member_t candidate;
    uint64_t accepted; /* the round of its proposal; 0: none */
    bool chosen;
};

/* The state in the journal. */
struct fence_record {
    enum fence_stage stage;
    uint32_t generation;
    uint32_t successor;                    /* SUPERSEDED: the higher generation, */
    char witness[NODE_NAME_BYTES_MAX + 1]; /* and the node that has reported it */
    struct node_set nodes;                 /* of the generation that is promised, or of the successor */
    struct ballot ballot;
    struct body *proposal; /* NULL: none */
};

struct fence {
    struct fence_record record;
    uint64_t ticket; /* of its last write */
    usec_t opened_at;
};

/* ---- fence_record.c ---- */

/* False: malformed, and *out is zeroed. The caller drops out->proposal. */
bool fence_decode(const void *bytes, size_t size, struct fence_record *out);
/* Zeroed if the journal has none. */
void fence_read(struct journal *j, struct fence_record *out);
/* Returns the ticket of the flush. */
uint64_t fence_write(struct journal *j, const struct fence_record *r);

/* ---- fence.c, for the host ---- */

/* Adds the generation, as parts of the message. caller: whose HELLO this answers; may be NULL. */
void fence_identity(struct controller *c, const Mr__Identity *caller, Mr__Identity *out);
/* Another controller has sent HELLO or WELCOME. False: the link must carry nothing, and may be closed. */
bool fence_met(struct controller_link *l, const Mr__Identity *who);
bool fence_admits(const struct controller *c, const Mr__Identity *who);

/* ---- for the files of this folder ---- */

void fence_open(struct controller *c);
void fence_store(struct controller *c);
bool fence_synced(const struct controller *c);
bool fence_superseded(const struct controller *c);
/* This node has left the generation of its metadata: it must not lead, and its shards must not replicate. */
bool fence_frozen(const struct controller *c);
void fence_promise(struct controller *c, uint32_t generation, const struct node_set *nodes);
/* A node that shows that the cluster works without a promotion of these nodes; NULL: none is heard. */
const char *fence_hears(struct controller *c, const struct node_set *nodes);
/* This process has run long enough to have heard such a node. */
bool fence_has_listened(const struct controller *c);
/* Whether to dial this removed node, so that it learns of the promotion. */
bool fence_seeks(const struct controller *c, const struct metadata_node *n);
/* False: this empty node may belong to an old site, which the promoted one is about to dial. */
bool fence_may_found(const struct controller *c);
void fence_add(struct controller *c, Mr__Heartbeat *m);
void fence_heartbeat(struct controller_link *l, const Mr__Heartbeat *m);
void fence_metadata_replaced(struct controller *c);

#endif
