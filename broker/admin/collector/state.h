// SPDX-License-Identifier: Apache-2.0
/* The collector's state, for collector.c and its test. */
#ifndef MAILROOM_ADMIN_COLLECTOR_STATE_H
#define MAILROOM_ADMIN_COLLECTOR_STATE_H

#include <pthread.h>

#include "admin/collector/history.h"
#include "admin/collector/mailbox_history.h"
#include "admin/collector/mailbox_metrics.h"
#include "admin/collector/rates.h"
#include "admin/collector/watched.h"

struct collected {
    bool known;
    int64_t at_ms;
};

struct collector {
    mr_client *client;
    struct rates rates;   /* has its own lock */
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

#endif
