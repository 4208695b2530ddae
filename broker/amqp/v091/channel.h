// SPDX-License-Identifier: Apache-2.0
/*
 * Types shared by the files that speak AMQP 0-9-1; ../README.md lists them.
 *
 * While a method waits for the cluster, its connection is not read. So a client's requests are handled in
 * order, and a channel outlives its method unless the connection ends. Only a commit or a close that waits
 * for the messages of its own channel lets the other channels go on.
 */
#ifndef MAILROOM_AMQP_CHANNEL_H
#define MAILROOM_AMQP_CHANNEL_H

#include <uthash.h>

#include "amqp/consumer_watch.h"
#include "amqp/due.h"
#include "amqp/reading.h"
#include "amqp/server.h"
#include "amqp/v091/content.h"
#include "amqp/value.h"
#include "front/declare.h"

enum {
    CHANNELS_MAX = 2047,          /* per connection */
    CHANNELS_OUT_BYTES = 1 << 20, /* unread output at which the client gets no more messages and replies */
    CHANNEL_CONSUMERS_MAX = 16384,
    CHANNEL_BUFFER_BYTES = 512, /* that a busy channel keeps for properties, and again for a body */
    CHANNEL_TEXT_BYTES = 256
};

/* A message that the client has not acknowledged. */
struct delivery {
    uint64_t tag;
    struct subscriber *subscriber;
    mr_message *message;
    bool uncommitted;      /* the open transaction settles it, */
    int kind;              /* in this way */
    struct delivery *next; /* in channel.settlements */
    UT_hash_handle hh;     /* in channel.deliveries, in the order of the tags */
};

/* What a channel has yet to settle, in this order. */
struct bulk {
    struct delivery *committed; /* of a transaction */
    struct delivery *next;      /* of a range, which ends at `last_tag` */
    uint64_t last_tag;
    int kind;
    bool returns_all;        /* the channel has closed */
    struct loop_timer timer; /* for the next slice */
};

/* A consumer, or the one that serves basic.get. */
struct subscriber {
    struct subscriber *prev, *next;         /* in channel.subscribers */
    struct subscriber *prev_due, *next_due; /* in channels.due; prev_due NULL: it is not */
    UT_hash_handle hh;                      /* in channel.by_tag, unless it is cancelled */
    struct channel *channel;
    char queue[CHANNEL_TEXT_BYTES], tag[CHANNEL_TEXT_BYTES];
    mr_consumer *consumer;
    struct consumer_watch *watch;
    struct step *fetching; /* NULL: no fetch is in progress */
    uint32_t credit;
    uint32_t window;      /* credit for a client without a prefetch limit */
    size_t message_bytes; /* recent size of its messages */
    uint32_t unacked;
    bool readable;            /* the consumer may have a message, or have ended */
    bool no_ack;              /* messages count as acknowledged when they are sent */
    bool cancelled;           /* no more messages; those that it holds can still be acknowledged */
    bool gets;                /* for basic.get */
    bool reused;              /* an earlier basic.get opened it */
    bool quorum, auto_delete; /* of its queue */
    bool exclusive;
    bool of_stream; /* it consumes a stream, */
    bool reads;     /* and has no subscription there */
    struct reading reading;
    uint32_t serial;               /* its place in lists */
    ProtobufCBinaryData arguments; /* from listing_table */
};

/* The message that the client is sending on a channel. */
struct arrival {
    char exchange[CHANNEL_TEXT_BYTES], key[CHANNEL_TEXT_BYTES];
    bool mandatory;
    struct encoder properties, body;
    size_t charged;             /* in holding.incomplete */
    enum user_answer permitted; /* from basic_content_waits */
};

struct channels;

/* The rest of a method. ch: NULL for a method of the connection. */
typedef void (*channel_rest)(struct channels *a, struct channel *ch);

struct channel {
    struct channels *all;
    uint16_t number;
    uint32_t serial;                             /* its place in lists */
    UT_hash_handle hh;                           /* in channels.channels */
    struct channel *prev_decided, *next_decided; /* in channels.decided; prev_decided NULL: it is not */
    struct channel *prev_rested, *next_rested;   /* likewise in channels.rested */
    bool closing;                                /* ignore everything until the client confirms the close */
    struct encoder failure;                      /* its channel.close, which waits for earlier confirms */
    struct loop_timer order_timer;               /* ends that wait, or that of confirm.select-ok */
    bool orderly;                                /* the client has begun to close it */
    bool crossed;                                /* the client has closed it too */
    char queue[CHANNEL_TEXT_BYTES];              /* the last declared queue; clients can call it "" */

    enum { ARRIVING_NONE, ARRIVING_HEADER, ARRIVING_BODY } arriving;
    struct arrival arrival;
    uint64_t body_size;

    enum { MODE_PLAIN, MODE_CONFIRM, MODE_TX } mode;
    uint64_t published;               /* messages since the client asked for confirms */
    struct publication *publications; /* messages whose result was not reported, oldest first */
    unsigned decided;                 /* of these, messages that now have a result */
    struct publication *uncommitted;  /* of the open transaction */
    struct delivery *settlements;     /* likewise */
    uint32_t publications_count, uncommitted_count, settlements_count;
    struct bulk bulk;
    bool removed;      /* from its connection; only `bulk` keeps it */
    channel_rest rest; /* runs when `publications` is empty; NULL: nothing waits */

    struct subscriber *subscribers; /* those for basic.get come first, from the newest to the oldest */
    struct subscriber *by_tag;      /* the others */
    unsigned subscribers_count;
    usec_t progress_noted_at; /* see proxy_note_progress */
    bool all_due;                 /* all its consumers are in channels.due */
    struct owned_queue *reply_to; /* see CONTENT_REPLY_TO; NULL: none */
    struct delivery *deliveries;
    uint64_t tag;                /* of the last delivery */
    uint32_t consumed;           /* deliveries that count against prefetch_channel */
    uint32_t prefetch;           /* for each consumer; 0: no limit */
    uint32_t prefetch_channel;   /* for all of them together */
    bool celery;                 /* `prefetch` is for all of them together, too */
    struct subscriber *favoured; /* the last free place of a shared limit is kept for it; NULL: for none */
    usec_t favoured_until;
};

/* A queue that ends with its connection. */
struct owned_queue {
    struct owned_queue *next;
    mr_temporary *temporary;
    char name[CHANNEL_TEXT_BYTES], mailbox[MR_NAME_BYTES_MAX + 1];
};

/* The state of a connection. */
struct channels {
    struct connection *connection;
    enum {
        PHASE_LOGIN,
        PHASE_TUNE,
        PHASE_OPEN,
        PHASE_OPENED,
        PHASE_LEAVING, /* the client has sent connection.close */
        PHASE_CLOSED   /* this process has sent connection.close or close-ok */
    } phase;
    uint16_t opening;                /* the channel that waits for its admission */
    char *unchecked;                 /* why its login could not be checked; NULL: it was */
    char prefix[ROUTE_PREFIX_BYTES]; /* of the virtual host */
    bool finished;                   /* the connection ends with this turn */
    bool waits;                      /* for the login or a basic.get */
    bool calls;                      /* a worker thread has a call, and may use `owned` */
    bool congested;                  /* messages or replies wait until the client reads */
    bool cancel_notify;              /* inform the client when its consumer ends */
    bool refusal_notify;             /* the client wants connection.close after a wrong password */
    bool blocked_notify, blocked;    /* the client wants connection.blocked; it has got it */
    bool py_amqp, pidbox;            /* signs of Celery: see prefetch.c */
    uint32_t frame_max, channel_max;
    usec_t heartbeat; /* interval; 0: none */
    usec_t alive_at, sent_at, closed_at;
    struct encoder in, out;
    size_t sent; /* of `out` */
    struct large_output {
        struct body *payload; /* NULL: none */
        uint16_t channel;
        size_t place;    /* in `out`, where its frames belong */
        size_t at, sent; /* where the current piece starts; what is sent of that piece's frames */
    } large;
    amqp_pool_t pool;
    struct channel *channels; /* by number */
    /* A turn visits only what is in these lists: */
    struct channel *decided;  /* channels that may have results to report */
    struct channel *rested;   /* channels whose `rest` can run */
    struct subscriber *due;   /* consumers that may have a message to send, or need another credit */
    unsigned resting;         /* number of channels with a `rest` */
    struct incoming incoming; /* the message that is being published */
    struct encoder scratch;
    struct owned_queue *owned;

    bool frame_waits;           /* the next frame cannot be handled yet */
    size_t charged;             /* for this struct and its buffers */
    size_t uncommitted_bytes;   /* of all open transactions */
    struct channel *committing; /* its commit goes on in the next turn; NULL: none */
    unsigned settling;          /* channels whose bulk.timer runs */
    struct step *steps;         /* settlements and cancellations that later methods wait for */
    bool step_failed;           /* one of them was not confirmed */
    usec_t confirmed_at;        /* when a publisher last got a confirm */
    channel_rest rest;          /* runs when all of these are done; NULL: nothing waits */
    struct channel *rest_channel;
    usec_t rest_until;
    char cancelled[CHANNEL_TEXT_BYTES]; /* the tag for basic.cancel-ok */
};

/* session.c */
void channels_release(
    struct channels *a); /* frees them, unless a call or a channel that settles needs them */

/* unread.c */
/* If a connection ends while it is blocked: discards its input, and reports the messages without confirms. */
void unread_report(struct channels *a);

/* describe.c */
void channels_describe(const struct connection *c, Mr__Connection *out, struct roster_page *page);

/* handshake.c */
void handshake_start(struct channels *a);
void handshake_method(struct channels *a, amqp_method_number_t method, void *fields);
void handshake_turn(struct channels *a);
/* End the connection with an error. */
void channels_fail(struct channels *a, uint16_t code, amqp_method_number_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* channel.c */
struct channel *channel_find(const struct channels *a, uint16_t number);
void channel_method(struct channels *a, uint16_t number, amqp_method_number_t method, void *fields);
/* Sends the error that waits for earlier confirms, if there is one. */
void channel_send_failure(struct channel *ch);
/* End the channel with an error; method 0: no method caused it. */
void channel_fail(struct channel *ch, uint16_t code, amqp_method_number_t method, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an error of the client library. */
void channel_refuse(struct channel *ch, amqp_method_number_t method, const mr_error *error);
void channel_send(struct channel *ch, amqp_method_number_t method, void *fields);
/* Send a method without fields. */
void channel_ok(struct channel *ch, amqp_method_number_t method);
/* End all channels, without a word to the client. */
void channels_clear(struct channels *a);
void channel_release(struct channel *ch); /* frees a removed channel, unless it is still settling */
/* Copy a name or key of a method. False: the channel has failed. */
bool channel_name(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name,
                  char out[CHANNEL_TEXT_BYTES]);
/* The same for a queue. */
bool channel_queue(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name,
                   char out[CHANNEL_TEXT_BYTES]);

/* waiting.c */

/* A method that a worker thread executes. It must be the first member of its malloc'ed owner. */
struct call {
    struct job job;
    amqp_method_number_t method;
    bool patient; /* it does no harm to run it again, so it is repeated while the cluster does not answer */
    bool awaited; /* the client waits for the reply, so it has given the call up if it has left */
    void (*run)(struct call *call);                       /* on the worker thread */
    void (*reply)(struct channel *ch, struct call *call); /* on the loop, unless it or the channel failed */
    void (*release)(struct call *call);                   /* on the loop, at last; may be NULL */
    struct channels *all;
    struct channel *channel;   /* only for the loop */
    struct declarer by;        /* has the error */
    struct owned_queue *owned; /* the queue that it has resolved last, if that is one */
};

/* Takes ownership of `call`. ch NULL: a call of the connection, which has no `reply`. */
void call_start(struct channels *a, struct channel *ch, struct call *call);
struct declarer channels_declarer(const struct channels *a);

/* A settlement or fetch that is on its way to the cluster. */
struct step {
    struct loop_event event;
    struct step *prev, *next; /* in channels.steps */
    struct connection *connection;
    bool awaited; /* it is in that list */
    void (*fetched)(struct subscriber *k, uint64_t ready, const mr_error *error);
    struct subscriber *subscriber; /* of a fetch; NULL: it has ended, */
    mr_consumer *orphan;           /* and its consumer is closed after the fetch */
    uint64_t ready;
    mr_error error;
};

void step_settle(struct channels *a, mr_message *message, int kind);
/* fetched: runs on the loop unless the subscriber has ended; may be NULL. */
void step_fetch(struct subscriber *k, uint32_t most,
                void (*fetched)(struct subscriber *k, uint64_t ready, const mr_error *error));
/* Stop waiting for the steps that are on their way. */
void steps_abandon(struct channels *a);
/* Have all steps of the connection taken effect, and all publishes that are not held? */
bool channels_settled(const struct channels *a);
/* Read nothing until they have. Then run `rest`, unless the channel or connection has failed. */
void channels_then(struct channels *a, struct channel *ch, channel_rest rest);
/* The same without a deadline for the steps. */
void channels_await(struct channels *a, struct channel *ch, channel_rest rest);
/* Run `rest` when all messages of the channel have their results, or it has failed. */
void channel_then(struct channel *ch, channel_rest rest);
/* Call it when the channel's `publications` may have become empty. */
void channel_check_rest(struct channel *ch);
/* Take back its `rest`, and return that. */
channel_rest channel_take_rest(struct channel *ch);
void channels_resume(struct channels *a);

/* basic_publish.c */
void basic_publish(struct channel *ch, const amqp_basic_publish_t *m);
void basic_header(struct channel *ch, const struct framed *f);
void basic_body(struct channel *ch, const struct framed *f);
/* For a content header: true if its message must not be read now. */
bool basic_content_waits(struct channel *ch, const struct framed *f);
void basic_publish_turn(struct channel *ch);   /* confirms */
bool basic_publish_commit(struct channel *ch); /* false: the turn is over, and some are left */
void basic_publish_rollback(struct channel *ch);
bool basic_publish_may_return(const struct channel *ch); /* a mandatory message has no result yet */
void basic_publish_stop(struct channel *ch);             /* published messages still get their results */
void basic_publish_close(struct channel *ch);

/* basic_consume.c */
void basic_consume(struct channel *ch, const amqp_basic_consume_t *m);
void basic_cancel(struct channel *ch, const amqp_basic_cancel_t *m);
/* Is there memory for another consumer? If not, the channel fails. */
bool subscriber_check_room(struct channel *ch, amqp_method_number_t method);
void basic_qos(struct channel *ch, const amqp_basic_qos_t *m);
void basic_consume_turn(struct channels *a); /* messages and credit */
/* Visit it in the next turn, and all that share a prefetch limit with it. */
void subscriber_wake(struct subscriber *k);
void basic_consume_close(struct channel *ch);
/* Open the subscriber of a basic.get, then call basic_get_from. */
void subscriber_open_for_get(struct channel *ch, const char *queue, bool no_ack);
/* It takes no more messages, and is freed when it holds none: perhaps now. */
void subscriber_retire(struct subscriber *k);

/* prefetch.c */
uint32_t prefetch_shared(const struct channel *ch);   /* the limit for all its consumers together; 0: none */
uint32_t prefetch_credit(const struct subscriber *k); /* how many messages it may hold */
void prefetch_set_credit(struct subscriber *k);
bool prefetch_has_place(const struct subscriber *k);
/* True: the free place is kept for another consumer for a moment. The connection gets a turn after that. */
bool prefetch_gives_way(struct subscriber *k);
void prefetch_consuming(const struct subscriber *k);
void prefetch_sending(const struct subscriber *k, const mr_message *m);

/* basic_get.c */
void basic_get(struct channel *ch, const amqp_basic_get_t *m);
void basic_get_from(struct subscriber *k);

/* deliveries.c */
/* Takes ownership of the message. left: how many more its queue has, for basic.get. */
void delivery_send(struct subscriber *k, mr_message *m, uint64_t left);
/* kind: MR_ACK, MR_NACK or MR_REJECT. */
void deliveries_settle(struct channel *ch, amqp_method_number_t method, uint64_t tag, bool multiple,
                       int kind);
/* Nack all that the open transaction has not settled. */
void deliveries_requeue(struct channel *ch);
void deliveries_close(struct channel *ch);
void deliveries_commit(struct channel *ch);
void deliveries_rollback(struct channel *ch);

/* tx.c */
void tx_method(struct channel *ch, amqp_method_number_t method);
/* Begin a commit, or go on with channels.committing. */
void tx_commit(struct channel *ch);

/* queue.c */
void queue_declare(struct channel *ch, const amqp_queue_declare_t *m);
void queue_delete(struct channel *ch, const amqp_queue_delete_t *m);
void queue_purge(struct channel *ch, const amqp_queue_purge_t *m);

/* exchange.c */
void exchange_declare(struct channel *ch, const amqp_exchange_declare_t *m);
void exchange_delete(struct channel *ch, const amqp_exchange_delete_t *m);
/* bind and unbind, of a queue or an exchange */
void exchange_binding(struct channel *ch, amqp_method_number_t method, const void *fields);

/* output.c */
void output_message(struct channel *ch, const struct content *c, const mr_message *m);
size_t output_memory(const struct channels *a);
bool output_is_full(const struct channels *a);
bool output_write(struct channels *a); /* true: the stream accepts no more now */
/* Lets the client begin with a turn's output while more is being made. False: the socket takes no more. */
bool output_write_early(struct channels *a);
void output_free(struct channels *a);

#endif
