// SPDX-License-Identifier: Apache-2.0
/*
 * Places standby copies. A copy that moves starts empty, and the safe point does not hold for it meanwhile.
 * So copies move only from a lost node, and once after a node has joined; never because mailboxes come and
 * go.
 */
#include "cluster/metadata/sites.h"
#include "cluster/placement/placement.h"

struct spot {
    struct placement_node *node; /* NULL: none */
    uint32_t shard;
};

static bool is_up(struct spot s) {
    return s.node && s.node->usable && s.node->shard_up[s.shard];
}

/* The lowest gets the next copy. */
static uint64_t rank(struct spot s) {
    return (uint64_t)!is_up(s) << 62 | (uint64_t)s.node->lost << 61 | (uint64_t)s.node->full << 60 |
           (uint64_t)disk_filling(&s.node->disk) << 59 | (uint64_t)s.node->replicas << 28 |
           s.node->shard_replicas[s.shard];
}

/* The best shard that has no old data of the partition. */
static struct spot best_spot(const struct placement_view *v, const struct metadata *m, uint64_t partition) {
    struct spot best = {0};
    for (struct placement_node *n = v->nodes; n < v->nodes + v->count; n++) {
        for (struct spot s = {n, 0}; n->stays && s.shard < n->shards_count; s.shard++)
            if ((!best.node || rank(s) < rank(best)) && !metadata_drop_find(m, partition, n->shards[s.shard]))
                best = s;
    }
    return best;
}

static member_t take(struct spot s) {
    if (!s.node)
        return 0;
    s.node->replicas++;
    s.node->shard_replicas[s.shard]++;
    return s.node->shards[s.shard];
}

member_t placement_new_copy(struct placement_view *v, const struct metadata *m) {
    return take(best_spot(v, m, 0));
}

/* The member that should have the partition's copy; 0: none. */
static member_t copy_wanted(struct placement_view *v, const struct metadata *m,
                            const struct metadata_partition *p, bool spreads) {
    const struct metadata_node *holder = metadata_node_of(m, p->record.standby, NULL);
    if (metadata_volatile(m, p))
        return 0;
    if (!metadata_is_away(m, holder) || holder->state == NODE_LEAVING)
        return take(best_spot(v, m, p->id));
    const struct placement_node *from = &v->nodes[holder->id - 1];
    struct spot to = from->lost || spreads ? best_spot(v, m, p->id) : (struct spot){0};
    bool moves = is_up(to) && (from->lost || from->replicas > to.node->replicas + 1);
    return moves ? take(to) : p->record.standby;
}

uint32_t placement_plan_copies(struct placement_view *v, const struct metadata *m,
                               struct copy_change out[COMMAND_RECORDS_MAX], bool *even) {
    const struct metadata_sites *sites = metadata_sites(m);
    const struct metadata_partition *p = NULL;
    bool spreads = sites->uneven && !sites->target[0] && !v->paused;
    uint32_t count = 0;
    for (struct placement_node *n = v->nodes; n < v->nodes + v->count; n++)
        spreads &= n->lost || is_up((struct spot){n, 0});
    /* Missing copies first: they may be enough to fill a new node. */
    for (int pass = 0; pass <= spreads && !count; pass++) {
        while (count < COMMAND_RECORDS_MAX && (p = metadata_partition_next(m, p ? p->id : 0))) {
            member_t to = metadata_at_home(m, &p->record) ? copy_wanted(v, m, p, pass) : p->record.standby;
            if (to == p->record.standby)
                continue;
            placement_count_replica(v, m, p->record.standby, -1);
            out[count++] = (struct copy_change){.partition = p->id, .from = p->record.standby, .to = to};
        }
    }
    *even = spreads && !count;
    return count;
}
