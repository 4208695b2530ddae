// SPDX-License-Identifier: Apache-2.0
/*
 * The auto-delete exchanges that one connection has just declared, and has not bound yet.
 *
 * A client that has lost its node repeats its declarations: exchange, queue, binding. The exchange still
 * exists at first, because the client's old queue is bound to it. That queue ends before the new one is
 * created, and takes the exchange with it. So the first binding after a new temporary queue declares the
 * exchange again.
 *
 * Any thread. A list starts as NULL; `list` NULL: the client has no connection.
 */
#ifndef MAILROOM_FRONT_UNBOUND_H
#define MAILROOM_FRONT_UNBOUND_H

#include <stdbool.h>

#include "client/lib/admin/admin.h"

struct unbound;

void unbound_declared(struct unbound **list, const struct exchange_change *creation);
void unbound_queue_created(struct unbound **list);
/* True: the exchange was in the list before a queue was created, and has now been declared again. */
bool unbound_restore(struct unbound **list, mr_client *client, const char *exchange);
/* exchange NULL: all. */
void unbound_forget(struct unbound **list, const char *exchange);

#endif
