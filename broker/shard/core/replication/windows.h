// SPDX-License-Identifier: Apache-2.0
/*
 * Runs the window for copies (replica/window.h) on the link to each other shard. The pings are CLOCK
 * requests, which every release answers at once.
 */
#ifndef MAILROOM_SHARD_WINDOWS_H
#define MAILROOM_SHARD_WINDOWS_H

#include "replica/window.h"

struct hosted_partition;
struct shard;

/* Lets the replica of a partition that was just opened use the windows. */
void windows_attach(struct hosted_partition *h);
/* Before partitions are pumped: wakes those whose copies may go on. */
void windows_wake(struct shard *s);
/* After the turn's appends are sent: sends the pings. Returns when the copies need another turn, or
 * USEC_NEVER. */
usec_t windows_ping(struct shard *s);

#endif
