// SPDX-License-Identifier: Apache-2.0
/*
 * Losses: the drops of a partition that nobody has asked for. Statistics show them until an hour has passed
 * without a further one.
 *
 * Only memory has them. The leader tells its followers (HOLDINGS), so that they outlast a change of the
 * leader. With durability none, it also tells how many messages it holds, within a tick of a change.
 * That is how the next leader knows what a failover has cost, and that the failover of an empty queue has
 * cost nothing. A leader that was told nothing, as after a crash of all replicas, reports a loss of unknown
 * size.
 */
#ifndef MAILROOM_SHARD_LOSSES_H
#define MAILROOM_SHARD_LOSSES_H

#include "shard/core/events/layer.h"

enum loss_kind {
    LOSS_EXHAUSTED, /* messages were dropped after their last attempt */
    LOSS_EMPTIED,   /* durability none: a leader has ended without saving its messages */
    LOSS_KINDS
};

/* Returns whether the loss has a sample already. */
bool losses_add(struct hosted_partition *h, enum loss_kind kind, uint64_t messages);
/* Replaces the sample of a recent loss. */
void losses_describe(struct hosted_partition *h, enum loss_kind kind, const char *sample);
/* The owner of this temporary mailbox gets lost messages made again, so an emptied mailbox is no loss. */
void losses_waive(struct hosted_partition *h);
/* Fills in the counters, and with `details` the losses, which the caller frees. Their samples belong to h. */
void losses_show(const struct hosted_partition *h, bool details, Mr__PartitionShow *show);

/* The replica has become the leader of this epoch, and does not serve yet. */
void losses_lead(struct hosted_partition *h, uint64_t epoch);
/* The replica stops leading, and its mailbox still has the messages. */
void losses_stop(struct hosted_partition *h);
/* A follower has replied to the leader. It may be new, or have been restarted. */
void losses_follower_replied(struct hosted_partition *h);
/* After each pump. */
void losses_turn(struct hosted_partition *h);
/* In each tick while the partition is active: tells the followers what has changed. */
void losses_tell(struct hosted_partition *h);
shard_handler_call on_holdings;

/* Forgets old losses. It is part of the periodic work, so it needs no timer. */
void losses_tick(struct shard *s);
void losses_free(struct hosted_partition *h);

#endif
