// SPDX-License-Identifier: Apache-2.0
/*
 * Decides whether a replica takes what its leader sends.
 *
 *   replica                            takes batches
 *   voter                              that are not committed yet: if they fit at all; see full_disks.h
 *   voter that is current or needed    down to half of the reserve
 *   standby that is current            until the disk is full
 *   any other                          as a copy does (rlog/room.c)
 *
 * A replica that declines an append is offered a listed snapshot, which shows whether the whole copy fits. A
 * leader of an earlier release has no such snapshots; it gets no reply, and tries again.
 */
#ifndef MAILROOM_SHARD_INTAKE_H
#define MAILROOM_SHARD_INTAKE_H

#include "replica/replica.h"

struct hosted_partition;
struct shard;

void intake_append(struct hosted_partition *h, struct replica_append *m);
void intake_chunk(struct hosted_partition *h, struct replica_chunk *m);
/* Whether this replica waits for disk space (rlog.wait) or for memory. */
bool intake_waits(const struct hosted_partition *h);
uint64_t intake_batch_bytes(const struct replica_append *m);
/* Whether snapshots on the link to this shard have lists. */
bool intake_lists(struct shard *s, member_t peer);

#endif
