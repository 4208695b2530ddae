// SPDX-License-Identifier: Apache-2.0
/* The table of handlers, and those of its handlers that concern several modules. */
#ifndef MAILROOM_GATEWAY_HANDLERS_H
#define MAILROOM_GATEWAY_HANDLERS_H

#include "gateway/context/context.h"

extern const struct gateway_handlers gateway_handlers;

/* ---- map_updates.c ---- */
void on_map(void *ctx, struct link *link, const void *header, struct body *body);
void on_led(void *ctx, struct link *link, const void *header, struct body *body);
void on_not_leading(void *ctx, struct link *link, const void *header, struct body *body);
void on_partition_loads(void *ctx, struct link *link, const void *header, struct body *body);
/* A partition's leader, or the link to that leader, is lost. */
void gateway_leader_lost(struct gateway *g, struct map_partition *p);
void map_updates_shard_down(const struct shard_link *l);
void map_updates_controller_down(struct gateway *g);

/* ---- connections.c ---- */
void on_connections_request(void *ctx, struct link *link, const void *header, struct body *body);

/* ---- gateway.c ---- */
void gateway_last_session_ended(struct gateway *g);

#endif
