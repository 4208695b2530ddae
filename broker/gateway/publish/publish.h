// SPDX-License-Identifier: Apache-2.0
/*
 * Takes batches from clients, and dead letters from shards, to the leaders. Brings the receipts back.
 *
 * Invariants:
 * - The publishes of one partition reach its leader in the order in which they arrived.
 * - Every receipt comes from a leader.
 * - A session gets all results of a turn in one frame. No result outlives its session.
 * - A batch is refused if it would exceed the gateway's publish_bytes, or its session's window_bytes.
 */
#ifndef MAILROOM_GATEWAY_PUBLISH_PUBLISH_H
#define MAILROOM_GATEWAY_PUBLISH_PUBLISH_H

#include "gateway/session/session.h"

void publish_init(struct gateway *g);
void publish_free(struct gateway *g);
/* The end of a turn: batches go to leaders, and results to sessions. */
void publish_turn(struct gateway *g);
void publish_send_results(struct gateway *g);
enum tick_need publish_tick_need(const struct gateway *g);
void publish_tick(struct gateway *g);
/* Tells some publishers the changed loads of their mailboxes. */
void lookups_tick(struct gateway *g);
/* The bytes that count against publish_bytes. */
size_t publish_buffered_bytes(const struct gateway *g);
size_t publish_memory(const struct gateway *g);

/* ---- sessions ---- */
void publish_session_opened(struct session *s);
void publish_session_ended(struct session *s);
bool publish_lacks_leader(const struct session *s); /* for one of the session's batches */
/* Adds what the session has published. `target` points into the map. */
void publish_describe(const struct session *s, Mr__Connection *out);
void on_lookup(void *ctx, struct link *link, const void *header, struct body *body);
void on_publish(void *ctx, struct link *link, const void *header, struct body *body);

/* ---- shards and the map ---- */
void on_shard_receipts(void *ctx, struct link *link, const void *header, struct body *body);
void on_forward_publish(void *ctx, struct link *link, const void *header, struct body *body);
void publish_shard_down(const struct shard_link *l);
void publish_leader_found(struct gateway *g, const struct map_partition *p);
void publish_leader_lost(struct gateway *g, const struct map_partition *p);
void publish_mailbox_removed(struct gateway *g, struct map_mailbox *box);
/* Refuses the publishes of a partition that has no leader until an operator releases it. */
void publish_quarantined(struct gateway *g, const struct map_partition *p);
/* Refuses the partition's unsent publishes with DISK_FULL. The others may be stored, so they wait. */
void publish_without_room(struct gateway *g, const struct map_partition *p);

#endif
