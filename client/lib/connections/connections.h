// SPDX-License-Identifier: Apache-2.0
/*
 * Lists and closes the connections of the nodes. The admin and amqp processes get more details here than
 * mailroom.h offers. The installed library does not export these calls.
 *
 * Invariants:
 * - A listing runs on the caller's thread, and keeps no state in the client.
 * - A node is read page by page, and each page has a deadline.
 */
#ifndef MAILROOM_CLIENT_CONNECTIONS_H
#define MAILROOM_CLIENT_CONNECTIONS_H

#include "client/include/mailroom.h"
#include "wire/frames.h"

/* Each item of mr_connections is the start of this struct. Connection in client.proto explains the fields. */
struct listed_connection {
    mr_connection connection;
    usec_t counted_at;
    uint64_t published, published_bytes, delivered;
    const char *target;
    bool target_is_exchange;
};

/* Returns false to stop. A connection whose channels or consumers fill a page comes again with the next ones.
 */
typedef bool (*connection_visit)(void *ctx, const Mr__Connection *connection);

/* Visits the connections of one kind and node, on the caller's thread; `what` is moved from page to page. */
int connections_visit(mr_client *c, Mr__ConnectionsGet *what, connection_visit visit, void *ctx,
                      usec_t deadline, int64_t page_ms, mr_error *error);
/* Visits connections with a deadline only for each page. */
int proxy_connections(mr_client *client, Mr__ConnectionsGet *what, connection_visit visit, void *ctx,
                      int64_t page_ms, mr_error *error);
/* what->owner NULL: as an administrator. */
int proxy_connection_close(mr_client *client, Mr__ConnectionClose *what, int64_t timeout_ms, mr_error *error);

/* The id of an open consumer in statistics; empty: not known. Points into the consumer. */
ProtobufCBinaryData proxy_consumer_id(mr_consumer *consumer);

#endif
