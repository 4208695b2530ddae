// SPDX-License-Identifier: Apache-2.0
/* Exchanges see a dead letter with its history and its keys in CC. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "heads.h"
#include "mailbox/dispatcher.h"
#include "model/annotations.h"
#include "model/dead_letter_key.h"
#include "model/death_headers.h"
#include "model/exchanges.h"
#include "world.h"

static struct exchanges table; /* each test has a process of its own */

#define DYING(...)                                                                                           \
    WORLD(.level = RELEASE_LEVEL, .exchanges = &table,                                                       \
          .settings = {.ttl = USEC_S, .dead_letter_on = DEAD_LETTER_ON_EXPIRED, __VA_ARGS__})

static void create(const char *name, enum exchange_type type, const char *alternate) {
    struct exchange_change c = {.action = EXCHANGE_CREATE, .type = type};
    name_copy(c.exchange, name);
    name_copy(c.alternate, alternate);
    cr_assert_eq(exchanges_change(&table, &c, NULL), ERR_OK);
}

static void bind_key(const char *exchange, const char *key, const char *mailbox) {
    struct exchange_change c = {.action = EXCHANGE_BIND};
    name_copy(c.exchange, exchange);
    name_copy(c.binding.key, key);
    name_copy(c.binding.mailbox, mailbox);
    cr_assert_eq(exchanges_change(&table, &c, NULL), ERR_OK);
}

/* value NULL: any. */
static void bind_header(const char *name, const char *value, const char *mailbox) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .exchange = "sorter"};
    struct route_header wanted = {name, strlen(name), value, value ? strlen(value) : 0};
    name_copy(c.binding.mailbox, mailbox);
    cr_assert(exchange_change_headers(&c, &wanted, 1));
    cr_assert_eq(exchanges_change(&table, &c, NULL), ERR_OK);
}

static struct batch_field header(const char *name, const char *value) {
    return (struct batch_field){name, strlen(name), value, strlen(value)};
}

static void publish(struct world *w, const struct batch_field *headers, size_t count,
                    struct encoder history) {
    const struct batch_attributes a = {.deaths = {(const char *)history.data, history.size}};
    struct batch_builder b = {0};
    cr_assert_eq(batch_add_with(&b, &a, NULL, 0, headers, count, "x", 1), ERR_OK);
    batch_finish(&b, &(struct producer_id){{'j'}}, ++w->sequence, 0, 0, 0);
    world_publish_bytes(w, b.data, b.size);
    world_clear_trace(w);
    batch_builder_free(&b);
    encoder_free(&history);
}

static struct encoder rejected_in(const char *mailbox, const char *key) {
    struct encoder history = {0};
    deaths_append(&history, &(struct batch_death){.reason = DEAD_LETTER_REJECTED,
                                                  .count = 1,
                                                  .time = 1,
                                                  .mailbox = {mailbox, strlen(mailbox)},
                                                  .exchange = {"in", 2},
                                                  .key = {key, strlen(key)}});
    return history;
}

/* Through the exchange "in", with the key `own`. */
static void publish_with_copy(struct world *w, const char *own, const char *copy, struct encoder history) {
    struct encoder head = {0};
    head_with_copy_keys(&head, "in", own, &copy, 1);
    const struct batch_field headers[] = {
        header(ROUTE_KEY_HEADER, own),
        header(ROUTE_EXCHANGE_HEADER, "in"),
        {PROPERTIES_HEADER, strlen(PROPERTIES_HEADER), (const char *)head.data, head.size}};
    publish(w, headers, 3, history);
    encoder_free(&head);
}

static void answer(struct world *w, uint32_t copy, enum err code) {
    mailbox_dead_lettered(w->leader, w->intent, copy, code, w->now, &w->fx);
    world_turn(w);
}

#define LETTER(offsets, target) "dead letter " offsets " to " target ", attempts 0, expired\n"

static const struct encoder no_history;

STORY(death_routes, bindings_see_the_first_and_the_present_death, DYING(.dead_letter_exchange = "sorter")) {
    create("sorter", EXCHANGE_HEADERS, "");
    bind_header("x-first-death-queue", "work", "a");
    bind_header("x-first-death-reason", "rejected", "b");
    bind_header("x-first-death-exchange", "in", "c");
    bind_header("x-last-death-queue", "jobs", "d");
    bind_header("x-last-death-reason", "expired", "e");
    bind_header("x-last-death-exchange", "", "f");
    bind_header("x-death", NULL, "g");
    bind_header("mailroom-dead-mailbox", "jobs", "h");
    bind_header("x-first-death-queue", "jobs", "wrong");
    bind_header("x-last-death-queue", "forged", "wrong");
    bind_header("mailroom-dead-mailbox", "work", "wrong");
    bind_header("x-death", "", "wrong");
    const struct batch_field stale[] = {header("x-last-death-queue", "forged"),
                                        header("mailroom-dead-mailbox", "work")};
    publish(w, stale, 2, rejected_in("work", "k"));
    world_wait(w, USEC_S);
    EXPECT(w, LETTER("0", "a") LETTER("0", "b") LETTER("0", "c") LETTER("0", "d") LETTER("0", "e")
                  LETTER("0", "f") LETTER("0", "g") LETTER("0", "h"));
}

STORY(death_routes, an_alternate_sees_the_history_and_cycles_still_end,
      DYING(.dead_letter_exchange = "first")) {
    create("first", EXCHANGE_DIRECT, "sorter");
    create("sorter", EXCHANGE_HEADERS, "");
    bind_header("x-last-death-queue", "jobs", "jobs");
    bind_header("x-last-death-queue", "jobs", "failed");
    publish(w, NULL, 0, no_history);
    world_wait(w, USEC_S);
    EXPECT(w, LETTER("0", "failed"));
}

STORY(death_routes, each_letter_has_its_own_copy_keys, DYING(.dead_letter_exchange = "keyed")) {
    create("keyed", EXCHANGE_DIRECT, "");
    bind_key("keyed", "own", "a");
    bind_key("keyed", "copy", "b");
    bind_key("keyed", "own", "jobs");
    publish_with_copy(w, "own", "other", no_history);
    publish_with_copy(w, "own", "copy", no_history);
    publish_with_copy(w, "own", "copy", rejected_in("work", "own"));
    publish_with_copy(w, "own", "copy", rejected_in("work", "replaced"));
    world_wait(w, USEC_S);
    EXPECT(w, LETTER("0", "a") LETTER("1 2", "a") LETTER("3", "a") LETTER("1 2", "b"));
}

STORY(death_routes, a_dead_letter_key_replaces_the_copy_keys,
      DYING(.dead_letter_exchange = "keyed", .dead_letter_key = "fixed")) {
    create("keyed", EXCHANGE_DIRECT, "");
    bind_key("keyed", "fixed", "a");
    bind_key("keyed", "copy", "b");
    publish_with_copy(w, "own", "copy", no_history);
    world_wait(w, USEC_S);
    EXPECT(w, LETTER("0", "a"));
}

STORY(death_routes, so_does_one_that_equals_the_own_key,
      DYING(.dead_letter_exchange = "keyed", .dead_letter_key = "own")) {
    struct world *next =
        WORLD(.name = "a", .level = RELEASE_LEVEL, .exchanges = &table, .settings = w->settings);
    next->settings.dead_letter_key[0] = 0;
    mailbox_settings(next->leader, &next->settings, &next->fx);
    create("keyed", EXCHANGE_DIRECT, "");
    bind_key("keyed", "own", "a");
    bind_key("keyed", "own", "end");
    bind_key("keyed", "copy", "b");
    publish_with_copy(w, "own", "copy", no_history);
    world_wait(w, USEC_S);
    world_publish_bytes(next, w->letter->data, w->letter->size);
    world_clear_trace(next);
    world_wait(next, USEC_S);
    EXPECT(next, LETTER("0", "end"));
    world_close(next);
}

STORY(death_routes, a_missing_queue_is_awaited_only_until_another_has_the_letter,
      DYING(.dead_letter_exchange = "amq.default")) {
    publish_with_copy(w, "a", "b", no_history);
    world_wait(w, USEC_S);
    for (int round = 0; round < 3; round++) {
        answer(w, 0, ERR_NOT_FOUND);
        answer(w, 1, ERR_NOT_FOUND);
        world_wait(w, 3 * USEC_S);
    }
    cr_expect_eq(world_stats(w).dying, 1);
    answer(w, 0, ERR_OK);
    answer(w, 1, ERR_NOT_FOUND);
    cr_expect_eq(world_stats(w).dead, 1);
}

/* The letter waits for the full alternate. */
static void wait_for_alternate(struct world *w) {
    create("sorter", EXCHANGE_HEADERS, "rest");
    create("rest", EXCHANGE_FANOUT, "");
    bind_key("rest", "", "full");
    publish(w, NULL, 0, no_history);
    world_wait(w, USEC_S);
    EXPECT(w, LETTER("0", "full"));
}

static void bind_on_history(struct world *w) {
    bind_header("x-first-death-queue", "jobs", "sorted");
    table.version++;
    answer(w, 0, ERR_FULL);
    world_wait(w, USEC_S);
}

STORY(death_routes, a_waiting_letter_follows_a_new_binding, DYING(.dead_letter_exchange = "sorter")) {
    wait_for_alternate(w);
    bind_on_history(w);
    EXPECT(w, LETTER("0", "sorted"));
}

STORY(death_routes, a_letter_from_before_the_upgrade_keeps_its_target,
      DYING(.dead_letter_exchange = "sorter")) {
    w->stored_level = STORED_BODY_SIZES;
    wait_for_alternate(w);
    w->follower->ledger.dead_letters->plan.flags &= ~INTENT_BY_HISTORY;
    w->leader->ledger.dead_letters->plan.flags &= ~INTENT_BY_HISTORY;
    world_upgrade(w);
    EXPECT(w, LETTER("0", "full"));
    bind_on_history(w);
    EXPECT(w, LETTER("0", "full"));
}

Test(death_routes, cut_or_changed_properties_give_only_whole_keys) {
    const char *const copies[] = {"one", "", "three"};
    struct encoder head = {0};
    head_with_copy_keys(&head, "in", "own", copies, 3);
    for (size_t size = 0; size <= head.size; size++)
        for (size_t changed = 0; changed <= size; changed++) {
            char *bytes = memcpy(malloc(size + !size), head.data, size);
            const struct route_header h = {PROPERTIES_HEADER, strlen(PROPERTIES_HEADER), bytes, size};
            struct copy_keys keys;
            if (changed < size)
                bytes[changed] ^= 0x41;
            copy_keys_read(&h, 1, &keys);
            cr_expect(!keys.count || copy_keys_possible(bytes, size));
            if (changed == size)
                cr_expect_eq(keys.count, size == head.size ? 4 : 0);
            if (changed == head.size)
                cr_expect(!strcmp(keys.items[0], "own") && !strcmp(keys.items[3], "three"));
            copy_keys_free(&keys);
            free(bytes);
        }
    encoder_free(&head);
}

static bool reads_as(const char *value, size_t size, const char *expected) {
    char room[ANNOTATION_NUMBER_BYTES];
    const char *text = annotation_text(
        &(struct annotation){.value = (const uint8_t *)value, .value_size = size}, room, &size);
    return expected ? text && size == strlen(expected) && memcmp(text, expected, size) == 0 : !text;
}

Test(death_routes, simple_annotations_are_compared_as_text) {
    cr_expect(reads_as("\xa1\x02no", 4, "no"));
    cr_expect(reads_as("\xb3\0\0\0\x02no", 7, "no"));
    cr_expect(reads_as("\x41", 1, "true") && reads_as("\x42", 1, "false") && reads_as("\x56\x01", 2, "true"));
    cr_expect(reads_as("\x43", 1, "0") && reads_as("\x50\xfe", 2, "254") && reads_as("\x55\xfe", 2, "-2"));
    cr_expect(reads_as("\x45", 1, NULL) && reads_as("\xb1\0", 2, NULL) && reads_as("", 0, NULL));
}
