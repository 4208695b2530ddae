// SPDX-License-Identifier: Apache-2.0
#include "shard/core/host/slow_disk.h"

#include <stdlib.h>

static int by_time(const void *a, const void *b) {
    const usec_t *x = a, *y = b;
    return (*x > *y) - (*x < *y);
}

/* An old sample counts as a quick sync. */
static usec_t median(const struct slow_disk *d, usec_t now) {
    usec_t syncs[SLOW_DISK_SAMPLES];
    for (size_t i = 0; i < SLOW_DISK_SAMPLES; i++)
        syncs[i] = now - d->samples[i].at < SLOW_DISK_FORGET_US ? d->samples[i].sync : 0;
    qsort(syncs, SLOW_DISK_SAMPLES, sizeof *syncs, by_time);
    return syncs[SLOW_DISK_SAMPLES / 2];
}

void slow_disk_look(struct slow_disk *d, struct sync_totals totals, usec_t now) {
    if (now - d->looked_at > SLOW_DISK_LOOK_US_MAX) /* the sync that the pause has held up may end only now */
        d->trusted_from = now + SLOW_DISK_SYNC_US;
    d->looked_at = now;
    if (totals.count > d->seen.count && now >= d->trusted_from) {
        d->samples[d->next].at = now;
        d->samples[d->next].sync = (totals.time - d->seen.time) / (usec_t)(totals.count - d->seen.count);
        d->next = (d->next + 1) % SLOW_DISK_SAMPLES;
    }
    d->seen = totals;
    usec_t sync = median(d, now);
    d->sync = sync >= SLOW_DISK_SYNC_US ? sync : 0;
}
