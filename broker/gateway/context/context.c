// SPDX-License-Identifier: Apache-2.0
/* The gateway's identity, lease and site. */
#include <stdio.h>
#include <string.h>

#include "gateway/context/context.h"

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
    out->index = g->index;
    out->instance = g->instance;
}

usec_t gateway_lease(const struct gateway *g) {
    return g->map.superseded ? 0 : g->lease_until;
}

bool gateway_has_lease(const struct gateway *g) {
    return g->map.confirmed && gateway_lease(g) > loop_now(g->loop);
}

void site_set(struct gateway *g, const Mr__MapSite *m) {
    struct site *site = &g->site;
    bool knows_successor = m->active[0] && strcmp(m->active, m->own) != 0;
    site->role = m->role;
    site->generation = m->generation;
    site->switching = m->switching;
    snprintf(site->name, sizeof site->name, "%s", m->own);
    if (m->role == MR__SITE_ROLE__SITE_SERVES)
        site->refusal[0] = 0;
    else
        snprintf(site->refusal, sizeof site->refusal, "site %.64s %s: the active site is %.64s", m->own,
                 m->role == MR__SITE_ROLE__SITE_STANDS_BY ? "stands by" : "is superseded",
                 knows_successor ? m->active : "the one that was promoted");
}

void site_linger(struct gateway *g, usec_t until) {
    g->site.lingers_until = until;
}

bool site_uses_node(const struct gateway *g, const char *node) {
    const struct map_node *n;
    HASH_FIND_STR(g->map.nodes, node, n);
    return !(n && n->stands_by) && (g->site.role != MR__SITE_ROLE__SITE_STANDS_BY || g->site.lingers_until);
}

void on_ping(void *ctx, struct link *link, const void *header, struct body *body) {
    const Mr__Ping *m = header;
    Mr__Pong pong = MR__PONG__INIT;
    pong.sent_at = m->sent_at;
    frame_send_pong(link, &pong, NULL, 0);
}

bool gateway_has_host(const struct gateway *g, const char *stored_name) {
    const struct vhost *host = vhosts_find(&g->vhosts, stored_name);
    return host ? !host->deleting : !route_prefix_size(stored_name);
}
