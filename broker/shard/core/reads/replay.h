// SPDX-License-Identifier: Apache-2.0
/*
 * Gives the readers of a shard (mailbox/consumers/readers.h) their batches, and the confirmation of their
 * leader.
 *
 * The disk gets only a few of their reads at a time, so that other reads never wait behind many. A batch then
 * stays in memory until a reader has passed it, so that small credit does not mean many reads. If memory is
 * short, the batches that were used longest ago are dropped.
 */
#ifndef MAILROOM_SHARD_REPLAY_H
#define MAILROOM_SHARD_REPLAY_H

#include "base/heap.h"
#include "mailbox/consumers/readers.h"

struct hosted_partition;
struct shard;

struct replay_list {
    struct replay_batch *first;
    size_t bytes;
};

struct shard_replay {
    struct heap queued; /* batches, by the time at which they should be read */
    struct replay_list reading, in_use, passed;
    struct hosted_partition *unconfirmed;
    uint64_t replies; /* shard_leases.replies when those were last woken */
};

struct partition_replay {
    struct replay_batch *batches;         /* hash */
    struct hosted_partition *prev, *next; /* in shard_replay.unconfirmed; prev NULL: not */
};

void replay_wake(struct shard *s);              /* before the pumps of a turn */
void replay_pump(struct hosted_partition *h);   /* after each pump */
void replay_turn(struct shard *s);              /* after all of them */
void replay_forget(struct hosted_partition *h); /* the partition no longer leads */

#endif
