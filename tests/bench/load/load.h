// SPDX-License-Identifier: Apache-2.0
/* A load generator: load.c paces and measures, and one driver for each protocol talks to the broker. One
 * thread publishes, others consume. Any error ends the program, so a figure never hides a loss. */
#ifndef MAILROOM_TESTS_BENCH_LOAD_H
#define MAILROOM_TESTS_BENCH_LOAD_H

#include <stdbool.h>
#include <stdint.h>

#define HOST  "127.0.0.1"
#define QUEUE "load"

enum { CONSUMERS_MAX = 256 };

extern struct load {
    int ports[3];
    int replicas; /* and nodes */
    int durable;  /* 0: in memory; peers send no confirms or acks then */
    int written;  /* native: that durability instead of synced */
    int consume;  /* the number of consumers; more than one only with the native driver */
    int size;
    int window;   /* messages without a confirm; if not durable, also undelivered ones */
    int batch;    /* messages in one write */
    int prefetch; /* deliveries without an ack */
    int rate;     /* per second; 0: as many as possible */
    int milliseconds;
    int create;                   /* instead of messages: create this many queues */
    int stream;                   /* AMQP: a stream instead of a quorum queue */
    int replay;                   /* publish so many messages first, and measure only how they are consumed */
    int partitions, least_loaded; /* native: settings of the mailbox */
    int keeps, ttl_ms;            /* the same: drop-oldest beyond so many messages; their time to live */
    int rejects, nacks;           /* native: consumers do that instead of acking, to the only attempt */
    int workers;                  /* native and NATS: threads of each consumer in a replay */
    int keys;                     /* native: a replay with so many keys, which ends after `milliseconds` */
    int ordered_keys, by_key;     /* with keys: that setting of the mailbox; dispatch by key */
    int random_keys;              /* with keys: they are drawn, and not published in rotation */
    int job_us, credit;           /* with keys: of each consumer's workers; 0: the default credit */
    int callers, call;            /* instead of messages: so many threads repeat an enum call */
    int sends_at_once;            /* NATS: the option SendAsap */
    int confirms_every;           /* NATS: fast batch publishing, with a confirm for at most so many */
    int acks_every;               /* NATS: one ack for so many, on a stream that keeps its messages */
    int single_acks;              /* AMQP: one ack for each delivery */
    int pipelines;                /* Redis: the publisher's connections, each with one batch in flight */
    int pipelined_acks;           /* Redis: an XACK shares its write with the next read */
} load;

enum call {
    CALL_PUBLISH, /* and wait for the confirm */
    CALL_REQUEST, /* and wait for the reply */
    CALL_CONNECT  /* connect, publish, and close */
};

/* The blocking calls of a client library. */
struct calls {
    void *(*connect)(int hops); /* to the node so many places after the queue's leader */
    void (*close)(void *connection);
    void (*publish)(void *connection, const void *body);
    void (*request)(void *connection, const void *body);
    void (*serve)(void *connection); /* answers requests in the background, with their bodies */
};

/* ---- a driver ---- */
void driver_create(const char *queue);
void driver_delete(const char *queue);
/* Both connect, call load_start and then work until load_over. */
void driver_publish(void);
void driver_consume(void);
extern const struct calls driver_calls __attribute__((weak)); /* not all drivers have them */

/* ---- load.c ---- */
void load_start(void);
bool load_over(void);
/* True: a message is due and the window has room. Its first 16 bytes are written to `body`. */
bool load_next(void *body);
/* Sleep until load_next may succeed. */
void load_pause(void);
/* The same for a driver whose confirms arrive on another thread. With a small window, a confirm ends the
 * sleep. */
void load_await_room(void);
/* True: load_next has refused a message because the run is over. */
bool load_all_sent(void);
long load_unconfirmed(void);
void load_confirmed(long count);
void load_delivered(const void *body);
void require(bool holds, const char *what);

#endif
