// SPDX-License-Identifier: Apache-2.0
/*
 * Changes that concern all partitions, such as a lost link. A sweep passes them on, to some partitions in
 * each turn. A partition that has an event before the sweep reaches it gets the changes first, so it sees
 * everything in order.
 */
#ifndef MAILROOM_SHARD_SWEEP_H
#define MAILROOM_SHARD_SWEEP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hosted_partition;
struct shard;

/* Called for each open partition, which is then run. Leaders are also pumped. */
typedef void sweep_call(struct hosted_partition *h, uint64_t subject);

struct sweep {
    struct sweep_change {
        uint64_t number;
        sweep_call *call;
        uint64_t subject;
    } * changes; /* that some partition has not got, oldest first; each pair of call and subject once */
    size_t count, capacity;
    uint64_t latest;               /* number of the last change */
    uint64_t passing;              /* `latest` when the current pass began */
    struct hosted_partition *next; /* in that pass; NULL: no pass is under way */
};

void sweep_add(struct shard *s, sweep_call *call, uint64_t subject); /* call NULL: only pump the leaders */
void sweep_catch_up(struct hosted_partition *h);                     /* before each event */
void sweep_forget(const struct hosted_partition *h);                 /* before it leaves shard.partitions */
bool sweep_turn(struct shard *s);                                    /* true: it needs another turn */

#endif
