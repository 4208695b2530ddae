// SPDX-License-Identifier: Apache-2.0
/* The input as an AMQP name, as a table of exchanges, as changes of that table, and as news of it. */
#include <string.h>

#include "base/level.h"
#include "fuzz.h"
#include "model/exchange_news.h"
#include "model/route.h"

static void map_name(const char *name) {
    char prefix[ROUTE_PREFIX_BYTES], exchange[NAME_BYTES_MAX + 1], text[ROUTE_ADDRESS_BYTES];
    struct queue_names names;
    route_prefix(name[0] & 1 ? name : "/", prefix);
    route_exchange_name(prefix, name, exchange);
    EXPECT(name_valid(exchange) && route_prefix_size(exchange) == strlen(prefix));
    route_exchange_declared(exchange, text);
    route_exchange_declared(name, text);
    route_candidates(name, &names);
    route_address(prefix, name, text);
    if (route_candidates(text, &names))
        EXPECT(name_valid(names.hashed) && route_prefix_size(names.hashed) == strlen(prefix));
}

static void read_news(const uint8_t *data, size_t size) {
    struct exchange_news news = {0};
    struct exchanges table = {0};
    struct decoder d = decoder_of(data, size);
    exchange_news_add(&news, data, size, 1);
    exchange_edits_apply(&table, &d);
    encoder_free(&news.bytes);
    exchanges_free(&table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char name[ROUTE_NAME_BYTES] = "";
    struct exchanges table = {0}, copy = {0};
    struct routes routes = {0};
    struct decoder d = decoder_of(data, size);
    if (size)
        memcpy(name, data, size < sizeof name ? size : sizeof name - 1);
    map_name(name);
    read_news(data, size);
    struct decoder again = d;
    struct encoder edits = {0};
    exchanges_decode(&d, &table);
    exchanges_decode(&again, &copy);
    table.edits = &edits;
    for (struct exchange_change change; exchange_edit_next(&d, &change);) {
        struct route_header header = {change.exchange, strlen(change.exchange), "", 0};
        exchanges_change(&table, &change, NULL);
        route_targets(&table, change.exchange,
                      &(struct route_message){change.binding.key, NULL, 0, &header, 1}, &routes);
    }
    for (int times = 0; times < 2; times++) {
        d = decoder_of(edits.data, edits.size);
        EXPECT(exchange_edits_apply(&copy, &d) && copy.bytes == table.bytes && copy.count == table.count);
    }
    encoder_free(&edits);
    for (unsigned level = STORED_EXTENDED_EXCHANGES - 1; level <= RELEASE_LEVEL; level++) {
        struct encoder e = {0};
        exchanges_encode_at(&table, level, &e);
        d = decoder_of(e.data, e.size);
        EXPECT(exchanges_decode(&d, &copy));
        encoder_free(&e);
    }
    EXPECT(copy.bytes == table.bytes && copy.declared_bytes == table.declared_bytes);
    routes_free(&routes);
    exchanges_free(&copy);
    exchanges_free(&table);
    return 0;
}

void fuzz_seeds(void) {
    static const char *const names[] = {"orders/audit", "celery@host", "vh.shop.a_3ab_-"};
    static const struct exchange_change changes[] = {
        {.action = EXCHANGE_CREATE, .exchange = "events", .type = EXCHANGE_TOPIC, .alternate = "amq.fanout"},
        {.action = EXCHANGE_BIND, .exchange = "events", .binding = {.key = "a.*.#", .mailbox = "orders"}},
        {.action = EXCHANGE_BIND,
         .exchange = "amq.fanout",
         .binding = {.mailbox = "events", .to_exchange = true}},
        {.action = EXCHANGE_BIND,
         .exchange = "events",
         .binding = {.key = "a.*.#", .mailbox = "orders"},
         .declared = {.recorded = true, .arguments = {(const uint8_t *)"\1a\4\1b", 5}}},
        {.action = EXCHANGE_CREATE,
         .exchange = "events",
         .type = EXCHANGE_TOPIC,
         .alternate = "amq.fanout",
         .declared = {.recorded = true, .name = "events"}},
        {.action = EXCHANGE_DELETE, .exchange = "events"}};
    const size_t count = sizeof changes / sizeof *changes;
    struct exchanges table = {0};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        fuzz_seed(names[i], strlen(names[i]));
    for (size_t applied = 0; applied < count; applied++) { /* the table so far, then the other changes */
        struct encoder e = {0};
        exchanges_encode_at(&table, RELEASE_LEVEL, &e);
        for (size_t i = applied; i < count; i++)
            exchange_edit_encode(&changes[i], &e);
        fuzz_finish(&e);
        EXPECT(exchanges_change(&table, &changes[applied], NULL) == ERR_OK);
    }
    exchanges_free(&table);
}
