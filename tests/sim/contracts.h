// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_SIM_CONTRACTS_H
#define MAILROOM_SIM_CONTRACTS_H

#include "sim.h"

/* Call at the end of a shard's turn, for each partition that had an event. */
void contracts_check_partition(const struct process *shard, const struct partition *partition);
/* Call after each turn of a controller. */
void contracts_check_controller(const struct process *controller);

#endif
