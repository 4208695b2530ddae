// SPDX-License-Identifier: Apache-2.0
/* `mailbox recover` for the command line, and the comparison of copies behind it. */
#ifndef MAILROOM_CLIENT_RECOVER_H
#define MAILROOM_CLIENT_RECOVER_H

#include <stdbool.h>
#include <stdio.h>

#include "client/include/mailroom.h"

int internal_mailbox_recover(mr_client *client, const char *mailbox, const char *node, bool allow_worse,
                             int64_t timeout_ms, mr_error *error);
/* Prints the copies of the partitions that need a recovery, and what each of them lacks. */
int internal_mailbox_compare(mr_client *client, const char *mailbox, FILE *out, int64_t timeout_ms,
                             mr_error *error);

#endif
