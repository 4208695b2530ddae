// SPDX-License-Identifier: Apache-2.0
/*
 * Request and reply, on top of publish/ and consume/. The public functions are in mailroom.h; these are for
 * client.c, and need the lock.
 *
 * Invariants:
 * - Each request ends exactly once: with its first reply, with an error, or at its deadline.
 * - A request is routed only while the client's mailbox for replies exists.
 */
#ifndef MAILROOM_CLIENT_REPLY_H
#define MAILROOM_CLIENT_REPLY_H

#include "client/lib/core/core.h"

void replies_take(mr_client *c, mr_consumer *k);       /* the consumer of the replies has messages */
void replies_ended(mr_client *c, const mr_error *why); /* that consumer has ended */
void replies_tick(mr_client *c, usec_t now);
void replies_fail_all(mr_client *c, int code, const char *text);
void replies_free(mr_client *c); /* without the lock */

#endif
