// SPDX-License-Identifier: Apache-2.0
/*
 * The memory and time that HTTP requests may take. Any thread.
 *
 * A charge is the memory of one request, from its first byte until its reply is sent. The charge counts in
 * the account of its virtual host or user (front/hosts.h).
 *
 * Invariants:
 * - A charge is in exactly one account, and changes its account only before the work begins.
 * - A small request always has room. A larger one must fit into its account, or have the account's turn.
 * - At most one request of an account has the turn in each direction. That request may go beyond the share:
 * it gets the node's spare memory, and at least enough for the largest message.
 * - Each list_budget_take is followed by one list_budget_return.
 */
#ifndef MAILROOM_ADMIN_BUDGET_H
#define MAILROOM_ADMIN_BUDGET_H

#include <stdbool.h>

#include "client/include/mailroom.h"

enum { CHARGE_SMALL_BYTES = 32768 };

struct charge;

/* The memory for the work on a request. */
struct need {
    size_t input; /* for its parsed body */
    /* An upper estimate for building its reply. Most replies take far less, so these bytes only keep further
     * work from beginning. */
    size_t reserve;
};

/* The charge starts in an account for all unknown senders. */
struct charge *charge_new(void);
void charge_free(struct charge *c);
/* These two move the charge to another account, before charge_begin. */
void charge_to_host(struct charge *c, const char *prefix);
void charge_to_user(struct charge *c, const char *user);

/* These three return false, and charge nothing, if there is no room. The sizes are totals. */
bool charge_body(struct charge *c, size_t bytes);
bool charge_begin(struct charge *c, struct need need);
bool charge_reply(struct charge *c, size_t bytes);

bool charge_may_begin(const struct charge *c, struct need need);
/* Returns whether the work has begun without room for its reserve. */
bool charge_overdraws(const struct charge *c);
/* The body and the work's memory are freed. Only a reply of this size remains. */
void charge_finish(struct charge *c, size_t reply_bytes);
/* Words the refusal of a request without room, and logs it. */
void charge_refusal(const struct charge *c, mr_error *error);

/* ---- the whole process ---- */

struct charges {
    size_t counted;
    size_t overshoot; /* of that, the bytes that may be beyond limits.memory */
    int64_t spare;
    bool has_requests;
};

struct charges charges_now(void);
/* Takes a measurement (supervisor/footprint.h) that began when `counted` bytes were charged. */
void charges_set_spare(size_t counted, int64_t spare, int64_t assured);

/* ---- lists of all mailboxes or exchanges, whose time and memory grow with the cluster ---- */

enum { LIST_BUDGET_LISTS_MAX = 8 }; /* that are built or kept at one time */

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
