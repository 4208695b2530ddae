// SPDX-License-Identifier: Apache-2.0
/* What holds between two calls of mailbox.h. A breach fails a CHECK. Only tests call these functions. */
#ifndef MAILROOM_MAILBOX_VERIFY_H
#define MAILROOM_MAILBOX_VERIFY_H

#include "mailbox/ledger.h"

struct dispatcher;

void ledger_verify(const struct ledger *l);
void dispatcher_verify(const struct dispatcher *d); /* relies on a verified ledger */

#endif
