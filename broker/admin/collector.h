// SPDX-License-Identifier: Apache-2.0
/* Asks the cluster regularly for what the history and the metrics need. */
#ifndef MAILROOM_ADMIN_COLLECTOR_H
#define MAILROOM_ADMIN_COLLECTOR_H

#include <pthread.h>

#include "admin/history.h"
#include "admin/mailbox_history.h"
#include "admin/mailbox_metrics.h"
#include "admin/rates.h"

/* Median and 99th percentile over the last HISTORY_STEP_S, in seconds; NAN: no data. */
struct latencies {
    double receipt[2], delivery[2];
};

struct collected {
    struct tally_marks *marks; /* NULL: none */
    int64_t at_ms;
};

struct collector {
    mr_client *client;
    struct rates *rates;
    pthread_mutex_t lock; /* for the next three */
    struct text metrics;
    int64_t metrics_ms; /* when they were collected */
    struct latencies latencies;
    /* only for the thread that collects: */
    struct collected collected[2]; /* the last, and the one before */
    struct mailbox_history mailbox_history;
    struct history history;
    struct mailbox_metrics mailboxes;
};

void collector_run(struct collector *c);
/* Any thread: the latest metrics of the cluster, without the mailboxes that the reader may not see. Nothing
 * if the gateway has not replied for API_METRICS_MS. */
void collector_metrics(struct collector *c, mr_client *reader, struct text *out);
void collector_set_latencies(struct collector *c, const struct latencies *l); /* any thread */

#endif
