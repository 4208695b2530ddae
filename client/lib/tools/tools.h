// SPDX-License-Identifier: Apache-2.0
/*
 * Jobs that combine requests, publishing and consuming: redrive, restore, recover, search and rewind. Also
 * the cached view of the cluster, with which these jobs and the command line predict what a mailbox can take.
 *
 * Invariants:
 * - Each job keeps its state in a struct of its own, and blocks the caller's thread.
 * - A redrive acks a dead letter only after the receipt for its copy.
 */
#ifndef MAILROOM_CLIENT_TOOLS_H
#define MAILROOM_CLIENT_TOOLS_H

#include <signal.h>

#include "client/lib/tools/capacity.h"
#include "client/lib/tools/recover.h"
#include "client/lib/tools/view.h"

/* As mr_mailbox_redrive_with, but ends after the step under way once *interrupted (may be NULL) is set. */
int internal_redrive(mr_client *client, const char *from, const mr_redrive_options *options,
                     const volatile sig_atomic_t *interrupted, int64_t timeout_ms, uint64_t *moved,
                     mr_error *error);

/* As mr_restore_open, for a caller that has the result of mr_mailbox_show. */
mr_restore *internal_restore_open(mr_client *client, const char *mailbox, const mr_mailbox_info *info,
                                  const uint8_t backup[MR_BACKUP_ID_BYTES], int64_t timeout_ms);
/* Sends the added messages. Returns the first error so far; mr_restore_close waits for the last receipt. */
int internal_restore_send(mr_restore *restore);

#endif
