// SPDX-License-Identifier: Apache-2.0
/*
 * Decides whether a replica takes what its leader sends.
 *
 *   replica                            takes batches
 *   voter                              that are not committed yet: if they fit at all; see full_nodes.h
 *   voter that is current or needed    down to half of the reserve
 *   standby that is current            until the disk is full
 *   any other                          as a copy does (rlog/room.c)
 *
 * A replica that declines an append is offered a listed snapshot, which shows whether the whole copy fits.
 *
 * A learner's copy is *optional* (model/room.h) if the record says so, unless this shard is a *successor*:
 * the set has a member that this disk has never met. Then the node has come to take that member's place, and
 * holds nothing else whose publishers would need the room.
 *
 * The leader says how much memory a snapshot will take. That much counts as used while the snapshot arrives.
 *
 *   replica                            takes a snapshot
 *   learner with an optional copy      if that leaves working room
 *   other learner, standby             unless the backlog is full
 *   voter that is passed               within the backlog's limit; while it is full, only to free memory
 *   voter that is needed               within limits.memory
 *   other voter                        up to an eighth beyond the backlog's limit, like its equals
 */
#ifndef MAILROOM_SHARD_INTAKE_H
#define MAILROOM_SHARD_INTAKE_H

#include "cluster/liveness/usage.h"
#include "replica/replica.h"
#include "wire/frames.h"

struct hosted_partition;
struct shard;

struct partition_intake {
    bool optional_learners; /* as in the record */
    bool lacks_memory;      /* the last snapshot was declined for that reason */
    uint64_t offered_bytes; /* of memory, for the snapshot that is arriving */
};

struct shard_intake {
    struct predecessors predecessors; /* see intake_predecessors */
    bool may_lack_memory;             /* a partition has `lacks_memory`; load.c resets this */
};

void intake_record(struct hosted_partition *h, bool optional_learners); /* after h->record has changed */
/* The members whose place this shard takes, or has taken since its start. */
struct predecessors *intake_predecessors(struct shard *s);
bool intake_is_optional(const struct hosted_partition *h);
/* About the backlog memory that a new copy of this replica would take. */
uint64_t intake_copy_memory(const struct hosted_partition *h);
/* Adds to a chunk that is being sent what its receiver must know about memory. */
void intake_describe(const struct hosted_partition *h, Mr__Chunk *out);
/* After each pump. Returns the memory that an arriving snapshot will take; 0: none arrives. */
uint64_t intake_promised_memory(struct hosted_partition *h);
void intake_append(struct hosted_partition *h, struct replica_append *m);
void intake_chunk(struct hosted_partition *h, struct replica_chunk *m, const Mr__Chunk *described);
/* Whether this replica waits for disk space (rlog.wait) or for memory. */
bool intake_waits(const struct hosted_partition *h);
uint64_t intake_batch_bytes(const struct replica_append *m);

#endif
