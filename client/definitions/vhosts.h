// SPDX-License-Identifier: Apache-2.0
/*
 * Virtual hosts in a document: a mapping from their names. An entry changes only what it names.
 *
 * Limits are set before all other changes, so that they hold after a failure too. A host may have more than
 * its limits allow, because a lower limit removes nothing. Its export must still be readable, so such a limit
 * first leaves just enough room for the document, and is lowered afterwards.
 */
#ifndef MAILROOM_DEFINITIONS_VHOSTS_H
#define MAILROOM_DEFINITIONS_VHOSTS_H

#include "client/definitions/apply.h"
#include "model/vhosts.h"

/* Adds the key `vhosts`, unless there is only "/", as in a new cluster. */
void vhosts_export(mr_client *client, json_t *root, mr_error *error);
void vhosts_apply(struct apply *a);
/* Notes in the first pass what the document adds to the host of this mailbox or exchange. */
void vhosts_count(struct apply *a, const char *stored_name, enum vhost_limit limit, size_t added);
/* After the mailboxes and bindings. In the first pass, a host without room for them is an error. */
void vhosts_finish(struct apply *a);

/* rabbitmq_vhosts.c: the `vhosts` of the new document. vhost: for entries that name none. types: an empty
 * mapping, for the next function. */
json_t *rabbitmq_vhosts(struct apply *a, const char *vhost, json_t *types);
/* For a queue that names no type: its host's default in the file, or else in the cluster. */
const char *rabbitmq_default_type(struct apply *a, json_t *types, const char *vhost);
#define RABBITMQ_VHOST_LIMITS "vhost-limits" /* the parameters that it reads */

#endif
