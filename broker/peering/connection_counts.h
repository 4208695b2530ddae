// SPDX-License-Identifier: Apache-2.0
/*
 * Counts of connections and channels, by key. A key is one letter for its kind, then the name of a user or
 * the prefix of a virtual host. peering/connection_limits.h says how limits are kept with them.
 * On the wire, a table of counts is a Census.
 */
#ifndef MAILROOM_PEERING_CONNECTION_COUNTS_H
#define MAILROOM_PEERING_CONNECTION_COUNTS_H

#include <uthash.h>

#include "wire/frames.h"

/* MR_COUNT_* in mailroom.h */
enum count_kind { COUNT_OF_USER = 'u', COUNT_OF_CHANNELS = 'c', COUNT_OF_VHOST = 'v' };

/* A table is a pointer to its first entry; NULL: empty. */
struct connection_count {
    Mr__CensusItem item;
    uint32_t claims; /* that point to it */
    UT_hash_handle hh;
};

struct connection_count *count_table_find(struct connection_count *table, const char *key);
/* Both add the entry if it is missing. */
struct connection_count *count_table_at(struct connection_count **table, const char *key);
struct connection_count *count_table_of(struct connection_count **table, enum count_kind kind,
                                        const char *name);
void count_table_add(struct connection_count **table, const Mr__Census *m);
/* For a message. Free the array. */
Mr__CensusItem **count_table_items(struct connection_count *table);
void count_table_remove(struct connection_count **table, struct connection_count *e);
void count_table_clear(struct connection_count **table);

#endif
