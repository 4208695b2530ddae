// SPDX-License-Identifier: Apache-2.0
/*
 * The client library with a broker that sends arbitrary frames after a normal HELLO, publish and
 * consumer. The library may end the session, but must not crash, and its calls must return. Each
 * input has a new client.
 */
#include "fake.h"

#include "base/crc.h"
#include "frames.h"

enum { FRAMES_MAX = 8, CALL_MS = 20000, LAST_CALL_MS = 15 };

static struct fake *fake;
static mr_client *client;
static mr_consumer *consumer, *reader;

static void send_frames(struct fake *f, void *arg) {
    fuzz_send(arg, &f->link, FRAMES_MAX);
}

static void clear_published(struct fake *f, void *arg) {
    for (size_t i = 0; i < f->published_count; i++)
        body_drop(f->published[i].body);
    f->published_count = f->settles_count = 0;
}

static void nothing(void *ctx, const mr_receipt *receipt, const mr_error *error) {
}

static const mr_publication hello = {.struct_size = sizeof hello, .payload = "m", .payload_size = 1};

static void begin(void) {
    if (!fake)
        fake = fake_new();
    client = fake_client(fake, CALL_MS);
    EXPECT(mr_publish(client, "box", &hello, CALL_MS, NULL, NULL) == MR_OK);
    EXPECT(mr_consumer_open(client, "box", NULL, CALL_MS, &consumer, NULL) == MR_OK);
    const mr_consumer_options reads = {.struct_size = sizeof reads, .flags = MR_CONSUMER_READER};
    SCRIPT(fake, fake->offset[0] = 0);
    EXPECT(mr_consumer_open(client, "box", &reads, CALL_MS, &reader, NULL) == MR_OK);
}

static void consume_messages(mr_consumer *from) {
    mr_message *m;
    for (int code; (code = mr_consumer_next(from, 0, &m, NULL)) != MR_ETIMEOUT;) {
        if (code != MR_OK) /* ended by the broker */
            return;
        const char *name;
        const void *value;
        size_t size, value_size;
        for (size_t i = 0; i < mr_message_headers(m); i++)
            mr_message_header(m, i, &name, &size, &value, &value_size);
        mr_message_payload(m, &size);
        mr_message_time_us(m);
        mr_ack(m);
        mr_message_free(m);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    begin();
    mr_publish_async(client, "box", &hello, CALL_MS, MR_NO_WAIT, nothing, NULL, NULL);
    fake_do(fake, send_frames, &in);
    /* the reply comes after those frames, unless they end the session */
    mr_publish(client, "box", &hello, LAST_CALL_MS, NULL, NULL);
    consume_messages(consumer);
    consume_messages(reader);
    mr_client_close(client, 0, NULL); /* its consumer too */
    fake_do(fake, clear_published, NULL);
    return 0;
}

void fuzz_seeds(void) {
    struct encoder e = {0};
    fuzz_put(&e, &NEW(delivery, .consumer = 1, .count = 1)->base, "\5\0\0\0\0\0\0\0\0x", 10);
    fuzz_finish(&e);
    static const uint8_t run[18] = {[0] = 5, [9] = 5};
    uint8_t parts[] = {2, 0, 3, 9};
    fuzz_put(&e,
             &NEW(delivery, .consumer = 2, .count = 2, .first_offset = 3, .skipped = 3, .overtaken = true,
                  .crc = crc32c(0, run, sizeof run), .parts = {sizeof parts, parts})
                  ->base,
             run, sizeof run);
    fuzz_finish(&e);
    PUT(&e, receipts, .receipts = ONE(receipt, .request = 1), .n_receipts = 1);
    fuzz_finish(&e);
    PUT(&e, settled);
    fuzz_finish(&e);
    PUT(&e, mailbox_info, .request = 1, .name = "box", .partitions = 3);
    fuzz_finish(&e);
    PUT(&e, addresses, .n_addresses = 1, .addresses = (char *[]){"127.0.0.1:1"});
    fuzz_finish(&e);
    PUT(&e, goaway);
    fuzz_finish(&e);
}
