// SPDX-License-Identifier: Apache-2.0
/* Shared by the files that declare, find, compare and delete queues. */
#ifndef MAILROOM_FRONT_DECLARE_PRIVATE_H
#define MAILROOM_FRONT_DECLARE_PRIVATE_H

#include "front/declare.h"

enum {
    RESOLVE_MS = 30000, /* it waits for the end of an exclusive queue whose owner is lost */
    COUNT_MS = 3000,
    NOTE_MS = 1000
};

/* Both fill *q, and return the gateway's answer, which the caller frees. NULL: an error. */
const mr_resolved *queue_lookup(struct declarer *d, struct queue_mailbox *q);
const mr_resolved *queue_lookup_to_own(struct declarer *d, struct queue_mailbox *q);
bool queue_count(struct declarer *d, struct queue_request *r);
/* Fails for a flag that RabbitMQ's quorum queues and streams cannot have. */
bool queue_flags_fit_type(struct declarer *d, const struct queue_request *r);
/* Fails if the declaration may not use the queue that it has found. */
bool queue_compare(struct declarer *d, const struct queue_request *r, const mr_resolved *found);
/* A queue may have been declared with a switch before that had an effect, so switches also change a queue
 * that exists. existing NULL: the queue is new. */
void queue_follow_switches(const struct declarer *d, const struct queue_request *r,
                           const mr_declared *existing);
/* The declaration asks for the deduplication of RabbitMQ's plugin, but these settings have no window. */
bool queue_lacks_window(const struct queue_request *r, const struct mailbox_settings *s);
void queue_warn_of_idle(const struct declarer *d, const struct queue_request *r, const char *argument,
                        const char *reason, const char *detail);

#endif
