// SPDX-License-Identifier: Apache-2.0
/*
 * Events about nodes: lost, back, joined. Every controller sees them, and the leading one reports them, so
 * that the cluster has one event of each. A new leader also reports those that its predecessor could not.
 */
#include <stdio.h>
#include <string.h>

#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"

#define NODE_LEADERLESS_US (3 * USEC_S) /* longer than an election takes */

struct node_seen {
    enum node_state state;
    member_t controller; /* 0: not seen yet */
    bool lost;
    usec_t lost_at, silent, left_at;
    bool emptied; /* drained: holds no partitions */
};

static struct node_seen *seen_node(struct controller *c, const struct metadata_node *n) {
    size_t before = c->seen_count;
    if (n->id > before) {
        xgrow(&c->seen, &c->seen_capacity, n->id, sizeof *c->seen);
        memset(c->seen + before, 0, (n->id - before) * sizeof *c->seen);
        c->seen_count = n->id;
    }
    return &c->seen[n->id - 1];
}

/* ---- the metadata ---- */

static void report_state(struct controller *c, const struct metadata_node *n) {
    const char *name = n->info.name;
    if (n->state == NODE_DRAINING)
        controller_event(c, LOG_INFO, EVENT_DRAIN, name,
                         "draining node %s: its partitions move to other nodes", name);
    else if (n->state == NODE_LEAVING)
        controller_event(c, LOG_INFO, EVENT_DRAIN, name,
                         "removing node %s: its partitions move to other nodes", name);
    else if (n->state == NODE_LEFT)
        controller_event(c, LOG_INFO, EVENT_NODE_REMOVED, name, "node %s was removed from the cluster", name);
    else
        controller_event(c, LOG_INFO, EVENT_DRAIN, name, "node %s is in service again and gets partitions",
                         name);
}

static void node_changed(struct controller *c, const struct metadata_node *n, bool reports) {
    struct node_seen *s = seen_node(c, n);
    const char *name = n->info.name;
    bool joins = !s->controller || (s->state == NODE_LEFT && n->state != NODE_LEFT);
    if (reports && joins)
        controller_event(c, LOG_INFO, EVENT_NODE_JOINED, name, "node %s joined the cluster (%s)", name,
                         n->info.cluster_address);
    else if (reports && s->controller != n->info.controller)
        controller_event(c, LOG_WARN, EVENT_NODE_JOINED, name,
                         "node %s is back with an empty disk, or with one that it had earlier", name);
    else if (reports && s->state != n->state)
        report_state(c, n);
    s->emptied = s->emptied && s->state == n->state;
    s->lost = s->lost && n->state != NODE_LEFT;
    if (n->state == NODE_LEFT && (s->state != NODE_LEFT || s->controller != n->info.controller))
        s->left_at = controller_now(c);
    s->state = n->state;
    s->controller = n->info.controller;
}

usec_t node_events_left_at(struct controller *c, const struct metadata_node *n) {
    return seen_node(c, n)->left_at;
}

void node_events_changed(struct controller *c, const struct metadata_changes *m) {
    for (size_t i = 0; m->everything && i < metadata_nodes_count(c->metadata); i++)
        node_changed(c, metadata_node_at(c->metadata, i), false);
    if (m->balancing && c->leads)
        controller_event(c, LOG_INFO, EVENT_ADMINISTRATION, "", "balancing is %s",
                         metadata_balancing_paused(c->metadata) ? "paused" : "resumed");
    bool first = true;
    for (size_t i = 0; i < c->seen_count; i++)
        first = first && !c->seen[i].controller;
    if (first && m->nodes_count && c->leads)
        controller_event(c, LOG_INFO, EVENT_NODE_JOINED, "", "cluster %s is formed (nodes: %zu)",
                         metadata_cluster(c->metadata), metadata_nodes_count(c->metadata));
    for (size_t i = 0; i < m->nodes_count; i++)
        node_changed(c, metadata_node(c->metadata, m->nodes[i]), c->leads && !first);
}

/* ---- the failure detector ---- */

static void report_lost(struct controller *c, const struct metadata_node *n, const struct node_seen *s) {
    if (s->silent < config_times(c->config).suspect)
        controller_event(c, LOG_WARN, EVENT_NODE_LOST, n->info.name,
                         "node %s is down: it refuses connections", n->info.name);
    else
        controller_event(c, LOG_WARN, EVENT_NODE_LOST, n->info.name,
                         "node %s is down: no response for %.1f s", n->info.name, (double)s->silent / USEC_S);
}

void node_events_detected(struct controller *c, const struct detector_change *d) {
    const struct metadata_node *n = metadata_node(c->metadata, d->node);
    if (!n || !d->is_node || n->state == NODE_LEFT)
        return;
    struct node_seen *s = seen_node(c, n);
    if (d->to == DETECTOR_DEAD) {
        s->lost = true;
        s->lost_at = controller_now(c);
        s->silent = d->silent;
        if (c->leads)
            report_lost(c, n, s);
    } else if (d->to == DETECTOR_UP && s->lost) {
        s->lost = false;
        if (c->leads)
            controller_event(c, LOG_INFO, EVENT_NODE_RECOVERED, n->info.name, "node %s is back after %.1f s",
                             n->info.name, (double)(controller_now(c) - s->lost_at) / USEC_S);
    }
}

void node_events_lead(struct controller *c, uint64_t epoch) {
    controller_event(c, LOG_INFO, EVENT_ELECTION, c->config->node,
                     "node %s is the cluster's controller now (epoch %llu)", c->config->node,
                     (unsigned long long)epoch);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        const struct node_seen *s = seen_node(c, n);
        if (s->lost && n->state != NODE_LEFT && s->lost_at + config_times(c->config).suspect >= c->leader_heard_at)
            report_lost(c, n, s);
    }
}

/* ---- the clock ---- */

static void report_leaderless(struct controller *c) {
    char text[ERR_DETAIL_BYTES] = "";
    size_t at = 0;
    if (!metadata_cluster_id(c->metadata)) {
        forming_refusal(c, text);
        controller_say(c, LOG_INFO, "%s", text);
        return;
    }
    for (size_t i = 0; i < metadata_nodes_count(c->metadata) && at < sizeof text; i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state != NODE_LEFT && detector_node(c->detector, n->id) != DETECTOR_UP)
            at += (size_t)snprintf(text + at, sizeof text - at, "%s%s", at ? ", " : "", n->info.name);
    }
    controller_event(
        c, LOG_ERROR, EVENT_NO_MAJORITY, "",
        "the cluster has no controller: a majority of its nodes must be up and connected (unreachable: %s)",
        text[0] ? text : "none");
}

void node_events_tick(struct controller *c) {
    const struct peer *leader = controllers_member(c, election_leader(c->election));
    usec_t now = controller_now(c);
    if (c->leads || (leader && leader->link)) {
        c->leader_heard_at = now;
        c->leaderless_reported = false;
    } else if (!c->leaderless_reported &&
               now - c->leader_heard_at >= NODE_LEADERLESS_US + 4 * c->round_trip) {
        c->leaderless_reported = true;
        report_leaderless(c);
    }
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        struct node_seen *s = seen_node(c, n);
        if (n->state != NODE_DRAINING || s->emptied || metadata_node_holds(c->metadata, n))
            continue;
        s->emptied = true;
        if (c->leads)
            controller_event(c, LOG_INFO, EVENT_DRAIN, n->info.name,
                             "node %s is drained: it holds no partitions", n->info.name);
    }
}
