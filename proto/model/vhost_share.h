// SPDX-License-Identifier: Apache-2.0
/*
 * The share that a virtual host gets of something that all hosts use: a node's backlog memory,
 * its partitions, or the table of exchanges.
 *
 * A sixteenth is a reserve. Of the rest, a host gets four fifths of what the other hosts leave, so at most
 * three quarters of the whole. The reserve gives a small share to each host that comes late.
 */
#ifndef MAILROOM_MODEL_VHOST_SHARE_H
#define MAILROOM_MODEL_VHOST_SHARE_H

#include <stdint.h>

#include "base/minmax.h"

static inline uint64_t vhost_share_min(uint64_t capacity) {
    return capacity / 256;
}

static inline uint64_t vhost_share(uint64_t capacity, uint64_t used_by_others) {
    uint64_t shared = capacity - capacity / 16;
    uint64_t share = used_by_others < shared ? (shared - used_by_others) / 5 * 4 : 0;
    return MAX(share, vhost_share_min(capacity));
}

#endif
