// SPDX-License-Identifier: Apache-2.0
#include "gateway/gateway.h"

#include <stdio.h>
#include <string.h>

#include "base/crc.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "gateway/core/pending_acks.h"
#include "proto/batch.h"
#include "wire/settings_message.h"
#include "world.h"

static void publish(struct end *c, uint64_t request, uint32_t partition, uint64_t sequence,
                    const char *text) {
    struct body *body = batch_of(1, sequence, text);
    SEND_WITH(body, c->link, publish, .request = request, .mailbox_id = WORLD_MAILBOX,
              .partition = partition);
    body_drop(body);
}

static uint64_t last_sequence(const struct end *shard) {
    struct batch_header h;
    batch_read_header(shard->current_body->data, &h);
    return h.sequence;
}

static void receipt(struct end *shard, uint64_t request, uint64_t offset) {
    SEND(shard->link, shard_receipts, .receipts = ONE(receipt, .request = request, .base_offset = offset),
         .n_receipts = 1);
}

static void refuse(struct end *shard, uint64_t request, enum err code) {
    SEND(shard->link, shard_receipts,
         .refused = ONE(refused, .request = request, .code = code, .text = "because"), .n_refused = 1);
}

static uint64_t next_publish(struct end *shard, uint64_t sequence) {
    Mr__ShardPublish *m = end_expect(shard, FRAME_SHARD_PUBLISH);
    cr_assert_eq(last_sequence(shard), sequence);
    return m->request;
}

/* ---- sessions ---- */

STORY(gateway, a_lookup_is_answered_and_an_unknown_name_is_refused, world_ready()) {
    w->controller.catches_up = true;
    struct end *c = client(w, 0);
    Mr__Lookup look = MR__LOOKUP__INIT;
    look.request = 3;
    look.mailbox = (char *)"orders";
    frame_send_lookup(c->link, &look, NULL, 0);
    Mr__MailboxInfo *info = end_expect(c, FRAME_MAILBOX_INFO);
    cr_assert_eq(info->request, 3);
    cr_assert_eq(info->mailbox_id, WORLD_MAILBOX);
    cr_assert_eq(info->partitions, 2);
    look.mailbox = (char *)"nowhere";
    frame_send_lookup(c->link, &look, NULL, 0);
    Mr__Fail *fail = end_expect(c, FRAME_FAIL);
    cr_assert_eq(fail->code, ERR_NOT_FOUND);
    cr_assert(strstr(fail->text, "nowhere"));
}

STORY(gateway, welcome_is_delayed_until_the_first_map, world_new()) {
    struct end *c = client_dial(w, 0);
    run_until_idle(w);
    cr_assert_str_eq(end_received(c), "");
    char url[WORLD_PATH_BYTES + 8];
    snprintf(url, sizeof url, "ipc://%s", w->controller.path);
    end_listen(&w->controller, url);
    gateway_peer_up(w->gateway, "controller", 0, w->controller.path);
    UNTIL(w->loop, w->controller.connected);
    send_map(w, true, 1, 11);
    Mr__Welcome *welcome = end_expect(c, FRAME_WELCOME);
    cr_assert_eq(welcome->message_bytes_max, 1 << 20);
    cr_assert_gt(welcome->window_bytes, 1 << 20);
    cr_assert_eq(welcome->n_addresses, 2);
}

static void ask_about_orders(struct end *c) {
    SEND(c->link, lookup, .request = 3, .mailbox = "orders");
    SEND(c->link, subscribe, .request = 4, .consumer = 1, .mailbox = "orders", .subscription = "default",
         .consumer_id = {CONSUMER_ID_BYTES, (uint8_t[CONSUMER_ID_BYTES]){1}});
    SEND(c->link, request, .request = 5, .what_case = MR__REQUEST__WHAT_MAILBOX_RESOLVE,
         .mailbox_resolve = NEW(mailbox_name, .name = "orders"));
}

STORY(gateway, clients_wait_while_old_data_rise, world_ready()) {
    w->controller.catches_up = true;
    SEND(w->controller.link, map, .level = LEVEL_OLDEST - 1, .version = 8,
         .lease_until = loop_now(w->loop) + 3600 * USEC_S);
    run_until_idle(w);
    struct end *c = client_dial(w, 0);
    const Mr__Welcome *welcome = end_expect(c, FRAME_WELCOME);
    cr_assert_neq(welcome->level, LEVEL_OLDEST - 1, "the library would refuse the cluster");
    ask_about_orders(c);
    for (int i = 0; i < 2; i++)
        cr_assert_eq(((Mr__Fail *)end_expect(c, FRAME_FAIL))->code, ERR_UNAVAILABLE);
    cr_assert_eq(((Mr__Response *)end_expect(c, FRAME_RESPONSE))->code, ERR_UNAVAILABLE);
    ask_about_orders(c);
    SEND(w->controller.link, map, .level = LEVEL_OLDEST, .version = 9);
    cr_assert_eq(((Mr__MailboxInfo *)end_expect(c, FRAME_MAILBOX_INFO))->level, LEVEL_OLDEST);
    cr_assert_eq(((Mr__Response *)end_expect(c, FRAME_RESPONSE))->resolved->id, WORLD_MAILBOX);
}

STORY(gateway, an_older_map_is_ignored, world_ready()) {
    struct end *c = client(w, 0);
    SEND(w->controller.link, map, .level = RELEASE_LEVEL, .complete = true, .version = 1);
    run_until_idle(w);
    publish(c, 1, 0, 1, "x");
    next_publish(&w->shards[0], 1);
}

STORY(gateway, a_protocol_error_ends_only_that_session, world_ready()) {
    struct end *good = client(w, 0), *bad = client(w, 1);
    Mr__Credit credit = MR__CREDIT__INIT;
    frame_send_credit(bad->link, &credit, NULL, 0); /* an unknown consumer is not an error */
    SEND(bad->link, led);
    Mr__Fail *fail = end_expect(bad, FRAME_FAIL);
    cr_assert_eq(fail->code, ERR_PROTOCOL);
    UNTIL(w->loop, bad->closed);
    publish(good, 1, 0, 1, "still here");
    next_publish(&w->shards[0], 1);
}

STORY(gateway, a_stopping_gateway_sends_goaway_and_waits_for_its_sessions, world_ready()) {
    struct end *c = client(w, 0);
    publish(c, 1, 0, 1, "late");
    uint64_t request = next_publish(&w->shards[0], 1);
    gateway_stop(w->gateway);
    end_expect(c, FRAME_GOAWAY);
    receipt(&w->shards[0], request, 0);
    end_expect(c, FRAME_RECEIPTS);
    cr_assert_not(w->stopped);
    link_close(c->link, ERR_OK, "");
    UNTIL(w->loop, w->stopped);
}

/* ---- publishing ---- */

STORY(gateway, a_publish_is_forwarded_unchanged_and_its_receipt_is_returned, world_ready()) {
    struct end *c = client(w, 0), *shard = &w->shards[0];
    struct body *sent = batch_of(1, 1, "hello");
    publish(c, 77, 1, 1, "hello");
    Mr__ShardPublish *m = end_expect(shard, FRAME_SHARD_PUBLISH);
    cr_assert_eq(m->partition, WORLD_P1);
    cr_assert_eq(shard->current_body->size, sent->size);
    cr_assert_arr_eq(shard->current_body->data, sent->data, sent->size);
    receipt(shard, m->request, 9);
    Mr__Receipts *r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->n_receipts, 1);
    cr_assert_eq(r->receipts[0]->request, 77);
    cr_assert_eq(r->receipts[0]->base_offset, 9);
    body_drop(sent);
}

STORY(gateway, refusals_are_forwarded_with_their_reason, world_ready()) {
    struct end *c = client(w, 0);
    publish(c, 1, 0, 1, "x");
    refuse(&w->shards[0], next_publish(&w->shards[0], 1), ERR_FULL);
    Mr__Receipts *r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->n_refused, 1);
    cr_assert_eq(r->refused[0]->code, ERR_FULL);
    cr_assert_str_eq(r->refused[0]->text, "because");
    struct body *junk = body_copy("junk", 4);
    SEND_WITH(junk, c->link, publish, .request = 2, .mailbox_id = WORLD_MAILBOX);
    r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->refused[0]->code, ERR_INVALID);
    body_drop(junk);
    publish(c, 3, 9, 1, "no such partition");
    r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->refused[0]->request, 3);
    cr_assert_str_eq(end_received(&w->shards[0]), "");
}

STORY(gateway, a_new_leader_gets_the_unconfirmed_publishes_in_order, world_ready()) {
    struct end *c = client(w, 0);
    for (uint64_t i = 1; i <= 3; i++)
        publish(c, i, 0, i, "x");
    for (uint64_t i = 1; i <= 3; i++)
        next_publish(&w->shards[0], i);
    end_die(&w->shards[0]);
    publish(c, 4, 0, 4, "x");
    run_until_idle(w);
    cr_assert_str_eq(end_received(&w->shards[1]), "");
    send_map(w, false, 2, 12); /* the metadata names it, but it does not lead yet */
    run_until_idle(w);
    cr_assert_str_eq(end_received(&w->shards[1]), "");
    send_led(&w->shards[1], WORLD_P0, 2);
    for (uint64_t i = 1; i <= 4; i++)
        receipt(&w->shards[1], next_publish(&w->shards[1], i), i - 1);
    for (uint64_t got = 0; got < 4;) {
        Mr__Receipts *r = end_expect(c, FRAME_RECEIPTS);
        cr_assert_eq(r->receipts[0]->request, got + 1);
        got += r->n_receipts;
    }
}

STORY(gateway, a_publish_is_retried_if_the_leader_has_just_been_chosen, world_ready()) {
    struct end *c = client(w, 0);
    publish(c, 1, 0, 1, "x");
    publish(c, 2, 0, 2, "x");
    uint64_t first = next_publish(&w->shards[0], 1), second = next_publish(&w->shards[0], 2);
    refuse(&w->shards[0], first, ERR_NOT_LEADER);
    refuse(&w->shards[0], second, ERR_OUT_OF_ORDER);
    cr_assert_eq(next_publish(&w->shards[0], 1), first);
    cr_assert_eq(next_publish(&w->shards[0], 2), second);
    cr_assert_str_eq(end_received(c), "");
}

STORY(gateway, publishes_beyond_the_window_are_refused, world_ready()) {
    struct end *c = client(w, 0);
    enum { BIG = 900000 };
    char *text = malloc(BIG + 1);
    memset(text, 'x', BIG);
    text[BIG] = 0;
    for (uint64_t i = 1; i <= 10; i++)
        publish(c, i, 0, i, text);
    Mr__Receipts *r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->refused[0]->code, ERR_BUSY);
    end_expect(&w->shards[0], FRAME_SHARD_PUBLISH);
    run_until_idle(w);
    cr_assert(!strstr(end_received(&w->shards[0]), "SHARD_PUBLISH"),
              "with 64 MiB of memory, the window is one batch of maximum size");
    free(text);
}

STORY(gateway, a_dead_letter_is_routed_by_name, world_ready()) {
    struct end *shard = &w->shards[0];
    Mr__ForwardPublish m = MR__FORWARD_PUBLISH__INIT;
    struct body *body = batch_of(9, 4, "dead");
    m.request = 5;
    m.mailbox = (char *)"orders";
    m.partition = 1;
    frame_send_forward_publish(shard->link, &m, &body, 1);
    Mr__ShardPublish *p = end_expect(shard, FRAME_SHARD_PUBLISH);
    cr_assert_eq(p->partition, WORLD_P1);
    receipt(shard, p->request, 0);
    Mr__ForwardReply *f = end_expect(shard, FRAME_FORWARD_REPLY);
    cr_assert_eq(f->request, 5);
    cr_assert_eq(f->code, ERR_OK);
    m.mailbox = (char *)"nowhere";
    frame_send_forward_publish(shard->link, &m, &body, 1);
    f = end_expect(shard, FRAME_FORWARD_REPLY);
    cr_assert_eq(f->code, ERR_NOT_FOUND);
    body_drop(body);
}

/* ---- consuming ---- */

static uint8_t consumer_id[16] = {1, 2, 3};

static void subscribe_by(struct end *c, uint64_t connection, uint32_t handle, uint32_t credit,
                         const Mr__Held *held) {
    Mr__Subscribe m = MR__SUBSCRIBE__INIT;
    Mr__Held copy, *list[] = {&copy};
    m.request = 1;
    m.connection = connection;
    m.consumer = handle;
    m.consumer_id = (ProtobufCBinaryData){16, consumer_id};
    m.mailbox = (char *)"orders";
    m.subscription = (char *)"default";
    m.credit = credit;
    if (held) {
        copy = *held;
        m.held = list;
        m.n_held = 1;
    }
    frame_send_subscribe(c->link, &m, NULL, 0);
}

static void subscribe(struct end *c, uint32_t handle, uint32_t credit, const Mr__Held *held) {
    subscribe_by(c, 1, handle, credit, held);
}

static void detached(struct end *shard, uint64_t partition) {
    SEND(shard->link, detached, .partition = partition, .consumer_id = (ProtobufCBinaryData){16, consumer_id},
         .subscription = "default", .code = ERR_EXISTS);
}

static void late_answer(struct end *shard, uint64_t partition, uint64_t connection) {
    SEND(shard->link, attach_reply, .partition = partition,
         .consumer_id = (ProtobufCBinaryData){16, consumer_id}, .subscription = "default",
         .connection = connection, .code = ERR_EXISTS);
}

static Mr__Attach *attached(struct end *shard) {
    Mr__Attach *a = end_expect(shard, FRAME_ATTACH);
    SEND(shard->link, attach_reply, .partition = a->partition, .consumer_id = a->consumer_id,
         .subscription = a->subscription);
    return a;
}

static void active(struct end *shard, uint64_t partition, uint64_t choice) {
    SEND(shard->link, active_consumer, .partition = partition,
         .consumer_id = (ProtobufCBinaryData){16, consumer_id}, .subscription = "default", .choice = choice);
}

static void ready(struct end *shard, uint64_t partition, uint64_t messages) {
    SEND(shard->link, ready, .partition = partition, .subscription = "default", .messages = messages);
}

static void deliver(struct end *shard, uint64_t partition, uint64_t first, uint32_t count, uint64_t epoch) {
    struct body *run = body_copy("run of messages", 15);
    SEND_WITH(run, shard->link, shard_delivery, .partition = partition,
              .consumer_id = (ProtobufCBinaryData){16, consumer_id}, .subscription = "default",
              .delivery = NEW(delivery, .first_offset = first, .count = count, .epoch = epoch, .attempt = 1));
    body_drop(run);
}

static void ack(struct end *c, uint64_t request, uint32_t partition, uint64_t first, uint32_t count,
                uint64_t epoch) {
    SEND(c->link, settle, .request = request, .consumer = 7,
         .items = ONE(settlement, .kind = SETTLEMENT_ACK, .partition = partition, .first_offset = first,
                      .count = count, .epoch = epoch),
         .n_items = 1);
}

static void settled(struct end *shard, uint64_t request, enum settlement_result result) {
    uint8_t byte = (uint8_t)result;
    SEND(shard->link, shard_settle_reply, .request = request, .results = (ProtobufCBinaryData){1, &byte});
}

/* A consumer with handle 7, attached to both partitions on shard 0. */
static struct end *consumer(struct world *w, uint32_t credit) {
    struct end *c = client(w, 0);
    subscribe(c, 7, credit, NULL);
    Mr__Subscribed *s = end_expect(c, FRAME_SUBSCRIBED);
    cr_assert_eq(s->consumer, 7);
    cr_assert_eq(s->partitions, 2);
    attached(&w->shards[0]);
    attached(&w->shards[0]);
    run_until_idle(w);
    return c;
}

STORY(gateway, credit_is_lent_again_after_messages_are_settled, world_ready()) {
    struct end *c = consumer(w, 4), *shard = &w->shards[0];
    ready(shard, WORLD_P0, 100);
    Mr__Lend *lend = end_expect(shard, FRAME_LEND);
    cr_assert_eq(lend->more, 4);
    cr_assert_eq(lend->partition, WORLD_P0);
    deliver(shard, WORLD_P0, 10, 4, 1);
    Mr__Delivery *d = end_expect(c, FRAME_DELIVERY);
    cr_assert_eq(d->consumer, 7);
    cr_assert_eq(d->partition, 0);
    cr_assert_eq(d->first_offset, 10);
    cr_assert_eq(d->crc, crc32c(0, "run of messages", 15));
    cr_assert_eq(c->current_body->size, 15);
    run_until_idle(w);
    cr_assert_str_eq(end_received(shard), "", "all credit is in use");
    ack(c, 31, 0, 10, 2, 1);
    Mr__ShardSettle *s = end_expect(shard, FRAME_SHARD_SETTLE);
    cr_assert_eq(s->items[0]->first_offset, 10);
    cr_assert_eq(s->items[0]->count, 2);
    settled(shard, s->request, SETTLEMENT_DONE);
    Mr__Settled *answer = end_expect(c, FRAME_SETTLED);
    cr_assert_eq(answer->request, 31);
    cr_assert_eq(answer->results.data[0], SETTLEMENT_DONE);
    lend = end_expect(shard, FRAME_LEND);
    cr_assert_eq(lend->more, 2);
}

STORY(gateway, a_new_leader_receives_the_deliveries_and_pending_settlements, world_ready()) {
    struct end *c = consumer(w, 10), *old = &w->shards[0], *next = &w->shards[1];
    ready(old, WORLD_P0, 100);
    end_expect(old, FRAME_LEND);
    deliver(old, WORLD_P0, 0, 6, 1);
    end_expect(c, FRAME_DELIVERY);
    ack(c, 31, 0, 0, 2, 1);
    end_expect(old, FRAME_SHARD_SETTLE);
    end_die(old);
    run_until_idle(w);
    send_led(next, WORLD_P0, 2);
    Mr__Attach *a = attached(next);
    cr_assert_eq(a->partition, WORLD_P0);
    cr_assert_eq(a->n_held, 1);
    cr_assert_eq(a->held[0]->first_offset, 0);
    cr_assert_eq(a->held[0]->count, 6, "pending acks still count as deliveries");
    cr_assert_eq(a->held[0]->epoch, 1);
    Mr__ShardSettle *s = end_expect(next, FRAME_SHARD_SETTLE);
    uint64_t request = s->request;
    Mr__AttachDone *p = end_expect(next, FRAME_ATTACH_DONE);
    cr_assert_eq(p->leading[0]->epoch, 2);
    settled(next, request, SETTLEMENT_DONE);
    end_expect(c, FRAME_SETTLED);
    ready(next, WORLD_P0, 100);
    Mr__Lend *lend = end_expect(next, FRAME_LEND);
    cr_assert_eq(lend->more, 6, "ten minus four unacked messages");
}

/* All ranges together would need more than the 4 MiB that a frame's header may have. */
STORY(gateway, a_new_leader_receives_as_many_deliveries_as_fit_into_a_frame, world_ready()) {
    enum { RANGES = 200000, STEP = 1000 };
    const uint64_t first = 1ull << 62, epoch = 1ull << 62;
    struct end *c = consumer(w, 1000000), *shard = &w->shards[0], *next = &w->shards[1];
    send_led(shard, WORLD_P1, epoch);
    attached(shard);
    run_until_idle(w);
    for (uint64_t i = 0; i < RANGES; i += STEP) {
        for (uint64_t j = i; j < i + STEP; j++)
            deliver(shard, WORLD_P1, first + 2 * j, 1, epoch);
        for (uint64_t j = i; j < i + STEP; j++)
            end_expect(c, FRAME_DELIVERY);
    }
    send_led(next, WORLD_P1, epoch + 1);
    Mr__Attach *a = attached(next);
    cr_assert_eq(a->n_held, FRAME_HEADER_BYTES_MAX / 48);
    cr_assert_eq(a->held[0]->first_offset, first);
    ready(next, WORLD_P1, 10);
    Mr__Lend *lend = end_expect(next, FRAME_LEND);
    cr_assert_eq(lend->partition, WORLD_P1);
}

STORY(gateway, the_active_consumer_is_sent_to_the_other_leaders_and_to_new_ones, world_ready()) {
    consumer(w, 10);
    active(&w->shards[0], WORLD_P0, 7);
    Mr__ActiveConsumer *m = end_expect(&w->shards[0], FRAME_ACTIVE_CONSUMER);
    cr_assert_eq(m->partition, WORLD_P1);
    cr_assert_eq(m->choice, 7);
    send_led(&w->shards[1], WORLD_P1, 2);
    attached(&w->shards[1]);
    m = end_expect(&w->shards[1], FRAME_ACTIVE_CONSUMER);
    cr_assert_eq(m->choice, 7);
    end_expect(&w->shards[1], FRAME_ATTACH_DONE);
}

/* The next leader of partition 0 may have chosen another consumer, of which this gateway does not hear. */
STORY(gateway, an_active_consumer_is_not_sent_after_partition_0_has_another_leader, world_ready()) {
    consumer(w, 10);
    active(&w->shards[0], WORLD_P0, 7);
    end_expect(&w->shards[0], FRAME_ACTIVE_CONSUMER);
    send_led(&w->shards[0], WORLD_P0, 2);
    attached(&w->shards[0]);
    end_expect(&w->shards[0], FRAME_ATTACH_DONE);
    send_led(&w->shards[1], WORLD_P1, 2);
    run_until_idle(w);
    cr_assert_str_eq(end_received(&w->shards[1]), "ATTACH ATTACH_DONE");
}

STORY(gateway, a_gateway_without_consumers_confirms_that_to_a_new_leader, world_ready()) {
    send_led(&w->shards[1], WORLD_P0, 5);
    Mr__AttachDone *p = end_expect(&w->shards[1], FRAME_ATTACH_DONE);
    cr_assert_eq(p->leading[0]->partition, WORLD_P0);
}

STORY(gateway, a_delivery_from_a_replaced_leader_is_released, world_ready()) {
    struct end *c = consumer(w, 10), *old = &w->shards[0], *next = &w->shards[1];
    ready(old, WORLD_P0, 100);
    end_expect(old, FRAME_LEND);
    send_led(next, WORLD_P0, 2);
    attached(next);
    run_until_idle(w);
    end_received(c);
    deliver(old, WORLD_P0, 0, 3, 1);
    Mr__ShardSettle *s = end_expect(old, FRAME_SHARD_SETTLE);
    cr_assert_eq(s->items[0]->kind, SETTLEMENT_RELEASE);
    run_until_idle(w);
    cr_assert_str_eq(end_received(c), "");
}

STORY(gateway, settlements_with_an_unknown_result_are_retried, world_ready()) {
    struct end *c = consumer(w, 10), *shard = &w->shards[0];
    ack(c, 31, 1, 0, 2, 1);
    Mr__ShardSettle *s = end_expect(shard, FRAME_SHARD_SETTLE);
    uint64_t request = s->request;
    settled(shard, request, SETTLEMENT_UNKNOWN);
    s = end_expect(shard, FRAME_SHARD_SETTLE);
    cr_assert_eq(s->request, request);
    settled(shard, request, SETTLEMENT_TOO_LATE);
    Mr__Settled *answer = end_expect(c, FRAME_SETTLED);
    cr_assert_eq(answer->results.data[0], SETTLEMENT_TOO_LATE);
}

STORY(gateway, only_an_unsubscribe_is_a_clean_detach, world_ready()) {
    struct end *c = consumer(w, 10);
    link_kill(c->link);
    c->link = NULL;
    Mr__Detach *d = end_expect(&w->shards[0], FRAME_DETACH);
    cr_assert_not(d->clean);
    c = client(w, 1);
    Mr__Held held = MR__HELD__INIT;
    held.first_offset = 3;
    held.count = 2;
    held.epoch = 1;
    subscribe(c, 7, 10, &held);
    end_expect(c, FRAME_SUBSCRIBED);
    Mr__Attach *a = attached(&w->shards[0]);
    cr_assert_eq(a->n_held, 1);
    cr_assert_eq(a->held[0]->first_offset, 3);
    SEND(c->link, unsubscribe, .consumer = 7);
    d = end_expect(&w->shards[0], FRAME_DETACH);
    cr_assert(d->clean);
    Mr__ConsumerEnd *over = end_expect(c, FRAME_CONSUMER_END);
    cr_assert_eq(over->code, ERR_OK);
}

STORY(gateway, a_reconnected_consumer_replaces_its_old_session, world_ready()) {
    struct end *old = consumer(w, 10), *shard = &w->shards[0];
    ready(shard, WORLD_P0, 100);
    end_expect(shard, FRAME_LEND);
    deliver(shard, WORLD_P0, 0, 5, 1);
    end_expect(old, FRAME_DELIVERY);
    struct end *c = client(w, 1);
    Mr__Held held = MR__HELD__INIT;
    held.count = 2;
    held.epoch = 1;
    subscribe_by(c, 2, 8, 10, &held);
    end_expect(c, FRAME_SUBSCRIBED);
    end_expect(old, FRAME_CONSUMER_END);
    detached(shard, WORLD_P0); /* late answers to the old session must be ignored */
    late_answer(shard, WORLD_P0, 1);
    Mr__Attach *a = attached(shard);
    cr_assert_eq(a->connection, 2);
    cr_assert_eq(a->n_held, 1);
    cr_assert_eq(a->held[0]->count, 2);
    attached(shard);
    ready(shard, WORLD_P0, 100);
    end_expect(shard, FRAME_LEND);
    deliver(shard, WORLD_P0, 5, 1, 1);
    Mr__Delivery *d = end_expect(c, FRAME_DELIVERY);
    cr_assert_eq(d->consumer, 8);
}

STORY(gateway, a_consumer_that_moved_to_another_gateway_keeps_its_other_messages, world_ready()) {
    struct end *c = consumer(w, 10), *shard = &w->shards[0];
    detached(shard, WORLD_P0);
    Mr__ConsumerEnd *e = end_expect(c, FRAME_CONSUMER_END);
    cr_assert_eq(e->code, ERR_EXISTS);
    Mr__Detach *d = end_expect(shard, FRAME_DETACH);
    cr_assert_not(d->clean, "its leases must continue until it attaches again");
}

STORY(gateway, an_outdated_subscribe_is_refused, world_ready()) {
    struct end *late = client(w, 0), *c = client(w, 1);
    subscribe_by(c, 2, 8, 10, NULL);
    end_expect(c, FRAME_SUBSCRIBED);
    subscribe_by(late, 1, 7, 10, NULL);
    Mr__Fail *f = end_expect(late, FRAME_FAIL);
    cr_assert_eq(f->code, ERR_CLOSED);
    cr_assert_eq(attached(&w->shards[0])->connection, 2);
}

STORY(gateway, deleting_a_mailbox_ends_its_consumers, world_ready()) {
    struct end *c = consumer(w, 10);
    publish(c, 4, 0, 1, "x");
    next_publish(&w->shards[0], 1);
    SEND(w->controller.link, map, .level = RELEASE_LEVEL, .version = 8,
         .mailboxes = ONE(map_mailbox, .id = WORLD_MAILBOX, .removed = true), .n_mailboxes = 1);
    Mr__ConsumerEnd *over = end_expect(c, FRAME_CONSUMER_END);
    cr_assert_eq(over->code, ERR_NOT_FOUND);
    Mr__Receipts *r = end_expect(c, FRAME_RECEIPTS);
    cr_assert_eq(r->refused[0]->code, ERR_NOT_FOUND);
}

/* A large map: mailboxes in later frames are not deleted. */
STORY(gateway, a_map_in_several_frames_ends_no_consumer, world_ready()) {
    struct end *c = consumer(w, 10);
    SEND(w->controller.link, map, .level = RELEASE_LEVEL, .complete = true, .continues = true, .version = 7);
    send_map(w, false, 1, 11);
    publish(c, 4, 0, 1, "x");
    next_publish(&w->shards[0], 1);
    run_until_idle(w);
    cr_assert_null(strstr(end_received(c), "CONSUMER_END"));
}

/* ---- administration ---- */

STORY(gateway, requests_to_the_controller_survive_its_restart, world_ready()) {
    struct end *c = client(w, 0);
    SEND(c->link, request, .request = 12, .deadline_us = 5 * USEC_S,
         .what_case = MR__REQUEST__WHAT_MAILBOX_DELETE,
         .mailbox_delete = NEW(mailbox_name, .name = "orders"));
    Mr__Request *r = end_expect(&w->controller, FRAME_REQUEST);
    cr_assert_str_eq(r->mailbox_delete->name, "orders");
    cr_assert_gt(r->deadline_us, 0);
    end_die(&w->controller);
    run_until_idle(w);
    char url[WORLD_PATH_BYTES + 8];
    snprintf(url, sizeof url, "ipc://%s", w->controller.path);
    end_listen(&w->controller, url);
    r = end_expect(&w->controller, FRAME_REQUEST);
    SEND(w->controller.link, response, .request = r->request, .code = ERR_NOT_FOUND);
    Mr__Response *got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->request, 12);
    cr_assert_eq(got->code, ERR_OK, "the first request deleted it");
}

STORY(gateway, a_request_without_an_answer_times_out, world_ready()) {
    struct end *c = client(w, 0);
    SEND(c->link, request, .request = 12, .deadline_us = 100 * USEC_MS,
         .what_case = MR__REQUEST__WHAT_CLUSTER_STATUS, .cluster_status = NEW(cluster_status_get));
    Mr__Response *got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->code, ERR_TIMEOUT);
}

static void request_mailbox(struct end *c, bool purge) {
    Mr__Request m = MR__REQUEST__INIT;
    Mr__MailboxName name = MR__MAILBOX_NAME__INIT;
    name.name = (char *)"orders";
    m.request = 12;
    m.deadline_us = 5 * USEC_S;
    m.what_case = purge ? MR__REQUEST__WHAT_MAILBOX_PURGE : MR__REQUEST__WHAT_MAILBOX_SHOW;
    if (purge)
        m.mailbox_purge = &name;
    else
        m.mailbox_show = &name;
    frame_send_request(c->link, &m, NULL, 0);
}

STORY(gateway, show_combines_the_map_with_the_answers_of_leaders, world_ready()) {
    struct end *c = client(w, 0);
    send_not_leading(&w->shards[0], WORLD_P1);
    run_until_idle(w);
    request_mailbox(c, false);
    Mr__ShowPartition *request = end_expect(&w->shards[0], FRAME_SHOW_PARTITION);
    cr_assert_eq(request->partition, WORLD_P0);
    SEND(w->shards[0].link, show_partition_reply, .request = request->request, .partition = WORLD_P0,
         .show = NEW(partition_show, .state = "ok", .messages = 42, .epoch = 1));
    Mr__Response *got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->code, ERR_OK);
    Mr__MailboxShow *box = got->mailbox_show;
    cr_assert_str_eq(box->name, "orders");
    cr_assert_eq(box->n_partitions, 2);
    cr_assert_eq(box->partitions[0]->messages, 42);
    cr_assert_str_eq(box->partitions[0]->leader, "n1");
    cr_assert_str_eq(box->partitions[0]->replicas[1], "n2");
    cr_assert_str_eq(box->partitions[1]->leader, "");
    cr_assert_eq(box->partitions[1]->n_subscriptions, 0);
}

/* ---- responses in several frames ---- */

/* Joins the frames of a response, as the client library does. */
static Mr__Response *joined_response(struct end *c, unsigned *frames) {
    uint8_t *bytes = NULL;
    size_t size = 0;
    const Mr__Response *part;
    *frames = 0;
    do {
        part = end_expect(c, FRAME_RESPONSE);
        cr_assert_eq(part->code, ERR_OK, "%s", part->text);
        bytes = xrealloc(bytes, size + mr__response__get_packed_size(part));
        size += mr__response__pack(part, bytes + size);
        ++*frames;
    } while (part->more);
    Mr__Response *all = mr__response__unpack(NULL, size, bytes);
    cr_assert(all);
    free(bytes);
    return all;
}

static void map_add_many(struct world *w, unsigned from, unsigned to) {
    struct item {
        Mr__MapMailbox box;
        Mr__Settings settings;
        char name[80];
    } *items = xcalloc(to - from, sizeof *items);
    Mr__MapMailbox **list = xcalloc(to - from, sizeof *list);
    for (unsigned i = from; i < to; i++) {
        struct item *item = &items[i - from];
        snprintf(item->name, sizeof item->name, "a-mailbox-with-a-long-name-of-one-team-%u", i);
        item->settings = *NEW(settings, .partitions = 1, .ack_timeout_us = i, .dead_letter = "dead-letters");
        item->box = *NEW(map_mailbox, .id = 1000 + i, .name = item->name, .settings = &item->settings);
        list[i - from] = &item->box;
    }
    SEND(w->controller.link, map, .level = RELEASE_LEVEL, .version = 8, .mailboxes = list, .n_mailboxes = to - from);
    free(list);
    free(items);
}

static void request_list(struct world *w, struct end *c) {
    SEND(c->link, request, .request = 12, .deadline_us = 60 * USEC_S,
         .what_case = MR__REQUEST__WHAT_MAILBOX_LIST, .mailbox_list = NEW(mailboxes_get));
    const Mr__Request *r = end_expect(&w->controller, FRAME_REQUEST);
    SEND(w->controller.link, response, .request = r->request, .mailbox_list = NEW(mailbox_list));
}

STORY(gateway, a_list_by_names_has_no_other_mailboxes, world_ready()) {
    char *names[] = {"orders", "missing"};
    unsigned frames;
    w->controller.catches_up = true;
    struct end *c = client(w, 0);
    map_add_many(w, 0, 10);
    SEND(c->link, request, .request = 12, .deadline_us = 60 * USEC_S,
         .what_case = MR__REQUEST__WHAT_MAILBOX_LIST,
         .mailbox_list = NEW(mailboxes_get, .only = names, .n_only = 2));
    const Mr__Request *r = end_expect(&w->controller, FRAME_REQUEST);
    SEND(w->controller.link, response, .request = r->request, .mailbox_list = NEW(mailbox_list));
    Mr__Response *got = joined_response(c, &frames);
    cr_assert_eq(got->mailbox_list->n_mailboxes, 1);
    cr_assert_str_eq(got->mailbox_list->mailboxes[0]->name, "orders");
    mr__response__free_unpacked(got, NULL);
}

STORY(gateway, sixty_thousand_mailboxes_are_listed_in_several_frames, world_ready()) {
    w->controller.catches_up = true;
    struct end *c = client(w, 0);
    unsigned frames;
    request_list(w, c);
    Mr__Response *got = joined_response(c, &frames);
    cr_assert_eq(frames, 1);
    cr_assert_eq(got->mailbox_list->n_mailboxes, 1);
    cr_assert_str_eq(got->mailbox_list->mailboxes[0]->name, "orders");
    mr__response__free_unpacked(got, NULL);
    map_add_many(w, 0, 30000);
    map_add_many(w, 30000, 60000);
    request_list(w, c);
    got = joined_response(c, &frames);
    cr_assert_gt(frames, 1);
    cr_assert_eq(got->mailbox_list->n_mailboxes, 60001);
    for (unsigned i = 0; i < 60000; i++)
        cr_assert_eq(got->mailbox_list->mailboxes[i + 1]->settings->ack_timeout_us, i);
    mr__response__free_unpacked(got, NULL);
}

/* Both partitions have 16,384 consumers. */
static void show_with_consumers(struct world *w, struct end *c) {
    static Mr__ConsumerShow consumers[16384], *list[16384];
    char client[150];
    memset(client, 'c', sizeof client);
    client[sizeof client - 1] = 0;
    for (unsigned i = 0; i < 16384; i++) {
        list[i] = &consumers[i];
        mr__consumer_show__init(list[i]);
        list[i]->client = client;
    }
    request_mailbox(c, false);
    for (unsigned i = 0; i < 2; i++) {
        const Mr__ShowPartition *request = end_expect(&w->shards[0], FRAME_SHOW_PARTITION);
        SEND(w->shards[0].link, show_partition_reply, .request = request->request,
             .partition = request->partition,
             .show = NEW(partition_show, .state = "ok",
                         .subscriptions = ONE(subscription_show, .name = "default", .consumers = list,
                                              .n_consumers = 16384),
                         .n_subscriptions = 1));
    }
}

STORY(gateway, a_mailbox_with_many_consumers_is_shown_in_several_frames, world_ready()) {
    struct end *c = client(w, 0);
    unsigned frames;
    show_with_consumers(w, c);
    Mr__Response *got = joined_response(c, &frames);
    const Mr__MailboxShow *box = got->mailbox_show;
    cr_assert_eq(frames, 2);
    cr_assert_str_eq(box->name, "orders");
    cr_assert_eq(box->settings->partitions, 2);
    cr_assert_eq(box->n_partitions, 2);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(box->partitions[i]->partition, i);
        cr_assert_eq(box->partitions[i]->subscriptions[0]->n_consumers, 16384);
    }
    mr__response__free_unpacked(got, NULL);
}

STORY(gateway, a_purge_waits_for_every_leader, world_ready()) {
    struct end *c = client(w, 0);
    request_mailbox(c, true);
    for (int i = 0; i < 2; i++) {
        Mr__PurgePartition *request = end_expect(&w->shards[0], FRAME_PURGE_PARTITION);
        SEND(w->shards[0].link, purge_partition_reply, .request = request->request,
             .partition = request->partition, .code = i == 0 ? ERR_OK : ERR_NOT_LEADER);
    }
    send_led(&w->shards[1], WORLD_P1, 2);
    Mr__PurgePartition *request = end_expect(&w->shards[1], FRAME_PURGE_PARTITION);
    cr_assert_eq(request->partition, WORLD_P1);
    SEND(w->shards[1].link, purge_partition_reply, .request = request->request,
         .partition = request->partition);
    Mr__Response *got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->code, ERR_OK);
}

static void request_stats(struct end *c, const char *node) {
    SEND(c->link, request, .request = 12, .deadline_us = 5 * USEC_S, .what_case = MR__REQUEST__WHAT_STATS,
         .stats = NEW(stats_get, .node = (char *)(uintptr_t)node));
}

/* The shard reports one partition with `ready` messages. */
static void answer_show_led(struct end *shard, uint64_t partition, uint64_t ready, const char *reason) {
    const Mr__ShowLed *request = end_expect(shard, FRAME_SHOW_LED);
    Mr__ShowLedReply m = MR__SHOW_LED_REPLY__INIT;
    Mr__ShowPartitionReply shown = MR__SHOW_PARTITION_REPLY__INIT, *list[] = {&shown};
    Mr__PartitionShow show = MR__PARTITION_SHOW__INIT;
    Mr__SubscriptionShow sub = MR__SUBSCRIPTION_SHOW__INIT, *subs[] = {&sub};
    m.request = request->request;
    m.shown = list;
    m.n_shown = 1;
    shown.partition = partition;
    shown.show = &show;
    show.state = (char *)"ok";
    show.messages = ready;
    show.subscriptions = subs;
    show.n_subscriptions = 1;
    sub.name = (char *)"default";
    sub.reason = (char *)(uintptr_t)reason;
    sub.ready = ready;
    sub.consumer_count = 3;
    sub.oldest = (int64_t)ready;
    frame_send_show_led_reply(shard->link, &m, NULL, 0);
    m.n_shown = 0;
    m.last = true;
    frame_send_show_led_reply(shard->link, &m, NULL, 0);
}

STORY(gateway, statistics_are_sums_over_all_leaders, world_ready()) {
    struct end *c = client(w, 0);
    send_led(&w->shards[1], WORLD_P1, 2);
    run_until_idle(w);
    request_stats(c, "");
    answer_show_led(&w->shards[0], WORLD_P0, 40, "no-credit");
    answer_show_led(&w->shards[1], WORLD_P1, 2, "");
    Mr__Response *got = end_expect(c, FRAME_RESPONSE);
    cr_assert(got->code == ERR_OK && !got->more && !got->incomplete);
    cr_assert_eq(got->n_stats, 1);
    const Mr__MailboxStats *box = got->stats[0];
    cr_assert_str_eq(box->name, "orders");
    cr_assert_eq(box->partitions, 2);
    cr_assert_eq(box->without_leader, 0);
    cr_assert_eq(box->messages, 42);
    cr_assert_eq(box->n_subscriptions, 1);
    cr_assert_eq(box->subscriptions[0]->ready, 42);
    cr_assert_eq(box->subscriptions[0]->consumer_count, 3);
    cr_assert_eq(box->subscriptions[0]->oldest, 2);
    cr_assert_str_eq(box->subscriptions[0]->reason, "no-credit");
    request_stats(c, "n2");
    answer_show_led(&w->shards[1], WORLD_P1, 2, "");
    got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->stats[0]->partitions, 1);
    cr_assert_eq(got->stats[0]->messages, 2);
    request_stats(c, "n9");
    got = end_expect(c, FRAME_RESPONSE);
    cr_assert_eq(got->code, ERR_NOT_FOUND);
}

STORY(gateway, statistics_report_missing_leaders_and_shards, world_ready()) {
    struct end *c = client(w, 0);
    send_not_leading(&w->shards[0], WORLD_P1);
    run_until_idle(w);
    request_stats(c, "");
    answer_show_led(&w->shards[0], WORLD_P0, 40, "");
    const Mr__Response *got = end_expect(c, FRAME_RESPONSE); /* shard 1 does not reply */
    cr_assert_eq(got->code, ERR_OK);
    cr_assert_not(got->incomplete, "shard 1 leads no partition");
    cr_assert_eq(got->stats[0]->without_leader, 1);
    cr_assert_str_eq(got->stats[0]->state, "electing");
    request_stats(c, "");
    got = end_expect(c, FRAME_RESPONSE);
    cr_assert(got->incomplete, "shard 0 leads and did not reply");
}
