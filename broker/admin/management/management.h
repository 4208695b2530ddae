// SPDX-License-Identifier: Apache-2.0
/*
 * /api/: the part of RabbitMQ's management API that tools use. docs/reference/management-api.md lists the
 * routes. A request waits for the cluster, on any thread but the loop's.
 *
 * Invariants:
 * - Requests share only the statistics of mirror.h, which each use brings up to date. No reply is cached.
 * - A change needs a login, and runs on the connection of its user, so the gateway decides the rights.
 * - A change does not begin after its client has left.
 */
#ifndef MAILROOM_ADMIN_MANAGEMENT_H
#define MAILROOM_ADMIN_MANAGEMENT_H

#include <jansson.h>

#include "admin/collector/collector.h"
#include "admin/router/router.h"

/* client: the node's own, opened with `options`. logins NULL: nobody has to log in. The arguments and the
 * result last as long as the process. */
struct management *management_new(const struct config *config, mr_client *client,
                                  const mr_client_options *options, struct logins *logins,
                                  struct rates *rates);

/* Each kind has its own threads. */
enum management_work {
    MANAGEMENT_QUICK,
    MANAGEMENT_READS_ALL, /* the work grows with the number of queues, bindings or connections */
    MANAGEMENT_SLOW_CHANGE,
    MANAGEMENT_PUBLISH, /* may wait for room, */
    MANAGEMENT_GET,     /* which this one makes */
    MANAGEMENT_WORKS
};

enum management_work management_work_of(const struct http_request *request);
/* An upper estimate of the memory for building the reply. */
size_t management_reserve_of(const struct management *m, const struct http_request *request);
/* Gives the prefix of the path's virtual host. Returns false if the path names none. */
bool management_prefix_of(struct management_path *path, char prefix[ROUTE_PREFIX_BYTES]);
struct http_answer management_answer(struct management *m, struct http_request *request, mr_client *client);
/* The reply to a request that was not admitted. */
struct http_answer management_refusal(struct http_request *request, const mr_error *error);

/* ---- rules and forms that /api/v1/ shares ---- */

/* Whether an argument of this name asks for a dry run, even if the name is misspelt. */
bool safeguard_is_dry_run(const char *name);
/* Names a binding in a path: "KEY", "KEY~HASH", or "~" for no key and no arguments. The caller frees the
 * result. */
char *properties_key(const char *key, const char *hash);
/* The reverse; it alters `properties`. Returns the hash, or NULL if the key is not valid. */
const char *properties_key_read(char *properties, char key[ROUTE_NAME_BYTES]);
/* Marks the object if the name is not UTF-8, so that the dashboard can turn its escapes into bytes again. */
void note_escapes(json_t *object, const char *name);
/* The fields of the dashboard's forms for settings. */
json_t *setting_texts_table(void);
/* A mailbox's values for those fields. Returns NULL after an error. */
json_t *setting_texts_of_mailbox(mr_client *client, const char *name, mr_error *error);

struct settings_form {
    const char *name;  /* as it is typed for a creation; the stored one for an update */
    const char *vhost; /* of the typed names; NULL: they are stored ones */
    json_t *input;     /* has the texts in "settings" */
    bool dry_run;
};

/* These three act like `mailbox create`, `mailbox update` and `user create` or `user update`. They return the
 * reply, or NULL after an error. */
json_t *settings_form_create(mr_client *client, const struct settings_form *form, mr_error *error);
json_t *settings_form_update(mr_client *client, const struct settings_form *form, mr_error *error);
/* entry: "name", "tags" and perhaps "password", as in RabbitMQ's definitions. */
json_t *user_form_store(mr_client *client, json_t *entry, bool is_new, mr_error *error);

#endif
