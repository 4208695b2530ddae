// SPDX-License-Identifier: Apache-2.0
/* Compares what a node's gateway and shards believe with the truth. */
#include "beliefs.h"
#include "gateway/context/context.h"
#include "gateway/gateway.h"
#include "network.h"
#include "shard/process.h"

/* ---- the gateway ---- */

static bool any_gateway_serves(struct sim *s) {
    for (int node = 0; node < s->gateways_count; node++) {
        const struct process *p = sim_gateway(s, node);
        if (truth_runs(p) && gateway_has_lease(gateway_of_process(p->gateway)))
            return true;
    }
    return false;
}

/* No client stays at a node that cannot serve while another one can. */
void compare_clients(struct inquiry *q) {
    struct sim *s = q->sim;
    const struct process *gateway = sim_gateway(s, q->node);
    if (s->sites || !truth_runs(gateway) || !any_gateway_serves(s))
        return;
    for (const struct stream *st = s->streams; st; st = st->next) {
        bool is_open = st->end[0] && st->end[1] && !st->closed[0];
        if (is_open && st->process[0] == CLIENT && st->process[1] == gateway->id)
            beliefs_mistake(q, "keeps the client of connection %llu, although it is cut off",
                            (unsigned long long)st->id);
    }
}

static void compare_route(struct inquiry *q, const struct map *map, const struct metadata_partition *p) {
    const struct map_partition *believed = map_find_partition(map, p->id);
    if (!believed || believed->epoch < p->record.epoch) {
        beliefs_mistake(q, "lacks epoch %llu of p%d in its map", (unsigned long long)p->record.epoch,
                        (int)p->id);
        return;
    }
    const struct process *leader = truth_leader_of(q->sim, p);
    if (!leader || truth_is_silent(leader, q->node)) {
        if (believed->led && believed->leader)
            beliefs_mistake(q, "routes p%d to a shard that is silent, or does not lead", (int)p->id);
    } else if (truth_are_connected(q->sim, q->node, leader->node)) {
        if (!believed->led || believed->leader != leader->self)
            beliefs_mistake(q, "does not route p%d to its leader %s", (int)p->id, leader->name);
    }
}

void compare_gateway(struct inquiry *q) {
    const struct gateway *g = gateway_of_process(sim_gateway(q->sim, q->node)->gateway);
    if (!gateway_has_lease(g))
        beliefs_mistake(q, "has a gateway without a lease, although it reaches %s", q->leader->name);
    for (const struct map_mailbox *box = g->map.by_id; box; box = box->hh_id.next)
        if (!metadata_mailbox(q->metadata, box->id))
            beliefs_mistake(q, "has the deleted mailbox %llu in its map", (unsigned long long)box->id);
    PARTITIONS_EACH(q->metadata, p) {
        compare_route(q, &g->map, p);
    }
}

/* ---- the shards ---- */

static void compare_record(struct inquiry *q, struct process *shard, const struct metadata_partition *p) {
    const struct hosted_partition *h = shard_find(&shard->shard->shard, p->id);
    if (replica_set_has(&p->record.current, shard->self) && (!h || h->record.version < p->record.version))
        beliefs_mistake(q, "lacks record %llu of p%d", (unsigned long long)p->record.version, (int)p->id);
    const struct replica *r = h && h->partition ? h->partition->replica : NULL;
    if (!r || !replica_leading(r))
        return;
    if (replica_epoch(r) < p->record.epoch)
        beliefs_mistake(q, "leads p%d in the outdated epoch %llu", (int)p->id,
                        (unsigned long long)replica_epoch(r));
    if (h->progress.stuck && replica_commit(r) == replica_last_index(r) && truth_has_majority(shard, p))
        beliefs_mistake(q, "reports that p%d cannot commit, although nothing waits", (int)p->id);
}

void compare_shards(struct inquiry *q) {
    for (int i = 0; i < q->sim->shards_per_node; i++) {
        struct process *shard = sim_shard(q->sim, q->node, i);
        struct shard *believed = &shard->shard->shard;
        if (!controllers_leader_known(believed) ||
            checker_leader(q->sim, 0, believed->controller_term) != q->leader)
            beliefs_mistake(q, "has a shard that does not report to %s", q->leader->name);
        if (believed->progress.stalled)
            beliefs_mistake(q, "takes its working disk for stalled");
        PARTITIONS_EACH(q->metadata, p) {
            compare_record(q, shard, p);
        }
    }
}
