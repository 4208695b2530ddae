// SPDX-License-Identifier: Apache-2.0
/*
 * /api/v1/: the cluster as JSON, as `mailroom --json` prints it.
 * docs/reference/json-api.md lists the routes.
 *
 * If the gateway does not reply, the response is {"error":{...}} with status 503 or 504,
 * never old data.
 *
 * If users log in, changes and requests about mailboxes, exchanges or connections are sent on their behalf.
 * All other data is for observers.
 */
#ifndef MAILROOM_ADMIN_API_H
#define MAILROOM_ADMIN_API_H

#include "admin/collector/collector.h"
#include "admin/management/management.h"

enum {
    API_CACHED_MAX = 32,         /* cached replies per thread */
    API_EXPLAINERS = 4,          /* threads */
    API_REDRIVERS = 6,           /* threads */
    API_MANAGERS = 6,            /* threads for admin/management/management.h, */
    API_LISTERS = 4,             /* and for those of its routes that read all queues or exchanges */
    API_CACHED_BYTES = 2 << 20,  /* of the cached replies of a thread */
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
    API_REDRIVE_BYTES = 24 << 20, /* one step of a redrive, as it is received and published */
    API_PEEK_BYTES = 16 << 20, /* for building the reply with 1 MiB of messages, if all bytes need escapes */
};

struct snapshot {
    char identity[sizeof(struct caller){0}.identity]; /* "": it has all mailboxes */
    const mr_stats *stats;                            /* NULL: none */
    int64_t at_ms;
};

struct api {
    mr_client *client;
    struct logins *logins; /* NULL: nobody has to log in */
    struct management management;
    struct collector collector;
    _Atomic int64_t changed_ms;               /* replies from before the last change are not used again */
    struct snapshot snapshots[API_SNAPSHOTS]; /* only for the thread of WORK_MAIN and WORK_LIST */
};

/* Where a request is answered: workers.c */
enum api_work { WORK_MAIN, WORK_LIST, WORK_ONE_MAILBOX, WORK_AT_ONCE, WORK_REDRIVE };

struct api_terms {
    enum user_action action; /* MAY_ASK: it runs on the user's connection; otherwise on the node's */
    enum api_work work;
};

/* server: the gateway's "host:port"; credentials: a file for clients, "" without TLS. logins: of the
 * users who send requests; NULL: nobody has to log in. NULL: see *detail. */
struct api *api_open(const struct config *config, const char *server, const char *credentials,
                     struct logins *logins, struct err_detail *detail);
struct api_terms api_terms_of(struct http_request *request);
/* See struct need. */
size_t api_reserve_of(struct http_request *request);
/* The reply's text, to be freed. *since_ms: the time of its data. */
char *api_answer(struct api *a, struct http_request *request, const struct caller *caller, unsigned *status,
                 int64_t *since_ms);
/* Whether data of that time may still be given out. */
bool api_is_current(const struct api *a, int64_t at_ms);
/* Returns when to call it again. */
int64_t api_drop_snapshots(struct api *a);

#endif
