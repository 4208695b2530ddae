// SPDX-License-Identifier: Apache-2.0
#include "model/route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"

static struct exchanges table;

/* Each change and each table goes through its codec. */
static enum err apply(struct exchange_change change) {
    struct encoder e = {0};
    exchange_change_encode(&change, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(exchange_change_decode(&d, &change));
    enum err code = exchanges_change(&table, &change, NULL);
    e.size = 0;
    exchanges_encode_at(&table, STORED_EXTENDED_EXCHANGES, &e);
    d = decoder_of(e.data, e.size);
    cr_assert(exchanges_decode(&d, &table));
    encoder_free(&e);
    return code;
}

#define CHANGE(action, ...) apply((struct exchange_change){EXCHANGE_##action, __VA_ARGS__})
#define DO(...)             cr_assert_eq(CHANGE(__VA_ARGS__), ERR_OK)
#define ROUTES(expected, exchange, ...)                                                                      \
    cr_assert_str_eq(targets(exchange, &(struct route_message){__VA_ARGS__}), expected)

static const char *targets(const char *exchange, const struct route_message *message) {
    static char text[256];
    struct routes routes = {0};
    snprintf(text, sizeof text, "%s", route_targets(&table, exchange, message, &routes) ? "" : "missing");
    for (size_t i = 0; i < routes.count; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s%s", i ? " " : "",
                 routes.items[i].mailbox);
    routes_free(&routes);
    return text;
}

Test(route, topics_match_words) {
    DO(BIND, "amq.topic", .binding = {"#", "all"});
    DO(BIND, "amq.topic", .binding = {"", "empty"});
    DO(BIND, "amq.topic", .binding = {"*", "one"});
    DO(BIND, "amq.topic", .binding = {"a.#.b.#.c", "long"});
    DO(BIND, "amq.topic", .binding = {"a.*.c", "three"});
    ROUTES("all empty", "amq.topic", "");
    ROUTES("all one", "amq.topic", "a");
    ROUTES("all long three", "amq.topic", "a.b.c");
    ROUTES("all three", "amq.topic", "a..c");
    ROUTES("all long", "amq.topic", "a.x.b.c.b.c");
    ROUTES("all", "amq.topic", "a.b.c.d");
    ROUTES("all empty one", "amq.topic", "a", (const char *[]){""}, 1);
}

Test(route, built_in_exchanges_need_no_table) {
    ROUTES("", "vh.v.amq.headers", "k");
    ROUTES("missing", "amq.other", "k");
    ROUTES("vh.v.:a:b vh.v.q", "vh.v.amq.default", "q", (const char *[]){"a:b", "q", ""}, 3);
}

Test(route, headers_match_all_or_any) {
    struct route_header wanted[] = {{"size", 4, NULL, 0}, {"kind", 4, "pdf", 3}};
    struct route_header sent[] = {{"kind", 4, "zip", 3}, {"size", 4, "1", 1}, {"kind", 4, "pdf", 3}};
    struct exchange_change all = {EXCHANGE_BIND, "amq.headers", .binding = {"", "all"}};
    struct exchange_change any = {EXCHANGE_BIND, "amq.headers", .binding = {"", "any", .match_any = true}};
    cr_assert(exchange_change_headers(&all, wanted, 2) && exchange_change_headers(&any, wanted, 2));
    cr_assert(apply(all) == ERR_OK && apply(any) == ERR_OK);
    ROUTES("", "amq.headers", "", .headers = sent, 1);
    ROUTES("any", "amq.headers", "", .headers = sent, 2);
    ROUTES("all any", "amq.headers", "", .headers = sent, 3);
}

Test(route, cycles_end_and_alternates_get_the_rest) {
    DO(CREATE, "a", .alternate = "rest");
    DO(CREATE, "b", .alternate = "a");
    DO(BIND, "a", .binding = {"k", "b", .to_exchange = true});
    DO(BIND, "b", .binding = {"k", "a", .to_exchange = true});
    DO(BIND, "a", .binding = {"k", "q"});
    DO(BIND, "b", .binding = {"k", "q"});
    ROUTES("", "b", "other");
    DO(CREATE, "rest", EXCHANGE_FANOUT);
    DO(BIND, "rest", .binding = {"", "lost"});
    ROUTES("q", "a", "k");
    ROUTES("lost", "b", "other");
    cr_assert_str_eq(targets("b", NULL), "lost q");
}

Test(route, auto_delete_exchanges_end_in_a_chain) {
    DO(CREATE, "a", .auto_delete = true);
    DO(CREATE, "b", .auto_delete = true);
    DO(BIND, "b", .binding = {"", "a", .to_exchange = true});
    DO(BIND, "a", .binding = {"", "q"});
    cr_assert_eq(CHANGE(DELETE, "a", .if_unused = true), ERR_EXISTS);
    cr_assert_not(exchanges_forget(&table, "a"), "a mailbox may have the name of an exchange");
    cr_assert(exchanges_forget(&table, "q") && table.count == 0 && table.bytes == 0);
}

Test(route, release_0_1_gets_its_own_format) {
    static const uint8_t expected[] = {5, 1, 1, 'a', 0, 0, 1, 1, 'k', 1, 'q'};
    struct encoder e = {0};
    DO(CREATE, "a");
    DO(CREATE, "h", EXCHANGE_HEADERS);
    DO(BIND, "a", .binding = {"k", "q"});
    DO(BIND, "a", .binding = {"k", "q", .match_any = true});
    DO(BIND, "a", .binding = {"k", "h", .to_exchange = true});
    exchanges_encode_at(&table, STORED_EXTENDED_EXCHANGES - 1, &e);
    cr_assert(e.size == sizeof expected && memcmp(e.data, expected, e.size) == 0);
    encoder_free(&e);
}
