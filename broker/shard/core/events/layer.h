// SPDX-License-Identifier: Apache-2.0
/* Tells operators what has happened to messages. */
#ifndef MAILROOM_SHARD_EVENTS_LAYER_H
#define MAILROOM_SHARD_EVENTS_LAYER_H

#include "shard/core/reads/layer.h"

/* ---- notices.c ---- */
void notices_report(struct hosted_partition *h, const struct mailbox_effect *e);

/* ---- price.c ---- */
bool price_show(const struct hosted_partition *h, const Mr__PriceAsk *ask,
                Mr__Price *out); /* false: malformed */
/* Before the mailbox gets these settings; NULL: before it is deleted. */
void price_report(struct hosted_partition *h, const struct mailbox_settings *after);

#endif
