// SPDX-License-Identifier: Apache-2.0
#include "model/route.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/xalloc.h"
#include "model/death_headers.h"
#include "model/header_index.h"
#include "model/topics.h"

/* ---- one binding ---- */

static bool same_bytes(const char *a, size_t a_size, const char *b, size_t b_size) {
    return a_size == b_size && (!a_size || memcmp(a, b, a_size) == 0);
}

enum { HEADER_SLOTS = 512 }; /* many more than a message has headers */

/* A hash table of a message's headers. Each has a slot for its name, and one for name and value. */
struct header_table {
    const struct route_message *message;
    uint8_t slots[2][HEADER_SLOTS]; /* the header's number, from 1 */
    uint64_t hashes[];              /* two for each header */
};

/* The slot of a header that matches, or the empty one where it would be. */
static uint8_t *header_slot(struct header_table *index, const struct route_header *wanted, bool by_value,
                            uint64_t hash) {
    for (uint64_t at = hash ^ hash >> 32;; at++) {
        uint8_t *slot = &index->slots[by_value][at % HEADER_SLOTS];
        const struct route_header *h = *slot ? &index->message->headers[*slot - 1] : NULL;
        if (!h || (same_bytes(h->name, h->name_size, wanted->name, wanted->name_size) &&
                   (!by_value || same_bytes(h->value, h->value_size, wanted->value, wanted->value_size))))
            return slot;
    }
}

static struct header_table *header_table_new(const struct route_message *m) {
    struct header_table *index = xcalloc(1, sizeof *index + 2 * m->headers_count * sizeof *index->hashes);
    CHECK(m->headers_count <= UINT8_MAX);
    index->message = m;
    for (size_t i = 0; i < 2 * m->headers_count; i++) {
        index->hashes[i] = header_hash(&m->headers[i / 2], i % 2);
        *header_slot(index, &m->headers[i / 2], i % 2, index->hashes[i]) = (uint8_t)(i / 2 + 1);
    }
    return index;
}

static bool headers_match(const struct binding *b, struct header_table *index, struct routes *out) {
    struct decoder d = decoder_of(b->headers, b->headers_size);
    struct route_header wanted;
    while (binding_header_next(&d, &wanted)) {
        bool by_value = wanted.value != NULL;
        bool has = *header_slot(index, &wanted, by_value, header_hash(&wanted, by_value));
        out->steps++;
        out->by_history |= death_header_is_history(wanted.name, wanted.name_size);
        if (has == b->match_any)
            return b->match_any;
    }
    return !b->match_any;
}

/* ---- from exchange to exchange ---- */

enum { TARGET_STEPS = 4, STOP_STEPS = 32 };

struct stop {
    struct avl_node node;
    const struct exchange *exchange;
    struct stop *next;
};

struct followed {
    const struct binding *first;
    UT_hash_handle hh;
};

struct walk {
    const struct exchanges *table;
    const struct route_message *message;
    struct routes *out;
    const struct exchange *first;
    struct avl seen;              /* the stops, by the name of their exchange */
    struct stop *later;           /* those that are still to be visited */
    struct stop *later_delayed;   /* delayed exchanges are visited last */
    bool delayed;                 /* one of them was visited */
    bool matched;                 /* a binding of the current exchange */
    struct followed *followed;    /* in the current exchange */
    struct header_table *headers; /* NULL: not needed yet */
    size_t further_steps;
};

static int stop_compare(const void *name, const struct avl_node *node) {
    return strcmp(name, AVL_ITEM(node, struct stop, node)->exchange->name);
}

static void stop_free(struct avl_node *node) {
    free(AVL_ITEM(node, struct stop, node));
}

static void add_target(struct routes *r, const char *mailbox, bool foreign, bool delayed) {
    xgrow(&r->items, &r->capacity, r->count + 1, sizeof *r->items);
    r->items[r->count++] = (struct route_target){mailbox, foreign, delayed};
}

static void visit_later(struct walk *w, const struct exchange *e) {
    if (!e || e == w->first || avl_find(w->seen.root, stop_compare, e->name))
        return;
    struct stop *stop = xmalloc(sizeof *stop),
                **list = e->delayed && !w->delayed ? &w->later_delayed : &w->later;
    *stop = (struct stop){.exchange = e, .next = *list};
    *list = stop;
    avl_insert(&w->seen, &stop->node, avl_from(w->seen.root, stop_compare, e->name));
}

/* NULL: all were visited. */
static const struct exchange *next_stop(struct walk *w) {
    struct stop **list = w->later ? &w->later : &w->later_delayed, *stop = *list;
    if (!stop)
        return NULL;
    *list = stop->next;
    return stop->exchange;
}

static const char *key_at(const struct route_message *m, size_t i) {
    return i ? m->more_keys[i - 1] : m->key;
}

static bool is_unbound(const struct route_message *m, const struct binding *b) {
    char name[NAME_BYTES_MAX + 2] = "";
    name_copy(name + 1, b->mailbox);
    return !b->to_exchange && memmem(m->unbound->data, m->unbound->size, name, strlen(b->mailbox) + 2);
}

static void follow(void *walk, const struct binding *b) {
    struct walk *w = walk;
    if (w->message && w->message->unbound && is_unbound(w->message, b))
        return;
    w->matched = true;
    w->out->steps += b->to_exchange ? STOP_STEPS : TARGET_STEPS;
    if (b->to_exchange)
        visit_later(w, exchanges_find(w->table, b->mailbox));
    else
        add_target(w->out, b->mailbox, b->foreign, w->delayed);
}

/* Follows a binding and the next ones with its key, unless another key of the message has led to them. */
static void follow_equal(void *walk, const struct binding *first) {
    struct walk *w = walk;
    if (w->message->more_keys_count) {
        struct followed *f;
        HASH_FIND_PTR(w->followed, &first, f);
        if (f)
            return;
        f = xmalloc(sizeof *f);
        f->first = first;
        HASH_ADD_PTR(w->followed, first, f);
    }
    for (const struct binding *b = first; b && strcmp(b->key, first->key) == 0; b = binding_next(b))
        follow(w, b);
}

/* Returns the steps of the search. */
static size_t follow_key(struct walk *w, const struct exchange *e, const char *key) {
    if (e->type == EXCHANGE_TOPIC)
        return topics_match(e, key, follow_equal, w);
    const struct binding *b = exchange_first_binding(e, key);
    if (b && strcmp(b->key, key) == 0)
        follow_equal(w, b);
    return 1;
}

static void follow_keys(struct walk *w, const struct exchange *e) {
    w->out->by_key = true;
    for (size_t i = 0; i <= w->message->more_keys_count && !w->out->too_costly; i++) {
        size_t steps = follow_key(w, e, key_at(w->message, i));
        w->out->steps += steps;
        w->further_steps += i ? steps : 0;
        w->out->too_costly = w->further_steps > ROUTE_STEPS_MAX;
    }
    HASH_FREE_ALL(w->followed, free);
}

static bool follow_if_matching(void *walk, const struct binding *b) {
    struct walk *w = walk;
    bool matches = headers_match(b, w->headers, w->out);
    if (matches)
        follow(w, b);
    return matches;
}

static void follow_headers(struct walk *w, const struct exchange *e) {
    const struct route_message *m = w->message;
    bool has_history = e->by_headers.history_headers > 0;
    w->out->by_headers = true;
    if (!w->headers)
        w->headers = header_table_new(m);
    if (!has_history || !m->exact_history) {
        struct header_search search = {w->headers->hashes, 2 * m->headers_count, follow_if_matching, w,
                                       &w->out->steps};
        w->out->by_history |= has_history;
        if (header_index_search(e, &search))
            return;
    }
    BINDINGS_EACH(e, b) {
        follow_if_matching(w, b);
    }
}

static void visit(struct walk *w, const struct exchange *e) {
    const struct route_message *m = w->message;
    w->delayed |= e->delayed;
    w->matched = false;
    if (m && (e->type == EXCHANGE_DIRECT || e->type == EXCHANGE_TOPIC)) {
        follow_keys(w, e);
    } else if (m && e->type == EXCHANGE_HEADERS) {
        follow_headers(w, e);
    } else {
        BINDINGS_EACH(e, b) {
            follow(w, b);
        }
    }
    w->out->spares_alternate |= w->matched && e->alternate[0];
    if ((!m || !w->matched) && e->alternate[0])
        visit_later(w, exchanges_find(w->table, e->alternate));
}

static int target_compare(const void *a, const void *b) {
    return strcmp(((const struct route_target *)a)->mailbox, ((const struct route_target *)b)->mailbox);
}

static void keep_each_once(struct routes *r) {
    size_t kept = 1, sorted = 1;
    if (r->count < 2)
        return;
    while (sorted < r->count && target_compare(&r->items[sorted - 1], &r->items[sorted]) <= 0)
        sorted++;
    if (sorted < r->count)
        qsort(r->items, r->count, sizeof *r->items, target_compare);
    for (size_t i = 1; i < r->count; i++)
        if (target_compare(&r->items[kept - 1], &r->items[i]) != 0)
            r->items[kept++] = r->items[i];
        else
            r->items[kept - 1].delayed &= r->items[i].delayed;
    r->count = kept;
}

bool route_targets(const struct exchanges *x, const char *exchange, const struct route_message *message,
                   struct routes *out) {
    out->count = out->steps = 0;
    out->by_key = out->by_headers = out->by_history = out->spares_alternate = out->too_costly = false;
    if (message && route_is_default(exchange)) {
        out->by_key = true;
        xgrow(&out->addresses, &out->addresses_capacity, message->more_keys_count + 1,
              sizeof *out->addresses);
        for (size_t i = 0; i <= message->more_keys_count; i++)
            if (route_default_target(exchange, key_at(message, i), out->addresses[i]))
                add_target(out, out->addresses[i], false, false);
    } else {
        struct walk w = {.table = x, .message = message, .out = out, .first = exchanges_find(x, exchange)};
        if (!w.first)
            return exchange_is_built_in(exchange);
        for (const struct exchange *e = w.first; e; e = next_stop(&w))
            visit(&w, e);
        free(w.headers);
        avl_clear(&w.seen, stop_free);
    }
    keep_each_once(out);
    return true;
}

/* True: the first exchange leads straight to the target. Otherwise, all that do are visited later. */
static bool step_back(struct walk *w, const char *target, bool is_exchange) {
    const struct exchanges *x = w->table;
    const struct exchange *e = NULL;
    if (exchange_binds(x, w->first, target, is_exchange) ||
        (is_exchange && strcmp(w->first->alternate, target) == 0))
        return true;
    while ((e = exchanges_bound_to(x, target, is_exchange, e)))
        visit_later(w, e);
    while (is_exchange && (e = exchanges_with_alternate(x, target, e)))
        visit_later(w, e);
    return false;
}

bool route_reaches(const struct exchanges *x, const char *exchange, const char *mailbox) {
    struct walk w = {.table = x, .first = exchanges_find(x, exchange)};
    bool reaches = w.first && step_back(&w, mailbox, false);
    for (const struct exchange *e = next_stop(&w); e && !reaches; e = next_stop(&w))
        reaches = step_back(&w, e->name, true);
    avl_clear(&w.seen, stop_free);
    return reaches;
}

bool routes_have(const struct routes *r, const char *mailbox) {
    for (size_t i = 0; i < r->count; i++)
        if (strcmp(r->items[i].mailbox, mailbox) == 0)
            return true;
    return false;
}

void routes_free(struct routes *r) {
    free(r->items);
    free(r->addresses);
    *r = (struct routes){0};
}
