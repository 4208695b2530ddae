// SPDX-License-Identifier: Apache-2.0
/* Reports connections that a process refuses, as events. Not for the client library, which has no log. */
#ifndef MAILROOM_WIRE_REFUSAL_H
#define MAILROOM_WIRE_REFUSAL_H

#include "wire/link.h"

/* The peer's address without its port, which differs for each connection: the subject of these events.
 * Returns out. */
const char *refusal_host(const struct link *link, char out[LINK_PEER_BYTES]);
/* For the end of an accepted link. Reports a peer that is not trusted, violated the protocol or did
 * not read, and then returns true. A peer that just disconnects is not reported. */
bool refusal_report(const struct link *link, const struct link_end *end);
/* The same for a link that another node has dialled. Also logs that it has fallen silent. */
void refusal_report_node(const struct link *link, const struct link_end *end);
/* For the end of a dialled link. Reports it if one side does not trust the other, or if the protocol
 * was violated before WELCOME. */
void refusal_report_dial(const char *url, const struct link_end *end, bool was_up);
/* The handler `failed` of a listener. */
void refusal_report_accept(void *ctx, const char *url, const char *why);

#endif
