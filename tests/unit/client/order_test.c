// SPDX-License-Identifier: Apache-2.0
/* Each partition stores a client's messages in the order of publishing, however they were routed. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/level.h"
#include "fake.h"

enum { MESSAGES = 20000, PARTITIONS = 3, TIMEOUT_MS = 30000 };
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

static void script(struct fake *f, uint32_t route, bool splits) {
    f->partitions = PARTITIONS;
    f->level = LEVEL_JOBS;
    f->route = route;
    f->room[1] = splits ? 100 : 0;
    f->room[2] = splits ? 300 : 0;
}

STORY(order, split_batches_with_round_robin, script(f, MR_ROUTE_ROUND_ROBIN, true)) {
    expect_order(client, NONE);
}

STORY(order, split_batches_with_least_loaded, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, NONE);
}

STORY(order, with_and_without_keys, script(f, MR_ROUTE_KEY, false)) {
    expect_order(client, KEY);
}

STORY(order, split_batches_with_and_without_ids, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, ID);
}

STORY(order, split_batches_after_the_last_id, script(f, MR_ROUTE_LEAST_LOADED, true)) {
    expect_order(client, ID);
    expect_order(client, NONE);
}

/* A callback runs in the client's thread, so nothing is sent before all messages have their partition. */
static void publish_behind_an_id(void *client, const mr_receipt *receipt, const mr_error *error) {
    cr_assert(receipt, "%s", error->text);
    for (int i = 0; i < MESSAGES; i++) {
        mr_publication p = text("a message that is long enough for several batches to be in flight");
        p.id = i ? NULL : "first";
        cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, on_receipt, &receipts[i], NULL),
                     MR_OK);
    }
}

STORY(order, whole_batches_are_routed_behind_an_id, script(f, MR_ROUTE_ROUND_ROBIN, false)) {
    mr_publication p = text("start");
    int changes = 0;
    cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, publish_behind_an_id, client, NULL),
                 MR_OK);
    cr_assert_eq(mr_client_flush(client, TIMEOUT_MS, NULL), MR_OK);
    for (int i = 1; i < MESSAGES; i++)
        changes += receipts[i].partition != receipts[i - 1].partition;
    cr_assert(changes >= PARTITIONS && changes < MESSAGES / 100, "%d changes of the partition", changes);
}
