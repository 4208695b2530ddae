// SPDX-License-Identifier: Apache-2.0
/*
 * An exchange's bindings are sorted by key, so the patterns that start with the same words are neighbours:
 * all are in the subtree of the topmost one. That makes the tree an index by word, with no memory of its own.
 *
 * The search extends a pattern word by word, with '#', '*' or a word of the routing key, as long as some
 * binding starts with it. It carries the set of all places in the routing key at which the pattern may end.
 * So it tries each pattern once, however many '#' there are.
 */
#include "base/topics.h"

#include <string.h>

#include "base/exchange_table.h"

enum { WORDS_MAX = EXCHANGE_KEY_BYTES_MAX + 1 };

struct word {
    const char *text;
    size_t size;
};

/* A set of places; place i has i words of the routing key before it. */
struct places {
    uint64_t bits[WORDS_MAX / 64 + 1];
};

struct search {
    struct word words[WORDS_MAX];
    size_t count;
    char pattern[EXCHANGE_KEY_BYTES_MAX + 1];
    void (*found)(void *ctx, const struct binding *b);
    void *ctx;
};

static const struct word ANY_WORDS = {"#", 1}, ONE_WORD = {"*", 1};

static bool has(const struct places *p, size_t place) {
    return p->bits[place / 64] >> place % 64 & 1;
}

static void add(struct places *p, size_t place) {
    p->bits[place / 64] |= (uint64_t)1 << place % 64;
}

static bool same(struct word a, struct word b) {
    return a.size == b.size && memcmp(a.text, b.text, a.size) == 0;
}

static int by_start(const void *key, const struct avl_node *node) {
    const struct word *start = key;
    return strncmp(start->text, stored_binding_of(node)->key, start->size);
}

static void report(struct search *s, struct avl_node *top, size_t size) {
    struct word whole = {s->pattern, size + 1};
    s->pattern[size] = '\0';
    for (struct avl_node *n = avl_from(top, by_start, &whole); n && by_start(&whole, n) == 0; n = avl_next(n))
        s->found(s->ctx, &stored_binding_of(n)->binding);
}

static void branch(struct search *s, struct avl_node *top, size_t size, const struct places *at);

/* Appends a word to the first `size` bytes of the pattern, which may then end at the places `at`. */
// NOLINTNEXTLINE(misc-no-recursion): each level adds a byte to the pattern
static void extend(struct search *s, struct avl_node *top, size_t size, struct word w,
                   const struct places *at) {
    if (size + w.size > EXCHANGE_KEY_BYTES_MAX)
        return;
    memcpy(s->pattern + size, w.text, w.size);
    size += w.size;
    top = avl_find(top, by_start, &(struct word){s->pattern, size});
    if (top && has(at, s->count))
        report(s, top, size);
    s->pattern[size++] = '.';
    top = avl_find(top, by_start, &(struct word){s->pattern, size});
    if (top)
        branch(s, top, size, at);
}

/* Tries each word that may follow the first `size` bytes of the pattern. `at` is not empty. */
// NOLINTNEXTLINE(misc-no-recursion)
static void branch(struct search *s, struct avl_node *top, size_t size, const struct places *at) {
    struct places after_any = {0}, after_one = {0}, tried = {0};
    size_t first = 0;
    while (!has(at, first))
        first++;
    for (size_t i = first; i <= s->count; i++) {
        add(&after_any, i);
        if (i < s->count && has(at, i))
            add(&after_one, i + 1);
    }
    extend(s, top, size, ANY_WORDS, &after_any);
    if (first < s->count)
        extend(s, top, size, ONE_WORD, &after_one);
    for (size_t i = first; i < s->count; i++) {
        struct places after = {0};
        if (!has(at, i) || has(&tried, i + 1) || same(s->words[i], ANY_WORDS) || same(s->words[i], ONE_WORD))
            continue;
        for (size_t k = i; k < s->count; k++)
            if (has(at, k) && same(s->words[i], s->words[k])) {
                add(&after, k + 1);
                add(&tried, k + 1);
            }
        extend(s, top, size, s->words[i], &after);
    }
}

void topics_match(const struct exchange *e, const char *key,
                  void (*found)(void *ctx, const struct binding *b), void *ctx) {
    struct search s; /* too large to be zeroed for each message */
    s.count = 0;
    s.found = found;
    s.ctx = ctx;
    for (bool more = *key; more; key++) {
        if (s.count == WORDS_MAX)
            return;
        size_t size = strcspn(key, ".");
        s.words[s.count++] = (struct word){key, size};
        key += size;
        more = *key;
    }
    if (!s.count)
        report(&s, e->bindings.root, 0);
    branch(&s, e->bindings.root, 0, &(struct places){{1}});
}
