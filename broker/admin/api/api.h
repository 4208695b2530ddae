// SPDX-License-Identifier: Apache-2.0
/*
 * /api/v1/: the cluster as JSON, as `mailroom --json` prints it.
 * docs/reference/json-api.md lists the routes.
 *
 * Invariants:
 * - If the gateway does not reply, the response is {"error":{...}} with status 503 or 504,
 *   never old data.
 * - Data from before the last change is not given out again.
 * - The reads of WORK_MAIN and WORK_LIST run on the collector's thread, because they take no lock.
 * - If users log in, changes and requests about mailboxes, exchanges or connections are sent on their behalf.
 *   All other data is for observers.
 */
#ifndef MAILROOM_ADMIN_API_H
#define MAILROOM_ADMIN_API_H

#include "admin/collector/collector.h"
#include "admin/router/router.h"

enum { API_SNAPSHOTS = 4 }; /* cached statistics, of users who see different mailboxes */

/* Where a request is answered: workers.c */
enum api_work {
    WORK_MAIN,
    WORK_LIST,
    WORK_ONE_MAILBOX,
    WORK_AT_ONCE,
    WORK_REDRIVE,
    WORK_SEARCH,
    WORK_DEFINITION
};

/* client: the node's own. logins NULL: nobody has to log in. The result lasts as long as the process. */
struct api *api_new(mr_client *client, struct logins *logins, struct collector *collector);
/* The right that the request needs. */
enum user_action api_action_of(struct http_request *request);
enum api_work api_work_of(struct http_request *request);
/* An upper estimate of the memory for building the reply. */
size_t api_reserve_of(struct http_request *request);
/* The reply's text, to be freed. *since_ms: the time of its data. */
char *api_answer(struct api *a, struct http_request *request, const struct caller *caller, unsigned *status,
                 int64_t *since_ms);
/* Call this after each change, through either API. */
void api_note_change(struct api *a);
/* Whether data of that time may still be given out. */
bool api_is_current(const struct api *a, int64_t at_ms);
/* Returns when to call it again. */
int64_t api_drop_snapshots(struct api *a);

#endif
