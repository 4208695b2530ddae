// SPDX-License-Identifier: Apache-2.0
/*
 * Client sessions after their HELLO (greeting.c): their frames, their queues, and the end of a session.
 * A malformed frame or a protocol violation ends only its own session, with a Fail that has the reason.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "gateway/session/private.h"
#include "wire/refusal.h"
#include "wire/silence.h"

struct session *sessions_first(const struct gateway *g) {
    return g->sessions->all;
}

struct session *sessions_find(const struct gateway *g, uint64_t number) {
    struct session *s;
    HASH_FIND(hh, g->sessions->all, &number, sizeof number, s);
    return s;
}

void sessions_map_known(struct gateway *g) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        greeting_reply(s);
    }
}

void on_client_pong(void *ctx, struct link *link, const void *header, struct body *body) {
    /* nothing to do: link_heard has the time */
}

/* ---- frames ---- */

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_HELLO] = on_hello,
    [FRAME_LOGIN_ASK] = on_login_ask,
    [FRAME_PING] = on_ping,
    [FRAME_PONG] = on_client_pong,
};

void session_handle(struct session *s, const struct frame *frame) {
    s->frame = frame;
    s->own->carries_messages |= frame->type == FRAME_PUBLISH || frame->type == FRAME_SUBSCRIBE;
    rights_begin(s);
    const struct gateway_handlers *h = s->gateway->handlers;
    const frame_handler *after_welcome = s->own->visit ? h->from_visitor : h->from_client;
    frame_dispatch(s->greeted ? after_welcome : before_welcome, s, s->link, frame);
    s->frame = NULL;
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct session *s = ctx;
    if (s->own->owes_answer) {
        s->own->owes_answer = false;
        session_queue(s);
    }
    session_handle(s, frame);
}

static void send_ping(struct session *s, usec_t now) {
    s->own->pinged = now;
    SEND(s->link, ping, .sent_at = now);
}

static void set_paused(struct session *s, bool paused) {
    s->own->paused = paused;
    s->gateway->handlers->session_paused(s, paused);
}

/* Each frozen client would still get one message of any size. So consumers get nothing until their client has
 * shown that it reads. */
static void call_roll(struct gateway *g) {
    usec_t now = loop_now(g->loop);
    if (now < g->sessions->next_roll_call)
        return;
    g->sessions->next_roll_call = now + GATEWAY_SCAN_US;
    for (struct session *s = g->sessions->all; s; s = s->hh.next) {
        if (!g->handlers->has_consumers(s) || s->internal || s->own->owes_answer)
            continue;
        s->own->owes_answer = true;
        set_paused(s, true);
        send_ping(s, now);
    }
}

size_t sessions_queue_limit(const struct gateway *g) {
    return g->sessions->queued > g->queue_bytes ? GATEWAY_QUEUE_SMALL_BYTES : GATEWAY_QUEUE_PAUSE_BYTES;
}

/* Limits the bytes that wait for slow clients: fewer per session while all together have too many. */
void session_queue(struct session *s) {
    struct gateway *g = s->gateway;
    size_t queued = link_queued_bytes(s->link);
    g->sessions->queued = g->sessions->queued - s->own->queued + queued;
    s->own->queued = queued;
    if (g->sessions->queued > g->queue_bytes)
        call_roll(g);
    size_t limit = sessions_queue_limit(g);
    bool pause = s->own->owes_answer || queued > limit || (s->own->paused && queued > 0);
    if (pause != s->own->paused)
        set_paused(s, pause);
}

static void on_turn_timer(struct loop_timer *timer) {
    (void)timer; /* each turn of the loop calls gateway_turn */
}

static void on_drained(void *ctx, struct link *link) {
    struct session *s = ctx;
    struct gateway *g = s->gateway;
    bool was_paused = s->own->paused;
    session_queue(s);
    if (!was_paused)
        return;
    g->sessions->turn_timer.fire = on_turn_timer;
    loop_timer_start(g->loop, &g->sessions->turn_timer, loop_now(g->loop));
}

/* ---- start and end ---- */

static void session_free(struct session *s) {
    struct gateway *g = s->gateway;
    parked_forget_session(s);
    g->handlers->session_ended(s);
    greeting_end(s);
    g->sessions->queued -= s->own->queued;
    HASH_DEL(g->sessions->all, s);
    counters_sub(COUNTER_sessions_plain, s->own->without_tls);
    free(s->own);
    free(s);
    counters_sub(COUNTER_sessions, 1);
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct session *s = ctx;
    struct gateway *g = s->gateway;
    if (refusal_report(link, end))
        counters_add(COUNTER_sessions_refused, 1);
    s->closed_by_client = end->cause == LINK_END_PEER;
    session_free(s);
    if (!g->sessions->all)
        g->handlers->last_session_ended(g);
}

static const struct link_handlers session_handlers = {
    .frame = on_frame, .closed = on_closed, .drained = on_drained, .refusing = frame_say_why};

/* An eighth of the descriptors stays for links to shards, and to tell clients why they are refused. */
unsigned sessions_limit(const struct gateway *g) {
    uint64_t fitting = g->config->descriptors_max / 8 * 7;
    unsigned share = GATEWAY_SESSIONS_MAX / g->count;
    return fitting && fitting < share ? (unsigned)fitting : share;
}

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    struct gateway *g = ctx;
    char text[ERR_DETAIL_BYTES];
    int most = (int)sessions_limit(g);
    if ((int)HASH_COUNT(g->sessions->all) >= most) {
        counters_add(COUNTER_sessions_refused, 1);
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "sessions",
                  "refused the connection from %s: this %s has %d clients, which is its limit%s",
                  link_peer(link), g->count > 1 ? "gateway" : "node", most,
                  connection_limits_most(&g->sessions->connection_limits, text));
        frame_send_failure(link, 0, ERR_BUSY, "too many sessions on this gateway");
        link_close(link, ERR_BUSY, "too many sessions on this gateway");
        return;
    }
    struct session *s = xcalloc(1, sizeof *s);
    s->own = xcalloc(1, sizeof *s->own);
    s->own->session = s;
    s->gateway = g;
    s->link = link;
    s->number = gateway_next_number(g);
    s->opened = link_since(link);
    HASH_ADD(hh, g->sessions->all, number, sizeof s->number, s);
    link_attach(link, &session_handlers, s);
    g->handlers->session_opened(s);
    greeting_begin(s);
    counters_add(COUNTER_sessions, 1);
    counters_add(COUNTER_sessions_opened, 1);
}

void session_end(struct session *s, enum err code, const char *text) {
    claim_end(&s->gateway->sessions->connection_limits, &s->own->slot);
    frame_send_failure(s->link, 0, code, text);
    link_close(s->link, code, text);
}

static bool arrives_slowly(const struct session *s, usec_t now) {
    return link_is_open(s->link) && link_partial_since(s->link) < now - GATEWAY_SCAN_US / 2 &&
           (s->own->held || now - link_heard(s->link) < GATEWAY_SCAN_US);
}

/* Incomplete frames use memory. If all together use too much, the slow ones are completed one by one, the
 * largest first. The others get a PONG, because their clients' PING waits behind the frame. */
static void pace_partial(struct gateway *g, size_t total, usec_t now) {
    struct session *s, *tmp, *largest = NULL;
    if (!g->sessions->pacing && total <= g->sessions->partial_bytes)
        return;
    g->sessions->pacing = total > g->sessions->partial_bytes;
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        if (arrives_slowly(s, now) &&
            (!largest || link_partial_bytes(s->link) > link_partial_bytes(largest->link)))
            largest = s;
    }
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        if (s->own->held) {
            link_send(s->link, FRAME_PONG, NULL, NULL, 0);
            silence_excuse(s->link);
        }
        s->own->held = g->sessions->pacing && s->greeted && s != largest && arrives_slowly(s, now);
        link_hold(s->link, s->own->held);
    }
}

/* If that is not enough, end the sessions with the largest ones. */
static void limit_partial(struct gateway *g, size_t total) {
    while (total > 3 * g->sessions->partial_bytes) {
        struct session *s, *tmp, *largest = NULL;
        HASH_ITER(hh, g->sessions->all, s, tmp) {
            if (link_is_open(s->link) &&
                (!largest || link_partial_bytes(s->link) > link_partial_bytes(largest->link)))
                largest = s;
        }
        if (!largest || link_partial_bytes(largest->link) == 0)
            return;
        total -= link_partial_bytes(largest->link);
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "memory",
                  "closed the connection from %s: incomplete frames use too much memory, and its frame was "
                  "the largest",
                  link_peer(largest->link));
        session_end(largest, ERR_NO_MEMORY,
                    "incomplete frames use too much memory on this gateway, and this one is the largest");
    }
}

void sessions_scan(struct gateway *g) {
    struct session *s, *tmp;
    size_t partial = 0;
    /* do not count our own late wake-up as client silence */
    usec_t now = loop_now(g->loop) - loop_late(g->loop);
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        if (!link_is_open(s->link))
            continue;
        usec_t silence = now - link_heard(s->link);
        bool is_timed = s->greeted && (s->own->held || !silence_is_watched(s->link));
        if (!s->greeted && !s->own->hello && now - s->opened > HELLO_TIMEOUT_USEC) {
            session_end(s, ERR_TIMEOUT, TEXT_NO_HELLO);
        } else if (s->own->hello && now - s->opened > SESSION_MAP_WAIT_US) {
            greeting_reply(s);
        } else if (is_timed && silence > SESSION_SILENCE_US) {
            session_end(s, ERR_TIMEOUT, TEXT_SILENT);
        } else if (is_timed && silence > SESSION_PING_US && now - s->own->pinged > SESSION_PING_US) {
            send_ping(s, now);
        }
        rights_scan(s);
        if (link_is_open(s->link))
            partial += link_partial_bytes(s->link);
    }
    share_room_age(&g->sessions->client_shares, now);
    g->sessions->partial = partial;
    limit_partial(g, partial);
    pace_partial(g, partial, now);
}

void session_goaway(struct session *s, const char *why) {
    if (s->own->sent_away)
        return; /* the client would skip an address for each further GOAWAY */
    s->own->sent_away = true;
    if (s->greeted)
        SEND(s->link, goaway, .text = (char *)(uintptr_t)why);
    else
        link_close(s->link, ERR_CLOSED, why);
}

void sessions_goaway(struct gateway *g, const char *why) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        session_goaway(s, why);
    }
}

static const struct link_handlers no_handlers;
static void on_refused(void *ctx, struct link *link, const struct link_end *end) {
    counters_add(COUNTER_sessions_refused, 1);
    refusal_report(link, end);
}

static const struct listener_handlers listener_handlers = {
    .accepted = on_accepted, .refused = on_refused, .failed = refusal_report_accept};

/* A full disk must not keep the gateway from starting. */
static void listen_locally(struct gateway *g, const char *local_path,
                           const struct listener_options *options) {
    char url[LINK_PEER_BYTES];
    struct err_detail why;
    snprintf(url, sizeof url, "ipc://%s", local_path);
    g->sessions->local_listener = listener_open(g->loop, url, options, &why);
    if (!g->sessions->local_listener)
        log_warn("%s; amqp and admin use the client port instead", why.text);
}

bool sessions_open(struct gateway *g, const char *url, const char *local_path, struct err_detail *detail) {
    struct listener_options options = {.handlers = &listener_handlers,
                                       .ctx = g,
                                       .link = {.security = security_of_clients(g->security),
                                                .frame_bytes = HELLO_BYTES_MAX,
                                                .header_bytes = SESSION_HEADER_BYTES_MAX}};
    options.link.shows_progress = true;
    options.link.share_room = &g->sessions->client_shares;
    g->sessions->listener = listener_open(g->loop, url, &options, detail);
    if (!g->sessions->listener)
        return false;
    snprintf(g->sessions->url, sizeof g->sessions->url, "%s", listener_url(g->sessions->listener));
    if (local_path)
        listen_locally(g, local_path, &options);
    return true;
}

void sessions_stop_listening(struct gateway *g) {
    if (g->sessions->listener)
        listener_close(g->sessions->listener);
    if (g->sessions->local_listener)
        listener_close(g->sessions->local_listener);
    g->sessions->listener = g->sessions->local_listener = NULL;
}

void sessions_close(struct gateway *g) {
    struct session *s, *tmp;
    sessions_stop_listening(g);
    HASH_ITER(hh, g->sessions->all, s, tmp) {
        struct link *link = s->link;
        session_free(s);
        link_attach(link, &no_handlers, NULL);
        link_close(link, ERR_CLOSED, TEXT_NODE_STOPS);
    }
}
