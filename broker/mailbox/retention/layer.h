// SPDX-License-Identifier: Apache-2.0
/* Decides which messages go without a consumer: limits, expiry and purges. Merges the others. */
#ifndef MAILROOM_MAILBOX_RETENTION_LAYER_H
#define MAILROOM_MAILBOX_RETENTION_LAYER_H

#include "mailbox/queue/layer.h"
#include "mailbox/retention/expiry.h"
#include "mailbox/retention/merged_ttl.h"
#include "mailbox/retention/merging.h"
#include "mailbox/retention/purge.h"

/* ---- limits.c ---- */
/* Dead letters and scheduled messages would take more than twice max-bytes with such a batch. */
bool limits_much_waiting(const struct dispatcher *d, uint64_t bytes, uint8_t flags);
bool limits_by_queue(const struct mailbox_settings *s);
/* Returns ERR_FULL if the batch would push out an older message, now or when delayed and scheduled messages
 * are due. Messages that consumers hold count only if the limit counts them. ERR_BUSY: the bytes are not
 * known yet. */
enum err limits_fit_without_drops(const struct dispatcher *d, const struct proposal *batch);
struct amount limits_queue_amount(const struct queue *q);
struct amount limits_of_partition(const struct dispatcher *d); /* a member of 0: no limit */
struct amount limits_used(const struct dispatcher *d);         /* of these, also by batches in flight */
struct amount limits_scheduled(const struct dispatcher *d);    /* the part of that in the schedule */
/* The part of the ledger's bytes that max-bytes leaves out, in the fullest queue. 0: not known yet. */
uint64_t limits_uncounted_bytes(const struct dispatcher *d);
uint64_t limits_replayed(const struct dispatcher *d); /* the same for the messages of replays */
/* By how much `has` and the scheduled messages exceed the limits of these settings. */
struct amount limits_excess(const struct dispatcher *d, const struct mailbox_settings *s, struct amount has);
/* How many messages of the batch must go to free this amount. The result may be above their number. */
uint64_t limits_to_drop(const struct batches *all, const struct stored_batch *b, struct amount wanted);
void limits_trim_promoted(struct dispatcher *d); /* drop-oldest, for messages that have become due */
bool limits_publishers_wait(const struct dispatcher *d);
uint32_t limits_steps_to_dead_end(const struct dispatcher *d); /* 0: dead letters can leave */
bool limits_full(const struct dispatcher *d);                  /* no room for one more small message */
bool limits_too_large(const struct dispatcher *d, const struct batch_message *m); /* even for an empty one */
/* Whether a batch with these flags fits, if need be after the oldest messages are dropped. */
enum err limits_fit(const struct dispatcher *d, uint64_t messages, uint64_t bytes, uint8_t flags);
/* Whether more refused messages may wait as dead letters. ERR_BUSY: not yet. ERR_FULL: their way is blocked.
 */
enum err limits_fit_refused(const struct dispatcher *d, uint64_t bytes);
/* True: these dead letters fit only because the limit spares them the waiting ones, which cannot leave. */
bool limits_hold_back_letters(const struct dispatcher *d, uint64_t messages, uint64_t bytes);
void limits_make_room(struct dispatcher *d, uint64_t messages, uint64_t bytes); /* before it is proposed */
void limits_trim(struct queue *q);                                              /* after a dispatch */
void limits_arm(struct dispatcher *d);
void limits_changed(struct dispatcher *d); /* a SETTINGS entry is committed */
void limits_drop_committed(struct dispatcher *d, const struct proposal *p);
void on_retention(struct dispatcher *d);

/* ---- byte_count.c ---- */
void byte_count_recount(struct dispatcher *d);
bool byte_count_is_due(const struct dispatcher *d);
void byte_count_arm(struct dispatcher *d);
void byte_count_turn(struct dispatcher *d);
void byte_count_read(struct dispatcher *d, uint64_t index, const struct body *body);

#endif
