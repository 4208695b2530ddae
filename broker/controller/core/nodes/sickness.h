// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the node that is alive but sick: it loses packets, starves or flaps.
 *
 * 1. Each controller notes when heartbeats between itself and a peer of its site are late
 *    (cluster/liveness/lateness.h). Its own pauses do not count.
 * 2. If one peer is clearly worse than all others, the controller suspects that peer, and says so in its
 *    heartbeats. It is silent while it needs the suspect for a majority of the site.
 * 3. A node that a majority of its site suspects is sick, so a site has at most one. Every controller counts
 *    for itself. Nothing is stored, and the verdict ends as soon as the majority does.
 * 4. The sick node gives up its leaders (cluster/control/control_stall.c), the controller's role (group.c)
 * and the library's clients (gateway/session/redirects.c). Its replicas and its vote stay.
 *
 * A peer's score has 1 for each late second, and 3 for each silence, in the windows of lateness.h. The worst
 * peer is suspected if it has at least 8 plus twice the next score. Lateness is excused while a node gets new
 * replicas or catches up, and a slight one if a node has over twice the load of every other.
 *
 * Without load, a sick node may look well. So a suspicion that has led to a verdict outlasts its evidence, by
 * a time that doubles with each relapse.
 *
 * A node without `failure.avoid_sick_nodes` announces no heartbeats. Then nobody at its site is suspected.
 */
#ifndef MAILROOM_CONTROLLER_SICKNESS_H
#define MAILROOM_CONTROLLER_SICKNESS_H

#include "cluster/liveness/lateness.h"
#include "cluster/metadata/metadata.h"
#include "wire/frames.h"

enum { SICKNESS_TEXT_BYTES = 512 };

struct controller;
struct peer;

struct peer_sickness {
    struct lateness lateness;
    bool has_caught_up; /* since the start of its process */
    bool heard_late;    /* since this node's last heartbeat to the peer */
    usec_t held_until;  /* the peer stays suspected; 0: it has never been sick */
    uint32_t relapses;
};

struct sickness {
    usec_t beat_at;                 /* the latest call of sickness_beat */
    usec_t woke_at;                 /* the end of this process's latest pause */
    uint32_t suspect;               /* id of a node; 0: none */
    struct lateness_count evidence; /* against the suspect, when it last stood out */
    uint32_t others_score;          /* of the next worse peer at that time */
    bool was_sick;                  /* the suspect, at some time during this suspicion */
    bool names_suspect;             /* in heartbeats */
    uint32_t sick;                  /* id of a node; 0: none */
    uint32_t reported;              /* the sick node of the latest event */
    usec_t hand_over_at;
};

void sickness_beat(struct controller *c); /* before the heartbeats of each beat */
void sickness_add(struct controller *c, Mr__Heartbeat *m);
/* Sets the part of the heartbeat that differs for each receiver. */
void sickness_address(struct peer *to, Mr__Heartbeat *m);
void sickness_on_heartbeat(struct controller *c, struct peer *from, const Mr__Heartbeat *m);
void sickness_peer_restarted(struct peer *p);

const struct metadata_node *
sickness_node(const struct controller *c); /* NULL: no node of this site is sick */
bool sickness_is_own(const struct controller *c);
/* The node whose verdict has yielded, although this node still suspects it; NULL: none. */
const struct metadata_node *sickness_needed_node(const struct controller *c);
/* Describes either of these nodes, with the evidence. */
const char *sickness_describe(const struct controller *c, const struct metadata_node *n,
                              char text[SICKNESS_TEXT_BYTES]);

#endif
