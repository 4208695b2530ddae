// SPDX-License-Identifier: Apache-2.0
/*
 * The cluster's mailboxes as Prometheus text. Subscriptions whose messages are not delivered come
 * first, then those with the most unsettled messages, then the busiest. The first MAILBOX_METRICS_MAX
 * are listed by name. The others are summed up without counters, because subscriptions move in and out
 * of this group.
 */
#ifndef MAILROOM_ADMIN_MAILBOX_METRICS_H
#define MAILROOM_ADMIN_MAILBOX_METRICS_H

#include "front/text.h"
#include "client/include/mailroom.h"

enum { MAILBOX_METRICS_MAX = 500 /* subscriptions */ };

/* Exported counters, which never decrease when a partition changes its leader or has none. Zeroed: empty. */
struct mailbox_metrics {
    struct subscription_counters *counters; /* by mailbox and subscription */
    unsigned looks;
};

/* Write the text for these statistics; now_us: since 1970. */
void mailbox_metrics_add(struct mailbox_metrics *m, const mr_stats *stats, int64_t now_us, struct text *out);
/* Appends name="value", with escapes. */
void metrics_label(struct text *out, const char *name, const char *value);
void mailbox_metrics_free(struct mailbox_metrics *m);

#endif
