// SPDX-License-Identifier: Apache-2.0
/* Requests that change a partition's messages: purge, set-aside, removal, cancel and rewind. Each gets its
 * reply when the partition has applied its entries, because they can be lost before that. */
#ifndef MAILROOM_SHARD_PURGES_H
#define MAILROOM_SHARD_PURGES_H

#include "mailbox/requests/removal.h"
#include "mailbox/requests/rewind.h"
#include "shard/core/queries/layer.h"

struct purge {
    uint64_t request, partition;
    uint64_t epoch, index; /* the reply waits until this entry is applied */
    uint64_t purged;
    struct removed removed;
    struct rewound rewound; /* with wall time */
    Mr__SearchPlace rest;   /* valid if removed.is_partial */
};

void on_purge(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body);
/* Replies at once with an error. Otherwise the reply waits for the entries that the partition has proposed.
 */
void purges_finish(struct shard_link *l, struct hosted_partition *h, struct purge purge, enum err code);
void purges_reply(struct shard_link *l); /* to those that are applied */

#endif
