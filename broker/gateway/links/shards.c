// SPDX-License-Identifier: Apache-2.0
/*
 * Connections to shards: of this node over local sockets, whose paths the supervisor sends; of other nodes
 * over TCP, with addresses from the map. They are restored when they break. A shard is identified by the
 * member id in its WELCOME, because the map names leaders by that id.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"
#include "testing/mutation.h"
#include "wire/refusal.h"

struct shard_link *shards_connected(const struct gateway *g, uint64_t member) {
    struct shard_link *l;
    HASH_FIND(hh, g->by_member, &member, sizeof member, l);
    return l && link_is_open(l->link) ? l : NULL;
}

struct shard_link *shards_leader(const struct gateway *g, const struct map_partition *p) {
    return p->leader && p->led ? shards_connected(g, p->leader) : NULL;
}

bool shards_give_up(struct shard_link *l, usec_t sent_at, usec_t least) {
    usec_t now = loop_now(l->gateway->loop);
    if (now < patience_end(&l->patience, sent_at, least))
        return false;
    l->gave_up_at = now;
    return true;
}

void shards_unawaited_reply(struct shard_link *l) {
    usec_t now = loop_now(l->gateway->loop);
    if (now < l->gave_up_at + PATIENCE_USEC_MAX)
        patience_note_reply(&l->patience, now - PATIENCE_USEC_MAX, now);
}

struct shard_link *shards_owner(const struct gateway *g, uint64_t owner) {
    struct shard_link *l;
    DL_FOREACH(g->shards, l) {
        if (l->owner == owner && l->link)
            return l;
    }
    return NULL;
}

static struct shard_link *find_shard(const struct gateway *g, const char *node, unsigned index) {
    struct shard_link *l;
    DL_FOREACH(g->shards, l) {
        if (l->index == index && strcmp(l->node, node) == 0)
            return l;
    }
    return NULL;
}

/* ---- up and down ---- */

static void mark_down(struct shard_link *l) {
    struct gateway *g = l->gateway;
    struct map_partition *p, *tmp;
    if (!l->link)
        return;
    l->link = NULL;
    l->down_since = loop_now(g->loop);
    HASH_DEL(g->by_member, l);
    counters_sub(COUNTER_links, 1);
    inflight_forget(&g->inflight, l->owner);
    HASH_ITER(hh, g->map.partitions, p, tmp) {
        if (p->leader != l->member)
            continue;
        p->led = false;
        gateway_leader_lost(g, p);
    }
}

/* ---- frames ---- */

/* False: the link is closed. */
static bool generation_fits(struct shard_link *l, struct link *link) {
    if (l->generation == l->gateway->site.generation || MUTATED(generation_ignored))
        return true;
    link_close(link, ERR_STALE, TEXT_OTHER_GENERATION);
    return false;
}

static void on_welcome(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx, *other;
    struct gateway *g = l->gateway;
    const Mr__Welcome *m = header;
    struct hello ours = hello_of_nodes();
    struct hello_agreed agreed;
    if (!security_vouches(link, m->identity) || hello_welcomed(link, &ours, m, &agreed) != ERR_OK)
        return;
    if (!m->identity || m->identity->member == 0 || strcmp(m->identity->role, "shard") != 0) {
        link_close(link, ERR_PROTOCOL, "the peer is not a shard");
        return;
    }
    /* It has a new disk, which may belong to another cluster: the ids of its partitions would mean others. */
    if (strcmp(l->node, g->config->node) != 0 && !map_find_shard(&g->map, m->identity->member)) {
        link_close(link, ERR_STALE, TEXT_OTHER_SHARD);
        return;
    }
    l->generation = m->identity->generation;
    if (!generation_fits(l, link))
        return;
    dialer_settled(l->dialer);
    l->show_request = 0;
    l->peeks = 0;
    HASH_FIND(hh, g->by_member, &m->identity->member, sizeof m->identity->member, other);
    if (other) {
        /* the same journal at two addresses: keep the newer connection */
        struct link *old = other->link;
        mark_down(other);
        link_close(old, ERR_CLOSED, TEXT_NEWER_LINK);
    }
    if (l->instance != m->identity->instance)
        l->silences = 0; /* the process has ended the previous link, not the path */
    l->instance = m->identity->instance;
    l->up_since = loop_now(g->loop);
    l->link = link;
    l->member = m->identity->member;
    l->owner = gateway_next_number(g);
    HASH_ADD(hh, g->by_member, member, sizeof l->member, l);
    counters_add(COUNTER_links, 1);
    if (l->silences) /* see shard/core/progress.h */
        SEND(link, attach_done, .after_silence = true);
    /* next, the shard sends Led with the partitions that it leads */
}

static void on_fail(void *ctx, struct link *link, const void *header, struct body *body) {
    const struct shard_link *l = ctx;
    const Mr__Fail *m = header;
    log_warn("node %s, shard/%u: %s (%s)", l->node, l->index, m->text, err_name((int)m->code));
}

static void on_goaway(void *ctx, struct link *link, const void *header, struct body *body) {
    /* nothing to do: NotLeading, Led and the map report the changes of leaders */
}

void on_led(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__Led *m = header;
    for (size_t i = 0; i < m->n_leading; i++) {
        uint64_t id = m->leading[i]->partition;
        struct map_partition *known = map_find_partition(&g->map, id);
        uint64_t epoch = m->leading[i]->epoch;
        if (known && (known->epoch < epoch || (known->epoch == epoch && known->leader != l->member)))
            gateway_leader_lost(g, known);
        struct map_partition *p = map_led(&g->map, id, epoch, l->member);
        if (p)
            gateway_leader_found(g, p);
    }
    Mr__AttachDone done = MR__ATTACH_DONE__INIT;
    done.leading = m->leading;
    done.n_leading = m->n_leading;
    frame_send_attach_done(l->link, &done, NULL, 0);
}

void on_not_leading(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__NotLeading *m = header;
    for (size_t i = 0; i < m->n_partitions; i++)
        if (map_not_leading(&l->gateway->map, m->partitions[i], l->member))
            gateway_leader_lost(l->gateway, map_find_partition(&l->gateway->map, m->partitions[i]));
    for (size_t i = 0; i < m->n_without_room; i++) {
        const struct map_partition *p = map_find_partition(&l->gateway->map, m->without_room[i]);
        if (p && p->leader == l->member && !p->led)
            publish_without_room(l->gateway, p);
    }
}

void on_partition_loads(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__PartitionLoads *m = header;
    for (size_t i = 0; i < m->n_loads; i++)
        map_load(&l->gateway->map, m->loads[i]->partition, m->loads[i]->wait_us);
}

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_WELCOME] = on_welcome,
    [FRAME_FAIL] = on_fail,
    [FRAME_PING] = on_ping,
};

#define X(name, number, message, lower) [FRAME_##name] = on_##lower,
static const frame_handler from_shard[FRAME_TYPES] = {
    [FRAME_FAIL] = on_fail, [FRAME_PING] = on_ping, [FRAME_GOAWAY] = on_goaway, FRAMES_FROM_SHARD(X)};
#undef X

/* ---- the connection ---- */

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    struct shard_link *l = ctx;
    l->clock = (struct remote_clock){0};
    gateway_send_hello(l->gateway, link);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct shard_link *l = ctx;
    if (l->link && l->link != link)
        return;
    frame_dispatch(l->link ? from_shard : before_welcome, l, link, frame);
}

static void note_redirect(struct gateway *g, const char *why, usec_t pause) {
    g->next_redirect = loop_now(g->loop) + pause;
    log_warn("%s: sending clients to other nodes", why);
}

/* Other gateways may reach the shard. Clients connect to them, or to this one again if they have no choice. */
static void redirect_clients(const struct shard_link *l, usec_t pause) {
    char why[ERR_DETAIL_BYTES];
    snprintf(why, sizeof why, "this node cannot reach node %s, shard/%u", l->node, l->index);
    note_redirect(l->gateway, why, pause);
    sessions_goaway(l->gateway, why);
}

static bool may_redirect(const struct gateway *g) {
    return !g->stopping && !g->site.refusal[0] && g->sessions && loop_now(g->loop) >= g->next_redirect;
}

/* If only this end's bytes are lost, the shard notices the silence, and closes the link without a reason. */
static bool may_be_silence(const struct shard_link *l, const struct link_end *end) {
    const struct gateway *g = l->gateway;
    if (end->cause != LINK_END_PEER)
        return end->cause == LINK_END_TIMEOUT;
    bool remote = strcmp(l->node, g->config->node) != 0;
    return remote && loop_now(g->loop) - l->up_since >= config_times(g->config).silent_link;
}

static void count_silence(struct shard_link *l, const struct link_end *end) {
    struct gateway *g = l->gateway;
    bool soon = loop_now(g->loop) - l->down_since < config_times(g->config).repeated_silence;
    l->silences = !may_be_silence(l, end) ? 0 : soon ? l->silences + 1 : 1;
    if (l->silences < 2)
        return;
    log_event(LOG_WARN, EVENT_CONNECTION_FAILED, l->node,
              "connections to node %s fall silent again and again: large packets may be lost; check the MTU",
              l->node);
    if (may_redirect(g))
        redirect_clients(l, GATEWAY_REDIRECT_US);
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    struct shard_link *l = ctx;
    refusal_report_dial(dialer_url(dialer), end, was_up);
    if (was_up && end->cause == LINK_END_PROTOCOL)
        log_warn("link to node %s, shard/%u closed: %s", l->node, l->index, end->text);
    if (l->link)
        count_silence(l, end);
    mark_down(l);
}

static const struct dialer_handlers dialer_handlers = {.up = on_up, .frame = on_frame, .down = on_down};

static void connect_to(struct shard_link *l, const char *url) {
    if (l->dialer) {
        if (strcmp(dialer_url(l->dialer), url) != 0)
            dialer_redirect(l->dialer, url, NULL);
        return;
    }
    struct err_detail detail;
    struct dialer_options options = {
        .handlers = &dialer_handlers,
        .ctx = l,
        .link = {.security = security_of_nodes(l->gateway->options.security),
                 .silent = config_times(l->gateway->config).silent_link,
                 .frame_bytes = FRAME_BYTES_DEFAULT,
                 .header_bytes = FRAME_HEADER_BYTES_MAX,
                 .share_room = &l->gateway->shard_shares,
                 .queued_bytes = TALLY_COPY_PART * l->gateway->publish_bytes + LINK_QUEUED_BYTES_DEFAULT}};
    l->dialer = dialer_new(l->gateway->loop, url, &options, &detail);
    if (!l->dialer)
        log_error("node %s, shard/%u: %s", l->node, l->index, detail.text);
}

static struct shard_link *find_or_add_shard(struct gateway *g, const char *node, unsigned index) {
    struct shard_link *l = find_shard(g, node, index);
    if (l)
        return l;
    l = xcalloc(1, sizeof *l);
    l->gateway = g;
    snprintf(l->node, sizeof l->node, "%s", node);
    l->index = index;
    l->down_since = loop_now(g->loop);
    DL_APPEND(g->shards, l);
    return l;
}

static void disconnect(struct shard_link *l) {
    mark_down(l);
    if (l->dialer)
        dialer_free(l->dialer);
    l->dialer = NULL;
}

void shards_local_up(struct gateway *g, unsigned index, const char *path) {
    struct shard_link *l = find_or_add_shard(g, g->config->node, index);
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (l->dialer && strcmp(dialer_url(l->dialer), url) != 0)
        disconnect(l); /* another process has replaced the shard */
    connect_to(l, url);
    if (l->dialer)
        dialer_hurry(l->dialer);
}

void shards_local_down(struct gateway *g, unsigned index, const char *path) {
    struct shard_link *l = find_shard(g, g->config->node, index);
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (l && l->dialer && strcmp(dialer_url(l->dialer), url) == 0)
        disconnect(l);
}

/* ---- shards in the map ---- */

static bool is_in_map(const struct gateway *g, const struct shard_link *l) {
    for (const struct map_shard *s = g->map.shards; s; s = s->hh.next)
        if (s->index == l->index && strcmp(s->node, l->node) == 0)
            return true;
    return false;
}

static void remove_link(struct gateway *g, struct shard_link *l) {
    disconnect(l);
    DL_DELETE(g->shards, l);
    free(l);
}

static bool runs(const struct map_shard *s) {
    return s->alive || (s->reached_elsewhere && !MUTATED(own_view_trusted));
}

void shards_follow_map(struct gateway *g) {
    struct shard_link *l, *tmp;
    char url[MAP_ADDRESS_BYTES + 8];
    for (const struct map_shard *s = g->map.shards; s; s = s->hh.next) {
        if (strcmp(s->node, g->config->node) == 0 || s->address[0] == 0 || !site_uses_node(g, s->node))
            continue;
        l = find_or_add_shard(g, s->node, s->index);
        snprintf(url, sizeof url, "tcp://%s", s->address);
        connect_to(l, url);
        l->runs_since = runs(s) ? MIN(l->runs_since, loop_now(g->loop)) : USEC_NEVER;
        if (runs(s) && !l->link && l->dialer)
            dialer_hurry(l->dialer); /* it is alive again: do not wait for the back-off */
    }
    DL_FOREACH_SAFE(g->shards, l, tmp) {
        bool local = strcmp(l->node, g->config->node) == 0; /* the supervisor reports these */
        if (!local && !(is_in_map(g, l) && site_uses_node(g, l->node)))
            remove_link(g, l);
        else if (l->link && !generation_fits(l, l->link))
            mark_down(l);
        else if (local && !l->link && l->dialer && (g->site.name[0] || g->site.generation))
            dialer_hurry(l->dialer); /* the shard may have waited for the generation */
    }
}

/* A shard that the map names as a leader, but that is unreachable from this node. Clients gain nothing by moving
 * if no node reaches the shard, or if it has just returned and is being dialled. */
static const struct shard_link *unreachable_leader(const struct gateway *g, usec_t now) {
    const struct shard_link *down = g->shards;
    while (down && down->link)
        down = down->next;
    for (const struct map_partition *p = down ? g->map.partitions : NULL; p; p = p->hh.next) {
        if (p->leader == 0 || p->led)
            continue;
        const struct map_shard *s = map_find_shard(&g->map, p->leader);
        const struct shard_link *l = s && runs(s) ? find_shard(g, s->node, s->index) : NULL;
        if (l && !l->link && now - MAX(l->down_since, l->runs_since) > GATEWAY_UNREACHABLE_US)
            return l;
    }
    return NULL;
}

/* An unreachable shard, if this node has also been without a controller for longer than an election takes.
 * The map is then outdated: that shard may lead the partitions that the map still assigns to this node. */
static const struct shard_link *unreachable_successor(const struct gateway *g, usec_t now) {
    const struct shard_link *l;
    usec_t long_ago = now - config_times(g->config).silent_link;
    if (g->lease_until > long_ago)
        return NULL;
    DL_FOREACH(g->shards, l) {
        if (!l->link && l->down_since < long_ago)
            return l;
    }
    return NULL;
}

static bool has_other_nodes(const struct gateway *g) {
    if (g->map.known)
        return HASH_COUNT(g->map.nodes) > 1;
    return g->config->initial_count > 1 || g->config->join_count;
}

/* Clients that are being served stay, because the other nodes may lack their controllers too. */
static void redirect_waiting_clients(struct gateway *g) {
    const char *why = "the controller of this node does not run";
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions, s, tmp) {
        bool waits = !g->map.known || s->parked || s->requests;
        if (!waits || s->sent_away)
            continue;
        if (may_redirect(g))
            note_redirect(g, why, GATEWAY_REDIRECT_US);
        session_goaway(s, why);
    }
}

/* A controller that cannot read its journal does not start. Then this gateway gets no map and no replies. */
static void check_own_controller(struct gateway *g, usec_t now) {
    if (g->controller_link)
        g->controller_missed_since = 0;
    else if (!g->controller_missed_since)
        g->controller_missed_since = loop_now(g->loop);
    else if (now - g->controller_missed_since > GATEWAY_ORPHANED_US && has_other_nodes(g) && may_redirect(g))
        redirect_waiting_clients(g);
}

void shards_scan(struct gateway *g) {
    usec_t now = loop_now(g->loop) - loop_late(g->loop);
    const struct shard_link *leader = unreachable_leader(g, now);
    const struct shard_link *unreachable = leader ? leader : unreachable_successor(g, now);
    if (!g->cut_off)
        g->cut_off_since = now;
    g->cut_off = unreachable != NULL;
    /* The first pauses are short, because the other end of a broken path sends its clients here. */
    usec_t pause = leader ? MIN(now - g->cut_off_since, GATEWAY_REDIRECT_US) : GATEWAY_REDIRECT_US;
    if (unreachable && may_redirect(g))
        redirect_clients(unreachable, pause);
    check_own_controller(g, now);
}

void shards_close(struct gateway *g) {
    struct shard_link *l, *tmp;
    DL_FOREACH_SAFE(g->shards, l, tmp)
    remove_link(g, l);
}
