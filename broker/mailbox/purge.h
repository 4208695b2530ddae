// SPDX-License-Identifier: Apache-2.0
/* The purge that a leader is carrying out, for the dispatcher. */
#ifndef MAILROOM_MAILBOX_PURGE_H
#define MAILROOM_MAILBOX_PURGE_H

#include "mailbox/ledger.h"

struct dispatcher;

struct purging {
    uint64_t subscription; /* 0: all */
    bool unsubscribes;     /* otherwise one subscription loses only what waits */
    uint64_t next, end;    /* the offsets that are left */
    uint64_t count;        /* see mailbox_purged */
};

void purge_turn(struct dispatcher *d);
bool purge_then_unsubscribe(struct dispatcher *d,
                            const struct subscription *s); /* false: the caller unsubscribes */
void purge_unsubscribe_now(struct dispatcher *d);

#endif
