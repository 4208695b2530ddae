// SPDX-License-Identifier: Apache-2.0
/* A recovered cluster keeps the upper half of its id, so that a restore can recognise what has survived. */
#ifndef MAILROOM_BASE_LINEAGE_H
#define MAILROOM_BASE_LINEAGE_H

#include <stdbool.h>
#include <stdint.h>

/* Never the same id; like every cluster's id, an odd one. */
static inline uint64_t lineage_next(uint64_t cluster_id, uint32_t random) {
    return (cluster_id ^ (random | 2)) | 1;
}

static inline bool lineage_is_shared(uint64_t cluster_id, uint64_t other) {
    return (cluster_id ^ other) <= UINT32_MAX;
}

#endif
