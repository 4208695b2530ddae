// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_TESTS_MAILBOX_CONTRACT_H
#define MAILROOM_TESTS_MAILBOX_CONTRACT_H

#include "mailbox/mailbox.h"

/* Verifies the ledger, and a leader's dispatcher. `event` is the caller's count of events. A large state is
 * verified only for some values of it, which include 0, so that the mean cost of an event has a bound. */
void mailbox_contract_check(const struct mailbox *m, uint64_t event);

#endif
