// SPDX-License-Identifier: Apache-2.0
/* The state of each message, and all that follows a change of that state: keys, credit and back-off. */
#ifndef MAILROOM_MAILBOX_QUEUE_LAYER_H
#define MAILROOM_MAILBOX_QUEUE_LAYER_H

#include "mailbox/leader/layer.h"
#include "mailbox/queue/health.h"
#include "mailbox/queue/isolation.h"
#include "mailbox/queue/retries.h"
#include "mailbox/queue/rotation.h"
#include "model/aside.h"

/* ---- asking.c ---- */
bool has_many_consumers(const struct queue *q);
void asking_begin(struct consumer *c);  /* it has attached */
void asking_end(struct consumer *c);    /* before it leaves its gateway, or becomes passive */
void asking_update(struct consumer *c); /* its credit, its room or its terms have changed */
void asking_reset(struct consumer *c);  /* credit was lent or returned, so it has to be asked again */
/* Asks for credit even if no message waits: a gateway that got kept credit back lends no more by itself. */
void asking_invite(struct consumer *c);
void asking_invite_refused(struct queue *q);
void asking_after_drain(struct consumer *c);
void asking_answered(const struct consumer *c); /* it has become eligible */
bool asking_lacks_answers(const struct queue *q);
void asking_give_up(struct queue *q);    /* on those answers */
void announce(const struct consumer *c); /* READY for the credit of this consumer */
void announce_all(struct queue *q);      /* READY for that of any consumer */
/* A consumer with a priority above this has room for messages, and its gateway is about to lend credit. */
bool credit_expected(struct queue *q, int64_t above);
void on_credit_timer(struct queue *q);

/* ---- attempts.c ---- */
enum failure_kind {
    FAILED_BY_NACK,
    FAILED_BY_REJECT,
    FAILED_BY_RELEASE, /* see health_released */
    FAILED_BY_TIMEOUT,
    FAILED_BY_CRASH,
    FAILED_BY_CLOSE /* an AMQP client has closed its channel */
};
/* r: messages in the same state. due: the log time of the next delivery, if the program has named one. */
void attempts_fail(struct queue *q, struct range r, enum failure_kind kind, int64_t due,
                   const struct reply_to *reply_to);
/* Before an ack of this lease. Where order is promised, the excused rejects of the consumer's prefetch stand
 * after all: the consumer works, and has overtaken those messages. */
void attempts_confirm_rejects(const struct lease *acked);

/* ---- consumer.c ---- */
struct consumer *consumer_find(const struct queue *q, const struct consumer_id *id);
struct consumer *consumer_at(struct dispatcher *d, const struct consumer_id *id, const char *subscription);
bool consumer_served(const struct consumer *c);
bool consumer_eligible(const struct consumer *c);
bool consumer_is_lost(const struct consumer *c);
void credit_back(struct consumer *c); /* returns all of it to its gateway */
/* Updates its position among the eligible consumers, after its credit or load has changed. */
void consumer_reorder(struct consumer *c);
void consumer_set_resting(struct consumer *c, bool rests);
bool queue_is_exclusive(const struct queue *q);
bool queue_is_in_partition_0(const struct queue *q);
struct mailbox_effect *credit_return(struct consumer *c);

/* ---- key_queue.c ---- */
void key_queue_push(struct key_queue *l, uint64_t first, uint64_t end); /* first: at least l->last */
/* Whether that push may take more memory, and beyond KEY_QUEUE_SMALL_BYTES. */
bool key_queue_grows_large(const struct key_queue *l, uint64_t first);
void key_queue_drop_below(struct key_queue *l, uint64_t offset);
void key_queue_free(struct key_queue *l); /* afterwards, the key's queue is empty and usable */

/* ---- key_table.c ---- */
/* key_table.c */
struct key *key_find(const struct key_table *t, uint32_t hash); /* NULL: there is none */
struct key *key_add(struct key_table *t, uint32_t hash);
void key_delete(struct key_table *t, struct key *k);
/* Prepares the processor's cache for the keys of the first KEY_PREFETCH_MAX hashes. */
void key_table_prefetch(const struct key_table *t, const uint32_t *hashes, uint64_t count);
void key_table_free(struct key_table *t);

/* ---- messages.c ---- */
enum message_state state_of(const struct range *r);
uint64_t ready_kind(uint32_t priority);                                             /* for ranges_find */
struct ready_level *level_of(const struct queue *q, const struct range *r);         /* of READY messages */
struct lease *delivery_lease(struct dispatcher *d, const struct mailbox_effect *e); /* NULL: it has ended */
struct lease *lease_of(const struct range *r);

static inline uint64_t replay_mark(const struct range *r) { /* REPLAY_NONE: the messages are live */
    return r->value.c;
}

static inline uint32_t replay_numbers_skipped(const struct range *r) {
    return replay_mark(r) > REPLAY_REWOUND ? (uint32_t)(replay_mark(r) - REPLAY_REWOUND) : 0;
}

/* A rewind's messages wait there, unless their place is by offset, as with keys. */
static inline uint32_t replay_level(const struct queue *q) {
    return q->dispatcher->ledger->settings.priorities + 1;
}

/* The next messages of [*at, end) in the same state; sets *at to their end. False: all others are settled. */
bool messages_next(const struct queue *q, uint64_t *at, uint64_t end, struct range *out);
/* The only way to change a state. r: messages in the same state. */
void messages_move(struct queue *q, const struct range *r, enum message_state to, struct lease *lease);
/* Messages that are DELIVERED already keep their marks and their age. */
struct lease *messages_lease(struct consumer *c, const struct range *r, uint64_t epoch, uint32_t number,
                             struct lease_marks marks);
/* The note about the first of these messages, or NULL. Shortens the range to the messages with that result.
 */
const struct range *note_at(const struct ranges *notes, struct range *r);
void messages_delay(struct queue *q, const struct range *r, uint64_t epoch, int64_t due);
/* An earlier leader may have delivered them. */
bool maybe_delivered(const struct dispatcher *d, const struct range *r);
/* Proposes a RETURN entry; or dead letters, if that was the last attempt. */
void messages_requeue(struct queue *q, struct range r, enum return_kind kind, int64_t due,
                      const struct reply_to *reply_to);
/* They have expired or overflowed. */
void messages_drop(struct queue *q, const struct range *r, enum dead_letter_reason reason);
void lease_renew(struct lease *l, usec_t duration);
void lease_check_at(struct lease *l, usec_t at); /* of a consumer's lease: see on_lease_timer */
void leases_free(struct queue *q);               /* at the end of the queue; over several turns */
void lease_end(struct lease *l, enum return_kind kind);
void lease_time_out(struct lease *l); /* ends the lease, and reports that */
enum return_kind
return_after_silence(const struct consumer *c); /* the consumer is lost, or a lease has ended */
void on_delay_timer(struct queue *q);

/* ---- sums.c ---- */
uint64_t limits_counted_kinds(const struct dispatcher *d);
void limits_moved(struct queue *q, const struct range *r, enum message_state to);

/* ---- dying.c ---- */
/* Proposes dead letters; or drops the messages if there is no target for them. */
void dead_letters_start(struct queue *q, const struct range *r, enum dead_letter_reason reason,
                        const struct reply_to *reply_to);

/* No consumer has caused such a death. */
static inline bool unattended(enum dead_letter_reason reason) {
    return reason == DEAD_LETTER_EXPIRED || reason == DEAD_LETTER_OVERFLOW;
}

bool is_last_attempt(const struct queue *q, const struct returned *history);
/* Returns where a message goes that has died for this reason, if no target takes the message. */
enum aside_use aside_for(const struct dispatcher *d, enum dead_letter_reason reason);

/* ---- expiry_time.c ---- */
/* A stamp that tells whether the mailbox's ttl has ended for a message, and otherwise when to ask again.
 * Lowers *end to the first message for which the answer differs. */
int64_t merged_ttl_stamp(const struct dispatcher *d, const struct stored_batch *b, uint64_t offset,
                         uint64_t *end);
/* Whether the first of these messages of b has expired. Cuts r to those for which the same holds. */
bool expiry_reached(const struct queue *q, const struct stored_batch *b, struct range *r);
/* The log time at which a message expires; 0: never. */
int64_t expiry_time(const struct ledger *l, const struct stored_batch *b, uint64_t offset);
/* The same for the first message of r, but INT64_MAX for never. Cuts r to those that expire with it. */
int64_t expiry_of_run(const struct queue *q, struct range *r);
bool expiry_is_in_order(const struct dispatcher *d);
bool expiry_is_off(const struct dispatcher *d);
/* When a message with this stamp expires; *end as for batch_trait. *zero: and as soon as it was offered to
 * the consumers. A message's own ttl counts from the stamp of its batch, also after a merge. */
int64_t expiry_of_stamp(const struct ledger *l, const struct stored_batch *b, int64_t stamp, uint64_t offset,
                        uint64_t *end, bool *zero);
int64_t expiry_in(const struct queue *q, const struct stored_batch *b, uint64_t offset, uint64_t *end);

#endif
