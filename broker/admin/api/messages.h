// SPDX-License-Identifier: Apache-2.0
/* GET mailboxes/NAME/messages: a page of messages, or one whole message. It changes nothing in the mailbox.
 */
#ifndef MAILROOM_ADMIN_MESSAGES_H
#define MAILROOM_ADMIN_MESSAGES_H

#include "admin/api/call.h"
#include "client/lib/proxy/proxy.h"

/* NULL: see *error. */
json_t *messages_get(const struct call *c, mr_error *error);

/* "PARTITION-OFFSET-DUE", as the replies have it. */
bool messages_place_parse(const char *text, struct proxy_place *out);
/* The header "amqp-0-9-1". NULL: it is malformed, for any native client may write it; or it has more parts.
 */
json_t *messages_head_json(const mr_header *head);

#endif
