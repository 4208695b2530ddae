// SPDX-License-Identifier: Apache-2.0
#include "clients.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "base/minmax.h"
#include "coverage.h"
#include "memory.h"
#include "model/reader.h"
#include "proto/attributes.h"

enum {
    CREDIT = 10000, /* of each consumer */
    CONSUMERS_MAX = 4096,
    MESSAGES_PER_TURN = 1000,
    PAYLOAD_BYTES = 16,
    LABEL_BYTES = 24,
    TRIES_MAX = 10000
};

struct definition definition;
static uint64_t records_sent, last_request, receipts, published, sequence;
static void *reply;

struct consumer {
    struct consumer_id id;
    struct consumption how;
    uint64_t connection;
    Mr__Settlement *held; /* room for CREDIT */
    size_t held_count;
};

static struct consumer *consumers;
static size_t consumers_count;
static uint64_t taken, lent, wanted; /* by the current call of consume */

/* ---- the controller ---- */

void add_subscription(enum subscription_from from, uint64_t value) {
    struct desired_subscription *s = &definition.subscriptions[definition.count];
    *s = (struct desired_subscription){.from = from, .value = value, .made = records_sent + 1};
    snprintf(s->name, sizeof s->name, "s%zu", definition.count);
    definition.count++;
}

void define(void) {
    static struct mailbox_settings last;
    const struct definition *d = &definition;
    Mr__SubscriptionRecord subscriptions[SUBSCRIPTIONS_MAX], *list[SUBSCRIPTIONS_MAX];
    struct encoder settings = {0};
    if (records_sent)
        coverage_note_settings(&last, &d->settings);
    last = d->settings;
    settings_encode(&d->settings, &settings);
    for (size_t i = 0; i < d->count; i++) {
        const struct desired_subscription *s = &d->subscriptions[i];
        subscriptions[i] = *NEW(subscription_record, .name = TEXT(s->name), .from = s->from,
                                .value = s->value, .made = s->made, .paused = s->paused);
        list[i] = &subscriptions[i];
    }
    const struct hosted_partition *h = shard_find(host_shard(), PARTITION);
    records_sent++;
    TELL(CONTROLLER, RECORDS, records, .term = 1, .lease_until = 1000 * DAY_US, .n_records = 1,
         .records = ONE(partition_record, .partition = PARTITION, .mailbox = TEXT("jobs"),
                        .version = records_sent, .epoch = d->epoch, .leader = SELF, .removed = d->is_removed,
                        .last_epoch = h ? replica_last_epoch(h->partition->replica) : 0,
                        .last_index = h ? replica_last_index(h->partition->replica) : 0,
                        .current = NEW(set, .n_members = 1, .members = (uint64_t[]){SELF}),
                        .settings = {settings.size, settings.data}, .n_subscriptions = d->count,
                        .subscriptions = list));
    encoder_free(&settings);
    host_finish();
}

/* ---- publishers ---- */

static struct producer_id producer = {{1}};

static struct batch_string label_of(enum label label, uint64_t number, char out[LABEL_BYTES]) {
    if (label == DIFFERENT)
        return (struct batch_string){out, (size_t)snprintf(out, LABEL_BYTES, "%" PRIu64, number)};
    return (struct batch_string){KNOWN_LABEL, label == EQUAL ? strlen(KNOWN_LABEL) : 0};
}

static void add_message(struct batch_builder *b, struct message_form form, uint64_t number) {
    static const char payload[PAYLOAD_BYTES];
    char key_text[LABEL_BYTES], id_text[LABEL_BYTES];
    struct batch_string key = label_of(form.keys, number, key_text);
    struct batch_attributes a = {.id = label_of(form.ids, number, id_text)};
    if (form.is_scheduled)
        a.delay = DAY_US + (usec_t)(batch_key_hash(&number, sizeof number) % DAY_US);
    bool has_attributes = a.id.size || a.delay;
    CHECK(batch_add_with(b, has_attributes ? &a : NULL, key.data, key.size, NULL, 0, payload,
                         sizeof payload) == ERR_OK);
}

static void send_batch(struct message_form form, uint32_t count) {
    struct batch_builder b = {0};
    while (b.count < count)
        add_message(&b, form, published++);
    batch_finish(&b, &producer, sequence + 1, sequence, host_wall(), 0);
    sequence++;
    /* The request's number is that of its messages, which the receipt then names. */
    host_send(GATEWAY, FRAME_SHARD_PUBLISH,
              &NEW(shard_publish, .request = count, .partition = PARTITION)->base, batch_builder_body(&b));
}

uint64_t publish(struct message_form form, uint64_t messages) {
    uint64_t in_turn = 0;
    receipts = 0;
    while (messages) {
        uint32_t count = (uint32_t)MIN(messages, form.batch);
        send_batch(form, count);
        messages -= count;
        in_turn += count;
        if (in_turn < MESSAGES_PER_TURN)
            continue;
        host_turn();
        in_turn = 0;
    }
    host_finish();
    return receipts;
}

void end_producer(void) {
    TELL(GATEWAY, SHARD_PUBLISH, shard_publish, .partition = PARTITION,
         .ended_producer = {sizeof producer.bytes, producer.bytes});
    host_finish();
}

/* ---- consumers ---- */

static char *subscription_of(const struct consumer *c) {
    if (c->how.habit == READS)
        return TEXT(READERS_GROUP);
    return c->how.subscription ? TEXT(c->how.subscription) : DEFAULT;
}

#define OF(c)                                                                                                \
    .partition = PARTITION, .consumer_id = CONSUMER_BYTES(&(c)->id), .subscription = subscription_of(c)

static void attach(struct consumer *c) {
    static Mr__Held held[CREDIT], *list[CREDIT];
    for (size_t i = 0; i < c->held_count; i++) {
        const Mr__Settlement *s = &c->held[i];
        held[i] = *NEW(held, .first_offset = s->first_offset, .count = s->count, .epoch = s->epoch,
                       .delivery_number = s->delivery_number);
        list[i] = &held[i];
    }
    c->connection++;
    TELL(GATEWAY, ATTACH, attach, OF(c), .connection = c->connection, .newcomer = c->connection == 1,
         .total_credit = CREDIT, .n_held = c->held_count, .held = list,
         .start = c->how.habit == READS ? NEW(reader_start, .from = FROM_FIRST) : NULL);
}

static void lend(const struct consumer *c, uint64_t credit) {
    credit = MIN(credit, wanted - lent);
    lent += credit;
    if (credit)
        TELL(GATEWAY, LEND, lend, OF(c), .more = (uint32_t)credit, .keep = true);
}

static void settle(const struct consumer *c, Mr__Settlement *items, size_t count, enum settle_kind kind) {
    static Mr__Settlement *list[CREDIT];
    for (size_t i = 0; i < count; i++) {
        items[i].kind = kind;
        items[i].delay_us = kind == SETTLE_EXTEND ? HOUR_US : 0;
        list[i] = &items[i];
    }
    if (count)
        TELL(GATEWAY, SHARD_SETTLE, shard_settle, OF(c), .request = ++last_request, .n_items = count,
             .items = list);
}

static void ack_every_second(struct consumer *c, Mr__Settlement whole) {
    Mr__Settlement acks[MAILBOX_RUN_MESSAGES_MAX], one = whole;
    size_t count = 0;
    for (one.count = 1; one.first_offset < whole.first_offset + whole.count; one.first_offset++) {
        if (one.first_offset % 2)
            c->held[c->held_count++] = one;
        else
            acks[count++] = one;
    }
    settle(c, acks, count, SETTLE_ACK);
}

static void on_delivery(const Mr__ShardDelivery *m) {
    size_t number;
    memcpy(&number, m->consumer_id.data, sizeof number);
    struct consumer *c = &consumers[number - 1];
    const Mr__Delivery *d = m->delivery;
    Mr__Settlement whole = *NEW(settlement, .first_offset = d->first_offset, .count = d->count,
                                .epoch = d->epoch, .delivery_number = d->delivery_number);
    taken += d->count;
    if (c->how.habit == HOLDS)
        c->held[c->held_count++] = whole;
    if (c->how.habit == ACKS_EVERY_SECOND)
        ack_every_second(c, whole);
    if (c->how.habit == SETTLES)
        settle(c, &whole, 1, c->how.kind);
    if (c->how.habit == SETTLES || c->how.habit == READS)
        lend(c, d->count);
}

static void add_consumer(struct consumption how) {
    CHECK(consumers_count < CONSUMERS_MAX);
    struct consumer *c = &consumers[consumers_count++];
    *c = (struct consumer){.how = how, .held = memory_apart(CREDIT, sizeof *c->held)};
    memcpy(c->id.bytes, &consumers_count, sizeof consumers_count);
    attach(c);
    lend(c, CREDIT);
    host_finish();
}

uint64_t consume(struct consumption how, uint64_t most) {
    taken = lent = 0;
    wanted = most;
    do {
        add_consumer(how);
    } while (taken == lent && taken < wanted);
    wanted = lent;
    TELL(GATEWAY, LEND, lend, OF(&consumers[consumers_count - 1]), .drain = true);
    host_finish();
    return taken;
}

void settle_held(enum settle_kind kind) {
    for (struct consumer *c = consumers; c < consumers + consumers_count; c++) {
        settle(c, c->held, c->held_count, kind);
        host_turn();
    }
    host_finish();
}

void attach_again(void) {
    for (struct consumer *c = consumers; c < consumers + consumers_count; c++) {
        attach(c);
        host_turn();
    }
    TELL(GATEWAY, ATTACH_DONE, attach_done, .n_leading = 1,
         .leading = ONE(leading, .partition = PARTITION, .epoch = definition.epoch));
    host_finish();
}

void detach_all(bool is_clean) {
    for (struct consumer *c = consumers; c < consumers + consumers_count; c++) {
        TELL(GATEWAY, DETACH, detach, OF(c), .clean = is_clean);
        host_turn();
    }
    host_finish();
    consumers_count = 0;
}

ProtobufCBinaryData last_consumer(void) {
    return CONSUMER_BYTES(&consumers[consumers_count - 1].id);
}

/* ---- requests with one reply ---- */

static void await_reply(uint16_t type, const ProtobufCMessage *request) {
    if (reply)
        protobuf_c_message_free_unpacked(reply, NULL);
    reply = NULL;
    host_send(GATEWAY, type, request, NULL);
    while (!reply)
        host_turn();
}

/* False: the request has to be repeated. */
static bool is_answered(enum err code, unsigned tries) {
    if (code == ERR_OK || code == ERR_NOT_FOUND)
        return true;
    if (code != ERR_BUSY || tries == TRIES_MAX) {
        fprintf(stderr, "a request has failed: %s\n", err_text(code));
        abort();
    }
    host_finish();
    return false;
}

const Mr__ShowPartitionReply *ask_show(Mr__ShowPartition *request) {
    request->partition = PARTITION;
    for (unsigned tries = 0;; tries++) {
        request->request = ++last_request;
        await_reply(FRAME_SHOW_PARTITION, &request->base);
        if (is_answered(((Mr__ShowPartitionReply *)reply)->code, tries))
            return reply;
    }
}

const Mr__PurgePartitionReply *ask_purge(Mr__PurgePartition *request) {
    request->partition = PARTITION;
    request->expires = 1000 * DAY_US;
    for (unsigned tries = 0;; tries++) {
        request->request = ++last_request;
        await_reply(FRAME_PURGE_PARTITION, &request->base);
        if (is_answered(((Mr__PurgePartitionReply *)reply)->code, tries))
            return reply;
    }
}

uint64_t waiting_messages(void) {
    const struct hosted_partition *h = shard_leader(host_shard(), PARTITION);
    struct mailbox_stats stats = {0};
    if (h)
        mailbox_stats(h->partition->mailbox, &stats);
    return stats.messages + stats.scheduled;
}

/* ---- frames from the shard ---- */

static void on_receipts(const Mr__ShardReceipts *m) {
    for (size_t i = 0; i < m->n_receipts; i++)
        receipts += m->receipts[i]->request;
}

static void on_frame(uint16_t type, const void *message) {
    if (type == FRAME_SHARD_RECEIPTS)
        on_receipts(message);
    else if (type == FRAME_SHARD_DELIVERY)
        on_delivery(message);
    else if (type == FRAME_SHOW_PARTITION_REPLY || type == FRAME_PURGE_PARTITION_REPLY)
        reply = message_copy(message);
    else if (type == FRAME_FORWARD_PUBLISH)
        TELL(GATEWAY, FORWARD_REPLY, forward_reply,
             .request = ((const Mr__ForwardPublish *)message)->request);
}

void clients_open(unsigned part) {
    struct mailbox_settings *s = &definition.settings;
    consumers = memory_apart(CONSUMERS_MAX, sizeof *consumers);
    settings_default(s);
    s->ack_timeout = QUEUE_ACK_TIMEOUT_US;
    name_copy(s->dead_letter, "letters");
    definition.epoch = 1;
    definition.count = 1;
    name_copy(definition.subscriptions[0].name, "default");
    host_open(on_frame, part);
    TELL(CONTROLLER, LEVEL, level, .level = mailroom_level);
    TELL(CONTROLLER, LEAD, lead, .term = 1);
}
