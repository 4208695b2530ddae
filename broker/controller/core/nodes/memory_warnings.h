// SPDX-License-Identifier: Apache-2.0
/* The warnings about limits of memory at which publishers stop (cluster/liveness/memory_bounds.h). */
#ifndef MAILROOM_CONTROLLER_MEMORY_WARNINGS_H
#define MAILROOM_CONTROLLER_MEMORY_WARNINGS_H

#include "cluster/metadata/metadata.h"
#include "wire/frames.h"

struct controller;

/* Takes the report of a shard of this node. */
void memory_warnings_note(struct controller *c, const struct node_info *n, member_t shard,
                          const Mr__ShardLoad *m);
bool memory_warnings_any(struct controller *c, const struct node_info *n);
/* Appends while the status has fewer than `most` warnings. */
void memory_warnings_add(struct controller *c, const struct node_info *n, Mr__ClusterStatus *status,
                         size_t most);

#endif
