// SPDX-License-Identifier: Apache-2.0
/*
 * Shards ask each other for entries that they cannot read (rlog/holes.h). Any replica answers, whatever its
 * role, even a damaged one. An answer never waits for a repair, so two replicas cannot wait for each other.
 */
#ifndef MAILROOM_SHARD_HOLES_H
#define MAILROOM_SHARD_HOLES_H

#include "shard/core/replication/layer.h"

/* For struct rlogs. */
bool holes_ask(void *partition, member_t member, struct hole_name name);
void holes_hand_over(void *partition, member_t successor);

shard_handler_call on_entry_ask, on_entry_reply;

#endif
