// SPDX-License-Identifier: Apache-2.0
/*
 * Forms a new cluster, and lets nodes join.
 *
 * Each controller introduces itself on every link: its node, its shards' identities, and whether its data
 * folder is empty. A cluster is formed once: when every node of `initial` has introduced itself with an empty
 * folder, the founder (the lowest name) becomes the only voter of the metadata group, commits the cluster's
 * id and the nodes' identities, and adds the others as voters one at a time (change_voters in group.c).
 * Afterwards, a node with an empty folder is a new node: its introduction is committed as a change of its
 * node.
 *
 * A node with cluster.join introduces itself to the nodes listed there, and the leading controller commits it
 * as a new node.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/identity.h"
#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"
#include "base/minmax.h"

#define CATCH_UP_US (3 * USEC_S) /* for a node that has met an old one, to learn that the data have risen */

/* A data folder records its node (supervisor/node.c), except for folders of an earlier release. For those,
 * the metadata shows the node; check it before anything else uses the metadata. */
void forming_check_folder(struct controller *c) {
    const struct metadata_node *owner = metadata_node_of(c->metadata, c->self, NULL);
    const char *cluster = metadata_cluster(c->metadata);
    if (owner && (strcmp(owner->info.name, c->config->node) != 0 || strcmp(cluster, c->config->cluster) != 0))
        controller_give_up(c, TEXT_OTHER_FOLDER, c->config->data, owner->info.name, cluster, c->config->node,
                           c->config->cluster);
}

struct node_info forming_own_node(const struct controller *c) {
    struct node_info n = {.controller = c->self, .starts = c->logs.starts, .shards_count = c->config->shards};
    snprintf(n.name, sizeof n.name, "%s", c->config->node);
    snprintf(n.site, sizeof n.site, "%s", c->config->site);
    snprintf(n.zone, sizeof n.zone, "%s", c->config->zone);
    snprintf(n.cluster_address, sizeof n.cluster_address, "%s", c->config->advertise_cluster.text);
    snprintf(n.client_address, sizeof n.client_address, "%s", c->config->advertise_client.text);
    snprintf(n.admin_address, sizeof n.admin_address, "%s", c->config->advertise_admin.text);
    SHARDS_EACH(c, s)
    if (s->own && s->index < NODE_SHARDS_MAX)
        n.shards[s->index] = s->member;
    return n;
}

/* ---- the release level of this node ---- */

uint32_t forming_own_level(const struct controller *c) {
    uint32_t level = shards_own_known(c) ? c->level : LEVEL_FIRST, agreed = metadata_level(c->metadata);
    SHARDS_EACH(c, s)
    if (s->own && s->level < level && !MUTATED(level_of_controllers))
        level = s->level;
    if (c->old_level && c->old_level < level)
        level = c->old_level;
    return level > agreed ? level : agreed;
}

bool forming_has_old_amqp(const struct controller *c) {
    return c->old_level && c->old_level < c->level;
}

void forming_old_level(struct controller *c, uint32_t level) {
    uint32_t before = forming_own_level(c);
    c->old_level = level;
    if (forming_own_level(c) != before)
        c->introduced = false;
}

/* ---- introductions ---- */

bool forming_hears_first(const struct controller *c, const struct peer *p) {
    return c->empty && link_level(p->link->link) < c->level && !p->introduced;
}

bool forming_refuses_peer(const struct controller *c, const struct peer *p, struct err_detail *why) {
    return p->introduced && p->introduction.empty && metadata_cluster_id(c->metadata) &&
           metadata_site_admits(c->metadata, &p->introduction.node, why) != ERR_OK;
}

void forming_introduce(struct controller *c, struct peer *p) {
    if (!p->link || !shards_own_known(c) || forming_hears_first(c, p))
        return;
    struct err_detail refusal = {0};
    p->refusal_sent = forming_refuses_peer(c, p, &refusal);
    struct node_info node = forming_own_node(c);
    usec_t left = metadata_level(c->metadata) < c->level ? c->trial_ends - controller_now(c) : 0;
    SEND(p->link->link, introduce, .node = node.name, .controller = node.controller, .shards = node.shards,
         .n_shards = node.shards_count, .empty = c->empty, .cluster_address = node.cluster_address,
         .client_address = node.client_address, .admin_address = node.admin_address,
         .cluster_id = metadata_cluster_id(c->metadata), .join = c->config->join_count > 0,
         .starts = node.starts, .zone = node.zone, .level = forming_own_level(c), .number = ++c->introductions,
         .trial_left_us = left > 0 ? left : 0, .old_amqp = forming_has_old_amqp(c), .site = node.site,
         .refusal = refusal.text);
}

/* ---- the release level ---- */

/* A dead node that is being removed does not have to read new formats. */
static uint32_t level_of(struct controller *c, const char *node) {
    const struct peer *p = controllers_named(c, node);
    const struct metadata_node *n = metadata_node_named(c->metadata, node);
    bool up = p && p->link;
    /* a node is not dead yet when its connection has just ended */
    bool dead = !up && n && !detector_usable(detector_process(c->detector, n->id, DETECTOR_CONTROLLER));
    if (strcmp(node, c->config->node) == 0 || (dead && requests_removing(c, node)))
        return forming_own_level(c);
    if (up && p->introduced)
        return p->introduction.level;
    /* until it is known to be down, it may yet turn out to run a release below LEVEL_OLDEST */
    return n && detector_dead_since(c->detector, n->id) != USEC_NEVER ? LEVEL_OLDEST : LEVEL_FIRST;
}

bool forming_may_have_old_data(const struct controller *c) {
    return metadata_level(c->metadata) < LEVEL_OLDEST && c->folder_level < LEVEL_OLDEST;
}

void forming_met_oldest(struct controller *c, const char *node) {
    if (!forming_may_have_old_data(c) || c->too_old.node[0])
        return;
    snprintf(c->too_old.node, sizeof c->too_old.node, "%s", node);
    c->too_old.ends = controller_now(c) + CATCH_UP_US;
}

uint32_t forming_level(struct controller *c, const char **lowest) {
    uint32_t level = forming_own_level(c);
    *lowest = c->config->node;
    if (c->too_old.node[0]) {
        *lowest = c->too_old.node;
        return LEVEL_FIRST;
    }
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_LEFT || level_of(c, n->info.name) >= level || MUTATED(level_of_one))
            continue;
        level = level_of(c, n->info.name);
        *lowest = n->info.name;
    }
    return level;
}

/* ---- forming ---- */

const char *forming_founder(const struct controller *c) {
    const char *lowest = c->config->initial_count ? c->config->initial[0].name : "";
    for (size_t i = 1; i < c->config->initial_count; i++)
        if (strcmp(c->config->initial[i].name, lowest) < 0)
            lowest = c->config->initial[i].name;
    return lowest;
}

bool forming_is_at_other_site(const struct controller *c, const struct peer *p) {
    return strcmp(p->introduction.node.site, c->config->site) != 0;
}

/* ---- missing nodes ---- */

/* NULL: do not wait for this node. */
static const char *wait_reason(const struct controller *c, const struct peer *p) {
    if (!p || !p->link || !p->introduced)
        return "";
    if (!c->empty)
        return NULL; /* this node was in a cluster, and waits for its metadata */
    if (p->introduction.cluster_id && c->claimed && c->config->initial_count == 2)
        return "its cluster has to take this node back; give that node alone to --server, and follow 'cluster status'";
    if (p->introduction.cluster_id && c->claimed)
        return "its cluster has to take this node back; without most of its disks, it needs --recover-cluster";
    if (p->introduction.cluster_id)
        return "it already belongs to a cluster; to join that cluster, configure 'join' instead of 'initial'";
    if (forming_is_at_other_site(c, p))
        return "its 'site' differs: list only the active site in 'initial', and let the standby 'join'";
    return p->introduction.empty ? NULL : "its data folder is not empty";
}

static Mr__NodeWait wait_of(const char *node, const char *reason) {
    return *NEW(node_wait, .name = (char *)node, .reason = (char *)reason);
}

size_t forming_waits(struct controller *c, Mr__NodeWait out[CONFIG_NODES_MAX]) {
    if (metadata_cluster_id(c->metadata))
        return 0;
    PEERS_EACH(c, p) {
        if (!p->link || !p->introduction.refusal[0])
            continue;
        out[0] = wait_of(p->name, p->introduction.refusal);
        return 1;
    }
    size_t count = 0;
    for (size_t i = 0; i < c->config->join_count; i++) {
        const char *address = c->config->join[i].text;
        const struct peer *p = controllers_named(c, address);
        if (p && p->link) {
            out[0] = wait_of(address, "it has not added this node yet");
            return 1;
        }
        out[count++] = wait_of(address, "");
    }
    if (c->config->join_count)
        return count;
    PEERS_EACH(c, p) {
        if (c->empty && c->claimed && c->config->site[0] && p->link && p->introduction.cluster_id &&
            forming_is_at_other_site(c, p)) {
            out[0] = wait_of(p->name, "its site has the cluster's data; if it stands by, promote it");
            return 1;
        }
    }
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const char *reason = wait_reason(c, controllers_named(c, name));
        if (strcmp(name, c->config->node) != 0 && reason)
            out[count++] = wait_of(name, reason);
    }
    if (!count) /* all are connected: the metadata will be committed, or received, soon */
        out[count++] = c->empty ? wait_of(forming_founder(c), "it is forming the cluster")
                                : wait_of(c->config->node, "it is catching up with the cluster");
    return count;
}

void forming_refusal(struct controller *c, char text[ERR_DETAIL_BYTES]) {
    Mr__NodeWait waits[CONFIG_NODES_MAX];
    size_t count = forming_waits(c, waits);
    size_t n = (size_t)snprintf(text, ERR_DETAIL_BYTES, "the cluster is not ready yet, waiting for ");
    for (size_t i = 0; i < count && n < ERR_DETAIL_BYTES; i++)
        n += (size_t)snprintf(text + n, ERR_DETAIL_BYTES - n, waits[i].reason[0] ? "%s%s (%s)" : "%s%s",
                              i ? ", " : "", waits[i].name, waits[i].reason);
}

/* ---- the founder ---- */

void forming_start(struct controller *c) {
    for (size_t i = 0; i < c->config->join_count; i++)
        if (!metadata_node_named(c->metadata, c->config->node))
            controllers_set_address(c, c->config->join[i].text, c->config->join[i].text);
}

uint32_t trial_kept_level(const struct controller *c) {
    uint32_t level = metadata_level(c->metadata);
    return MAX(level, LEVEL_OLDEST);
}
