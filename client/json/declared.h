// SPDX-License-Identifier: Apache-2.0
/*
 * Queues and exchanges by the names and virtual hosts that their clients declared (model/queue_names.h), for
 * the command line and the HTTP API. Such names may have any bytes.
 */
#ifndef MAILROOM_JSON_DECLARED_H
#define MAILROOM_JSON_DECLARED_H

#include <jansson.h>

#include "client/include/mailroom.h"
#include "model/queue_names.h"

/* ---- finding what a user has typed ---- */

/* Also takes the shortened name of a virtual host, which may be the only one that the cluster knows. */
void declared_prefix(const char *vhost, char out[ROUTE_PREFIX_BYTES]);
/* vhost NULL: none was given. Then a valid name is a stored one, and any other was declared in "/". */
bool declared_is_stored(const char *vhost, const char *typed);
/* typed has 1 to 255 bytes. */
void declared_find_exchange(const char *vhost, const char *typed, char out[NAME_BYTES_MAX + 1]);

struct found_mailbox {
    char name[NAME_BYTES_MAX + 1];
    char declared[ROUTE_NAME_BYTES]; /* its setting declared_name; if it is missing, the one to create it with
                                      */
};

/* For a name that is not a stored one. Without may_be_missing: MR_ENOTFOUND. */
int declared_find_mailbox(mr_client *client, const char *vhost, const char *typed, bool may_be_missing,
                          int64_t timeout_ms, struct found_mailbox *out, mr_error *error);

/* ---- showing stored names ---- */

/* vhost NULL: any. */
bool declared_in_vhost(const char *vhost, const char *stored);
/* Sets "vhost" and "queue". Here and below, the queue "" is one whose name is not known: null in JSON. */
void json_set_queue(json_t *object, const char *mailbox, const char *queue);
json_t *json_name_or_null(const char *name); /* null for "" */
json_t *json_exchange_name(const char *stored);
json_t *json_vhost(const char *stored);

enum { DECLARED_NOTE_BYTES = 2 * ROUTE_NAME_BYTES + 48 };
/* " (queue 'a b' in virtual host 'shop')", not escaped; "" if the stored name says it all. */
const char *declared_note(const char *kind, const char *stored, const char *name,
                          char out[DECLARED_NOTE_BYTES]);
const char *declared_exchange_note(const char *stored, char out[DECLARED_NOTE_BYTES]);

/* The declared names of all mailboxes, fetched when the first one is needed. Start with {client, timeout}. */
struct declared_names {
    mr_client *client;
    int64_t timeout_ms;
    bool fetched;
    const mr_mailbox_list *list;
};

/* Asks only about a name that may have an escape. "": it has one, and the mailbox is gone or hidden from the
 * user, or the cluster did not reply. Escapes of queues cannot be reversed: "job_2024" is not "job 24". */
const char *declared_queue(struct declared_names *names, const char *mailbox);
void declared_names_free(struct declared_names *names);

#endif
