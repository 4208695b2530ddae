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
#include "base/tally.h"
#include "base/xalloc.h"
#include "gateway/links/private.h"
#include "testing/mutation.h"
#include "wire/refusal.h"

struct shard_link *shards_first(const struct gateway *g) {
    return g->links->shards;
}

struct shard_link *shards_connected(const struct gateway *g, uint64_t member) {
    struct shard_link *l;
    HASH_FIND(hh, g->links->by_member, &member, sizeof member, l);
    return l && link_is_open(l->link) ? l : NULL;
}

struct shard_link *shards_leader(const struct gateway *g, const struct map_partition *p) {
    return p->leader && p->led ? shards_connected(g, p->leader) : NULL;
}

bool shards_give_up(struct shard_link *l, usec_t sent_at, usec_t least) {
    usec_t now = loop_now(l->gateway->loop);
    if (now < patience_end(&l->own->patience, sent_at, least))
        return false;
    l->own->gave_up_at = now;
    return true;
}

void shards_awaited_reply(struct shard_link *l, usec_t sent_at) {
    patience_note_reply(&l->own->patience, sent_at, loop_now(l->gateway->loop));
}

void shards_unawaited_reply(struct shard_link *l) {
    usec_t now = loop_now(l->gateway->loop);
    if (now < l->own->gave_up_at + PATIENCE_USEC_MAX)
        patience_note_reply(&l->own->patience, now - PATIENCE_USEC_MAX, now);
}

struct shard_link *shards_owner(const struct gateway *g, uint64_t owner) {
    struct shard_link *l;
    DL_FOREACH(g->links->shards, l) {
        if (l->owner == owner && l->link)
            return l;
    }
    return NULL;
}

static struct shard_link *find_shard(const struct gateway *g, const char *node, unsigned index) {
    struct shard_link *l;
    DL_FOREACH(g->links->shards, l) {
        if (l->index == index && strcmp(l->node, node) == 0)
            return l;
    }
    return NULL;
}

/* ---- up and down ---- */

static void mark_down(struct shard_link *l) {
    struct gateway *g = l->gateway;
    if (!l->link)
        return;
    l->link = NULL;
    l->own->down_since = loop_now(g->loop);
    HASH_DEL(g->links->by_member, l);
    counters_sub(COUNTER_links, 1);
    g->handlers->shard_down(l);
}

/* ---- frames ---- */

/* False: the link is closed. */
static bool generation_fits(struct shard_link *l, struct link *link) {
    if (l->own->generation == l->gateway->site.generation || MUTATED(generation_ignored))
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
    /* Another node has the address, or a new disk, which may belong to another cluster. */
    if (l->own->meant && l->own->meant != m->identity->member) {
        dialer_reject(l->own->dialer, TEXT_OTHER_SHARD);
        return;
    }
    l->own->generation = m->identity->generation;
    if (!generation_fits(l, link))
        return;
    dialer_settled(l->own->dialer);
    HASH_FIND(hh, g->links->by_member, &m->identity->member, sizeof m->identity->member, other);
    if (other) {
        /* the same journal at two addresses: keep the newer connection */
        struct link *old = other->link;
        mark_down(other);
        link_close(old, ERR_CLOSED, TEXT_NEWER_LINK);
    }
    if (l->own->instance != m->identity->instance)
        l->own->silences = 0; /* the process has ended the previous link, not the path */
    l->own->instance = m->identity->instance;
    l->own->up_since = loop_now(g->loop);
    l->link = link;
    l->member = m->identity->member;
    l->owner = gateway_next_number(g);
    HASH_ADD(hh, g->links->by_member, member, sizeof l->member, l);
    counters_add(COUNTER_links, 1);
    g->handlers->shard_up(l);
    if (l->own->silences) /* see shard/core/limits/progress.h */
        SEND(link, attach_done, .after_silence = true);
    /* next, the shard sends Led with the partitions that it leads */
}

void on_shard_fail(void *ctx, struct link *link, const void *header, struct body *body) {
    const struct shard_link *l = ctx;
    const Mr__Fail *m = header;
    log_warn("node %s, shard/%u: %s (%s)", l->node, l->index, m->text, err_name((int)m->code));
}

void on_shard_goaway(void *ctx, struct link *link, const void *header, struct body *body) {
    /* nothing to do: NotLeading, Led and the map report the changes of leaders */
}

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_WELCOME] = on_welcome,
    [FRAME_FAIL] = on_shard_fail,
    [FRAME_PING] = on_ping,
};

/* ---- the connection ---- */

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    struct shard_link *l = ctx;
    links_send_hello(l->gateway, link, l->own->meant);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct shard_link *l = ctx;
    if (l->link && l->link != link)
        return;
    frame_dispatch(l->link ? l->gateway->handlers->from_shard : before_welcome, l, link, frame);
}

/* If only this end's bytes are lost, the shard notices the silence, and closes the link without a reason. */
static bool may_be_silence(const struct shard_link *l, const struct link_end *end) {
    const struct gateway *g = l->gateway;
    if (end->cause != LINK_END_PEER)
        return end->cause == LINK_END_TIMEOUT;
    bool remote = strcmp(l->node, g->config->node) != 0;
    return remote && loop_now(g->loop) - l->own->up_since >= config_times(g->config).silent_link;
}

static bool leads_any(const struct shard_link *l) {
    for (const struct map_partition *p = l->gateway->map.partitions; p; p = p->hh.next)
        if (p->leader == l->member)
            return true;
    return false;
}

static void count_silence(struct shard_link *l, const struct link_end *end) {
    struct gateway *g = l->gateway;
    bool soon = loop_now(g->loop) - l->own->down_since < config_times(g->config).repeated_silence;
    l->own->silences = !may_be_silence(l, end) ? 0 : soon ? l->own->silences + 1 : 1;
    if (l->own->silences < 2)
        return;
    log_event(LOG_WARN, EVENT_CONNECTION_FAILED, l->node,
              "connections to node %s fall silent again and again: large packets may be lost; check the MTU",
              l->node);
    if (leads_any(l)) /* otherwise no client needs this path, and the far end may be the sick one */
        g->handlers->shard_often_silent(l);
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
    if (l->own->dialer) {
        if (strcmp(dialer_url(l->own->dialer), url) != 0)
            dialer_redirect(l->own->dialer, url, NULL);
        return;
    }
    struct err_detail detail;
    struct dialer_options options = {
        .handlers = &dialer_handlers,
        .ctx = l,
        .link = {.security = security_of_nodes(l->gateway->security),
                 .silent = config_times(l->gateway->config).silent_link,
                 .frame_bytes = FRAME_BYTES_DEFAULT,
                 .header_bytes = FRAME_HEADER_BYTES_MAX,
                 .share_room = &l->gateway->links->shard_shares,
                 .queued_bytes = TALLY_COPY_PART * l->gateway->publish_bytes + LINK_QUEUED_BYTES_DEFAULT}};
    l->own->dialer = dialer_new(l->gateway->loop, url, &options, &detail);
    if (!l->own->dialer)
        log_error("node %s, shard/%u: %s", l->node, l->index, detail.text);
}

static struct shard_link *find_or_add_shard(struct gateway *g, const char *node, unsigned index) {
    struct shard_link *l = find_shard(g, node, index);
    if (l)
        return l;
    l = xcalloc(1, sizeof *l);
    l->own = xcalloc(1, sizeof *l->own);
    l->gateway = g;
    snprintf(l->node, sizeof l->node, "%s", node);
    l->index = index;
    l->own->down_since = loop_now(g->loop);
    DL_APPEND(g->links->shards, l);
    return l;
}

static void disconnect(struct shard_link *l) {
    mark_down(l);
    if (l->own->dialer)
        dialer_free(l->own->dialer);
    l->own->dialer = NULL;
}

void shards_local_up(struct gateway *g, unsigned index, const char *path) {
    struct shard_link *l = find_or_add_shard(g, g->config->node, index);
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (l->own->dialer && strcmp(dialer_url(l->own->dialer), url) != 0)
        disconnect(l); /* another process has replaced the shard */
    connect_to(l, url);
    if (l->own->dialer)
        dialer_hurry(l->own->dialer);
}

void shards_local_down(struct gateway *g, unsigned index, const char *path) {
    struct shard_link *l = find_shard(g, g->config->node, index);
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (l && l->own->dialer && strcmp(dialer_url(l->own->dialer), url) == 0)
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
    DL_DELETE(g->links->shards, l);
    free(l->own);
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
        l->own->meant = s->member;
        snprintf(url, sizeof url, "tcp://%s", s->address);
        connect_to(l, url);
        l->own->runs_since = runs(s) ? MIN(l->own->runs_since, loop_now(g->loop)) : USEC_NEVER;
        if (runs(s) && !l->link && l->own->dialer)
            dialer_hurry(l->own->dialer); /* it is alive again: do not wait for the back-off */
    }
    DL_FOREACH_SAFE(g->links->shards, l, tmp) {
        bool local = strcmp(l->node, g->config->node) == 0; /* the supervisor reports these */
        if (!local && !(is_in_map(g, l) && site_uses_node(g, l->node)))
            remove_link(g, l);
        else if (l->link && !generation_fits(l, l->link))
            mark_down(l);
        else if (local && !l->link && l->own->dialer && (g->site.name[0] || g->site.generation))
            dialer_hurry(l->own->dialer); /* the shard may have waited for the generation */
    }
}

/* A shard that the map names as a leader, but that is unreachable from this node. Clients gain nothing by moving
 * if no node reaches the shard, or if it has just returned and is being dialled. */
const struct shard_link *shards_unreachable_leader(const struct gateway *g, usec_t now) {
    const struct shard_link *down = g->links->shards;
    while (down && down->link)
        down = down->next;
    for (const struct map_partition *p = down ? g->map.partitions : NULL; p; p = p->hh.next) {
        if (p->leader == 0 || p->led)
            continue;
        const struct map_shard *s = map_find_shard(&g->map, p->leader);
        const struct shard_link *l = s && runs(s) ? find_shard(g, s->node, s->index) : NULL;
        if (l && !l->link && now - MAX(l->own->down_since, l->own->runs_since) > GATEWAY_UNREACHABLE_US)
            return l;
    }
    return NULL;
}

/* An unreachable shard, if this node has also been without a controller for longer than an election takes.
 * The map is then outdated: that shard may lead the partitions that the map still assigns to this node. */
const struct shard_link *shards_unreachable_successor(const struct gateway *g, usec_t now) {
    const struct shard_link *l;
    usec_t long_ago = now - config_times(g->config).silent_link;
    if (g->lease_until > long_ago)
        return NULL;
    DL_FOREACH(g->links->shards, l) {
        if (!l->link && l->own->down_since < long_ago)
            return l;
    }
    return NULL;
}

void shards_close(struct gateway *g) {
    struct shard_link *l, *tmp;
    DL_FOREACH_SAFE(g->links->shards, l, tmp)
    remove_link(g, l);
}
