// SPDX-License-Identifier: Apache-2.0
/* Each partition stores a client's messages in the order of publishing, however they were routed. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "fake.h"

enum { MESSAGES = 20000, BURST = 300, PARTITIONS = 3, TIMEOUT_MS = 30000 };
enum mark { NONE, KEY, ID };

static void on_receipt(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    cr_assert(receipt, "%s", error->text);
    *(mr_receipt *)ctx = *receipt;
}

static mr_receipt receipts[MESSAGES];

/* In the second half, every third message has the mark. */
static void expect_order(mr_client *client, enum mark mark) {
    static uint64_t next[PARTITIONS];
    for (int i = 0; i < MESSAGES; i++) {
        char number[16];
        size_t size = (size_t)snprintf(number, sizeof number, "%d", i);
        mr_publication p = text("a message that is long enough for several batches to be in flight");
        bool is_marked = i >= MESSAGES / 2 && i % 3 == 0;
        if (is_marked && mark == KEY) {
            p.key = number;
            p.key_size = size;
        } else if (is_marked && mark == ID) {
            p.id = number;
        }
        cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, on_receipt, &receipts[i], NULL),
                     MR_OK);
    }
    cr_assert_eq(mr_client_flush(client, TIMEOUT_MS, NULL), MR_OK);
    for (int i = 0; i < MESSAGES; i++)
        cr_assert_eq(receipts[i].offset, next[receipts[i].partition]++, "message %d is out of order", i);
}

/* A batch did not fit into its partition, so that the client had to split the batch. */
static void expect_split(struct fake *f) {
    size_t too_large = 0;
    fake_lock(f);
    for (size_t i = 0; i < f->published_count; i++) {
        uint32_t fitting = f->room[f->published[i].partition];
        if (fitting && f->published[i].head.count > fitting)
            too_large++;
    }
    fake_unlock(f);
    cr_assert_gt(too_large, 0, "no batch was split");
}

static void script(struct fake *f, uint32_t route, bool splits) {
    f->partitions = PARTITIONS;
    f->route = route;
    f->room[1] = splits ? 100 : 0;
    f->room[2] = splits ? 300 : 0;
}

STORY(order, split_batches_with_round_robin, script(f, MR_ROUTE_ROUND_ROBIN, true)) {
    expect_order(client, NONE);
    expect_split(f);
}

STORY(order, split_batches_with_least_loaded, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, NONE);
    expect_split(f);
}

STORY(order, with_and_without_keys, script(f, MR_ROUTE_KEY, false)) {
    expect_order(client, KEY);
}

STORY(order, split_batches_with_and_without_ids, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, ID);
    expect_split(f);
}

STORY(order, split_batches_after_the_last_id, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, ID);
    expect_order(client, NONE);
    expect_split(f);
}

static const char *first_id;

/* A callback runs in the client's thread, so nothing is sent before the whole burst is queued. */
static void publish_burst(void *client, const mr_receipt *receipt, const mr_error *error) {
    cr_assert(receipt, "%s", error->text);
    for (int i = 0; i < BURST; i++) {
        mr_publication p = text("short");
        p.id = i ? NULL : first_id;
        cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, on_receipt, &receipts[i], NULL),
                     MR_OK);
    }
}

/* How often a message of a burst has another partition than the message before. */
static int changes_in_burst(mr_client *client, const char *id) {
    mr_publication p = text("start");
    int changes = 0;
    first_id = id;
    cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, publish_burst, client, NULL), MR_OK);
    cr_assert_eq(mr_client_flush(client, TIMEOUT_MS, NULL), MR_OK);
    for (int i = 1; i < BURST; i++)
        changes += receipts[i].partition != receipts[i - 1].partition;
    return changes;
}

STORY(order, only_messages_behind_an_id_are_spread_one_by_one, script(f, MR_ROUTE_ROUND_ROBIN, false)) {
    cr_assert_geq(changes_in_burst(client, "first"), BURST - 2);
    cr_assert_eq(changes_in_burst(client, NULL), 0);
}
