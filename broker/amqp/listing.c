// SPDX-License-Identifier: Apache-2.0
/* The link on which the node's controller lists, counts and closes connections (peering/roster.h). It is
 * dialled with the first connection, so that an unused process starts none of nng's threads. */
#include <stdio.h>
#include <string.h>

#include "amqp/server.h"
#include "base/minmax.h"
#include "base/utf8.h"
#include "base/xalloc.h"
#include "front/access.h"
#include "peering/roster.h"
#include "wire/dialer.h"
#include "wire/hello.h"

#define RATE_USEC (5 * USEC_S)

enum { REASON_BYTES = 236 };     /* with its prefix, a reason fits into connection.close */
enum { TABLE_BYTES_MAX = 4096 }; /* that are kept of a client's properties, or of a consumer's arguments */

ProtobufCBinaryData listing_table(const amqp_table_t *table) {
    struct encoder all = {0};
    for (int i = 0; i < table->num_entries; i++) {
        struct encoder one = {0};
        if (arguments_from_table(&(amqp_table_t){1, &table->entries[i]}, &one) &&
            all.size + one.size <= TABLE_BYTES_MAX)
            encode_raw(&all, one.data, one.size);
        encoder_free(&one);
    }
    arguments_sort(&all);
    ProtobufCBinaryData kept = {all.size, all.size ? memcpy(xmalloc(all.size), all.data, all.size) : NULL};
    encoder_free(&all);
    return kept;
}

void listing_keep_properties(struct connection *c, const amqp_table_t *table) {
    free(c->properties.data);
    c->properties = listing_table(table);
}

void listing_count_publish(struct connection *c, struct destination to, size_t bytes) {
    const char *target = to.exchange ? to.exchange : to.name;
    size_t size = strnlen(target, sizeof c->target - 1);
    memcpy(c->target, target, size);
    c->target[size] = 0;
    c->target_is_exchange = to.exchange != NULL;
    c->published++;
    c->published_bytes += bytes;
}

static bool is_asked_for(const struct connection *c, const Mr__ConnectionsGet *m) {
    bool is_open = c->slot.held > 0;
    return c->client && (is_open || !m->detail) && (!m->user[0] || strcmp(m->user, c->user) == 0) &&
           (!m->vhost[0] || strcmp(m->vhost, c->vhost[0] ? c->vhost : "/") == 0);
}

/* Lists take the samples, so an unwatched connection costs nothing. A rate covers at least RATE_USEC. */
static void add_traffic(struct connection *c, Mr__Connection *m) {
    struct traffic now = {loop_now(c->server->loop), c->stream.received_bytes, c->stream.sent_bytes};
    if (now.at - c->newer.at >= RATE_USEC) {
        c->older = c->newer;
        c->newer = now;
    }
    usec_t span = now.at - c->older.at;
    double seconds = (double)MAX(span, RATE_USEC) / USEC_S;
    m->received_bytes = now.received;
    m->sent_bytes = now.sent;
    m->received_per_s = (double)(now.received - c->older.received) / seconds;
    m->sent_per_s = (double)(now.sent - c->older.sent) / seconds;
}

static void list_connections(void *ctx, struct roster_page *page) {
    const struct server *s = ctx;
    const Mr__ConnectionsGet *asked = roster_asked(page);
    for (struct connection *c = s->connections; c; c = c->next) {
        if (!roster_wants(page, c->id) || !is_asked_for(c, asked))
            continue;
        Mr__Connection *m =
            NEW(connection, .id = c->id,
                .protocol = (char *)(c->protocol == &protocol_091 ? "amqp-0-9-1" : "amqp-1.0"),
                .address = c->stream.peer, .name = c->name, .user = c->user, .since = c->since,
                .consumers = c->consumers, .tls = c->stream.tls != NULL,
                .of_node = access_of(c->client).of_node, .vhost = c->vhost[0] ? c->vhost : (char *)"/",
                .blocked = (char *)c->blocked, .counted_at = loop_wall(s->loop), .published = c->published,
                .published_bytes = c->published_bytes, .delivered = c->delivered, .target = c->target,
                .target_is_exchange = c->target_is_exchange);
        if (asked->detail == MR__CONNECTION_DETAIL__PROPERTIES)
            m->properties = c->properties;
        m = roster_add(page, m);
        if (!m || !asked->detail)
            continue;
        m->local_address = c->stream.local;
        if (asked->detail == MR__CONNECTION_DETAIL__PROPERTIES)
            add_traffic(c, m);
        c->protocol->describe(c, m, page);
    }
}

static bool belongs_to(const struct connection *c, const char *user) {
    return c->client && !access_of(c->client).of_node && strcmp(c->user, user) == 0;
}

static bool close_connection(void *ctx, const Mr__ConnectionClose *m) {
    const struct server *s = ctx;
    char reason[REASON_BYTES];
    utf8_copy(reason, sizeof reason, m->reason[0] ? m->reason : ROSTER_CLOSED);
    for (struct connection *c = s->connections; c; c = c->next)
        if (c->id == m->id && (!m->owner[0] || belongs_to(c, m->owner))) {
            c->planned = true;
            connection_shut(c, reason);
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
        connection_limits_connect(&s->connection_limits, link);
    }
    connection_limits_receive(&s->connection_limits, link, frame);
    if (request)
        roster_answer(&(struct roster){list_connections, close_connection}, s, link, request);
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    connection_limits_connect(&((struct server *)ctx)->connection_limits, NULL);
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
    connection_limits_connect(&s->connection_limits, NULL);
    snprintf(s->controller_url, sizeof s->controller_url, "ipc://%s", peer->path);
    listing_dial(s);
}
