// SPDX-License-Identifier: Apache-2.0
/*
 * /api/v1/: the cluster as JSON, as `mailroom --json` prints it. docs/monitoring.md lists the routes.
 *
 * One thread handles the requests one after the other; it asks the node's own gateway. It caches each
 * reply for a second, so many readers cost no more than one. Explanations, messages and
 * changes have their own threads. If the gateway does not reply, the response is {"error":{...}} with status 503 or 504,
 * never old data.
 *
 * If users log in, changes and requests about mailboxes, exchanges or connections are sent on their behalf.
 * All other data is for observers.
 */
#ifndef MAILROOM_ADMIN_API_H
#define MAILROOM_ADMIN_API_H

#include "admin/http.h"
#include "front/access.h"
#include "front/logins.h"

enum {
    API_CACHED_MAX = 32,         /* cached replies per thread */
    API_EXPLAINERS = 4,          /* threads */
    API_MANAGERS = 6,            /* threads for admin/management.h, */
    API_LISTERS = 4,             /* and for those of its routes that read all queues or exchanges */
    API_UNSENT_SHARE = 16,       /* of limits.memory, for the replies of a lane that are being sent */
    API_CACHED_MS = 1000,        /* how long a reply is cached */
    API_SNAPSHOTS = 4,           /* cached statistics, of users who see different mailboxes */
    API_RATE_MS_MIN = 2000,      /* rates over a shorter time would jump */
    API_METRICS_MS = 15000,      /* the same for the metrics of mailboxes */
    API_COLLECT_PERCENT = 1,     /* at most this share of time is spent on collecting history and metrics, */
    API_COLLECT_MS_MAX = 12000,  /* but they are collected at least this often */
    API_CALL_MS = 2000,          /* deadline of a request to the gateway */
    API_MAILBOXES_DEFAULT = 200, /* `limit` of mailboxes */
    API_MAILBOXES_MAX = 10000,
    API_EVENTS_DEFAULT = 100,
    API_MESSAGES_DEFAULT = 10,
    API_MESSAGES_MAX = 100,
    API_MESSAGE_BYTES = 1024,
};

struct api;

/* server: the gateway's "host:port"; credentials: a file for clients, "" without TLS. logins: of the
 * users who send requests; NULL: nobody has to log in. NULL: no connection or no thread could be
 * created, see *detail; the process must then end. */
struct api *api_open(const struct config *config, const char *server, const char *credentials,
                     struct logins *logins, struct err_detail *detail);
/* An http_async_handler for all paths below API_PREFIX and MANAGEMENT_PREFIX; ctx is the struct api. */
void api_handle(void *ctx, struct http_request *request);
#define API_PREFIX "/api/v1/"
/* For a path below API_PREFIX. False: it needs the right to observe, which this user lacks. */
bool api_admits(struct http_request *request, mr_client *client);
/* Any thread: the latest metrics of the cluster's mailboxes (admin/mailbox_metrics.h), which are
 * collected every HISTORY_STEP_S. Nothing if the gateway has not replied for API_METRICS_MS. */
void api_metrics(struct api *a, struct text *out);

/* Median and 99th percentile over the last HISTORY_STEP_S, in seconds; NAN: no data. */
struct api_latencies {
    double receipt[2], delivery[2];
};
/* Any thread: for the history. */
void api_set_latencies(struct api *a, const struct api_latencies *l);

#endif
