// SPDX-License-Identifier: Apache-2.0
/*
 * The mailboxes behind queues. Functions with a `call` run on its worker thread; if they return false, it has
 * the error.
 */
#ifndef MAILROOM_AMQP_MAILBOXES_H
#define MAILROOM_AMQP_MAILBOXES_H

#include "amqp/v091/channel.h"

/* Prefixes of the names that this process chooses. */
#define QUEUE_NAMED    "amq.gen."
#define QUEUE_REPLY_TO "amq.gen.reply-to."

struct queue_mailbox {
    char name[CHANNEL_TEXT_BYTES]; /* of the queue; queue_resolve sets the other fields */
    char mailbox[MR_NAME_BYTES_MAX + 1], subscription[MR_NAME_BYTES_MAX + 1]; /* "": the default one */
    bool exists;
    mr_settings settings;
    struct owned_queue *owned; /* NULL: this connection does not own it */
};

struct queue_counts {
    uint64_t ready, delayed, scheduled;
    uint32_t consumers;
    bool subscribed; /* a partition has the subscription */
    bool incomplete; /* a partition did not answer */
};

void queue_random_name(const char *prefix, char out[CHANNEL_TEXT_BYTES]);
/* The same for a queue: only the channel's user can create it. */
void queue_generate_name(const struct channel *ch, const char *prefix, char out[CHANNEL_TEXT_BYTES]);

bool queue_resolve(struct call *call, struct queue_mailbox *q);
/* Fails if it is the exclusive queue of another connection. */
bool queue_unlocked(struct call *call, const struct queue_mailbox *q);
/* Both; also fails if it does not exist. */
bool queue_open(struct call *call, struct queue_mailbox *q);
bool queue_count(struct call *call, const struct queue_mailbox *q, struct queue_counts *out);
/* Create the mailbox of a resolved queue. q->owned belongs to the caller. */
bool queue_create(struct call *call, struct queue_mailbox *q, const mr_settings *settings, bool exclusive);
/* The mailbox was deleted. */
void queue_forget(struct call *call, struct queue_mailbox *q);

/* On the loop: delete an owned queue in the background. NULL is allowed. */
void owned_queue_release(struct owned_queue *owned);
/* On the loop: delete those of the connection in a call. */
void owned_queues_delete(struct channels *a);

#endif
