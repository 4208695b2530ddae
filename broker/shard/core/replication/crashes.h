// SPDX-License-Identifier: Apache-2.0
/*
 * Replicas that have crashed this shard. The supervisor counts the crashes, and the shard reports them. The
 * controller decides whether the partition is to blame (cluster/control/control_crashes.c).
 *
 *   stopped       the replica has crashed this shard crashes_max times in a row. It is opened again after a
 *                 pause that doubles with each crash, unless all other replicas are down
 *   quarantined   the metadata has as many crashes. No shard opens the partition until an operator releases
 * it
 *
 * Each pause begins when the process starts. So however many replicas are stopped, their retries crash the
 * shard at most once in CRASHES_PAUSE_US, which is far from the supervisor's limit of restarts.
 */
#ifndef MAILROOM_SHARD_CRASHES_H
#define MAILROOM_SHARD_CRASHES_H

#include "base/units.h"
#include "wire/frames.h"

#define CRASHES_PAUSE_US (5 * USEC_S)
enum {
    CRASHES_DOUBLINGS_MAX = 6,
    CRASHES_NEEDED_DOUBLINGS_MAX = 2 /* while the partition has no majority without this replica */
};

struct hosted_partition;
struct shard;

struct partition_crashes {
    unsigned own;                         /* in a row, of this shard */
    bool unreported;                      /* the latest of them */
    bool closed;                          /* the replica is stopped or quarantined */
    bool shown;                           /* crashes_stopped, as the controllers were told */
    usec_t since;                         /* when the replica was closed or opened */
    uint32_t counted;                     /* in the metadata */
    uint64_t number;                      /* PartitionRecord.crash_number */
    struct hosted_partition *prev, *next; /* in shard.crashed, while `own` is not 0 */
};

/* The first record of a partition in this process, and each later version. Both may change `closed`. */
void crashes_open(struct hosted_partition *h, const Mr__PartitionRecord *m);
void crashes_follow(struct hosted_partition *h, const Mr__PartitionRecord *m);
/* Only to the leading controller, which counts each new crash once. */
void crashes_report(struct hosted_partition *h);
/* Asks for a new epoch if the record names a stopped replica as the leader. */
void crashes_decline_lead(struct hosted_partition *h);
void crashes_forget(struct hosted_partition *h); /* the shard no longer has the partition */
bool crashes_stopped(const struct hosted_partition *h);
bool crashes_quarantined(const struct hosted_partition *h);

#endif
