// SPDX-License-Identifier: Apache-2.0
/* While connections use a client of the library, its turns run in this process's event loop. Otherwise each
 * message and each reply would have to wake another thread. */
#ifndef MAILROOM_AMQP_CLIENTS_H
#define MAILROOM_AMQP_CLIENTS_H

#include "amqp/server.h"

/* Both count the uses of a client. Release it before anybody closes it. */
void clients_use(struct server *s, mr_client *client);
void clients_release(struct server *s, mr_client *client);
/* The loop has ended: all clients go on with their own threads. */
void clients_return_all(struct server *s);
/* Calls proxy_probe_gateway for all clients. True if it returns true for any of them. */
bool clients_probe_gateways(struct server *s);

#endif
