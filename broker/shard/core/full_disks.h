// SPDX-License-Identifier: Apache-2.0
/*
 * What a leader does about full disks. A full node is no worse than a dead one, while a majority has clear
 * room: these replicas are up, undamaged, do not wait for room, and have twice their reserve free.
 *
 *   full disk of    with such a majority, from LEVEL_RESILIENCE on     otherwise
 *   a follower      it gets no further batch, and waits for room       publishes get DISK_FULL
 *   the leader      it hands over; publishes get BUSY until then       publishes get DISK_FULL
 *
 * Equal disks fill together, so none of them is left behind for the last few bytes. A follower that already
 * waits for room causes DISK_FULL only if the majority needs it.
 */
#ifndef MAILROOM_SHARD_FULL_DISKS_H
#define MAILROOM_SHARD_FULL_DISKS_H

#include "base/err.h"
#include "replica/replica.h"

struct hosted_partition;
struct peer;
struct shard;

bool full_disks_has_clear_room(const struct shard *s);
/* Whether a disk that would have to store the next batch is full, here or at another replica. */
bool peers_disk_full(const struct hosted_partition *h);
/* Whether nothing can commit until a follower has room. The leader need not be active. */
bool full_disks_stop_commits(const struct hosted_partition *h);
/* Call periodically for a leader that cannot commit. Gateways send no batch to a leader that is not active,
 * so they have to refuse publishes in its place. */
void full_disks_tell_gateways(struct hosted_partition *h);
/* Whether publishes get DISK_FULL, or will if a hand-over fails. */
bool full_disks_refuse(const struct hosted_partition *h);
/* Returns DISK_FULL, BUSY or OK for a client's batch of this size. May set *text. */
enum err full_disks_refusal(struct hosted_partition *h, size_t bytes, const char **text);
/* Call before an append is sent. True: do not send it, because the peer now waits for room. */
bool full_disks_pass(struct hosted_partition *h, const struct peer *p, const struct replica_append *m);
/* The peer's disk is no longer full. */
void full_disks_wake(struct shard *s, const struct peer *p);
/* Call periodically: asks the controller to move the leaders of a full shard. */
void full_disks_hand_over(struct shard *s);

#endif
