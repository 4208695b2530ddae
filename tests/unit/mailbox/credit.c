// SPDX-License-Identifier: Apache-2.0
#include "credit.h"

#include "mailbox/dispatcher.h"

void mailbox_credit(struct mailbox *m, const struct consumer_id *consumer, const char *subscription,
                    uint32_t more, usec_t now, struct mailbox_effects *fx) {
    mailbox_lend(m, consumer, subscription, more, MAILBOX_MESSAGE_BYTES_ANY, now, fx);
    if (m->dispatcher)
        dispatch_all(m->dispatcher);
}
