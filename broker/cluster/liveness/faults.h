// SPDX-License-Identifier: Apache-2.0
/*
 * Replicas that are damaged, have holes, have crashed or still read their log, as their shards report them to
 * every controller. The last report of a shard that is down still counts. Pure; one thread.
 */
#ifndef MAILROOM_CLUSTER_FAULTS_H
#define MAILROOM_CLUSTER_FAULTS_H

#include "cluster/liveness/detector.h"
#include "cluster/liveness/usage.h"

/* See LogHealth and Unreadable in proto/. */
struct copy_fault {
    uint64_t partition;
    bool damaged, has_holes, holes_last, stands, stopped, reads;
    uint32_t crashes;
    uint64_t declined_epoch, messages, first_offset, last_offset, scheduled;
};

/* Takes ownership of `faults`, which is not NULL. True: the state of a replica has changed. */
bool faults_set(struct usage *u, member_t member, struct copy_fault *faults, size_t count);
/* All false for a replica without a fault. */
const struct copy_fault *fault_of(const struct usage *u, member_t member, uint64_t partition);
/* Whether the replica is no full copy. */
bool fault_lasts(const struct usage *u, member_t member, uint64_t partition);
/* Whether damage leaves too few running replicas for an election, or holes hold up the leader. */
bool faults_halt(const struct usage *u, const struct detector *d, const struct metadata_partition *p);
/* Whether the partition would have a majority, but for replicas that are stopped after crashes. */
bool faults_stop_majority(const struct usage *u, const struct detector *d,
                          const struct metadata_partition *p);
/* Whether a running member of the set has holes. */
bool faults_holes_in(const struct usage *u, const struct detector *d, uint64_t partition,
                     const struct replica_set *set);

#endif
