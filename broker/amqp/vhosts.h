// SPDX-License-Identifier: Apache-2.0
/* Closes the connections of a virtual host when it is deleted. */
#ifndef MAILROOM_AMQP_VHOSTS_H
#define MAILROOM_AMQP_VHOSTS_H

#include "amqp/server.h"

/* Before the first client is opened. */
void vhosts_watch(struct server *s);

#endif
