// SPDX-License-Identifier: Apache-2.0
/*
 * Request and reply, on top of publish/ and consume/. The public functions are in mailroom.h; these are for
 * client.c, and need the lock.
 *
 * Invariants:
 * - Each request ends exactly once: with its first reply, with an error, or at its deadline.
 * - A request is routed only while the mailbox for its reply exists.
 * - A request is sent again only if a failure may have taken its reply, and only after its first receipt.
 * - The copies that are kept for that take at most buffer_bytes, and their expected replies at most 16 MiB.
 */
#ifndef MAILROOM_CLIENT_REPLY_H
#define MAILROOM_CLIENT_REPLY_H

#include "client/lib/core/core.h"

/* These four are described in core/handlers.h. */
const char *request_reply_to(struct request *r, mr_error *error);
void replies_take(mr_client *c, mr_consumer *k);
void replies_lost(mr_client *c);
void replies_ended(mr_client *c, const mr_consumer *k, const mr_error *why);

void replies_tick(mr_client *c, usec_t now);
void replies_fail_all(mr_client *c, int code, const char *text);
void replies_free(mr_client *c); /* without the lock */

#endif
