// SPDX-License-Identifier: Apache-2.0
/*
 * Asks the cluster regularly for what the history and the metrics need. A collection costs only for the
 * mailboxes that have changed. The text of their metrics is written when somebody reads it.
 */
#ifndef MAILROOM_ADMIN_COLLECTOR_H
#define MAILROOM_ADMIN_COLLECTOR_H

#include <pthread.h>

#include "admin/collector/history.h"
#include "admin/collector/mailbox_history.h"
#include "admin/collector/mailbox_metrics.h"
#include "admin/collector/rates.h"
#include "admin/collector/watched.h"

/* Median and 99th percentile over the last HISTORY_STEP_S, in seconds; NAN: no data. */
struct latencies {
    double receipt[2], delivery[2];
};

struct collected {
    bool known;
    int64_t at_ms;
};

struct collector {
    mr_client *client;
    struct rates *rates;
    pthread_mutex_t lock; /* for this block */
    struct mailbox_metrics mailboxes;
    struct text mailbox_text; /* empty: not written since the last collection */
    struct text other_text;   /* of users, virtual hosts and exchanges */
    int64_t metrics_ms;       /* when they were collected; 0: never */
    int64_t metrics_us;       /* the same, since 1970 */
    struct latencies latencies;
    /* only for the thread that collects: */
    struct collected collected[2]; /* the last, and the one before */
    struct mailbox_history mailbox_history;
    struct history history;
    struct watched watched;
};

void collector_init(struct collector *c, mr_client *client, struct rates *rates);
void collector_run(struct collector *c);
/* The collected counters from which the rates of statistics of that time start, or NULL. They are *seconds
 * older. The caller frees them. */
struct tally_marks *collector_marks(const struct collector *c, const mr_stats *stats, int64_t at_ms,
                                    double *seconds);
/* Any thread: the latest metrics of the cluster, without the mailboxes that the reader may not see. Nothing
 * if the gateway has not replied for API_METRICS_MS. */
void collector_metrics(struct collector *c, mr_client *reader, struct text *out);
void collector_set_latencies(struct collector *c, const struct latencies *l); /* any thread */

#endif
