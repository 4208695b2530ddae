// SPDX-License-Identifier: Apache-2.0
/* NATS: a JetStream work queue with a push consumer, or core NATS if not durable. The publisher sends plain
 * requests, which is the traffic of js_PublishAsync with less work in the client. */
#include <nats/nats.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "load.h"

static jsCtx *manager;
static int stream_leader, consumer_leader;

static void check(natsStatus status) {
    require(status == NATS_OK, natsStatus_GetText(status));
}

static natsConnection *dial(int node) {
    char url[32];
    natsConnection *c;
    snprintf(url, sizeof url, "nats://" HOST ":%d", load.ports[node]);
    check(natsConnection_ConnectTo(&c, url));
    return c;
}

/* The servers are named n1, n2, ... */
static int leader_of(const jsClusterInfo *cluster) {
    return cluster && cluster->Leader ? cluster->Leader[1] - '1' : 0;
}

void driver_create(const char *queue) {
    jsStreamConfig stream;
    jsConsumerConfig consumer;
    jsStreamInfo *created;
    jsConsumerInfo *added;
    if (!load.durable)
        return;
    if (!manager)
        check(natsConnection_JetStream(&manager, dial(0), NULL));
    jsStreamConfig_Init(&stream);
    stream.Name = queue;
    stream.Replicas = load.replicas;
    stream.Retention = js_WorkQueuePolicy;
    while (js_AddStream(&created, manager, &stream, NULL, NULL) != NATS_OK)
        usleep(200000); /* a new cluster is still electing; the program's deadline ends this */
    stream_leader = leader_of(created->Cluster);
    if (!load.consume)
        return;
    jsConsumerConfig_Init(&consumer);
    consumer.Durable = consumer.DeliverSubject = "worker";
    consumer.AckPolicy = js_AckExplicit;
    consumer.MaxAckPending = load.prefetch;
    check(js_AddConsumer(&added, manager, queue, &consumer, NULL, NULL));
    consumer_leader = leader_of(added->Cluster);
}

void driver_delete(const char *queue) {
    if (load.durable)
        check(js_DeleteStream(manager, queue, NULL, NULL));
}

static void subscribe(natsConnection *c, const char *subject, natsMsgHandler handler) {
    natsSubscription *s;
    check(natsConnection_Subscribe(&s, c, subject, handler, NULL));
    check(natsSubscription_SetPendingLimits(s, -1, -1));
    check(natsConnection_Flush(c));
}

static void on_confirm(natsConnection *c, natsSubscription *s, natsMsg *m, void *ctx) {
    require(natsMsg_GetDataLength(m) > 0 && !strstr(natsMsg_GetData(m), "\"error\""), "a confirm");
    load_confirmed(1);
    natsMsg_Destroy(m);
}

void driver_publish(void) {
    natsConnection *c = dial(stream_leader);
    void *body = calloc(1, load.size);
    subscribe(c, "confirms", on_confirm);
    for (load_start(); !load_over(); load_pause())
        while (load_next(body)) {
            check(load.durable ? natsConnection_PublishRequest(c, QUEUE, "confirms", body, load.size)
                               : natsConnection_Publish(c, QUEUE, body, load.size));
            load_confirmed(!load.durable);
        }
    free(body);
}

static void on_delivery(natsConnection *c, natsSubscription *s, natsMsg *m, void *ctx) {
    if (load.durable)
        check(natsConnection_PublishString(c, natsMsg_GetReply(m), "+ACK"));
    load_delivered(natsMsg_GetData(m));
    natsMsg_Destroy(m);
}

/* The library's thread does the work. */
void driver_consume(void) {
    subscribe(dial(consumer_leader), load.durable ? "worker" : QUEUE, on_delivery);
    load_start();
}
