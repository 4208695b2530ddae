// SPDX-License-Identifier: Apache-2.0
/* Keeps track of the partitions that need a turn, and of their leases and clocks. */
#ifndef MAILROOM_SHARD_TURN_LAYER_H
#define MAILROOM_SHARD_TURN_LAYER_H

#include "shard/core/host/layer.h"

/* ---- touch.c; for the files of this folder ---- */
/* Call when an event for this partition begins. The partition is pumped at the end of the turn, and blamed
 * for a crash until the next event. */
void shard_touch(struct hosted_partition *h);
void shard_activate(struct hosted_partition *h); /* see shard.active */
void progress_watch(struct hosted_partition *h); /* after each pump */
void shard_long_step(void *host);                /* see long_step in struct shard_calls */
/* The partition is led here, and waits for a commit or for its lease. */
bool leader_has_work(const struct hosted_partition *h);

#endif
