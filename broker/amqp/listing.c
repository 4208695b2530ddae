// SPDX-License-Identifier: Apache-2.0
/* The link on which the node's controller lists, counts and closes connections (peering/roster.h). It is
 * dialled with the first connection, so that an unused process starts none of nng's threads. */
#include <stdio.h>
#include <string.h>

#include "amqp/server.h"
#include "front/access.h"
#include "peering/roster.h"
#include "wire/dialer.h"
#include "wire/hello.h"

static void list_connections(void *ctx, struct roster_page *page) {
    const struct server *s = ctx;
    for (struct connection *c = s->connections; c; c = c->next)
        if (c->client)
            roster_add(page,
                       NEW(connection, .id = c->id,
                           .protocol = (char *)(c->protocol == &protocol_091 ? "amqp-0-9-1" : "amqp-1.0"),
                           .address = c->stream.peer, .name = c->name, .user = c->user, .since = c->since,
                           .consumers = c->consumers, .tls = c->stream.tls != NULL,
                           .of_node = access_of(c->client).of_node,
                           .vhost = c->vhost[0] ? c->vhost : (char *)"/", .blocked = (char *)c->blocked));
}

static bool close_connection(void *ctx, uint64_t id) {
    const struct server *s = ctx;
    for (struct connection *c = s->connections; c; c = c->next)
        if (c->id == id) {
            c->planned = true;
            connection_shut(c, ROSTER_CLOSED);
            return true;
        }
    return false;
}

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    const struct server *s = ctx;
    struct hello ours = hello_ours();
    hello_send(link, &ours,
               NEW(hello, .identity = NEW(identity, .cluster = (char *)s->config->cluster,
                                          .node = (char *)s->config->node, .role = (char *)"amqp",
                                          .instance = child_seat(s->child))));
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct server *s = ctx;
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    const Mr__Welcome *welcome = frame_read_welcome(link, frame);
    const Mr__Request *request = frame_read_request(link, frame);
    if (welcome && hello_welcomed(link, &ours, welcome, &agreed) == ERR_OK) {
        dialer_settled(s->controller);
        places_connect(&s->places, link);
    }
    places_receive(&s->places, link, frame);
    if (request)
        roster_answer(&(struct roster){list_connections, close_connection}, s, link, request);
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    places_connect(&((struct server *)ctx)->places, NULL);
}

void listing_dial(struct server *s) {
    static const struct dialer_handlers handlers = {.up = on_up, .frame = on_frame, .down = on_down};
    struct dialer_options options = {
        .handlers = &handlers,
        .ctx = s,
        .link = {.frame_bytes = FRAME_BYTES_DEFAULT, .header_bytes = FRAME_HEADER_BYTES_MAX}};
    struct err_detail ignored; /* the next connection tries again */
    if (!s->controller && s->connections && s->controller_url[0])
        s->controller = dialer_new(s->loop, s->controller_url, &options, &ignored);
}

void listing_peer_up(struct server *s, const struct child_peer *peer) {
    if (strcmp(peer->role, "controller") != 0)
        return;
    if (s->controller)
        dialer_free(s->controller);
    s->controller = NULL;
    places_connect(&s->places, NULL);
    snprintf(s->controller_url, sizeof s->controller_url, "ipc://%s", peer->path);
    listing_dial(s);
}
