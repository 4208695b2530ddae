// SPDX-License-Identifier: Apache-2.0
/*
 * Requests to the address /management, with which RabbitMQ's clients declare queues, exchanges and bindings.
 * They imitate HTTP: a method, a path and a body; then a status and a body. docs/amqp-1.0.md lists them.
 */
#ifndef MAILROOM_AMQP_TOPOLOGY_H
#define MAILROOM_AMQP_TOPOLOGY_H

#include "amqp/table.h"
#include "amqp/v10/terminus.h"
#include "client/include/mailroom.h"

struct topology_request {
    /* from topology_read */
    int (*run)(struct topology_request *r); /* returns MR_OK or the code of `error` */
    char vhost[ROUTE_NAME_BYTES], prefix[ROUTE_PREFIX_BYTES];
    char queue[ROUTE_NAME_BYTES], exchange[ROUTE_NAME_BYTES];      /* "": none */
    char target_exchange[ROUTE_NAME_BYTES], key[ROUTE_NAME_BYTES]; /* of a binding */
    char headers_hash[ROUTE_NAME_BYTES];
    struct amqp_value body;
    amqp_table_t arguments;
    amqp_pool_t pool;
    /* from the caller */
    mr_client *client;
    const char *user;
    bool owns; /* the queue is an exclusive one of this connection */
    /* from topology_run */
    int status;
    struct encoder result; /* one value */
    mr_error error;
    mr_temporary *created; /* a new exclusive queue; the caller closes it */
    bool deleted;          /* the queue */
};

/* Pure. `body` is one encoded value, or empty. An invalid request gets its error from topology_run. */
void topology_read(struct topology_request *r, const char *vhost, amqp_bytes_t method, amqp_bytes_t path,
                   amqp_bytes_t body);
/* Waits for the cluster. */
void topology_run(struct topology_request *r);
void topology_free(struct topology_request *r);

#endif
