// SPDX-License-Identifier: Apache-2.0
/* mailroom's own library. */
#include <mailroom.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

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
static mr_client *dial_leader(void) {
    const mr_mailbox_info *info;
    check(mr_mailbox_show(manager, QUEUE, WAIT_MS, &info, &error));
    const char *leader = info->partitions[0]->leader;
    return dial(leader[0] ? leader[1] - '1' : 0);
}

void driver_create(const char *queue) {
    mr_settings settings;
    mr_settings_init(&settings);
    settings.replicas = load.replicas;
    settings.partitions = load.partitions;
    settings.dispatch = load.least_loaded ? MR_DISPATCH_LEAST_LOADED : MR_DISPATCH_ROUND_ROBIN;
    settings.durability = load.durable ? MR_SYNCED : MR_NONE;
    settings.max_messages = load.keeps;
    settings.overflow = load.keeps ? MR_OVERFLOW_DROP_OLDEST : MR_OVERFLOW_REJECT;
    settings.ttl_ms = load.ttl_ms;
    settings.max_deliveries = load.nacks;
    manager = manager ? manager : dial(0);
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
    mr_publication m = {.struct_size = sizeof m, .payload = body, .payload_size = load.size};
    for (load_start(); !load_over(); load_pause())
        while (load_next(body))
            check(mr_publish_async(client, QUEUE, &m, WAIT_MS, 0, on_receipt, NULL, &error));
    free(body);
}

/* Several consumers are spread over the nodes. */
void driver_consume(void) {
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
