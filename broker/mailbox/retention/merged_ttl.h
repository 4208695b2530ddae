// SPDX-License-Identifier: Apache-2.0
/*
 * The mailbox's ttl in a backlog that was merged. The ledger knows only the first and the last time of such a
 * batch. That is enough, except for the edge: the one batch in which the ttl has ended for some messages, but
 * not for all. The leader reads the times of the edge, and a queue with messages in it delivers nothing
 * meanwhile.
 */
#ifndef MAILROOM_MAILBOX_MERGED_TTL_H
#define MAILROOM_MAILBOX_MERGED_TTL_H

#include "mailbox/leader/waits.h"
#include "mailbox/ledger/ledger.h"

struct dispatcher;

const struct stored_batch *merged_ttl_batch(const struct dispatcher *d,
                                            usec_t ttl); /* for this ttl; NULL: none */
const struct stored_batch *
merged_ttl_follow(struct dispatcher *d); /* returns the edge, and reads it if need be */
/* Calls merged_ttl_follow. WAIT_REMOVAL: the queue waits for the read. WAIT_READ: that has failed. */
enum wait_cause merged_ttl_wait(struct queue *q);
void merged_ttl_read(struct dispatcher *d, uint64_t index, const struct body *body);
size_t merged_ttl_memory(const struct dispatcher *d);
void merged_ttl_free(struct dispatcher *d);

#endif
