// SPDX-License-Identifier: Apache-2.0
/*
 * Which connection has a turn, and for how long.
 *
 * A connection is LIGHT at first, and stops reading after a short slice. If it uses that up, it is HEAVY,
 * with longer slices, until it has had a short turn in which it was not held back. Each kind gets a share of
 * a turn of the loop, and the rest waits until the loop has served its timers and the client library. So a
 * flood slows down those who flood, whatever their messages cost.
 */
#include <utlist.h>

#include "amqp/server.h"
#include "base/counters.h"
#include "wire/turn_meter.h"

#define LIGHT_USEC (USEC_MS / 4)
#define HEAVY_USEC (1 * USEC_MS)
#define SHARE_USEC (4 * USEC_MS)

bool connection_yields(struct connection *c) {
    struct turns *t = &c->server->turns;
    c->yielded |= t->advanced && clock_now() >= t->slice_end;
    t->advanced = true;
    return c->yielded;
}

bool connection_skip(struct connection *c, mr_message *m) {
    mr_ack(m);
    mr_message_free(m);
    return !connection_yields(c);
}

/* The turn of a list's first connection. Returns the time of its end. */
static usec_t serve(struct turns *t, struct connection **list, usec_t began) {
    struct connection *c = *list;
    struct server *s = c->server;
    DL_DELETE2(*list, c, prev_dirty, next_dirty);
    t->slice_end = began + (c->heavy ? HEAVY_USEC : LIGHT_USEC);
    t->advanced = c->yielded = c->again = false;
    turn_doing(c->server->loop, "the AMQP connection", c->stream.peer);
    if (!c->closing)
        connection_turn(c);
    memory_review(c);
    retire_connection(c);
    usec_t ended = clock_now();
    c->heavy = ended - began >= LIGHT_USEC || (c->heavy && c->holding.unread_since);
    c->dirty = false;
    counters_add(COUNTER_amqp_yields, c->yielded);
    if (c->again || c->yielded)
        connection_dirty(c);
    connection_drop(c);
    memory_look(s);
    return ended;
}

static void on_deferred(struct loop_deferred *deferred) {
    struct server *s = (struct server *)((char *)deferred - offsetof(struct server, turns.deferred));
    struct turns *t = &s->turns;
    usec_t now = clock_now();
    for (usec_t until = now + SHARE_USEC; t->light && now < until;)
        now = serve(t, &t->light, now);
    for (usec_t until = now + SHARE_USEC; t->heavy && now < until;)
        now = serve(t, &t->heavy, now);
    loop_defer_cancel(s->loop, deferred);
    if (t->light || t->heavy)
        loop_timer_start(s->loop, &t->resume, loop_now(s->loop));
}

static void on_resume(struct loop_timer *timer) {
    struct server *s = (struct server *)((char *)timer - offsetof(struct server, turns.resume));
    loop_defer(s->loop, &s->turns.deferred);
}

void connection_dirty(struct connection *c) {
    struct turns *t = &c->server->turns;
    struct connection **list = c->heavy ? &t->heavy : &t->light;
    c->again = true;
    if (c->dirty || c->closing)
        return;
    c->dirty = true;
    connection_keep(c);
    DL_APPEND2(*list, c, prev_dirty, next_dirty);
    t->deferred.fire = on_deferred;
    t->resume.fire = on_resume;
    loop_defer(c->server->loop, &t->deferred);
}
