// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/fence.h"

#include <stdio.h>

#include "controller/core/nodes/layer.h"
#include "testing/mutation.h"

enum {
    LISTEN_US = 1200000, /* connections to a distant site are up by then */
    OBJECTION_US = 1000000
};

/* ---- this node's generation ---- */

void fence_store(struct controller *c) {
    c->fence.ticket = fence_write(c->logs.journal, &c->fence.record);
}

bool fence_synced(const struct controller *c) {
    return journal_synced(c->logs.journal) >= c->fence.ticket;
}

bool fence_superseded(const struct controller *c) {
    return c->fence.record.stage == FENCE_SUPERSEDED;
}

bool fence_frozen(const struct controller *c) {
    return c->fence.record.generation > metadata_sites(c->metadata)->generation;
}

bool fence_admits(const struct controller *c, const Mr__Identity *who) {
    return who->generation == c->fence.record.generation || MUTATED(generation_ignored);
}

/* The record also keeps the generation for a start with damaged metadata. */
void fence_metadata_replaced(struct controller *c) {
    if (fence_frozen(c) || !metadata_sites(c->metadata)->generation || c->fence.record.stage != FENCE_SETTLED)
        return;
    c->fence.record.generation = metadata_sites(c->metadata)->generation;
    fence_store(c);
}

void fence_open(struct controller *c) {
    c->fence.opened_at = controller_now(c);
    fence_read(c->logs.journal, &c->fence.record);
    fence_metadata_replaced(c);
    if (fence_superseded(c))
        controller_supersede(c, c->fence.record.witness);
}

static void enter(struct controller *c, uint32_t generation, enum fence_stage stage) {
    struct fence_record *r = &c->fence.record;
    if (fence_superseded(c))
        c->superseded[0] = 0;
    body_drop(r->proposal);
    *r = (struct fence_record){stage, generation, .nodes = r->nodes, .ballot.round = r->ballot.round};
    if (!c->empty) /* an empty folder stays free for any cluster */
        fence_store(c);
    LINKS_EACH(c, l) {
        if (l->remote)
            link_close(l->link, ERR_STALE, TEXT_OTHER_GENERATION);
    }
    SHARDS_EACH(c, s) {
        if (s->own || !s->link.link)
            continue;
        link_close(s->link.link, ERR_STALE, TEXT_OTHER_GENERATION);
        shards_down(s);
    }
    c->map_changed = true;
    shards_level(c);
    group_resign(c);
    promotion_reset(c);
}

void fence_promise(struct controller *c, uint32_t generation, const struct node_set *nodes) {
    c->fence.record.nodes = *nodes;
    enter(c, generation, FENCE_PROMISED);
    controller_event(c, LOG_WARN, EVENT_PROMOTION, c->config->node,
                     "node %s has promised generation %u, and no longer follows the earlier one",
                     c->config->node, generation);
}

/* ---- whether the others still work ---- */

bool fence_has_listened(const struct controller *c) {
    return controller_now(c) - c->fence.opened_at >= LISTEN_US;
}

/* A majority of the others counts like a leader: it may just be electing one. */
const char *fence_hears(struct controller *c, const struct node_set *nodes) {
    const struct metadata_sites *sites = metadata_sites(c->metadata);
    const char *name = NULL;
    size_t others = 0, heard = 0;
    if (sites->active[0] && !sites->target[0] && controller_confirmed(c))
        return c->leads ? c->config->node : controllers_member(c, election_leader(c->election))->name;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_LEFT || node_set_has(nodes, n->info.controller))
            continue;
        const struct peer *p = controllers_heard_lately(c, n->info.controller);
        if (p && p->heartbeat && p->heartbeat->term)
            return p->name;
        if (metadata_stands_by(c->metadata, n))
            continue;
        others++;
        heard += p != NULL;
        name = p ? p->name : name;
    }
    return heard * 2 > others ? name : NULL;
}

bool fence_may_found(const struct controller *c) {
    return !fence_frozen(c) && (!c->config->site[0] || fence_has_listened(c));
}

bool fence_seeks(const struct controller *c, const struct metadata_node *n) {
    bool seeks = rescue_left_behind(n) && sites_own(c)[0];
    for (size_t i = 0; seeks && i < metadata_nodes_count(c->metadata); i++)
        seeks = !metadata_stands_by(c->metadata, metadata_node_at(c->metadata, i));
    return seeks;
}

/* ---- announcing ---- */

static bool read_nodes(const Mr__Generation *m, struct node_set *out) {
    if (!m || !m->n_controllers || m->n_controllers > CLUSTER_NODES_MAX || m->number > RESCUE_GENERATION_MAX)
        return false;
    out->count = m->n_controllers;
    memcpy(out->controllers, m->controllers, out->count * sizeof *out->controllers);
    return true;
}

static Mr__Generation *announcement(struct controller *c, uint32_t number, struct node_set *nodes) {
    return PART(c, generation, .number = number, .controllers = nodes->controllers,
                .n_controllers = nodes->count, .promised = c->fence.record.stage == FENCE_PROMISED);
}

void fence_identity(struct controller *c, const Mr__Identity *caller, Mr__Identity *out) {
    struct fence_record *r = &c->fence.record;
    struct node_set *nodes = controller_part(c, sizeof *nodes);
    out->generation = r->generation;
    out->objects = caller && read_nodes(caller->announced, nodes) && fence_hears(c, nodes);
    if (r->stage != FENCE_SETTLED) {
        out->announced = announcement(c, fence_superseded(c) ? r->successor : r->generation, &r->nodes);
    } else if (r->generation && !fence_frozen(c)) {
        promotion_nodes(c->metadata, NULL, nodes);
        out->announced = announcement(c, r->generation, nodes);
    }
}

void fence_add(struct controller *c, Mr__Heartbeat *m) {
    if (fence_superseded(c))
        m->successor = announcement(c, c->fence.record.successor, &c->fence.record.nodes);
}

/* ---- meeting ---- */

/* The host has compared the node's name with its certificate, if the link has one. */
static bool is_believed(const struct controller_link *l, const char *node) {
    const struct controller *c = l->controller;
    const struct metadata_node *n = metadata_node_named(c->metadata, node);
    if (c->keys && !link_identity(l->link))
        return false;
    if (!metadata_cluster_id(c->metadata))
        return true;
    return n && (n->state != NODE_LEFT || rescue_left_behind(n));
}

/* All other nodes of this standby site are promoted. They still know this node by its earlier disk. */
static bool was_overlooked(const struct controller *c, const struct node_set *nodes) {
    const struct metadata_sites *sites = metadata_sites(c->metadata);
    size_t others = 0;
    if (!sites->active[0] || strcmp(sites->active, sites_own(c)) == 0 || fence_superseded(c))
        return false;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_LEFT || sites_distant(c, n) || strcmp(n->info.name, c->config->node) == 0)
            continue;
        if (!node_set_has(nodes, n->info.controller))
            return false;
        others++;
    }
    return others && others < nodes->count;
}

static void learn(struct controller_link *l, const char *node, const Mr__Generation *m) {
    struct controller *c = l->controller;
    struct fence_record *r = &c->fence.record;
    struct node_set nodes;
    if (!read_nodes(m, &nodes) || m->number <= r->generation || m->number <= r->successor ||
        !is_believed(l, node))
        return;
    bool belongs = node_set_has(&nodes, c->self), is_new = !metadata_cluster_id(c->metadata);
    if (m->promised) {
        if (belongs && fence_has_listened(c) && !fence_hears(c, &nodes))
            fence_promise(c, m->number, &nodes);
    } else if (belongs || was_overlooked(c, &nodes) ||
               (is_new && !election_voter(c->election) && !fence_superseded(c))) {
        enter(c, m->number, FENCE_SETTLED);
    } else if (!is_new && !MUTATED(generation_ignored)) {
        r->stage = FENCE_SUPERSEDED;
        r->successor = m->number;
        r->nodes = nodes;
        snprintf(r->witness, sizeof r->witness, "%.*s", NODE_NAME_BYTES_MAX, node);
        fence_store(c);
        controller_supersede(c, node);
        shards_level(c);
        c->beat_wanted = true;
    }
}

/* A promise that cannot get a majority ends, or it would promote this site in some later cut. */
static void count_objection(struct controller *c, struct peer *from) {
    const struct fence_record *r = &c->fence.record;
    size_t objections = 0;
    from->objects_until = controller_now(c) + OBJECTION_US;
    PEERS_EACH(c, p) {
        objections += controller_now(c) < p->objects_until;
    }
    if (objections * 2 < r->nodes.count || r->ballot.accepted || !fence_frozen(c))
        return;
    controller_event(c, LOG_WARN, EVENT_PROMOTION, c->config->node,
                     "the promotion to generation %u is cancelled: node %s hears the active site",
                     r->generation, from->name);
    enter(c, metadata_sites(c->metadata)->generation, FENCE_SETTLED);
}

bool fence_met(struct controller_link *l, const Mr__Identity *who) {
    struct controller *c = l->controller;
    const struct fence_record *r = &c->fence.record;
    struct peer *p = controllers_named(c, who->node);
    uint32_t before = r->generation;
    if (who->cluster_id && strcmp(who->role, "controller") == 0)
        learn(l, who->node, who->announced);
    if (p && who->objects && who->generation < r->generation && r->stage == FENCE_PROMISED &&
        node_set_has(&r->nodes, who->member) && is_believed(l, who->node))
        count_objection(c, p);
    return r->generation == before && fence_admits(c, who);
}

void fence_heartbeat(struct controller_link *l, const Mr__Heartbeat *m) {
    learn(l, l->peer->name, m->successor);
}
