// SPDX-License-Identifier: Apache-2.0
/*
 * A pin shows a backup the messages that were stored when the pin began, and those that arrived until it
 * was sealed, whatever is settled meanwhile. Only the leader's memory has it, so it ends with the leadership.
 * client/cli/backup/README.md explains why that gives a backup every job.
 */
#ifndef MAILROOM_MAILBOX_BACKUP_PIN_H
#define MAILROOM_MAILBOX_BACKUP_PIN_H

#include "mailbox/mailbox.h"

struct backup_pin;
struct stored_batch;

struct backup_pin_state {
    usec_t began;
    bool untouched; /* nothing had ever been settled when the pin began */
    bool sealed;
    bool gave_way;     /* to a shortage of memory, so it cannot be read */
    uint64_t messages; /* at most. Only backup_pin_seal can make it 0, which spares the backup the read */
};

struct backup_pin *backup_pin_begin(struct mailbox *m, uint64_t backup, usec_t now);
struct backup_pin *backup_pin_find(const struct mailbox *m, uint64_t backup); /* NULL: none */
void backup_pin_seal(struct backup_pin *h);                                   /* a repeat has no effect */
struct backup_pin_state backup_pin_state(const struct backup_pin *h);
void backup_pins_drop(struct mailbox *m, uint64_t backup); /* 0: of all backups */
void backup_pins_give_way(struct mailbox *m);
/* The mailbox is not temporary, and no message has got an offset yet. */
bool backup_pin_suits_new(const struct mailbox *m);

/* As mailbox_peek, mailbox_peek_scheduled and mailbox_settled_by, for a sealed pin. */
struct mailbox_peeked backup_pin_peek(const struct backup_pin *h, uint64_t from);
struct mailbox_peeked backup_pin_peek_scheduled(const struct backup_pin *h, uint64_t index, struct due *from,
                                                struct due until);
bool backup_pin_hides(const struct backup_pin *h, bool scheduled, uint64_t number); /* as mailbox_hides */
size_t backup_pin_settled_by(const struct backup_pin *h, uint64_t offset,
                             struct settler out[MAILBOX_SUBSCRIPTIONS_MAX]);

/* True: a checkpoint would let the journal delete batches that a pin may need. */
bool backup_pins_need_log(const struct mailbox *m);
/* The memory that would be free by now without the pins. */
size_t backup_pins_memory(const struct mailbox *m);

/* For ledger_changes.before_death. */
void backup_pins_keep(void *mailbox, const struct stored_batch *batch);

#endif
