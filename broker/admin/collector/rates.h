// SPDX-License-Identifier: Apache-2.0
/* The rates of all mailboxes between the last two collections. Any thread may call these functions. */
#ifndef MAILROOM_ADMIN_RATES_H
#define MAILROOM_ADMIN_RATES_H

#include <pthread.h>

#include "admin/collector/collector.h"

struct rates {
    pthread_mutex_t lock;
    struct mailbox_rate *items; /* by mailbox */
    uint64_t collections;
    int64_t set_at; /* by clock_now */
};

/* Mailboxes that the tally lacks have not changed. t NULL: no rate is known. */
void rates_set(struct rates *r, const struct tally *t);
void rates_forget(struct rates *r, const char *mailbox);

#endif
