// SPDX-License-Identifier: Apache-2.0
/* The names that this process chooses for queues, and the queues that a connection owns. */
#ifndef MAILROOM_AMQP_MAILBOXES_H
#define MAILROOM_AMQP_MAILBOXES_H

#include "amqp/v091/channel.h"

void queue_random_name(const char *prefix, char out[CHANNEL_TEXT_BYTES]);
/* The same for a queue: only the channel's user can create it. */
void queue_generate_name(const struct channel *ch, const char *prefix, char out[CHANNEL_TEXT_BYTES]);

/* For the `owns` of a call's declarer. It sets call->owned. */
bool owned_queue_find(struct declarer *d, const struct queue_mailbox *q);
/* The exclusive queue that the request has created, for the caller to keep; NULL: none. */
struct owned_queue *owned_queue_take(struct queue_request *r);
/* On the call's thread: the queue that it has resolved was deleted. */
void owned_queue_forget(struct call *call);

/* On the loop: delete an owned queue in the background. NULL is allowed. */
void owned_queue_release(struct owned_queue *owned);
/* On the loop: delete those of the connection in a call. */
void owned_queues_delete(struct channels *a);

#endif
