// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_TEST_CREDIT_H
#define MAILROOM_TEST_CREDIT_H

#include "mailbox/mailbox.h"

/* Like mailbox_lend, but dispatches at once. */
void mailbox_credit(struct mailbox *m, const struct consumer_id *consumer, const char *subscription,
                    uint32_t more, usec_t now, struct mailbox_effects *fx);
/* Attaches a consumer without a role, and lends it credit. */
enum err mailbox_attach(struct mailbox *m, const struct consumer_id *consumer, struct mailbox_place place,
                        const char *subscription, const char *client, uint32_t credit, usec_t now,
                        struct mailbox_effects *fx);

#endif
