// SPDX-License-Identifier: Apache-2.0
/*
 * The usage of each virtual host in the whole cluster: the sum of the latest report about each partition
 * (shard/core/limits/stored.h). A partition counts once while its leader moves, and still counts while it has
 * none. Every controller keeps these sums, so the limits hold without a leading one.
 */
#ifndef MAILROOM_CONTROLLER_STORED_H
#define MAILROOM_CONTROLLER_STORED_H

#include "cluster/metadata/metadata.h"

struct controller;
struct controller_link;

struct stored_sum {
    int64_t messages, bytes;
    int64_t aside_messages, aside_bytes; /* the part in asides that give way */
};

struct stored_sums {
    struct stored_partition *partitions; /* by id */
    struct stored_vhost *vhosts;         /* by prefix */
    struct stored_vhost *changed;        /* in this turn */
    /* After the start, publishers of limited hosts wait until the partitions of that time have reported. */
    uint64_t awaited_below; /* their ids; 0: the metadata have not caught up */
    size_t awaited;
    usec_t complete_at; /* without the rest, which may have no leader */
    bool complete;
    bool has_shares; /* metadata_shares_backlog, as the shards know it */
};

struct stored_sum stored_in_vhost(const struct controller *c, const char *prefix);

void on_stored(struct controller_link *l, const void *message, struct body *body);
void stored_sums_changed(struct controller *c, const struct metadata_changes *changes);
void stored_sums_turn(struct controller *c); /* informs this node's shards */
void stored_sums_free(struct stored_sums *all);

#endif
