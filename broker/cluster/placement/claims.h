// SPDX-License-Identifier: Apache-2.0
/* Which new replicas must leave publishers working room (model/room.h). */
#ifndef MAILROOM_CLUSTER_CLAIMS_H
#define MAILROOM_CLUSTER_CLAIMS_H

#include "cluster/liveness/usage.h"

/* Whether new replicas of the partition would come from a rebuild or from balancing. False: an operator has
 * ordered them, with a drain, a removal, a switch or a higher number of replicas. */
bool claims_are_optional(const struct metadata *m, const struct metadata_partition *p);
/* The claim of a new replica on this node. `u` may be NULL. */
enum room_claim claim_of(const struct usage *u, const struct metadata *m, const struct metadata_partition *p,
                         const struct node_info *n);

#endif
