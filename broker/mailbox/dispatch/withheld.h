// SPDX-License-Identifier: Apache-2.0
/* Deliveries that the host cannot send, and the subscriptions that wait for a batch that cannot be read. */
#ifndef MAILROOM_MAILBOX_WITHHELD_H
#define MAILROOM_MAILBOX_WITHHELD_H

#include "mailbox/mailbox.h"

/* Takes back a DELIVER that was not sent. That uses no attempt. */
void mailbox_take_back(struct mailbox *m, const struct mailbox_effect *e, usec_t now,
                       struct mailbox_effects *fx);
/* The same for a DELIVER whose batch cannot be read, or one that follows such a DELIVER. The subscription
 * waits until mailbox_read brings the batch. */
void mailbox_withhold(struct mailbox *m, const struct mailbox_effect *e, usec_t now,
                      struct mailbox_effects *fx);

/* The messages of a live batch: those with offsets, or those that are still scheduled. All 0: it is not live.
 */
struct batch_contents {
    uint64_t first_offset, messages, scheduled;
};
struct batch_contents mailbox_batch_contents(const struct mailbox *m, uint64_t index);

/* ---- for the files of this folder ---- */

struct dispatcher;
struct queue;

bool withheld_waits(struct queue *q);
void withheld_read(struct dispatcher *d, uint64_t index, const struct body *body);

#endif
