// SPDX-License-Identifier: Apache-2.0
/* Consumers attach, settle and leave. A new leader recovers them, and a mailbox's lifetime follows them. */
#ifndef MAILROOM_MAILBOX_CONSUMERS_LAYER_H
#define MAILROOM_MAILBOX_CONSUMERS_LAYER_H

#include "mailbox/consumers/lifetime.h"
#include "mailbox/dead_letters/layer.h"

/* ---- consumers.c ---- */
void consumer_resume_active(struct consumer *c); /* exclusive: after its report of what it holds */
void consumer_free(struct consumer *c);
void consumers_await(struct queue *q); /* the holders: lost until they attach */
void consumer_detached(const struct consumer *c, enum err reason);
void consumer_step_down(struct consumer *c); /* exclusive: a standby takes over, if there is one */
void consumer_stalled(struct consumer *c);
void on_consumer_timer(struct consumer *c);
void on_lease_timer(struct queue *q); /* checks its first lease */
bool place_outdated(struct mailbox_place place, struct mailbox_place known);

/* ---- recovery.c ---- */
/* Does the next step. If recovery has ended, returns the MAYBE_DELIVERED messages. */
void recovery_check(struct dispatcher *d);
void recovery_begin_fill(struct queue *q); /* of q->unfilled. A short backlog is complete at once */
void recovery_fill(struct queue *q, uint64_t first, uint64_t end); /* these offsets are needed now */

#endif
