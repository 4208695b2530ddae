// SPDX-License-Identifier: Apache-2.0
/* How a shard sums drops into events, over hours of simulated time. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "proto/attributes.h"
#include "shard/core/events/drop_events.h"
#include "shard/core/events/drop_sample.h"
#include "shard/core/events/losses.h"

enum { EVENT_TEXT_BYTES = 480 /* for all texts of a stored event */ };

static usec_t clock_us = USEC_S;
static struct {
    unsigned count;
    uint64_t messages;
    char last[1024];
} events;

static usec_t now(void *host) {
    return clock_us;
}

static void say(void *host, const struct log_entry *e) {
    events.count++;
    events.messages += strtoull(strstr(e->text, " dropped ") + strlen(" dropped "), NULL, 10);
    snprintf(events.last, sizeof events.last, "%s", e->text);
    cr_assert_leq(sizeof "shard/15" + sizeof "dead-letter-dropped" + strlen(e->subject) + 1 +
                      strlen(e->text) + 1,
                  EVENT_TEXT_BYTES);
}

static struct shard shard = {.calls = &(struct shard_calls){.now = now, .say = say},
                             .cluster_level = RELEASE_LEVEL};
static struct hosted_partition jobs = {.shard = &shard, .name = "jobs"};

static void finish(void) {
    drop_events_close(&shard);
    losses_free(&jobs);
    heap_free(&shard.losses);
}

TestSuite(drop_events, .fini = finish);

static void pass(unsigned seconds) {
    for (; seconds; seconds--) {
        clock_us += USEC_S;
        drop_events_tick(&shard);
        losses_tick(&shard);
    }
}

static void expire_in(unsigned mailbox, uint64_t messages) {
    struct hosted_partition h = {.shard = &shard};
    snprintf(h.name, sizeof h.name, "q%u", mailbox);
    drop_events_add(&h, &(struct mailbox_drop){.cause = DROPPED_EXPIRED, .messages = messages});
}

static void exhaust(uint64_t messages) {
    drop_events_add(&jobs, &(struct mailbox_drop){
                               .cause = DROPPED_EXHAUSTED, .messages = messages, .exhausted = messages});
}

static struct body *batch_with_id(const char *id) {
    struct batch_builder b = {0};
    batch_add_with(&b, &(struct batch_attributes){.id = {id, strlen(id)}}, NULL, 0, NULL, 0, "x", 1);
    batch_finish(&b, &(struct producer_id){{1}}, 1, 0, 0, 0);
    return batch_builder_body(&b);
}

Test(drop_events, a_day_of_drops_is_few_events_with_the_whole_count) {
    for (int second = 0; second < 86400; second++) {
        expire_in(0, 10);
        pass(1);
    }
    pass(3600);
    cr_expect(le(uint, events.count, 12 + 24));
    cr_expect(eq(u64, events.messages, 864000));
}

Test(drop_events, a_drop_after_a_quiet_time_is_reported_soon) {
    expire_in(0, 1);
    pass(10);
    expire_in(0, 1);
    pass(1);
    cr_expect(eq(uint, events.count, 2));
}

Test(drop_events, ever_new_mailboxes_are_few_events_and_hide_no_other_cause) {
    for (unsigned i = 0; i < 30000; i++) {
        expire_in(i, 1);
        pass(i % 10 == 0);
    }
    cr_expect(le(uint, events.count, 2 * 32 + 13));
    exhaust(1);
    pass(1);
    cr_expect(strstr(events.last, "mailbox jobs dropped 1 message (max-deliveries)") != NULL, "%s",
              events.last);
    drop_events_close(&shard);
    cr_expect(eq(u64, events.messages, 30001));
}

Test(drop_events, reply_queues_hide_no_other_mailbox) {
    for (unsigned i = 0; i < 1000; i++) {
        struct hosted_partition replies = {.shard = &shard, .settings.owner = "4f"};
        snprintf(replies.name, sizeof replies.name, "amq.gen.%u", i);
        drop_events_add_gone(&replies, DROPPED_DELETED, 1, "");
        pass(1);
    }
    drop_events_add_gone(&jobs, DROPPED_DELETED, 500, "");
    pass(1);
    cr_expect(strstr(events.last, "mailbox jobs dropped 500 messages") != NULL, "%s", events.last);
}

Test(drop_events, a_loss_shows_until_an_hour_has_passed_without_one) {
    Mr__PartitionShow during = MR__PARTITION_SHOW__INIT, after = during;
    exhaust(2);
    pass(3000);
    exhaust(1);
    pass(3599);
    losses_show(&jobs, false, &during);
    pass(1);
    losses_show(&jobs, false, &after);
    cr_expect(eq(u64, during.exhausted, 3));
    cr_expect(eq(u64, after.exhausted, 0));
}

Test(drop_events, texts_of_clients_are_escaped) {
    char text[DROP_SAMPLE_BYTES];
    struct body *batch = batch_with_id("a\"\n\033[2J\xff\xc3\xa9");
    struct drop_sample sample = {
        .known = true, .offset = 7, .subscription = "audit", .consumer = {true, "w\\", "h:1", "ann"}};
    drop_sample_text("jobs", 2, &sample, batch, text);
    cr_expect_str_eq(
        text, "offset 7 in partition 2, id \"a\\x22\\x0a\\x1b[2J\\xff\xc3\xa9\", last consumer \"w\\x5c\" "
              "at h:1 as user \"ann\", subscription audit");
    body_drop(batch);
}

Test(drop_events, the_longest_names_fit_into_an_event) {
    char id[ATTRIBUTE_ID_BYTES_MAX + 1] = "";
    struct mailbox_drop drop = {.messages = 1000000000, .sample = {.known = true, .offset = 1000000000000}};
    memset(jobs.name, 'm', NAME_BYTES_MAX);
    memset(id, 'i', sizeof id - 1);
    memset(drop.sample.subscription, 's', NAME_BYTES_MAX);
    memset(drop.sample.consumer.client, 'c', DROP_NAME_BYTES - 1);
    drop.sample.consumer.known = true;
    drop.sample.body = batch_with_id(id);
    for (drop.cause = 0; drop.cause < DROP_CAUSES; drop.cause++) {
        drop_events_add(&jobs, &drop);
        pass(1);
        cr_expect(strstr(events.last, "iii...\", last consumer \"ccc") != NULL, "%s", events.last);
    }
    body_drop(drop.sample.body);
}
