// SPDX-License-Identifier: Apache-2.0
#include "cluster/placement/placement.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/rng.h"
#include "base/xalloc.h"
#include "cluster/placement/placement_private.h"
#include "cluster/metadata/sites.h"

uint32_t placement_slack(uint64_t total, size_t nodes) {
    uint64_t share = nodes ? total * PLACEMENT_SPREAD_PERCENT / 100 / nodes : 0;
    return share > PLACEMENT_SPREAD_MIN ? (uint32_t)share : PLACEMENT_SPREAD_MIN;
}

/* ---- the view ---- */

/* The member's node in this view; NULL: none. */
static struct placement_node *host_of(const struct placement_view *v, const struct metadata *m,
                                      member_t member, int *shard) {
    const struct metadata_node *n = metadata_node_of(m, member, shard);
    if (!n || *shard < 0)
        return NULL;
    if (n->id >= 1 && n->id <= v->count && v->nodes[n->id - 1].id == n->id)
        return &v->nodes[n->id - 1]; /* as in the metadata */
    for (size_t i = 0; i < v->count; i++) {
        if (v->nodes[i].id == n->id)
            return &v->nodes[i];
    }
    return NULL;
}

void placement_count_replica(struct placement_view *v, const struct metadata *m, member_t member, int by) {
    int shard;
    struct placement_node *n = host_of(v, m, member, &shard);
    if (n) {
        n->replicas += (uint32_t)by;
        n->shard_replicas[shard] += (uint32_t)by;
    }
}

void placement_count_leader(struct placement_view *v, const struct metadata *m, member_t member, int by) {
    int shard;
    struct placement_node *n = host_of(v, m, member, &shard);
    if (n)
        n->leaders += (uint32_t)by;
}

void placement_view_fill(struct placement_view *v, const struct metadata *m) {
    for (size_t i = 0; i < v->count; i++) {
        struct placement_node *n = &v->nodes[i];
        const struct metadata_node *at = metadata_node(m, n->id);
        n->leaders = n->replicas = 0;
        memset(n->shard_replicas, 0, sizeof n->shard_replicas);
        for (uint32_t s = 0; at && at->state != NODE_LEFT && s < at->info.shards_count; s++) {
            uint32_t leaders;
            metadata_member_load(m, at->info.shards[s], &leaders, &n->shard_replicas[s]);
            n->leaders += leaders;
            n->replicas += n->shard_replicas[s];
        }
    }
}

/* A hash as the last tie-breaker, so that equal nodes alternate. */
static uint64_t mix(uint64_t a, uint64_t b) {
    return rng_next(&(struct rng){a ^ b * 0x9E3779B97F4A7C15u});
}

/* The shard with the fewest replicas, preferably one that is up. -1: none is up, and `down_too` is false. */
static int shard_least(const struct placement_node *n, bool down_too) {
    int best = -1;
    for (uint32_t s = 0; s < n->shards_count; s++) {
        bool up = n->shard_up[s], best_up = best >= 0 && n->shard_up[best];
        if (!up && (!down_too || best_up))
            continue;
        if (best < 0 || up != best_up || n->shard_replicas[s] < n->shard_replicas[best])
            best = (int)s;
    }
    return best;
}

bool plan_node_up(const struct placement_node *n) {
    return n->usable && shard_least(n, false) >= 0;
}

/* ---- choosing a node for another replica ---- */

struct chosen {
    const struct placement_node *nodes[REPLICA_SET_MAX];
    uint32_t count;
    /* The data that a further replica has to copy; NULL: nothing. */
    const struct metadata *m;
    const struct metadata_partition *p;
};

static bool chosen_has(const struct chosen *c, const struct placement_node *n) {
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->nodes[i] == n)
            return true;
    }
    return false;
}

static uint32_t zone_mates(const struct chosen *c, const struct placement_node *n) {
    uint32_t mates = 0;
    for (uint32_t i = 0; i < c->count && n->zone[0]; i++)
        mates += strcmp(c->nodes[i]->zone, n->zone) == 0;
    return mates;
}

static bool node_better(const struct placement_view *v, const struct chosen *c,
                        const struct placement_node *a, const struct placement_node *b) {
    if (plan_node_up(a) != plan_node_up(b))
        return plan_node_up(a);
    if (a->lost != b->lost)
        return b->lost;
    enum room_rank ra = placement_room_rank(v, c->m, c->p, a), rb = placement_room_rank(v, c->m, c->p, b);
    if (ra != rb && (ra == RANK_WAITS || rb == RANK_WAITS))
        return ra > rb;
    if (disk_filling(&a->disk) != disk_filling(&b->disk))
        return disk_filling(&b->disk);
    uint32_t za = zone_mates(c, a), zb = zone_mates(c, b);
    if (za != zb)
        return za < zb;
    if (ra != rb)
        return ra > rb;
    if (a->shunned != b->shunned)
        return b->shunned;
    if (a->replicas != b->replicas)
        return a->replicas < b->replicas;
    if (a->leaders != b->leaders)
        return a->leaders < b->leaders;
    if (a->load != b->load)
        return a->load < b->load;
    return mix(v->seed, a->id) < mix(v->seed, b->id);
}

static struct placement_node *node_pick(const struct placement_view *v, const struct chosen *c,
                                        bool down_too) {
    struct placement_node *best = NULL;
    for (size_t i = 0; i < v->count; i++) {
        struct placement_node *n = &v->nodes[i];
        if (chosen_has(c, n) || !(plan_node_up(n) || (down_too && n->stays)))
            continue;
        if (!best || node_better(v, c, n, best))
            best = n;
    }
    return best;
}

/* Whether balancing would leave one more leader on this node alone. */
static bool has_room_to_lead(const struct placement_view *v, const struct placement_node *n, bool all_needed) {
    uint32_t least_leaders = n->leaders, least_replicas = n->replicas;
    uint64_t leaders = 1, replicas = 1;
    size_t nodes = 0;
    for (const struct placement_node *other = v->nodes; other < v->nodes + v->count; other++) {
        if (!other->usable || other->shunned)
            continue;
        nodes++;
        leaders += other->leaders;
        replicas += other->replicas;
        least_leaders = other->leaders < least_leaders ? other->leaders : least_leaders;
        least_replicas = other->replicas < least_replicas ? other->replicas : least_replicas;
    }
    return n->leaders - least_leaders < placement_slack(leaders, nodes) &&
           (all_needed || n->replicas - least_replicas <= placement_slack(replicas, nodes));
}

/* The lowest leads a new partition. */
static uint64_t leader_rank(const struct placement_view *v, const struct placement_node *n, bool all_needed) {
    bool near = n->id == v->near && (!v->near_if_even || has_room_to_lead(v, n, all_needed));
    bool avoided = n->shunned || (!all_needed && disk_filling(&n->disk));
    return (uint64_t)n->full << 34 | (uint64_t)avoided << 33 | (uint64_t)!near << 32 | n->leaders;
}

static struct placement_node *leader_pick(const struct placement_view *v, uint32_t replicas) {
    struct placement_node *best = NULL;
    const struct chosen none = {.count = 0};
    uint64_t least = UINT64_MAX;
    for (size_t i = 0; i < v->count; i++) {
        struct placement_node *n = &v->nodes[i];
        uint64_t rank = leader_rank(v, n, replicas >= v->count - v->elsewhere);
        if (plan_node_up(n) && (!best || rank < least || (rank == least && node_better(v, &none, n, best)))) {
            best = n;
            least = rank;
        }
    }
    return best;
}

static void replica_add(struct chosen *c, struct replica_set *set, struct placement_node *n) {
    int shard = shard_least(n, true);
    n->replicas++;
    n->shard_replicas[shard]++;
    c->nodes[c->count++] = n;
    set->members[set->count++] = n->shards[shard];
}

/* Add replicas until the set has `wanted`, or no node is left. */
static void set_fill(struct placement_view *v, struct chosen *c, struct replica_set *set, uint32_t wanted,
                     bool down_too) {
    while (set->count < wanted && c->count < REPLICA_SET_MAX) {
        struct placement_node *n = node_pick(v, c, down_too);
        if (!n)
            return;
        replica_add(c, set, n);
    }
}

enum err placement_new(struct placement_view *v, uint32_t count, uint32_t replicas, struct placing *out) {
    for (uint32_t i = 0; i < count; i++) {
        struct chosen c = {.count = 0};
        out[i] = (struct placing){0};
        v->seed = mix(v->seed, i);
        struct placement_node *leader = leader_pick(v, replicas);
        if (!leader)
            return ERR_UNAVAILABLE;
        replica_add(&c, &out[i].set, leader);
        set_fill(v, &c, &out[i].set, replicas < REPLICA_SET_MAX ? replicas : REPLICA_SET_MAX, true);
        out[i].leader = out[i].set.members[0];
        leader->leaders++;
    }
    return ERR_OK;
}

/* ---- planning ---- */

struct placement_node *plan_host(const struct plan *plan, member_t member, int *shard) {
    return host_of(plan->v, plan->m, member, shard ? shard : &(int){0});
}

static bool plan_has_step(const struct plan *p, uint64_t partition) {
    for (size_t i = 0; i < p->count; i++) {
        if (p->out[i].partition == partition)
            return true;
    }
    return false;
}

static struct placement_step *step_add(struct plan *p, enum placement_step_type type, uint64_t partition) {
    CHECK(p->count < p->max);
    struct placement_step *s = &p->out[p->count++];
    *s = (struct placement_step){.type = type, .partition = partition};
    return s;
}

struct placement_step *plan_leader(struct plan *plan, const struct metadata_partition *p, member_t to) {
    struct placement_step *s = step_add(plan, PLACEMENT_LEAD, p->id);
    s->from = p->record.leader;
    s->to = to;
    s->from_has = plan_host(plan, s->from, NULL)->leaders--;
    s->to_has = plan_host(plan, to, NULL)->leaders++;
    return s;
}

static bool may_change(const struct plan *plan, const struct metadata_partition *p) {
    return !p->record.activating && !p->record.learners.count && !plan_has_step(plan, p->id) &&
           plan->may(plan->ctx, p);
}

bool placement_stays_near(const struct mailbox_settings *s) {
    return s->durability == DURABILITY_NONE && (s->owner[0] || s->auto_delete);
}

bool plan_may_balance(const struct plan *plan, const struct metadata_partition *p) {
    const struct mailbox_settings *s = &metadata_mailbox(plan->m, p->mailbox)->settings;
    return p->record.current.count > 1 && !placement_stays_near(s) && may_change(plan, p);
}

bool plan_leader_is_pinned(const struct plan *plan, const struct metadata_partition *p) {
    const struct metadata_mailbox *b = metadata_mailbox(plan->m, p->mailbox);
    struct declaration d;
    return b->settings.limit_ready &&
           declaration_decode(b->declaration, b->declaration_size, &b->settings, &d) &&
           metadata_locator(plan->m, b->name, &d) == LOCATOR_CLIENT_LOCAL;
}

bool plan_ignores_numbers(const struct plan *plan, const struct metadata_partition *p) {
    return usage_of(plan->v->usage, p->id)->load >= USAGE_BUSY || plan_leader_is_pinned(plan, p);
}

static uint32_t replicas_configured(const struct plan *plan, const struct metadata_partition *p) {
    return metadata_mailbox(plan->m, p->mailbox)->settings.replicas;
}

/* The wanted number, limited by the nodes. */
static uint32_t replicas_wanted(const struct plan *plan, const struct metadata_partition *p) {
    const struct mailbox_settings *s = &metadata_mailbox(plan->m, p->mailbox)->settings;
    uint32_t most = s->durability == DURABILITY_NONE ? plan->volatile_most : plan->replicas_most;
    return s->replicas < most ? s->replicas : most;
}

/* Most sets are complete, so check this first: it is cheaper than `may`. */
static bool repair_due(const struct plan *plan, const struct metadata_partition *p) {
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        int shard;
        const struct placement_node *n = host_of(plan->v, plan->m, p->record.current.members[i], &shard);
        if (!n || n->lost)
            return true;
    }
    return p->record.current.count < replicas_wanted(plan, p) ||
           p->record.current.count > replicas_configured(plan, p);
}

/* The number of replicas was reduced: remove those of replaced disks first, then those of dead nodes and
 * of leaving nodes, then those in the fullest zones and on the fullest nodes, the leader last. */
static void plan_shrink(struct plan *plan, const struct metadata_partition *p, uint32_t wanted) {
    struct replica_set set = p->record.current;
    while (set.count > wanted) {
        uint32_t worst = 0;
        uint64_t most = 0;
        for (uint32_t i = 0; i < set.count; i++) {
            int shard;
            const struct placement_node *n = host_of(plan->v, plan->m, set.members[i], &shard);
            bool gone = !n || n->lost || !n->shard_up[shard], leads = set.members[i] == p->record.leader;
            uint64_t crowd = n ? n->replicas + (plan_zone_mates(plan, &set, i, n) << 24) : 0;
            uint64_t weight = 1 + crowd + ((uint64_t)!leads << 32) + ((uint64_t)gone << 33);
            if (!n || n->dead) /* a node that only leaves still counts for the new set's majority */
                weight += (uint64_t)1 << (n ? 34 : 35);
            worst = weight > most ? i : worst;
            most = weight > most ? weight : most;
        }
        placement_count_replica(plan->v, plan->m, set.members[worst], -1);
        set.members[worst] = set.members[--set.count];
        set.members[set.count] = 0;
    }
    struct placement_step *s = step_add(plan, PLACEMENT_SET, p->id);
    s->set = set;
    s->reason = PLACEMENT_REPAIR;
}

/* There are too few nodes for all lost replicas. The others stay in the set: first those of dead nodes, which
 * may return, then those of replaced disks. */
static void keep_lost(const struct plan *plan, const struct replica_set *old, struct replica_set *set) {
    for (int replaced = 0; replaced < 2; replaced++) {
        for (uint32_t i = 0; i < old->count && set->count < old->count; i++) {
            const struct placement_node *n = plan_host(plan, old->members[i], NULL);
            if (replaced ? !n : n && n->lost && n->stays)
                set->members[set->count++] = old->members[i];
        }
    }
}

/* All replicas change the site in one step, so that no set spans the link. The standby copy is one of the new
 * ones, and will lead. */
static void plan_site(struct plan *plan, const struct metadata_partition *p, uint32_t wanted) {
    struct replica_set set = {0};
    struct chosen c = {.m = plan->m, .p = p};
    size_t up = 0;
    for (size_t i = 0; i < plan->v->count; i++)
        up += plan_node_up(&plan->v->nodes[i]);
    if (up < wanted)
        return;
    const struct placement_node *n = plan_host(plan, p->record.standby, NULL);
    if (n && !n->lost) {
        c.nodes[c.count++] = n;
        set.members[set.count++] = p->record.standby;
    }
    set_fill(plan->v, &c, &set, wanted, false);
    struct placement_step *s = step_add(plan, PLACEMENT_SET, p->id);
    s->set = set;
    s->to = set.members[0];
    s->reason = PLACEMENT_SITE;
}

/* A node that is drained or removed gives up the leadership, even if no other node can take its replica yet. */
static void plan_hand_over(struct plan *plan, const struct metadata_partition *p) {
    const struct placement_node *from = plan_host(plan, p->record.leader, NULL), *best = NULL;
    member_t heir = 0;
    if (!from || from->stays)
        return;
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        int shard;
        const struct placement_node *n = plan_host(plan, p->record.current.members[i], &shard);
        if (!n || !n->usable || n->shunned || !n->shard_up[shard])
            continue;
        if (!best || n->leaders < best->leaders) {
            best = n;
            heir = p->record.current.members[i];
        }
    }
    if (heir)
        plan_leader(plan, p, heir)->reason = PLACEMENT_REPAIR;
}

/* Rebuild lost replicas elsewhere, and add replicas to sets that are too small. A set never shrinks
 * because a node died. */
static void plan_repair(struct plan *plan, const struct metadata_partition *p) {
    uint32_t wanted = replicas_wanted(plan, p);
    if (!metadata_set_at_home(plan->m, &p->record.current)) {
        plan_site(plan, p, wanted);
        return;
    }
    if (p->record.current.count > replicas_configured(plan, p)) {
        plan_shrink(plan, p, replicas_configured(plan, p));
        return;
    }
    struct replica_set set = {0};
    struct chosen c = {.m = plan->m, .p = p};
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        int shard;
        const struct placement_node *n = host_of(plan->v, plan->m, p->record.current.members[i], &shard);
        if (!n || n->lost)
            continue;
        c.nodes[c.count++] = n;
        set.members[set.count++] = p->record.current.members[i];
    }
    uint32_t kept = set.count, lost = p->record.current.count - kept;
    if (lost == 0 && kept >= wanted)
        return;
    set_fill(plan->v, &c, &set, wanted > kept ? wanted : kept, false);
    uint32_t filled = set.count;
    if (filled > kept && filled < wanted)
        keep_lost(plan, &p->record.current, &set);
    bool better = lost ? set.count >= p->record.current.count : set.count > kept;
    if (better || (lost && set.count >= wanted)) {
        struct placement_step *s = step_add(plan, PLACEMENT_SET, p->id);
        s->set = set;
        s->reason = PLACEMENT_REPAIR;
        for (uint32_t i = 0; i < p->record.current.count; i++) {
            if (!replica_set_has(&set, p->record.current.members[i]))
                placement_count_replica(plan->v, plan->m, p->record.current.members[i], -1);
        }
        return;
    }
    for (uint32_t i = kept; i < filled; i++)
        placement_count_replica(plan->v, plan->m, set.members[i], -1);
    plan_hand_over(plan, p);
}

struct spread plan_spread(struct plan *p, bool leaders) {
    if (p->spread_known && p->spread_at == p->count && p->spread_leaders == leaders)
        return p->spread;
    struct spread s = {.least = UINT32_MAX};
    uint64_t total = 0;
    size_t nodes = 0;
    for (size_t i = 0; i < p->v->count; i++) {
        const struct placement_node *n = &p->v->nodes[i];
        uint32_t has = leaders ? n->leaders : n->replicas;
        if (!n->usable || (leaders && n->shunned))
            continue;
        nodes++;
        total += has;
        s.least = has < s.least ? has : s.least;
        s.most = has > s.most ? has : s.most;
    }
    s.slack = placement_slack(total, nodes);
    s.even = nodes < 2 || s.most - s.least <= s.slack;
    p->spread = s;
    p->spread_at = p->count;
    p->spread_leaders = leaders;
    p->spread_known = true;
    return s;
}

/* A move helps if it starts at the fullest node or ends at the emptiest one, and they differ by at
 * least 2: then the sum of squares falls. */
static bool move_helps(const struct spread *s, uint32_t from, uint32_t to) {
    return from >= to + 2 && (from == s->most || to == s->least);
}

static void plan_lead(struct plan *plan, const struct metadata_partition *p) {
    int shard;
    struct spread s = plan_spread(plan, true);
    const struct placement_node *from = host_of(plan->v, plan->m, p->record.leader, &shard);
    if (s.even || !from)
        return;
    member_t best = 0;
    const struct placement_node *best_node = NULL;
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        const struct placement_node *to = host_of(plan->v, plan->m, p->record.current.members[i], &shard);
        if (!to || to == from || !to->usable || to->shunned || !to->shard_up[shard] ||
            !move_helps(&s, from->leaders, to->leaders))
            continue;
        if (!best_node || to->leaders < best_node->leaders ||
            (to->leaders == best_node->leaders && to->load < best_node->load)) {
            best = p->record.current.members[i];
            best_node = to;
        }
    }
    if (best)
        plan_leader(plan, p, best);
}

/* A new set begins with its leader, so the first member is a pinned leader's home. */
static bool is_away(const struct plan *plan, const struct metadata_partition *p) {
    return p->record.leader != p->record.current.members[0] && plan_leader_is_pinned(plan, p);
}

static void plan_home(struct plan *plan, const struct metadata_partition *p) {
    int shard;
    member_t home = p->record.current.members[0];
    const struct placement_node *n = plan_host(plan, home, &shard);
    if (n && n->usable && !n->shunned && n->shard_up[shard] && plan_host(plan, p->record.leader, NULL))
        plan_leader(plan, p, home)->reason = PLACEMENT_HOME;
}

/* ---- moving a replica ---- */

static struct chosen nodes_of(const struct plan *plan, const struct replica_set *set, uint32_t except) {
    struct chosen c = {.count = 0};
    for (uint32_t i = 0; i < set->count; i++) {
        const struct placement_node *n = plan_host(plan, set->members[i], NULL);
        if (n && i != except)
            c.nodes[c.count++] = n;
    }
    return c;
}

uint32_t plan_zone_mates(const struct plan *plan, const struct replica_set *set, uint32_t except,
                         const struct placement_node *n) {
    if (!n->zone[0])
        return 0;
    struct chosen others = nodes_of(plan, set, except);
    return zone_mates(&others, n);
}

bool plan_fits(const struct plan *plan, const struct metadata_partition *p, const struct placement_node *n) {
    bool stays_roomy = plan->all_tight || disk_fits(&n->disk, usage_of(plan->v->usage, p->id)->bytes);
    return stays_roomy && plan_has_room_to_spare(plan, p, n);
}

struct placement_step *plan_replace(struct plan *plan, const struct metadata_partition *p, uint32_t at,
                                    member_t to) {
    struct placement_step *s = step_add(plan, PLACEMENT_SET, p->id);
    struct disk_usage *disk = &plan_host(plan, to, NULL)->disk;
    uint64_t bytes = usage_of(plan->v->usage, p->id)->bytes;
    s->set = p->record.current;
    s->from = s->set.members[at];
    s->to = s->set.members[at] = to;
    disk->free -= bytes < disk->free ? bytes : disk->free;
    plan_host(plan, to, NULL)->memory.used += usage_of(plan->v->usage, p->id)->memory_bytes;
    placement_count_replica(plan->v, plan->m, s->from, -1);
    placement_count_replica(plan->v, plan->m, to, 1);
    return s;
}

/* A replica on a full disk is of no use, so it also goes to a filling disk that keeps working room. */
static bool may_take(const struct plan *plan, const struct metadata_partition *p, const struct placement_node *from,
                     const struct placement_node *to) {
    return from->full ? plan_has_room_to_spare(plan, p, to) : plan_fits(plan, p, to);
}

member_t plan_shard_of(const struct placement_node *n) {
    return n->shards[shard_least(n, false)];
}

const struct placement_node *plan_replacement(const struct plan *plan, const struct metadata_partition *p,
                                              uint32_t at, const struct placement_node *from) {
    struct chosen others = nodes_of(plan, &p->record.current, at);
    const struct placement_node *best = NULL;
    for (size_t i = 0; i < plan->v->count; i++) {
        const struct placement_node *n = &plan->v->nodes[i];
        if (n != from && plan_node_up(n) && !n->shunned && !chosen_has(&others, n) &&
            (!best || node_better(plan->v, &others, n, best)) && may_take(plan, p, from, n))
            best = n;
    }
    return best;
}

/* Moves a replica to a zone that has fewer of the partition, or to a node that has fewer in all. */
static void plan_move(struct plan *plan, const struct metadata_partition *p, enum placement_reason reason,
                      bool leaders_too) {
    const struct replica_set *set = &p->record.current;
    struct spread s = plan_spread(plan, false);
    const struct placement_node *from = NULL, *to = NULL;
    uint32_t at = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct placement_node *n = plan_host(plan, set->members[i], NULL);
        if (!n || n->lost)
            return;
        uint32_t mates = plan_zone_mates(plan, set, i, n);
        if (!n->usable || (set->members[i] == p->record.leader && !leaders_too) ||
            (from && from->replicas >= n->replicas) ||
            (reason == PLACEMENT_ZONES ? !mates : n->replicas < s.least + 2))
            continue;
        const struct placement_node *other = plan_replacement(plan, p, i, n);
        uint32_t there = other ? plan_zone_mates(plan, set, i, other) : UINT32_MAX;
        if (reason == PLACEMENT_ZONES ? there < mates
                                      : there <= mates && n->replicas > other->replicas + s.slack) {
            from = n;
            to = other;
            at = i;
        }
    }
    if (!to)
        return;
    struct placement_step *step = plan_replace(plan, p, at, plan_shard_of(to));
    step->reason = reason;
    step->from_has = from->replicas + 1;
    step->to_has = to->replicas - 1;
}

const char *placement_vital_zone(const struct metadata *m, const struct replica_set *set) {
    const char *zones[REPLICA_SET_MAX];
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(m, set->members[i], NULL);
        uint32_t there = 0;
        zones[i] = n ? n->info.zone : "";
        for (uint32_t k = 0; zones[i][0] && k <= i; k++)
            there += strcmp(zones[k], zones[i]) == 0;
        if (there * 2 >= set->count)
            return zones[i];
    }
    return NULL;
}

/* ---- the plan ---- */

enum pass { PASS_REPAIR, PASS_ZONES, PASS_HOME, PASS_LEAD, PASS_MOVE_FOLLOWERS, PASS_MOVE_ANY };

static void plan_pass(struct plan *plan, enum pass pass) {
    const struct metadata_partition *p = NULL;
    while (plan->count < plan->max && (p = metadata_partition_next(plan->m, p ? p->id : 0))) {
        if (pass >= PASS_LEAD && plan_spread(plan, pass == PASS_LEAD).even)
            break;
        if (pass == PASS_HOME && !is_away(plan, p))
            continue;
        if (pass == PASS_REPAIR ? !repair_due(plan, p) || !may_change(plan, p) : !plan_may_balance(plan, p))
            continue;
        if (pass == PASS_REPAIR)
            plan_repair(plan, p);
        else if (pass == PASS_ZONES)
            plan_move(plan, p, PLACEMENT_ZONES, false);
        else if (pass == PASS_HOME)
            plan_home(plan, p);
        else if (pass != PASS_LEAD)
            plan_move(plan, p, PLACEMENT_COUNT, pass == PASS_MOVE_ANY && !plan_ignores_numbers(plan, p));
        else if (!plan_ignores_numbers(plan, p))
            plan_lead(plan, p);
    }
}

size_t placement_plan(struct placement_view *v, const struct metadata *m, placement_may *may, void *ctx,
                      struct placement_step *out, size_t max) {
    struct plan plan = {.v = v,
                        .m = m,
                        .may = may,
                        .ctx = ctx,
                        .out = out,
                        .max = max < PLACEMENT_STEPS_MAX ? max : PLACEMENT_STEPS_MAX};
    struct mailbox_settings greedy = {.replicas = UINT32_MAX, .durability = DURABILITY_SYNCED};
    plan.replicas_most = metadata_replicas(m, &greedy);
    greedy.durability = DURABILITY_NONE;
    plan.volatile_most = metadata_replicas(m, &greedy);
    bool zones = false;
    plan.all_tight = true;
    for (size_t i = 0; i < v->count; i++) {
        zones |= v->nodes[i].zone[0] != 0;
        plan.all_tight &= !v->nodes[i].usable || !disk_fits(&v->nodes[i].disk, 0);
    }
    plan_resume(&plan);
    plan_pass(&plan, PASS_REPAIR);
    if (v->paused || metadata_sites(m)->target[0])
        return plan.count;
    plan_find_awaited(&plan);
    plan_disks(&plan);
    if (zones)
        plan_pass(&plan, PASS_ZONES);
    plan_pass(&plan, PASS_HOME);
    if (v->usage)
        plan_load(&plan);
    size_t before = plan.count;
    plan_pass(&plan, PASS_LEAD);
    if (plan.count == before)
        plan_chain(&plan);
    plan_pass(&plan, PASS_MOVE_FOLLOWERS);
    plan_pass(&plan, PASS_MOVE_ANY);
    free(plan.awaited);
    return plan.count;
}
