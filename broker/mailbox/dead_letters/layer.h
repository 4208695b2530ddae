// SPDX-License-Identifier: Apache-2.0
/* Routes dead letters, and sends them to their targets. */
#ifndef MAILROOM_MAILBOX_DEAD_LETTERS_LAYER_H
#define MAILROOM_MAILBOX_DEAD_LETTERS_LAYER_H

#include "mailbox/publish/layer.h"

/* ---- dead_letters.c ---- */
void dead_letters_turn(struct dispatcher *d);
void dead_letters_retry(struct dispatcher *d); /* the settings have changed */
void dead_letters_read(struct dispatcher *d, uint64_t index, struct body *body);
void dead_letters_free(struct dispatcher *d);

/* ---- death_routes.c ---- */
struct dying_message {
    struct batch_message message;
    uint64_t offset;
    uint32_t attempts; /* that ended in a return */
    enum dead_letter_reason reason;
    bool set_aside; /* see failing.c */
};

/* False: the exchange does not exist, or the table is not known yet. */
bool death_targets(const struct dispatcher *d, const struct entry_intent *plan, const struct dying_message *m,
                   struct routes *out);
/* Whether the rule below STORED_REFUSALS leads to the target: one key, and the headers from before the death.
 */
bool death_reaches_without_history(const struct dispatcher *d, const struct entry_intent *plan,
                                   const struct dying_message *m, const char *target);
/* True: `other` is sure to have the targets that death_targets has found for `m`. */
bool death_goes_along(const struct mailbox *box, const struct entry_intent *plan,
                      const struct dying_message *m, const struct routes *targets,
                      const struct dying_message *other);

/* ---- deaths.c ---- */
void death_pack(const struct mailbox *box, const struct dead_letter *letter, const struct dying_message *m,
                struct batch_builder *out);

/* ---- target_queues.c ---- */
void dead_letter_forget(struct dispatcher *d, uint64_t intent);
size_t target_queues_memory(const struct dispatcher *d);

#endif
