// SPDX-License-Identifier: Apache-2.0
/* What gateways and shards agree on about readers (broker/mailbox/consumers/readers.h). */
#ifndef MAILROOM_MODEL_READER_H
#define MAILROOM_MODEL_READER_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* Stands in for the subscription of a reader. No subscription can have this name. */
#define READERS_GROUP "(readers)"

static inline bool is_readers_group(const char *subscription) {
    return strcmp(subscription, READERS_GROUP) == 0;
}

enum reader_from { READER_NEXT, READER_FIRST, READER_OFFSET, READER_TIME, READER_LAST }; /* as MR_FROM_* */

struct reader_start { /* in one partition; see ReaderStart in client.proto */
    uint32_t from;    /* enum reader_from */
    bool resolved;    /* `value` is a position that a leader has given */
    uint64_t value, epoch;
    int64_t log_time;
};

#endif
