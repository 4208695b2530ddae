// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps mailboxes from expiring during a restore: a thread uses them now and then, as a declaration does. No
 * setting changes, so a restore that is killed leaves nothing to undo.
 */
#ifndef MAILROOM_CLI_BACKUP_KEEPER_H
#define MAILROOM_CLI_BACKUP_KEEPER_H

#include "client/cli/cli.h"

struct keeper;

/* Takes `expiring`, which has each mailbox's `expires` in ms under its name. */
struct keeper *keeper_start(mr_client *client, json_t *expiring);
/* Uses each mailbox a last time, and frees the keeper. Returns those that are gone, as keys. */
json_t *keeper_end(struct keeper *k, mr_error *error);

#endif
