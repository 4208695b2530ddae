// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/reach.h"

#include "controller/core/nodes/layer.h"

static bool is_of_own_site(const struct controller *c, const struct metadata_node *n) {
    return n && n->state != NODE_LEFT && !sites_distant(c, n);
}

static bool misses(const struct controller *c, const struct metadata_node *n, member_t shard) {
    return is_of_own_site(c, n) && !detector_usable(detector_member(c->detector, shard));
}

void reach_add_missed(struct controller *c, Mr__Heartbeat *m) {
    size_t nodes = metadata_nodes_count(c->metadata), shards = 0;
    for (size_t i = 0; i < nodes; i++)
        shards += metadata_node_at(c->metadata, i)->info.shards_count;
    m->missed_shards = controller_part(c, shards * sizeof *m->missed_shards);
    for (size_t i = 0; i < nodes; i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        for (uint32_t k = 0; k < n->info.shards_count; k++)
            if (misses(c, n, n->info.shards[k]))
                m->missed_shards[m->n_missed_shards++] = n->info.shards[k];
    }
}

static bool lists_as_missed(const Mr__Heartbeat *m, member_t shard) {
    for (size_t i = 0; i < m->n_missed_shards; i++)
        if (m->missed_shards[i] == shard)
            return true;
    return false;
}

bool reach_is_missed(const struct controller *c, uint64_t shard) {
    PEERS_EACH(c, p) {
        if (p->link && p->heartbeat && lists_as_missed(p->heartbeat, shard))
            return true;
    }
    return false;
}

static bool is_witness(const struct controller *c, const struct peer *p) {
    bool is_heard = p->link && p->heartbeat && detector_member(c->detector, p->member) == DETECTOR_UP;
    return is_heard && is_of_own_site(c, metadata_node_of(c->metadata, p->member, NULL));
}

static bool is_reached_elsewhere(const struct controller *c, const struct shard_peer *s) {
    if (s->own || !misses(c, metadata_node(c->metadata, s->node), s->member))
        return false;
    PEERS_EACH(c, p) {
        if (is_witness(c, p) && !lists_as_missed(p->heartbeat, s->member))
            return true;
    }
    return false;
}

void reach_tick(struct controller *c) {
    SHARDS_EACH(c, s) {
        bool reached = is_reached_elsewhere(c, s);
        c->map_changed |= reached != s->reached_elsewhere;
        s->reached_elsewhere = reached;
    }
}
