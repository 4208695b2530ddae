// SPDX-License-Identifier: Apache-2.0
/*
 * The memory of connections. Each has an account for each use, below those of its virtual host
 * (front/hosts.h). ../README.md has the rules.
 */
#ifndef MAILROOM_AMQP_MEMORY_H
#define MAILROOM_AMQP_MEMORY_H

#include "base/err.h"
#include "client/lib/proxy/proxy.h"
#include "front/hosts.h"
#include "wire/loop.h"

#define MEMORY_ASSURED_BYTES  (128 * KIB)     /* one frame: a connection needs no room for so much */
#define MEMORY_CONSUMER_BYTES (2 * KIB)       /* the library's part of a consumer */
#define MEMORY_LOOK_USEC      (250 * USEC_MS) /* a connection without room asks again */

struct connection;
struct server;

/* A host's right to finish one message without room: intake.c */
struct overdraft {
    struct connection *line;   /* waiting for the right, oldest first */
    struct connection *holder; /* it is receiving the message; NULL: none is */
    bool completed;            /* one of the holder's messages has stopped arriving */
    struct transit *message;   /* afterwards; NULL: none */
    usec_t granted_at;         /* to the last holder */
};

/* How freely a host's consumers get messages: supply.c */
struct supply_terms {
    bool tight;
    /* How often limits.message is halved for the largest message that a connection gets. */
    unsigned halvings, halvings_if_silent;
};

/* The silent connections for which looser terms do not apply yet. Each has a ticket. */
struct supply_line {
    uint64_t issued, called; /* the last ticket; the last one that is out of the line */
    uint64_t stride;         /* tickets that the last timer has called; 0 after stricter terms */
    unsigned halvings;       /* for those in the line */
};

/* A virtual host's connections in this process: the context of its struct host. */
struct tenant {
    struct server *server;
    struct host *host;
    struct connection *connections; /* the open ones */
    size_t connections_count, consumers_count;
    struct overdraft overdraft;
    struct supply_terms supply;
    struct supply_line line;
    size_t stuck_bytes;             /* the sum of its connections' supply.stuck_bytes */
    size_t stuck_fetched_bytes;     /* the same for the connections that fetch */
    struct loop_timer supply_timer; /* runs while the supply is tight, or there is a line */
    usec_t short_at;                /* when the lack of room last stopped a client; 0: it has recovered */
};

/* The deliveries that wait for one connection. */
struct supply {
    struct consumer_watch *watches; /* of its consumers */
    bool withheld;                  /* its consumers get nothing until the client has caught up */
    bool silent;                    /* the client has sent nothing since its last large message was written */
    bool fetches;                   /* the client has asked for messages with basic.get or a drain */
    bool awaits_fetch;              /* see connection_may_fetch */
    bool has_large;                 /* a large message was begun since nothing waited */
    bool writes_large;              /* the same, since the output was empty */
    size_t output_bytes;            /* as charged */
    size_t stuck_bytes;             /* of large messages that wait until the client reads */
    uint64_t ticket;                /* see supply_line */
    uint64_t received_bytes;        /* of the stream, when the last large message was written */
};

/* memory.c */
/* Measures the node if that is due. */
void memory_look(struct server *s);
/* Measures the room for password hashes, now and for as long as logins are being checked. */
void memory_look_for_logins(struct server *s);
void memory_open(struct connection *c);
void memory_review(struct connection *c); /* after each turn */
/* Moves the connection's accounts to its virtual host. */
void memory_enter(struct connection *c, const char *prefix);
/* The connection has ended. Its accounts last until memory_free, because its messages outlive it. */
void memory_leave(struct connection *c);
void memory_free(struct connection *c);
/* The buffer with the connection's next frame is part of the allowed overshoot, and takes nobody's room. */
void connection_count_input(struct connection *c, size_t bytes);
/* Do the bytes fit into the part that the host gets for this use while the node is within its limit? */
bool connection_has_reserve(const struct connection *c, enum use use, size_t bytes);
bool connection_has_room(const struct connection *c, enum use use, size_t bytes);

/* shortages.c */
/* Updates the list of the hosts that have been short, and still hold much. */
void shortages_show(struct server *s);
/* Tells the operator that the lack of room has stopped a client of the host. */
void tenant_report_short(struct tenant *t);
/* The same, and returns the text for a client that cannot have `what`, such as "another link". */
const char *connection_refusal_for_memory(struct connection *c, const char *what,
                                          char text[ERR_DETAIL_BYTES]);

/* backstop.c */
struct footprint;
/* The bytes that the hosts now hold within the overshoot that the manual allows. */
size_t backstop_overshoot(const struct server *s);
void backstop_check(struct server *s, const struct footprint *node);

/* intake.c */
/* Ask before each frame of a message. bytes: the further memory that the frame needs. False: leave the frame
 * for a later turn. */
bool connection_may_receive(struct connection *c, size_t bytes);
/* Has the host any memory left for held messages? */
bool intake_can_hold(const struct connection *c);
/* True: the client has gone, and the messages in its socket are read although they will be held. */
bool intake_takes_the_rest(const struct connection *c);
/* True: the connection waits for its host's overdraft, which does not move. */
bool intake_is_stuck(const struct connection *c);
void intake_published(struct transit *t);
void intake_decided(const struct transit *t);
/* After each turn of the connection, and at its end. */
void intake_review(struct connection *c);

/* supply.c */
/* Call it at the end of each turn. output_bytes: the memory of the protocol's unwritten frames and messages.
 * `full`: the client takes no more. `behind`: messages wait for their turn to be written. */
void connection_review_supply(struct connection *c, size_t output_bytes, bool full, bool behind);
/* The protocol begins to write a message with a payload of this size. */
void connection_delivers(struct connection *c, size_t size);
/* Has this use room for another delivery to a consumer that holds so many? */
bool connection_may_deliver(struct connection *c, enum use use, size_t unacked);
/* False: consumers get only the credit that their client has given, and little output is prepared. */
bool connection_fetches_ahead(const struct connection *c);
/* False: a fetch has to wait, because it could bring a large message. */
bool connection_may_fetch(struct connection *c);
/* For each of the connection's consumers. */
struct proxy_supply supply_limits(const struct connection *c);
/* The host's deliveries have grown. */
void supply_check(struct tenant *t);
void supply_end(struct connection *c);

#endif
