// SPDX-License-Identifier: Apache-2.0
/* Virtual hosts, for proxy.c and session.c. */
#ifndef MAILROOM_CLIENT_VHOSTS_H
#define MAILROOM_CLIENT_VHOSTS_H

#include "client/lib/client.h"

/* mr_vhosts, with either of the two requests for a list. */
int vhosts_get(mr_client *c, Mr__Request__WhatCase what_case, const char *name, int64_t timeout_ms,
               const mr_vhost_list **list, mr_error *error);

/* See proxy_watch_vhosts. */
void vhosts_set_watcher(void (*ended)(void *ctx, mr_client *client, const char *prefix), void *ctx);
void vhosts_ended(mr_client *client, const char *prefix);

#endif
