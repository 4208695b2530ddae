// SPDX-License-Identifier: Apache-2.0
/*
 * Tells a broken path from a dead shard. The failure detector knows only this node's paths, and the leading
 * controller's paths may break too. So each heartbeat lists the shards of its site that the sender misses. If
 * a live node of the site does not list a shard that this node misses, the gateway can send its clients
 * there.
 */
#ifndef MAILROOM_CONTROLLER_REACH_H
#define MAILROOM_CONTROLLER_REACH_H

#include "wire/frames.h"

struct controller;

void reach_add_missed(struct controller *c, Mr__Heartbeat *m);
/* Updates `reached_elsewhere` of all shards, and has the map sent after a change. */
void reach_tick(struct controller *c);
/* True if the heartbeat of any linked peer lists this member as missed. */
bool reach_is_missed(const struct controller *c, uint64_t shard);

#endif
