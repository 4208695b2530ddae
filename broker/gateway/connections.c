// SPDX-License-Identifier: Apache-2.0
/* The sessions, for `connection list` and `connection close`. A session's id has twice its number. */
#include "gateway/gateway_private.h"
#include "peering/roster.h"

static uint64_t first_id(const struct gateway *g) {
    return g->options.index * ROSTER_SEAT_IDS;
}

static void list_sessions(void *ctx, struct roster_page *page) {
    const struct gateway *g = ctx;
    for (struct session *s = g->sessions; s; s = s->hh.next) {
        if (!s->greeted || !link_is_open(s->link))
            continue;
        const struct map_mailbox *target = map_find_id(&g->map, s->last_target);
        roster_add(page, NEW(connection, .id = first_id(g) + 2 * s->number, .protocol = (char *)"native",
                             .address = (char *)link_peer(s->link), .name = s->name, .user = s->user,
                             .since = loop_wall(g->loop) - (loop_now(g->loop) - s->opened),
                             .consumers = HASH_CNT(hh_handle, s->consumers), .internal = s->internal,
                             .of_node = s->user[0] && !s->rights.of_cluster,
                             .tls = link_identity(s->link) != NULL, .counted_at = loop_wall(g->loop),
                             .published = s->published, .published_bytes = s->published_bytes,
                             .delivered = s->delivered, .target = (char *)(target ? target->name : "")));
    }
}

static bool close_session(void *ctx, const Mr__ConnectionClose *m) {
    struct session *s = sessions_find(ctx, (m->id - first_id(ctx)) / 2);
    if (!s || !link_is_open(s->link) || m->owner[0])
        return false;
    for (struct consumer *c = s->consumers; c; c = c->hh_handle.next)
        c->planned = true;
    session_end(s, ERR_CLOSED, ROSTER_CLOSED);
    return true;
}

void on_connections_request(void *ctx, struct link *link, const void *header, struct body *body) {
    roster_answer(&(struct roster){list_sessions, close_session}, ctx, link, header);
}
