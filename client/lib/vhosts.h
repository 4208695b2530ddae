// SPDX-License-Identifier: Apache-2.0
/* Calls about virtual hosts for the amqp and admin processes, like those of proxy.h. */
#ifndef MAILROOM_CLIENT_VHOSTS_H
#define MAILROOM_CLIENT_VHOSTS_H

#include "client/include/mailroom.h"

/* mr_vhosts from what the node knows, so it also answers without a majority. */
MR_API int proxy_vhosts_known(mr_client *client, const char *name, int64_t timeout_ms, const mr_vhost_list **list,
                              mr_error *error);

/* Before the first client is opened. `ended` is called for each client whose user may enter a host that was
 * deleted: on any thread, with that client locked. */
MR_API void proxy_watch_vhosts(void (*ended)(void *ctx, mr_client *client, const char *prefix), void *ctx);

void vhosts_ended(mr_client *client, const char *prefix); /* for session.c */

#endif
