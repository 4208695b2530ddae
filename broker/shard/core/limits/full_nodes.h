// SPDX-License-Identifier: Apache-2.0
/*
 * What a leader does about full disks and full memory. A full node is no worse than a dead one, while a
 * majority has clear room: these replicas are up, undamaged, not full, and do not wait for room. For a full
 * disk, they have twice their reserve free. For full memory, they have about a tenth of theirs free
 * (budget.c).
 *
 *   the full node is   with such a majority                             otherwise
 *   a follower         it gets no further batch, and waits for room     publishes get DISK_FULL or NO_MEMORY
 *   the leader         it hands over; publishes get BUSY until then     the same
 *
 * Equal nodes fill together, so none of them is left behind for the last few bytes. A follower that already
 * waits for room stops publishers only if the majority needs it.
 */
#ifndef MAILROOM_SHARD_FULL_NODES_H
#define MAILROOM_SHARD_FULL_NODES_H

#include "base/err.h"
#include "replica/replica.h"
#include "shard/core/limits/budget.h"

struct hosted_partition;
struct peer;
struct shard;

bool full_disks_has_clear_room(const struct shard *s);
/* Whether a disk that would have to store the next batch is full, here or at another replica. */
bool peers_disk_full(const struct hosted_partition *h);
/* Call periodically for a leader that cannot commit. Gateways send no batch to a leader that is not active,
 * so they have to refuse publishes in its place. */
void full_disks_tell_gateways(struct hosted_partition *h);
/* Whether publishes get DISK_FULL, or will if a hand-over fails. */
bool full_disks_refuse(const struct hosted_partition *h);
/* Whether a node with this report has no memory for the partition's next batch. */
bool full_nodes_lacks_memory(const struct hosted_partition *h, const struct resources *r);
bool full_nodes_majority_has_memory(const struct hosted_partition *h);
/* Sets memory_full and history_full for the followers that the leader cannot pass. */
struct resources full_nodes_in_the_way(const struct hosted_partition *h);
/* Whether this follower's memory does not concern the partition's publishers. */
bool full_nodes_ignores_memory(const struct hosted_partition *h, member_t member);
/* Returns DISK_FULL, BUSY or OK for a client's batch of this size. May set *text. After OK, memory may still
 * be full. */
enum err full_nodes_refusal(struct hosted_partition *h, size_t bytes, const char **text);
/* Call before an append is sent. True: do not send it, because the peer now waits for room. */
bool full_nodes_pass(struct hosted_partition *h, const struct peer *p, const struct replica_append *m);
/* The peer's disk or memory is no longer full. */
void full_nodes_wake(struct shard *s, const struct peer *p);
/* Call periodically: asks the controller to move the leaders of a full shard. */
void full_nodes_hand_over(struct shard *s);

#endif
