// SPDX-License-Identifier: Apache-2.0
/*
 * The gateway's turn. Frames that have arrived are handled (sessions.c, shards.c, controller.c). Then
 * gateway_turn sends everything at once: publishes to leaders, credit to partitions, results to sessions.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"
#include "proto/batch.h"

enum { GATEWAY_FRAME_BYTES_MIN = 1048576 };

uint64_t gateway_next_number(struct gateway *g) {
    return ++g->last_number;
}

void gateway_identity(const struct gateway *g, Mr__Identity *out) {
    mr__identity__init(out);
    out->cluster = (char *)(uintptr_t)g->config->cluster;
    out->cluster_id = g->cluster_id;
    out->node = (char *)(uintptr_t)g->config->node;
    out->role = (char *)"gateway";
    out->generation = g->site.generation;
    out->index = g->options.index;
    out->instance = g->options.instance;
}

void gateway_send_hello(const struct gateway *g, struct link *link) {
    struct hello ours = hello_of_nodes();
    Mr__Hello m = MR__HELLO__INIT;
    Mr__Identity identity;
    gateway_identity(g, &identity);
    m.identity = &identity;
    m.name = identity.node;
    hello_send(link, &ours, &m);
}

void on_ping(void *ctx, struct link *link, const void *header, struct body *body) {
    const Mr__Ping *m = header;
    Mr__Pong pong = MR__PONG__INIT;
    pong.sent_at = m->sent_at;
    frame_send_pong(link, &pong, NULL, 0);
}

void *message_copy(const void *message) {
    const ProtobufCMessage *m = message;
    size_t size = protobuf_c_message_get_packed_size(m);
    uint8_t *packed = xmalloc(size + 1);
    protobuf_c_message_pack(m, packed);
    void *copy = protobuf_c_message_unpack(m->descriptor, NULL, size, packed);
    free(packed);
    return copy;
}

/* ---- the turn ---- */

/* Whether a tick has anything to do before the next scan. */
static bool has_chores(const struct gateway *g) {
    bool retries = g->consumers.unfinished || g->pending_acks.all || g->inflight.count;
    return retries || g->pacing || g->traffic.rows || g->site.lingers_until;
}

void gateway_turn(struct gateway *g) {
    publish_turn(g);
    consume_turn(g);
    sessions_send_results(g);
    parked_turn(g);
    bool waits = g->inflight.bytes || g->map.slow || g->map.changed || g->queries || g->stats ||
                 g->requests || g->parked.all || g->oldest_change.confirm || g->site.changed;
    usec_t soon = loop_now(g->loop) + GATEWAY_TICK_US;
    if (!waits && soon < g->next_retry)
        soon = g->next_retry;
    if ((waits || has_chores(g)) && g->tick_timer.at > soon)
        loop_timer_start(g->loop, &g->tick_timer, soon);
}

/* ---- changes of leaders ---- */

void gateway_leader_lost(struct gateway *g, struct map_partition *p) {
    map_loads_change(&g->map, p->mailbox);
    inflight_lost(&g->inflight, p->id);
    consume_leader_lost(g, p);
    partition_queries_leader_lost(g, p);
}

void gateway_leader_found(struct gateway *g, struct map_partition *p) {
    if (!shards_leader(g, p))
        return;
    map_loads_change(&g->map, p->mailbox);
    inflight_leader(&g->inflight, p->id);
    consume_leader_found(g, p);
    partition_queries_leader_found(g, p);
}

void gateway_mailbox_removed(struct gateway *g, struct map_mailbox *box) {
    consume_mailbox_removed(g, box);
    lookups_mailbox_removed(box);
    for (size_t i = 0; i < box->partition_count; i++)
        if (box->partitions[i])
            publish_refuse_all(g, box->partitions[i], map_lacks(&g->map), TEXT_MAILBOX_DELETED);
}

/* ---- time ---- */

static size_t counted_bytes(const struct gateway *g) {
    enum { SESSION_BYTES = 9 << 10, TLS_SESSION_BYTES = 20 << 10 }; /* measured, with an idle link */
    size_t each_session = g->config->tls_folder[0] ? TLS_SESSION_BYTES : SESSION_BYTES;
    size_t sessions = HASH_COUNT(g->sessions) * each_session + g->queued + g->partial;
    size_t shared = g->client_shares.bytes + g->shard_shares.bytes;
    size_t publishes = g->inflight.bytes + g->inflight.count * sizeof(struct publish) + g->parked_bytes;
    return sessions + shared + publishes + g->exchanges.memory + consumers_memory(&g->consumers);
}

static void on_tick(struct loop_timer *timer) {
    struct gateway *g = (struct gateway *)((char *)timer - offsetof(struct gateway, tick_timer));
    usec_t now = loop_now(g->loop);
    publish_tick(g);
    routes_confirm(g, 0);
    partition_queries_tick(g);
    stats_tick(g);
    controller_tick(g);
    parked_retry(g);
    lookups_tick(g);
    site_tick(g);
    if (now >= g->next_retry) {
        g->next_retry = now + GATEWAY_RETRY_US;
        consume_retry(g);
    }
    if (now >= g->next_scan || g->pacing)
        sessions_scan(g);
    if (now >= g->next_scan) {
        g->next_scan = now + GATEWAY_SCAN_US;
        shards_scan(g);
        controller_scan(g);
        loop_count(g->loop);
        counters_set(COUNTER_buffered_bytes, g->inflight.bytes + g->parked_bytes);
        counters_set(COUNTER_memory_counted_bytes, counted_bytes(g));
        counters_set(COUNTER_buffered_limit_bytes, g->publish_bytes);
        counters_set(COUNTER_sessions_limit, sessions_limit(g));
    }
    loop_timer_start(g->loop, timer, g->next_scan); /* gateway_turn advances this when there is work */
}

/* ---- start and stop ---- */

static size_t at_least(size_t value, size_t least) {
    return value > least ? value : least;
}

static void on_stopped(struct loop_timer *timer) {
    struct gateway *g = (struct gateway *)((char *)timer - offsetof(struct gateway, stop_timer));
    if (g->stopped)
        return;
    g->stopped = true;
    if (g->options.stopped)
        g->options.stopped(g->options.ctx);
}

struct gateway *gateway_new(const struct gateway_options *options, struct err_detail *detail) {
    struct gateway *g = xcalloc(1, sizeof *g);
    const struct config *c = options->config;
    const struct config_address *a = &c->listen_client;
    char url[CONFIG_HOST_BYTES_MAX + 32];
    g->options = *options;
    g->loop = g->connection_limits.loop = options->loop;
    g->config = c;
    g->count = c->gateways ? c->gateways : 1;
    g->options.security = options->security ? options->security : &g->no_security;
    /* half of the gateway's memory is for publishes, the rest for deliveries, incomplete frames and shared messages */
    size_t memory = c->memory_bytes_max / GATEWAY_MEMORY_SHARE / g->count;
    g->message_bytes_max = c->message_bytes_max;
    g->map.consumer_timeout = c->consumer_timeout;
    g->batch_bytes_max = at_least(c->message_bytes_max + BATCH_HEADER_BYTES + GATEWAY_FRAME_SLACK_BYTES,
                                  GATEWAY_FRAME_BYTES_MIN);
    g->publish_bytes = at_least(memory / 2, 2 * g->batch_bytes_max);
    g->window_bytes = at_least(g->publish_bytes / GATEWAY_WINDOW_SHARE, g->batch_bytes_max);
    g->queue_bytes = at_least(memory / 4, g->batch_bytes_max);
    g->partial_bytes = at_least(memory / 8, 2 * g->batch_bytes_max);
    g->client_shares.limit = memory / 8;
    consumers_init(&g->consumers, memory / 8 < GATEWAY_LENT_BYTES_MAX ? memory / 8 : GATEWAY_LENT_BYTES_MAX);
    if (options->client_url)
        snprintf(url, sizeof url, "%s", options->client_url);
    else
        snprintf(url, sizeof url, strchr(a->host, ':') ? "tcp://[%s]:%u" : "tcp://%s:%u", a->host, a->port);
    if (!sessions_open(g, url, detail)) {
        free(g);
        return NULL;
    }
    g->tick_timer.fire = on_tick;
    g->retry_timer.fire = on_publish_retry;
    g->stop_timer.fire = on_stopped;
    g->lease_timer.fire = on_lease_end;
    loop_timer_start(g->loop, &g->tick_timer, loop_now(g->loop) + GATEWAY_TICK_US);
    return g;
}

void gateway_free(struct gateway *g) {
    loop_timer_stop(g->loop, &g->turn_timer);
    loop_timer_stop(g->loop, &g->tick_timer);
    loop_timer_stop(g->loop, &g->retry_timer);
    loop_timer_stop(g->loop, &g->stop_timer);
    loop_timer_stop(g->loop, &g->lease_timer);
    sessions_close(g);
    loop_timer_stop(g->loop, &g->list_timer);
    loop_timer_stop(g->loop, &g->rights_timer);
    shards_close(g);
    controller_close(g);
    inflight_free(&g->inflight);
    pending_acks_free(&g->pending_acks);
    consumers_free(&g->consumers);
    loop_timer_stop(g->loop, &g->reader_reports.timer);
    free(g->reader_reports.consumers);
    map_free(&g->map);
    vhosts_free(&g->vhosts);
    passwords_free(g);
    connection_limits_free(&g->connection_limits);
    users_free(&g->users);
    exchanges_free(&g->exchanges);
    encoder_free(&g->routes.news.bytes);
    free(g->administrators);
    CHECK(!g->requests && !g->queries && !g->stats && !g->parked.all);
    free(g);
}

const char *gateway_url(const struct gateway *g) {
    return g->url;
}

bool gateway_settled(const struct gateway *g) {
    return g->map.known;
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
    usec_t wait = g->sessions ? GATEWAY_STOP_US : 0;
    loop_timer_start(g->loop, &g->stop_timer, loop_now(g->loop) + wait);
}
