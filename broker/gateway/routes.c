// SPDX-License-Identifier: Apache-2.0
/*
 * The table of exchanges. It comes with the map, and goes on to the sessions that route, one frame at a time.
 * Each routes only while it has a lease, which is at most this node's (controller/core/leases.c). The
 * controller confirms a change when each of them has it, or its lease has ended.
 *
 * Libraries of release 0.2 know no lease, but forget their table with their session. So the gateway ends that
 * session when the lease would end.
 *
 * A user with limited rights gets its own copy. It has every binding, because routing needs them all, but it
 * names only the mailboxes that the user can reach.
 */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "gateway/gateway_private.h"

#define HIDDEN_MAILBOX "-"

/* ---- what a user gets ---- */

static bool open_further(const struct exchanges *x, const char *name, struct exchanges *open) {
    const struct exchange *e = exchanges_find(x, name);
    return e && !exchanges_find(open, name) && exchanges_put(open, e);
}

/* Collects the exchanges that the user may publish to, and those that they lead to. */
static void open_exchanges(const struct session *s, const struct exchanges *x, struct exchanges *open) {
    EXCHANGES_EACH(x, e) {
        if (!rights_lack(s, RIGHT_PUBLISH, e->name, NULL))
            exchanges_put(open, e);
    }
    for (bool again = true; again;) {
        again = false;
        EXCHANGES_EACH(open, e) {
            again |= open_further(x, e->alternate, open);
            BINDINGS_EACH(exchanges_find(x, e->name), b) {
                again |= b->to_exchange && open_further(x, b->mailbox, open);
            }
        }
    }
}

static void encode_for_user(const struct session *s, struct encoder *out) {
    const struct exchanges *x = &s->gateway->exchanges;
    struct exchanges copy = {.version = x->version}, open = {0};
    open_exchanges(s, x, &open);
    EXCHANGES_EACH(x, original) {
        struct exchange *e = exchanges_put(&copy, original);
        bool is_open = exchanges_find(&open, e->name);
        e->foreign = rights_lack(s, RIGHT_PUBLISH, e->name, NULL);
        BINDINGS_EACH(original, each) {
            struct binding b = *each;
            b.foreign = !b.to_exchange && rights_lack(s, RIGHT_PUBLISH, b.mailbox, NULL);
            if (b.foreign && !is_open)
                b.mailbox = HIDDEN_MAILBOX;
            exchanges_put_binding(&copy, e, &b);
        }
    }
    exchanges_encode_at(&copy, LEVEL_JOBS, out);
    exchanges_free(&copy);
    exchanges_free(&open);
}

/* Clients of release 0.1 route by the list, so they get all bindings of an exchange that they can use. */
static bool sees_whole(const struct session *s, const struct exchange *e) {
    bool whole = !rights_lack(s, RIGHTS_ALL, e->name, NULL);
    if (whole || link_level(s->link) >= LEVEL_JOBS)
        return whole;
    BINDINGS_EACH(e, b) {
        if (!rights_lack(s, RIGHT_PUBLISH, b->mailbox, NULL))
            return true;
    }
    return false;
}

/* A name that was generated for another user is left out, unless the client routes by the list. */
static bool sees_binding(const struct session *s, const struct binding *b, bool whole) {
    bool routes = link_level(s->link) < LEVEL_JOBS || s->gateway->map.level < LEVEL_JOBS;
    if (whole && (routes || b->to_exchange || !route_name_is_foreign(b->mailbox, s->user)))
        return true;
    return !rights_lack(s, RIGHTS_ALL, b->mailbox, NULL);
}

void routes_filter(const struct session *s, Mr__Response *m, struct encoder *out) {
    struct exchanges all = {0};
    if (m->what_case != MR__RESPONSE__WHAT_EXCHANGES || !m->exchanges.len)
        return;
    if (s->routes && !s->routes_sent && s->gateway->map.level >= LEVEL_JOBS) {
        m->code = ERR_UNAVAILABLE; /* it may still poll, and must not route by a filtered list */
        m->text = (char *)TEXT_CATCHING_UP;
    }
    struct decoder d = decoder_of(m->exchanges.data, m->exchanges.len);
    exchanges_decode(&d, &all);
    struct exchanges seen = {.version = all.version};
    EXCHANGES_EACH(&all, e) {
        /* the amqp process of release 0.1 routes for all users by the list of any one */
        bool whole = s->gateway->map.level < LEVEL_JOBS || sees_whole(s, e);
        if (whole)
            exchanges_put(&seen, e);
        BINDINGS_EACH(e, b) {
            if (sees_binding(s, b, whole))
                exchanges_put_binding(&seen, exchanges_put(&seen, e), b);
        }
    }
    exchanges_encode_at(&seen, link_level(s->link), out);
    m->exchanges = (ProtobufCBinaryData){out->size, out->data};
    exchanges_free(&seen);
    exchanges_free(&all);
}

/* ---- pushing ---- */

usec_t routes_lease(const struct gateway *g) {
    if (g->map.superseded)
        return 0;
    if (g->map.level >= LEVEL_SAFETY)
        return g->lease_until;
    return loop_now(g->loop) + config_routes_lease(g->config); /* earlier releases give none */
}

/* Sends the table if the session lacks it, and a lease if it wants one. `whole` keeps the encoded table for
 * the next session. */
static void push(struct session *s, struct encoder *whole) {
    struct gateway *g = s->gateway;
    struct encoder own = {0}, *table = s->rights.all ? whole : &own;
    Mr__Routes m = MR__ROUTES__INIT;
    usec_t left = routes_lease(g) - loop_now(g->loop);
    bool lacks = s->routes_sent != g->routes;
    if (!s->routes || !g->routes_current || (!s->knows_leases && !s->routes_sent && left <= 0) ||
        (lacks && s->routes_seen < s->routes_sent))
        return;
    if (lacks && !s->rights.all)
        encode_for_user(s, &own);
    else if (lacks && !whole->size)
        exchanges_encode_at(&g->exchanges, LEVEL_JOBS, whole);
    if (lacks)
        m.table = (ProtobufCBinaryData){table->size, table->data};
    if (s->wants_lease && left > 0) {
        s->wants_lease = false;
        s->routes_until = routes_lease(g);
        m.lease_us = left;
    }
    m.number = s->routes_sent = g->routes;
    if (lacks || m.lease_us)
        frame_send_routes(s->link, &m, NULL, 0);
    encoder_free(&own);
}

static void end_older(struct session *s) {
    if (s->routes_sent && !s->knows_leases && s->gateway->map.level >= LEVEL_SAFETY && link_is_open(s->link))
        session_end(s, ERR_UNAVAILABLE, "the table of exchanges may be outdated");
}

void on_lease_end(struct loop_timer *timer) {
    struct gateway *g = (struct gateway *)((char *)timer - offsetof(struct gateway, lease_timer));
    for (struct session *s = g->sessions; s; s = s->hh.next)
        end_older(s);
}

/* True: there was no lease, so sessions may wait for this one. */
static bool renew(struct gateway *g, usec_t until) {
    bool had_none = g->lease_until <= loop_now(g->loop);
    if (until > g->lease_until && !g->map.receiving)
        g->lease_until = until;
    /* when leases begin with an upgrade, the first one is on its way */
    if (g->lease_until)
        loop_timer_start(g->loop, &g->lease_timer, g->lease_until);
    else if (g->map.level >= LEVEL_SAFETY && !loop_timer_started(&g->lease_timer))
        loop_timer_start(g->loop, &g->lease_timer, loop_now(g->loop) + config_routes_lease(g->config));
    return had_none && g->lease_until > loop_now(g->loop);
}

/* A message without a route is confirmed too, so no client of a second cluster may keep its table. */
void routes_supersede(struct gateway *g, bool superseded) {
    bool begins = superseded && !g->map.superseded;
    g->map.superseded = superseded;
    for (struct session *s = begins ? g->sessions : NULL; s; s = s->hh.next)
        if (s->routes_sent && link_is_open(s->link))
            session_end(s, ERR_UNAVAILABLE, TEXT_SUPERSEDED);
}

void routes_follow_map(struct gateway *g, const Mr__Map *m) {
    struct decoder d = decoder_of(m->exchanges.data, m->exchanges.len);
    struct exchanges table = {0};
    struct encoder whole = {0};
    bool first = !g->routes_current && g->map.confirmed && g->map.level >= LEVEL_JOBS;
    if (d.size && exchanges_decode(&d, &table)) {
        exchanges_free(&g->exchanges);
        g->exchanges = table;
    } else if (d.size) {
        log_error("cluster map: the table of exchanges is malformed, the previous one stays in use");
    }
    bool changed = first || d.size || m->users.len, resumed = renew(g, m->lease_until);
    g->routes_current |= first;
    g->routes += changed;
    for (struct session *s = changed || resumed ? g->sessions : NULL; s; s = s->hh.next)
        push(s, &whole);
    encoder_free(&whole);
}

static bool all_have(struct gateway *g, const struct confirmation *change) {
    usec_t now = loop_now(g->loop);
    for (struct session *s = g->sessions; s; s = s->hh.next) {
        if (!s->routes_sent || s->routes_seen >= change->routes || !link_is_open(s->link))
            continue;
        if (now < change->deadline && (now < s->routes_until || !s->knows_leases))
            return false;
        end_older(s);
    }
    return true;
}

void routes_confirm(struct gateway *g, uint64_t confirm) {
    if (confirm)
        *(g->oldest_change.confirm ? &g->newest_change : &g->oldest_change) =
            (struct confirmation){confirm, g->routes, routes_lease(g)};
    while (g->oldest_change.confirm && all_have(g, &g->oldest_change)) {
        SEND(g->controller_link, applied, .confirm = g->oldest_change.confirm);
        g->oldest_change = g->newest_change;
        g->newest_change.confirm = 0;
    }
}

void on_routes_seen(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__RoutesSeen *m = header;
    struct encoder whole = {0};
    if (!s->routes && s->gateway->map.level < LEVEL_JOBS)
        SEND(link, routes, .number = 0); /* the client has to poll until the cluster is upgraded */
    s->routes = true;
    s->wants_lease |= m->wants_lease;
    s->knows_leases |= m->wants_lease;
    bool answers = m->number == s->routes_sent && s->routes_seen != m->number;
    if (answers)
        s->routes_seen = m->number;
    push(s, &whole);
    encoder_free(&whole);
    if (answers)
        routes_confirm(s->gateway, 0);
}
