// SPDX-License-Identifier: Apache-2.0
/*
 * Requests to the address /management, with which RabbitMQ's clients declare queues, exchanges and bindings.
 * They imitate HTTP: a method, a path and a body; then a status and a body.
 * docs/amqp-1.0.md lists them.
 */
#ifndef MAILROOM_AMQP_TOPOLOGY_H
#define MAILROOM_AMQP_TOPOLOGY_H

#include "amqp/v10/terminus.h"
#include "amqp/value.h"
#include "front/declare.h"

struct topology_request {
    struct declarer by; /* first; the caller sets the client, the user and the peer */
    /* from topology_read */
    bool (*run)(struct topology_request *r);
    char vhost[ROUTE_NAME_BYTES], prefix[ROUTE_PREFIX_BYTES];
    struct queue_request q;
    struct exchange_request x;
    char headers_hash[ROUTE_NAME_BYTES];
    struct amqp_value body;
    amqp_table_t arguments;
    amqp_pool_t pool;
    /* from the caller */
    bool owns; /* the queue is an exclusive one of this connection */
    /* from topology_run */
    int status;
    struct encoder result; /* one value */
    uint32_t listed;
};

/* Pure. `body` is one encoded value, or empty. An invalid request gets its error from topology_run. */
void topology_read(struct topology_request *r, const char *vhost, amqp_bytes_t method, amqp_bytes_t path,
                   amqp_bytes_t body);
/* Call it once the client is set. Does not wait. True: the request is done, and needs no topology_run. */
bool topology_prepare(struct topology_request *r);
/* Waits for the cluster. */
void topology_run(struct topology_request *r);
void topology_free(struct topology_request *r);

#endif
