// SPDX-License-Identifier: Apache-2.0
/* How much one mailbox takes before it refuses or loses messages, by what its leaders show. */
#ifndef MAILROOM_LIB_MAILBOX_ROOM_H
#define MAILROOM_LIB_MAILBOX_ROOM_H

#include <stdbool.h>

#include "mailroom.h"
#include "model/settings.h"

/* In floating point, because products of copies and sizes must not overflow. */
struct room_amount {
    double messages, bytes;
};

struct mailbox_room {
    struct mailbox_settings settings;
    struct room_amount left;     /* at least so much fits, whatever the keys are; INFINITY: no limit */
    struct room_amount contents; /* unsettled and scheduled messages, as they are stored */
    size_t subscriptions;
    bool drops;         /* beyond its room, the mailbox loses messages instead of refusing them */
    bool counts_bodies; /* the limit leaves out keys and headers */
    bool lacks_sizes;   /* a leader of release 0.3 does not report bytes that count, so they count as huge */
    bool is_consumed;   /* consumers hold messages, whose acks will make room */
    bool is_emptying;   /* if its messages die at once: some are on their way out */
};

/* False: a leader that must count has not answered. */
bool mailbox_room_measure(const mr_mailbox_info *m, struct mailbox_room *out);
/* Why a message dies at once unless a consumer is waiting, as DEAD_LETTER_ON_*. 0: it stays. */
unsigned mailbox_room_deaths(const struct mailbox_room *room);

#endif
