// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_SIM_FEEDING_H
#define MAILROOM_SIM_FEEDING_H

#include "sim.h"

/* Call for each effect of a replica, of a partition or of the metadata group. */
void feeding_effect(struct process *p, uint64_t partition, const struct replica_effect *e);
void feeding_free(struct sim *s);

#endif
