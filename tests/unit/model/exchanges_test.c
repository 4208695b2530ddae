// SPDX-License-Identifier: Apache-2.0
#include "model/exchanges.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "proto/frames.h"

static enum err change(struct exchanges *x, enum exchange_action action, const char *exchange,
                       const char *key, const char *mailbox) {
    struct exchange_change c = {.action = action, .type = EXCHANGE_TOPIC}, copy;
    struct encoder e = {0};
    name_copy(c.exchange, exchange);
    if (key) {
        strcpy(c.binding.key, key);
        name_copy(c.binding.mailbox, mailbox);
    }
    exchange_change_encode(&c, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(exchange_change_decode(&d, &copy));
    encoder_free(&e);
    return exchanges_change_at(x, &copy, STORED_EXTENDED_EXCHANGES, NULL);
}

static void expect_copy(const struct exchanges *x) {
    struct exchanges copy = {0};
    struct encoder e = {0}, again = {0};
    exchanges_encode_at(x, STORED_EXTENDED_EXCHANGES, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(exchanges_decode(&d, &copy));
    exchanges_encode_at(&copy, STORED_EXTENDED_EXCHANGES, &again);
    cr_expect(again.size == e.size && memcmp(again.data, e.data, e.size) == 0);
    cr_expect_eq(copy.bytes, x->bytes);
    for (size_t cut = 0; cut < e.size; cut++) {
        d = decoder_of(e.data, cut);
        cr_expect_not(exchanges_decode(&d, &copy));
    }
    encoder_free(&e);
    encoder_free(&again);
}

Test(exchanges, bindings_can_be_added_and_removed) {
    struct exchanges x = {0};
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", "a", "one"), ERR_NOT_FOUND);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "news", NULL, NULL), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", "b", "one"), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", "a", "two"), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", "a", "one"), ERR_OK);
    cr_expect_eq(x.version, 4);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", "a", "one"), ERR_OK);
    cr_expect_eq(x.version, 4, "nothing has changed");
    const struct binding *first = exchange_first_binding(exchanges_from(&x, ""), "");
    cr_assert_eq(exchanges_from(&x, "")->count, 3);
    cr_expect_str_eq(first->mailbox, "one");
    cr_expect_str_eq(binding_next(binding_next(first))->key, "b");
    expect_copy(&x);
    cr_expect(exchanges_forget(&x, "one"));
    cr_expect_not(exchanges_forget(&x, "one"));
    cr_expect_eq(exchanges_from(&x, "")->count, 1);
    cr_expect_eq(change(&x, EXCHANGE_UNBIND, "news", "a", "two"), ERR_OK);
    cr_expect_eq(x.count, 1);
    cr_expect_eq(change(&x, EXCHANGE_DELETE, "news", NULL, NULL), ERR_OK);
    cr_expect(x.count == 0 && x.bytes == 0 && x.memory == 0 && !x.vhosts);
    exchanges_free(&x);
}

Test(exchanges, predeclared_exchanges_always_exist) {
    struct exchanges x = {0};
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "amq.topic", NULL, NULL), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "amq.direct", NULL, NULL), ERR_EXISTS);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "amq.mine", NULL, NULL), ERR_DENIED);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "a b", NULL, NULL), ERR_INVALID);
    cr_expect_eq(x.count, 0);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "amq.direct", "", "one"), ERR_OK);
    cr_expect_eq(exchanges_from(&x, "")->type, EXCHANGE_DIRECT);
    cr_expect_eq(change(&x, EXCHANGE_UNBIND, "amq.direct", "", "one"), ERR_OK);
    cr_expect_eq(x.count, 0);
    exchanges_free(&x);
}

/* A gateway answers a repeated declaration from its own table, so that answer must be the whole comparison. */
Test(exchanges, only_two_programs_must_agree_in_durable_and_auto_delete) {
    for (int programs = 0; programs < 4; programs++) {
        struct exchanges x = {0};
        struct exchange_change first = {.action = EXCHANGE_CREATE, .exchange = "events"};
        first.declared = (struct as_declared){.recorded = true, .by_program = programs & 1};
        cr_assert_eq(exchanges_change(&x, &first, NULL), ERR_OK);
        for (int flags = 0; flags < 4; flags++) {
            struct exchange_change again = first;
            struct err_detail answer;
            again.declared.by_program = programs & 2;
            again.declared.transient = flags & 1;
            again.auto_delete = flags & 2;
            enum err expected = programs == 3 && flags ? ERR_EXISTS : ERR_OK;
            cr_expect(exchanges_have(&x, &again, &answer));
            cr_expect_eq(answer.code, expected);
            cr_expect_eq(exchanges_change(&x, &again, NULL), expected);
        }
        exchanges_free(&x);
    }
}

Test(exchanges, an_exchange_with_auto_delete_is_deleted_with_its_last_binding) {
    struct exchanges x = {0};
    struct exchange_change c = {.exchange = "short", .auto_delete = true};
    cr_expect_eq(exchanges_change(&x, &c, NULL), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "short", "", "one"), ERR_OK);
    cr_expect(exchanges_forget(&x, "one"));
    cr_expect_eq(x.count, 0);
    exchanges_free(&x);
}

Test(exchanges, the_size_of_the_table_is_limited) {
    struct exchanges x = {0};
    char key[EXCHANGE_KEY_BYTES_MAX + 1];
    enum err e = change(&x, EXCHANGE_CREATE, "news", NULL, NULL);
    for (unsigned i = 0; e == ERR_OK; i++) {
        snprintf(key, sizeof key, "%0255u", i);
        e = change(&x, EXCHANGE_BIND, "news", key, "one");
    }
    cr_expect_eq(e, ERR_FULL);
    struct encoder all = {0};
    exchanges_encode_at(&x, STORED_EXTENDED_EXCHANGES, &all);
    cr_expect_leq(x.bytes, EXCHANGES_SMALL_BYTES_MAX);
    cr_expect_leq(all.size, FRAME_HEADER_BYTES_MAX / 3, "a map also has users and mailboxes");
    encoder_free(&all);
    cr_expect_eq(change(&x, EXCHANGE_UNBIND, "news", key, "one"), ERR_OK);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "other", NULL, NULL), ERR_FULL);
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "news", NULL, NULL), ERR_OK, "it exists");
    cr_expect_eq(change(&x, EXCHANGE_CREATE, "amq.topic", NULL, NULL), ERR_OK);
    snprintf(key, sizeof key, "%0255u", 0);
    cr_expect_eq(change(&x, EXCHANGE_BIND, "news", key, "one"), ERR_OK);
    exchanges_free(&x);
}

static struct err_detail fill(struct exchanges *x, int key_size) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .exchange = "amq.topic", .binding.mailbox = "orders"};
    struct err_detail detail = {0};
    do
        snprintf(c.binding.key, sizeof c.binding.key, "%0*zu", key_size, x->bindings_count);
    while (exchanges_change(x, &c, &detail) == ERR_OK);
    return detail;
}

Test(exchanges, an_upgraded_cluster_has_a_larger_table) {
    struct exchanges x = {0}, copy = {0};
    struct encoder e = {0};
    cr_expect(strstr(fill(&x, 36).text, "at most 300000"));
    cr_expect_eq(x.count + x.bindings_count, EXCHANGES_ITEMS_MAX);
    exchanges_free(&x);
    cr_expect_eq(fill(&x, EXCHANGE_KEY_BYTES_MAX).code, ERR_FULL);
    cr_expect_leq(x.bytes, EXCHANGES_BYTES_MAX);
    exchanges_encode_at(&x, RELEASE_LEVEL, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_expect(exchanges_decode(&d, &copy) && copy.memory == x.memory);
    encoder_free(&e);
    exchanges_free(&copy);
    exchanges_free(&x);
}
