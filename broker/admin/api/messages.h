// SPDX-License-Identifier: Apache-2.0
/* GET mailboxes/NAME/messages: a page of messages, one whole message, or the matches of a search. It changes
 * nothing in the mailbox. */
#ifndef MAILROOM_ADMIN_MESSAGES_H
#define MAILROOM_ADMIN_MESSAGES_H

#include "admin/api/call.h"
#include "client/lib/proxy/proxy.h"

/* NULL: see *error. */
json_t *messages_get(const struct call *c, mr_error *error);
bool messages_is_search(const struct http_request *request);
/* NULL: not given. Returns false with *error, unless exactly one is given, and is not empty. */
bool messages_filter(const char *id, const char *key, mr_filter *out, mr_error *error);

/* "PARTITION-OFFSET-DUE", as the replies have it. */
bool messages_place_parse(const char *text, struct proxy_place *out);
/* The header "amqp-0-9-1". NULL: it is malformed, for any native client may write it; or it has more parts.
 */
json_t *messages_head_json(const mr_header *head);

#endif
