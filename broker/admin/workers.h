// SPDX-License-Identifier: Apache-2.0
/*
 * The threads that answer both HTTP APIs, so that a slow kind of request does not hold up the others. Replies
 * of /api/v1/ are kept for a second for each identity, so many readers cost no more than one.
 */
#ifndef MAILROOM_ADMIN_WORKERS_H
#define MAILROOM_ADMIN_WORKERS_H

#include "admin/api/api.h"

/* NULL: see *detail. The process must then end, because some threads may run. */
struct workers *workers_start(struct api *api, struct err_detail *detail);
/* An http_async_handler for all paths below MANAGEMENT_PREFIX; ctx is the struct workers. */
void workers_handle(void *ctx, struct http_request *request);

#endif
