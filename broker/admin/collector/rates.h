// SPDX-License-Identifier: Apache-2.0
/* The rates of all mailboxes between the last two collections. Any thread may call these functions. */
#ifndef MAILROOM_ADMIN_RATES_H
#define MAILROOM_ADMIN_RATES_H

#include <pthread.h>

#include "client/json/tally.h"

struct queue_sample {
    bool known, starved;
    uint64_t redelivered, ready, unacked;
    uint64_t published, delivered, acked;
};

struct rate {
    double published, delivered, acked; /* per second */
    double redelivered, ready,
        unacked; /* likewise, of the queue's subscription; the last two can be negative */
    struct queue_sample last;
    unsigned samples;      /* recent collections in a row at which it had consumers */
    double starved;        /* the share of those at which messages waited for credit */
    int64_t idle_since_us; /* the last collection that saw messages move, or the first one */
};

struct rates {
    pthread_mutex_t lock;
    struct mailbox_rate *items; /* by mailbox */
    uint64_t collections;
    int64_t set_at; /* by clock_now */
};

/* Mailboxes that the tally lacks have not changed. t NULL: no rate is known. */
void rates_set(struct rates *r, const struct tally *t);
void rates_forget(struct rates *r, const char *mailbox);
/* The subscription "default"; NULL: none. */
const mr_subscription_stats *queue_stats_of(const mr_mailbox_stats *stats);
/* reason: why a subscription's messages are not delivered. */
bool waits_for_credit(const char *reason);
/* An unknown mailbox has just become idle. The deliveries of a stream are those to its readers. */
struct rate rates_get(struct rates *r, const char *mailbox);
/* The same for the queue STREAM/NAME. */
struct rate rates_of_subscription(struct rates *r, const char *stream, const char *subscription);

#endif
