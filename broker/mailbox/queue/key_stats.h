// SPDX-License-Identifier: Apache-2.0
/* The statistics of one key. The leader knows only its hash, so a message stands for the key. */
#ifndef MAILROOM_MAILBOX_KEY_STATS_H
#define MAILROOM_MAILBOX_KEY_STATS_H

#include <stdint.h>

struct key_queue_stats {
    uint64_t offset;       /* of a waiting message: usually the last */
    uint64_t waiting;      /* 0: there is no such key */
    uint32_t under_way;    /* messages that are delivered, or wait for a retry */
    int64_t stalled_since; /* log time since when all its places wait for retries; 0: they do not */
};

#endif
