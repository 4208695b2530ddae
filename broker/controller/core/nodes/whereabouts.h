// SPDX-License-Identifier: Apache-2.0
/*
 * Where the other nodes are. An address is no identity: containers get addresses that other nodes had before,
 * and names follow late.
 *
 * - A dialled link counts only for the node that was meant. If another node answers, that one is dialled
 *   there, and the search for the first goes on (controller/links.c).
 * - A port that refuses shows the end of a process only at a numeric address that its node advertises, or at
 *   which the node's latest controller has answered. Elsewhere, the node is only silent.
 * - If a name does not lead to a node's shards, they are also dialled at the host of its linked controller.
 *   Heartbeats pass that host on while a third node misses the named one.
 * - Without a leader, the metadata learn no new address. Heartbeats then carry the addresses of the sender's
 *   peers, so nodes that have found the same seed find each other.
 */
#ifndef MAILROOM_CONTROLLER_WHEREABOUTS_H
#define MAILROOM_CONTROLLER_WHEREABOUTS_H

#include "wire/frames.h"

struct controller;
struct peer;
struct shard_peer;

struct whereabouts {
    char met_at[LINK_PEER_BYTES]; /* the numeric address of the last link that this side has dialled */
    uint64_t met_instance;        /* the process that answered there */
    usec_t next_hint_at;
};

/* ---- for the host; each address is a numeric "host:port" ---- */

/* This process of the peer has answered a dialled link. */
void whereabouts_met(struct peer *p, const char *address, uint64_t instance);
/* Whether a refusal at this address concerns that process. */
bool whereabouts_has_controller(const struct peer *p, const char *address);
bool whereabouts_has_shard(const struct shard_peer *s, const char *address);
/* Where to try a shard whose node advertises a name. False: there is no name, or no link to that node. */
bool whereabouts_beside_controller(const struct shard_peer *s, char address[LINK_PEER_BYTES]);

/* ---- for the files of this folder ---- */

void whereabouts_add_hints(struct controller *c, Mr__Heartbeat *m);
void whereabouts_take_hints(struct controller *c, const Mr__Heartbeat *m);

#endif
