// SPDX-License-Identifier: Apache-2.0
/*
 * Asks the cluster regularly for what the history, the rates and the metrics need. A collection costs only
 * for the mailboxes that have changed. The text of their metrics is written when somebody reads it.
 *
 * Invariants:
 * - One thread collects. Only that thread reads the histories and marks, which have no lock.
 * - No lock is held during a request to the gateway.
 * - Metrics are left out when they are too old. While the gateway replies, they are replaced before that.
 */
#ifndef MAILROOM_ADMIN_COLLECTOR_H
#define MAILROOM_ADMIN_COLLECTOR_H

#include <jansson.h>

#include "admin/metrics/metrics.h"
#include "client/json/tally.h"

enum { COLLECTOR_STEP_S = 5 }; /* the shortest time between collections */

/* client: the node's own. The result lasts as long as the process. */
struct collector *collector_new(mr_client *client);

/* ---- for the thread that collects ---- */

/* Collects once. Returns when the next collection is due, by now_ms. */
int64_t collector_run(struct collector *c);
/* The last 15 minutes as {"step_s","from","series":{NAME:[...]}}, with null for unknown values. */
json_t *collector_history(const struct collector *c);
json_t *collector_mailbox_history(const struct collector *c, const char *mailbox);
/* The collected counters from which the rates of statistics of that time start, or NULL. They are *seconds
 * older. The caller frees them. */
struct tally_marks *collector_marks(const struct collector *c, const struct status_list *stats, int64_t at_ms,
                                    double *seconds);

/* ---- for any thread ---- */

/* The latest metrics of the cluster, without the mailboxes that the reader may not see. Nothing
 * if the gateway has not replied for 15 s. */
void collector_metrics(struct collector *c, mr_client *reader, struct text *out);
void collector_set_latencies(struct collector *c, const struct latencies *l);

struct queue_sample {
    bool known, starved;
    uint64_t redelivered, ready, unacked, dying;
    uint64_t published, delivered, acked;
};

struct rate {
    double published, delivered, acked; /* per second */
    double redelivered;                 /* per second, of the queue's subscription */
    double ready, unacked, dying;       /* the same; these can be negative */
    struct queue_sample last;
    unsigned samples;      /* recent collections in a row at which it had consumers */
    double starved;        /* the share of those at which messages waited for credit */
    int64_t idle_since_us; /* the last collection that saw messages move, or the first one */
};

/* The rates of all mailboxes between the last two collections. */
struct rates *collector_rates(struct collector *c);
/* An unknown mailbox has just become idle. The deliveries of a stream are those to its readers. */
struct rate rates_get(struct rates *r, const char *mailbox);
/* The rates of the queue STREAM/NAME. */
struct rate rates_of_subscription(struct rates *r, const char *stream, const char *subscription);
/* The subscription "default"; NULL: none. */
const struct subscription_status *queue_stats_of(const struct mailbox_status *stats);
/* reason: why a subscription's messages are not delivered. */
bool waits_for_credit(const char *reason);

#endif
