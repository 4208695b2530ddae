// SPDX-License-Identifier: Apache-2.0
/*
 * mr_mailbox_explain, which mailroom.h declares: adds nodes, consumers, readers and commands to the verdict
 * of a mailbox.
 *
 * Invariants:
 * - The module only reads. Its state lasts for one call.
 * - No advice destroys a message.
 */
#ifndef MAILROOM_CLIENT_DIAGNOSE_H
#define MAILROOM_CLIENT_DIAGNOSE_H

#include "client/lib/admin/admin.h"
#include "client/lib/session/session.h"
#include "client/lib/verdict/verdict.h"

#endif
