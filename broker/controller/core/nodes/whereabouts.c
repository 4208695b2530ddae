// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/whereabouts.h"

#include <stdio.h>

#include "config/address.h"
#include "controller/core/nodes/layer.h"
#include "testing/mutation.h"

/* Longer than an attempt to connect, so that the peer's own address also gets its turn. */
#define HINT_PAUSE_US (2 * LINK_DIAL_USEC_DEFAULT)

/* ---- refusals ---- */

void whereabouts_met(struct peer *p, const char *address, uint64_t instance) {
    snprintf(p->whereabouts.met_at, sizeof p->whereabouts.met_at, "%s", address);
    p->whereabouts.met_instance = instance;
}

/* By the metadata or the introduction, whichever is newer; "": unknown. */
static const char *advertised_address(const struct peer *p) {
    const struct metadata_node *n = metadata_node_named(p->controller->metadata, p->name);
    const struct node_info *introduced = &p->introduction.node;
    if (!n)
        return introduced->cluster_address;
    bool is_newer = introduced->controller == n->info.controller && introduced->starts >= n->info.starts;
    return is_newer ? introduced->cluster_address : n->info.cluster_address;
}

static bool is_above(const char *address, const char *controller_address, unsigned ports) {
    struct config_address at, base;
    if (!address_parse(address, &at) || !address_parse(controller_address, &base))
        return false;
    return strcmp(at.host, base.host) == 0 && at.port == base.port + ports;
}

/* ports: how far the port of the process is above that of its controller. */
static bool has_process(const struct peer *p, const char *address, unsigned ports) {
    if (is_above(address, advertised_address(p), ports) || MUTATED(any_refusal_counts))
        return true;
    return p->whereabouts.met_instance == p->instance && is_above(address, p->whereabouts.met_at, ports);
}

bool whereabouts_has_controller(const struct peer *p, const char *address) {
    return has_process(p, address, 0);
}

bool whereabouts_has_shard(const struct shard_peer *s, const char *address) {
    struct controller *c = s->link.controller;
    if (s->own)
        return true;
    const struct metadata_node *n = metadata_node(c->metadata, s->node);
    const struct peer *p = n ? controllers_named(c, n->info.name) : NULL;
    return p && has_process(p, address, 1 + s->index);
}

/* ---- stale names ---- */

/* Only a node that advertises a name has to tell where it listens. */
static bool tells_own_address(const struct config *config) {
    const char *host = config->listen_cluster.host;
    if (address_is_numeric(config->advertise_cluster.host))
        return false;
    return address_is_numeric(host) && !address_is_wildcard(host);
}

/* The source of an accepted link is the last choice, because a router may have replaced it. */
static const char *seen_at(const struct peer *p) {
    if (p->whereabouts.met_instance == p->instance)
        return p->whereabouts.met_at;
    if (p->heartbeat && p->heartbeat->listens_at[0])
        return p->heartbeat->listens_at;
    return link_peer(p->link->link);
}

/* The numeric address of a process, if its node is linked and advertises a name. ports: as above. */
static bool bypass_name(const struct peer *p, unsigned ports, char address[LINK_PEER_BYTES]) {
    struct config_address advertised, seen;
    if (!p->link || !address_parse(advertised_address(p), &advertised))
        return false;
    if (address_is_numeric(advertised.host) || !address_parse(seen_at(p), &seen))
        return false;
    seen.port = advertised.port;
    address_local(&seen, ports, address, LINK_PEER_BYTES);
    return true;
}

bool whereabouts_beside_controller(const struct shard_peer *s, char address[LINK_PEER_BYTES]) {
    const struct controller *c = s->link.controller;
    const struct metadata_node *n = s->own ? NULL : metadata_node(c->metadata, s->node);
    const struct peer *p = n ? controllers_member(c, n->info.controller) : NULL;
    return p && bypass_name(p, 1 + s->index, address);
}

/* ---- hints ---- */

/* Returns the address of this linked peer that other nodes may lack, or NULL. */
static const char *hint_for(struct controller *c, const struct peer *p) {
    const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
    bool is_recorded = n && strcmp(n->info.cluster_address, advertised_address(p)) == 0;
    if (!is_recorded)
        return election_leader(c->election) ? NULL : advertised_address(p);
    if (!reach_is_missed(c, n->info.shards[0]))
        return NULL;
    char *address = controller_part(c, LINK_PEER_BYTES);
    return bypass_name(p, 0, address) ? address : NULL;
}

void whereabouts_add_hints(struct controller *c, Mr__Heartbeat *m) {
    if (MUTATED(addresses_not_passed_on))
        return;
    if (tells_own_address(c->config))
        m->listens_at = (char *)c->config->listen_cluster.text;
    m->hints = controller_part(c, CLUSTER_NODES_MAX * sizeof *m->hints);
    for (struct peer *p = c->peers; p && m->n_hints < CLUSTER_NODES_MAX; p = p->next) {
        const char *address = p->link && p->introduced ? hint_for(c, p) : NULL;
        if (address)
            m->hints[m->n_hints++] = PART(c, address_hint, .node = p->name, .address = (char *)address);
    }
}

static void take_hint(struct controller *c, const Mr__AddressHint *hint) {
    struct peer *p = controllers_named(c, hint->node);
    struct config_address parsed;
    if (!p || p->link || controller_now(c) < p->whereabouts.next_hint_at)
        return;
    if (strcmp(p->address, hint->address) == 0)
        return;
    if (!address_parse(hint->address, &parsed) || !moves_may_dial(p, hint->address))
        return;
    if (c->calls->dial_once(c->host, p, hint->address))
        p->whereabouts.next_hint_at = controller_now(c) + HINT_PAUSE_US;
}

void whereabouts_take_hints(struct controller *c, const Mr__Heartbeat *m) {
    for (size_t i = 0; i < m->n_hints; i++)
        take_hint(c, m->hints[i]);
}
