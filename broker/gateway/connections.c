// SPDX-License-Identifier: Apache-2.0
/* The sessions, for `connection list` and `connection close`. A session's id has twice its number. */
#include "gateway/consume/consume.h"
#include "gateway/handlers.h"
#include "gateway/publish/publish.h"
#include "gateway/session/session.h"
#include "peering/roster.h"

static uint64_t first_id(const struct gateway *g) {
    return g->index * ROSTER_SEAT_IDS;
}

static void list_sessions(void *ctx, struct roster_page *page) {
    const struct gateway *g = ctx;
    for (struct session *s = sessions_first(g); s; s = s->hh.next) {
        if (!s->greeted || !link_is_open(s->link))
            continue;
        Mr__Connection *c = NEW(connection, .id = first_id(g) + 2 * s->number, .protocol = (char *)"native",
                                .address = (char *)link_peer(s->link), .name = s->name, .user = s->user,
                                .since = loop_wall(g->loop) - (loop_now(g->loop) - s->opened),
                                .internal = s->internal, .of_node = s->user[0] && !s->rights.of_cluster,
                                .tls = link_identity(s->link) != NULL, .counted_at = loop_wall(g->loop));
        publish_describe(s, c);
        consume_describe(s, c);
        roster_add(page, c);
    }
}

static bool close_session(void *ctx, const Mr__ConnectionClose *m) {
    struct session *s = sessions_find(ctx, (m->id - first_id(ctx)) / 2);
    if (!s || !link_is_open(s->link) || m->owner[0])
        return false;
    consume_plan_end(s);
    session_end(s, ERR_CLOSED, ROSTER_CLOSED);
    return true;
}

void on_connections_request(void *ctx, struct link *link, const void *header, struct body *body) {
    roster_answer(&(struct roster){list_sessions, close_session}, ctx, link, header);
}
