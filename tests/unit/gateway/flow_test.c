// SPDX-License-Identifier: Apache-2.0
/*
 * The client library, a gateway and a shard over real links. Each published message must be delivered once
 * and settled, even if leaders fail or connections break.
 */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/include/mailroom.h"
#include "gateway/links/private.h"
#include "gateway/session/private.h"
#include "real_shard.h"
#include "world.h"

#define FAULT_INTERVAL_US (15 * USEC_MS)

enum { MESSAGES = 100000, CREDIT = 500 };

/* The broker, on a thread of its own. */
struct node {
    struct world *world; /* the gateway and a simulated controller */
    struct real_shard *shards[2];
    unsigned leader;
    uint64_t epoch;
    pthread_t thread;
    char server[LINK_PEER_BYTES];
    atomic_bool done;
    void (*fault)(struct node *n); /* called every FAULT_INTERVAL_US; NULL: never */
    usec_t next_fault;
    uint64_t acked; /* at the last fault; the next one waits until a message was acked */
    unsigned faults;
};

/* The leader fails and restarts without a disk. The other shard gets the disk and leads. */
static void move_leader(struct node *n) {
    struct mem_disk *disk = real_shard_die(n->shards[n->leader]);
    n->leader = !n->leader;
    real_shard_lead(n->shards[n->leader], disk, ++n->epoch);
}

/* The link between leader and gateway breaks, and frames in transit are lost. */
static void break_leader_link(struct node *n) {
    real_shard_disconnect(n->shards[n->leader]);
}

/* All clients have to reconnect. Rarely, because they wait longer after each failure. */
static void close_sessions(struct node *n) {
    struct session *s, *tmp;
    if (n->faults % 100 != 5)
        return;
    HASH_ITER(hh, n->world->gateway->sessions->all, s, tmp) {
        if (s->greeted)
            link_close(s->link, ERR_UNAVAILABLE, "reconnect");
    }
}

static struct subscription_stats stats(const struct node *n) {
    return real_shard_stats(n->shards[n->leader]);
}

static void turn(struct node *n) {
    loop_turn(n->world->loop, 1 * USEC_MS);
    real_shard_turn(n->shards[n->leader]);
    loop_turn(n->world->loop, 0);
}

static void *broker(void *arg) {
    struct node *n = arg;
    struct loop *loop = n->world->loop;
    while (!atomic_load(&n->done)) {
        turn(n);
        if (n->fault && loop_now(loop) >= n->next_fault && real_shard_greeted(n->shards[0]) &&
            real_shard_greeted(n->shards[1]) && stats(n).acked > n->acked) {
            n->next_fault = loop_now(loop) + FAULT_INTERVAL_US;
            n->acked = stats(n).acked;
            n->faults++;
            n->fault(n);
        }
    }
    return NULL;
}

static void start(struct node *n, void (*fault)(struct node *n)) {
    char url[WORLD_PATH_BYTES + 8];
    memset(n, 0, sizeof *n);
    n->fault = fault;
    n->world = world_new();
    for (unsigned i = 0; i < 2; i++) {
        snprintf(url, sizeof url, i ? "tcp://127.0.0.1:0" : "ipc://%s", n->world->shards[0].path);
        n->shards[i] = real_shard_new(n->world->loop, 11 + i, url);
    }
    real_shard_lead(n->shards[0], mem_disk_new(), ++n->epoch);
    n->world->second_shard = real_shard_url(n->shards[1]);
    snprintf(url, sizeof url, "ipc://%s", n->world->controller.path);
    end_listen(&n->world->controller, url);
    gateway_peer_up(n->world->gateway, "controller", 0, n->world->controller.path);
    gateway_peer_up(n->world->gateway, "shard", 0, n->world->shards[0].path);
    UNTIL(n->world->loop, n->world->controller.connected);
    send_map(n->world, true, 1, 11);
    UNTIL(n->world->loop, real_shard_greeted(n->shards[0]) && real_shard_greeted(n->shards[1]));
    snprintf(n->server, sizeof n->server, "%s", gateway_url(n->world->gateway) + strlen("tcp://"));
    n->next_fault = loop_now(n->world->loop) + FAULT_INTERVAL_US;
    cr_assert_eq(pthread_create(&n->thread, NULL, broker, n), 0);
}

static void check_settled(const struct node *n) {
    cr_assert_eq(stats(n).acked, MESSAGES);
    cr_assert_eq(stats(n).ready + stats(n).leased + stats(n).delayed, 0);
}

static void stop(struct node *n) {
    atomic_store(&n->done, true);
    pthread_join(n->thread, NULL);
    for (usec_t until = clock_now() + 10 * USEC_S; stats(n).acked < MESSAGES && clock_now() < until;)
        turn(n); /* the last leader may have just started */
    check_settled(n);
    for (size_t i = 0; i < 2; i++)
        real_shard_free(n->shards[i]);
    world_free(n->world);
}

/* ---- clients ---- */

static mr_client *connect_to(const struct node *n) {
    mr_client_options options = {.struct_size = sizeof options, .servers = n->server, .timeout_ms = 30000};
    mr_client *c;
    mr_error error;
    cr_assert_eq(mr_client_open(&options, &c, &error), MR_OK, "%s", error.text);
    return c;
}

static void published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    atomic_uint *failed = ctx;
    if (!receipt)
        atomic_fetch_add(failed, 1);
}

static void publish_all(mr_client *c, atomic_uint *failed) {
    mr_error error;
    for (unsigned i = 0; i < MESSAGES; i++) {
        char text[32];
        snprintf(text, sizeof text, "%u", i);
        mr_publication m = {.struct_size = sizeof m, .payload = text, .payload_size = strlen(text)};
        cr_assert_eq(mr_publish_async(c, "orders", &m, 30000, 0, published, failed, &error), MR_OK, "%s",
                     error.text);
    }
}

struct received {
    unsigned char times[MESSAGES];
    unsigned distinct;
    unsigned duplicates;
    unsigned redelivered; /* with an attempt above 1 */
};

static void record(struct received *s, const mr_message *m) {
    size_t size;
    const void *payload = mr_message_payload(m, &size);
    char text[32];
    snprintf(text, sizeof text, "%.*s", (int)size, (const char *)payload);
    unsigned i = (unsigned)strtoul(text, NULL, 10);
    cr_assert_lt(i, MESSAGES);
    s->distinct += s->times[i] == 0;
    s->duplicates += s->times[i] > 0;
    s->times[i]++;
    s->redelivered += mr_message_attempt(m) > 1;
}

static void consume_all(mr_client *c, struct received *received) {
    mr_consumer_options options = {.struct_size = sizeof options, .credit = CREDIT};
    mr_consumer *k;
    mr_error error;
    cr_assert_eq(mr_consumer_open(c, "orders", &options, 30000, &k, &error), MR_OK, "%s", error.text);
    while (received->distinct < MESSAGES) {
        mr_message *m;
        int rc = mr_consumer_next(k, 20000, &m, &error);
        cr_assert_eq(rc, MR_OK, "after %u: %s", received->distinct, error.text);
        record(received, m);
        cr_assert_eq(mr_ack(m), MR_OK);
        mr_message_free(m);
    }
    cr_assert_eq(mr_consumer_flush(k, 20000, &error), MR_OK, "%s", error.text);
    cr_assert_eq(mr_consumer_close(k, 20000, &error), MR_OK, "%s", error.text);
}

static void flow(void (*fault)(struct node *n)) {
    struct node n;
    struct received *received = xcalloc(1, sizeof *received);
    atomic_uint failed = 0;
    mr_error error;
    start(&n, fault);
    mr_client *publisher = connect_to(&n), *consumer = connect_to(&n);
    publish_all(publisher, &failed);
    consume_all(consumer, received);
    cr_assert_eq(mr_client_flush(publisher, 20000, &error), MR_OK, "%s", error.text);
    cr_assert_eq(mr_client_close(publisher, 5000, &error), MR_OK, "%s", error.text);
    cr_assert_eq(mr_client_close(consumer, 5000, &error), MR_OK, "%s", error.text);
    cr_assert_eq(failed, 0);
    cr_assert_eq(received->duplicates, 0, "%u messages were delivered twice", received->duplicates);
    if (fault)
        cr_assert_gt(n.faults, 0);
    stop(&n);
    free(received);
}

Test(flow, each_message_is_delivered_once_and_settled) {
    flow(NULL);
}

Test(flow, no_message_is_lost_or_repeated_when_leaders_fail) {
    flow(move_leader);
}

Test(flow, deliveries_on_a_broken_link_to_a_leader_are_repeated) {
    flow(break_leader_link);
}

Test(flow, consumers_keep_their_messages_when_sessions_break) {
    flow(close_sessions);
}

static bool is_cut_off_from_second_shard(struct gateway *g, bool alive) {
    map_shard_put(&g->map, 12, "n2", 0, "127.0.0.1:1", alive);
    g->lease_until = USEC_NEVER;
    for (struct shard_link *l = shards_first(g); l; l = l->next)
        l->own->down_since = l->own->runs_since = 0;
    redirects_scan(g);
    return g->sessions->cut_off;
}

STORY(flow, a_leader_that_is_known_to_be_dead_sends_no_clients_away, world_ready()) {
    send_map(w, true, 2, 12);
    end_die(&w->shards[1]);
    UNTIL(w->loop,
          map_find_partition(&w->gateway->map, WORLD_P0)->leader == 12 && !shards_connected(w->gateway, 12));
    cr_expect_not(is_cut_off_from_second_shard(w->gateway, false));
    cr_expect(is_cut_off_from_second_shard(w->gateway, true));
    map_shard_put(&w->gateway->map, 12, "n2", 0, "127.0.0.1:1", false)->reached_elsewhere = true;
    cr_expect(is_cut_off_from_second_shard(w->gateway, false));
}

STORY(flow, a_late_order_to_drop_spares_a_new_copy, world_new()) {
    struct real_shard *s = real_shard_new(w->loop, 11, "tcp://127.0.0.1:0");
    real_shard_lead(s, mem_disk_new(), 1);
    cr_assert_not(real_shard_drop(s, true));
    cr_assert(real_shard_drop(s, false));
    real_shard_free(s);
}
