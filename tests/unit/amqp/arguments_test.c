// SPDX-License-Identifier: Apache-2.0
/* The arguments of queue.declare as settings. */
#include "front/arguments.h"

#include <criterion/criterion.h>

#define NUMBER(name, n)  ((amqp_table_entry_t){bytes_text(name), field_of_integer(n)})
#define TEXT(name, text) ((amqp_table_entry_t){bytes_text(name), field_of_text(bytes_text(text))})
#define DECLARE(...)     declare((amqp_table_entry_t[]){__VA_ARGS__, {.key = amqp_empty_bytes}})

static struct mailbox_settings settings;

static struct wrong_argument read_settings(const amqp_queue_declare_t *m) {
    amqp_pool_t pool;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    struct wrong_argument wrong = arguments_settings(arguments_read(m, &pool), "", &settings);
    empty_amqp_pool(&pool);
    return wrong;
}

/* Returns the name of the wrong argument, or "". */
static const char *declare(amqp_table_entry_t *entries) {
    amqp_queue_declare_t m = {.durable = 1, .arguments.entries = entries};
    while (entries[m.arguments.num_entries].key.len)
        m.arguments.num_entries++;
    const char *wrong = read_settings(&m).name;
    return wrong ? wrong : "";
}

Test(arguments, only_transient_queues_that_end_by_themselves_have_durability_none) {
    for (int flags = 0; flags < 8; flags++) {
        amqp_queue_declare_t m = {.durable = flags & 1, .exclusive = flags & 2, .auto_delete = flags & 4};
        read_settings(&m);
        cr_expect_eq(settings.durability, m.durable ? DURABILITY_SYNCED
                                          : flags   ? DURABILITY_NONE
                                                    : DURABILITY_WRITTEN);
        cr_expect_eq(settings.replicas, 3);
    }
}

Test(arguments, a_wrong_value_is_named) {
    cr_expect_str_eq(DECLARE(NUMBER("x-message-ttl", -1)), "x-message-ttl");
    cr_expect_str_eq(DECLARE(NUMBER("x-expires", 0)), "x-expires");
    cr_expect_str_eq(DECLARE(TEXT("x-max-length", "5")), "x-max-length");
    cr_expect_str_eq(DECLARE(NUMBER("x-max-priority", 256)), "x-max-priority");
    cr_expect_str_eq(DECLARE(TEXT("x-overflow", "drop-tail")), "x-overflow");
    cr_expect_str_eq(DECLARE(NUMBER("x-dead-letter-exchange", 1)), "x-dead-letter-exchange");
    cr_expect_str_eq(DECLARE(NUMBER("x-delayed-retry-min", 9), NUMBER("x-delayed-retry-max", 8)),
                     "x-delayed-retry-max");
}

Test(arguments, limits_of_values) {
    amqp_table_entry_t ttl = NUMBER("x-message-ttl", INT64_C(1000) << 27);
    ttl.value.kind = AMQP_FIELD_KIND_U64;
    cr_assert_str_empty(DECLARE(ttl, NUMBER("x-max-priority", 255), NUMBER("x-delivery-limit", -1),
                                TEXT("x-ha-policy", "all")));
    cr_expect_eq(settings.ttl, USEC_S << 27);
    cr_expect_eq(settings.priorities, 32);
    cr_expect_eq(settings.max_deliveries, 0);
}

Test(arguments, ordered_keys_are_true_or_false) {
    cr_assert_str_empty(DECLARE(TEXT("x-ordered-keys", "true"), TEXT("x-queue-type", "quorum")));
    cr_expect(settings.ordered_keys && settings.route == ROUTE_KEY && !settings.priorities);
    cr_assert_str_empty(DECLARE(NUMBER("x-ordered-keys", 0), TEXT("x-queue-type", "quorum")));
    cr_expect(!settings.ordered_keys && settings.route == ROUTE_ROUND_ROBIN && settings.priorities);
    cr_expect_str_eq(DECLARE(TEXT("x-ordered-keys", "group-id")), "x-ordered-keys");
    cr_expect_str_eq(DECLARE(NUMBER("x-ordered-keys", 2)), "x-ordered-keys");
}

Test(arguments, a_declaration_may_omit_ordered_keys_but_not_add_them) {
    DECLARE(NUMBER("x-ordered-keys", 0));
    const struct mailbox_settings plain = settings;
    DECLARE(NUMBER("x-ordered-keys", 1));
    cr_expect_null(arguments_mismatch(&plain, &settings));
    cr_expect_str_eq(arguments_mismatch(&settings, &plain), "x-ordered-keys");
}

/* Release 0.6 records x-ordered-keys like any unknown argument. */
Test(arguments, a_recorded_x_ordered_keys_changes_nothing) {
    const char *const values[] = {"true", "anything"};
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        struct encoder record = {0}, known = {0};
        struct mailbox_settings own, created;
        settings_default(&own);
        arguments_add_text(&record, "x-ordered-keys", values[i]);
        const struct arguments recorded = arguments_sort(&record);
        cr_expect_eq(queue_arguments_known(recorded, &known).size, 0, "all controllers keep the same table");
        cr_expect(queue_recorded_settings("", recorded, &own, &created));
        cr_expect(!created.ordered_keys && created.route == ROUTE_ROUND_ROBIN);
        encoder_free(&record);
        encoder_free(&known);
    }
}
