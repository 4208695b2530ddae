// SPDX-License-Identifier: Apache-2.0
/* When a small batch waits for the rest of its window. The sender and the clock are played by the test. */
#include <criterion/criterion.h>

#include "client/lib/publish/publish_private.h"

enum { ROUND_TRIP = 400, WINDOW = 16 };

static struct client_publishing publishing;
static mr_client client = {.publishing = &publishing};
static struct mailbox box = {.client = &client};
static struct batch small = {.mailbox = &box};
static usec_t now = USEC_S, wakes_at;
static bool is_patient;

void mailbox_wake(struct mailbox *m, usec_t at) {
    wakes_at = at;
}

void mailbox_mark_dirty(struct mailbox *m) {
    m->dirty = true;
}

void client_kick(mr_client *c) {
}

bool batch_is_patient(const struct batch *b) {
    return is_patient;
}

static void receipt(uint32_t messages, size_t bytes) {
    struct batch b = {.mailbox = &box, .sent_at = now, .built = {.count = messages, .size = bytes}};
    box.queues = NULL;
    box.dirty = false;
    now += ROUND_TRIP;
    regroup_note_receipt(&b, now);
}

/* True: the message's batch waits. */
static bool publish(void) {
    box.queues = &box.any;
    regroup_note_message(&box);
    regroup_watch(&box);
    return regroup_holds(&box, &small);
}

Test(regroup, a_window_leaves_with_its_last_message) {
    receipt(WINDOW, 100);
    for (int i = 1; i < WINDOW; i++)
        cr_assert(publish());
    cr_expect(!publish() && box.dirty && !publishing.regrouping);
}

Test(regroup, a_lone_message_neither_waits_nor_sets_a_timer) {
    for (int i = 0; i < 3; i++) {
        cr_assert_not(publish());
        receipt(1, 100);
    }
    cr_expect_eq(wakes_at, 0);
}

Test(regroup, the_wait_ends_after_half_a_round_trip) {
    receipt(WINDOW, 100);
    cr_assert(publish());
    cr_expect_eq(wakes_at, now + ROUND_TRIP / 2);
    regroup_note_time(&box, wakes_at);
    cr_expect(!regroup_holds(&box, &small) && box.dirty);
}

Test(regroup, a_flush_ends_the_wait_and_prevents_the_next_one) {
    receipt(WINDOW, 100);
    cr_assert(publish());
    publishing.backlog.flushes = &(struct flush){0};
    regroup_note_flush(&client);
    cr_expect(!regroup_holds(&box, &small) && box.dirty);
    receipt(WINDOW, 100);
    cr_expect_not(publish());
}

Test(regroup, bulk_and_the_messages_of_a_proxy_do_not_wait) {
    receipt(WINDOW, SENDER_STEP_BYTES);
    cr_expect_not(publish());
    is_patient = true;
    receipt(WINDOW, 100);
    cr_expect_not(publish());
}

Test(regroup, futile_waits_become_rare) {
    int waits = 0;
    for (int i = 0; i < 10000; i++) {
        receipt(WINDOW, 100);
        waits += publish();
        now += ROUND_TRIP;
        regroup_note_time(&box, now);
    }
    cr_expect(waits > 10 && waits < 60, "%d", waits);
}
