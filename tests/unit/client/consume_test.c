// SPDX-License-Identifier: Apache-2.0
/* Consuming from a simulated gateway. */
#include <criterion/criterion.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"
#include "fake.h"

static mr_consumer *open_consumer(mr_client *client, uint32_t credit) {
    mr_consumer_options o = {.struct_size = sizeof o, .credit = credit};
    mr_consumer *k;
    mr_error error;
    cr_assert(mr_consumer_open(client, "orders", &o, 30000, &k, &error) == MR_OK, "%s", error.text);
    return k;
}

static mr_message *next(mr_consumer *k) {
    mr_message *m;
    mr_error error;
    cr_assert(mr_consumer_next(k, 30000, &m, &error) == MR_OK, "%s", error.text);
    return m;
}

static void expect_payload(mr_message *m, const char *expected) {
    size_t size;
    const char *payload = mr_message_payload(m, &size);
    cr_assert(size == strlen(expected) && memcmp(payload, expected, size) == 0, "%.*s, expected %s",
              (int)size, payload, expected);
}

STORY(consume, a_message_has_all_its_fields) {
    mr_consumer *k = open_consumer(client, 10);
    cr_assert(f->credit == 10);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 40, .count = 3});
    mr_message *m = next(k);
    size_t size, name_size;
    const char *name;
    const void *value;
    expect_payload(m, "m40");
    cr_assert(mr_message_offset(m) == 40 && mr_message_partition(m) == 0 && mr_message_attempt(m) == 1);
    cr_assert(mr_message_time_us(m) == 1234567 && strcmp(mr_message_mailbox(m), "orders") == 0);
    cr_assert(memcmp(mr_message_key(m, &size), "key", 3) == 0 && size == 3);
    cr_assert(mr_message_headers(m) == 1);
    cr_assert(mr_message_header(m, 0, &name, &name_size, &value, &size) == 0 && name_size == 1 &&
              *name == 'n');
    cr_assert(mr_message_header(m, 1, &name, &name_size, &value, &size) == -1);
    cr_assert(mr_message_header_get(m, "n", &size) && size == 3 && !mr_message_header_get(m, "x", &size));
    mr_error error;
    cr_assert(mr_settle(m, MR_ACK, 0, 30000, &error) == MR_OK, "%s", error.text);
    cr_assert(mr_settle(m, MR_ACK, 0, 30000, &error) == MR_ESETTLED);
    mr_message_free(m);
    cr_assert(mr_consumer_close(k, 30000, &error) == MR_OK, "%s", error.text);
    cr_assert(f->unsubscribes == 1);
}

STORY(consume, consecutive_acks_are_sent_as_one_settlement) {
    mr_consumer *k = open_consumer(client, 1000);
    f->ignore_settles = 1;
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 500});
    for (int i = 0; i < 500; i++) {
        mr_message *m = next(k);
        cr_assert(mr_ack(m) == MR_OK);
        mr_message_free(m);
        if (i == 0)
            FAKE_WAIT(f, f->settles_count == 1); /* no reply: later acks are combined */
    }
    fake_disconnect(f);
    FAKE_WAIT(f, f->settles_count >= 2 && f->subscribes == 2);
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    uint32_t acked = 0;
    for (size_t i = 1; i < f->settles_count; i++)
        acked += f->settles[i].count;
    cr_assert(acked == 500 && f->settles_count <= 4, "%u in %zu items", acked, f->settles_count);
}

STORY(consume, acks_that_nobody_waits_for_share_a_frame, f->any_order = true) {
    mr_consumer *k = open_consumer(client, 1000);
    usec_t began = clock_now();
    for (uint32_t i = 0; i < 400; i++) {
        fake_deliver(f, &(struct fake_delivery){.first_offset = i, .count = 1});
        mr_message *m = next(k);
        cr_assert(mr_ack(m) == MR_OK);
        mr_message_free(m);
    }
    FAKE_WAIT(f, f->settles_count == 400); /* the last ones too, without a flush */
    usec_t frames = 1, allowed = 1 + (clock_now() - began) / (5 * USEC_MS);
    for (size_t i = 1; i < 400; i++)
        frames += f->settles[i].request != f->settles[i - 1].request;
    cr_assert(frames <= allowed, "%d frames, expected at most %d", (int)frames, (int)allowed);
}

/* --- adaptive credit ------------------------------------------------------------ */

static void receive_and_ack(struct fake *f, mr_consumer *k, uint64_t first, uint32_t count) {
    fake_deliver(f, &(struct fake_delivery){.first_offset = first, .count = count});
    for (uint32_t i = 0; i < count; i++) {
        mr_message *m = next(k);
        cr_assert(mr_ack(m) == MR_OK);
        mr_message_free(m);
    }
}

STORY(consume, credit_grows_with_the_speed_of_the_program) {
    mr_consumer *k = open_consumer(client, 0);
    cr_assert(f->credit == 2, "the first credit is %u", f->credit);
    receive_and_ack(f, k, 0, 2000);
    FAKE_WAIT(f, f->credit >= 512);
}

/* A program may keep some messages unsettled, but not more and more of them. */
STORY(consume, credit_is_limited_to_100_if_the_program_settles_nothing) {
    mr_consumer *k = open_consumer(client, 0);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 2000});
    mr_message *held[2000];
    for (int i = 0; i < 2000; i++)
        held[i] = next(k);
    FAKE_WAIT(f, f->credit == 100);
    for (int i = 0; i < 2000; i++)
        mr_message_free(held[i]);
}

/* Settles 2,000 messages at once, and returns the credit that this has earned. Each `period`th is acked. */
static uint32_t credit_after(struct fake *f, mr_client *client, int kind, int period) {
    mr_consumer *k = open_consumer(client, 0);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 2000});
    for (int i = 1; i <= 2000; i++) {
        mr_message *m = next(k);
        mr_settle_async(m, period && i % period == 0 ? MR_ACK : kind, 0, NULL, NULL, NULL);
        mr_message_free(m);
    }
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    uint32_t credit;
    SCRIPT(f, credit = f->credit);
    return credit;
}

STORY(consume, nacks_alone_do_not_raise_the_credit_above_100, f->any_order = true) {
    cr_expect_leq(credit_after(f, client, MR_NACK, 0), 100);
}

STORY(consume, rejects_raise_the_credit, f->any_order = true) {
    cr_expect_gt(credit_after(f, client, MR_REJECT, 0), 100);
}

STORY(consume, a_few_acks_among_nacks_raise_the_credit, f->any_order = true) {
    cr_expect_gt(credit_after(f, client, MR_NACK, 20), 100);
}

static void receive_slowly(struct fake *f) {
    mr_client *client = fake_client(f, 5000);
    mr_consumer *k = open_consumer(client, 0);
    receive_and_ack(f, k, 0, 2000);
    FAKE_WAIT(f, f->credit >= 512);
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    f->settles_count = 0;
    fake_deliver(f, &(struct fake_delivery){.first_offset = 2000, .count = 500});
    mr_message *m = next(k);
    FAKE_WAIT(f, f->credit < 10);
    if (f->any_order)
        FAKE_WAIT(f, f->settles_count > 0);
    for (int i = 1; i < (f->any_order ? 2 : 500); i++) {
        mr_ack(m);
        mr_message_free(m);
        m = next(k);
    }
    mr_message_free(m);
    mr_client_close(client, 30000, NULL);
}

GATEWAY_STORY(consume, waiting_messages_are_released_when_the_program_is_slow) {
    f->any_order = true;
    receive_slowly(f);
    struct fake_settle *s = &f->settles[0];
    cr_assert(s->kind == MR_RELEASE && s->first_offset == 2002 && s->count == 498, "%d: %u from %llu",
              s->kind, s->count, (unsigned long long)s->first_offset);
}

/* Released messages would be delivered after messages that are already in flight. */
GATEWAY_STORY(consume, waiting_messages_are_not_released_if_the_order_matters) {
    receive_slowly(f);
}

STORY(consume, unsettled_deliveries_are_reported_after_a_reconnect) {
    mr_consumer *k = open_consumer(client, 100);
    uint8_t id[16];
    memcpy(id, f->consumer_id, 16);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 10, .count = 4});
    fake_deliver(f, &(struct fake_delivery){.first_offset = 30, .count = 2});
    mr_message *a = next(k), *b = next(k), *c = next(k);
    cr_assert(mr_settle(b, MR_ACK, 0, 30000, NULL) ==
              MR_OK); /* 11 is settled, 10 and 12 are not; 13, 30 and 31 wait */
    fake_disconnect(f);
    FAKE_WAIT(f, f->subscribes == 2);
    cr_assert(memcmp(id, f->consumer_id, 16) == 0, "the consumer keeps its id");
    cr_assert(f->connection == 2, "each connection has another number");
    cr_assert(f->held_count == 3);
    cr_assert(f->held[0].first_offset == 10 && f->held[0].count == 1);
    cr_assert(f->held[1].first_offset == 12 && f->held[1].count == 2);
    cr_assert(f->held[2].first_offset == 30 && f->held[2].count == 2);
    mr_message *d = next(k); /* waiting messages are still returned, each once */
    expect_payload(d, "m13");
    cr_assert(mr_settle(d, MR_NACK, 250, 30000, NULL) == MR_OK);
    struct fake_settle *last = &f->settles[f->settles_count - 1];
    cr_assert(last->kind == MR_NACK && last->delay_us == 250000 && last->session == 2);
    mr_message_free(a);
    mr_message_free(b);
    mr_message_free(c);
    mr_message_free(d);
}

static void answer_with(struct fake *f, int result) {
    SCRIPT(f, f->settle_result = result);
}

STORY(consume, messages_that_arrived_one_by_one_are_reported_as_one_range) {
    open_consumer(client, 100);
    for (uint32_t i = 0; i < 20; i++)
        fake_deliver(f, &(struct fake_delivery){.partition = i % 2, .first_offset = i / 2, .count = 1});
    fake_deliver(f, &(struct fake_delivery){.first_offset = 10, .count = 1, .number = 1});
    fake_disconnect(f);
    FAKE_WAIT(f, f->subscribes == 2);
    cr_assert(f->held_count == 3, "%zu ranges", f->held_count);
    cr_assert(f->held[0].count == 10 && f->held[1].count == 10 && f->held[2].count == 1);
}

/* More messages than one delivery may have. */
static void deliver_twice(struct fake *f, uint64_t first, uint32_t count, uint32_t number) {
    fake_deliver(f, &(struct fake_delivery){.first_offset = first, .count = count, .number = number});
    fake_deliver(f, &(struct fake_delivery){.first_offset = first + count, .count = count, .number = number});
}

/* The gateway refuses a header above 1 MiB. */
STORY(consume, a_consumer_with_very_many_ranges_can_reconnect, f->ack_timeout_us = 3600 * USEC_S) {
    enum { CREDIT = 100000, REPORTED = 1048576 / 48 };
    mr_consumer *k = open_consumer(client, CREDIT);
    deliver_twice(f, 1ull << 62, CREDIT / 2, UINT32_MAX);
    mr_message **held = xcalloc(CREDIT / 2, sizeof *held);
    for (int i = 0; i < CREDIT / 2; i++) {
        held[i] = next(k);
        mr_message *m = next(k);
        cr_assert(mr_ack(m) == MR_OK);
        mr_message_free(m);
    }
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    SCRIPT(f, f->settles_count = 0);
    for (unsigned i = 2; i <= 4; i++) { /* the other messages are delivered again, within the credit */
        fake_disconnect(f);
        FAKE_WAIT(f, f->subscribes == i);
        deliver_twice(f, 1ull << 62, (CREDIT - REPORTED) / 2, i);
    }
    answer_with(f, MR_SETTLE_TOO_LATE);
    cr_assert(mr_settle(held[CREDIT / 2 - 1], MR_ACK, 0, 30000, NULL) == MR_ETOOLATE);
    cr_assert(f->sessions == 4, "%u sessions: the client refused a delivery", f->sessions);
    for (int i = 0; i < CREDIT / 2; i++)
        mr_message_free(held[i]);
    free(held);
}

static atomic_int answers, answer;

static void on_answer(void *ctx, int result, const mr_error *error) {
    atomic_store(&answer, result);
    atomic_fetch_add(&answers, 1);
}

STORY(consume, a_settlement_is_repeated_until_it_is_answered) {
    mr_consumer *k = open_consumer(client, 100);
    f->ignore_settles = 2;
    fake_deliver(f, &(struct fake_delivery){.first_offset = 7, .count = 1});
    mr_message *m = next(k);
    cr_assert(mr_settle_async(m, MR_REJECT, 0, on_answer, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, f->settles_count == 1);
    fake_disconnect(f);
    FAKE_WAIT(f, f->settles_count == 2);
    cr_assert(f->held_count == 1, "a message counts as unsettled until the reply");
    fake_disconnect(f);
    FAKE_WAIT(f, atomic_load(&answers) == 1);
    cr_assert(f->settles_count == 3 && answer == MR_SETTLE_DONE);
    for (int i = 0; i < 3; i++)
        cr_assert(f->settles[i].kind == MR_REJECT && f->settles[i].first_offset == 7);
    mr_message_free(m);
}

STORY(consume, a_repeated_settlement_succeeds_if_the_first_one_was_applied) {
    mr_consumer *k = open_consumer(client, 100);
    f->ignore_settles = 1;
    fake_deliver(f, &(struct fake_delivery){.first_offset = 7, .count = 1});
    mr_message *m = next(k);
    int before = atomic_load(&answers);
    cr_assert(mr_settle_async(m, MR_ACK, 0, on_answer, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, f->settles_count == 1);
    answer_with(f, MR_SETTLE_ALREADY);
    fake_disconnect(f);
    FAKE_WAIT(f, atomic_load(&answers) == before + 1);
    cr_assert_eq(answer, MR_SETTLE_DONE);
    cr_assert(!f->settles[0].strict && f->settles[1].strict, "the leader is asked who has acked");
    mr_message_free(m);
}

STORY(consume, a_repeated_ack_after_the_end_of_its_lease_claims_no_success, f->ack_timeout_us = 200 * USEC_MS) {
    mr_consumer *k = open_consumer(client, 100);
    mr_message *m = NULL;
    for (uint64_t offset = 0; !m && offset < 30; offset++) { /* a lease can end before the program gets it */
        fake_deliver(f, &(struct fake_delivery){.first_offset = offset, .count = 1});
        mr_consumer_next(k, 1000, &m, NULL);
    }
    while (mr_message_lease_ms(m))
        poll(NULL, 0, (int)mr_message_lease_ms(m));
    static uint8_t all[] = {1, 1, 1, 1};
    SCRIPT(f, f->settle_result = MR_SETTLE_ALREADY, f->resent = (ProtobufCBinaryData){sizeof all, all});
    cr_assert_eq(mr_settle(m, MR_ACK, 0, 30000, NULL), MR_ESETTLED);
    mr_message_free(m);
}

static void note_result(void *ctx, int result, const mr_error *error) {
    *(atomic_int *)ctx = result;
}

STORY(consume, only_the_item_that_the_gateway_has_repeated_counts_as_its_own_success) {
    static uint8_t second[] = {0, 1};
    atomic_int results[] = {-1, -1};
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 7, .count = 2});
    mr_message *messages[] = {next(k), next(k)};
    SCRIPT(f, f->settle_result = MR_SETTLE_ALREADY, f->resent = (ProtobufCBinaryData){sizeof second, second});
    cr_assert_eq(mr_client_borrow_loop(client, &(int){0}, NULL), MR_OK); /* so that both share a frame */
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(mr_settle_async(messages[i], MR_ACK, 0, note_result, &results[i], NULL), MR_OK);
        mr_message_free(messages[i]);
    }
    mr_client_return_loop(client);
    cr_assert_eq(mr_consumer_flush(k, 30000, NULL), MR_OK);
    cr_assert(results[0] == MR_SETTLE_ALREADY && results[1] == MR_SETTLE_DONE);
}

static void answer_slowly(void *ctx, int result, const mr_error *error) {
    usleep(5000); /* a slow program */
    atomic_fetch_add(&answers, 1);
}

STORY(consume, flush_returns_after_the_callbacks) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 10});
    int before = atomic_load(&answers);
    for (int i = 0; i < 10; i++) {
        mr_message *m = next(k);
        cr_assert(mr_settle_async(m, MR_ACK, 0, answer_slowly, NULL, NULL) == MR_OK);
        mr_message_free(m);
    }
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    cr_assert_eq(answers - before, 10);
}

STORY(consume, results_of_settlements_are_distinguished) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 4});
    static const int expected[] = {MR_OK, MR_ESETTLED, MR_ETOOLATE};
    mr_message *m;
    for (int i = 0; i < 3; i++) {
        answer_with(f, i);
        m = next(k);
        cr_assert(mr_settle(m, MR_ACK, 0, 30000, NULL) == expected[i]);
        mr_message_free(m);
    }
    answer_with(f, 3); /* "unknown: send the settlement again" */
    m = next(k);
    cr_assert(mr_settle(m, MR_ACK, 0, 300, NULL) == MR_EUNKNOWN);
    fake_lock(f);
    size_t settlements = f->settles_count - 3;
    fake_unlock(f);
    cr_assert(settlements > 1 && settlements < 60, "%zu settlements in 300 ms", settlements);
    answer_with(f, 0);
    cr_assert(mr_consumer_flush(k, 30000, NULL) == MR_OK);
    mr_message_free(m);
}

STORY(consume, a_message_can_be_settled_after_extend) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 1});
    mr_message *m = next(k);
    cr_assert(mr_settle(m, MR_EXTEND, 60000, 30000, NULL) == MR_OK);
    cr_assert(mr_settle(m, MR_EXTEND, 60000, 30000, NULL) == MR_OK);
    cr_assert(mr_settle(m, MR_ACK, 0, 30000, NULL) == MR_OK);
    cr_assert(mr_settle(m, MR_EXTEND, 60000, 30000, NULL) == MR_ESETTLED);
    cr_assert(f->settles_count == 3 && f->settles[0].delay_us == 60000000 && f->settles[2].kind == MR_ACK);
    mr_message_free(m);
}

STORY(consume, an_unsettled_message_is_nacked_when_it_is_freed) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 3, .count = 1});
    mr_message_free(next(k));
    FAKE_WAIT(f, f->settles_count == 1);
    cr_assert(f->settles[0].kind == MR_NACK && f->settles[0].first_offset == 3);
}

STORY(consume, a_message_whose_lease_ended_while_waiting_is_not_returned, f->ack_timeout_us = 100 * USEC_MS) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 2});
    mr_message *m = next(k), *none;
    usec_t until = clock_now() + 200 * USEC_MS;
    fake_lock(f);
    while (fake_wait(f, until)) {
    }
    fake_unlock(f);
    cr_assert(mr_consumer_next(k, 0, &none, NULL) == MR_ETIMEOUT);
    FAKE_WAIT(f, f->settles_count && f->settles[f->settles_count - 1].kind == MR_RELEASE);
    cr_assert(f->settles[f->settles_count - 1].first_offset == 1);
    mr_message_free(m);
}

/* Otherwise their leases could end before the program takes them, which counts as an attempt. */
STORY(consume, messages_that_wait_for_half_of_their_lease_are_released, f->ack_timeout_us = 2 * USEC_S,
      f->any_order = true) {
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 3});
    mr_message *m = next(k);
    FAKE_WAIT(f, f->settles_count == 1);
    cr_assert(f->settles[0].kind == MR_RELEASE && f->settles[0].first_offset == 1 &&
              f->settles[0].count == 2);
    cr_assert(mr_settle(m, MR_ACK, 0, 30000, NULL) == MR_OK);
    mr_message_free(m);
}

STORY(consume, the_descriptor_is_readable_while_a_message_or_an_error_waits, f->any_order = true) {
    mr_consumer *k = open_consumer(client, 100);
    struct pollfd p = {.fd = mr_consumer_fd(k), .events = POLLIN};
    cr_assert(p.fd >= 0 && poll(&p, 1, 0) == 0);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 2});
    cr_assert(poll(&p, 1, 5000) == 1);
    mr_message *m;
    cr_assert(mr_consumer_next(k, 0, &m, NULL) == MR_OK);
    mr_message_free(m);
    cr_assert(poll(&p, 1, 0) == 1, "one message is left");
    cr_assert(mr_consumer_next(k, 0, &m, NULL) == MR_OK);
    mr_message_free(m);
    cr_assert(poll(&p, 1, 0) == 0);
    fake_consumer_end(f, MR_ENOTFOUND, "deleted");
    cr_assert(poll(&p, 1, 5000) == 1, "the end of the consumer is also reported");
}

static _Atomic(mr_consumer *) joined;
static atomic_int refused;

static void on_opened(void *ctx, mr_consumer *k, const mr_error *error) {
    atomic_store(&refused, error ? error->code : 0);
    atomic_store(&joined, k);
    fake_lock(ctx); /* wakes FAKE_WAIT */
    fake_unlock(ctx);
}

STORY(consume, a_consumer_can_be_opened_without_waiting_and_its_credit_changed, f->any_order = true) {
    mr_consumer_options o = {.struct_size = sizeof o, .credit = MR_CREDIT_NONE};
    cr_assert(mr_consumer_open_async(client, "orders", &o, 30000, on_opened, f, NULL) == MR_OK);
    FAKE_WAIT(f, atomic_load(&joined));
    cr_assert(f->credit == 0 && atomic_load(&refused) == 0);
    mr_consumer *k = atomic_load(&joined);
    cr_assert(mr_consumer_credit(k, 3, NULL) == MR_OK);
    FAKE_WAIT(f, f->credit == 3);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 3});
    mr_message *m = next(k);
    cr_assert(mr_consumer_credit(k, 2, NULL) == MR_OK);
    FAKE_WAIT(f, f->credit == 2 && f->settles_count == 1);
    cr_assert(f->settles[0].kind == MR_RELEASE && f->settles[0].first_offset == 2 &&
              f->settles[0].count == 1);
    cr_assert(mr_consumer_credit(k, MR_CREDIT_NONE, NULL) == MR_OK);
    FAKE_WAIT(f, f->credit == 0);
    cr_assert(mr_consumer_credit(k, 1000001, NULL) == MR_EINVALID);
    mr_message_free(m);
}

static mr_client *closing;
static atomic_bool closed_late;

static void close_after_the_client(void *ctx, mr_consumer *k, const mr_error *error) {
    struct timespec deadline;
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += 30;
    on_opened(ctx, k, error);
    pthread_mutex_lock(&closing->lock);
    while (!closing->closed && pthread_cond_timedwait(&closing->changed, &closing->lock, &deadline) == 0) {
    }
    bool late = closing->closed;
    pthread_mutex_unlock(&closing->lock);
    mr_consumer_close_async(k);
    fake_lock(ctx);
    atomic_store(&closed_late, late);
    fake_unlock(ctx);
}

GATEWAY_STORY(consume, a_callback_can_close_its_new_consumer_while_the_client_closes) {
    closing = fake_client(f, 5000);
    atomic_store(&joined, NULL);
    cr_assert(mr_consumer_open_async(closing, "orders", NULL, 30000, close_after_the_client, f, NULL) == MR_OK);
    FAKE_WAIT(f, atomic_load(&joined));
    mr_client_close(closing, 0, NULL);
    FAKE_WAIT(f, atomic_load(&closed_late));
    atomic_store(&joined, NULL);
}

static int refusal_of(struct fake *f, int64_t timeout_ms, int64_t close_ms) {
    mr_client *client = fake_client(f, 5000);
    atomic_store(&refused, 0);
    cr_assert(mr_consumer_open_async(client, "orders", NULL, timeout_ms, on_opened, f, NULL) == MR_OK);
    if (close_ms < 0)
        FAKE_WAIT(f, atomic_load(&refused));
    mr_client_close(client, close_ms < 0 ? 5000 : close_ms, NULL);
    cr_assert(!atomic_load(&joined));
    return atomic_load(&refused);
}

GATEWAY_STORY(consume, opening_a_consumer_without_waiting_reports_a_refusal) {
    f->missing = true;
    cr_expect_eq(refusal_of(f, 30000, -1), MR_ENOTFOUND);
    f->missing = false;
    f->ignore_subscribes = true;
    cr_expect_eq(refusal_of(f, 50, -1), MR_ETIMEOUT);
    cr_expect_eq(refusal_of(f, 30000, 0), MR_ECANCELLED);
}

static atomic_int handled;

static void handle(void *ctx, mr_consumer *k, mr_message *m) {
    mr_error error;
    cr_assert(mr_settle(m, MR_ACK, 0, 30000, &error) == MR_OK, "a blocking call is allowed here: %s",
              error.text);
    mr_message_free(m);
    cr_assert(mr_consumer_close(k, 0, NULL) == MR_EUSAGE);
    atomic_fetch_add(&handled, 1);
}

STORY(consume, messages_can_be_received_by_callback) {
    mr_consumer_options o = {.struct_size = sizeof o, .consume = handle};
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", &o, 30000, &k, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 20});
    FAKE_WAIT(f, atomic_load(&handled) == 20);
    cr_assert(mr_consumer_close(k, 30000, NULL) == MR_OK);
}

STORY(consume, the_gateway_can_end_or_interrupt_a_consumer) {
    mr_consumer *k = open_consumer(client, 100);
    mr_message *m;
    mr_error error;
    fake_consumer_end(f, MR_EUNAVAILABLE, "the leader has failed");
    FAKE_WAIT(f, f->subscribes == 2);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 1});
    mr_message_free(next(k));
    fake_consumer_end(f, MR_ENOTFOUND, "the mailbox was deleted");
    cr_assert(mr_consumer_next(k, 30000, &m, &error) == MR_ENOTFOUND && strstr(error.text, "deleted"));
    mr_consumer_close(k, 1000, NULL);
}

STORY(consume, a_missing_subscription_is_reported, f->missing = true) {
    mr_consumer *k;
    mr_error error;
    cr_assert(mr_consumer_open(client, "orders", NULL, 30000, &k, &error) == MR_ENOTFOUND, "%s", error.text);
    cr_assert(!k);
}

GATEWAY_STORY(consume, messages_outlive_their_consumer_and_client) {
    mr_client *client = fake_client(f, 5000);
    mr_consumer *k = open_consumer(client, 100);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 3});
    mr_message *a = next(k), *b = next(k);
    cr_assert(mr_consumer_close(k, 30000, NULL) == MR_OK);
    cr_assert(mr_ack(a) == MR_ECANCELLED);
    mr_message_free(a);
    mr_client_close(client, 30000, NULL);
    expect_payload(b, "m1");
    cr_assert(mr_ack(b) == MR_ECANCELLED);
    mr_message_free(b);
}

/* --- a gateway that sends invalid frames ---------------------------------------- */

struct invalid_delivery {
    const char *name;
    struct fake_delivery delivery;
};

Test(hostile, invalid_deliveries_end_only_the_session) {
    static const struct invalid_delivery invalid[] = {
        {"wrong crc", {.count = 3, .wrong_crc = 1}},
        {"more messages than bytes", {.count = 3, .more_count = 1}},
        {"impossible count", {.count = 3, .more_count = 4000000000u}},
        {"fewer messages than bytes", {.count = 3, .more_count = (uint32_t)-1}},
        {"no messages", {.count = 3, .more_count = (uint32_t)-3}},
        {"cut", {.count = 3, .cut = 1}},
        {"past the credit", {.count = 3000}},
    };
    struct fake *f = fake_new();
    mr_client *client = fake_client(f, 5000);
    mr_consumer *k = open_consumer(client, 10);
    unsigned sessions = 1;
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        fake_deliver(f, &invalid[i].delivery);
        sessions++;
        FAKE_WAIT(f, f->sessions == sessions && f->subscribes == sessions && f->link);
        cr_assert(f->held_count == 0, "%s: no message of an invalid delivery may be used", invalid[i].name);
    }
    fake_deliver(f, &(struct fake_delivery){.first_offset = 5, .count = 1});
    mr_message *m = next(k);
    expect_payload(m, "m5");
    mr_message_free(m);
    mr_client_close(client, 30000, NULL);
    fake_free(f);
}
