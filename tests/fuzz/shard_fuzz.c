// SPDX-License-Identifier: Apache-2.0
/* A shard whose gateway, controller or another shard sends arbitrary frames. It leads one
 * partition and follows in another. */
#include "shard/shard.h"

#include "base/body.h"
#include "base/codec.h"
#include "model/settings/settings.h"
#include "proto/batch.h"
#include "role.h"

enum { GATEWAY, CONTROLLER, PEER, LED = 5, FOLLOWED = 6, MEMBER = 2, OTHER = 3 };

/* This shard is the only replica of one partition, and follows MEMBER in the other. */
static void put_records(struct encoder *e, uint64_t epoch) {
    struct mailbox_settings settings;
    struct encoder bytes = {0};
    settings_default(&settings);
    settings_encode(&settings, &bytes);
    Mr__PartitionRecord led = *NEW(
        partition_record, .partition = LED, .mailbox = "orders", .version = epoch, .epoch = epoch,
        .leader = ROLE_SELF, .previous = NEW(set), .learners = NEW(set), .settings = {bytes.size, bytes.data},
        .n_subscriptions = 1, .subscriptions = ONE(subscription_record, .name = "default"));
    Mr__PartitionRecord followed = led;
    led.current = NEW(set, .members = (uint64_t[]){ROLE_SELF}, .n_members = 1);
    followed.partition = FOLLOWED;
    followed.number = 1;
    followed.leader = MEMBER;
    followed.current = NEW(set, .members = (uint64_t[]){ROLE_SELF, MEMBER, OTHER}, .n_members = 3);
    ROLE_PUT(e, CONTROLLER, records, .term = 1, .records = (Mr__PartitionRecord *[]){&led, &followed},
             .n_records = 2);
    encoder_free(&bytes);
}

static void begin(struct encoder *e) {
    Mr__MemberAddress *members[] = {
        NEW(member_address, .member = ROLE_SELF, .node = "n1", .address = "127.0.0.1:7411", .alive = true),
        NEW(member_address, .member = MEMBER, .node = "n2", .address = "127.0.0.1:7511", .alive = true)};
    ROLE_PUT(e, CONTROLLER, lead, .term = 1);
    ROLE_PUT(e, CONTROLLER, members, .members = members, .n_members = 2);
    put_records(e, 1);
}

static struct role shard = {
    .name = "shard",
    .main = shard_main,
    .begin = begin,
    .ends_count = 3,
    .ends = {{.role = "gateway", .node = "n1"},
             {.role = "controller", .node = "n1", .member = 9},
             {.role = "shard", .node = "n2", .member = MEMBER, .url = "tcp://127.0.0.1:7411"}},
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    role_input(&shard, data, size);
    return 0;
}

/* ---- seeds ---- */

static void seed_gateway(void) {
    struct encoder e = {0};
    struct batch_builder b = {0};
    struct producer_id id = {{7}};
    ProtobufCBinaryData consumer = {16, (uint8_t[16]){1}};
    batch_add(&b, "k", 1, NULL, 0, "text", 4);
    batch_finish(&b, &id, 1, 0, 1000, 0);
    ROLE_PUT(&e, GATEWAY, attach, .partition = LED, .consumer_id = consumer, .subscription = "default",
             .client = "c");
    encode_u8(&e, GATEWAY);
    fuzz_put(&e, &NEW(shard_publish, .request = 1, .partition = LED)->base, b.data, b.size);
    ROLE_PUT(&e, GATEWAY, lend, .partition = LED, .consumer_id = consumer, .subscription = "default",
             .more = 5);
    ROLE_PUT(&e, GATEWAY, shard_settle, .partition = LED, .consumer_id = consumer, .subscription = "default");
    ROLE_PUT(&e, GATEWAY, detach, .partition = LED, .consumer_id = consumer, .subscription = "default");
    fuzz_finish(&e);
    ROLE_PUT(&e, GATEWAY, show_partition, .partition = LED);
    ROLE_PUT(&e, GATEWAY, purge_partition, .partition = LED);
    fuzz_finish(&e);
    batch_builder_free(&b);
}

static void seed_controller(void) {
    struct encoder e = {0};
    ROLE_PUT(&e, CONTROLLER, hold, .partition = LED, .target = MEMBER, .at_most_us = 50000);
    ROLE_PUT(&e, CONTROLLER, seals, .seals = ONE(seal, .partition = LED, .to = ROLE_SELF, .epoch = 2),
             .n_seals = 1);
    put_records(&e, 2);
    ROLE_PUT(&e, CONTROLLER, drop_replica, .partition = FOLLOWED, .epoch = 2);
    fuzz_finish(&e);
}

static void seed_peer(void) {
    struct encoder e = {0};
    ROLE_PUT(&e, PEER, appends, .n_appends = 1,
             .appends = ONE(append, .partition = FOLLOWED, .from = MEMBER, .to = ROLE_SELF, .epoch = 1));
    ROLE_PUT(&e, PEER, confirm);
    encode_u8(&e, PEER);
    Mr__Chunk *chunk = NEW(chunk, .partition = FOLLOWED, .from = MEMBER, .to = ROLE_SELF, .epoch = 1, .offer = 1,
                           .list_bytes = 1, .state_bytes = 5);
    fuzz_put(&e, &chunk->base, "", 1); /* an empty list */
    fuzz_finish(&e);
}

void fuzz_seeds(void) {
    seed_gateway();
    seed_controller();
    seed_peer();
}
