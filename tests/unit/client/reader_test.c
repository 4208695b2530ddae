// SPDX-License-Identifier: Apache-2.0
/* Readers, with a simulated gateway. */
#include <criterion/criterion.h>

#include "fake.h"

enum { WAIT_MS = 30000, STAMP = 1234567 };

#define OPTIONS(...) (&(mr_consumer_options){.struct_size = sizeof(mr_consumer_options), __VA_ARGS__})
#define DELIVER(...) fake_deliver(f, &(struct fake_delivery){__VA_ARGS__})
#define PARTS(bytes) .parts = {sizeof bytes - 1, (uint8_t[]){bytes}}

static mr_consumer *open_reader(mr_client *client) {
    const mr_consumer_options *o = OPTIONS(.flags = MR_CONSUMER_READER, .from = MR_FROM_LAST, .credit = 10);
    mr_consumer *k;
    cr_assert_eq(mr_consumer_open(client, "orders", o, WAIT_MS, &k, NULL), MR_OK);
    return k;
}

/* Frees the message unsettled, and returns its time. */
static int64_t take(mr_consumer *k, uint64_t offset) {
    mr_message *m;
    cr_assert_eq(mr_consumer_next(k, WAIT_MS, &m, NULL), MR_OK);
    cr_assert_eq(mr_message_offset(m), offset);
    int64_t time = mr_message_time_us(m);
    mr_message_free(m);
    return time;
}

STORY(reader, continues_after_its_waiting_messages_through_a_promotion, f->generation = 1, f->partitions = 2,
      f->offset[0] = 40, f->offset[1] = 7) {
    mr_consumer *k = open_reader(client);
    cr_assert_eq(f->starts[0].from, MR_FROM_LAST);
    DELIVER(.first_offset = 40, .count = 2);
    take(k, 40);
    SCRIPT(f, f->generation++);
    fake_disconnect(f);
    FAKE_WAIT(f, f->subscribes == 2);
    cr_assert(f->starts[0].from == MR_FROM_OFFSET && f->starts[0].value == 42 && f->starts[0].epoch == 5);
    cr_assert(f->starts[1].value == 7 && f->subscribed_id == FAKE_MAILBOX_ID);
    DELIVER(.first_offset = 1000, .count = 1, .skipped = 1000 - 42);
    take(k, 41);
    take(k, 1000);
}

STORY(reader, returns_no_waiting_message, f->any_order = true, f->ack_timeout_us = 1) {
    mr_consumer *k = open_reader(client);
    DELIVER(.count = 5);
    take(k, 0);
    mr_consumer_credit(k, 1, NULL);
    take(k, 1);
    mr_consumer_cancel(k);
    DELIVER(.first_offset = 5, .count = 1);
    for (uint64_t offset = 2; offset < 6; offset++)
        take(k, offset);
}

STORY(reader, gives_each_message_the_time_of_its_part) {
    mr_consumer *k = open_reader(client);
    DELIVER(.count = 3, PARTS("\4\0\3\7"));
    cr_assert_eq(take(k, 0), STAMP);
    cr_assert_eq(take(k, 1), STAMP);
    cr_assert_eq(take(k, 2), STAMP + 7);
}

STORY(reader, subscribes_again_after_a_wrong_delivery, f->partitions = 1, f->offset[0] = 5) {
    const struct fake_delivery wrong[] = {{.first_offset = 6, .count = 1},
                                          {.first_offset = 4, .count = 1, .skipped = UINT64_MAX},
                                          {.first_offset = 5, .count = 1, .partition = 1},
                                          {.first_offset = 5, .count = 1, PARTS("\4\0")},
                                          {.first_offset = 5, .count = 2, PARTS("\2\0")},
                                          {.first_offset = 5, .count = 1, PARTS("\2\0\2")}};
    mr_consumer *k = open_reader(client);
    for (unsigned i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        fake_deliver(f, &wrong[i]);
        FAKE_WAIT(f, f->subscribes == i + 2);
        cr_assert_eq(f->starts[0].value, 5);
    }
    DELIVER(.first_offset = 5, .count = 1);
    take(k, 5);
}

STORY(reader, goes_back_to_offsets_that_were_lost, f->offset[0] = 5) {
    mr_consumer *k = open_reader(client);
    DELIVER(.first_offset = 3, .count = 1, .skipped = (uint64_t)-2, .overtaken = true);
    take(k, 3);
}

STORY(reader, wrong_options_are_refused) {
    const mr_consumer_options *wrong[] = {
        OPTIONS(.from = MR_FROM_FIRST),
        OPTIONS(.flags = MR_CONSUMER_READER, .subscription = "default"),
        OPTIONS(.flags = MR_CONSUMER_READER | MR_CONSUMER_EXCLUSIVE),
        OPTIONS(.flags = MR_CONSUMER_READER, .from = MR_FROM_LAST + 1),
        OPTIONS(.flags = MR_CONSUMER_READER, .from_value = 1),
        OPTIONS(.flags = MR_CONSUMER_READER, .from = MR_FROM_TIME, .from_value = UINT64_MAX)};
    mr_consumer *k;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_assert_eq(mr_consumer_open(client, "orders", wrong[i], WAIT_MS, &k, NULL), MR_EINVALID);
}
