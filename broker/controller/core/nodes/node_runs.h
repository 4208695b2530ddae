// SPDX-License-Identifier: Apache-2.0
/*
 * Ends the temporary mailboxes of AMQP connections whose node has ended, without the grace of a lost owner.
 *
 * A run of a node lasts as long as its supervisor, also through upgrades and crashes of single processes. No
 * AMQP connection outlives its run. The metadata name the run in which such a connection
 * has created a mailbox. The leading controller accepts two proofs that this run is over:
 *
 * - Another run of the node knows the mailbox. Runs do not overlap, so that one is later. The controller
 *   deletes the mailbox.
 * - A majority of the voters finds the run gone: their links to its controller have broken without a silence,
 *   and the ports of that controller and of all its shards refuse. An amqp process can outlive these
 * processes, so the mailbox's leader has the last word (mailbox_owner_gone).
 *
 * A refusal that follows silence proves nothing, because the address may belong to another host by then.
 */
#ifndef MAILROOM_CONTROLLER_NODE_RUNS_H
#define MAILROOM_CONTROLLER_NODE_RUNS_H

#include "cluster/liveness/detector.h"
#include "wire/frames.h"

struct controller;

/* The state of the leading controller. */
struct node_runs {
    uint64_t epoch;
    struct node_run *nodes; /* by node id - 1 */
    size_t nodes_count, nodes_capacity;
    uint64_t searched;  /* the mailboxes up to this id have been compared with `nodes` */
    uint64_t *doubtful; /* ids of those whose owner's run is gone, or is not the known run of its node */
    size_t doubtful_count, doubtful_capacity;
    uint64_t proposed; /* the log index of the latest deletion */
    usec_t due;
};

void node_runs_detected(struct controller *c, const struct detector_change *d);
void node_runs_add(struct controller *c, Mr__Heartbeat *m);
void node_runs_tick(struct controller *c);
void node_runs_free(struct node_runs *r);

#endif
