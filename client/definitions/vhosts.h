// SPDX-License-Identifier: Apache-2.0
/*
 * Virtual hosts in a document: a mapping from their names. An entry changes only what it names.
 *
 * A host may have more than its limits allow, because a lower limit removes nothing. Its export must still be
 * readable, so limits are raised before all other changes, and the rest is set after them.
 */
#ifndef MAILROOM_DEFINITIONS_VHOSTS_H
#define MAILROOM_DEFINITIONS_VHOSTS_H

#include "client/definitions/apply.h"

/* Adds the key `vhosts`, unless there is only "/", as in a new cluster. */
void vhosts_export(mr_client *client, json_t *root, mr_error *error);
void vhosts_raise_limits(struct apply *a);
void vhosts_apply(struct apply *a);

/* rabbitmq_vhosts.c: the `vhosts` of the new document. vhost: for entries that name none. types: an empty
 * mapping, for the next function. */
json_t *rabbitmq_vhosts(struct apply *a, const char *vhost, json_t *types);
/* For a queue that names no type: its host's default in the file, or else in the cluster. */
const char *rabbitmq_default_type(struct apply *a, json_t *types, const char *vhost);
#define RABBITMQ_VHOST_LIMITS "vhost-limits" /* the parameters that it reads */

#endif
