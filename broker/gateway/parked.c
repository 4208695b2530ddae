// SPDX-License-Identifier: Apache-2.0
/*
 * Frames that name something that is not in the map. The client may know of it earlier than this node, so
 * they wait while the gateway catches up: its controller answers when the map has every change that was
 * committed before the question. One such round serves all frames that arrived before it began. Only then is
 * the answer "not found".
 *
 * Below LEVEL_JOBS, controllers cannot answer that, and a frame waits for SESSION_PARKED_US instead.
 */
#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/xalloc.h"
#include "gateway/gateway_private.h"

static bool is_certain(const struct gateway *g, const struct parked *p) {
    return g->map.confirmed &&
           (g->map.level >= LEVEL_JOBS ? p->round <= g->rounds_done : p->deadline <= loop_now(g->loop));
}

bool session_park(struct session *s, struct body *body, enum err *code, char text[ERR_DETAIL_BYTES]) {
    struct gateway *g = s->gateway;
    usec_t now = loop_now(g->loop);
    if (s->again && is_certain(g, s->again))
        return false;
    if (s->again ? s->again->deadline <= now : !s->frame || s->parked >= SESSION_PARKED_MAX) {
        if (*code == ERR_NOT_FOUND)
            snprintf(text, ERR_DETAIL_BYTES, TEXT_CATCHING_UP);
        *code = ERR_UNAVAILABLE;
        return false;
    }
    struct parked *p = xcalloc(1, sizeof *p);
    p->session = s;
    p->type = s->frame->type;
    p->header = body_copy(s->frame->header, s->frame->header_size);
    p->body = body_keep(body);
    p->round = s->again ? s->again->round : g->rounds_started + 1;
    p->deadline = now + (!g->map.confirmed            ? SESSION_CONFIRM_US
                         : g->map.level >= LEVEL_JOBS ? SESSION_CATCH_UP_US
                                                      : SESSION_PARKED_US);
    if (s->again && s->again->deadline < p->deadline)
        p->deadline = s->again->deadline;
    s->parked++;
    s->parked_bytes += body ? body->size : 0;
    g->parked_bytes += body ? body->size : 0;
    DL_APPEND(g->parked, p);
    return true;
}

/* With `handle`, the frame is handled as if it had just arrived; it may be parked again. */
static void unpark(struct gateway *g, struct parked *p, bool handle) {
    struct session *s = p->session;
    struct frame frame = {
        .type = p->type, .header = p->header->data, .header_size = p->header->size, .body = p->body};
    DL_DELETE(g->parked, p);
    s->parked--;
    s->parked_bytes -= p->body ? p->body->size : 0;
    g->parked_bytes -= p->body ? p->body->size : 0;
    s->again = p;
    if (handle && link_is_open(s->link))
        session_handle(s, &frame);
    s->again = NULL;
    body_drop(p->header);
    body_drop(p->body);
    free(p);
}

void sessions_retry_parked(struct gateway *g, bool map_changed) {
    struct parked *p;
    size_t count;
    DL_COUNT(g->parked, p, count);
    /* frames that go on waiting are appended, so their order stays */
    while (count-- > 0 && g->parked) {
        p = g->parked;
        if (map_changed || p->deadline <= loop_now(g->loop) || is_certain(g, p)) {
            unpark(g, p, true);
        } else {
            DL_DELETE(g->parked, p);
            DL_APPEND(g->parked, p);
        }
    }
}

void parked_forget_session(struct session *s) {
    struct parked *p, *next;
    DL_FOREACH_SAFE(s->gateway->parked, p, next) {
        if (p->session == s)
            unpark(s->gateway, p, false);
    }
}

void parked_turn(struct gateway *g) {
    Mr__Empty empty = MR__EMPTY__INIT;
    if (!g->parked || g->parked->prev->round <= g->rounds_done || g->map.level < LEVEL_JOBS ||
        !g->controller_link || loop_now(g->loop) < g->catch_up_at)
        return;
    g->rounds_started++;
    g->catch_up = gateway_next_number(g);
    g->catch_up_at = loop_now(g->loop) + SESSION_CATCH_UP_US;
    SEND(g->controller_link, request, .request = g->catch_up, .deadline_us = SESSION_CATCH_UP_US,
         .what_case = MR__REQUEST__WHAT_CATCH_UP, .catch_up = &empty);
}

bool parked_caught_up(struct gateway *g, const Mr__Response *m) {
    if (!g->catch_up || m->request != g->catch_up)
        return false;
    g->catch_up = 0;
    g->catch_up_at = m->code ? loop_now(g->loop) + GATEWAY_TICK_US : 0;
    if (!m->code)
        g->rounds_done = g->rounds_started;
    sessions_retry_parked(g, false);
    return true;
}
