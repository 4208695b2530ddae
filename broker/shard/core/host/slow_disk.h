// SPDX-License-Identifier: Apache-2.0
/*
 * Notices a disk that works, but takes long for its syncs. The figure is the median of the latest samples, so
 * a few slow syncs do not count. Nor does a sync during which the process did not run. This only informs
 * operators.
 *
 * Pure. It causes no sync, so an idle disk is never slow.
 */
#ifndef MAILROOM_SHARD_SLOW_DISK_H
#define MAILROOM_SHARD_SLOW_DISK_H

#include <stdint.h>

#include "base/units.h"

enum {
    SLOW_DISK_SYNC_US = 100000,
    SLOW_DISK_SAMPLES = 9,
    SLOW_DISK_FORGET_US = 30000000,
    SLOW_DISK_LOOK_US_MAX = 150000 /* a longer pause between two looks may be the process's own */
};

struct sync_totals {
    uint64_t count;
    usec_t time;
};

/* Zeroed: nothing is known. */
struct slow_disk {
    struct sync_totals seen;
    usec_t looked_at, trusted_from;
    struct {
        usec_t at, sync;
    } samples[SLOW_DISK_SAMPLES];
    unsigned next;
    usec_t sync; /* what a sync takes while the disk is slow; otherwise 0 */
};

/* Call it regularly while the journal writes, with the totals of all syncs so far. */
void slow_disk_look(struct slow_disk *d, struct sync_totals totals, usec_t now);

#endif
