// SPDX-License-Identifier: Apache-2.0
/*
 * Whether this node is ready, so that the next one may stop. It waits, in this order, until
 *
 *   1. it has the cluster's metadata, and these name its present disk,
 *   2. the other controllers reach its shards,
 *   3. its replicas have caught up,
 *   4. it has its vote and its copies back.
 *
 * It never waits for another node that is down, unless that node is needed to copy a lost replica.
 */
#include "controller/core/status/readiness.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "cluster/liveness/waits.h"
#include "cluster/placement/claims.h"
#include "controller/core/status/layer.h"
#include "journal/scrub.h"

enum {
    VISIT_US = 100,      /* pause per visited partition, so that checks take about 1 % of a core */
    REFUSED_US = 2000000 /* a port that refuses is dialled several times in this time */
};

/* Partitions that the node waits for. */
struct awaited {
    uint64_t count;
    const struct metadata_partition *first;
};

static void await(struct awaited *a, const struct metadata_partition *p) {
    if (!a->count++)
        a->first = p;
}

/* Returns true. */
__attribute__((format(printf, 2, 3))) static bool waits(struct controller *c, const char *format, ...) {
    TEXT_FORMAT(c->readiness.reason, sizeof c->readiness.reason, format);
    return true;
}

static bool waits_for_partitions(struct controller *c, const struct awaited *a, const char *what) {
    if (!a->count)
        return false;
    const struct node_info *own = &metadata_node_named(c->metadata, c->config->node)->info;
    struct node_waits for_room = waits_of_node(control_usage(c->control), c->metadata, own, NULL, NULL);
    char text[WAITS_TEXT_BYTES];
    if (for_room.count)
        return waits(c, "%s", waits_describe(&for_room, c->metadata, own, text));
    bool stuck = partition_state(a->first, c->detector) == PARTITION_NO_MAJORITY;
    return waits(c, "%" PRIu64 " partition%s still %s, first %s/%u%s", a->count,
                 a->count == 1 ? " is" : "s are", what,
                 metadata_mailbox(c->metadata, a->first->mailbox)->name, a->first->number,
                 stuck ? ", which has no majority: start its other nodes, or see 'mailbox recover'" : "");
}

/* ---- 1. the metadata ---- */

static bool names_this_disk(const struct controller *c, const struct metadata_node *own) {
    bool same = own && own->info.controller == c->self && shards_own_known(c);
    SHARDS_EACH(c, s)
    same = same && (!s->own || metadata_node_of(c->metadata, s->member, NULL) == own);
    return same;
}

static bool is_removed(const struct controller *c, const struct metadata_node *own) {
    return own && own->state == NODE_LEFT && own->info.controller == c->self;
}

static bool waits_for_metadata(struct controller *c, const struct metadata_node *own) {
    char forming[ERR_DETAIL_BYTES];
    if (journal_folder_gone(c->logs.journal))
        return waits(c, "the data folder of this node is gone or emptied");
    if (fence_superseded(c))
        return waits(c, "%s", controller_superseded_text(c));
    if (c->fence.record.stage == FENCE_PROMISED) {
        promotion_describe(c, forming);
        return waits(c, "%s", forming);
    }
    if (c->superseded[0])
        return waits(c, "this node has founded a second cluster: see 'mailroom cluster status'");
    if (!metadata_cluster_id(c->metadata)) {
        forming_refusal(c, forming);
        return waits(c, "%s", forming);
    }
    if (!controller_confirmed(c) || !c->caught_up || replica_damaged(c->replica))
        return waits(c, "this node has not caught up with the cluster's metadata");
    if (metadata_awaits_migration(c->metadata))
        return waits(c, "the data of an earlier release have not been migrated yet");
    if (is_removed(c, own))
        return waits(c, "this node was removed from the cluster");
    return !names_this_disk(c, own) && waits(c, "the cluster has not registered this node's disk yet");
}

/* ---- 2. reachability ---- */

bool readiness_reaches(const struct controller *c, const struct peer *p) {
    const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
    uint32_t reached = 0;
    if (!n || n->info.controller != p->member)
        return false;
    SHARDS_EACH(c, s)
    reached +=
        !s->own && s->node == n->id && s->link.link && detector_member(c->detector, s->member) == DETECTOR_UP;
    return reached == n->info.shards_count;
}

static bool misses_this_node(const struct controller *c, const struct peer *p) {
    return p->link && !p->reaches_us && detector_member(c->detector, p->member) == DETECTOR_UP &&
           !sites_stands_by(c, p->name);
}

/* Each of them may become the leading controller, and their gateways use the addresses that they found. */
static bool waits_to_be_reached(struct controller *c) {
    PEERS_EACH(c, p)
    if (misses_this_node(c, p))
        return waits(c, "node %s does not reach the shards of this node at %s", p->name,
                     c->config->advertise_cluster.host);
    return false;
}

/* ---- 3. own replicas ---- */

void on_behind(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Behind *m = message;
    struct shard_peer *s = l->shard;
    s->behind = xrealloc(s->behind, (m->n_partitions + 1) * sizeof *s->behind);
    for (s->behind_count = 0; s->behind_count < m->n_partitions; s->behind_count++)
        s->behind[s->behind_count] = m->partitions[s->behind_count];
    s->behind_known = true;
}

/* Without a majority of its nodes, a partition has no leader to catch up with. */
static bool can_be_led(const struct controller *c, const struct metadata_partition *p) {
    const struct replica_set *set = p->record.activating ? &p->record.previous : &p->record.current;
    uint32_t up = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->metadata, set->members[i], NULL);
        up += n && detector_node(c->detector, n->id) != DETECTOR_DEAD;
    }
    return up * 2 > set->count && !metadata_quarantined(p);
}

static bool waits_for_replicas(struct controller *c) {
    struct awaited a = {0};
    SHARDS_EACH(c, s) {
        if (s->own && (!s->link.link || !s->behind_known))
            return waits(c, "shard/%u has not opened its partitions yet", s->index);
        c->readiness.check_at += (usec_t)s->behind_count * VISIT_US / 10;
        for (size_t i = 0; s->own && i < s->behind_count; i++) {
            const struct metadata_partition *p = metadata_partition(c->metadata, s->behind[i]);
            if (p && replica_set_has(&p->record.current, s->member) && can_be_led(c, p))
                await(&a, p);
        }
    }
    return waits_for_partitions(c, &a, "catching up");
}

/* ---- 4. the vote and the copies ---- */

struct replica_set readiness_voters(const struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    return voters->count ? *voters
                         : (struct replica_set){.count = 1, .members = {election_leader(c->election)}};
}

static bool waits_for_vote(struct controller *c, const struct metadata_node *own) {
    struct replica_set voters = readiness_voters(c);
    uint32_t wanted = election_voters_wanted(metadata_nodes_home(c->metadata));
    bool gets_none = own->state != NODE_ALIVE && /* see change_voters */
                     wanted == election_voters_wanted(metadata_nodes_usable(c->metadata));
    bool vacant = metadata_survivors(c->metadata, &voters) < wanted;
    bool changing = replica_config_index(c->replica) > replica_commit(c->replica);
    return (changing || (vacant && !gets_none && !replica_set_has(&voters, c->self))) &&
           waits(c, "this node does not have its vote yet");
}

static bool is_member(const struct metadata *m, const struct metadata_node *n,
                      const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        if (metadata_node_of(m, set->members[i], NULL) == n)
            return true;
    return false;
}

/* The metadata do not say whose disk held a lost replica. So a node waits for each missing replica that it
 * could take, until some node has it. With more than half of a set lost, only an operator can go on. */
static bool lacks_copy(const struct metadata *m, const struct metadata_node *own,
                       const struct metadata_partition *p) {
    const struct replica_set *set = p->record.activating ? &p->record.previous : &p->record.current;
    uint32_t survivors = metadata_survivors(m, set);
    return survivors < metadata_replicas(m, &metadata_mailbox(m, p->mailbox)->settings) &&
           survivors * 2 >= set->count && !is_member(m, own, set) && !metadata_quarantined(p);
}

/* A node that only keeps its working room is healthy. The node that takes the lost disk's place is not ready.
 */
static bool is_left_to_successor(struct controller *c, const struct metadata_node *own,
                                 const struct metadata_partition *p) {
    const struct usage *usage = control_usage(c->control);
    for (uint32_t i = 0; i < p->record.learners.count; i++) {
        const struct copy_wait *wait = usage_waits(usage, p->record.learners.members[i], p->id);
        if (wait && claim_of(usage, c->metadata, p, &own->info) == ROOM_OPTIONAL)
            return true;
    }
    return false;
}

static bool waits_for_copies(struct controller *c, const struct metadata_node *own) {
    const struct metadata_partition *p = NULL;
    struct awaited a = {0};
    if (own->state != NODE_ALIVE)
        return false;
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0)))
        if (lacks_copy(c->metadata, own, p) && !is_left_to_successor(c, own, p))
            await(&a, p);
    c->readiness.check_at += (usec_t)metadata_partitions_count(c->metadata) * VISIT_US / 10;
    return waits_for_partitions(c, &a, "being copied");
}

/* ---- a cold start ---- */

static bool refuses(const struct controller *c, const struct peer *p) {
    return p && !p->link && p->refused_at && controller_now(c) - p->refused_at < REFUSED_US;
}

/* So many nodes are known not to run that there is no cluster to catch up with. A silent node may run. */
static bool cluster_stopped(struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint32_t stopped = 0;
    if (!metadata_cluster_id(c->metadata) || !voters->count) {
        PEERS_EACH(c, p) {
            if (!refuses(c, p) && (!p->link || !p->introduced || (c->empty && p->introduction.cluster_id)))
                return false;
            stopped += refuses(c, p);
        }
        return stopped > 0;
    }
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->metadata, voters->members[i], NULL);
        stopped += n && refuses(c, controllers_named(c, n->info.name));
    }
    return stopped && stopped * 2 >= voters->count &&
           names_this_disk(c, metadata_node_named(c->metadata, c->config->node));
}

bool readiness_others_may_serve(struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint32_t possible = 0;
    if (!metadata_cluster_id(c->metadata) || !voters->count)
        return c->peers && !cluster_stopped(c);
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->metadata, voters->members[i], NULL);
        bool is_down = n && refuses(c, controllers_named(c, n->info.name));
        possible += voters->members[i] != c->self && !is_down;
    }
    return 2 * possible > voters->count;
}

/* ---- the whole ---- */

void readiness_tick(struct controller *c) {
    struct readiness *r = &c->readiness;
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    const struct peer *leader = controllers_member(c, election_leader(c->election));
    if (controller_now(c) < r->check_at)
        return;
    r->check_at = controller_now(c);
    r->reason[0] = 0;
    r->reached |= controller_confirmed(c) && (c->leads || leader->reaches_us || is_removed(c, own));
    bool behind = waits_for_metadata(c, own) || waits_to_be_reached(c) || waits_for_replicas(c);
    if (!behind && !r->restored &&
        (metadata_is_away(c->metadata, own) || (!waits_for_vote(c, own) && !waits_for_copies(c, own))))
        r->restored = true;
    r->restored = r->restored && own && own->state == NODE_ALIVE;
    r->state = !r->reason[0]                              ? READINESS_READY
               : is_removed(c, own) || cluster_stopped(c) ? READINESS_ALONE
                                                          : READINESS_WAITING;
    c->beat_wanted |= r->counts == behind;
    r->counts = !behind;
}
