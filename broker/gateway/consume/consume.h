// SPDX-License-Identifier: Apache-2.0
/*
 * Attaches consumers to the leaders, lends their credit, and forwards deliveries and settlements.
 *
 * Invariants:
 * - Lent plus held messages never exceed a consumer's credit. Fetched messages do not count, nor do those
 *   with an ack on its way.
 * - Each consumer belongs to one session, and ends with that session at the latest.
 * - The consumers of a paused session lend no credit.
 * - A new leader learns what the consumers hold before it gets their settlements.
 */
#ifndef MAILROOM_GATEWAY_CONSUME_CONSUME_H
#define MAILROOM_GATEWAY_CONSUME_CONSUME_H

#include "gateway/session/session.h"

/* memory: for the deliveries that lent credit allows. */
void consume_init(struct gateway *g, size_t memory);
void consume_free(struct gateway *g);
/* The end of a turn: lends credit. */
void consume_turn(struct gateway *g);
enum tick_need consume_tick_need(const struct gateway *g);
/* Repeats each Attach and settlement that was refused or could not be sent. */
void consume_retry(struct gateway *g);
size_t consume_memory(const struct gateway *g);

/* ---- sessions ---- */
void consume_session_opened(struct session *s);
/* Removes the session's consumers, which did not unsubscribe. */
void consume_session_ended(struct session *s);
/* An operator closes the session, so leaders will be told that the end of its consumers was planned. */
void consume_plan_end(struct session *s);
bool consume_has_consumers(const struct session *s);
bool consume_lacks_leader(const struct session *s); /* for a partition of one of the session's consumers */
/* Adds the session's counts of consumers and deliveries. */
void consume_describe(const struct session *s, Mr__Connection *out);
void consume_pause(struct session *s, bool paused);
/* Ends consumers of mailboxes that the session may no longer consume. */
void consume_check_rights(struct session *s);
void on_subscribe(void *ctx, struct link *link, const void *header, struct body *body);
void on_unsubscribe(void *ctx, struct link *link, const void *header, struct body *body);
void on_credit(void *ctx, struct link *link, const void *header, struct body *body);
void on_settle(void *ctx, struct link *link, const void *header, struct body *body);

/* ---- shards and the map ---- */
void on_attach_reply(void *ctx, struct link *link, const void *header, struct body *body);
void on_detached(void *ctx, struct link *link, const void *header, struct body *body);
void on_active_consumer(void *ctx, struct link *link, const void *header, struct body *body);
void on_consumer_health(void *ctx, struct link *link, const void *header, struct body *body);
void on_ready(void *ctx, struct link *link, const void *header, struct body *body);
void on_credit_back(void *ctx, struct link *link, const void *header, struct body *body);
void on_shard_delivery(void *ctx, struct link *link, const void *header, struct body *body);
void on_shard_settle_reply(void *ctx, struct link *link, const void *header, struct body *body);
/* Attaches all consumers that are not attached, and sends the waiting settlements. */
void consume_leader_found(struct gateway *g, struct map_partition *p);
void consume_leader_lost(struct gateway *g, struct map_partition *p);
void consume_mailbox_removed(struct gateway *g, const struct map_mailbox *box);
/* Ends consumers whose subscription was deleted. */
void consume_check_subscriptions(struct gateway *g, const struct map_mailbox *box);

/* ---- the consumers that own temporary mailboxes ---- */
/* Turns a client's setting `owner` into the id that shards know, in place. */
void owner_hash(const struct session *s, char *hex);
/* The owner's id for shards; empty: the mailbox has no owner. */
ProtobufCBinaryData owner_id(const struct map_mailbox *box, uint8_t out[CONSUMER_ID_BYTES]);
/* False: the mailbox belongs to another connection. owner: the id that the client has sent. */
bool owner_lets_read(const struct session *s, const struct map_mailbox *box, ProtobufCBinaryData owner,
                     char text[ERR_DETAIL_BYTES]);
bool owner_lets_change(const struct session *s, const char *mailbox, char text[ERR_DETAIL_BYTES]);

#endif
