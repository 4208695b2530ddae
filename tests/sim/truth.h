// SPDX-License-Identifier: Apache-2.0
/* What is really the case, for the comparison with the nodes' beliefs (beliefs.h). */
#ifndef MAILROOM_SIM_TRUTH_H
#define MAILROOM_SIM_TRUTH_H

#include "sim.h"

/* The process is up, and neither frozen nor stopped. */
bool truth_runs(const struct process *p);
/* Returns the process that is up and has this disk, or NULL. */
struct process *truth_process_of(struct sim *s, member_t member);
/* Nothing that this process sends reaches the node. */
bool truth_is_silent(const struct process *p, int node);
/* All processes and disks of both nodes work, and so does the network between them. `a` may equal `b`. */
bool truth_are_connected(struct sim *s, int a, int b);
/* The node hears no controller that hears a majority of its voters. */
bool truth_is_cut_off(struct sim *s, int node);
/* Returns the leading controller of the newest epoch if it is connected with the node, and has registered the
 * node's present disks. Otherwise NULL. */
struct process *truth_controller_for(struct sim *s, int node);
/* Returns the running shard that leads the partition in the epoch of this record, or NULL. */
struct process *truth_leader_of(struct sim *s, const struct metadata_partition *p);
/* The leader is connected with a majority of the replicas, and these are whole and accept its epoch. */
bool truth_has_majority(const struct process *leader, const struct metadata_partition *p);
/* Returns the part of this controller that watches the partitions. */
struct control *truth_control_of(const struct process *controller);

#endif
