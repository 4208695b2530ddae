// SPDX-License-Identifier: Apache-2.0
/* Cuts the definitions of a backup down to what was asked for, and to what virtual hosts have room for. */
#ifndef MAILROOM_CLI_BACKUP_SCOPE_H
#define MAILROOM_CLI_BACKUP_SCOPE_H

#include "client/cli/cli.h"
#include "client/definitions/document.h"

/* Sets of mailboxes are objects with the stored names as keys. */

/* The stored name of a mailbox of the document; NULL: there is none. vhost may be NULL. */
const char *scope_find(struct document *d, const char *vhost, const char *typed);
/* Keeps these mailboxes, their bindings, and the exchanges of those. */
void scope_keep_mailboxes(struct document *d, json_t *only);
void scope_keep_host(struct document *d, const char *vhost);
/* Removes these mailboxes and their bindings. */
void scope_leave_out(struct document *d, json_t *mailboxes);

/* Warns of the document's policies for these mailboxes that the cluster lacks. If such a policy has a
 * dead-letter target, `untargeted` gets its name under the mailbox's. */
void scope_check_policies(const struct cli *cli, struct document *d, json_t *only, json_t *untargeted,
                          mr_error *error);

struct host_fit {
    json_t *filled;    /* mailboxes with messages, which get the room first */
    bool keeps_limits; /* a host that has mailboxes gets no lower limit */
    json_t *left_out;  /* gets a text for each such limit */
    json_t *crowded;   /* gets the mailboxes that max-queues has no room for */
};

void scope_fit_hosts(mr_client *client, struct document *d, const struct host_fit *fit, mr_error *error);

/* Warns of the users that had permissions in the host of --vhost. Call it before scope_keep_host. */
void scope_name_permissions(const struct cli *cli, struct document *d);

#endif
