// SPDX-License-Identifier: Apache-2.0
/*
 * Types shared by the files that speak AMQP 0-9-1. Each of them handles the methods of one class of the
 * protocol: handshake.c (connection), channel.c, basic_publish.c, basic_consume.c, queue.c, exchange.c.
 *
 * While a method waits for the cluster, its connection is not read. So a client's requests are handled in
 * order.
 */
#ifndef MAILROOM_AMQP_CHANNEL_H
#define MAILROOM_AMQP_CHANNEL_H

#include <uthash.h>

#include "amqp/v091/content.h"
#include "amqp/v091/route.h"
#include "amqp/server.h"

enum {
    CHANNELS_MAX = 255,           /* per connection */
    CHANNELS_OUT_BYTES = 1 << 20, /* unread output at which the client gets no more messages and replies */
    CHANNEL_CONSUMERS_MAX = 256,
    CHANNEL_WINDOW = 256, /* step of the credit for a client without a prefetch limit */
    CHANNEL_TEXT_BYTES = 256
};

/* A message that the client has not acknowledged. */
struct delivery {
    uint64_t tag;
    struct subscriber *subscriber;
    mr_message *message;
    UT_hash_handle hh; /* in channel.deliveries, in the order of the tags */
};

/* A consumer, or the one that serves basic.get. */
struct subscriber {
    struct subscriber *prev, *next; /* in channel.subscribers */
    struct channel *channel;
    struct address address;
    char tag[CHANNEL_TEXT_BYTES];
    struct reply *opening; /* NULL: it has joined */
    mr_consumer *consumer;
    struct polled polled; /* mr_consumer_fd */
    uint32_t credit;
    uint32_t unacked;
    bool no_ack;      /* messages count as acknowledged when they are sent */
    bool cancelled;   /* no more messages; those that it holds can still be acknowledged */
    bool nowait;      /* the client wants no reply */
    bool gets;        /* for basic.get */
    usec_t get_until; /* basic.get waits for a message; 0: it does not */
    /* if no message arrives, count those of the mailbox */
    enum { GET_WAITS, GET_COUNTS, GET_EMPTY } get;
};

struct channel {
    struct channels *all;
    uint16_t number;
    bool closing;                   /* ignore everything until the client confirms the close */
    char queue[CHANNEL_TEXT_BYTES]; /* the last declared queue; clients can call it "" */

    /* the message that is arriving */
    enum { ARRIVING_NONE, ARRIVING_HEADER, ARRIVING_BODY } arriving;
    char exchange[CHANNEL_TEXT_BYTES], key[CHANNEL_TEXT_BYTES];
    bool mandatory;
    struct encoder properties, body;
    uint64_t body_size;

    bool confirms;
    uint64_t published;               /* messages since the client asked for confirms */
    struct publication *publications; /* messages without a result, oldest first */
    unsigned decided;                 /* of these, messages that now have a result */

    struct subscriber *subscribers;
    unsigned subscribers_count;
    uint64_t consumers;                   /* number of consumers that this process has named */
    char reply_to[MR_NAME_BYTES_MAX + 1]; /* see CONTENT_REPLY_TO; "": none */
    char reply_tag[CHANNEL_TEXT_BYTES];   /* of its consumer */
    struct delivery *deliveries;
    uint64_t tag;              /* of the last delivery */
    uint32_t prefetch;         /* for each consumer; 0: no limit */
    uint32_t prefetch_channel; /* for all of them together */
};

/* A mailbox that is deleted when the connection ends. */
struct temporary_queue {
    struct temporary_queue *next;
    bool shared; /* delete it only if nobody else consumes from it */
    char mailbox[MR_NAME_BYTES_MAX + 1];
};

/* The state of a connection. */
struct channels {
    struct connection *connection;
    enum { PHASE_LOGIN, PHASE_TUNE, PHASE_OPEN, PHASE_OPENED, PHASE_CLOSED } phase;
    bool finished;      /* the connection can end when everything is written */
    bool waits;         /* for the reply to a method */
    bool blocked;       /* messages or replies wait until the client reads */
    bool cancel_notify; /* inform the client when its consumer ends */
    uint32_t frame_max;
    usec_t heartbeat; /* interval; 0: none */
    usec_t received_at, sent_at;
    struct encoder in, out;
    size_t sent; /* of `out` */
    amqp_pool_t pool;
    struct channel *channels[CHANNELS_MAX + 1];
    struct incoming incoming; /* the message that is being published */
    struct routes routes;     /* its mailboxes */
    struct encoder scratch;
    struct channel *unrouted; /* its message waits for the table of exchanges */
    usec_t unrouted_at;
    usec_t bound_at; /* when the reply to queue.bind is due on channel `bound`; 0: there is none */
    uint16_t bound;
    struct publication *stuck; /* refused by the client library for lack of space; points into `incoming` */
    struct temporary_queue *temporaries;
};

/* handshake.c */
/* End the connection with an error. */
void channels_fail(struct channels *a, uint16_t code, amqp_method_number_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* A method that a worker thread executes. It must be the first member of its owner, which is freed after the
 * reply. */
struct call {
    struct job job;
    struct connection *connection;
    uint16_t channel;
    amqp_method_number_t method;
    void (*reply)(struct channel *ch, struct call *call); /* on the loop, if there was no error */
    mr_error error;
};

/* channel.c */
/* Takes ownership of `call`, which is malloc'ed. */
void channel_call(struct channel *ch, struct call *call, amqp_method_number_t method,
                  void (*run)(struct job *job), void (*reply)(struct channel *ch, struct call *call));
void channel_method(struct channels *a, uint16_t number, amqp_method_number_t method, void *fields);
/* End the channel with an error; method 0: no method caused it. */
void channel_fail(struct channel *ch, uint16_t code, amqp_method_number_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an error of the client library. */
void channel_refuse(struct channel *ch, amqp_method_number_t method, const mr_error *error);
void channel_send(struct channel *ch, amqp_method_number_t method, void *fields);
void channel_free(struct channel *ch);
/* The mailbox of a queue. Bytes that are invalid in mailbox names are written as _HEX, because Celery's
 * queues contain '@'. False: the name is too long or empty. */
bool channel_address(amqp_bytes_t queue, struct address *out);
/* The same for a queue's name in a method. False: the channel has failed. */
bool channel_queue(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name, struct address *out);

/* basic_publish.c */
void basic_publish(struct channel *ch, const amqp_basic_publish_t *m);
void basic_header(struct channel *ch, const struct framed *f);
void basic_body(struct channel *ch, const struct framed *f);
void basic_publish_again(struct channels *a); /* retries the stuck or unrouted message */
void basic_publish_turn(struct channel *ch);  /* confirms */
void basic_publish_close(struct channel *ch);

/* basic_consume.c */
void basic_consume(struct channel *ch, const amqp_basic_consume_t *m);
void basic_cancel(struct channel *ch, const amqp_basic_cancel_t *m);
void basic_get(struct channel *ch, const amqp_basic_get_t *m);
void basic_qos(struct channel *ch, const amqp_basic_qos_t *m);
/* kind: MR_ACK, MR_NACK or MR_REJECT. */
void basic_settle(struct channel *ch, amqp_method_number_t method, uint64_t tag, bool multiple, int kind);
void basic_consume_turn(struct channel *ch); /* messages and credit */
void basic_consume_close(struct channel *ch);

/* queue.c */
void queue_declare(struct channel *ch, const amqp_queue_declare_t *m);
void queue_delete(struct channel *ch, const amqp_queue_delete_t *m);
void queue_purge(struct channel *ch, const amqp_queue_purge_t *m);
/* Create a mailbox that is deleted with the connection. `name` is set at once, `created` is called later. */
void queue_temporary(struct channel *ch, char name[MR_NAME_BYTES_MAX + 1],
                     void (*created)(struct channel *ch));
/* For basic.get: `counted` is called later with the number of waiting messages. */
void queue_count(struct channel *ch, const struct address *queue,
                 void (*counted)(struct channel *ch, uint64_t messages));
/* The connection has ended: delete its temporary mailboxes. */
void queues_close(struct channels *a);

/* exchange.c */
enum routed {
    ROUTED,
    ROUTE_FAILED /* the channel */,
    ROUTE_LATER /* try again in the next turn of the connection */
};
/* Find the mailboxes for the channel's message, which arrived at `arrived_at`. */
enum routed exchange_route(struct channel *ch, usec_t arrived_at);
void exchange_turn(struct channels *a);
void exchange_declare(struct channel *ch, const amqp_exchange_declare_t *m);
void exchange_delete(struct channel *ch, const amqp_exchange_delete_t *m);
void queue_bind(struct channel *ch, const amqp_queue_bind_t *m);
void queue_unbind(struct channel *ch, const amqp_queue_unbind_t *m);

#endif
