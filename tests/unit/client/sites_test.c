// SPDX-License-Identifier: Apache-2.0
/* Standby sites and promotions, with a simulated gateway. */
#include <criterion/criterion.h>
#include <string.h>

#include "fake.h"

enum { WAIT_MS = 30000 };

static int publish(mr_client *client) {
    mr_publication p = text("a");
    return mr_publish(client, "orders", &p, WAIT_MS, NULL, NULL);
}

static void publish_later(mr_client *client) {
    mr_publication p = text("b");
    cr_assert_eq(mr_publish_async(client, "orders", &p, WAIT_MS, 0, NULL, NULL, NULL), MR_OK);
}

static void promote(struct fake *f) {
    SCRIPT(f, f->generation++, f->last[0] = 0, f->ignore_publishes = false);
    fake_disconnect(f);
}

STORY(sites, a_publish_goes_on_as_the_first_of_a_new_producer, f->generation = 1, f->partitions = 1) {
    cr_assert_eq(publish(client), MR_OK);
    SCRIPT(f, f->ignore_publishes = true);
    publish_later(client);
    FAKE_WAIT(f, f->published_count == 2);
    promote(f);
    cr_assert_eq(mr_client_flush(client, WAIT_MS, NULL), MR_OK);
    const struct batch_header *before = &f->published[1].head, *after = &f->published[2].head;
    cr_assert(before->after && !after->after && f->stored == 2);
    cr_assert(memcmp(&before->producer, &after->producer, sizeof after->producer) != 0);
}

STORY(sites, deliveries_from_before_a_promotion_are_too_late, f->generation = 1) {
    mr_consumer *k;
    mr_message *old, *new;
    cr_assert_eq(mr_consumer_open(client, "orders", NULL, WAIT_MS, &k, NULL), MR_OK);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 40, .count = 3});
    cr_assert_eq(mr_consumer_next(k, WAIT_MS, &old, NULL), MR_OK);
    promote(f);
    FAKE_WAIT(f, f->subscribes == 2);
    cr_assert_eq(f->held_count, 0);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 1ull << 40, .count = 1});
    cr_assert_eq(mr_consumer_next(k, WAIT_MS, &new, NULL), MR_OK);
    cr_assert_eq(mr_message_offset(new), 1ull << 40);
    cr_assert_eq(mr_settle(old, MR_ACK, 0, WAIT_MS, NULL), MR_ETOOLATE);
    cr_assert_eq(mr_settle(new, MR_ACK, 0, WAIT_MS, NULL), MR_OK);
    cr_assert_eq(f->settles_count, 1);
    mr_message_free(old);
    mr_message_free(new);
    cr_assert_eq(mr_consumer_close(k, WAIT_MS, NULL), MR_OK);
}

/* After a session, the gateway changes to this. The client keeps its message until the gateway has changed
 * back. */
static void expect_declined(struct fake *f, mr_client *client, uint32_t generation, char *refusal) {
    cr_assert_eq(publish(client), MR_OK);
    SCRIPT(f, f->generation = generation, f->site_refusal = refusal);
    fake_disconnect(f);
    publish_later(client);
    FAKE_WAIT(f, f->sessions >= 4);
    cr_assert_eq(f->stored, 1);
    SCRIPT(f, f->generation = 2, f->site_refusal = "");
    FAKE_WAIT(f, f->stored == 2);
}

STORY(sites, a_client_never_returns_to_a_lower_generation, f->generation = 2) {
    expect_declined(f, client, 1, "");
}

STORY(sites, a_client_that_was_served_waits_at_a_standby, f->generation = 2) {
    expect_declined(f, client, 2, "stands by");
}

/* As behind a load balancer. */
STORY(sites, a_visitor_keeps_looking_for_the_active_site, f->site_refusal = "stands by") {
    cr_assert_eq(publish(client), MR_ESITE);
    SCRIPT(f, f->site_refusal = "", f->sound = true);
    FAKE_WAIT(f, !f->links[1]);
    cr_assert_eq(publish(client), MR_OK);
}

GATEWAY_STORY(sites, a_failover_tries_the_active_site_first) {
    struct fake *standby = fake_new();
    standby->site_refusal = "stands by";
    SCRIPT(f, f->site_refusal = "", f->addresses[0] = f->address, f->addresses[1] = standby->address,
           f->addresses_count = 2, f->serving = 1);
    mr_client *client = fake_client(f, WAIT_MS);
    cr_assert_eq(publish(client), MR_OK);
    fake_disconnect(f);
    cr_assert_eq(publish(client), MR_OK);
    cr_assert(f->sessions == 2 && standby->sessions == 0);
    cr_assert_eq(mr_client_close(client, WAIT_MS, NULL), MR_OK);
    fake_free(standby);
}
