// SPDX-License-Identifier: Apache-2.0
/*
 * A hold shows a backup the messages that were stored when the hold began, and those that arrived until it
 * was sealed, whatever is settled meanwhile. Only the leader's memory has it, so it ends with the leadership.
 * client/cli/backup/README.md explains why that gives a backup every job.
 */
#ifndef MAILROOM_MAILBOX_HOLD_H
#define MAILROOM_MAILBOX_HOLD_H

#include "mailbox/mailbox.h"

struct hold;
struct stored_batch;

struct hold_state {
    usec_t began;
    bool untouched; /* nothing had ever been settled when the hold began */
    bool sealed;
    bool gave_way;     /* to a shortage of memory, so it cannot be read */
    uint64_t messages; /* at most. Only hold_seal can make it 0, which spares the backup the read */
};

struct hold *hold_begin(struct mailbox *m, uint64_t backup, usec_t now);
struct hold *hold_find(const struct mailbox *m, uint64_t backup); /* NULL: none */
void hold_seal(struct hold *h);                                   /* a repeat has no effect */
struct hold_state hold_state(const struct hold *h);
void holds_drop(struct mailbox *m, uint64_t backup); /* 0: of all backups */
void holds_give_way(struct mailbox *m);
/* The mailbox is not temporary, and no message has got an offset yet. */
bool hold_suits_new(const struct mailbox *m);

/* As mailbox_peek, mailbox_peek_scheduled and mailbox_settled_by, for a sealed hold. */
struct mailbox_peeked hold_peek(const struct hold *h, uint64_t from);
struct mailbox_peeked hold_peek_scheduled(const struct hold *h, uint64_t index, struct due *from,
                                          struct due until);
bool hold_hides(const struct hold *h, bool scheduled, uint64_t number); /* as mailbox_hides */
size_t hold_settled_by(const struct hold *h, uint64_t offset, struct settler out[MAILBOX_SUBSCRIPTIONS_MAX]);

/* True: a checkpoint would let the journal delete batches that a hold may need. */
bool holds_need_log(const struct mailbox *m);
/* The memory that would be free by now without the holds. */
size_t holds_memory(const struct mailbox *m);

/* For ledger_changes.before_death. */
void holds_keep(void *mailbox, const struct stored_batch *batch);

#endif
