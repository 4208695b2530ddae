// SPDX-License-Identifier: Apache-2.0
/* The indexes of the table: they agree with a plain search, and their work does not grow with the table. */
#include "model/exchange_table.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "model/exchange_news.h"
#include "model/route.h"
#include "model/topics.h"

static struct exchanges table;
static struct rng rng;

static enum err change(enum exchange_action action, const char *exchange, const char *key, const char *target,
                       bool to_exchange) {
    struct exchange_change c = {.action = action, .binding.to_exchange = to_exchange};
    name_copy(c.exchange, exchange);
    name_copy(c.binding.mailbox, target);
    snprintf(c.binding.key, sizeof c.binding.key, "%s", key);
    return exchanges_change(&table, &c, NULL);
}

static void bind(const char *exchange, const char *key, const char *mailbox) {
    cr_assert_eq(change(EXCHANGE_BIND, exchange, key, mailbox, false), ERR_OK);
}

Test(exchange_table, a_deletion_with_many_bindings_makes_few_edits) {
    struct encoder edits = {0};
    struct exchanges copy = {0};
    char key[16];
    table.edits = &edits;
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(key, sizeof key, "k%u", i);
        bind("amq.direct", key, i % 100 ? "many" : "few");
        bind("amq.topic", key, key);
    }
    size_t before = edits.size;
    exchanges_forget(&table, "many");
    cr_assert_eq(change(EXCHANGE_DELETE, "amq.topic", "", "", false), ERR_OK);
    cr_assert_lt(edits.size - before, before / 100);
    struct decoder d = decoder_of(edits.data, edits.size);
    cr_assert(exchange_edits_apply(&copy, &d));
    cr_assert(table.bindings_count == 10 && copy.bindings_count == 10 && copy.memory == table.memory);
    BINDINGS_EACH(exchanges_find(&copy, "amq.direct"), b) {
        cr_assert(exchange_find_binding(exchanges_find(&table, "amq.direct"), b));
    }
    exchanges_free(&copy);
    encoder_free(&edits);
}

/* ---- topics ---- */

static const char *after_word(const char *text) {
    const char *dot = strchr(text, '.');
    return dot ? dot + 1 : NULL;
}

/* The definition of a match. NULL: no words are left. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool matches(const char *pattern, const char *key) {
    if (!pattern)
        return !key;
    size_t size = strcspn(pattern, ".");
    if (size == 1 && *pattern == '#')
        return matches(after_word(pattern), key) || (key && matches(pattern, after_word(key)));
    if (!key)
        return false;
    bool word = (size == 1 && *pattern == '*') || (size == strcspn(key, ".") && !memcmp(pattern, key, size));
    return word && matches(after_word(pattern), after_word(key));
}

/* Some of these words sort before the dot, some after it. */
static const char *random_key(void) {
    static const char *const words[] = {"a", "a", "b", "#", "#", "*", "*", "", "a-", "ab", "#a", "\xc3\xa4"};
    static char key[64];
    size_t size = 0;
    key[0] = '\0';
    for (uint64_t i = 0, count = rng_below(&rng, 6); i < count; i++)
        size += (size_t)snprintf(key + size, sizeof key - size, "%s%s", i ? "." : "",
                                 words[rng_below(&rng, sizeof words / sizeof *words)]);
    return key;
}

struct found {
    const char *key;
    size_t count, wrong;
};

static void on_found(void *ctx, const struct binding *b) {
    struct found *f = ctx;
    for (const struct binding *equal = b; equal && !strcmp(equal->key, b->key); equal = binding_next(equal))
        f->count++;
    f->wrong += !matches(*b->key ? b->key : NULL, f->key);
}

Test(exchange_table, the_index_of_topics_agrees_with_plain_matching) {
    for (unsigned round = 0; round < 4000; round++) {
        if (round % 400 == 0)
            exchanges_free(&table);
        bind("amq.topic", random_key(), round % 2 ? "odd" : "even");
        const struct exchange *e = exchanges_find(&table, "amq.topic");
        const char *key = random_key();
        struct found f = {.key = *key ? key : NULL};
        size_t expected = 0;
        topics_match(e, key, on_found, &f);
        BINDINGS_EACH(e, b) {
            expected += matches(*b->key ? b->key : NULL, f.key);
        }
        cr_assert(f.count == expected && !f.wrong, "round %u, key '%s'", round, key);
    }
}

static size_t count_targets(const char *exchange, const char *key) {
    struct routes routes = {0};
    route_targets(&table, exchange, &(struct route_message){.key = key}, &routes);
    size_t count = routes.count;
    routes_free(&routes);
    return count;
}

/* Words from `choices`, with a '#' at about two places if `wild`. */
static const char *long_key(const char *choices, size_t words, bool wild) {
    static char key[EXCHANGE_KEY_BYTES_MAX + 1];
    for (size_t i = 0; i < words; i++) {
        key[2 * i] = choices[rng_below(&rng, strlen(choices))];
        key[2 * i + 1] = i + 1 < words ? '.' : '\0';
    }
    for (int i = 0; wild && i < 2; i++)
        key[2 * rng_below(&rng, words)] = '#';
    return key;
}

Test(exchange_table, costly_patterns_are_scanned_with_the_same_result) {
    size_t matched = 0;
    for (unsigned round = 0; round < 150; round++) {
        bind("amq.topic", long_key("********************ab", 1 + rng_below(&rng, 128), true), "long");
        bind("amq.topic", random_key(), "short");
    }
    const struct exchange *e = exchanges_find(&table, "amq.topic");
    for (size_t words = 23; words <= 128; words += words < 60 ? 40 : words < 65 ? 1 : 21) {
        struct found f = {.key = long_key("aaabbc*#", words, false)};
        size_t expected = 0, before = exchanges_visits;
        topics_match(e, f.key, on_found, &f);
        cr_assert_lt(exchanges_visits - before, 20 * e->count);
        BINDINGS_EACH(e, b) {
            expected += matches(*b->key ? b->key : NULL, f.key);
        }
        cr_assert(f.count == expected && !f.wrong, "key '%s'", f.key);
        matched += expected;
    }
    cr_assert_gt(matched, 100);
}

Test(exchange_table, further_keys_do_not_multiply_the_work) {
    enum { KEYS = 1024, BINDINGS = 1000 };
    const char *keys[KEYS];
    struct routes routes = {0};
    char name[16];
    for (unsigned i = 0; i < BINDINGS; i++) {
        snprintf(name, sizeof name, "m%u", i);
        bind("amq.topic", "#", name);
    }
    for (size_t i = 0; i < KEYS; i++)
        keys[i] = "a";
    route_targets(&table, "amq.topic", &(struct route_message){"a", keys, KEYS}, &routes);
    cr_assert(routes.count == BINDINGS && routes.capacity / 2 < BINDINGS && !routes.too_costly);
    for (unsigned i = 0; i < BINDINGS; i++)
        bind("amq.topic", long_key("#*", 128, false), "costly");
    for (size_t i = 0; i < KEYS; i++)
        keys[i] = long_key("ab", 128, false);
    route_targets(&table, "amq.topic", &(struct route_message){"a", keys, KEYS}, &routes);
    cr_assert(routes.too_costly && routes.steps / 2 < ROUTE_STEPS_MAX);
    routes_free(&routes);
}

Test(exchange_table, the_longest_keys_match_and_each_pattern_is_tried_once) {
    char dots[EXCHANGE_KEY_BYTES_MAX + 2] = "", hashes[EXCHANGE_KEY_BYTES_MAX + 1] = "";
    memset(dots, '.', EXCHANGE_KEY_BYTES_MAX);
    for (size_t i = 0; i < EXCHANGE_KEY_BYTES_MAX; i++)
        hashes[i] = i % 2 ? '.' : '#';
    bind("amq.topic", dots, "dots");
    bind("amq.topic", hashes, "hashes");
    hashes[EXCHANGE_KEY_BYTES_MAX - 1] = 'z';
    bind("amq.topic", hashes, "never");
    exchanges_visits = 0;
    cr_assert_eq(count_targets("amq.topic", dots), 2);
    cr_assert_lt(exchanges_visits, 10000);
    dots[EXCHANGE_KEY_BYTES_MAX] = '.';
    cr_assert_eq(count_targets("amq.topic", dots), 0);
}

/* ---- random changes ---- */

static const char *const NAMES[] = {"a", "b", "c", "d", "e", "f", "amq.fanout"};
enum { NAMES_COUNT = sizeof NAMES / sizeof *NAMES };

static const char *random_name(void) {
    return NAMES[rng_below(&rng, NAMES_COUNT)];
}

/* Returns the height, or a large number if the subtree is no AVL tree. */
// NOLINTNEXTLINE(misc-no-recursion)
static int checked_height(const struct avl_node *node, const struct avl_node *parent) {
    if (!node)
        return 0;
    int low = checked_height(node->child[0], node), high = checked_height(node->child[1], node);
    int height = 1 + (low > high ? low : high);
    return node->parent == parent && node->height == height && abs(low - high) <= 1 ? height : 1000;
}

static bool is_balanced(const struct avl *tree) {
    return checked_height(tree->root, NULL) < 1000;
}

static bool is_consistent(const struct exchange *e) {
    struct routes all = {0};
    bool fine = is_balanced(&e->bindings);
    BINDINGS_EACH(e, b) {
        fine &= exchange_binding_from(e, b) == b &&
                (!b->to_exchange || exchanges_find(&table, b->mailbox) || exchange_is_built_in(b->mailbox));
    }
    route_targets(&table, e->name, NULL, &all);
    for (size_t i = 0; i < NAMES_COUNT; i++) {
        bool reached = false;
        for (size_t k = 0; k < all.count; k++)
            reached |= strcmp(all.items[k].mailbox, NAMES[i]) == 0;
        fine &= route_reaches(&table, e->name, NAMES[i]) == reached;
    }
    routes_free(&all);
    return fine;
}

static void change_at_random(void) {
    struct exchange_change create = {.auto_delete = rng_below(&rng, 2)};
    const char key[] = {(char)('k' + rng_below(&rng, 4)), '\0'};
    const char *name = random_name(), *other = random_name();
    uint64_t kind = rng_below(&rng, 20);
    name_copy(create.exchange, name);
    name_copy(create.alternate, rng_below(&rng, 3) ? "" : other);
    if (kind < 3)
        exchanges_change(&table, &create, NULL);
    else if (kind == 3)
        change(EXCHANGE_DELETE, name, "", "", false);
    else if (kind == 4)
        exchanges_forget(&table, name);
    else
        change(kind < 14 ? EXCHANGE_BIND : EXCHANGE_UNBIND, name, key, other, rng_below(&rng, 3) == 0);
}

Test(exchange_table, random_changes_keep_all_indexes_right) {
    struct exchanges copy = {0};
    struct encoder bytes = {0};
    for (unsigned round = 0; round < 10000; round++) {
        change_at_random();
        bytes.size = 0;
        exchanges_encode_at(&table, STORED_EXTENDED_EXCHANGES, &bytes);
        struct decoder d = decoder_of(bytes.data, bytes.size);
        bool fine = exchanges_decode(&d, &copy) && copy.bytes == table.bytes && copy.memory == table.memory &&
                    copy.count == table.count && copy.bindings_count == table.bindings_count &&
                    is_balanced(&table.by_name) && is_balanced(&table.by_alternate) &&
                    is_balanced(&table.targets);
        EXCHANGES_EACH(&table, e) {
            fine &= is_consistent(e);
        }
        cr_assert(fine, "round %u", round);
    }
    exchanges_free(&copy);
    encoder_free(&bytes);
}

/* ---- work ---- */

static void grow(unsigned from, unsigned to) {
    for (unsigned i = from; i < to; i++) {
        char name[16], key[32];
        snprintf(name, sizeof name, "n%u", i);
        snprintf(key, sizeof key, i % 2 ? "t.%u.*" : "#.%u.#", i);
        bind("amq.topic", key, name);
        bind("amq.direct", name, name);
        cr_assert_eq(change(EXCHANGE_CREATE, name, "", "", false), ERR_OK);
        cr_assert_eq(change(EXCHANGE_BIND, "amq.direct", "far", name, true), ERR_OK);
        bind(name, "", name);
    }
}

static void publish_to_topic(void) {
    cr_assert_eq(count_targets("amq.topic", "t.7.8"), 2);
}

static void publish_to_direct(void) {
    cr_assert_eq(count_targets("amq.direct", "n7"), 1);
}

static void check_rights(void) {
    cr_assert(route_reaches(&table, "amq.topic", "n99") && !route_reaches(&table, "n1", "n99"));
}

static void use_a_mailbox(void) {
    bind("amq.topic", "a.*", "short");
    bind("amq.direct", "a", "short");
    cr_assert_eq(change(EXCHANGE_UNBIND, "amq.direct", "a", "short", false), ERR_OK);
    cr_assert(exchanges_forget(&table, "short"));
}

static void use_an_exchange(void) {
    cr_assert_eq(change(EXCHANGE_CREATE, "short", "", "", false), ERR_OK);
    cr_assert_eq(change(EXCHANGE_BIND, "amq.direct", "a", "short", true), ERR_OK);
    cr_assert_eq(change(EXCHANGE_DELETE, "short", "", "", false), ERR_OK);
}

static uint64_t visits_of(void (*work)(void)) {
    exchanges_visits = 0;
    work();
    return exchanges_visits;
}

Test(exchange_table, work_does_not_grow_with_the_table) {
    void (*const works[])(void) = {publish_to_topic, publish_to_direct, check_rights, use_a_mailbox,
                                   use_an_exchange};
    uint64_t few[sizeof works / sizeof *works];
    grow(0, 250);
    for (size_t i = 0; i < sizeof works / sizeof *works; i++)
        few[i] = visits_of(works[i]);
    grow(250, 8000);
    for (size_t i = 0; i < sizeof works / sizeof *works; i++)
        cr_expect_leq(visits_of(works[i]), 2 * few[i], "work %zu", i);
}
