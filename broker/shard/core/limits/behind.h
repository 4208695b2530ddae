// SPDX-License-Identifier: Apache-2.0
/* Tells this node's controller which replicas have not caught up. It decides whether the node is ready. */
#ifndef MAILROOM_SHARD_BEHIND_H
#define MAILROOM_SHARD_BEHIND_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

struct partition_behind {
    usec_t due; /* it counts as behind from then on; 0: it has caught up */
    bool counts;
};

struct shard_behind {
    bool changed;
    uint64_t link; /* id of the link that has the latest list; 0: none was sent yet */
    usec_t next_at;
};

struct shard;
struct hosted_partition;

/* Call for a partition that has had an event. True: call it again soon, also without an event. */
bool behind_check(struct hosted_partition *h, usec_t now);
/* Sends the list if it has changed, or if the controller is new. */
void behind_send(struct shard *s, usec_t now);

#endif
