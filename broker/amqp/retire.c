// SPDX-License-Identifier: Apache-2.0
/*
 * The life of this process after a successor has the port. It serves its connections until upgrade_grace has
 * passed. Then it lets them leave one after the other, so that their clients do not all reconnect at once.
 * A connection that leaves gets no more deliveries, and is closed as soon as it holds nothing unsettled.
 *
 * Connections leave in the same way when the node's site has become the standby. Until then, the process
 * serves them through a gateway of the active site. A superseded site closes them at once.
 */
#include <stddef.h>

#include "amqp/server.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/minmax.h"

#define SPREAD_USEC   (60 * USEC_S)   /* from the first connection that leaves to the last */
#define GAP_USEC      (100 * USEC_MS) /* between two, at most */
#define PATIENCE_USEC (60 * USEC_S)   /* for one that always holds something */
#define LOOK_USEC     (100 * USEC_MS)

static void dismiss(struct connection *c) {
    const char *inactive = c->server->retirement.inactive;
    c->planned = true;
    connection_shut(c, inactive ? inactive : "the node was upgraded or reloaded: connect again");
}

void retire_connection(struct connection *c) {
    if (c->leaves_at && !c->closing && !c->planned && c->client && !c->holding.unstored &&
        !c->protocol->busy(c))
        dismiss(c);
}

/* Connections leave in the order of their list. */
static void let_leave(struct server *s, usec_t now) {
    struct retirement *r = &s->retirement;
    if (!r->gap) {
        usec_t even = SPREAD_USEC / (usec_t)s->connections_count;
        r->gap = MIN(even, GAP_USEC);
        r->next_at = now;
        log_event(LOG_INFO, r->inactive ? EVENT_SITE : EVENT_UPGRADE, s->config->node,
                  r->inactive ? "this site stands by: closing %zu AMQP connections"
                              : "upgrade_grace has passed: closing %zu connections of an old amqp process",
                  s->connections_count);
    }
    for (struct connection *c = s->connections, *next; c && (c->leaves_at || r->next_at <= now); c = next) {
        next = c->next;
        if (!c->leaves_at) {
            c->leaves_at = now;
            r->next_at += r->gap;
            connection_dirty(c);
        }
    }
}

/* False: no connection is leaving. */
static bool end_patience(struct server *s, usec_t now) {
    for (struct connection *c = s->connections, *next; c && c->leaves_at; c = next) {
        next = c->next;
        if (now - c->leaves_at >= PATIENCE_USEC)
            dismiss(c);
    }
    return s->connections && s->connections->leaves_at;
}

static void on_timer(struct loop_timer *timer) {
    struct server *s = (struct server *)((char *)timer - offsetof(struct server, retirement.timer));
    struct retirement *r = &s->retirement;
    usec_t now = loop_now(s->loop), left = s->config->upgrade_grace - (now - s->retirement.since);
    /* held messages outlive their connections */
    if (r->since && !s->connections && (!s->unstored || left < -(SPREAD_USEC + PATIENCE_USEC)))
        loop_stop(s->loop);
    bool begun = r->inactive || (r->since && (left <= 0 || r->gap));
    if (s->connections && begun)
        let_leave(s, now);
    begun |= end_patience(s, now);
    if (!r->since && !(begun && s->connections))
        return;
    usec_t pause = !s->connections || begun ? LOOK_USEC : MIN(left, SPREAD_USEC);
    loop_timer_start(s->loop, timer, now + pause);
}

void retire_check(struct server *s) {
    s->retirement.timer.fire = on_timer;
    if (s->retirement.since || s->retirement.inactive)
        loop_timer_start(s->loop, &s->retirement.timer, loop_now(s->loop));
}

/* A switch back lets the remaining connections stay, except those that get no deliveries any more. */
const char *retire_check_site(struct server *s) {
    struct retirement *r = &s->retirement;
    const void *controller = s->child ? child_counters_of(s->child, "controller", 0) : NULL;
    bool superseded = counters_read(controller, COUNTER_site_superseded);
    const char *inactive = superseded ? "this node's site is superseded: connect to the active site"
                           : counters_read(controller, COUNTER_site_standby)
                               ? "this node's site stands by: connect to the active site"
                               : NULL;
    if (!controller || inactive == r->inactive)
        return r->inactive;
    r->inactive = inactive;
    r->gap = 0;
    for (struct connection *c = s->connections, *next; c; c = next) {
        next = c->next;
        if (superseded && c->client)
            dismiss(c);
    }
    retire_check(s);
    return inactive;
}
