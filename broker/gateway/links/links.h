// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the gateway connected to all shards, and to this node's controller.
 *
 * Invariants:
 * - Other modules see a link only after its WELCOME.
 * - A member has at most one link, which is of the site's generation.
 * - The handlers shard_up and shard_down alternate for each shard. Each link gets a new `owner`.
 */
#ifndef MAILROOM_GATEWAY_LINKS_LINKS_H
#define MAILROOM_GATEWAY_LINKS_LINKS_H

#include "gateway/context/context.h"

/* A shard of this node or another. Other modules write only their own part. */
struct shard_link {
    struct gateway *gateway;
    char node[CONFIG_NAME_BYTES_MAX + 1];
    unsigned index;
    struct link *link; /* NULL: no WELCOME yet */
    uint64_t member;
    uint64_t owner;    /* the number of this link, which owns the publishes of the shard's dead letters */
    UT_hash_handle hh; /* by member, while `link` is set */
    struct shard_link *next, *prev;

    struct shard_link_private *own;
    struct shard_queries *queries; /* the part of the requests, while `link` is set */
};

void links_init(struct gateway *g);
/* Calls the handlers, so all modules must still exist. */
void links_disconnect(struct gateway *g);
void links_free(struct gateway *g);
size_t links_memory(const struct gateway *g);

/* ---- shards ---- */
void shards_local_up(struct gateway *g, unsigned index, const char *path);
void shards_local_down(struct gateway *g, unsigned index, const char *path);
/* Connects to the shards in the map, and disconnects from those that were removed. */
void shards_follow_map(struct gateway *g);
/* The list of all shards, connected or not. */
struct shard_link *shards_first(const struct gateway *g);
/* These three return NULL unless the shard is connected. */
struct shard_link *shards_leader(const struct gateway *g, const struct map_partition *p);
struct shard_link *shards_connected(const struct gateway *g, uint64_t member);
struct shard_link *shards_owner(const struct gateway *g, uint64_t owner);
/* A shard that leads, or may lead by now, but that this node cannot reach; NULL: none. */
const struct shard_link *shards_unreachable_leader(const struct gateway *g, usec_t now);
const struct shard_link *shards_unreachable_successor(const struct gateway *g, usec_t now);
/* Whether to stop waiting for a reply: after `least`, or later if the shard is slow (base/patience.h). */
bool shards_give_up(struct shard_link *l, usec_t sent_at, usec_t least);
void shards_awaited_reply(struct shard_link *l, usec_t sent_at);
/* Soon after giving up, such a reply shows that the shard is slow. */
void shards_unawaited_reply(struct shard_link *l);
void on_shard_fail(void *ctx, struct link *link, const void *header, struct body *body);
void on_shard_goaway(void *ctx, struct link *link, const void *header, struct body *body);

/* ---- the controller ---- */
void controller_up(struct gateway *g, const char *path);
void controller_down(struct gateway *g, const char *path);
/* Closes a link whose WELCOME is overdue. */
void controller_scan(struct gateway *g);
struct link *controller_connected(const struct gateway *g); /* NULL: not connected */
void on_controller_fail(void *ctx, struct link *link, const void *header, struct body *body);

#endif
