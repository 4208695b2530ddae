// SPDX-License-Identifier: Apache-2.0
/*
 * Other controllers: their names, addresses, links and heartbeats. A node that joins dials the addresses in
 * cluster.join until it is in the metadata.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"
#include "peering/replication.h"
#include "controller/core/host/pending_request.h"
#include <utlist.h>
#include "base/text.h"

/* ---- the table ---- */

struct peer *controllers_named(struct controller *c, const char *name) {
    PEERS_EACH(c, p)
    if (strcmp(p->name, name) == 0)
        return p;
    return NULL;
}

struct peer *controllers_member(const struct controller *c, member_t m) {
    PEERS_EACH(c, p)
    if (m && p->member == m)
        return p;
    return NULL;
}

const struct peer *controllers_heard_lately(const struct controller *c, member_t m) {
    const struct peer *p = controllers_member(c, m);
    return p && p->link && controller_now(c) - p->heard_at <= config_times(c->config).lost_touch ? p : NULL;
}

struct peer *controllers_add(struct controller *c, const char *name) {
    struct peer *p = controllers_named(c, name);
    if (p)
        return p;
    p = xcalloc(1, sizeof *p);
    p->controller = c;
    snprintf(p->name, sizeof p->name, "%s", name);
    p->next = c->peers;
    c->peers = p;
    return p;
}

void controllers_set_address(struct controller *c, const char *name, const char *address) {
    if (strcmp(name, c->config->node) == 0)
        return;
    struct peer *p = address[0] ? controllers_add(c, name) : controllers_named(c, name);
    if (!p || strcmp(p->address, address) == 0 || !moves_may_dial(p, address))
        return;
    snprintf(p->address, sizeof p->address, "%s", address);
    c->calls->dial(c->host, p);
}

/* ---- failure detection ---- */

/* A controller that returns with a new disk represents its node only after the new identity is committed. */
void controllers_heard(struct controller *c, struct peer *p) {
    const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
    p->heard_at = controller_now(c);
    if (n && n->info.controller == p->member)
        detector_heard(c->detector, n->id, DETECTOR_CONTROLLER, controller_now(c), &c->detected);
    if (c->detected.count)
        group_detected(c);
}

/* This process has no link to itself. */
void controllers_heard_self(struct controller *c) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    if (own)
        detector_heard(c->detector, own->id, DETECTOR_CONTROLLER, controller_now(c), &c->detected);
}

static void watch_node(struct controller *c, const struct metadata_node *n) {
    struct peer *p;
    if (n->state == NODE_LEFT) {
        detector_forget_node(c->detector, n->id);
        /* if the removed node still runs, it dials this one, unless it was promoted too */
        controllers_set_address(c, n->info.name, fence_seeks(c, n) ? n->info.cluster_address : "");
        /* its link may be dead but not closed yet: its old introduction must not compete with that of a new
         * node with this name */
        if ((p = controllers_named(c, n->info.name)) && p->introduction.node.controller == n->info.controller)
            p->introduced = false;
        return;
    }
    controllers_set_address(c, n->info.name, n->info.cluster_address);
    bool fresh =
        detector_watch(c->detector, n->id, DETECTOR_CONTROLLER, n->info.controller, controller_now(c));
    for (uint32_t i = 0; i < n->info.shards_count; i++)
        detector_watch(c->detector, n->id, (int)i, n->info.shards[i], controller_now(c));
    detector_set_distant(c->detector, n->id, sites_distant(c, n));
    /* the link was up before the metadata named the controller: count it as alive. The detector notices if it
     * has become silent */
    if (fresh && (p = controllers_named(c, n->info.name)) && p->link)
        controllers_heard(c, p);
}

/* All nodes in the metadata, or in the configuration until there is a cluster. */
void controllers_refresh(struct controller *c) {
    for (size_t i = 0; !metadata_cluster_id(c->metadata) && i < c->config->initial_count; i++)
        controllers_set_address(c, c->config->initial[i].name, c->config->initial[i].address.text);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        watch_node(c, metadata_node_at(c->metadata, i));
    controllers_heard_self(c);
}

/* Addresses may have changed while the nodes were disconnected. Try an unreachable node alternately at its
 * address in the metadata and at the one in the configuration. */
void controllers_try_addresses(struct controller *c) {
    usec_t now = controller_now(c);
    if (now < c->seek_at || !metadata_cluster_id(c->metadata))
        return;
    c->seek_at = now + CONTROLLER_SEEK_US;
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const struct config_node *seed = &c->config->initial[i];
        const struct metadata_node *n = metadata_node_named(c->metadata, seed->name);
        const struct peer *p = controllers_named(c, seed->name);
        if (n && n->state != NODE_LEFT && p && !p->link)
            controllers_set_address(c, seed->name,
                                    strcmp(p->address, seed->address.text) == 0 ? n->info.cluster_address
                                                                                : seed->address.text);
    }
    for (size_t i = 0; i < c->config->join_count && controllers_needs_join(c); i++)
        if (strcmp(c->config->join[i].text, c->config->advertise_cluster.text) != 0)
            controllers_set_address(c, c->config->join[i].text, c->config->join[i].text);
}

static bool reaches_majority(const struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint32_t reached = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct peer *p = controllers_member(c, voters->members[i]);
        reached += voters->members[i] == c->self || (p && p->link);
    }
    return reached * 2 > voters->count;
}

/* Nodes that have moved together may all have to find each other before they can elect a leader. */
bool controllers_needs_join(const struct controller *c) {
    return !controllers_any_up(c) || !reaches_majority(c) || moves_seeks(c);
}

bool controllers_any_up(const struct controller *c) {
    for (const struct peer *p = c->peers; p; p = p->next)
        if (p->link)
            return true;
    return false;
}

/* ---- names ---- */

static enum err name_in_use(const char *name, const char *address, struct err_detail *detail) {
    return err_set(detail, ERR_EXISTS, "node name %s is in use by the running node at %s", name, address);
}

enum err controllers_claim(struct controller *c, const char *name, member_t member, uint64_t instance,
                           struct err_detail *detail) {
    const struct metadata_node *n = metadata_node_named(c->metadata, name);
    const struct peer *p = controllers_named(c, name);
    if (strcmp(name, c->config->node) == 0)
        return name_in_use(name, c->config->advertise_cluster.text, detail);
    bool same_data = p && p->member == member;
    if (!p || !p->link || (same_data && p->instance == instance))
        return ERR_OK;
    if (!same_data && n && n->info.controller == member)
        return ERR_OK;
    /* the detector watches the nodes in the metadata, which a starting process does not have yet */
    bool alive = n ? detector_usable(detector_process(c->detector, n->id, DETECTOR_CONTROLLER))
                   : controller_now(c) - p->heard_at <= config_times(c->config).suspect;
    if (!alive)
        return ERR_OK;
    return name_in_use(name, p->introduced ? p->introduction.node.cluster_address : p->address, detail);
}

enum err controllers_replaceable(struct controller *c, const struct node_info *info,
                                 struct err_detail *detail) {
    const struct metadata_node *n = metadata_node_named(c->metadata, info->name);
    if (!n || n->state == NODE_LEFT || n->info.controller == info->controller)
        return ERR_OK;
    enum detector_health h = detector_process(c->detector, n->id, DETECTOR_CONTROLLER);
    if (h == DETECTOR_DEAD || h == DETECTOR_GONE)
        return ERR_OK;
    return name_in_use(info->name, n->info.cluster_address, detail);
}

bool controllers_name_stays_taken(struct controller *c) {
    usec_t now = controller_now(c), wait = CONTROLLER_NAME_TAKEN_US + config_times(c->config).failover;
    if (!c->name_taken_at || now - c->name_taken_at > CONTROLLER_NAME_TAKEN_US)
        c->name_taken_since = now;
    c->name_taken_at = now;
    return now - c->name_taken_since >= wait;
}

void controllers_name_taken(struct controller *c, const char *text) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    const char *address = c->config->advertise_cluster.text;
    if (!controllers_name_stays_taken(c))
        return; /* the others may not have noticed yet that the previous node is gone */
    if (own && own->info.controller == c->self)
        controller_give_up(c, "this node, at %s, was replaced, or runs on a copy of another node's data: %s",
                           address, text);
    else
        controller_give_up(c, "this node, at %s, cannot join: %s. Choose another node name", address, text);
}

/* ---- links ---- */

void controllers_free(struct controller *c) {
    while (c->peers) {
        struct peer *p = c->peers;
        c->peers = p->next;
        mr__heartbeat__free_unpacked(p->heartbeat, NULL);
        free(p);
    }
}

/* ---- heartbeats ---- */

usec_t heartbeat_pause(const struct controller *c) {
    return MIN(c->config->heartbeat, config_times(c->config).heartbeat_max);
}

bool controller_confirmed(const struct controller *c) {
    const struct peer *leader = controllers_member(c, election_leader(c->election));
    if (c->leads || !c->caught_up || !leader || !leader->link)
        return c->leads;
    return controller_now(c) - leader->heard_at <= controller_trust_time(c);
}
