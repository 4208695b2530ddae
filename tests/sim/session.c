// SPDX-License-Identifier: Apache-2.0
/*
 * A simulated client's connection to a gateway, like that of the client library: HELLO, then WELCOME. If the
 * gateway fails, sends GOAWAY or does not reply, the client tries the next one. It does not know which ones
 * run.
 */
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "clients.h"
#include "moves.h"
#include "wire/hello.h"

enum { CONNECT_US_MAX = 20000, PING_US = 500000, REPLY_US = 1000000 };

void session_choose(struct session *c) {
    struct sim *s = c->sim;
    if (!c->stays || s->faults_over)
        c->gateway = sim_gateway(s, (int)rng_below(&s->work, (uint64_t)s->gateways_count))->id;
}

void session_advance(struct session *c) {
    struct sim *s = c->sim;
    if (!c->stays || s->faults_over)
        c->gateway = sim_gateway(s, (s->processes[c->gateway].node + 1) % s->gateways_count)->id;
}

static void disconnected(struct session *c) {
    bool was_open = c->open;
    c->link = NULL;
    c->open = false;
    c->number++;
    c->connect_at = c->sim->now + sim_between(&c->sim->work, 0, CONNECT_US_MAX);
    if (was_open)
        c->calls->lost(c);
}

void session_break(struct session *c, usec_t notices) {
    if (!c->link)
        return;
    wire_vanish(c->link, notices);
    disconnected(c);
}

void session_close(struct session *c) {
    if (!c->link)
        return;
    link_attach(c->link, NULL, NULL);
    link_close(c->link, ERR_CLOSED, "closed");
    disconnected(c);
}

static void on_opened(void *ctx, struct link *link) {
    struct hello ours = hello_ours();
    Mr__Hello m = MR__HELLO__INIT;
    m.name = (char *)"sim";
    hello_send(link, &ours, &m);
}

static void on_welcome(struct session *c, const struct frame *frame) {
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    Mr__Welcome *m = frame_read_welcome(c->link, frame);
    if (!m || hello_welcomed(c->link, &ours, m, &agreed) != ERR_OK)
        return;
    for (int node = 0; node < c->sim->gateways_count; node++) /* another node may have got the address meanwhile */
        if (strcmp(c->sim->nodes[node].name, m->identity->node) == 0)
            c->gateway = sim_gateway(c->sim, node)->id;
    if (m->identity->generation < c->generation) {
        session_close(c);
        session_advance(c);
        return;
    }
    c->generation = m->identity->generation;
    c->open = true;
    sim_trace(c->sim, "client %llu: connected with %s", (unsigned long long)c->number,
              c->sim->processes[c->gateway].name);
    c->calls->open(c);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct session *c = ctx;
    if (frame->type == FRAME_WELCOME) {
        on_welcome(c, frame);
    } else if (frame->type == FRAME_GOAWAY) {
        session_close(c);
        session_advance(c);
    } else if (frame->type == FRAME_PING) {
        SEND(link, pong, .sent_at = frame_read_ping(link, frame)->sent_at);
    } else if (frame->type != FRAME_PONG && frame->type != FRAME_LOADS && frame->type != FRAME_ADDRESSES &&
               c->open) {
        c->calls->frame(c, frame);
    }
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct session *c = ctx;
    (void)link;
    sim_trace(c->sim, "client %llu: lost %s: %s", (unsigned long long)c->number,
              c->sim->processes[c->gateway].name, end->text);
    if (end->cause == LINK_END_PROTOCOL)
        sim_violation(c->sim, "live", "a gateway broke the protocol: %s", end->text);
    disconnected(c);
    session_advance(c);
}

static const struct link_handlers handlers = {.opened = on_opened, .frame = on_frame, .closed = on_closed};

void session_tick(struct session *c) {
    usec_t now = c->sim->now;
    if (!c->link) {
        char url[64];
        struct err_detail detail;
        if (now < c->connect_at)
            return;
        snprintf(url, sizeof url, "tcp://" SIM_HOST ":%u", node_host(c->sim, c->sim->processes[c->gateway].node),
                 SIM_PORT_CLIENT);
        c->pinged = 0;
        c->link = link_dial(c->sim->clients_loop, url,
                            &(struct link_options){.handlers = &handlers, .ctx = c}, &detail);
        return;
    }
    /* ping a silent gateway; without a reply, connect to another one */
    usec_t received_at = link_heard(c->link);
    if (c->pinged <= received_at && now - received_at > PING_US) {
        Mr__Ping ping = MR__PING__INIT;
        c->pinged = now;
        frame_send_ping(c->link, &ping, NULL, 0);
    } else if (c->pinged > received_at && now - c->pinged > REPLY_US) {
        session_break(c, 0);
        session_advance(c);
    }
}

void session_start(struct session *c, struct sim *s, const struct session_calls *calls, void *owner) {
    c->sim = s;
    c->calls = calls;
    c->owner = owner;
}
