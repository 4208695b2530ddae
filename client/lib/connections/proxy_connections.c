// SPDX-License-Identifier: Apache-2.0
#include "client/lib/connections/connections.h"
#include "client/lib/consume/consume.h"
#include "client/lib/session/session.h"

ProtobufCBinaryData proxy_consumer_id(mr_consumer *consumer) {
    return consumer_shown_id(consumer);
}

int proxy_connections(mr_client *client, Mr__ConnectionsGet *what, connection_visit visit, void *ctx,
                      int64_t page_ms, mr_error *error) {
    return connections_visit(client, what, visit, ctx, USEC_NEVER, page_ms, error);
}

int proxy_connection_close(mr_client *client, Mr__ConnectionClose *what, int64_t timeout_ms,
                           mr_error *error) {
    return call_run(client,
                    what->owner ? MR__REQUEST__WHAT_CONNECTION_CLOSE_OWN : MR__REQUEST__WHAT_CONNECTION_CLOSE,
                    what, timeout_ms, NULL, error);
}
