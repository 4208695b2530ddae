// SPDX-License-Identifier: Apache-2.0
/* A mailbox that ends by itself (lifetime.c): the dispatcher's state, and the shard's calls. */
#ifndef MAILROOM_MAILBOX_LIFETIME_H
#define MAILROOM_MAILBOX_LIFETIME_H

#include "base/heap.h"
#include "mailbox/mailbox.h"

struct consumer;
struct dispatcher;

enum consumer_event { CONSUMER_LOST, CONSUMER_RETURNED, CONSUMER_CLOSED };
void lifetime_start(struct dispatcher *d);
void lifetime_consumer(struct dispatcher *d, const struct consumer *c, enum consumer_event event);
void lifetime_update(struct dispatcher *d);    /* after consumers have changed, and on its timer */
void lifetime_changed(struct dispatcher *d);   /* the settings `expires` and is_leftover */
void lifetime_committed(struct dispatcher *d); /* after an entry */
bool is_owner(const struct mailbox *m, const struct consumer_id *id);
enum err owner_attach(struct dispatcher *d, struct mailbox_place place);
void owner_detach(struct dispatcher *d, bool clean);

/* The metadata says that the mailbox has had a consumer. */
void mailbox_used(struct mailbox *m, usec_t now, struct mailbox_effects *fx);
void mailbox_owner_gone(struct mailbox *m, usec_t now, struct mailbox_effects *fx);
/* A poll for scheduled messages has reached this partition. Partition 0 began it at `since`, and the
 * partitions before this one need `wait` more time. */
void mailbox_polled(struct mailbox *m, usec_t since, usec_t wait, usec_t now, struct mailbox_effects *fx);
/* Restarts the time after which the unused mailbox expires. False: its lifetime has ended, or ends unless its
 * owner returns. */
bool mailbox_touch(struct mailbox *m, usec_t now);
/* A program has looked the mailbox up, or has declared it again. Partition 0 sets *renewed if the lingering
 * has just ended; the other partitions then have to be called with that number.
 * ERR_NOT_FOUND: as for mailbox_touch. ERR_BUSY: the metadata lack the end of the lingering; ask again. */
enum err mailbox_looked_up(struct mailbox *m, bool declares, uint64_t *renewed, usec_t now,
                           struct mailbox_effects *fx);
/* The number in the metadata (model/lingering.h). Precedes mailbox_used for the same record. */
void mailbox_lingering(struct mailbox *m, uint64_t number, usec_t now, struct mailbox_effects *fx);
/* The mailbox lingers, so that a new message would end with it. */
bool mailbox_is_unbound(const struct mailbox *m);

#endif
