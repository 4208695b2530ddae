// SPDX-License-Identifier: Apache-2.0
/*
 * The steady clocks of this shard and its peers (mailbox/leader/clock.h). A shard's steady clock is its wall
 * clock minus all steps that it has seen. The journal keeps their sum (rlog/history.h).
 */
#ifndef MAILROOM_SHARD_CLOCKS_H
#define MAILROOM_SHARD_CLOCKS_H

#include "mailbox/leader/clock.h"

struct body;
struct hosted_partition;
struct partition;
struct peer;
struct shard;
struct shard_link;

struct peer_clock {
    struct replica_clock steady; /* stays valid when the peer is gone */
    usec_t told;                 /* offset + error, when the partitions last heard of it */
    usec_t ask_at, pause;
};

struct shard_clock {
    struct replica_clock steady;
    usec_t ask_at; /* the earliest of the peers' */
};

void shard_clock_open(struct shard *s); /* after history_open */
void shard_clock_turn(struct shard *s); /* before the turn's writes are flushed */
/* A link is up. The reply arrives before that to any log entry. */
void shard_clock_ask(struct shard *s, struct peer *p);
/* Sends one request, which is also a ping for the window of the link. */
void shard_clock_ping(struct shard *s, struct peer *p);
void on_clock(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body);
/* See partition_host. */
size_t shard_clocks_of(void *shard, struct partition *p, struct replica_clock out[CLOCKS_MAX]);

#endif
