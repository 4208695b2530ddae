// SPDX-License-Identifier: Apache-2.0
/* Scripts that lead a cluster into rare situations. */
#ifndef MAILROOM_SIM_SCRIPTS_H
#define MAILROOM_SIM_SCRIPTS_H

#include "sim.h"

void scripts_start(struct sim *s);
void scripts_stop(struct sim *s);
/* Called for each frame between processes. True: drop it. */
bool scripts_drop_frame(struct sim *s, int from, int to, uint16_t type, const void *header);

/* ---- world.c ---- */
/* Kills it and restarts it after this time. */
void process_kill_for(struct process *p, const char *reason, usec_t duration);
void process_revive(struct process *p); /* restarts it now */
/* ---- faults.c ---- */
void faults_drain(struct sim *s, int node, usec_t duration);      /* drains the node for this time */
/* Whether drains may shrink all sets to this node. An only copy gives up its damaged entries without an
 * operator, so hidden damage is not bearable there. `also`: a further node to be drained, or -1. */
bool faults_leave_only(const struct sim *s, int node, int also);
void faults_cut_orders(struct sim *s, int node, usec_t duration); /* from controllers to the node's shards */

#endif
