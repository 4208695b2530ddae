// SPDX-License-Identifier: Apache-2.0
/* Describes one dropped message, for an event or for `explain`. */
#ifndef MAILROOM_SHARD_DROP_SAMPLE_H
#define MAILROOM_SHARD_DROP_SAMPLE_H

#include "mailbox/queue/drops.h"

enum {
    DROP_SAMPLE_BYTES = 256,
    DROP_MAILBOX_SHOWN = 48 /* bytes of a mailbox's name in the text of an event; the subject has all */
};

/* `offset 7 in partition 0, id "order-17", last consumer "mailer" at 10.0.0.5:4711`, or "" without a sample.
 * Clients choose the texts, so these are quoted and escaped. Long ones are cut until the result fits into an
 * event about that mailbox. batch: of the message; NULL: its id is left out. */
void drop_sample_text(const char *mailbox, uint32_t partition, const struct drop_sample *sample,
                      const struct body *batch, char out[DROP_SAMPLE_BYTES]);

#endif
