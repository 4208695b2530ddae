// SPDX-License-Identifier: Apache-2.0
/* The slots of a connection and its channels, for both protocols (peering/connection_limits.h). */
#include "amqp/server.h"
#include "front/access.h"

static void tell(struct connection *c, const Mr__CensusItem *reached) {
    char text[ERR_DETAIL_BYTES];
    if (reached)
        claim_refusal(reached, c->user, c->vhost, c->stream.peer, text);
    c->admitted(c, reached ? text : NULL);
    connection_dirty(c);
}

static void on_slot(struct claim *claim, const Mr__CensusItem *reached) {
    tell((struct connection *)((char *)claim - offsetof(struct connection, slot)), reached);
}

static void on_channel(struct claim *claim, const Mr__CensusItem *reached) {
    tell((struct connection *)((char *)claim - offsetof(struct connection, channels)), reached);
}

void admit_connection(struct connection *c, const char *prefix, connection_admitted admitted) {
    struct connection_limits *limits = &c->server->connection_limits;
    admission_end(c);
    memory_enter(c, prefix);
    claim_under(limits, &c->slot, COUNT_OF_VHOST, prefix);
    if (c->server->logins && !access_of(c->client).of_node) {
        claim_under(limits, &c->slot, COUNT_OF_USER, c->user);
        claim_under(limits, &c->channels, COUNT_OF_CHANNELS, c->user);
    }
    c->admitted = admitted;
    c->slot.decided = on_slot;
    claim_more(limits, &c->slot);
}

void admit_channel(struct connection *c, connection_admitted admitted) {
    c->admitted = admitted;
    c->channels.decided = on_channel;
    claim_more(&c->server->connection_limits, &c->channels);
}

bool admission_waits(const struct connection *c) {
    return c->slot.list || c->channels.list;
}

void admission_end(struct connection *c) {
    claim_end(&c->server->connection_limits, &c->slot);
    claim_end(&c->server->connection_limits, &c->channels);
}
