// SPDX-License-Identifier: Apache-2.0
/*
 * Jobs that combine requests, publishing and consuming: redrive, restore and recover. Also the cached view of
 * the cluster, with which these jobs and the command line predict what a mailbox can take.
 *
 * Invariants:
 * - Each job keeps its state in a struct of its own, and blocks the caller's thread.
 * - A redrive acks a dead letter only after the receipt for its copy.
 */
#ifndef MAILROOM_CLIENT_TOOLS_H
#define MAILROOM_CLIENT_TOOLS_H

#include "client/lib/tools/capacity.h"
#include "client/lib/tools/recover.h"
#include "client/lib/tools/view.h"

#endif
