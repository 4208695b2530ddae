// SPDX-License-Identifier: Apache-2.0
/* Redis: a stream with a consumer group, or pub/sub if not durable. A batch is confirmed by the WAIT after
 * it. WAIT blocks its connection, so the publisher takes turns on several. */
#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdlib.h>

#include "load.h"

enum { LANES = 4 };

static redisContext *manager;

static redisContext *dial(void) {
    redisContext *c = redisConnect(HOST, load.ports[0]);
    require(c && !c->err, "connect");
    return c;
}

static redisReply *checked(redisReply *reply) {
    require(reply && reply->type != REDIS_REPLY_ERROR, reply ? reply->str : "a reply");
    return reply;
}

void driver_create(const char *queue) {
    manager = manager ? manager : dial();
    freeReplyObject(checked(redisCommand(manager, "XGROUP CREATE %s g $ MKSTREAM", queue)));
    freeReplyObject(checked(redisCommand(manager, "WAIT %d 0", load.replicas - 1)));
}

void driver_delete(const char *queue) {
    freeReplyObject(checked(redisCommand(manager, "DEL %s", queue)));
}

static void collect(redisContext *c, int count) {
    for (int i = 0; count && i < count + load.durable; i++) {
        void *reply = NULL;
        redisGetReply(c, &reply);
        freeReplyObject(checked(reply));
    }
    load_confirmed(count);
}

void driver_publish(void) {
    redisContext *lanes[LANES];
    int counts[LANES] = {0}, used = load.rate ? 1 : load.durable ? LANES : 2;
    char *body = calloc(1, load.size), *command;
    int size = redisFormatCommand(&command, load.durable ? "XADD %s * d %b" : "PUBLISH %s %b", QUEUE, body,
                                  (size_t)load.size);
    for (int i = 0; i < used; i++)
        lanes[i] = i == 0 || load.durable ? dial() : lanes[0];
    load_start();
    for (int i = 0; !load_over(); i = (i + 1) % used) {
        collect(lanes[i], counts[i]);
        for (counts[i] = 0; counts[i] < load.batch && load_next(command + size - 2 - load.size); counts[i]++)
            redisAppendFormattedCommand(lanes[i], command, size);
        if (!counts[i])
            load_pause();
        else if (load.durable)
            redisAppendCommand(lanes[i], "WAIT %d 0", load.replicas - 1);
        for (int done = 0; !done;)
            require(redisBufferWrite(lanes[i], &done) == REDIS_OK, "write");
    }
    free(command);
    free(body);
}

static void subscribe(redisContext *c) {
    freeReplyObject(checked(redisCommand(c, "SUBSCRIBE " QUEUE)));
    for (load_start(); !load_over();) {
        if (poll(&(struct pollfd){c->fd, POLLIN}, 1, 100) > 0)
            require(redisBufferRead(c) == REDIS_OK, "read");
        for (void *reply; redisGetReplyFromReader(c, &reply) == REDIS_OK && reply; freeReplyObject(reply))
            load_delivered(checked(reply)->element[2]->str);
    }
}

static void read_group(redisContext *c) {
    const char **ack = calloc(load.prefetch + 3, sizeof *ack);
    ack[0] = "XACK", ack[1] = QUEUE, ack[2] = "g";
    for (load_start(); !load_over();) {
        redisReply *reply = checked(
            redisCommand(c, "XREADGROUP GROUP g c COUNT %d BLOCK 100 STREAMS %s >", load.prefetch, QUEUE));
        if (reply->type == REDIS_REPLY_ARRAY) {
            const redisReply *entries = reply->element[0]->element[1];
            for (size_t i = 0; i < entries->elements; i++) {
                ack[3 + i] = entries->element[i]->element[0]->str;
                load_delivered(entries->element[i]->element[1]->element[1]->str);
            }
            freeReplyObject(checked(redisCommandArgv(c, 3 + (int)entries->elements, ack, NULL)));
        }
        freeReplyObject(reply);
    }
    free(ack);
}

void driver_consume(void) {
    (load.durable ? read_group : subscribe)(dial());
}
