// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps a redrive from losing messages. Some mailboxes confirm a message and lose it, or another one in its
 * place. Others pass it on to such a mailbox at once, as a dead letter. So each message reserves capacity in
 * every mailbox that the forecast says it will reach.
 *
 * The target's leader checks its own limit again, but it does not see the later mailboxes.
 */
#ifndef MAILROOM_LIB_REDRIVE_GUARD_H
#define MAILROOM_LIB_REDRIVE_GUARD_H

#include "client/lib/publish/publish.h"
#include "client/lib/tools/capacity.h"

/* The caller sets the first two fields, and zeroes the others. */
struct redrive_guard {
    struct cluster_view view;
    bool may_drop;
    bool is_current;          /* false: the next message needs a new look */
    usec_t kept_until;        /* a slow look stays current until then */
    bool guards_letters;      /* a dead letter was sent towards a mailbox that drops */
    usec_t consumers_until;   /* until then, the consumers of a full mailbox may free capacity */
    struct place *places;     /* a list of the mailboxes that were met since the last look */
    struct quantity expected; /* the dead letters that their contents will become at once */
};

/* Reserves by the last look. After MR_EFULL or MR_EUNSAFE, wait for all receipts and call the next function.
 */
int redrive_guard_reserve(struct redrive_guard *g, const char *mailbox, const struct outgoing *o,
                          mr_error *error);
/* Reserves by a new look. Also returns MR_OK if the publish will be refused, because that names the cause. */
int redrive_guard_look_and_reserve(struct redrive_guard *g, const char *mailbox, const struct outgoing *o,
                                   mr_error *error);
/* With no message in flight: takes a new look at all these targets at once, if one is due. */
void redrive_guard_look(struct redrive_guard *g, const char *const *mailboxes, size_t count);
/* Asks for a new look, because others may have used up the capacity, or changed the mailboxes. */
void redrive_guard_outdate(struct redrive_guard *g);
/* Waits until dead letters have arrived where they take capacity, so that the next redrive sees them. */
void redrive_guard_settle(struct redrive_guard *g);
void redrive_guard_free(struct redrive_guard *g);

#endif
