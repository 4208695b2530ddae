// SPDX-License-Identifier: Apache-2.0
/* The time and memory for lists of all mailboxes or exchanges. Both needs grow with the cluster. Any thread.
 */
#ifndef MAILROOM_ADMIN_LIST_BUDGET_H
#define MAILROOM_ADMIN_LIST_BUDGET_H

#include <stdbool.h>

#include "client/include/mailroom.h"

/* Before the process has other threads. memory: limits.memory. */
void list_budget_start(uint64_t memory);
/* stats: of all mailboxes; NULL: a gateway that is there has not sent them in time. */
void list_budget_adapt(const mr_stats *stats);
/* The deadline of a request to the gateway for a whole list. */
int64_t list_budget_ms(void);
/* A longer one for all queues: their number may have grown since list_budget_adapt, and their leaders may be
 * slow. */
int64_t list_budget_queues_ms(void);
/* Waits, in the order of the calls, until there is memory for one more list. One list always fits. */
void list_budget_take(void);
void list_budget_return(void);
/* True: only one list fits, so no part of an earlier one should be kept. */
bool list_budget_is_tight(void);

#endif
