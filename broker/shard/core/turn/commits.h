// SPDX-License-Identifier: Apache-2.0
/* The active site's part in the rounds of a standby (copies.h): leaders say what they have committed. */
#ifndef MAILROOM_SHARD_COMMITS_H
#define MAILROOM_SHARD_COMMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replica/replica.h"

enum { COMMITS_PER_FRAME = 16384 };

struct partition_commits {
    member_t asker; /* it has the commit index, and must hear of the next event; 0: nobody */
    uint64_t behind_bytes;
};

/* The partitions that have had an event since the last reply on a link. */
struct link_commits {
    uint64_t *ids;
    size_t count, capacity;
};

struct body;
struct hosted_partition;
struct shard_link;

void commits_touch(struct hosted_partition *h); /* before an event, if there is an asker */
void commits_count(struct hosted_partition *h); /* after a pump */
void on_commits_ask(struct shard_link *l, struct hosted_partition *none, const void *message,
                    struct body *body);

#endif
