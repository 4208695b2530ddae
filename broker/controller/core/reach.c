// SPDX-License-Identifier: Apache-2.0
#include "controller/core/reach.h"

#include "base/level.h"
#include "controller/core/core.h"

/* Another node's report on a shard. Of several reports, the highest counts. */
enum report { REPORT_NO_WITNESS, REPORT_UNKNOWN, REPORT_MISSED, REPORT_REACHED };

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

static enum report report_in_list(const Mr__Heartbeat *m, member_t shard) {
    for (size_t i = 0; i < m->n_missed_shards; i++)
        if (m->missed_shards[i] == shard)
            return REPORT_MISSED;
    return REPORT_REACHED;
}

bool reach_is_missed(const struct controller *c, uint64_t shard) {
    PEERS_EACH(c, p) {
        if (p->link && p->heartbeat && report_in_list(p->heartbeat, shard) == REPORT_MISSED)
            return true;
    }
    return false;
}

static enum report report_in_vouchers(const Mr__Heartbeat *m, uint32_t node) {
    for (size_t i = 0; i < m->n_vouchers; i++)
        if (m->vouchers[i]->node == node)
            return REPORT_REACHED;
    return m->n_vouchers ? REPORT_MISSED : REPORT_UNKNOWN;
}

static enum report report_of(const struct controller *c, const struct peer *p, const struct shard_peer *s) {
    bool is_heard = p->link && p->heartbeat && detector_member(c->detector, p->member) == DETECTOR_UP;
    if (!is_heard || !is_of_own_site(c, metadata_node_of(c->metadata, p->member, NULL)))
        return REPORT_NO_WITNESS;
    if (link_level(p->link->link) < LEVEL_RESTRAINT)
        return report_in_vouchers(p->heartbeat, s->node);
    return report_in_list(p->heartbeat, s->member);
}

static bool is_reached_elsewhere(const struct controller *c, const struct shard_peer *s) {
    enum report best = REPORT_NO_WITNESS;
    if (s->own || !misses(c, metadata_node(c->metadata, s->node), s->member))
        return false;
    PEERS_EACH(c, p) {
        enum report report = report_of(c, p, s);
        if (report > best)
            best = report;
    }
    if (best == REPORT_UNKNOWN)
        return detector_member(c->detector, s->member) == DETECTOR_DEAD;
    return best == REPORT_REACHED;
}

void reach_tick(struct controller *c) {
    SHARDS_EACH(c, s) {
        bool reached = is_reached_elsewhere(c, s);
        c->map_changed |= reached != s->reached_elsewhere;
        s->reached_elsewhere = reached;
    }
}
