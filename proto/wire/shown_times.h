// SPDX-License-Identifier: Apache-2.0
/*
 * Statistics contain points in time, from which their readers compute ages and waits. So each receiver moves
 * them from the sender's wall clock to its own. `wall` in a message is the sender's clock; 0: unknown.
 */
#ifndef MAILROOM_WIRE_SHOWN_TIMES_H
#define MAILROOM_WIRE_SHOWN_TIMES_H

#include "base/units.h"
#include "wire/frames.h"

enum { SHOWN_SHIFT_US_MIN = 5000000 }; /* a smaller difference may be the delay of the message */

static inline void shown_time_move(int64_t *time, int64_t theirs, usec_t own) {
    int64_t shift, moved;
    if (*time && theirs > 0 && !__builtin_sub_overflow(own, theirs, &shift) &&
        (shift > SHOWN_SHIFT_US_MIN || shift < -SHOWN_SHIFT_US_MIN) &&
        !__builtin_add_overflow(*time, shift, &moved))
        *time = moved;
}

static inline void shown_subscriptions_move(Mr__SubscriptionShow *const *list, size_t count, int64_t theirs,
                                            usec_t own) {
    for (size_t i = 0; i < count; i++) {
        shown_time_move(&list[i]->oldest, theirs, own);
        shown_time_move(&list[i]->delayed_until, theirs, own);
        shown_time_move(&list[i]->expires, theirs, own);
        shown_time_move(&list[i]->held_since, theirs, own);
        if (list[i]->stalled_key)
            shown_time_move(&list[i]->stalled_key->stalled_since, theirs, own);
        for (size_t k = 0; k < list[i]->n_longest_keys; k++)
            shown_time_move(&list[i]->longest_keys[k]->stalled_since, theirs, own);
        for (size_t k = 0; k < list[i]->n_consumers; k++)
            shown_time_move(&list[i]->consumers[k]->holds_since, theirs, own);
    }
}

static inline void shown_partition_move(Mr__PartitionShow *show, usec_t own) {
    shown_time_move(&show->next_due, show->wall, own);
    shown_time_move(&show->first_stamp, show->wall, own);
    shown_time_move(&show->deleted_until, show->wall, own);
    shown_subscriptions_move(show->subscriptions, show->n_subscriptions, show->wall, own);
    show->wall = own;
}

#endif
