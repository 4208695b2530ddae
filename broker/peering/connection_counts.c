// SPDX-License-Identifier: Apache-2.0
#include "peering/connection_counts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "model/queue_names.h"

struct census_entry *census_find(struct census_entry *table, const char *key) {
    struct census_entry *e;
    HASH_FIND_STR(table, key, e);
    return e;
}

struct census_entry *census_at(struct census_entry **table, const char *key) {
    struct census_entry *e = census_find(*table, key);
    if (e)
        return e;
    e = xcalloc(1, sizeof *e);
    e->item = *NEW(census_item, .key = xstrdup(key));
    HASH_ADD_KEYPTR(hh, *table, e->item.key, strlen(key), e);
    return e;
}

struct census_entry *census_of(struct census_entry **table, enum census_kind kind, const char *name) {
    char key[1 + ROUTE_NAME_BYTES];
    snprintf(key, sizeof key, "%c%s", (char)kind, name);
    return census_at(table, key);
}

void census_add(struct census_entry **table, const Mr__Census *m) {
    for (size_t i = 0; i < m->n_items; i++) {
        Mr__CensusItem *sum = &census_at(table, m->items[i]->key)->item;
        sum->held += m->items[i]->held;
        sum->wanted += m->items[i]->wanted;
    }
}

Mr__CensusItem **census_items(struct census_entry *table) {
    Mr__CensusItem **items = xcalloc(HASH_COUNT(table) + 1, sizeof *items), **at = items;
    for (struct census_entry *e = table; e; e = e->hh.next)
        *at++ = &e->item;
    return items;
}

void census_remove(struct census_entry **table, struct census_entry *e) {
    HASH_DEL(*table, e);
    free(e->item.key);
    free(e);
}

void census_clear(struct census_entry **table) {
    while (*table)
        census_remove(table, *table);
}
