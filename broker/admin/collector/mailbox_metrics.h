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
#include "model/status/status.h"

enum { MAILBOX_METRICS_MAX = 500 /* subscriptions */ };

/* The latest values. Exported counters never decrease when a partition changes its leader or has none.
 * Zeroed: empty. */
struct mailbox_metrics {
    struct metered_mailbox *mailboxes; /* by name */
    unsigned looks;
};

/* Mailboxes that the statistics lack have not changed. */
void mailbox_metrics_update(struct mailbox_metrics *m, const struct status_list *stats);
void mailbox_metrics_forget(struct mailbox_metrics *m, const char *mailbox);
/* now_us: since 1970. */
void mailbox_metrics_write(const struct mailbox_metrics *m, int64_t now_us, struct text *out);
/* Appends name="value", with escapes. */
void metrics_label(struct text *out, const char *name, const char *value);

#endif
