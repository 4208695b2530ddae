// SPDX-License-Identifier: Apache-2.0
/* Waiting messages that another consumer may have, and the notice about threads, with a simulated gateway. */
#include <criterion/criterion.h>
#include <poll.h>
#include <string.h>

#include "fake.h"

enum { PATIENCE_MS = 30000, WAIT_MS = 100 };

#define LEASES f->ack_timeout_us = 3600 * USEC_S, f->any_order = true

static bool is_readable(mr_consumer *k, int timeout_ms) {
    return poll(&(struct pollfd){.fd = mr_consumer_fd(k), .events = POLLIN}, 1, timeout_ms) == 1;
}

/* Offsets 0 and 1 of partition 0 wait in the library. */
static mr_consumer *open_with_messages(struct fake *f, mr_client *client) {
    mr_consumer *k;
    mr_consumer_options options = {sizeof options, .credit = 10};
    cr_assert_eq(mr_consumer_open(client, "orders", &options, PATIENCE_MS, &k, NULL), MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 2});
    cr_assert(is_readable(k, PATIENCE_MS));
    return k;
}

static size_t seen(const struct fake *f, int kind) {
    size_t n = 0;
    for (const struct fake_settle *s = f->settles; s < f->settles + f->settles_count; s++)
        n += s->kind == kind ? s->count : 0;
    return n;
}

static void reconnect(struct fake *f, int result) {
    SCRIPT(f, f->settle_result = result);
    fake_disconnect(f);
    FAKE_WAIT(f, seen(f, MR_EXTEND));
}

static void expect_next(mr_consumer *k, uint64_t offset) {
    mr_message *m;
    cr_assert_eq(mr_consumer_next(k, PATIENCE_MS, &m, NULL), MR_OK);
    cr_expect_eq(mr_message_offset(m), offset);
    cr_expect(!mr_message_redelivered(m));
    mr_ack(m);
    mr_message_free(m);
}

static void expect_none(mr_consumer *k) {
    mr_message *m;
    cr_assert_eq(mr_consumer_next(k, WAIT_MS, &m, NULL), MR_ETIMEOUT);
    cr_expect(!is_readable(k, 0));
}

STORY(doubt, no_job_begins_while_the_library_is_away, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    SCRIPT(f, f->ignore_subscribes = true);
    fake_disconnect(f);
    FAKE_WAIT(f, f->subscribes >= 2);
    expect_none(k);
    SCRIPT(f, f->ignore_subscribes = false);
    fake_disconnect(f);
    expect_next(k, 0);
}

STORY(doubt, a_blip_returns_nothing, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    reconnect(f, MR_SETTLE_DONE);
    cr_expect(is_readable(k, PATIENCE_MS));
    expect_next(k, 0);
    expect_next(k, 1);
    SCRIPT(f, cr_expect(f->settles[0].strict && !seen(f, MR_RELEASE)));
}

STORY(doubt, a_lost_lease_begins_no_job, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    reconnect(f, MR_SETTLE_TOO_LATE);
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 2);
    expect_none(k);
}

STORY(doubt, a_last_copy_still_runs, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    reconnect(f, MR_SETTLE_ALREADY);
    expect_next(k, 0);
    expect_next(k, 1);
}

STORY(doubt, a_last_copy_does_not_run_with_ordered_keys, LEASES, f->ordered_keys = true) {
    mr_consumer *k = open_with_messages(f, client);
    reconnect(f, MR_SETTLE_ALREADY);
    FAKE_WAIT(f, seen(f, MR_RELEASE) == 2);
    expect_none(k);
}

STORY(doubt, new_messages_wait_only_behind_their_own_partition, LEASES, f->partitions = 2) {
    mr_consumer *k = open_with_messages(f, client);
    SCRIPT(f, f->ignore_settles = 1);
    reconnect(f, MR_SETTLE_DONE);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 2, .count = 1});
    fake_deliver(f, &(struct fake_delivery){.partition = 1, .first_offset = 100, .count = 1});
    expect_next(k, 100);
    expect_none(k);
    fake_disconnect(f); /* the check is sent again, and answered */
    for (uint64_t offset = 0; offset < 3; offset++)
        expect_next(k, offset);
}

STORY(doubt, no_job_begins_while_the_gateway_is_silent, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    unsigned session = 0;
    SCRIPT(f, f->frozen = session = f->sessions);
    FAKE_WAIT(f, !is_readable(k, 0) || f->sessions > session);
    SCRIPT(f, cr_expect_eq(f->sessions, session));
    expect_next(k, 0);
}

STORY(doubt, a_gateway_that_answers_raises_none, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    FAKE_WAIT(f, f->pings >= 3);
    expect_next(k, 0);
    SCRIPT(f, cr_expect(!seen(f, MR_RELEASE)));
}

/* ---- a borrowed loop ---- */

enum { LONG_MS = 1200 };

/* The program works for job_ms on the first message, and its loop then idles for idle_ms. */
static mr_consumer *turn_after(struct fake *f, mr_client *client, int job_ms, int idle_ms) {
    mr_consumer *k = open_with_messages(f, client);
    mr_message *m;
    int fd;
    cr_assert_eq(mr_client_borrow_loop(client, &fd, NULL), MR_OK);
    cr_assert_eq(mr_consumer_next(k, 0, &m, NULL), MR_OK);
    poll(NULL, 0, job_ms);
    mr_ack(m);
    mr_message_free(m);
    poll(NULL, 0, idle_ms);
    mr_client_turn(client);
    return k;
}

STORY(doubt, a_long_job_on_the_loop_raises_one, LEASES) {
    mr_consumer *k = turn_after(f, client, LONG_MS, 0);
    cr_expect(!is_readable(k, 0));
    mr_client_return_loop(client);
    expect_next(k, 1);
}

STORY(doubt, a_loss_is_found_without_a_turn, LEASES) {
    mr_consumer *k = open_with_messages(f, client);
    mr_message *m;
    int fd;
    cr_assert_eq(mr_client_borrow_loop(client, &fd, NULL), MR_OK);
    fake_disconnect(f);
    poll(NULL, 0, LONG_MS);
    cr_expect_eq(mr_consumer_next(k, 0, &m, NULL), MR_ETIMEOUT);
    mr_client_return_loop(client);
    expect_next(k, 0);
}

STORY(doubt, a_loop_that_only_turns_rarely_raises_none, LEASES) {
    usec_t began = clock_now();
    mr_consumer *k = turn_after(f, client, 0, LONG_MS);
    bool test_has_stalled = clock_now() - began > (LONG_MS + 400) * USEC_MS;
    cr_expect(is_readable(k, 0) || test_has_stalled);
}
