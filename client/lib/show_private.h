// SPDX-License-Identifier: Apache-2.0
/*
 * What the library stores behind public structs for mailroom's own tools. The functions take only pointers
 * that the library has returned, never copies.
 */
#ifndef MAILROOM_CLIENT_SHOW_PRIVATE_H
#define MAILROOM_CLIENT_SHOW_PRIVATE_H

#include <stdbool.h>

#include "client/include/mailroom.h"

struct shown_replica {
    mr_replica_info info;
    bool waits;           /* for room */
    bool awaited;         /* it catches up, and nothing commits without it */
    uint64_t lacks_bytes; /* of disk space; 0: it lacks memory */
};

struct shown_consumer {
    mr_consumer_info info;
    bool hung;
};

struct shown_subscription {
    mr_subscription_stats stats;
    uint32_t hung_consumers;
    bool exceeds_retention;
};

struct shown_traffic { /* see StreamTraffic in client.proto */
    bool known;        /* false: the mailbox retains nothing, or a leader has not reported */
    uint64_t appended, read, skipped, lag;
};

struct shown_reader {
    mr_consumer_info info;
    uint64_t offset;
    uint64_t lag, skipped; /* only if the partition's traffic is known */
};

struct shown_unreadable { /* see Unreadable in client.proto */
    const char *text;     /* NULL: there are no such messages */
    uint64_t messages, first_offset, last_offset, scheduled;
};

struct shown_partition {
    mr_partition_info info;
    struct shown_traffic traffic;
    size_t listed_readers;
    const struct shown_reader *readers; /* the greatest lag first */
    struct shown_unreadable unreadable;
};

struct shown_mailbox {
    mr_mailbox_stats stats;
    struct shown_traffic traffic;
    uint64_t disk_bytes;
    size_t members_count, online_count; /* see MailboxStats in client.proto */
    const char *const *members;
};

struct shown_verdict {
    mr_verdict verdict;
    int64_t lasts_us;
};

/* For how long the subscription's state and level hold at least, if nothing happens; INT64_MAX: for ever. */
static inline int64_t shown_verdict_lasts_us(const mr_subscription_stats *stats) {
    return ((const struct shown_verdict *)stats->verdict)->lasts_us;
}

static inline const struct shown_partition *shown_partition_of(const mr_partition_info *info) {
    return (const struct shown_partition *)info;
}

static inline const struct shown_mailbox *shown_mailbox_of(const mr_mailbox_stats *stats) {
    return (const struct shown_mailbox *)stats;
}

static inline bool shown_is_hung(const mr_consumer_info *info) {
    return ((const struct shown_consumer *)info)->hung;
}

static inline uint32_t shown_hung_consumers(const mr_subscription_stats *stats) {
    return ((const struct shown_subscription *)stats)->hung_consumers;
}

static inline bool shown_exceeds_retention(const mr_subscription_stats *stats) {
    return ((const struct shown_subscription *)stats)->exceeds_retention;
}

static inline size_t shown_count_hung(const mr_subscription_state *s) {
    size_t count = 0;
    for (size_t i = 0; i < s->consumers_count; i++)
        count += shown_is_hung(s->consumers[i]);
    return count;
}

#endif
