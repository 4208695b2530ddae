// SPDX-License-Identifier: Apache-2.0
/*
 * Two questions of a rolling restart: is this node back completely (readiness.c), and may a node stop now
 * (may_go.c)? Both are answered from the local metadata, the failure detector and the heartbeats.
 */
#ifndef MAILROOM_CONTROLLER_READINESS_H
#define MAILROOM_CONTROLLER_READINESS_H

#include "supervisor/child.h"
#include "wire/frames.h"

struct controller;
struct controller_link;
struct peer;

struct readiness {
    enum node_readiness state;
    char reason[PROCESS_REASON_BYTES]; /* what the node waits for; "": it is ready */
    bool counts;                       /* it has caught up and is reached, so it counts toward majorities */
    bool reached;                      /* the leading controller has reached its shards since its start */
    bool restored;                     /* it has had its vote and its copies since its start or its drain */
    usec_t check_at;
};

/* ---- readiness.c ---- */

void readiness_tick(struct controller *c);
/* Whether the other voters are a majority without those that refuse connections. A silent voter may run. */
bool readiness_others_may_serve(struct controller *c);
/* The voters, also while the founder is the only one: no log entry says that. */
struct replica_set readiness_voters(const struct controller *c);
void on_behind(struct controller_link *from, const void *message, struct body *body);
/* Whether this controller is connected to all shards of that node. */
bool readiness_reaches(const struct controller *c, const struct peer *p);

/* ---- may_go.c ---- */

/* Sets `may_go`, `why_not` and `drained` of the status's nodes. */
void may_go_add(struct controller *c, Mr__ClusterStatus *status);

#endif
