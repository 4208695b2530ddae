// SPDX-License-Identifier: Apache-2.0
/*
 * Counts of connections and channels, by key. A key is one letter for its kind, then the name of a user or
 * the prefix of a virtual host. peering/connection_limits.h says how limits are kept with them.
 */
#ifndef MAILROOM_PEERING_CENSUS_H
#define MAILROOM_PEERING_CENSUS_H

#include <uthash.h>

#include "wire/frames.h"

/* MR_COUNT_* in mailroom.h */
enum census_kind { CENSUS_USER = 'u', CENSUS_CHANNELS = 'c', CENSUS_VHOST = 'v' };

/* A table is a pointer to its first entry; NULL: empty. */
struct census_entry {
    Mr__CensusItem item;
    uint32_t claims; /* that point to it */
    UT_hash_handle hh;
};

struct census_entry *census_find(struct census_entry *table, const char *key);
/* Both add the entry if it is missing. */
struct census_entry *census_at(struct census_entry **table, const char *key);
struct census_entry *census_of(struct census_entry **table, enum census_kind kind, const char *name);
void census_add(struct census_entry **table, const Mr__Census *m);
/* For a message. Free the array. */
Mr__CensusItem **census_items(struct census_entry *table);
void census_remove(struct census_entry **table, struct census_entry *e);
void census_clear(struct census_entry **table);

#endif
