// SPDX-License-Identifier: Apache-2.0
/* Between dead_letters.c, which reads dying messages and proposes their intents, and lanes.c, which sends. */
#ifndef MAILROOM_MAILBOX_DEAD_LETTERS_H
#define MAILROOM_MAILBOX_DEAD_LETTERS_H

#include "mailbox/dispatcher.h"

/* dead_letters.c */
/* The messages of the plan. False: some of them have to be read first. */
bool dying_gather(struct dispatcher *d, const struct subscription *s, const struct entry_intent *plan,
                  struct dying_message *out);
void intent_propose(struct dispatcher *d, struct entry_intent plan);
/* Doubles the pause, and returns when it ends. There is a turn for dead letters then. */
usec_t dead_letters_pause(struct dispatcher *d, usec_t *pause);
void dead_letters_wake(struct dispatcher *d, usec_t at);

/* lanes.c */
void lanes_propose(struct dispatcher *d); /* the entries that end intents */
void lanes_send(struct dispatcher *d);
void lanes_retry(struct dispatcher *d); /* without waiting for the end of their pauses */
void lanes_free(struct dispatcher *d);

#endif
