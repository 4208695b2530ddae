// SPDX-License-Identifier: Apache-2.0
/* A message's wait in the library, and acks that wait for a publish, with a simulated gateway. */
#include <criterion/criterion.h>
#include <poll.h>
#include <string.h>

#include "base/minmax.h"
#include "fake.h"

enum { PATIENCE_MS = 30000, LEASE_MS = 3000, WAIT_MS = 200 };

#define LEASES f->ack_timeout_us = LEASE_MS * USEC_MS, f->any_order = true

static mr_consumer *open_with_messages(struct fake *f, mr_client *client, uint32_t count) {
    mr_consumer *k;
    mr_consumer_options options = {sizeof options, .credit = count};
    cr_assert_eq(mr_consumer_open(client, "orders", &options, PATIENCE_MS, &k, NULL), MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = count});
    return k;
}

static mr_message *next(mr_consumer *k) {
    mr_message *m;
    cr_assert_eq(mr_consumer_next(k, PATIENCE_MS, &m, NULL), MR_OK);
    return m;
}

static size_t seen(const struct fake *f, int kind, uint64_t offset) {
    size_t n = 0;
    for (const struct fake_settle *s = f->settles; s < f->settles + f->settles_count; s++)
        n += s->kind == kind && offset >= s->first_offset && offset < s->first_offset + s->count;
    return n;
}

/* ---- leases ---- */

/* The first message's job takes WAIT_MS, and its lease shows that time. */
static mr_message *take_after_a_wait(struct fake *f, mr_client *client) {
    mr_consumer *k = open_with_messages(f, client, 2);
    mr_message *first = next(k);
    FAKE_WAIT(f, mr_message_lease_ms(first) < LEASE_MS - WAIT_MS);
    mr_ack(first);
    mr_message_free(first);
    return next(k);
}

STORY(waiting, a_job_gets_a_whole_lease_and_no_more, LEASES) {
    usec_t earliest_end = clock_now() + (WAIT_MS + LEASE_MS) * USEC_MS;
    mr_message *m = take_after_a_wait(f, client);
    bool has_ended = false;
    FAKE_WAIT(f, has_ended |= mr_message_lease_ms(m) == 0);
    cr_expect_geq(clock_now(), earliest_end - WAIT_MS * USEC_MS / 4);
    mr_message_free(m);
}

STORY(waiting, a_program_can_still_shorten_the_lease, LEASES) {
    mr_message *m = take_after_a_wait(f, client);
    cr_assert_eq(mr_settle(m, MR_EXTEND, WAIT_MS, PATIENCE_MS, NULL), MR_OK);
    cr_expect_leq(mr_message_lease_ms(m), WAIT_MS);
    mr_message_free(m);
}

/* ---- returns ---- */

STORY(returns, all_waiting_messages_go_with_the_oldest, LEASES) {
    mr_consumer *k = open_with_messages(f, client, 3);
    mr_message *m = next(k);
    FAKE_WAIT(f, mr_message_lease_ms(m) < LEASE_MS - WAIT_MS);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 3, .count = 1});
    FAKE_WAIT(f, seen(f, MR_RELEASE, 1));
    SCRIPT(f, cr_expect(seen(f, MR_RELEASE, 2) && seen(f, MR_RELEASE, 3)));
    mr_message_free(m);
}

STORY(returns, a_message_on_its_way_does_not_overtake_them, LEASES, f->ignore_settles = 1) {
    mr_consumer *k = open_with_messages(f, client, 2);
    FAKE_WAIT(f, seen(f, MR_RELEASE, 0));
    fake_deliver(f, &(struct fake_delivery){.first_offset = 2, .count = 1});
    mr_message *m;
    cr_expect_eq(mr_consumer_next(k, WAIT_MS, &m, NULL), MR_ETIMEOUT);
    fake_disconnect(f); /* the release is sent again, and answered */
    FAKE_WAIT(f, seen(f, MR_RELEASE, 2) && f->credit == 2);
}

STORY(returns, a_busy_program_keeps_the_next_ones, LEASES) {
    enum { COUNT = 1000, JOB_MS = 10 };
    mr_consumer *k = open_with_messages(f, client, COUNT);
    cr_assert_eq(poll(&(struct pollfd){.fd = mr_consumer_fd(k), .events = POLLIN}, 1, PATIENCE_MS), 1);
    usec_t longest_job = 0;
    for (bool were_returned = false; !were_returned;) {
        usec_t began = clock_now();
        mr_message *m;
        int code = mr_consumer_next(k, 0, &m, NULL);
        if (code == MR_OK)
            mr_ack(m);
        mr_message_free(m);
        poll(NULL, 0, JOB_MS);
        longest_job = MAX(longest_job, clock_now() - began);
        bool test_has_stalled = longest_job > 10 * JOB_MS * USEC_MS;
        cr_assert(code == MR_OK || test_has_stalled);
        SCRIPT(f, were_returned = seen(f, MR_RELEASE, COUNT - 1));
    }
    mr_message *m;
    cr_expect(mr_consumer_next(k, 0, &m, NULL) == MR_OK || longest_job > 10 * JOB_MS * USEC_MS);
    mr_message_free(m);
}

static void announce_ack_timeout(struct fake *f, void *unused) {
    SEND(f->link, subscribed, .consumer = f->consumer, .ack_timeout_us = f->ack_timeout_us);
}

STORY(returns, a_raised_ack_timeout_does_not_delay_them, LEASES) {
    mr_consumer *k = open_with_messages(f, client, 2);
    mr_message *m = next(k);
    SCRIPT(f, f->ack_timeout_us = 3600 * USEC_S);
    fake_do(f, announce_ack_timeout, NULL);
    FAKE_WAIT(f, seen(f, MR_RELEASE, 1));
    mr_message_free(m);
}

/* The mailbox promises an order, and the first job lasts. */
STORY(returns, a_slowed_worker_keeps_no_backlog, f->ack_timeout_us = LEASE_MS * USEC_MS) {
    mr_consumer *k;
    mr_consumer_options options = {sizeof options, .threads = 1};
    cr_assert_eq(mr_consumer_open(client, "orders", &options, PATIENCE_MS, &k, NULL), MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 2});
    mr_message *m = next(k);
    FAKE_WAIT(f, seen(f, MR_RELEASE, 1));
    SCRIPT(f, cr_expect(!seen(f, MR_RELEASE, 0)));
    mr_message_free(m);
}

/* ---- a partition without a leader ---- */

STORY(leaderless, its_ack_holds_up_no_other, f->partitions = 2, f->ordered_keys = true,
      f->ignore_settles = 1) {
    mr_consumer *k = open_with_messages(f, client, 100);
    mr_message *m = next(k);
    mr_ack(m);
    mr_message_free(m);
    FAKE_WAIT(f, seen(f, MR_ACK, 0));
    m = next(k);
    cr_expect_eq(mr_settle(m, MR_ACK, 0, PATIENCE_MS / 10, NULL), MR_OK);
    mr_message_free(m);
    fake_disconnect(f); /* the first ack is sent again, and answered */
}

STORY(leaderless, its_return_holds_up_no_other, LEASES, f->partitions = 2, f->ignore_settles = 1) {
    mr_consumer *k = open_with_messages(f, client, 2);
    FAKE_WAIT(f, seen(f, MR_RELEASE, 0));
    FAKE_WAIT(f, f->credit == 2);
    fake_deliver(f, &(struct fake_delivery){.partition = 1, .first_offset = 100, .count = 1});
    mr_message *m = next(k);
    cr_expect_eq(mr_message_offset(m), 100);
    mr_message_free(m);
    fake_disconnect(f);
}

/* ---- a borrowed loop ---- */

static void pass_ms(int ms) {
    poll(NULL, 0, ms);
}

static mr_message *next_on_loop(mr_client *client, mr_consumer *k, int fd) {
    mr_message *m;
    while (mr_consumer_next(k, 0, &m, NULL) != MR_OK) {
        mr_client_turn(client);
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 1);
    }
    return m;
}

STORY(loop, a_lease_does_not_count_from_a_late_turn, f->ack_timeout_us = 60 * USEC_S, f->any_order = true) {
    mr_consumer *k;
    int fd;
    cr_assert_eq(mr_consumer_open(client, "orders", NULL, PATIENCE_MS, &k, NULL), MR_OK);
    cr_assert_eq(mr_client_borrow_loop(client, &fd, NULL), MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 1});
    pass_ms(WAIT_MS); /* the loop does other work */
    mr_message *m = next_on_loop(client, k, fd);
    cr_expect_leq(mr_message_lease_ms(m), 60000 - WAIT_MS);
    mr_message_free(m);
}

STORY(loop, the_next_job_is_renewed_before_it_holds_up_the_turns, LEASES) {
    mr_consumer *k = open_with_messages(f, client, 2);
    int fd;
    cr_assert_eq(mr_client_borrow_loop(client, &fd, NULL), MR_OK);
    mr_message *m = next_on_loop(client, k, fd);
    pass_ms(LEASE_MS / 10); /* the job */
    mr_ack(m);
    mr_message_free(m);
    mr_client_turn(client);
    FAKE_WAIT(f,
              seen(f, MR_EXTEND, 1) || seen(f, MR_RELEASE, 1)); /* released only after a stall of the test */
}

/* ---- closing ---- */

static _Atomic int ack_result = -1;

static void ack_when_stored(void *message, const mr_receipt *receipt, const mr_error *error) {
    if (!error)
        ack_result = mr_ack(message);
    mr_message_free(message);
}

static mr_consumer *relaying;

/* The gateway ignores the publish. */
static mr_client *relay_one(struct fake *f) {
    SCRIPT(f, f->ignore_publishes = true);
    mr_client *client = fake_client(f, PATIENCE_MS);
    relaying = open_with_messages(f, client, 1);
    mr_message *m = next(relaying);
    mr_publication result = text("result");
    cr_assert_eq(mr_publish_async(client, "orders", &result, PATIENCE_MS, 0, ack_when_stored, m, NULL),
                 MR_OK);
    FAKE_WAIT(f, f->published_count == 1);
    return client;
}

static _Atomic int drain_result = -1;

static void on_drained(void *ctx, const mr_error *error) {
    drain_result = error ? error->code : MR_OK;
}

GATEWAY_STORY(closing, the_callback_of_a_publish_can_ack) {
    mr_client *client = relay_one(f);
    cr_assert_eq(mr_client_drain_async(client, PATIENCE_MS, on_drained, NULL, NULL), MR_OK);
    SCRIPT(f, f->ignore_publishes = false);
    fake_refuse(f, 0, MR_EBUSY);
    FAKE_WAIT(f, drain_result == MR_OK);
    SCRIPT(f, cr_expect(ack_result == MR_OK && seen(f, MR_ACK, 0) && f->unsubscribes == 1));
    cr_expect_eq(mr_client_close(client, 0, NULL), MR_OK);
}

static void *close_relaying(void *result) {
    *(int *)result = mr_consumer_close(relaying, PATIENCE_MS, NULL);
    return NULL;
}

GATEWAY_STORY(closing, a_consumer_alone_also_waits_for_that_callback) {
    mr_client *client = relay_one(f);
    pthread_t closer;
    int result = -1;
    cr_assert_eq(pthread_create(&closer, NULL, close_relaying, &result), 0);
    pass_ms(WAIT_MS); /* a close that does not wait would end meanwhile */
    SCRIPT(f, f->ignore_publishes = false);
    fake_refuse(f, 0, MR_EBUSY);
    pthread_join(closer, NULL);
    SCRIPT(f, cr_expect(result == MR_OK && ack_result == MR_OK && seen(f, MR_ACK, 0)));
    cr_expect_eq(mr_client_close(client, PATIENCE_MS, NULL), MR_OK);
}

GATEWAY_STORY(closing, a_consumer_leaves_cleanly_although_a_publish_hangs) {
    cr_expect_eq(mr_client_close(relay_one(f), 4000, NULL), MR_EUNKNOWN);
    FAKE_WAIT(f, f->unsubscribes == 1);
}

GATEWAY_STORY(closing, a_held_message_alone_does_not_delay_it) {
    mr_client *client = fake_client(f, PATIENCE_MS);
    mr_message *m = next(open_with_messages(f, client, 1));
    cr_expect_eq(mr_client_close(client, MR_TIMEOUT_NEVER, NULL), MR_OK);
    mr_message_free(m);
}

static int drain_while_the_consumer_ends(struct fake *f, int code) {
    mr_client *client = fake_client(f, PATIENCE_MS);
    mr_message *m = next(open_with_messages(f, client, 1));
    SCRIPT(f, f->ignore_settles = 1000);
    cr_assert_eq(mr_ack(m), MR_OK);
    mr_message_free(m);
    cr_assert_eq(mr_client_drain_async(client, PATIENCE_MS, on_drained, NULL, NULL), MR_OK);
    fake_consumer_end(f, code, "the consumer has ended");
    FAKE_WAIT(f, drain_result != -1);
    mr_client_close(client, 0, NULL);
    return drain_result;
}

GATEWAY_STORY(closing, an_ack_that_was_dropped_is_reported) {
    cr_expect_eq(drain_while_the_consumer_ends(f, MR_EDENIED), MR_EUNKNOWN);
}

GATEWAY_STORY(closing, an_ack_for_a_deleted_mailbox_is_not_reported) {
    cr_expect_eq(drain_while_the_consumer_ends(f, MR_ENOTFOUND), MR_OK);
}
