// SPDX-License-Identifier: Apache-2.0
/* A partition's replicas on other nodes: copies, repairs, seals and hand-overs. */
#ifndef MAILROOM_SHARD_REPLICATION_LAYER_H
#define MAILROOM_SHARD_REPLICATION_LAYER_H

#include "shard/core/limits/layer.h"

/* ---- rollback_check.c; for the files of this folder ---- */
void rollback_check_receive(struct shard_link *l, const Mr__History *m);
void rollback_check_turn(struct shard *s);
bool shard_may_promise(struct hosted_partition *h); /* false: ignore the seal; the controller repeats it */

/* ---- leaving.c ---- */
struct shard_stop {
    size_t left;        /* partitions to wait for */
    usec_t progress_at; /* the last time that one of them saved messages; 0: none has */
};

/* Before the shard stops, repeat this until none is left: the partitions that it leads, and that others could
 * lead. ask: ask the controllers to move them (every CONTROL_LEAVING_US / 4). */
struct shard_stop shard_leave(struct shard *s, bool ask);
/* Then repeat this: it saves the messages of the remaining partitions with durability none. */
struct shard_stop shard_save(struct shard *s);
/* At last: why the stop may lose the messages that this partition's leader has here. NULL: it loses none. */
const char *shard_why_unsaved(const struct hosted_partition *h);
/* for the files of this folder */
void leaving_prepare(struct hosted_partition *h); /* before each pump */
shard_handler_call on_leaving, on_leaving_reply;
/* Asks for the messages to be saved. False: there is nothing to wait for. */
bool seals_request_saving(struct hosted_partition *h, usec_t until);
bool seals_has_room(const struct hosted_partition *h); /* to save the messages */

/* ---- crashes.c; for the files of this folder ---- */
void crashes_forgive(struct hosted_partition *h);

/* ---- fences.c; for the files of this folder ---- */
#define ANY_EPOCH UINT64_MAX /* a promise is lost: this copy confirms no leader */

void peers_fence(struct hosted_partition *h);
void peers_send_fence(struct shard_link *l, uint64_t partition, uint64_t promise);

#endif
