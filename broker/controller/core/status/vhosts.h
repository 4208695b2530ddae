// SPDX-License-Identifier: Apache-2.0
/* The requests about virtual hosts, and their records on the way to this node's gateways. */
#ifndef MAILROOM_CONTROLLER_VHOSTS_H
#define MAILROOM_CONTROLLER_VHOSTS_H

#include "controller/core/status/layer.h"

void on_vhost_list(struct controller_link *l, const Mr__Request *m);
/* The command for a request to create, update or delete a host. False: *detail is the reply, perhaps ERR_OK.
 */
bool vhosts_command_of(const Mr__Request *m, struct command *out, struct err_detail *detail);
/* Whether the host of this applied VHOST_DELETE is still being emptied. */
bool vhosts_still_deleting(const struct controller *c, const struct body *command);
/* Before the rest of the map. changes NULL: all records. */
void vhosts_send(struct controller_link *l, const struct metadata_changes *changes);

#endif
