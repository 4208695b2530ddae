// SPDX-License-Identifier: Apache-2.0
/* The caller's allowed actions. The dashboard offers only these; the gateway still decides each change. */
#ifndef MAILROOM_ADMIN_OWN_RIGHTS_H
#define MAILROOM_ADMIN_OWN_RIGHTS_H

#include "admin/api/call.h"

json_t *own_rights(const struct call *c, mr_error *error);
/* Adds `may_unbind` and `properties_key` to each binding in `exchanges`, which is the JSON of the list. */
void own_rights_on_bindings(mr_client *client, const mr_exchange_list *list, json_t *exchanges);

#endif
