// SPDX-License-Identifier: Apache-2.0
/*
 * The last 15 minutes of each mailbox, in the steps of history.h. Only changes are stored, so an idle
 * mailbox takes one point. If so many mailboxes are busy that their points exceed MAILBOX_HISTORY_POINTS,
 * each of them keeps a shorter time.
 */
#ifndef MAILROOM_ADMIN_MAILBOX_HISTORY_H
#define MAILROOM_ADMIN_MAILBOX_HISTORY_H

#include "admin/collector/history.h"
#include "base/heap.h"
#include "client/json/tally.h"

enum { MAILBOX_HISTORY_POINTS = 2000 * HISTORY_STEPS };

/* Zeroed: empty. */
struct mailbox_history {
    struct track *tracks; /* by name */
    int64_t step;         /* the latest */
    size_t busy;          /* tracks with more than one point */
    struct heap due;      /* by the step at which a track needs a visit, even without a change */
    size_t most_points;   /* no track has more */
};

/* Adds the values for the time since the last call. Mailboxes that the tally lacks have not changed. t NULL:
 * all values are unknown. */
void mailbox_history_add(struct mailbox_history *h, int64_t now_s, const struct tally *t);
void mailbox_history_forget(struct mailbox_history *h, const char *mailbox);
/* As history_json, with the series published_per_s, delivered_per_s, acked_per_s, ready and unacked. */
json_t *mailbox_history_json(const struct mailbox_history *h, const char *mailbox);

#endif
