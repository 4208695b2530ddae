// SPDX-License-Identifier: Apache-2.0
/* Reports damaged replicas and holes to controllers and operators, and gives up batches on their order. */
#ifndef MAILROOM_SHARD_HEALTH_H
#define MAILROOM_SHARD_HEALTH_H

#include "shard/core/replication/layer.h"

/* Call for a partition that has had an event. True: it has a fault, so it must stay in shard.active. */
bool health_check(struct hosted_partition *h);
/* Sets m->faults. The caller frees that list and the result. */
struct described_log *health_add_faults(struct shard *s, Mr__ShardLoad *m);
/* False: this replica does not lead, or knows no live batch that all running replicas have failed to read. */
bool health_unreadable(const struct hosted_partition *h, Mr__Unreadable *out);
/* Answers an InventoryAsk that names its partitions. */
void health_send_inventory(struct shard_link *l, const Mr__InventoryAsk *m);
void on_give_up(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body);

#endif
