// SPDX-License-Identifier: Apache-2.0
/* Passes the shards' reports of damage and holes (cluster/liveness/faults.h) on to gateways and to `cluster
 * status`.
 */
#ifndef MAILROOM_CONTROLLER_DAMAGE_H
#define MAILROOM_CONTROLLER_DAMAGE_H

#include "cluster/liveness/faults.h"
#include "controller/core/status/layer.h"

void damage_note(struct controller *c, member_t member, const Mr__ShardLoad *m);
/* Sends the partitions with faults to the gateways again, because their state also depends on the nodes. */
void damage_nodes_changed(struct controller *c);
/* partition_state(), corrected by the shards' reports. */
enum partition_state damage_state(struct controller *c, const struct metadata_partition *p);
/* The shard that the record names as the leader reports that it does not lead. */
bool damage_leader_declines(struct controller *c, const struct metadata_partition *p);
/* A bit for each current replica that is no full copy. */
uint32_t damage_bits(struct controller *c, const struct metadata_partition *p);
/* Sets the bits of the replicas that have crashed their shards. */
void damage_add_crashes(struct controller *c, const struct metadata_partition *p, Mr__MapPartition *out);
/* A message part that says why the partition needs an operator; NULL: not for damage. */
const char *damage_text(struct controller *c, const struct metadata_partition *p);

#endif
