// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/inflight_publishes.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/batch.h"

enum { P1 = 71, P2 = 72, ALICE = 1, BOB = 2 };

static struct inflight_publishes table;
static char trace[1024];
static int room; /* sends until the link is full */

static bool send_one(void *ctx, const struct publish *p) {
    if (room == 0)
        return false;
    room--;
    size_t at = strlen(trace);
    snprintf(trace + at, sizeof trace - at, "%llu/%llu ", (unsigned long long)p->queue->partition,
             (unsigned long long)p->request);
    return true;
}

static const char *turn(int sends) {
    struct publish_queue *q;
    trace[0] = 0;
    room = sends;
    while ((q = inflight_next_pending(&table)))
        inflight_send(&table, q, send_one, NULL);
    return trace;
}

static struct publish *publish(uint64_t owner, uint64_t request, uint64_t partition) {
    struct batch_builder b = {0};
    struct producer_id id = {{(uint8_t)owner}};
    cr_assert_eq(batch_add(&b, NULL, 0, NULL, 0, "x", 1), ERR_OK);
    batch_finish(&b, &id, request, request - 1, 0, 0);
    struct body *body = body_copy(b.data, b.size);
    batch_builder_free(&b);
    struct publish *p = inflight_add(&table, owner, request, partition, body, 0);
    body_drop(body);
    return p;
}

static void receipted(struct publish *p) {
    inflight_receipted(&table, p);
}

Test(inflight_publishes, each_is_sent_once_and_found_by_its_number) {
    struct publish *a = publish(ALICE, 1, P1);
    cr_assert_str_eq(turn(9), "71/1 ");
    struct publish *b = publish(ALICE, 2, P1);
    cr_assert_str_eq(turn(9), "71/2 ");
    cr_assert_str_eq(turn(9), "");
    cr_assert_eq(inflight_find(&table, a->number), a);
    uint64_t number = b->number;
    receipted(b);
    cr_assert_null(inflight_find(&table, number));
    receipted(a);
    cr_assert_eq(table.count + table.bytes, 0);
    inflight_free(&table);
}

Test(inflight_publishes, a_late_reply_is_told_from_that_of_the_next_attempt) {
    struct publish *p = publish(ALICE, 1, P1);
    uint64_t first = inflight_request(p);
    cr_assert_str_eq(turn(9), "71/1 ");
    cr_assert_not(inflight_outdated(p, first));
    inflight_lost(&table, P1);
    inflight_leader(&table, P1);
    cr_assert_str_eq(turn(9), "71/1 ");
    cr_assert(inflight_outdated(p, first));
    cr_assert_not(inflight_outdated(p, inflight_request(p)));
    cr_assert_eq(inflight_find(&table, first), p, "its receipt still counts");
    cr_assert_eq(inflight_find(&table, inflight_request(p)), p);
    inflight_free(&table);
}

Test(inflight_publishes, a_new_leader_gets_all_publishes_in_order) {
    publish(ALICE, 1, P1);
    publish(BOB, 1, P1);
    cr_assert_str_eq(turn(9), "71/1 71/1 ");
    publish(ALICE, 2, P1);
    publish(ALICE, 7, P2);
    inflight_lost(&table, P1);
    cr_assert_str_eq(turn(0), "");
    publish(BOB, 2, P1);
    inflight_leader(&table, P1);
    inflight_leader(&table, P2);
    turn(9);
    cr_assert(strstr(trace, "71/1 71/1 71/2 71/2 "), "%s", trace);
    cr_assert(strstr(trace, "72/7 "));
    inflight_free(&table);
}

Test(inflight_publishes, a_full_link_gets_the_rest_later) {
    for (uint64_t i = 1; i <= 4; i++)
        publish(ALICE, i, P1);
    cr_assert_str_eq(turn(2), "71/1 71/2 ");
    inflight_leader(&table, P1);
    cr_assert_str_eq(turn(9), "71/3 71/4 ");
    inflight_free(&table);
}

Test(inflight_publishes, a_busy_leader_delays_all_later_publishes_of_the_client) {
    struct publish *a = publish(ALICE, 1, P1), *b = publish(ALICE, 2, P1), *other = publish(BOB, 5, P1);
    turn(9);
    cr_assert(inflight_refused(&table, a, ERR_BUSY, 1000));
    cr_assert(inflight_refused(&table, b, ERR_OUT_OF_ORDER, 1000),
              "caused by the publish that waits in the gateway");
    cr_assert_not(inflight_refused(&table, other, ERR_OUT_OF_ORDER, 1000), "caused by the client");
    cr_assert_not(inflight_refused(&table, other, ERR_FULL, 1000));
    publish(ALICE, 3, P1);
    cr_assert_str_eq(turn(9), "", "a later publish must not overtake");
    usec_t due = inflight_tick(&table, 1000);
    cr_assert_eq(due, 1000 + INFLIGHT_RETRY_MIN_US);
    cr_assert_eq(inflight_tick(&table, due), USEC_NEVER);
    cr_assert_str_eq(turn(9), "71/1 71/2 71/3 ");
    /* refused again: the delay grows until a receipt arrives */
    inflight_refused(&table, a, ERR_NOT_LEADER, due);
    cr_assert_eq(inflight_tick(&table, due), due + 2 * INFLIGHT_RETRY_MIN_US);
    inflight_leader(&table, P1);
    cr_assert_str_eq(turn(9), "71/1 ", "a new leader ends the delay");
    inflight_free(&table);
}

Test(inflight_publishes, a_closed_session_loses_only_its_own_publishes) {
    publish(ALICE, 1, P1);
    struct publish *b = publish(BOB, 1, P1);
    publish(ALICE, 1, P2);
    size_t each = b->body->size;
    cr_assert_eq(inflight_owner_bytes(&table, ALICE), 2 * each);
    inflight_forget(&table, ALICE);
    cr_assert_eq(inflight_owner_bytes(&table, ALICE), 0);
    cr_assert_eq(table.count, 1);
    cr_assert_eq(table.bytes, each);
    cr_assert_str_eq(turn(9), "71/1 ");
    inflight_free(&table);
}

Test(inflight_publishes, the_oldest_expires_first) {
    struct publish *a = publish(ALICE, 1, P1);
    cr_assert_null(inflight_expired(&table, INFLIGHT_DEADLINE_US - 1));
    cr_assert_eq(inflight_expired(&table, INFLIGHT_DEADLINE_US), a);
    inflight_free(&table);
}

Test(inflight_publishes, only_a_queue_without_receipts_returns_what_is_wanted_back) {
    struct publish *kept = publish(ALICE, 1, P1), *wanted = publish(BOB, 1, P1);
    wanted->return_after = USEC_S;
    cr_assert_null(inflight_stalled(kept, USEC_S - 1));
    cr_assert_eq(inflight_stalled(kept, USEC_S), wanted);
    kept->queue->receipt_at = USEC_S;
    cr_assert_null(inflight_stalled(kept, 2 * USEC_S - 1));
    cr_assert_eq(inflight_stalled(kept, 2 * USEC_S), wanted);
    inflight_free(&table);
}

/* Returns the request number of the attempt. */
static uint64_t send_and_return(struct publish *p) {
    uint64_t request = inflight_request(p);
    turn(1);
    inflight_remember(&table, p);
    inflight_remove(&table, p);
    return request;
}

static struct publish *repeat(uint64_t owner, uint64_t request) {
    struct publish *p = publish(owner, request, P1);
    cr_assert_not(inflight_resume(&table, p, &(struct publish_receipt){0}));
    return p;
}

Test(inflight_publishes, a_repeated_publish_resumes_its_attempt_and_keeps_the_order) {
    uint64_t refused = send_and_return(publish(ALICE, 1, P1)), open = send_and_return(publish(ALICE, 2, P1));
    inflight_late_reply(&table, refused, NULL);
    struct publish *first = repeat(ALICE, 1), *other = repeat(BOB, 2), *second = repeat(ALICE, 2);
    cr_assert(first->held && other->held && !second->held);
    cr_assert_eq(inflight_find(&table, open), second);
    inflight_lost(&table, P1);
    cr_assert(second->held);
    cr_assert_eq(first->queue->first_held, first);
    inflight_free(&table);
}

Test(inflight_publishes, a_late_receipt_waits_for_the_repeated_publish) {
    struct publish_receipt late = {.base_offset = 7, .known = (uint32_t[]){3}, .known_count = 1}, got;
    inflight_late_reply(&table, send_and_return(publish(ALICE, 1, P1)), &late);
    cr_assert(inflight_resume(&table, publish(ALICE, 1, P1), &got));
    cr_assert(got.base_offset == 7 && got.known_count == 1 && got.known[0] == 3);
    free(got.known);
    inflight_free(&table);
}

Test(inflight_publishes, returned_attempts_are_bounded_and_end_with_their_leader) {
    for (uint64_t request = 1; request <= INFLIGHT_RETURNED_MAX + 1; request++)
        send_and_return(publish(ALICE, request, P1));
    cr_assert(repeat(ALICE, 1)->held);
    cr_assert_not(repeat(ALICE, 2)->held);
    inflight_lost(&table, P1);
    cr_assert(repeat(ALICE, 3)->held);
    inflight_free(&table);
}
