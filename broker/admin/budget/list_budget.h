// SPDX-License-Identifier: Apache-2.0
/* The time and memory for lists of all mailboxes or exchanges. Both needs grow with the cluster. Any thread.
 */
#ifndef MAILROOM_ADMIN_LIST_BUDGET_H
#define MAILROOM_ADMIN_LIST_BUDGET_H

#include <stdbool.h>

#include "admin/budget/charge.h"
#include "client/include/mailroom.h"

/* Before the process has other threads. */
void list_budget_start(void);
/* count: of all mailboxes. */
void list_budget_adapt(size_t count);
/* A gateway that is there has not sent the statistics in time. */
void list_budget_extend(void);
void list_budget_count_bindings(const mr_vhost_list *all);
/* The deadline of a request to the gateway for a whole list. */
int64_t list_budget_ms(void);
/* A longer one for all queues: their number may have grown since list_budget_adapt, and their leaders may be
 * slow. */
int64_t list_budget_queues_ms(void);
/* The memory for building one list. */
size_t list_budget_bytes(void);
/* Lists without room in their accounts are built one at a time, in the order of the calls. */
void list_budget_take(const struct charge *c);
void list_budget_return(const struct charge *c);
/* True: memory is short, so no part of an earlier list should be kept. */
bool list_budget_is_tight(void);

#endif
