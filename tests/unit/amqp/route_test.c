// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/route.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

Test(route, topics_match_patterns) {
    static const struct {
        const char *pattern, *key;
        bool matches;
    } cases[] = {
        {"a.b", "a.b", true},
        {"a.b", "a.c", false},
        {"a.b", "a", false},
        {"a", "a.b", false},
        {"*", "a", true},
        {"*", "a.b", false},
        {"*", "", true},
        {"a.*.c", "a.b.c", true},
        {"a.*.c", "a.c", false},
        {"#", "", true},
        {"#", "a.b.c", true},
        {"a.#", "a", true},
        {"a.#", "a.b.c", true},
        {"a.#", "ab", false},
        {"#.c", "c", true},
        {"#.c", "a.b.c", true},
        {"#.c", "a.c.b", false},
        {"a.#.c", "a.c", true},
        {"a.#.c", "a.c.d.c", true},
        {"a.#.c", "a.c.d", false},
        {"#.b.#", "a.b.c", true},
        {"#.b.#", "a.c", false},
        {"#.#", "a", true},
        {"*.#", "a", true},
        {"#.*", "a", true},
        {"#.*.#", "a.b", true},
        {"a*", "ab", false},
        {"", "", true},
        {"", "a", false},
        {"a..b", "a..b", true},
        {"#.a.#.b", "a.x.a.b", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        cr_expect_eq(route_topic_matches(cases[i].pattern, cases[i].key), cases[i].matches, "%s on '%s'",
                     cases[i].pattern, cases[i].key);
}

static const mr_binding bindings[] = {{"a.#", "one"}, {"a.b", "one"}, {"a.b", "two"}, {"c", "three"}};
static const mr_binding *const sorted[] = {&bindings[0], &bindings[1], &bindings[2], &bindings[3]};

static void expect(int type, const char *key, const char *mailboxes) {
    mr_exchange exchange = {.name = "x", .type = type, .bindings_count = 4, .bindings = sorted};
    const mr_exchange *exchanges[] = {&exchange};
    mr_exchange_list list = {.count = 1, .exchanges = exchanges};
    struct routes routes = {0};
    char text[64] = "";
    cr_assert(route_find(&list, "x", key, &routes));
    for (size_t i = 0; i < routes.count; i++)
        strcat(strcat(text, routes.mailboxes[i]), " ");
    cr_expect_str_eq(text, mailboxes);
    free(routes.mailboxes);
}

Test(route, each_mailbox_gets_one_copy_of_a_message) {
    expect(MR_EXCHANGE_DIRECT, "a.b", "one two ");
    expect(MR_EXCHANGE_DIRECT, "a", "");
    expect(MR_EXCHANGE_TOPIC, "a.b", "one two ");
    expect(MR_EXCHANGE_TOPIC, "c", "three ");
    expect(MR_EXCHANGE_FANOUT, "any", "one three two ");
}

Test(route, predeclared_exchanges_need_no_table) {
    struct routes routes = {0};
    cr_expect(route_find(NULL, "amq.fanout", "", &routes));
    cr_expect_eq(routes.count, 0);
    cr_expect_not(route_find(NULL, "news", "", &routes));
}
