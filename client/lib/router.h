// SPDX-License-Identifier: Apache-2.0
/* Shared by router.c and router_table.c. The caller holds the client's lock. */
#ifndef MAILROOM_CLIENT_LIB_ROUTER_H
#define MAILROOM_CLIENT_LIB_ROUTER_H

#include "base/exchange_news.h"
#include "client/lib/publish.h"

struct router {
    struct exchanges table;
    struct routes routes;
    int64_t delay;      /* of the delayed ones among these routes, by the message's header */
    usec_t valid_until; /* the table is for messages that were accepted before */
    enum { ROUTER_NEW, ROUTER_WATCHING, ROUTER_POLLS } state; /* in this session */
    usec_t polled_at;                                         /* 0: no request is in progress */
    usec_t asked_at;                                          /* for a lease; 0: it has the answer */
    usec_t renew_at;                                          /* 0: do not renew it */
    usec_t used_at;                                           /* the last renewal that followed a message */
    bool used;                                                /* since the last renewal */
    unsigned checking;                                        /* threads in router_check_exchange */
    bool routed;                                              /* since the last edits */
    bool partial;                                             /* the table has only what is needed */
    struct needed *needed, *unasked;                          /* the latter: the first without a question */
    uint64_t question, answered;
    uint64_t number;      /* of the last Routes */
    struct encoder edits; /* of frames that the next one continues */
    struct held *held;
    uint64_t passes; /* over `held` */
    usec_t next_pass;
};

struct router *router_of(mr_client *c);

/* True: a message that was accepted at that time (0: now) cannot be routed yet. exchange NULL: none. */
bool router_lacks(const mr_client *c, const char *exchange, usec_t since);
/* True: the exchange was not needed before. Without room, the client starts over with this one. */
bool router_need(struct router *r, const char *exchange);
bool router_has_room(const struct router *r);
void router_ask(mr_client *c); /* for what is needed, and for a lease */
void router_renew(mr_client *c, usec_t now);

#endif
