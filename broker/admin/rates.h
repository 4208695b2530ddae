// SPDX-License-Identifier: Apache-2.0
/* The rates of all mailboxes between the last two collections. Any thread may call these functions. */
#ifndef MAILROOM_ADMIN_RATES_H
#define MAILROOM_ADMIN_RATES_H

#include <pthread.h>

#include "client/json/tally.h"

struct rate {
    char mailbox[MR_NAME_BYTES_MAX + 1];
    double published, delivered, acked; /* per second */
    int64_t idle_since_us;              /* the last collection that saw messages move, or the first one */
};

struct rates {
    pthread_mutex_t lock;
    struct rate *items; /* sorted by mailbox */
    size_t count;
};

/* t NULL: they are not known. */
void rates_set(struct rates *r, const struct tally *t);
/* An unknown mailbox has just become idle. */
struct rate rates_get(struct rates *r, const char *mailbox);

#endif
