// SPDX-License-Identifier: Apache-2.0
/*
 * The mailboxes as the collector knows them, from statistics that list only changes: their counters at the
 * last two collections, and when time alone may change their state.
 */
#ifndef MAILROOM_ADMIN_WATCHED_H
#define MAILROOM_ADMIN_WATCHED_H

#include "base/heap.h"
#include "client/json/tally.h"
#include "client/lib/proxy/proxy.h"

/* Zeroed, apart from the first two fields: empty. */
struct watched {
    void (*deleted)(void *ctx, const char *mailbox);
    void *ctx;
    struct watched_mailbox *mailboxes; /* by name */
    struct heap reviews;
    uint64_t collections;
    bool in_step;                   /* the last statistics were complete */
    int64_t wall_offset_ms;         /* of the wall clock, when all mailboxes were last listed */
    int64_t asked_ms;               /* for the last statistics */
    uint64_t ready, without_leader; /* sums over all mailboxes */
};

/* Begins a collection. Returns the code of the request. The caller frees out->stats. */
int watched_ask(struct watched *w, mr_client *client, int64_t timeout_ms, struct proxy_stats *out);
/* Ends the collection, also a failed one. Calls `deleted` for each mailbox that is gone. */
void watched_update(struct watched *w, const struct proxy_stats *news);
/* The counters of these mailboxes at the last collection, or at the one before. The caller frees them. */
struct tally_marks *watched_marks(const struct watched *w, const struct status_list *stats, bool before_last);
size_t watched_count(const struct watched *w);

#endif
