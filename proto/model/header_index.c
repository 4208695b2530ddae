// SPDX-License-Identifier: Apache-2.0
/*
 * An entry has the hashes of headers that together satisfy a binding. So a binding that needs all its headers
 * has one entry, and a binding that needs any has one for each. Entries are sorted by their hashes like words
 * by their letters. If a message lacks a hash of an entry, the search jumps to the next hash that the message
 * has in that place. Hashes may collide, so the caller checks each binding that is found.
 */
#include "model/header_index.h"

#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL /* so that base/ needs no further library */
#include <xxhash.h>

#include "base/xalloc.h"
#include "model/death_headers.h"
#include "model/exchange_table.h"

#define BEYOND UINT64_MAX /* above the hash of each header */

enum { ENTRY_STEPS = 4 };

struct entry {
    struct avl_node node;
    const struct binding *binding;
    size_t count;
    uint64_t hashes[];
};

struct entry_key {
    uint64_t hashes[BINDING_HEADERS_MAX];
    size_t count;
    const struct binding *binding; /* NULL: below all entries with these hashes */
    bool after_target;             /* above the entries with these hashes and the binding's target */
};

uint64_t header_hash(const struct route_header *h, bool by_value) {
    uint64_t name = XXH3_64bits(h->name, h->name_size);
    uint32_t value = by_value ? (uint32_t)XXH3_64bits_withSeed(h->value, h->value_size, name) | 1 : 0;
    return name >> 33 << 32 | value;
}

static struct entry *entry_at(const struct avl_node *node) {
    exchanges_visits++;
    return node ? AVL_ITEM(node, struct entry, node) : NULL;
}

static int by_entry(const void *entry_key, const struct avl_node *node) {
    const struct entry_key *key = entry_key;
    const struct entry *e = entry_at(node);
    for (size_t i = 0; i < key->count && i < e->count; i++)
        if (key->hashes[i] != e->hashes[i])
            return key->hashes[i] < e->hashes[i] ? -1 : 1;
    if (key->count != e->count || !key->binding)
        return key->count > e->count ? 1 : -1;
    int order = strcmp(key->binding->mailbox, e->binding->mailbox);
    order = order ? order : key->binding->to_exchange - e->binding->to_exchange;
    return order ? order : key->after_target ? 1 : binding_compare(key->binding, e->binding);
}

/* ---- changing ---- */

static size_t change_entry(struct header_index *index, const struct entry_key *key, bool adds) {
    struct avl_node *next = avl_from(index->entries.root, by_entry, key);
    size_t hashes_size = key->count * sizeof *key->hashes;
    if (adds) {
        struct entry *e = xmalloc(sizeof *e + hashes_size);
        *e = (struct entry){.binding = key->binding, .count = key->count};
        memcpy(e->hashes, key->hashes, hashes_size);
        avl_insert(&index->entries, &e->node, next);
    } else {
        avl_remove(&index->entries, next);
        free(entry_at(next));
    }
    return exchanges_allocated(sizeof(struct entry) + hashes_size);
}

static size_t change_entries(struct header_index *index, const struct binding *b, bool adds) {
    struct decoder d = decoder_of(b->headers, b->headers_size);
    struct entry_key key = {.binding = b};
    size_t memory = 0;
    for (struct route_header h; binding_header_next(&d, &h);) {
        if (death_header_is_history(h.name, h.name_size))
            index->history_headers += adds ? 1 : -1;
        if (key.count < BINDING_HEADERS_MAX)
            key.hashes[key.count++] = header_hash(&h, h.value != NULL);
        if (b->match_any) {
            memory += change_entry(index, &key, adds);
            key.count = 0;
        }
    }
    return b->match_any ? memory : change_entry(index, &key, adds);
}

size_t header_index_add(struct header_index *index, const struct binding *b) {
    return change_entries(index, b, true);
}

size_t header_index_remove(struct header_index *index, const struct binding *b) {
    return change_entries(index, b, false);
}

static void entry_free(struct avl_node *node) {
    free(entry_at(node));
}

void header_index_free(struct header_index *index) {
    avl_clear(&index->entries, entry_free);
}

/* ---- searching ---- */

/* The lowest hash of the message that is not below `least`. */
static uint64_t hash_from(const struct header_search *s, uint64_t least) {
    uint64_t lowest = BEYOND;
    for (size_t i = 0; i < s->hashes_count; i++)
        lowest = s->hashes[i] >= least && s->hashes[i] < lowest ? s->hashes[i] : lowest;
    *s->steps += 1 + s->hashes_count / 16;
    return lowest;
}

/* Returns whether the message has all hashes of the entry. Otherwise the search goes on at the key. */
static bool has_hashes(const struct header_search *s, const struct entry *e, struct entry_key *key) {
    for (key->count = 0; key->count < e->count;) {
        uint64_t wanted = e->hashes[key->count], found = hash_from(s, wanted);
        key->hashes[key->count++] = found;
        if (found != wanted)
            return false;
    }
    return true;
}

bool header_index_search(const struct exchange *exchange, const struct header_search *s) {
    struct avl_node *root = exchange->by_headers.entries.root;
    struct entry_key key = {.after_target = true};
    const struct entry *e = entry_at(avl_from(root, by_entry, &key));
    for (size_t left = exchange->count; e && left; left--) {
        bool is_candidate = has_hashes(s, e, &key);
        bool matches = is_candidate && s->try_binding(s->ctx, e->binding);
        key.binding = matches ? e->binding : NULL;
        *s->steps += ENTRY_STEPS;
        e = entry_at(avl_next(&e->node));
        if (e && (matches || !is_candidate) && by_entry(&key, &e->node) > 0)
            e = entry_at(avl_from(root, by_entry, &key));
    }
    return !e;
}
