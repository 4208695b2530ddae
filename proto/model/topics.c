// SPDX-License-Identifier: Apache-2.0
/*
 * An exchange's bindings are sorted by key, so the patterns that start with the same words are neighbours:
 * all are in the subtree of the topmost one. That makes the tree an index by word, with no memory of its own.
 *
 * The search extends a pattern word by word, with '#', '*' or a word of the routing key, as long as some
 * binding starts with it. It carries the set of all places in the routing key at which the pattern may end.
 * So it tries each pattern once, however many '#' there are.
 *
 * With long keys and many wildcards, that search costs more than a look at each pattern. Then it gives up,
 * and a scan takes one step for each word of each pattern.
 */
#include "model/topics.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL /* so that base/ needs no further library */
#include <xxhash.h>

#include "base/xalloc.h"
#include "model/exchange_table.h"

enum {
    WORDS_MAX = EXCHANGE_KEY_BYTES_MAX + 1,
    WORD_SLOTS = 4 * WORDS_MAX,
    EXTEND_STEPS = 8,
    BINDING_STEPS = 2,
    SEARCH_STEPS = 512 /* that the search may take, and BINDING_STEPS for each binding */
};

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
    size_t steps, steps_max;
    const struct binding **found;
    size_t found_count, found_capacity;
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

static void note_found(struct search *s, const struct binding *first) {
    xgrow(&s->found, &s->found_capacity, s->found_count + 1, sizeof(const struct binding *));
    s->found[s->found_count++] = first;
}

static void report(struct search *s, struct avl_node *top, size_t size) {
    struct word whole = {s->pattern, size + 1};
    s->pattern[size] = '\0';
    struct avl_node *n = avl_from(top, by_start, &whole);
    if (n && by_start(&whole, n) == 0)
        note_found(s, &stored_binding_of(n)->binding);
}

static void branch(struct search *s, struct avl_node *top, size_t size, const struct places *at);

/* Appends a word to the first `size` bytes of the pattern, which may then end at the places `at`. */
// NOLINTNEXTLINE(misc-no-recursion): each level adds a byte to the pattern
static void extend(struct search *s, struct avl_node *top, size_t size, struct word w,
                   const struct places *at) {
    s->steps += EXTEND_STEPS;
    if (size + w.size > EXCHANGE_KEY_BYTES_MAX || s->steps > s->steps_max)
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
    s->steps += s->count / 2;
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
    for (size_t i = first; i < s->count && s->steps <= s->steps_max; i++) {
        struct places after = {0};
        if (!has(at, i) || has(&tried, i + 1) || same(s->words[i], ANY_WORDS) || same(s->words[i], ONE_WORD))
            continue;
        s->steps += (s->count - i) / 2;
        for (size_t k = i; k < s->count; k++)
            if (has(at, k) && same(s->words[i], s->words[k])) {
                add(&after, k + 1);
                add(&tried, k + 1);
            }
        extend(s, top, size, s->words[i], &after);
    }
}

/* ---- the scan ---- */

/* A hash table of the routing key's words. */
struct word_index {
    uint16_t slots[WORD_SLOTS];          /* the place after the word's first use; 0: empty */
    struct places before[WORDS_MAX + 1]; /* for each value of a slot: the places before that word */
    struct places before_any;
};

static uint16_t *word_slot(const struct search *s, struct word_index *index, struct word w) {
    size_t at = XXH3_64bits(w.text, w.size);
    while (index->slots[at % WORD_SLOTS] && !same(s->words[index->slots[at % WORD_SLOTS] - 1], w))
        at++;
    return &index->slots[at % WORD_SLOTS];
}

/* Moves the places over one word of a pattern. False: none is left. */
static bool advance(const struct search *s, struct word_index *index, struct word w, struct places *at) {
    size_t used = s->count / 64 + 1;
    uint64_t carry = 0, any = 0;
    if (w.size == 1 && *w.text == '#') { /* the first place and all later ones */
        for (size_t i = 0; i < used; i++)
            any = at->bits[i] = any ? UINT64_MAX : at->bits[i] | (0 - at->bits[i]);
        return true;
    }
    const struct places *before =
        w.size == 1 && *w.text == '*' ? &index->before_any : &index->before[*word_slot(s, index, w)];
    for (size_t i = 0; i < used; i++) {
        uint64_t moving = at->bits[i] & before->bits[i];
        any |= at->bits[i] = moving << 1 | carry;
        carry = moving >> 63;
    }
    return any;
}

/* What the words of the previous pattern have led to. The next pattern often starts with the same words. */
struct trail {
    const char *pattern;
    size_t count;
    struct {
        size_t start; /* of a word in the pattern */
        struct places before;
    } words[WORDS_MAX];
};

/* False also for a pattern that equals the previous one. */
static bool matches_anew(struct search *s, struct word_index *index, struct trail *t, const char *pattern) {
    size_t common = 0;
    while (t->pattern && pattern[common] == t->pattern[common])
        if (!pattern[common++])
            return false;
    t->pattern = pattern;
    while (t->words[t->count - 1].start > common)
        t->count--;
    if (!*pattern)
        return !s->count;
    struct places at = t->words[t->count - 1].before;
    for (size_t start = t->words[t->count - 1].start;;) {
        const char *word = pattern + start, *end = strchrnul(word, '.');
        s->steps++;
        if (!advance(s, index, (struct word){word, (size_t)(end - word)}, &at))
            return false;
        if (!*end)
            return has(&at, s->count);
        t->words[t->count].start = start = (size_t)(end - pattern) + 1;
        t->words[t->count++].before = at;
    }
}

static void scan(struct search *s, const struct exchange *e) {
    struct word_index index = {0};
    struct trail trail = {.count = 1, .words[0].before = {{1}}};
    for (size_t i = 0; i < s->count; i++) {
        uint16_t *slot = word_slot(s, &index, s->words[i]);
        if (!*slot)
            *slot = (uint16_t)(i + 1);
        add(&index.before[*slot], i);
        add(&index.before_any, i);
    }
    s->found_count = 0;
    BINDINGS_EACH(e, b) {
        if (matches_anew(s, &index, &trail, b->key))
            note_found(s, b);
        s->steps += BINDING_STEPS;
    }
}

size_t topics_match(const struct exchange *e, const char *key,
                    void (*found)(void *ctx, const struct binding *first), void *ctx) {
    struct search s; /* too large to be zeroed for each message */
    s.count = s.steps = s.found_count = s.found_capacity = 0;
    s.steps_max = SEARCH_STEPS + e->count * BINDING_STEPS;
    s.found = NULL;
    for (bool more = *key; more; key++) {
        if (s.count == WORDS_MAX)
            return s.count;
        size_t size = strcspn(key, ".");
        s.words[s.count++] = (struct word){key, size};
        key += size;
        more = *key;
    }
    if (!s.count)
        report(&s, e->bindings.root, 0);
    branch(&s, e->bindings.root, 0, &(struct places){{1}});
    if (s.steps > s.steps_max)
        scan(&s, e);
    for (size_t i = 0; i < s.found_count; i++)
        found(ctx, s.found[i]);
    free((void *)s.found);
    return s.steps;
}
