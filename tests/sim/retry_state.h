// SPDX-License-Identifier: Apache-2.0
/* A look into a leader, for retries.c. The dispatcher's types and those of the simulated clients share names.
 */
#ifndef MAILROOM_SIM_RETRY_STATE_H
#define MAILROOM_SIM_RETRY_STATE_H

#include "mailbox/mailbox.h"

struct retry_state {
    uint32_t next_delivery, attempts;
    bool backs_off, is_isolated;
};

/* False: the mailbox does not lead this epoch, or the message has ended or is changing its state. */
bool retry_state_read(struct mailbox *m, uint64_t epoch, const char *subscription, uint64_t offset,
                      struct retry_state *out);

#endif
