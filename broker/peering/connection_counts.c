// SPDX-License-Identifier: Apache-2.0
#include "peering/connection_counts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "model/queue_names.h"

struct connection_count *count_table_find(struct connection_count *table, const char *key) {
    struct connection_count *e;
    HASH_FIND_STR(table, key, e);
    return e;
}

struct connection_count *count_table_at(struct connection_count **table, const char *key) {
    struct connection_count *e = count_table_find(*table, key);
    if (e)
        return e;
    e = xcalloc(1, sizeof *e);
    e->item = *NEW(census_item, .key = xstrdup(key));
    HASH_ADD_KEYPTR(hh, *table, e->item.key, strlen(key), e);
    return e;
}

struct connection_count *count_table_of(struct connection_count **table, enum count_kind kind,
                                        const char *name) {
    char key[1 + ROUTE_NAME_BYTES];
    snprintf(key, sizeof key, "%c%s", (char)kind, name);
    return count_table_at(table, key);
}

void count_table_add(struct connection_count **table, const Mr__Census *m) {
    for (size_t i = 0; i < m->n_items; i++) {
        Mr__CensusItem *sum = &count_table_at(table, m->items[i]->key)->item;
        sum->held += m->items[i]->held;
        sum->wanted += m->items[i]->wanted;
    }
}

Mr__CensusItem **count_table_items(struct connection_count *table) {
    Mr__CensusItem **items = xcalloc(HASH_COUNT(table) + 1, sizeof *items), **at = items;
    for (struct connection_count *e = table; e; e = e->hh.next)
        *at++ = &e->item;
    return items;
}

void count_table_remove(struct connection_count **table, struct connection_count *e) {
    HASH_DEL(*table, e);
    free(e->item.key);
    free(e);
}

void count_table_clear(struct connection_count **table) {
    while (*table)
        count_table_remove(table, *table);
}
