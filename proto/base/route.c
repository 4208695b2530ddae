// SPDX-License-Identifier: Apache-2.0
#include "base/route.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"

/* ---- one binding ---- */

/* The word's end: a dot or the NUL. */
static size_t word_size(const char *text) {
    return strcspn(text, ".");
}

static const char *next_word(const char *text) {
    text += word_size(text);
    return *text ? text + 1 : NULL;
}

/* After a mismatch, the last '#' covers one more word. A NULL pointer is the end; the key "" has no
 * word, as in RabbitMQ. */
static bool topic_matches(const char *pattern, const char *key) {
    const char *hash = NULL, *from = NULL;
    pattern = *pattern ? pattern : NULL;
    key = *key ? key : NULL;
    while (key) {
        size_t size = pattern ? word_size(pattern) : 0;
        if (pattern && size == 1 && *pattern == '#') {
            hash = pattern = next_word(pattern);
            from = key;
            if (!pattern)
                return true;
        } else if (pattern && ((size == 1 && *pattern == '*') ||
                               (size == word_size(key) && memcmp(pattern, key, size) == 0))) {
            pattern = next_word(pattern);
            key = next_word(key);
        } else if (hash) {
            pattern = hash;
            key = from = next_word(from);
        } else {
            return false;
        }
    }
    while (pattern && word_size(pattern) == 1 && *pattern == '#')
        pattern = next_word(pattern);
    return !pattern;
}

static bool same_bytes(const char *a, size_t a_size, const char *b, size_t b_size) {
    return a_size == b_size && (!a_size || memcmp(a, b, a_size) == 0);
}

static bool has_header(const struct route_message *m, const struct route_header *wanted) {
    for (size_t i = 0; i < m->headers_count; i++) {
        const struct route_header *h = &m->headers[i];
        if (same_bytes(h->name, h->name_size, wanted->name, wanted->name_size) &&
            (!wanted->value || same_bytes(h->value, h->value_size, wanted->value, wanted->value_size)))
            return true;
    }
    return false;
}

static bool headers_match(const struct binding *b, const struct route_message *m) {
    struct decoder d = decoder_of(b->headers, b->headers_size);
    struct route_header wanted;
    while (binding_header_next(&d, &wanted))
        if (has_header(m, &wanted) == b->match_any)
            return b->match_any;
    return !b->match_any;
}

/* ---- from exchange to exchange ---- */

struct walk {
    const struct exchanges *table;
    const struct route_message *message;
    struct routes *out;
    const struct exchange *first;
    bool *seen;    /* by place in the table; NULL until there is a second exchange */
    size_t *later; /* places that are still to be visited */
    size_t later_count;
    size_t delayed_count; /* places of delayed exchanges, from the end of `later`; they are visited last */
    bool delayed;         /* one of them was visited */
};

static void add_target(struct routes *r, const char *mailbox, bool foreign, bool delayed) {
    xgrow(&r->items, &r->capacity, r->count + 1, sizeof *r->items);
    r->items[r->count++] = (struct route_target){mailbox, foreign, delayed};
}

static void visit_later(struct walk *w, const char *name) {
    const struct exchange *e = exchanges_find(w->table, name);
    if (!e || e == w->first)
        return;
    if (!w->seen) {
        w->seen = xcalloc(w->table->count, sizeof *w->seen);
        w->later = xcalloc(w->table->count, sizeof *w->later);
    }
    size_t place = (size_t)(e - w->table->items);
    if (!w->seen[place])
        w->later[e->delayed && !w->delayed ? w->table->count - ++w->delayed_count : w->later_count++] = place;
    w->seen[place] = true;
}

static const char *key_at(const struct route_message *m, size_t i) {
    return i ? m->more_keys[i - 1] : m->key;
}

/* True: a binding matches. */
static bool follow_bindings(struct walk *w, const struct exchange *e, enum exchange_type type,
                            const char *key) {
    bool matched = false;
    for (size_t i = type == EXCHANGE_DIRECT ? exchange_first_binding(e, key) : 0; i < e->count; i++) {
        const struct binding *b = &e->bindings[i];
        if (type == EXCHANGE_DIRECT && strcmp(b->key, key) != 0)
            break;
        if ((type == EXCHANGE_TOPIC && !topic_matches(b->key, key)) ||
            (type == EXCHANGE_HEADERS && !headers_match(b, w->message)))
            continue;
        matched = true;
        if (b->to_exchange)
            visit_later(w, b->mailbox);
        else
            add_target(w->out, b->mailbox, b->foreign, w->delayed);
    }
    return matched;
}

static void visit(struct walk *w, const struct exchange *e) {
    const struct route_message *m = w->message;
    bool matched = false, by_key = e->type == EXCHANGE_DIRECT || e->type == EXCHANGE_TOPIC;
    w->delayed |= e->delayed;
    if (!m)
        follow_bindings(w, e, EXCHANGE_FANOUT, "");
    for (size_t i = 0; m && i <= (by_key ? m->more_keys_count : 0); i++)
        matched |= follow_bindings(w, e, e->type, key_at(m, i));
    if (!matched && e->alternate[0])
        visit_later(w, e->alternate);
}

static int target_compare(const void *a, const void *b) {
    return strcmp(((const struct route_target *)a)->mailbox, ((const struct route_target *)b)->mailbox);
}

static void keep_each_once(struct routes *r) {
    size_t kept = 1;
    if (r->count < 2)
        return;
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
    out->count = 0;
    if (message && route_is_default(exchange)) {
        xgrow(&out->addresses, &out->addresses_capacity, message->more_keys_count + 1,
              sizeof *out->addresses);
        for (size_t i = 0; i <= message->more_keys_count; i++)
            if (route_default_target(exchange, key_at(message, i), out->addresses[i]))
                add_target(out, out->addresses[i], false, false);
    } else {
        struct walk w = {.table = x, .message = message, .out = out, .first = exchanges_find(x, exchange)};
        if (!w.first)
            return exchange_is_built_in(exchange);
        visit(&w, w.first);
        while (w.later_count || w.delayed_count)
            visit(&w, &x->items[w.later[w.later_count ? --w.later_count : x->count - w.delayed_count--]]);
        free(w.seen);
        free(w.later);
    }
    keep_each_once(out);
    return true;
}

void routes_free(struct routes *r) {
    free(r->items);
    free(r->addresses);
    *r = (struct routes){0};
}
