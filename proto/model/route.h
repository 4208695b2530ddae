// SPDX-License-Identifier: Apache-2.0
/* Routes a message through exchanges to mailboxes, for the client library and for dead letters. Pure. */
#ifndef MAILROOM_MODEL_ROUTE_H
#define MAILROOM_MODEL_ROUTE_H

#include "model/exchanges.h"
#include "model/queue_names.h"

/* These headers record how a message was routed. */
#define ROUTE_KEY_HEADER      "subject"
#define ROUTE_EXCHANGE_HEADER "mailroom-exchange"
/* Headers with this prefix describe the last death of a dead letter. */
#define DEAD_PREFIX    "mailroom-dead-"
#define DEAD_ID_HEADER DEAD_PREFIX "id"

/* For the further keys of one message. The size of the table bounds the work for its first key. */
enum { ROUTE_STEPS_MAX = 3000000 };

struct route_message {
    const char *key;
    const char *const *more_keys;
    size_t more_keys_count;
    const struct route_header *headers;
    size_t headers_count;
    const struct encoder
        *unbound; /* NULL, or mailboxes whose bindings do not count: NUL, then each with a NUL */
    /* Slower. Otherwise any binding that names a header of a death sets routes.by_history. */
    bool exact_history;
};

struct route_target {
    const char *mailbox; /* valid until the table changes or the routes are used again */
    bool foreign;        /* see struct binding */
    bool delayed;        /* every way to it leads through a delayed exchange */
};

/* Initially zeroed; use it again for the next message. */
struct routes {
    struct route_target *items; /* by name, each once */
    size_t count, capacity;
    char (*addresses)[ROUTE_ADDRESS_BYTES]; /* the targets of a default exchange */
    size_t addresses_capacity;
    bool unbound;            /* for a dead letter: nothing matched, not even a target that would be a cycle */
    size_t steps;            /* the work of finding them; a step is about one look at a binding or word */
    bool by_key, by_headers; /* these parts of the message have had a say */
    bool by_history;         /* so has a header that a death sets: see death_header_is_history */
    bool spares_alternate;   /* a binding has matched in an exchange that has an alternate */
    bool too_costly;         /* the message has further keys, and some were not tried: see ROUTE_STEPS_MAX */
};

void routes_free(struct routes *r);
bool routes_have(const struct routes *r, const char *mailbox);
/* The targets of a default exchange may be queue addresses, and may not exist. message NULL: every mailbox
 * that some message could reach by bindings. False: there is no such exchange. */
bool route_targets(const struct exchanges *x, const char *exchange, const struct route_message *message,
                   struct routes *out);
/* True: route_targets without a message would find the mailbox. It searches backwards from the mailbox. */
bool route_reaches(const struct exchanges *x, const char *exchange, const char *mailbox);

#endif
