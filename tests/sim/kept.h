// SPDX-License-Identifier: Apache-2.0
/* Checks that replicas still have the promises and entries that they confirmed, and that new leaders respect
 * earlier deliveries. */
#ifndef MAILROOM_SIM_KEPT_H
#define MAILROOM_SIM_KEPT_H

#include "sim.h"

struct Mr__Attach;

/* The replica confirms: its promise of this epoch; stored entries; an installed snapshot. */
void kept_promised(struct process *p, uint64_t partition, uint64_t epoch);
void kept_stored(struct process *p, uint64_t partition, uint64_t last);
void kept_installed(struct process *p, uint64_t partition, uint64_t base_index);
/* Before a replica's effect is carried out: promises never fall, and damage lasts until it is repaired. */
void kept_effect(struct process *p, const struct partition *at, const struct replica_effect *e);
void kept_set_back(struct process *p);
void kept_started(struct process *p); /* a shard has opened its journal */
void kept_dropped(struct process *p, uint64_t partition);
void kept_truncated(struct process *p, uint64_t partition, uint64_t index);
void kept_repaired(struct process *p, uint64_t partition);         /* as it reports */
void kept_promise_restored(struct process *p, uint64_t partition); /* earlier promises no longer count */
void kept_install_started(struct process *p, uint64_t partition);
void kept_leader_active(struct process *p, uint64_t partition, uint64_t epoch);
/* An ATTACH was accepted: the reported messages of its consumer stay leased. */
void kept_attached(struct process *p, const struct Mr__Attach *attach);
void kept_delivery(struct process *p, uint64_t partition, int subscription, uint64_t offset, uint64_t epoch,
                   uint32_t number);
void kept_free(struct sim *s);

#endif
