// SPDX-License-Identifier: Apache-2.0
/*
 * The gateway's turn. Frames that have arrived are handled by the modules (handlers.c). Then
 * gateway_turn sends everything at once: publishes to leaders, credit to partitions, results to sessions.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "gateway/consume/consume.h"
#include "gateway/gateway.h"
#include "gateway/handlers.h"
#include "gateway/links/links.h"
#include "gateway/publish/publish.h"
#include "gateway/requests/requests.h"
#include "gateway/routes/routes.h"
#include "gateway/session/session.h"
#include "peering/security.h"
#include "proto/batch.h"

enum {
    GATEWAY_MEMORY_SHARE = 4, /* the gateways use 1/4 of the node's memory */
    GATEWAY_WINDOW_SHARE = 8, /* a session may use 1/8 of the memory for publishes */
    GATEWAY_FRAME_BYTES_MIN = 1048576
};

#define GATEWAY_STOP_US (800 * USEC_MS) /* for clients to leave after GOAWAY; a node stops within 2 s */

struct gateway_timers {
    struct gateway *gateway;
    struct loop_timer tick_timer, stop_timer;
    usec_t next_retry, next_scan;
    void (*stopped)(void *ctx); /* NULL once it has been called */
    void *ctx;
};

/* ---- the turn ---- */

void gateway_turn(struct gateway *g) {
    publish_turn(g);
    consume_turn(g);
    publish_send_results(g);
    parked_turn(g);
    unsigned needs = sessions_tick_need(g) | routes_tick_need(g) | publish_tick_need(g) |
                     consume_tick_need(g) | requests_tick_need(g);
    usec_t soon = loop_now(g->loop) + GATEWAY_TICK_US;
    if (!(needs & TICK_SOON) && soon < g->timers->next_retry)
        soon = g->timers->next_retry;
    if (needs && g->timers->tick_timer.at > soon)
        loop_timer_start(g->loop, &g->timers->tick_timer, soon);
}

/* ---- time ---- */

static size_t counted_bytes(const struct gateway *g) {
    return links_memory(g) + sessions_memory(g) + routes_table(g)->memory + publish_memory(g) +
           consume_memory(g);
}

static void on_tick(struct loop_timer *timer) {
    struct gateway *g = ENCLOSING(timer, struct gateway_timers, tick_timer)->gateway;
    usec_t now = loop_now(g->loop);
    publish_tick(g);
    routes_tick(g);
    requests_advance(g);
    parked_retry(g);
    lookups_tick(g);
    site_tick(g);
    if (now >= g->timers->next_retry) {
        g->timers->next_retry = now + GATEWAY_RETRY_US;
        consume_retry(g);
    }
    sessions_tick(g, now >= g->timers->next_scan);
    if (now >= g->timers->next_scan) {
        g->timers->next_scan = now + GATEWAY_SCAN_US;
        redirects_scan(g);
        controller_scan(g);
        loop_count(g->loop);
        counters_set(COUNTER_buffered_bytes, publish_buffered_bytes(g));
        counters_set(COUNTER_memory_counted_bytes, counted_bytes(g));
        counters_set(COUNTER_buffered_limit_bytes, g->publish_bytes);
        counters_set(COUNTER_sessions_limit, sessions_limit(g));
    }
    /* gateway_turn advances this when there is work */
    loop_timer_start(g->loop, timer, g->timers->next_scan);
}

/* ---- start and stop ---- */

static size_t at_least(size_t value, size_t least) {
    return value > least ? value : least;
}

static void on_stopped(struct loop_timer *timer) {
    struct gateway *g = ENCLOSING(timer, struct gateway_timers, stop_timer)->gateway;
    void (*stopped)(void *ctx) = g->timers->stopped;
    g->timers->stopped = NULL;
    routes_return_lease(g);
    if (stopped)
        stopped(g->timers->ctx);
}

struct gateway *gateway_new(const struct gateway_options *options, struct err_detail *detail) {
    static struct security no_security;
    struct gateway *g = xcalloc(1, sizeof *g);
    const struct config *c = options->config;
    const struct config_address *a = &c->listen_client;
    char url[CONFIG_HOST_BYTES_MAX + 32];
    g->handlers = &gateway_handlers;
    g->loop = options->loop;
    g->index = options->index;
    g->instance = options->instance;
    g->token = options->token;
    g->config = c;
    g->count = c->gateways ? c->gateways : 1;
    g->security = options->security ? options->security : &no_security;
    /* half of the gateway's memory is for publishes, the rest for deliveries, incomplete frames and shared messages */
    size_t memory = c->memory_bytes_max / GATEWAY_MEMORY_SHARE / g->count;
    g->message_bytes_max = c->message_bytes_max;
    g->map.consumer_timeout = c->consumer_timeout;
    g->batch_bytes_max = at_least(c->message_bytes_max + BATCH_HEADER_BYTES + GATEWAY_FRAME_SLACK_BYTES,
                                  GATEWAY_FRAME_BYTES_MIN);
    g->publish_bytes = at_least(memory / 2, 2 * g->batch_bytes_max);
    g->window_bytes = at_least(g->publish_bytes / GATEWAY_WINDOW_SHARE, g->batch_bytes_max);
    g->queue_bytes = at_least(memory / 4, g->batch_bytes_max);

    links_init(g);
    sessions_init(g, at_least(memory / 8, 2 * g->batch_bytes_max), memory / 8);
    routing_init(g);
    publish_init(g);
    consume_init(g, memory / 8);
    requests_init(g);
    g->timers = xmalloc(sizeof *g->timers);
    *g->timers = (struct gateway_timers){.gateway = g,
                                         .tick_timer.fire = on_tick,
                                         .stop_timer.fire = on_stopped,
                                         .stopped = options->stopped,
                                         .ctx = options->ctx};
    if (options->client_url)
        snprintf(url, sizeof url, "%s", options->client_url);
    else
        snprintf(url, sizeof url, strchr(a->host, ':') ? "tcp://[%s]:%u" : "tcp://%s:%u", a->host, a->port);
    if (!sessions_open(g, url, options->local_path, detail)) {
        gateway_free(g);
        return NULL;
    }
    loop_timer_start(g->loop, &g->timers->tick_timer, loop_now(g->loop) + GATEWAY_TICK_US);
    return g;
}

void gateway_free(struct gateway *g) {
    loop_timer_stop(g->loop, &g->timers->tick_timer);
    loop_timer_stop(g->loop, &g->timers->stop_timer);
    sessions_close(g);
    links_disconnect(g);

    requests_free(g);
    consume_free(g);
    publish_free(g);
    routing_free(g);
    sessions_free(g);
    links_free(g);
    map_free(&g->map);
    free(g->timers);
    free(g);
}

const char *gateway_url(const struct gateway *g) {
    return sessions_url(g);
}

bool gateway_settled(const struct gateway *g) {
    return g->map.known;
}

void gateway_keys(struct gateway *g, const struct key_texts *texts) {
    logins_set_keys(g, texts);
}

void gateway_peer_up(struct gateway *g, const char *role, unsigned index, const char *path) {
    if (strcmp(role, "controller") == 0)
        controller_up(g, path);
    else if (strcmp(role, "shard") == 0)
        shards_local_up(g, index, path);
}

void gateway_peer_down(struct gateway *g, const char *role, unsigned index, const char *path) {
    if (strcmp(role, "controller") == 0)
        controller_down(g, path);
    else if (strcmp(role, "shard") == 0)
        shards_local_down(g, index, path);
}

/* Clients connect to other nodes by themselves. Until then, they still get their receipts. */
void gateway_stop(struct gateway *g) {
    if (g->stopping)
        return;
    g->stopping = true;
    sessions_stop_listening(g);
    sessions_goaway(g, TEXT_NODE_STOPS);
    usec_t wait = sessions_first(g) ? GATEWAY_STOP_US : 0;
    loop_timer_start(g->loop, &g->timers->stop_timer, loop_now(g->loop) + wait);
}

void gateway_last_session_ended(struct gateway *g) {
    if (g->stopping)
        loop_timer_start(g->loop, &g->timers->stop_timer, loop_now(g->loop));
}
