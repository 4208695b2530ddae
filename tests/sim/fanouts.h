// SPDX-License-Identifier: Apache-2.0
/* Seeds whose publishers send joined batches (base/shared.h), some of them to all partitions of a mailbox. */
#ifndef MAILROOM_SIM_FANOUTS_H
#define MAILROOM_SIM_FANOUTS_H

#include "proto/batch.h"
#include "sim.h"

void fanouts_force(void);
void fanouts_draw(struct sim *s);
/* Whether the next batch for a mailbox's first partition goes to the other ones too. */
bool fanouts_due(struct sim *s);
/* The body of a finished batch. Its copies pass the same *tail, which is NULL at first; the caller drops
 * that. */
struct body *fanouts_body(const struct sim *s, const struct batch_builder *batch, struct body **tail);

#endif
