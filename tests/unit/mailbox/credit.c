// SPDX-License-Identifier: Apache-2.0
#include "credit.h"

#include "mailbox/dispatcher.h"

void mailbox_credit(struct mailbox *m, const struct consumer_id *consumer, const char *subscription,
                    uint32_t more, usec_t now, struct mailbox_effects *fx) {
    mailbox_lend(m, consumer, subscription, more, MAILBOX_MESSAGE_BYTES_ANY, now, fx);
    if (m->dispatcher)
        dispatch_all(m->dispatcher);
}

enum err mailbox_attach(struct mailbox *m, const struct consumer_id *consumer, struct mailbox_place place,
                        const char *subscription, const char *client, uint32_t credit, usec_t now,
                        struct mailbox_effects *fx) {
    struct consumer_role role = {0};
    enum err err = mailbox_attach_as(m, consumer, place, subscription, client, &role, now, fx);
    if (err == ERR_OK && credit)
        mailbox_credit(m, consumer, subscription, credit, now, fx);
    return err;
}
