// SPDX-License-Identifier: Apache-2.0
/*
 * The life of this process after a successor has the port. It serves its connections until upgrade_grace has
 * passed. Then it lets them leave one after the other, so that their clients do not all reconnect at once.
 * A connection that leaves gets no more deliveries, and is closed as soon as it holds nothing unsettled.
 */
#include <stddef.h>

#include "amqp/server.h"
#include "base/log.h"

#define SPREAD_USEC   (60 * USEC_S)   /* from the first connection that leaves to the last */
#define GAP_USEC      (100 * USEC_MS) /* between two, at most */
#define PATIENCE_USEC (60 * USEC_S)   /* for one that always holds something */
#define LOOK_USEC     (100 * USEC_MS)

static void dismiss(struct connection *c) {
    c->planned = true;
    connection_shut(c, "the node was upgraded or reloaded: connect again");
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
        r->gap = even < GAP_USEC ? even : GAP_USEC;
        r->next_at = now;
        log_event(LOG_INFO, EVENT_UPGRADE, s->config->node,
                  "upgrade_grace has passed: closing %zu connections of an old amqp process",
                  s->connections_count);
    }
    for (struct connection *c = s->connections, *next; c && (c->leaves_at || r->next_at <= now); c = next) {
        next = c->next;
        if (!c->leaves_at) {
            c->leaves_at = now;
            r->next_at += r->gap;
            connection_dirty(c);
        } else if (now - c->leaves_at >= PATIENCE_USEC) {
            dismiss(c);
        }
    }
}

static void on_timer(struct loop_timer *timer) {
    struct server *s = (struct server *)((char *)timer - offsetof(struct server, retirement.timer));
    usec_t now = loop_now(s->loop), left = s->config->upgrade_grace - (now - s->retirement.since);
    /* held messages outlive their connections */
    if (!s->connections && (!s->unstored || left < -(SPREAD_USEC + PATIENCE_USEC)))
        loop_stop(s->loop);
    bool begun = left <= 0 || s->retirement.gap;
    if (s->connections && begun)
        let_leave(s, now);
    usec_t pause = !s->connections || begun ? LOOK_USEC : left < SPREAD_USEC ? left : SPREAD_USEC;
    loop_timer_start(s->loop, timer, now + pause);
}

void retire_check(struct server *s) {
    s->retirement.timer.fire = on_timer;
    if (s->retirement.since)
        loop_timer_start(s->loop, &s->retirement.timer, loop_now(s->loop));
}
