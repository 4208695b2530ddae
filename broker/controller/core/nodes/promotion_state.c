// SPDX-License-Identifier: Apache-2.0
/* The nodes of a promotion, and the reset of its state. */
#include <stdlib.h>

#include "controller/core/nodes/layer.h"

void promotion_nodes(const struct metadata *m, const char *site, struct node_set *out) {
    out->count = 0;
    for (size_t i = 0; i < metadata_nodes_count(m) && out->count < CLUSTER_NODES_MAX; i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        if (n->state != NODE_LEFT && (!site || strcmp(n->info.site, site) == 0))
            out->controllers[out->count++] = n->info.controller;
    }
}

void promotion_reset(struct controller *c) {
    c->promotion.told = (struct ballot){0};
    inventory_end(c);
    PEERS_EACH(c, p) {
        encoder_free(&p->proposal.received);
        p->proposal = (struct proposal_transfer){0};
    }
}

void inventory_end(struct controller *c) {
    c->promotion.inventory_at = 0;
    SHARDS_EACH(c, s) {
        free(s->inventory.logs);
        s->inventory = (struct shard_inventory){0};
    }
}
