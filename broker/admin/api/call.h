// SPDX-License-Identifier: Apache-2.0
/* A request to the JSON API while it is answered. */
#ifndef MAILROOM_ADMIN_CALL_H
#define MAILROOM_ADMIN_CALL_H

#include <jansson.h>

#include "admin/router/router.h"
#include "client/include/mailroom.h"

enum {
    API_CACHED_MS = 1000,        /* how long a reply is cached */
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

struct call {
    struct http_request *request;
    mr_client *client;
    const char *identity;               /* equal only for logins that get equal replies */
    int64_t since_ms;                   /* of the reply's data, if it is older than the request; else 0 */
    char name[2 * MR_ERROR_TEXT_BYTES]; /* the NAME in the path */
};

/* Fills in *error and returns NULL. */
json_t *call_invalid(mr_error *error, const char *what, const char *expected);
/* An argument as a number; 0 if it is invalid or out of range. */
uint32_t call_count(const struct call *c, const char *name, uint32_t standard, uint32_t most);
/* The stored name for the arguments `exchange` and `vhost`; "": they are invalid. False: there is no
 * `exchange`. */
bool call_exchange(const struct call *c, char out[MR_NAME_BYTES_MAX + 1]);

#endif
