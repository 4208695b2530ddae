// SPDX-License-Identifier: Apache-2.0
/*
 * A gateway whose client, shard or controller sends arbitrary frames; a client also before its WELCOME. The
 * gateway must handle or refuse them, must not crash, and must still accept the next client.
 *
 * The same gateway gets many inputs: a finding may depend on earlier ones.
 */
#include <stdlib.h>

#include "base/level.h"
#include "frames.h"
#include "proto/batch.h"
#include "world.h"

enum { FRAMES_MAX = 16, QUIET_TURNS = 2, INPUTS_MAX = 2000 /* inputs for one gateway */ };

static struct world *world;
static unsigned inputs;

/* Drops the received frames. After a refusal, the next input needs a new connection. */
static void clear_end(struct end *e, bool disconnect) {
    while (e->first) {
        struct arrived *a = e->first;
        e->first = a->next;
        disconnect |= a->type == FRAME_FAIL;
        protobuf_c_message_free_unpacked(a->message, NULL);
        body_drop(a->body);
        free(a);
    }
    e->last = NULL;
    if (disconnect && e->link) {
        link_kill(e->link);
        e->link = NULL;
    }
}

/* Connections are in memory: no frame is in flight after two turns without events. */
static void wait_until_idle(void) {
    uint64_t before = UINT64_MAX;
    for (int quiet = 0; quiet < QUIET_TURNS; quiet++) {
        loop_turn(world->loop, 0);
        if (loop_stats(world->loop)->events != before)
            quiet = 0;
        before = loop_stats(world->loop)->events;
    }
}

static void begin(void) {
    if (world && ++inputs % INPUTS_MAX == 0) {
        world_free(world);
        world = NULL;
    }
    if (!world)
        world = world_ready();
    if (!world->clients[0].link)
        client(world, 0);
    UNTIL(world->loop, world->controller.link && world->shards[0].link && world->shards[1].link);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    uint8_t sender = (uint8_t)fuzz_take(&in, 1);
    begin();
    struct end *end = sender % 8 == 7   ? &world->controller
                      : sender % 8 == 6 ? &world->shards[0]
                      : sender % 8 == 5 ? client_connect(world, 1) /* without HELLO */
                                        : &world->clients[0];
    fuzz_send(&in, &end->link, FRAMES_MAX);
    wait_until_idle();
    clear_end(&world->clients[0], false);
    clear_end(&world->clients[1], true);
    clear_end(&world->controller, false);
    for (int i = 0; i < WORLD_SHARDS; i++)
        clear_end(&world->shards[i], false);
    if (sender % 8 >= 6) { /* restore the map and the leaders for the next input */
        world_free(world);
        world = NULL;
    }
    return 0;
}

/* ---- seeds ---- */

static void seed_publish(void) {
    struct encoder e = {0};
    struct body *batch = batch_of(7, 1, "text");
    encode_u8(&e, 0);
    PUT(&e, lookup, .request = 1, .mailbox = "orders");
    fuzz_put(&e, &NEW(publish, .request = 2, .mailbox_id = WORLD_MAILBOX)->base, batch->data, batch->size);
    fuzz_put(&e, &NEW(share, .slot = 1)->base, batch->data, batch->size);
    PUT(&e, share, .forget = (uint32_t[]){1}, .n_forget = 1, .evicted = 1);
    body_drop(batch);
    fuzz_finish(&e);
}

static void seed_consume(void) {
    struct encoder e = {0};
    encode_u8(&e, 0);
    PUT(&e, subscribe, .request = 3, .mailbox = "orders", .subscription = "default", .credit = 10);
    PUT(&e, credit);
    PUT(&e, settle);
    PUT(&e, unsubscribe);
    fuzz_finish(&e);
}

static void seed_hello(void) {
    struct encoder e = {0};
    uint8_t bytes[64] = {0};
    Mr__Login *login = NEW(login, .user = "ann", .key = {32, bytes}, .signature = {64, bytes});
    for (int i = 0; i < 2; i++) {
        encode_u8(&e, 5);
        PUT(&e, hello, .version_min = LEVEL_OLDEST, .version_max = RELEASE_LEVEL,
            .frame_bytes_max = FRAME_BYTES_DEFAULT, .login = i ? login : NULL);
        fuzz_finish(&e);
    }
}

void fuzz_seeds(void) {
    seed_hello();
    seed_publish();
    seed_consume();
    struct encoder e = {0};
    encode_u8(&e, 6);
    PUT(&e, led);
    fuzz_finish(&e);
}
