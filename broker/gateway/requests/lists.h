// SPDX-License-Identifier: Apache-2.0
/*
 * Replies that grow with the number of mailboxes or bindings. They are written in steps, a few milliseconds
 * in each turn, and only as fast as their client reads. Users take turns.
 *
 * A list has those mailboxes that exist when it begins, that its user may see, and that still exist when
 * their piece is sent.
 */
#ifndef MAILROOM_GATEWAY_LISTS_H
#define MAILROOM_GATEWAY_LISTS_H

#include "gateway/requests/private.h"

enum list_step { LIST_GO_ON, LIST_PAUSE /* for a match of rights, or a slow client */, LIST_READY, LIST_END };

struct list_kind {
    /* First, for each mailbox of the map; may be NULL. */
    void (*look_at)(void *ctx, const struct map_mailbox *box, bool listed);
    /* Then, until it is LIST_READY, or LIST_END without a reply; may be NULL. until: by clock_now. */
    enum list_step (*prepare)(void *ctx, usec_t until);
    /* Adds these mailboxes to m, and sends it. */
    enum err (*send)(void *ctx, const struct session *s, Mr__Response *m, const struct map_mailbox **boxes,
                     size_t count);
    void (*end)(void *ctx); /* may be NULL */
    bool without_mailboxes; /* the reply is one call of `send` */
    /* Sets Response.incomplete if the list lacks a deleted mailbox, and a new one that is not temporary. */
    bool reports_gaps;
    /* Others are treated as if the map lacked them; may be NULL. */
    bool (*wants)(void *ctx, const struct map_mailbox *box);
    /* Returns the ids of the only mailboxes to visit, which the list frees, or NULL for all; may be NULL. */
    uint64_t *(*select)(void *ctx, size_t *count);
};

/* only: the name of the one mailbox to list, valid until the end; "": all. */
void lists_add(struct session *s, uint64_t request, usec_t deadline, const char *only,
               const struct list_kind *kind, void *ctx);
void lists_forget_session(const struct session *s);
/* Sessions of one user share their turns. Without logins, each session has its own. */
bool lists_same_party(const struct session *a, const struct session *b);

/* mailbox_list.c */
void mailbox_list_begin(struct session *s, uint64_t request, usec_t deadline, const Mr__MailboxesGet *what);
/* exchange_list.c */
void exchange_list_begin(struct session *s, uint64_t request, usec_t deadline, const Mr__ExchangeList *what);

#endif
