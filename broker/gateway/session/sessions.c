// SPDX-License-Identifier: Apache-2.0
/*
 * Client sessions after their HELLO (greeting.c): results of publishes, and the end of a session.
 * A malformed frame or a protocol violation ends only its own session, with a Fail that has the reason.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"
#include "gateway/requests/lists.h"
#include "wire/refusal.h"

struct session *sessions_find(const struct gateway *g, uint64_t number) {
    struct session *s;
    HASH_FIND(hh, g->sessions, &number, sizeof number, s);
    return s;
}

void sessions_map_known(struct gateway *g) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions, s, tmp) {
        greeting_reply(s);
    }
}

static void on_pong(void *ctx, struct link *link, const void *header, struct body *body) {
    const struct session *s = ctx;
    const Mr__Pong *m = header;
    if (!s->requests)
        return; /* link_heard has the time */
    controller_ponged(s, m->sent_at);
    partition_queries_ponged(s, m->sent_at);
}

/* ---- results of publishes ---- */

struct publish_result *session_add_result(struct session *s, uint64_t request) {
    struct gateway *g = s->gateway;
    if (!s->has_results) {
        s->has_results = true;
        s->next_with_results = g->with_results;
        g->with_results = s;
    }
    xgrow(&s->results, &s->result_capacity, s->result_count + 1, sizeof *s->results);
    struct publish_result *result = &s->results[s->result_count++];
    result->request = request;
    result->base_offset = result->last = 0;
    result->duplicate = false;
    result->known = NULL;
    result->known_count = 0;
    result->code = ERR_OK;
    result->text[0] = 0;
    return result;
}

static void clear_results(struct session *s) {
    while (s->result_count)
        free(s->results[--s->result_count].known);
}

static void send_results(struct session *s) {
    Mr__Receipts m = MR__RECEIPTS__INIT;
    size_t n = s->result_count;
    Mr__Receipt *receipts = xcalloc(n, sizeof *receipts);
    Mr__Refused *refused = xcalloc(n, sizeof *refused);
    m.receipts = xcalloc(n, sizeof *m.receipts);
    m.refused = xcalloc(n, sizeof *m.refused);
    for (size_t i = 0; i < n; i++) {
        struct publish_result *result = &s->results[i];
        if (result->code == ERR_OK) {
            Mr__Receipt *receipt = &receipts[m.n_receipts];
            m.receipts[m.n_receipts++] = receipt;
            mr__receipt__init(receipt);
            receipt->request = result->request;
            receipt->base_offset = result->base_offset;
            receipt->duplicate = result->duplicate;
            receipt->known = result->known;
            receipt->n_known = result->known_count;
            receipt->spare_messages = result->spare_messages;
            receipt->spare_bytes = result->spare_bytes;
        } else {
            Mr__Refused *refusal = &refused[m.n_refused];
            m.refused[m.n_refused++] = refusal;
            mr__refused__init(refusal);
            refusal->request = result->request;
            refusal->code = result->code;
            refusal->text = result->text;
            refusal->last = result->last;
            refusal->reason = result->reason;
        }
    }
    frame_send_receipts(s->link, &m, NULL, 0);
    free(m.receipts);
    free(m.refused);
    free(receipts);
    free(refused);
    clear_results(s);
}

void sessions_send_results(struct gateway *g) {
    while (g->with_results) {
        struct session *s = g->with_results;
        g->with_results = s->next_with_results;
        s->has_results = false;
        send_results(s);
    }
}

/* ---- frames ---- */

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_HELLO] = on_hello,
    [FRAME_LOGIN_ASK] = on_login_ask,
    [FRAME_PING] = on_ping,
    [FRAME_PONG] = on_pong,
};

#define X(name, number, message, lower) [FRAME_##name] = on_##lower,
static const frame_handler from_client[FRAME_TYPES] = {
    [FRAME_PING] = on_client_ping, [FRAME_PONG] = on_pong, FRAMES_FROM_CLIENT(X)};
#undef X

static const frame_handler from_visitor[FRAME_TYPES] = {
    [FRAME_PING] = on_ping, [FRAME_PONG] = on_pong, [FRAME_REQUEST] = on_request};

void session_handle(struct session *s, const struct frame *frame) {
    s->frame = frame;
    rights_begin(s);
    frame_dispatch(!s->greeted ? before_welcome : s->visit ? from_visitor : from_client, s, s->link, frame);
    s->frame = NULL;
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct session *s = ctx;
    if (s->owes_answer) {
        s->owes_answer = false;
        session_queue(s);
    }
    session_handle(s, frame);
}

static void send_ping(struct session *s, usec_t now) {
    s->pinged = now;
    SEND(s->link, ping, .sent_at = now);
}

/* Each frozen client would still get one message of any size. So consumers get nothing until their client has
 * shown that it reads. */
static void call_roll(struct gateway *g) {
    usec_t now = loop_now(g->loop);
    if (now < g->next_roll_call)
        return;
    g->next_roll_call = now + GATEWAY_SCAN_US;
    for (struct session *s = g->sessions; s; s = s->hh.next) {
        if (!s->consumers || s->internal || s->owes_answer)
            continue;
        s->owes_answer = true;
        consume_pause(s, true);
        send_ping(s, now);
    }
}

/* Limits the bytes that wait for slow clients: fewer per session while all together have too many. */
void session_queue(struct session *s) {
    struct gateway *g = s->gateway;
    size_t queued = link_queued_bytes(s->link);
    g->queued = g->queued - s->queued + queued;
    s->queued = queued;
    if (g->queued > g->queue_bytes)
        call_roll(g);
    size_t limit = g->queued > g->queue_bytes ? GATEWAY_QUEUE_SMALL_BYTES : GATEWAY_QUEUE_PAUSE_BYTES;
    bool pause = s->owes_answer || queued > limit || (s->gate.closed && queued > 0);
    if (pause != s->gate.closed)
        consume_pause(s, pause);
}

static void on_turn_timer(struct loop_timer *timer) {
    (void)timer; /* each turn of the loop calls gateway_turn */
}

static void on_drained(void *ctx, struct link *link) {
    struct session *s = ctx;
    struct gateway *g = s->gateway;
    bool was_paused = s->gate.closed;
    session_queue(s);
    if (!was_paused)
        return;
    g->turn_timer.fire = on_turn_timer;
    loop_timer_start(g->loop, &g->turn_timer, loop_now(g->loop));
}

/* ---- start and end ---- */

static void session_free(struct session *s) {
    struct gateway *g = s->gateway;
    parked_forget_session(s);
    routes_forget_session(s);
    if (s->has_results)
        LL_DELETE2(g->with_results, s, next_with_results);
    clear_results(s);
    free(s->results);
    inflight_forget(&g->inflight, s->number);
    pending_acks_forget(&g->pending_acks, s->number);
    consume_session_ended(s);
    if (s->requests) {
        lists_forget_session(s);
        controller_forget_session(g, s);
        partition_queries_forget_session(g, s);
    }
    stats_forget_session(g, s);
    greeting_end(s);
    g->queued -= s->queued;
    HASH_DEL(g->sessions, s);
    lookups_forget_session(s);
    counters_sub(COUNTER_sessions_plain, s->without_tls);
    free(s);
    counters_sub(COUNTER_sessions, 1);
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct session *s = ctx;
    struct gateway *g = s->gateway;
    if (refusal_report(link, end))
        counters_add(COUNTER_sessions_refused, 1);
    session_free(s);
    if (g->stopping && !g->sessions)
        loop_timer_start(g->loop, &g->stop_timer, loop_now(g->loop));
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
    if ((int)HASH_COUNT(g->sessions) >= most) {
        counters_add(COUNTER_sessions_refused, 1);
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "sessions",
                  "refused the connection from %s: this %s has %d clients, which is its limit%s",
                  link_peer(link), g->count > 1 ? "gateway" : "node", most,
                  connection_limits_most(&g->connection_limits, text));
        frame_send_failure(link, 0, ERR_BUSY, "too many sessions on this gateway");
        link_close(link, ERR_BUSY, "too many sessions on this gateway");
        return;
    }
    struct session *s = xcalloc(1, sizeof *s);
    s->gateway = g;
    s->link = link;
    s->number = gateway_next_number(g);
    s->opened = link_since(link);
    HASH_ADD(hh, g->sessions, number, sizeof s->number, s);
    link_attach(link, &session_handlers, s);
    greeting_begin(s);
    counters_add(COUNTER_sessions, 1);
    counters_add(COUNTER_sessions_opened, 1);
}

void session_end(struct session *s, enum err code, const char *text) {
    claim_end(&s->gateway->connection_limits, &s->slot);
    frame_send_failure(s->link, 0, code, text);
    link_close(s->link, code, text);
}

static bool arrives_slowly(const struct session *s, usec_t now) {
    return link_is_open(s->link) && link_partial_since(s->link) < now - GATEWAY_SCAN_US / 2 &&
           (s->held || now - link_heard(s->link) < GATEWAY_SCAN_US);
}

/* Incomplete frames use memory. If all together use too much, the slow ones are completed one by one, the
 * largest first. The others get a PONG, because their clients' PING waits behind the frame. */
static void pace_partial(struct gateway *g, size_t total, usec_t now) {
    struct session *s, *tmp, *largest = NULL;
    if (!g->pacing && total <= g->partial_bytes)
        return;
    g->pacing = total > g->partial_bytes;
    HASH_ITER(hh, g->sessions, s, tmp) {
        if (arrives_slowly(s, now) &&
            (!largest || link_partial_bytes(s->link) > link_partial_bytes(largest->link)))
            largest = s;
    }
    HASH_ITER(hh, g->sessions, s, tmp) {
        if (s->held)
            link_send(s->link, FRAME_PONG, NULL, NULL, 0);
        s->held = g->pacing && s->greeted && s != largest && arrives_slowly(s, now);
        link_hold(s->link, s->held);
    }
}

/* If that is not enough, end the sessions with the largest ones. */
static void limit_partial(struct gateway *g, size_t total) {
    while (total > 3 * g->partial_bytes) {
        struct session *s, *tmp, *largest = NULL;
        HASH_ITER(hh, g->sessions, s, tmp) {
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
    HASH_ITER(hh, g->sessions, s, tmp) {
        if (!link_is_open(s->link))
            continue;
        usec_t silence = now - link_heard(s->link);
        if (!s->greeted && !s->hello && now - s->opened > HELLO_TIMEOUT_USEC) {
            session_end(s, ERR_TIMEOUT, TEXT_NO_HELLO);
        } else if (s->hello && now - s->opened > SESSION_MAP_WAIT_US) {
            greeting_reply(s);
        } else if (s->greeted && silence > SESSION_SILENCE_US) {
            session_end(s, ERR_TIMEOUT, TEXT_SILENT);
        } else if (s->greeted && silence > SESSION_PING_US && now - s->pinged > SESSION_PING_US) {
            send_ping(s, now);
        }
        rights_scan(s);
        if (link_is_open(s->link))
            partial += link_partial_bytes(s->link);
    }
    share_room_age(&g->client_shares, now);
    g->partial = partial;
    limit_partial(g, partial);
    pace_partial(g, partial, now);
}

void session_goaway(struct session *s, const char *why) {
    if (s->sent_away)
        return; /* the client would skip an address for each further GOAWAY */
    s->sent_away = true;
    if (s->greeted)
        SEND(s->link, goaway, .text = (char *)(uintptr_t)why);
    else
        link_close(s->link, ERR_CLOSED, why);
}

void sessions_goaway(struct gateway *g, const char *why) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions, s, tmp) {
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
static void listen_locally(struct gateway *g, const struct listener_options *options) {
    char url[LINK_PEER_BYTES];
    struct err_detail why;
    snprintf(url, sizeof url, "ipc://%s", g->options.local_path);
    g->local_listener = listener_open(g->loop, url, options, &why);
    if (!g->local_listener)
        log_warn("%s; amqp and admin use the client port instead", why.text);
}

bool sessions_open(struct gateway *g, const char *url, struct err_detail *detail) {
    struct listener_options options = {.handlers = &listener_handlers,
                                       .ctx = g,
                                       .link = {.security = security_of_clients(g->options.security),
                                                .frame_bytes = HELLO_BYTES_MAX,
                                                .header_bytes = SESSION_HEADER_BYTES_MAX}};
    options.link.shows_progress = true;
    options.link.share_room = &g->client_shares;
    g->listener = listener_open(g->loop, url, &options, detail);
    if (!g->listener)
        return false;
    snprintf(g->url, sizeof g->url, "%s", listener_url(g->listener));
    if (g->options.local_path)
        listen_locally(g, &options);
    return true;
}

void sessions_stop_listening(struct gateway *g) {
    if (g->listener)
        listener_close(g->listener);
    if (g->local_listener)
        listener_close(g->local_listener);
    g->listener = g->local_listener = NULL;
}

void sessions_close(struct gateway *g) {
    struct session *s, *tmp;
    sessions_stop_listening(g);
    HASH_ITER(hh, g->sessions, s, tmp) {
        struct link *link = s->link;
        session_free(s);
        link_attach(link, &no_handlers, NULL);
        link_close(link, ERR_CLOSED, TEXT_NODE_STOPS);
    }
}
