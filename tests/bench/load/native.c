// SPDX-License-Identifier: Apache-2.0
/* mailroom's own library. */
#include <mailroom.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "load.h"

enum { WAIT_MS = 60000 };

static _Thread_local mr_error error;
static mr_client *manager;

static void check(int code) {
    require(code == MR_OK, error.text);
}

static mr_client *dial(int node) {
    char server[32];
    mr_client *client;
    snprintf(server, sizeof server, HOST ":%d", load.ports[node]);
    mr_client_options options = {.struct_size = sizeof options, .servers = server};
    check(mr_client_open(&options, &client, &error));
    check(mr_client_wait(client, WAIT_MS, &error));
    return client;
}

/* The nodes are named n1, n2, ... */
static int leader_node(void) {
    const mr_mailbox_info *info;
    check(mr_mailbox_show(manager, QUEUE, WAIT_MS, &info, &error));
    const char *leader = info->partitions[0]->leader;
    return leader[0] ? leader[1] - '1' : 0;
}

static mr_client *dial_leader(void) {
    return dial(leader_node());
}

static void create_for_keys(const char *queue) {
    const mr_setting dispatch = {"dispatch", load.by_key ? "key" : "round-robin"};
    const mr_setting ordered = {"ordered-keys", "true"};
    check(
        mr_mailbox_ensure_with(manager, queue, load.ordered_keys ? &ordered : &dispatch, 1, WAIT_MS, &error));
}

static int durability(void) {
    if (!load.durable)
        return MR_NONE;
    return load.written ? MR_WRITTEN : MR_SYNCED;
}

void driver_create(const char *queue) {
    manager = manager ? manager : dial(0);
    if (load.keys) {
        create_for_keys(queue);
        return;
    }
    mr_settings settings;
    mr_settings_init(&settings);
    settings.replicas = load.replicas;
    settings.partitions = load.partitions;
    settings.dispatch = load.least_loaded ? MR_DISPATCH_LEAST_LOADED : MR_DISPATCH_ROUND_ROBIN;
    settings.durability = durability();
    settings.max_messages = load.keeps;
    settings.overflow = load.keeps ? MR_OVERFLOW_DROP_OLDEST : MR_OVERFLOW_REJECT;
    settings.ttl_ms = load.ttl_ms;
    settings.max_deliveries = load.nacks;
    check(mr_mailbox_create(manager, queue, &settings, WAIT_MS, &error));
}

void driver_delete(const char *queue) {
    check(mr_mailbox_delete(manager, queue, WAIT_MS, &error));
}

static void on_receipt(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
    require(receipt, receipt ? "" : failure->text);
    load_confirmed(1);
}

void driver_publish(void) {
    mr_client *client = dial_leader();
    void *body = calloc(1, load.size);
    int key = 0;
    mr_publication m = {.struct_size = sizeof m, .payload = body, .payload_size = load.size};
    if (load.keys) {
        m.key = &key;
        m.key_size = sizeof key;
    }
    for (load_start(); !load_over(); load_await_room()) {
        while (load_next(body)) {
            check(mr_publish_async(client, QUEUE, &m, WAIT_MS, 0, on_receipt, NULL, &error));
            if (load.random_keys)
                key = (int)(random() % load.keys);
            else
                key = key + 1 < load.keys ? key + 1 : 0;
        }
    }
    free(body);
}

static void on_job(void *ctx, mr_consumer *consumer, mr_message *m) {
    if (load.job_us)
        usleep(load.job_us);
    load_delivered(mr_message_payload(m, NULL));
    mr_ack(m);
    mr_message_free(m);
}

static void run_workers(void) {
    mr_client *clients[CONSUMERS_MAX];
    mr_consumer *consumer;
    mr_consumer_options options = {
        .struct_size = sizeof options, .consume = on_job, .threads = load.workers, .credit = load.credit};
    const int count = load.consume;
    for (int i = 0; i < count; i++)
        clients[i] = dial_leader();
    load_start();
    for (int i = 0; i < count; i++)
        check(mr_consumer_open(clients[i], QUEUE, &options, WAIT_MS, &consumer, &error));
}

/* Several consumers are spread over the nodes. */
void driver_consume(void) {
    if (load.workers) {
        run_workers();
        return;
    }
    static atomic_int opened;
    mr_client *client = load.consume > 1 ? dial(opened++ % load.replicas) : dial_leader();
    mr_consumer *consumer;
    mr_message *m;
    size_t size;
    mr_consumer_options options = {.struct_size = sizeof options, .credit = load.prefetch};
    check(mr_consumer_open(client, QUEUE, &options, WAIT_MS, &consumer, &error));
    for (load_start(); !load_over();)
        if (mr_consumer_next(consumer, 100, &m, &error) == MR_OK) {
            load_delivered(mr_message_payload(m, &size));
            if (load.rejects)
                mr_reject(m);
            else if (load.nacks)
                mr_nack(m, 0);
            else
                mr_ack(m);
            mr_message_free(m);
        }
    check(mr_consumer_close(consumer, WAIT_MS, &error));
}

/* ---- blocking calls ---- */

static void *connect_after_leader(int hops) {
    static int leader = -1;
    if (leader < 0)
        leader = leader_node();
    return dial((leader + hops) % load.replicas);
}

static void close_client(void *client) {
    check(mr_client_close(client, WAIT_MS, &error));
}

static mr_publication message_of(const void *body) {
    return (mr_publication){
        .struct_size = sizeof(mr_publication), .payload = body, .payload_size = load.size};
}

static void publish(void *client, const void *body) {
    mr_publication m = message_of(body);
    check(mr_publish(client, QUEUE, &m, WAIT_MS, NULL, &error));
}

static void request(void *client, const void *body) {
    mr_publication m = message_of(body);
    mr_message *reply;
    check(mr_request(client, NULL, QUEUE, &m, WAIT_MS, &reply, &error));
    mr_message_free(reply);
}

static void on_replied(void *request, const mr_receipt *receipt, const mr_error *failure) {
    require(receipt, receipt ? "" : failure->text);
    mr_ack(request);
    mr_message_free(request);
}

static mr_client *server;

/* The server of the manual. */
static void *answer_requests(void *consumer) {
    for (mr_message *m; mr_consumer_next(consumer, MR_TIMEOUT_NEVER, &m, &error) == MR_OK;) {
        mr_publication reply = message_of(mr_message_payload(m, NULL));
        check(mr_reply_async(server, m, &reply, WAIT_MS, 0, on_replied, m, &error));
    }
    return NULL;
}

static void serve(void *client) {
    mr_consumer *consumer;
    pthread_t thread;
    server = client;
    check(mr_consumer_open(client, QUEUE, NULL, WAIT_MS, &consumer, &error));
    require(pthread_create(&thread, NULL, answer_requests, consumer) == 0, "a thread");
}

const struct calls driver_calls = {connect_after_leader, close_client, publish, request, serve};
