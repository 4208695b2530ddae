// SPDX-License-Identifier: Apache-2.0
/* The gateway's process: its loop, and events from the supervisor. */
#include <poll.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/xalloc.h"
#include "config/memory.h"
#include "gateway/gateway.h"
#include "peering/security.h"
#include "supervisor/child.h"
#include "supervisor/footprint.h"
#include "wire/loop.h"
#include "wire/turn_meter.h"
#include "wire/worker.h"

#define MAIN_DRAIN_US (1 * USEC_S)

struct gateway_process {
    struct child *child;
    struct loop *loop;
    struct gateway *gateway;
    struct security security;
    struct loop_watch watch;
    struct loop_timer beat;
};

const struct gateway *gateway_of_process(const struct gateway_process *p) {
    return p->gateway;
}

static void on_turn(void *ctx, struct loop *loop) {
    struct gateway_process *p = ctx;
    child_turn(p->child, loop_now(loop));
    if (!p->gateway)
        return;
    gateway_turn(p->gateway);
    if (gateway_settled(p->gateway))
        child_settled(p->child);
}

static void on_child(struct loop_watch *watch, short ready) {
    struct gateway_process *p =
        (struct gateway_process *)((char *)watch - offsetof(struct gateway_process, watch));
    struct child_event e;
    while (child_next(p->child, &e)) {
        switch (e.kind) {
        case CHILD_EVENT_STOP:
            gateway_stop(p->gateway);
            child_released(p->child);
            break;
        case CHILD_EVENT_PEER_UP:
            gateway_peer_up(p->gateway, e.peer.role, e.peer.index, e.peer.path);
            break;
        case CHILD_EVENT_PEER_DOWN:
            gateway_peer_down(p->gateway, e.peer.role, e.peer.index, e.peer.path);
            break;
        case CHILD_EVENT_ORDERED:
        case CHILD_EVENT_TERMS:
            break; /* for other roles */
        case CHILD_EVENT_KEYS:
            security_renew(&p->security, child_config(p->child), "gateway", child_keys(p->child));
            if (child_keys(p->child))
                gateway_keys(p->gateway, child_keys(p->child));
            break;
        }
    }
}

static void on_beat(struct loop_timer *timer) {
    struct gateway_process *p =
        (struct gateway_process *)((char *)timer - offsetof(struct gateway_process, beat));
    memory_tick(footprint_is_over(p->child));
    security_remind(&p->security);
    loop_timer_start_lazy(p->loop, timer, child_beat_interval(p->child));
}

static void on_stopped(void *ctx) {
    struct gateway_process *p = ctx;
    loop_stop(p->loop);
}

struct gateway_process *gateway_process_open(struct child *child, int *exit_code) {
    struct err_detail detail = {0};
    struct gateway_process *p = xcalloc(1, sizeof *p);
    p->child = child;
    p->loop = loop_new(&(struct loop_options){.turn = on_turn, .ctx = p});
    bool secured =
        security_load(&p->security, child_config(child), "gateway", child_keys(child), &detail) == ERR_OK;
    /* Anybody can start a TLS handshake with a gateway. A separate thread does them, so that they do not
     * delay messages. */
    if (secured && security_of_clients(&p->security))
        p->security.clients.worker = worker_new();
    if (secured)
        p->gateway = gateway_new(&(struct gateway_options){.loop = p->loop,
                                                           .security = &p->security,
                                                           .config = child_config(child),
                                                           .index = child_index(child),
                                                           .instance = child_instance(child),
                                                           .token = child_token(),
                                                           .local_path = child_own_path(child),
                                                           .stopped = on_stopped,
                                                           .ctx = p},
                                 &detail);
    if (!p->gateway) {
        log_error("gateway cannot start: %s", detail.text);
        *exit_code = secured ? 1 : CHILD_EXIT_OPERATOR;
        return NULL;
    }
    if (child_keys(child))
        gateway_keys(p->gateway, child_keys(child));
    p->watch = (struct loop_watch){.fd = child_fd(child), .events = POLLIN, .fire = on_child};
    loop_watch_start(p->loop, &p->watch);
    p->beat.fire = on_beat;
    loop_timer_start(p->loop, &p->beat, loop_now(p->loop));
    return p;
}

void gateway_process_close(struct gateway_process *p) {
    loop_timer_stop(p->loop, &p->beat);
    loop_watch_stop(p->loop, &p->watch);
    gateway_free(p->gateway);
    p->gateway = NULL;
    loop_drain(p->loop, MAIN_DRAIN_US);
    worker_free(p->security.clients.worker);
    security_close(&p->security);
    free(p);
}

int gateway_main(struct child *child) {
    int exit_code = 0;
    loop_block_signals();
    struct gateway_process *p = gateway_process_open(child, &exit_code);
    if (!p)
        return exit_code;
    child_ready(child);
    turn_meter_start(p->loop);
    loop_run(p->loop);
    gateway_process_close(p);
    return 0;
}
