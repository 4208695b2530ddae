// SPDX-License-Identifier: Apache-2.0
/* Types shared by the files that speak AMQP 1.0 with libqpid-proton's engine. */
#ifndef MAILROOM_AMQP_ENGINE_H
#define MAILROOM_AMQP_ENGINE_H

#include <proton/connection.h>
#include <proton/connection_driver.h>
#include <proton/delivery.h>
#include <proton/link.h>

#include "amqp/consumer_watch.h"
#include "amqp/due.h"
#include "amqp/message.h"
#include "amqp/reading.h"
#include "amqp/server.h"
#include "amqp/v10/gate.h"
#include "amqp/v10/outlet.h"
#include "amqp/v10/pool.h"
#include "amqp/v10/terminus.h"

enum {
    ENGINE_INCOMPLETE_MESSAGES = 8, /* limit of engine.incomplete, in messages of the largest size */
    ENGINE_WINDOW = 4096,           /* messages that a publisher may send before it gets an outcome */
    ENGINE_SETTLED_MAX = 16,        /* presettled messages that are read before their deliveries are reused */
    /* The window of a session, which should never hold back a link that has credit. It does not limit memory,
     * because frames are read as they arrive. */
    ENGINE_SESSION_FRAMES = 256 * ENGINE_WINDOW
};

struct engine;

/* A link on which the client sends messages. */
struct publisher {
    struct publisher *prev, *next;         /* in engine.publishers */
    struct publisher *prev_due, *next_due; /* in engine.due_publishers; prev_due NULL: it is not */
    struct engine *engine;
    pn_link_t *link;
    struct terminus address;          /* TERMINUS_NONE: each message has its own address */
    struct reply *lookup;             /* NULL: the mailbox exists */
    struct publication *first, *last; /* messages without an outcome, in the order of their arrival */
    unsigned waiting, decided;        /* number of these messages; of those with a result */
    uint8_t *message;                 /* the one that is arriving */
    size_t size, capacity;
    bool stuck; /* its current message has to wait before it is read or published */
};

/* A link on which the client receives messages. */
struct consumer {
    struct consumer *prev, *next;         /* in engine.consumers */
    struct consumer *prev_due, *next_due; /* in engine.due_consumers; prev_due NULL: it is not */
    bool woken;                           /* since its last turn */
    struct engine *engine;
    pn_link_t *link;
    mr_consumer *consumer; /* NULL: it has not joined yet */
    struct reply *opening;
    struct consumer_watch *watch; /* NULL: it has not joined, or has ended */
    bool readable;     /* the library may have messages for it */
    uint32_t credit;   /* maximum number of unsettled messages */
    bool settled;      /* messages count as acknowledged when they are sent */
    bool confirms;     /* the client waits until its outcomes are stored */
    struct terminus address;
    uint32_t serial; /* its place in lists */
    uint64_t tag, tag_at_fetch;
    struct outgoing *decided, *decided_last; /* to be settled at the end of the turn */
    struct reply *fetch;                     /* for a drain; NULL: none is in progress */
    usec_t drained_at;   /* when to report that there are no more messages; 0: not known */
    mr_message *sending; /* the message in `large`; NULL: none */
    struct large_message large;
    pn_delivery_t *unfinished; /* the delivery of `sending`, unless that is presettled */
    size_t presettled;         /* its presettled deliveries that engine.pool counts as used */
    bool of_stream;            /* it consumes a stream */
    bool reads;                /* it has joined as a reader, or tries to */
    bool behind;               /* the reader's last fetch has left messages in the stream */
    struct reading reading;
    char *not_found; /* why it could not join a subscription; NULL: it has not tried that in vain */
};

/* A temporary mailbox of the connection. */
struct owned {
    struct owned *next;
    const pn_link_t *link;          /* with which it ends; NULL: with the connection */
    mr_temporary *handle;           /* NULL: the cluster knows no owners yet */
    char name[ROUTE_ADDRESS_BYTES]; /* as in struct terminus */
    char mailbox[NAME_BYTES_MAX + 1];
};

struct engine {
    struct connection *connection;
    pn_connection_driver_t driver;
    struct gate gate;
    struct encoder in;               /* from the client */
    size_t passed;                   /* bytes of `in` that libqpid-proton has got */
    pn_session_t *beginning;         /* waits for its admission */
    bool checking;                   /* the login has no result yet */
    bool opened;                     /* the client has logged in and opened the connection */
    bool broken;                     /* the client has violated the protocol */
    char prefix[ROUTE_PREFIX_BYTES]; /* of its virtual host */
    struct owned *owned;
    size_t incomplete;          /* bytes of the messages that are arriving */
    size_t incomplete_capacity; /* of their buffers */
    bool congested;             /* the stream accepts no more; libqpid-proton would buffer without a limit */
    bool managing;              /* a request to /management is in progress */
    bool warned_of_annotations;
    usec_t progress_noted_at; /* see proxy_note_progress */
    struct outlet outlet;
    struct pool pool;
    size_t publications; /* the sum of its publishers' `waiting` */
    size_t largest_push; /* the largest frame that libqpid-proton has got */
    size_t charged_objects, charged_buffers;
    unsigned batches; /* calls of engine_send in this turn */
    struct {          /* the client's detach, end or close, which is confirmed when its messages are back */
        pn_event_type_t type; /* PN_EVENT_NONE: none */
        pn_session_t *session;
        pn_link_t *link;
        unsigned consumers; /* whose messages are not back yet */
    } leaving;
    uint64_t responses;
    struct publisher *publishers;
    struct consumer *consumers;
    /* A turn visits only these: links with news, and those that wait for room or a drain. */
    struct publisher *due_publishers;
    struct consumer *due_consumers;
    struct incoming incoming; /* for the message that is being parsed */
    struct encoder head;      /* for the message that is being sent */
};

/* engine.c */
/* AMQP's name for an error code of the client library. */
const char *engine_condition(int code);
/* End the link and send the reason to the client. The link may not be open yet. */
void engine_refuse(pn_link_t *link, const char *condition, const char *text);
/* The same for an error of the client library. address: the name of the link's terminus. */
void engine_refuse_for(const struct engine *e, pn_link_t *link, const char *address, const mr_error *error);
/* Set both parts of a condition. */
void engine_explain(pn_condition_t *c, const char *condition, const char *text);
/* Open the link with the termini that the client has asked for; `node` gives a dynamic one its address. */
void engine_grant(struct engine *e, pn_link_t *link, const struct terminus *node);
/* Settles a delivery that engine.pool counts. */
void engine_settle(struct engine *e, pn_delivery_t *d);
/* Takes a batch of transfers from libqpid-proton, and writes when enough bytes have gathered. */
void engine_send(struct engine *e);
/* False: the connection has sent its share for this turn. */
bool engine_turn_lasts(const struct engine *e);
/* False: the stream accepts no more, or the connection is closing. */
bool engine_can_send(const struct engine *e);
/* A map of the engine as a value, valid until the next call; null if there is none. */
struct amqp_value engine_map(pn_data_t *data);

/* charges.c */
void charges_count_objects(struct engine *e); /* after a frame has passed the gate */
/* False: there is no room for the session or link that was just counted. */
bool charges_object_fits(const struct engine *e);
/* False: the client has left too many refused links attached. */
bool charges_refusals_fit(const struct engine *e);
bool charges_admit_transfer(void *engine, const struct gate_transfer *transfer); /* for gate.admits */
void charges_review(struct engine *e);                                           /* at the end of each turn */
void charges_end(struct engine *e);

/* describe.c */
void engine_keep_properties(struct connection *c, const struct amqp_value *map);
void engine_describe(const struct connection *c, Mr__Connection *out, struct roster_page *page);

/* nodes.c. The reply fires when the exchange is found, or the node is created. */
void node_find_exchange(struct reply *r, const struct terminus *exchange);
void node_create(struct reply *r, pn_link_t *link, struct terminus *out);
/* Creates the queue of an address that declares, unless it exists. */
void node_declare(struct reply *r, pn_terminus_t *asked, const struct terminus *queue);
/* Creates a queue that ends with the link, and binds it to the exchange in *address. If the reply has no error,
 * *address is then that queue. It must stay valid while the reply has an owner. */
void node_subscribe(struct reply *r, pn_link_t *link, struct terminus *address);
void node_set_address(pn_terminus_t *dynamic, const char *queue);
struct owned *owned_find(const struct engine *e, const struct terminus *node); /* NULL: not its own */
void owned_release(struct engine *e, const pn_link_t *link); /* delete those of a link; NULL: all */
void owned_end(struct owned *o);                             /* delete one that is in no list */

/* management.c: start the request in e->incoming. MR_EBUSY: not before the previous one is done. */
int management_request(struct engine *e, pn_link_t *link, mr_error *error);

/* sasl.c */
void sasl_open(struct engine *e);

/* publisher.c: links on which the client sends */
void publisher_open(struct engine *e, pn_link_t *link);
void publisher_read(struct publisher *p); /* messages have arrived */
void publisher_wake(struct publisher *p); /* visit it in the next turn */
void publisher_turn(struct publisher *p); /* outcomes and credit */
void publisher_close(struct publisher *p);

/* consumer_open.c and consumer.c: links on which the client receives */
void consumer_open(struct engine *e, pn_link_t *link);
void consumer_settle(struct consumer *k, pn_delivery_t *d); /* the client has sent an outcome */
void consumer_wake(struct consumer *k);                     /* visit it in the next turn */
void consumer_turn(struct consumer *k);                     /* messages and credit */
void consumer_wait(struct consumer *k);                     /* after writing, which may have made room */
bool consumer_can_send(const struct consumer *k);
/* True: a frame waits until the client opens its session's window. */
bool consumer_awaits_window(const struct consumer *k);
/* Returns the memory of the large message that is being sent, or 0. */
size_t consumer_unsent_bytes(const struct consumer *k);
/* clean: the client has detached; otherwise the connection was lost. */
void consumer_close(struct consumer *k, bool clean);

#endif
