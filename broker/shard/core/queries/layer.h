// SPDX-License-Identifier: Apache-2.0
/* Answers questions about partitions, and carries out purges. */
#ifndef MAILROOM_SHARD_QUERIES_LAYER_H
#define MAILROOM_SHARD_QUERIES_LAYER_H

#include "shard/core/events/layer.h"

/* ---- show.c ---- */
shard_handler_call on_show_partition, on_show_led;
void show_turn(struct shard_link *l); /* sends the next partitions for on_show_led */
void show_free(struct shard_link *l);

/* ---- peek.c ---- */
void peek_partition(struct shard_link *l, struct hosted_partition *h, const Mr__ShowPartition *m);
void peeks_turn(struct shard *s);
void peeks_free(struct shard *s);

/* ---- load.c ---- */
void shard_send_loads(struct shard *s); /* call it in each tick; sends the loads that have changed */

#endif
