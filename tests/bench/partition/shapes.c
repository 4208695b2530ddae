// SPDX-License-Identifier: Apache-2.0
#include "shapes.h"

#include "base/check.h"

static void ack_every_second(uint64_t messages) {
    CHECK(consume((struct consumption){ACKS_EVERY_SECOND}, messages) == messages);
    detach_all(true);
}

static void keep_in_memory(void) {
    definition.settings.durability = DURABILITY_NONE;
}

static void order_keys(void) {
    definition.settings.ordered_keys = true;
    definition.settings.dedup_window = 7 * DAY_US;
}

static void limit_keys(void) {
    definition.settings.key_limit = 1000;
}

static void back_off_for_long(void) {
    definition.settings.retry_min = DAY_US;
    definition.settings.retry_max = 2 * DAY_US;
}

static void fail_once(uint64_t messages) {
    CHECK(consume((struct consumption){SETTLES, SETTLE_NACK}, messages) == messages);
    detach_all(true);
}

static void subscribe_ten(void) {
    while (definition.count < 10)
        add_subscription(FROM_NEW, 0);
}

/* The largest batch is the worst for holes, and a small one for whatever each subscription does with a batch.
 */
const struct shape shapes[] = {
    {"half acked", {BATCH_MESSAGES_MAX, DIFFERENT, DIFFERENT}, .wear = ack_every_second},
    {"half acked, in memory", {1000, DIFFERENT, DIFFERENT}, keep_in_memory, ack_every_second},
    {"keys differ", {1000, DIFFERENT, DIFFERENT}, order_keys},
    {"keys equal", {1000, EQUAL, EQUAL}, limit_keys},
    {"singles", {1, EQUAL, DIFFERENT}},
    {"scheduled", {1000, DIFFERENT, DIFFERENT, .is_scheduled = true}},
    {"scheduled, ids equal", {1000, EQUAL, EQUAL, .is_scheduled = true}},
    {"in back-off", {100, EQUAL, DIFFERENT}, back_off_for_long, fail_once},
    {"ten subscriptions", {10, EQUAL, DIFFERENT}, subscribe_ten},
    {NULL}};

void shape_build(const struct row *row) {
    const struct shape *shape = row->shape;
    clients_open(row->part);
    if (shape->configure)
        shape->configure();
    define();
    attach_again();
    CHECK(publish(shape->form, row->messages) == row->messages);
    if (shape->wear)
        shape->wear(row->messages);
    host_wait(USEC_S);
}
