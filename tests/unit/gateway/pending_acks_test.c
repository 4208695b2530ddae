// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/pending_acks.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

enum { BOX = 9, SESSION = 1, CONSUMER = 4 };

static struct pending_acks table;
static uint64_t sent[16];
static size_t sent_count;
static char trace[512];

static bool send_one(void *ctx, const struct ack_part *part) {
    sent[sent_count++] = part->number;
    return true;
}

static void settled(void *ctx, const struct pending_ack *s, const struct settlement *item,
                    enum settlement_result result) {
    size_t at = strlen(trace);
    snprintf(trace + at, sizeof trace - at, "%u:%llu=%d ", item->partition,
             (unsigned long long)item->range.first, (int)result);
}

static struct settlement item(uint32_t partition, uint64_t first) {
    return (struct settlement){
        .kind = SETTLEMENT_ACK, .partition = partition, .range = {.first = first, .count = 1, .epoch = 1}};
}

static struct pending_ack *begin(void) {
    struct settlement items[] = {item(0, 10), item(2, 20), item(0, 11), item(2, 21), item(0, 12)};
    memset(sent, 0, sizeof sent);
    sent_count = 0;
    trace[0] = 0;
    static const struct ack_consumer consumer = {.number = CONSUMER, .subscription = "default"};
    return pending_acks_begin(&table, SESSION, 77, &consumer, BOX, items, 5);
}

static void send_all(void) {
    sent_count = 0;
    for (uint32_t p = 0; p < 3; p++)
        pending_acks_send(&table, BOX, p, send_one, NULL);
}

Test(pending_acks, the_results_are_returned_together_in_the_order_of_the_items) {
    struct pending_ack *s = begin();
    send_all();
    cr_assert_eq(sent_count, 2, "one request for each partition");
    struct ack_part *second = pending_acks_find(&table, sent[1]);
    cr_assert_eq(second->count, 2);
    const uint8_t two[] = {SETTLEMENT_ALREADY, SETTLEMENT_TOO_LATE};
    cr_assert(pending_acks_answer(&table, second, two, 2, settled, NULL));
    cr_assert_not_null(s->parts);
    const uint8_t three[] = {SETTLEMENT_DONE, SETTLEMENT_TOO_LATE, SETTLEMENT_DONE};
    cr_assert(pending_acks_answer(&table, pending_acks_find(&table, sent[0]), three, 3, settled, NULL));
    cr_assert_null(s->parts);
    const uint8_t expected[] = {SETTLEMENT_DONE, SETTLEMENT_ALREADY, SETTLEMENT_TOO_LATE, SETTLEMENT_TOO_LATE,
                                SETTLEMENT_DONE};
    cr_assert_arr_eq(s->results, expected, 5);
    cr_assert_str_eq(trace, "2:20=1 2:21=2 0:10=0 0:11=2 0:12=0 ");
    pending_acks_remove(&table, s);
    cr_assert_eq(table.items, 0);
}

Test(pending_acks, only_items_with_an_unknown_result_are_retried) {
    struct pending_ack *s = begin();
    send_all();
    const uint8_t results[] = {SETTLEMENT_DONE, SETTLEMENT_UNKNOWN, SETTLEMENT_DONE};
    pending_acks_answer(&table, pending_acks_find(&table, sent[0]), results, 3, settled, NULL);
    uint64_t number = sent[0];
    send_all();
    cr_assert_eq(sent_count, 1, "the other request is still in flight");
    cr_assert_null(pending_acks_find(&table, number), "a second reply with three results fits nothing");
    struct ack_part *left = pending_acks_find(&table, sent[0]);
    cr_assert_eq(left->count, 1);
    cr_assert_eq(s->items[left->items[0]].range.first, 11);
    cr_assert_arr_eq(s->resent, ((uint8_t[]){0, 0, 1, 0, 0}), 5);
    cr_assert(s->items[2].strict);
    pending_acks_free(&table);
}

Test(pending_acks, items_of_a_lost_leader_are_sent_again) {
    begin();
    send_all();
    send_all();
    cr_assert_eq(sent_count, 0);
    cr_assert_not(table.all->resent);
    pending_acks_lost(&table, BOX, 2);
    cr_assert_arr_eq(table.all->resent, ((uint8_t[]){0, 1, 0, 1, 0}), 5);
    for (size_t i = 0; i < 5; i++)
        cr_assert_eq(table.all->items[i].strict, table.all->resent[i], "item %zu", i);
    pending_acks_lost(&table, BOX + 1, 0);
    send_all();
    cr_assert_eq(sent_count, 1);
    cr_assert_eq(pending_acks_find(&table, sent[0])->partition, 2);
    pending_acks_free(&table);
}

Test(pending_acks, a_wrong_number_of_results_changes_nothing) {
    begin();
    send_all();
    const uint8_t results[] = {SETTLEMENT_DONE, SETTLEMENT_DONE};
    cr_assert_not(pending_acks_answer(&table, pending_acks_find(&table, sent[0]), results, 2, settled, NULL));
    cr_assert_str_eq(trace, "");
    pending_acks_free(&table);
}

Test(pending_acks, a_closed_session_loses_its_pending_acks) {
    begin();
    pending_acks_forget(&table, SESSION);
    cr_assert_null(table.all);
    cr_assert_null(table.by_number);
}
