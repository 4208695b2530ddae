// SPDX-License-Identifier: Apache-2.0
/* The id by which a search or a cancel finds a message. Deduplication knows only the message's own id. */
#ifndef MAILROOM_MAILBOX_SEARCH_ID_H
#define MAILROOM_MAILBOX_SEARCH_ID_H

#include "proto/attributes.h"
#include "proto/batch_body.h"

/* The own id, or else AMQP's message_id, which both AMQP versions store as this header. Size 0: none. */
static inline struct batch_string search_id(const struct batch_message *m) {
    struct batch_attributes a;
    if (attributes_read(m->attributes, &a) && a.id.size)
        return a.id;
    return m->headers ? batch_header_value(m, "message-id") : (struct batch_string){0};
}

#endif
