// SPDX-License-Identifier: Apache-2.0
/* Routing by headers agrees with a plain scan, and its work does not grow with the bindings. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "model/exchange_table.h"
#include "model/route.h"

#define EXCHANGE "amq.headers"

enum { MAILBOXES = 40, NAMES = 6 };

static struct exchanges table;
static struct routes routes;

static void free_all(void) {
    exchanges_free(&table);
    routes_free(&routes);
}

TestSuite(header_index, .fini = free_all);

static struct route_header header(const char *name, const char *value) {
    return (struct route_header){name, strlen(name), value, value ? strlen(value) : 0};
}

static struct exchange_change binding_to(unsigned mailbox, bool any, struct route_header *headers,
                                         size_t count) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .exchange = EXCHANGE, .binding.match_any = any};
    snprintf(c.binding.mailbox, sizeof c.binding.mailbox, "m%u", mailbox);
    cr_assert(exchange_change_headers(&c, headers, count));
    return c;
}

static void bind(unsigned mailbox, bool any, struct route_header *headers, size_t count) {
    struct exchange_change c = binding_to(mailbox, any, headers, count);
    cr_assert_eq(exchanges_change(&table, &c, NULL), ERR_OK);
}

static void route(const struct route_header *headers, size_t count, bool exact_history) {
    struct route_message m = {"", .headers = headers, .headers_count = count, .exact_history = exact_history};
    cr_assert(route_targets(&table, EXCHANGE, &m, &routes));
}

/* ---- results ---- */

/* Names may repeat. Only a binding has headers without a value. */
static size_t draw_headers(struct rng *rng, struct route_header out[NAMES], bool of_binding) {
    static const char *const names[NAMES] = {"a", "ab", "b", "kind", "x-tenant", "x-first-death-queue"};
    static const char *const values[] = {"", "1", "2", "a", NULL};
    size_t count = rng_below(rng, of_binding ? 4 : NAMES + 1);
    for (size_t i = 0; i < count; i++) {
        const char *name = names[rng_below(rng, NAMES)];
        out[i] = header(name, values[rng_below(rng, 4 + of_binding)]);
    }
    return count;
}

static bool is_equal(const char *text, const char *bytes, size_t size) {
    return strlen(text) == size && memcmp(text, bytes, size) == 0;
}

static bool matches(const struct binding *b, const struct route_header *headers, size_t count) {
    struct decoder d = decoder_of(b->headers, b->headers_size);
    bool all = true, any = false;
    for (struct route_header wanted; binding_header_next(&d, &wanted);) {
        bool has = false;
        for (const struct route_header *h = headers; h < headers + count; h++)
            has |= is_equal(h->name, wanted.name, wanted.name_size) &&
                   (!wanted.value || is_equal(h->value, wanted.value, wanted.value_size));
        all &= has;
        any |= has;
    }
    return b->match_any ? any : all;
}

static void compare_with_scan(struct rng *rng, uint64_t seed) {
    struct route_header headers[NAMES];
    const struct exchange *e = exchanges_find(&table, EXCHANGE);
    size_t count = draw_headers(rng, headers, false);
    uint64_t expected = 0, found = 0;
    if (!e)
        return;
    BINDINGS_EACH(e, b) {
        expected |= (uint64_t)matches(b, headers, count) << strtoul(b->mailbox + 1, NULL, 10);
    }
    route(headers, count, true);
    bool by_history = routes.by_history;
    route(headers, count, false);
    for (size_t i = 0; i < routes.count; i++)
        found |= (uint64_t)1 << strtoul(routes.items[i].mailbox + 1, NULL, 10);
    cr_assert(found == expected && routes.by_history >= by_history, "seed %u", (unsigned)seed);
    cr_assert_eq(routes.count, (size_t)__builtin_popcountll(expected));
}

Test(header_index, agrees_with_a_plain_scan_while_bindings_come_and_go) {
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rng rng = {seed};
        struct exchange_change made[200];
        size_t count = 0;
        for (size_t step = 0; step < sizeof made / sizeof *made; step++) {
            struct route_header headers[NAMES];
            size_t size = draw_headers(&rng, headers, true);
            bool any = rng_below(&rng, 4) < seed % 5;
            struct exchange_change c =
                binding_to((unsigned)rng_below(&rng, 1 + seed % MAILBOXES), any, headers, size);
            if (count && rng_below(&rng, 4) == 0) {
                c = made[rng_below(&rng, count)];
                c.action = EXCHANGE_UNBIND;
            } else {
                made[count++] = c;
            }
            if (rng_below(&rng, 100) == 0)
                exchanges_forget(&table, c.binding.mailbox);
            else if (c.action == EXCHANGE_BIND || exchanges_bound(&table, &c))
                cr_assert_eq(exchanges_change(&table, &c, NULL), ERR_OK);
            for (int i = 0; i < 5; i++)
                compare_with_scan(&rng, seed);
        }
        for (size_t i = 0; i < count; i++)
            exchanges_forget(&table, made[i].binding.mailbox);
        cr_assert_eq(table.memory, 0);
    }
}

/* ---- costs ---- */

enum shape { COMMON_HEADER, GRID, ANY_OF_OWN, ANY_OF_COMMON, PRESENCE, OF_A_DEATH, SHAPES };

static size_t headers_of(enum shape shape, unsigned number, bool of_binding, struct route_header out[2]) {
    static char own[16], row[16], column[16];
    snprintf(own, sizeof own, "t%u", number);
    snprintf(row, sizeof row, "%u", number / 100);
    snprintf(column, sizeof column, "%u", number % 100);
    out[0] = header("kind", shape == ANY_OF_OWN && of_binding ? "refund" : "order");
    out[1] = header(shape == OF_A_DEATH ? "x-first-death-queue" : "tenant", own);
    if (shape == PRESENCE)
        out[1] = header(own, of_binding ? NULL : "1");
    if (shape == GRID) {
        out[0] = header("row", row);
        out[1] = header("column", column);
    }
    return 2;
}

Test(header_index, a_message_visits_few_of_many_bindings) {
    enum { BINDINGS = 10000 };
    struct route_header headers[2];
    for (enum shape shape = 0; shape < SHAPES; shape++) {
        bool any = shape == ANY_OF_OWN || shape == ANY_OF_COMMON;
        for (unsigned i = 0; i < BINDINGS; i++)
            bind(shape == ANY_OF_COMMON ? 0 : i, any, headers, headers_of(shape, i, true, headers));
        bind(BINDINGS, false, headers, 0);
        for (unsigned i = 0; i < BINDINGS; i += 97) {
            exchanges_visits = 0;
            route(headers, headers_of(shape, i, false, headers), false);
            cr_assert_eq(routes.count, 2);
            cr_assert_lt(exchanges_visits, 200, "shape %d", shape);
        }
        exchanges_free(&table);
    }
}

Test(header_index, its_memory_counts_for_the_table_and_the_virtual_host) {
    struct route_header headers[] = {header("a", "1"), header("b", "2"), header("c", "3")};
    bind(0, false, headers, 3);
    size_t with_one_entry = table.memory;
    exchanges_free(&table);
    bind(0, true, headers, 3);
    cr_assert_geq(table.memory, with_one_entry + 2 * sizeof(struct avl_node));
    cr_assert_eq(exchanges_usage_of(&table, EXCHANGE).memory, table.memory);
}
