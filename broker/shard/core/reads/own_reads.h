// SPDX-License-Identifier: Apache-2.0
/*
 * The batches that mailboxes read for work of their own: scheduled messages and dead letters. Each mailbox
 * bounds that work, but after a broadcast, thousands have it at the same moment. So they take turns.
 *
 * A partition that has its turn reads freely. The turn ends with the work, or after a second, because a
 * target may be stuck. Further turns begin while the work of all has room. Small reads overtake large ones.
 */
#ifndef MAILROOM_SHARD_OWN_READS_H
#define MAILROOM_SHARD_OWN_READS_H

#include "base/heap.h"
#include "base/units.h"

struct hosted_partition;
struct shard;

struct own_reader {        /* a partition that waits for its turn, or has it */
    struct heap_node node; /* first; in one of the heaps below */
    struct hosted_partition *partition;
    bool has_turn;
    size_t bytes;      /* its part of own_reads.bytes */
    uint64_t *indexes; /* to be read when the turn begins */
    size_t count, capacity;
};

struct own_reads {
    struct heap waiting;
    struct heap working; /* by the end of their turns */
    size_t bytes;
};

void own_reads_ask(struct hosted_partition *h, uint64_t index); /* for MAILBOX_READ */
void own_reads_count(struct hosted_partition *h);               /* after each pump */
void own_reads_turn(struct shard *s);                           /* after all pumps of a turn */
void own_reads_forget(struct hosted_partition *h);
void own_reads_free(struct own_reads *all);

#endif
