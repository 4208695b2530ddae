// SPDX-License-Identifier: Apache-2.0
/* Reads batches, and sends them to consumers, readers and dead-letter targets. */
#ifndef MAILROOM_SHARD_READS_LAYER_H
#define MAILROOM_SHARD_READS_LAYER_H

#include "shard/core/replication/layer.h"

/* ---- deliver.c; for the files of this folder ---- */
void gateways_return_credit(struct hosted_partition *h, uint64_t gateway, const struct consumer_id *consumer,
                            const char *subscription, uint32_t credit);
void deliver_run(struct hosted_partition *h, const struct mailbox_effect *e);
/* Reads a batch from disk for everything that waits for it: runs, dead letters, wanted_batch. */
void read_batch(struct hosted_partition *h, uint64_t index);
/* After `mailbox recover`: look for more batches that cannot be read. from: 1. */
void deliver_check(struct hosted_partition *h, uint64_t from);
void deliver_forget(struct hosted_partition *h);
/* Calls wanted->on_batch now, or when the batch has been read. The caller has set wanted->index. */
void deliver_want(struct hosted_partition *h, struct wanted_batch *wanted);
/* The batch's bytes if they are in memory; takes no reference. */
struct body *deliver_body(struct hosted_partition *h, uint64_t index);

/* ---- dead_letters.c; for the files of this folder ---- */
void dead_letters_gateway_down(struct hosted_partition *h, uint64_t gateway);
shard_handler_call on_forward_reply;
void dead_letters_forward(struct hosted_partition *h, const struct mailbox_effect *e);
void dead_letters_forget(struct hosted_partition *h);
void dead_letters_end_detours(struct shard *s);

/* ---- surroundings.c; for the files of this folder ---- */
void gateways_prepare(struct hosted_partition *h);

#endif
