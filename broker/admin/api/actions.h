// SPDX-License-Identifier: Apache-2.0
/*
 * The changes that the HTTP API offers. Each runs on the connection of the logged-in user, so the gateway
 * checks the rights and logs the change.
 */
#ifndef MAILROOM_ADMIN_ACTIONS_H
#define MAILROOM_ADMIN_ACTIONS_H

#include "client/json/json.h"

/* name: from the path. input: the posted object. Returns the reply, or NULL with *error. */
typedef json_t *action(mr_client *client, const char *name, json_t *input, mr_error *error);

action action_publish, action_purge, action_redrive, action_origins, action_pause, action_resume,
    action_close, action_set_aside, action_dispatch, action_rewind;

#endif
