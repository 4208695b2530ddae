// SPDX-License-Identifier: Apache-2.0
/* The leader's own means: effects, replies, clocks, proposals, and the budget of a turn. */
#ifndef MAILROOM_MAILBOX_LEADER_LAYER_H
#define MAILROOM_MAILBOX_LEADER_LAYER_H

#include "mailbox/leader/service.h"
#include "mailbox/leader/state.h"

/* ---- clock.c ---- */
int64_t log_time(const struct dispatcher *d);
void clocks_propose(struct dispatcher *d); /* before each batch */
void clocks_turn(struct dispatcher *d);
bool clock_follow_wall(struct dispatcher *d, usec_t wall_offset); /* true: the skew has changed */
int64_t stamp_next(struct dispatcher *d); /* for an entry: never below the previous one */

/* ---- effects.c ---- */
struct mailbox_effect *effect_add(struct mailbox_effects *fx, enum mailbox_effect_type type);
void effect_lost(struct mailbox_effects *fx, uint64_t first, uint64_t end);
void effect_notice(struct dispatcher *d, enum mailbox_notice kind, uint64_t messages);

/* ---- proposals.c ---- */
/* Takes the body's reference; returns the proposal's number. Changes no queue. */
uint64_t propose(struct dispatcher *d, struct proposal p, struct body *body);
void propose_owed_settings(struct dispatcher *d);
struct proposal *proposal_at(const struct dispatcher *d, uint64_t number);
struct proposal *proposal_last(const struct dispatcher *d); /* NULL: none is in flight */
struct proposal proposal_pop(struct dispatcher *d, uint8_t type);
void proposals_abandon(struct dispatcher *d);
void wait_publish(struct dispatcher *d, struct publisher *p, struct mailbox_origin origin, uint64_t sequence);
/* Sends this result when the proposal of this list is committed. reply_to may be NULL. */
void wait_settle(struct dispatcher *d, struct waiter **list, const struct reply_to *reply_to,
                 enum settle_result result);
void waiters_answer(struct dispatcher *d, struct waiter *list, bool committed, const struct publisher *p);

/* ---- replies.c ---- */
void request_respond(const struct reply_to *reply_to, enum settle_result result);
void request_release(struct request *q, struct mailbox_effects *fx); /* SETTLED, if it has all results */
void receipt_duplicate(struct dispatcher *d, const struct publisher *p, struct mailbox_origin origin,
                       uint64_t sequence);
struct mailbox_effect *refuse(struct mailbox_effects *fx, const struct producer_id *id,
                              struct mailbox_origin origin, uint64_t sequence, enum err code, uint64_t last,
                              const char *text);
struct mailbox_effect *receipt_add(struct dispatcher *d, const struct producer_id *id,
                                   struct mailbox_origin origin, uint64_t sequence, uint64_t base,
                                   bool duplicate);

/* ---- turn.c ---- */
/* The dispatcher, prepared for a call at `now`; NULL: not the leader. */
struct dispatcher *dispatcher_at(const struct mailbox *m, usec_t now, struct mailbox_effects *fx);
/* Work that grows with the backlog adds to dispatcher.steps, about one for each run of messages. True: the
 * rest of such work waits for the next turn. */
bool turn_is_full(const struct dispatcher *d);
/* The end of as many of these offsets as one turn visits. */
uint64_t dispatcher_piece_end(const struct dispatcher *d, uint64_t first, uint64_t end);
void turn_propose_drops(struct dispatcher *d);
void turn_propose_all(struct dispatcher *d); /* also the settlements and returns */
void turn_propose(struct dispatcher *d, struct turn_list *t, uint8_t type);
/* Adds messages to an entry of this turn. */
void turn_add(struct turn_list *t, const struct queue *q, const struct range *r, uint8_t kind, int64_t due);

/* ---- lookups.c ---- */
struct queue *queue_find(const struct dispatcher *d, const char *subscription);
/* Messages may be held by consumers that have not reported them to this leader yet. */
bool recovering(const struct dispatcher *d);
bool dispatcher_knows_holders(const struct dispatcher *d); /* no message is MAYBE_DELIVERED, or will be */
bool purge_holds_back(const struct dispatcher *d, uint64_t subscription); /* its deliveries wait */

#endif
