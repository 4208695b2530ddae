// SPDX-License-Identifier: Apache-2.0
/*
 * `connection list` and `connection close`. The controller of the node relays such a request to the process
 * that has the connections, the gateway or amqp, which answers it with this file.
 */
#ifndef MAILROOM_PEERING_ROSTER_H
#define MAILROOM_PEERING_ROSTER_H

#include "wire/frames.h"

#define ROSTER_CLOSED "closed by an administrator"
/* Native connections have even ids, those of AMQP odd ones. They begin at this times the seat of their
 * process. The seat of a gateway is its index. */
#define ROSTER_SEAT_IDS UINT64_C(1000000000000)

struct roster_page;

struct roster {
    /* Calls roster_add for each connection, by rising id. */
    void (*list)(void *ctx, struct roster_page *page);
    /* False: not found. */
    bool (*close)(void *ctx, const Mr__ConnectionClose *m);
};

const Mr__ConnectionsGet *roster_asked(const struct roster_page *page);
bool roster_wants(const struct roster_page *page, uint64_t id);
/* Returns the page's copy; NULL: it is not on this page. All texts must stay valid until roster_answer
 * returns. */
Mr__Connection *roster_add(struct roster_page *page, const Mr__Connection *connection);

/* The parts of the last added connection are either its channels or its consumers. Add the wanted ones by
 * rising place. A part keeps its place, so a list has it once, however others come and go between pages. */
bool roster_wants_part(const struct roster_page *page, uint64_t place);
void roster_add_channel(struct roster_page *page, uint64_t place, const Mr__ConnectionChannel *channel);
/* The page keeps its own copy of the queue's name. */
void roster_add_consumer(struct roster_page *page, uint64_t place, const Mr__ConnectionConsumer *consumer);

void roster_answer(const struct roster *roster, void *ctx, struct link *link, const Mr__Request *m);

#endif
