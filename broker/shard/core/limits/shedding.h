// SPDX-License-Identifier: Apache-2.0
/*
 * Asides give way in a shortage that asides have caused. Whoever sees all asides of a shortage divides what
 * is missing among them (cluster/placement/allowance.h), and orders each to keep only so much:
 *
 *   shortage                     the order comes from
 *   a virtual host's limit       this node's controller (stored.h)
 *   a node's disk or memory      the shard of each replica (aside_room.h)
 *
 * The leader of an aside follows the orders of replicas only if too few others are left for a majority.
 * Otherwise the publishers can go on without the nodes that are full.
 */
#ifndef MAILROOM_SHARD_SHEDDING_H
#define MAILROOM_SHARD_SHEDDING_H

#include "cluster/placement/allowance.h"
#include "mailbox/mailbox.h"
#include "wire/frames.h"

struct hosted_partition;
struct shard;

struct aside_orders { /* owns its items, which are sorted by partition */
    Mr__AsideOrder **items;
    size_t count, capacity;
};

struct partition_shedding {
    struct hosted_partition *prev, *next; /* in shard_shedding.asides; prev NULL: not in that list */
    struct stored_amount amount;          /* of this replica */
    int64_t step_bytes;                   /* see mailbox_shed_step */
    usec_t over_since;                    /* the leader has had an order since then; 0: it has none */
    uint64_t unreported;                  /* letters that were shed, and are in no drop event yet */
    const char *why;                      /* of those letters */
};

struct shard_shedding {
    struct hosted_partition *asides; /* the replicas here that have letters, and may have to give way */
    int64_t bytes;                   /* their sum */
    usec_t look_at;
};

/* Whether the partition is an aside that drops its oldest letters rather than refuse new ones. */
bool shedding_gives_way(const struct hosted_partition *h);
/* After each pump, and when the partition is closed. */
void shedding_count(struct hosted_partition *h);
/* Call before budget_turn, which sends this shard's orders, and before the pumps. */
void shedding_turn(struct shard *s);

void aside_orders_add(struct aside_orders *list, const Mr__AsideOrder *order);
void aside_orders_replace(struct aside_orders *list, Mr__AsideOrder *const *orders, size_t count);
void aside_orders_clear(struct aside_orders *list);

#endif
