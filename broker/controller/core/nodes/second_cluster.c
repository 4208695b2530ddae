// SPDX-License-Identifier: Apache-2.0
/*
 * Two clusters with the same name. A node whose `initial` names only itself founds a cluster whenever its
 * folder is empty, also if it was a member of a larger one and has only got a new disk. When it learns of
 * that cluster, it is superseded: its gateway confirms no more messages, and keeps the rest for an export.
 *
 * The rules are asymmetric, so that the first cluster goes on. A cluster never gives way to a node that it
 * knows, such as an old disk after --recover-cluster; nor to a node that only wants to join it.
 */
#include <stdio.h>

#include "controller/core/nodes/layer.h"

/* Also by a higher generation: fence.h. */
void controller_supersede(struct controller *c, const char *witness) {
    const char *own = c->config->node;
    snprintf(c->superseded, sizeof c->superseded, "%.*s", NODE_NAME_BYTES_MAX, witness);
    c->map_changed = true;
    if (fence_superseded(c))
        controller_event(c, LOG_ERROR, EVENT_SUPERSEDED, own, TEXT_FENCED, own, c->superseded);
    else
        controller_event(c, LOG_ERROR, EVENT_OTHER_CLUSTER, own, TEXT_SECOND_CLUSTER, own, c->superseded);
}

const char *controller_superseded_text(const struct controller *c) {
    return fence_superseded(c) ? "this node is superseded, see 'mailroom cluster status'" : TEXT_SUPERSEDED;
}

void second_cluster_called(struct controller *c, const Mr__Identity *who) {
    if (c->superseded[0] || !c->config->initial_count || metadata_node_named(c->metadata, who->node))
        return;
    uint32_t size = strcmp(who->dials, c->config->node) == 0 ? who->nodes : 0;
    bool was_promoted = size && who->generation > c->fence.record.generation; /* and seeks its old site */
    if (size <= metadata_nodes_count(c->metadata) && !was_promoted)
        return;
    controller_supersede(c, who->node);
    c->calls->superseded(c->host, c->superseded);
}

/* Not recorded: it follows from the configuration, which may be the mistake. */
void second_cluster_refused(struct controller *c, const struct peer *seed) {
    if (!c->superseded[0] && c->config->join_count && metadata_nodes_count(c->metadata) == 1)
        controller_supersede(c, seed->name);
}
