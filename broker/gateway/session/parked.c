// SPDX-License-Identifier: Apache-2.0
/*
 * Frames that name something that is not in the map. The client may know of it earlier than this node, so
 * they wait while the gateway catches up: its controller answers when the map has every change that was
 * committed before the question. One such round serves all frames that arrived before it began. Only then is
 * the answer "not found". Before that, a frame is handled again only if its own mailbox changes.
 *
 * A reply that is late is a sign of overload, and retries would add to it. So the frames go on waiting, and
 * the reply counts even if later rounds have begun.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>
#include <xxhash.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "gateway/session/private.h"

/* How long a frame waits: */
#define SESSION_CONFIRM_US  (1 * USEC_S)  /* while the map is not confirmed */
#define SESSION_CATCH_UP_US (2 * USEC_S)  /* while the controller fails to say when the map is current */
#define SESSION_OVERLOAD_US (10 * USEC_S) /* while the controller's reply is only late */

/* The number of a round's request is this plus the round. Other requests stay below it. */
#define ROUND_REQUESTS ((uint64_t)1 << 62)

struct parked {
    struct session *session;
    uint16_t type;
    uint64_t round; /* the first one that starts after its arrival */
    usec_t arrived;
    uint64_t awaited;
    size_t extra_bytes;
    struct body *header;
    struct body *body;    /* may be NULL */
    struct parked **list; /* a bucket of by_awaited, or woken; NULL while it is handled again */
    struct parked *next, *prev;
    struct parked *next_listed, *prev_listed;
    struct parked *next_of_session, *prev_of_session;
};

size_t parked_bytes(const struct gateway *g) {
    return g->sessions->parked.bytes;
}

size_t parked_bytes_of(const struct session *s) {
    return s->own->parked_bytes;
}

uint64_t parked_name(const char *mailbox) {
    return XXH64(mailbox, strlen(mailbox), 0);
}

static void move_to(struct parked *p, struct parked **list) {
    if (p->list)
        DL_DELETE2(*p->list, p, prev_listed, next_listed);
    p->list = list;
    if (list)
        DL_APPEND2(*list, p, prev_listed, next_listed);
}

/* If this or is_overdue holds for a frame, it holds for all that arrived earlier. */
static bool is_certain(const struct gateway *g, const struct parked *p) {
    return g->map.confirmed && p->round <= g->sessions->parked.rounds_done;
}

static bool is_overdue(const struct gateway *g, const struct parked *p) {
    usec_t wait = !g->map.confirmed             ? SESSION_CONFIRM_US
                  : g->sessions->parked.failing ? SESSION_CATCH_UP_US
                                                : SESSION_OVERLOAD_US;
    return p->arrived + wait <= loop_now(g->loop);
}

/* NULL: too many wait. */
static struct parked *park(struct session *s, struct body *body) {
    struct gateway *g = s->gateway;
    size_t extra =
        s->own->parked_count < SESSION_PARKED_ANY_SIZE ? 0 : sizeof(struct parked) + s->frame->header_size;
    if (s->own->parked_count >= SESSION_PARKED_MAX ||
        g->sessions->parked.extra_bytes + extra > g->window_bytes)
        return NULL;
    struct parked *p = xcalloc(1, sizeof *p);
    *p = (struct parked){.session = s,
                         .type = s->frame->type,
                         .round = g->sessions->parked.rounds_started + 1,
                         .arrived = loop_now(g->loop),
                         .extra_bytes = extra,
                         .header = body_copy(s->frame->header, s->frame->header_size),
                         .body = body_keep(body)};
    s->own->parked_count++;
    s->own->parked_bytes += body ? body->size : 0;
    g->sessions->parked.bytes += extra + (body ? body->size : 0);
    g->sessions->parked.extra_bytes += extra;
    DL_APPEND(g->sessions->parked.all, p);
    DL_APPEND2(s->own->parked, p, prev_of_session, next_of_session);
    return p;
}

bool session_park(struct session *s, uint64_t awaited, struct body *body, enum err *code,
                  char text[ERR_DETAIL_BYTES]) {
    struct gateway *g = s->gateway;
    struct parked *p = s->own->again;
    if (p && is_certain(g, p))
        return false;
    if (p ? is_overdue(g, p) : !s->frame || !(p = park(s, body))) {
        if (*code == ERR_NOT_FOUND)
            snprintf(text, ERR_DETAIL_BYTES, TEXT_CATCHING_UP);
        *code = ERR_UNAVAILABLE;
        return false;
    }
    p->awaited = awaited;
    move_to(p, &g->sessions->parked.by_awaited[awaited % PARKED_BUCKETS]);
    return true;
}

/* With `handle`, the frame is handled as if it had just arrived. If it is parked again, it keeps its place.
 */
static void unpark(struct gateway *g, struct parked *p, bool handle) {
    struct session *s = p->session;
    struct frame frame = {
        .type = p->type, .header = p->header->data, .header_size = p->header->size, .body = p->body};
    size_t bytes = p->body ? p->body->size : 0;
    move_to(p, NULL);
    s->own->parked_bytes -= bytes; /* a publish must not count twice against the limits */
    g->sessions->parked.bytes -= bytes;
    s->own->again = p;
    if (handle && link_is_open(s->link))
        session_handle(s, &frame);
    s->own->again = NULL;
    if (p->list) {
        s->own->parked_bytes += bytes;
        g->sessions->parked.bytes += bytes;
        return;
    }
    DL_DELETE(g->sessions->parked.all, p);
    DL_DELETE2(s->own->parked, p, prev_of_session, next_of_session);
    s->own->parked_count--;
    g->sessions->parked.bytes -= p->extra_bytes;
    g->sessions->parked.extra_bytes -= p->extra_bytes;
    body_drop(p->header);
    body_drop(p->body);
    free(p);
}

static void wake(struct gateway *g, uint64_t awaited) {
    struct parked *p, *next;
    DL_FOREACH_SAFE2(g->sessions->parked.by_awaited[awaited % PARKED_BUCKETS], p, next, next_listed) {
        if (p->awaited == awaited)
            move_to(p, &g->sessions->parked.woken);
    }
}

void parked_mailbox_changed(struct gateway *g, const struct map_mailbox *box) {
    wake(g, parked_name(box->name));
    wake(g, box->id);
}

void parked_retry(struct gateway *g) {
    struct parked_frames *t = &g->sessions->parked;
    while (t->woken)
        unpark(g, t->woken, true);
    while (t->all && (is_certain(g, t->all) || is_overdue(g, t->all)))
        unpark(g, t->all, true);
}

void parked_forget_session(struct session *s) {
    while (s->own->parked)
        unpark(s->gateway, s->own->parked, false);
}

void parked_turn(struct gateway *g) {
    struct parked_frames *t = &g->sessions->parked;
    Mr__CatchUp empty = MR__CATCH_UP__INIT;
    if (!t->all || t->all->prev->round <= t->rounds_done)
        return;
    if (g->map.level < LEVEL_OLDEST || !controller_connected(g))
        return;
    if (loop_now(g->loop) < t->next_round_at)
        return;
    t->rounds_started++;
    t->next_round_at = loop_now(g->loop) + SESSION_CATCH_UP_US;
    SEND(controller_connected(g), request, .request = ROUND_REQUESTS + t->rounds_started,
         .deadline_us = SESSION_CATCH_UP_US, .what_case = MR__REQUEST__WHAT_CATCH_UP, .catch_up = &empty);
}

bool parked_caught_up(struct gateway *g, const Mr__Response *m) {
    struct parked_frames *t = &g->sessions->parked;
    uint64_t round = m->request - ROUND_REQUESTS;
    if (m->request < ROUND_REQUESTS || round > t->rounds_started)
        return false;
    if (round == t->rounds_started)
        t->next_round_at = m->code ? loop_now(g->loop) + GATEWAY_TICK_US : 0;
    t->failing = m->code != ERR_OK;
    if (!m->code && round > t->rounds_done)
        t->rounds_done = round;
    parked_retry(g);
    return true;
}
