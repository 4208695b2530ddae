// SPDX-License-Identifier: Apache-2.0
/*
 * The memory of one HTTP request, from its first byte until its reply is sent. It counts in the account of
 * its virtual host or user (front/hosts.h). Any thread.
 *
 * A small request always has room. A larger one must fit into its account, or have the account's turn: one
 * request in each direction may go beyond the share. That request gets the node's spare memory, and at least
 * enough for the largest message.
 */
#ifndef MAILROOM_ADMIN_CHARGE_H
#define MAILROOM_ADMIN_CHARGE_H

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

#endif
