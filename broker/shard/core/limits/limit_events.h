// SPDX-License-Identifier: Apache-2.0
/* The events for publishes that a limit has refused. */
#ifndef MAILROOM_SHARD_LIMIT_EVENTS_H
#define MAILROOM_SHARD_LIMIT_EVENTS_H

#include "shard/core/limits/layer.h"

void limit_events_refused(struct hosted_partition *h,
                          const struct mailbox_effect *e);     /* for MAILBOX_REFUSED */
void limit_events_forwarded(const struct hosted_partition *h); /* refused messages have become dead letters */

#endif
