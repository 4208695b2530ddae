// SPDX-License-Identifier: Apache-2.0
/*
 * The threads that answer both HTTP APIs, so that a slow kind of request does not hold up the others. Replies
 * of /api/v1/ are kept for a second for each identity, so many readers cost no more than one.
 */
#ifndef MAILROOM_ADMIN_WORKERS_H
#define MAILROOM_ADMIN_WORKERS_H

#include "admin/api/api.h"
#include "admin/management/management.h"

/* The threads' shared objects. All of these last as long as the process. */
struct services {
    const struct config *config;
    mr_client *client;     /* the node's own */
    struct logins *logins; /* NULL: nobody has to log in */
    struct collector *collector;
    struct management *management;
    struct api *api;
};

/* NULL: *detail says why. The process must then end, because some threads may run. */
struct workers *workers_start(const struct services *services, struct err_detail *detail);
/* An http_async_handler for all paths below MANAGEMENT_PREFIX; ctx is the struct workers. */
void workers_handle(void *ctx, struct http_request *request);

#endif
