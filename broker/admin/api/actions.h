// SPDX-License-Identifier: Apache-2.0
/*
 * The changes that the HTTP API offers. Each runs on the connection of the logged-in user, so the gateway
 * checks the rights and logs the change.
 */
#ifndef MAILROOM_ADMIN_ACTIONS_H
#define MAILROOM_ADMIN_ACTIONS_H

#include "client/json/json.h"

/* name: from the path; action_store_user gets that of the login. input: the posted object. Returns the
 * reply, or NULL with *error. */
typedef json_t *action(mr_client *client, const char *name, json_t *input, mr_error *error);

/* json_unpack for an input. Unknown fields are refused, so that a misspelt limit is not ignored. */
bool action_unpack(json_t *input, mr_error *error, const char *format, ...);

/* actions.c: messages, deliveries and connections */
action action_publish, action_purge, action_redrive, action_origins, action_pause, action_resume,
    action_close, action_set_aside, action_dispatch, action_rewind;
/* definitions.c: mailboxes, exchanges, bindings and users */
action action_create_mailbox, action_update_mailbox, action_delete_mailbox, action_bind_mailbox,
    action_create_exchange, action_delete_exchange, action_bind_exchange, action_unbind, action_store_user;

#endif
