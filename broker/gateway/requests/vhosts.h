// SPDX-License-Identifier: Apache-2.0
/* The gateway's copy of the records of virtual hosts, and their lists for clients. */
#ifndef MAILROOM_GATEWAY_VHOSTS_H
#define MAILROOM_GATEWAY_VHOSTS_H

#include "gateway/gateway_private.h"

/* Updates g->vhosts. The amqp processes learn of each deleted host, and close its connections. */
void vhosts_follow_map(struct gateway *g, const Mr__MapVhosts *m);
/* Passes on what the user may see of one page. True: send the request again, for the next page. */
bool vhosts_pass_page(const struct session *s, Mr__VhostList *request, const Mr__Response *page);

#endif
