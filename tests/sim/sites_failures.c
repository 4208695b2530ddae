// SPDX-License-Identifier: Apache-2.0
/* The episodes of the theme `sites`. Each starts with a standby that is `following`. A failure either heals,
 * or the active site is lost while the failure lasts. */
#include <string.h>

#include "damage.h"
#include "scripts.h"
#include "sites.h"

enum {
    FAILOVER_US = 3000000, /* as in the theme `lasting` */
    POLL_US = 200000,
    CHECKPOINT_ENTRIES = 12,
    SWITCH_US_MAX = 60000000
};

static void begin(struct sim *s, enum sim_count what) {
    sim_count(s, what);
    sim_trace(s, "SITES: %s", sim_count_names[what]);
}

struct process *sites_shard_of(struct sim *s, member_t member) {
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].kind == PROCESS_SHARD && s->processes[i].self == member)
            return &s->processes[i];
    return NULL;
}

/* A standby shard with a copy of the chain. */
static struct process *some_copy(struct sim *s) {
    const struct metadata *m = sites_metadata(s);
    uint64_t id = (uint64_t)clients_box(s, (int)rng_below(&s->story, BOX_JOBS + 1))->first_partition;
    const struct metadata_partition *p = m ? metadata_partition(m, id) : NULL;
    struct process *shard = p ? sites_shard_of(s, p->record.standby) : NULL;
    return shard ? shard : sim_shard(s, site_some_node(s, !s->sites->active), 0);
}

void sites_repair(struct sim *s, int site) {
    sites_shape(s, s->sites->link);
    s->swarm.large_payloads = 500;
    SITE_FOREACH(s, site, node) {
        node_return(s, node);
        for (int i = 0; i < s->shards_per_node; i++)
            mem_disk_limit(sim_shard(s, node, i)->disk, UINT64_MAX / 2);
    }
}

static void heal_or_lose(struct sim *s) {
    if (sim_chance(&s->story, 5000)) {
        sites_disaster(s);
        return;
    }
    sites_cut(s, false);
    sites_repair(s, 0);
    sites_repair(s, 1);
}

/* The failure of the standby lasts for a while, sometimes with a failover at the active site. */
static void endure(struct sim *s) {
    struct sites *t = s->sites;
    sites_pass(s, 300 * USEC_MS, 2 * USEC_S);
    if (t->sizes[t->active] < 3 || s->now < t->steady_from || !sim_chance(&s->story, 2500))
        return;
    begin(s, SITE_failover_meanwhile);
    sites_unsteady(s);
    node_lose(s, site_some_node(s, t->active));
    t->steady_from = s->now + FAILOVER_US;
    sim_until(s, t->steady_from + 500 * USEC_MS);
    sites_unsteady(s);
}

/* True if the status shows this state soon. */
static bool shows(struct sim *s, int site, const char *state, usec_t within) {
    for (usec_t until = s->now + within; s->now < until; sim_until(s, s->now + POLL_US))
        if (strcmp(operator_status(s, site)->state, state) == 0)
            return true;
    return false;
}

/* No round that began after `since` can end. */
static void expect_standstill(struct sim *s, int site, usec_t since) {
    if (s->sites->noisy || !sim_chance(&s->story, 3000))
        return;
    if (sites_time(operator_await(s, site, "behind")->safe_point_us) > since)
        sim_violation(s, "safe", "the safe point has passed the failure at %lld ms",
                      (long long)(since / USEC_MS));
    sim_count(s, SITE_shown_behind);
}

/* ---- failures ---- */

static void link_down(struct sim *s) {
    begin(s, SITE_link_down);
    sites_cut(s, true);
    expect_standstill(s, (int)rng_below(&s->story, 2), s->now);
    endure(s);
    heal_or_lose(s);
}

static void standby_node_down(struct sim *s) {
    begin(s, SITE_standby_node_down);
    node_lose(s, some_copy(s)->node);
    s->sites->may_be_incomplete = s->rebuild_grace < 60 * USEC_S; /* its copies may be rebuilt elsewhere */
    s->sites->copies_harmed = s->sites->may_be_incomplete;
    if (!s->sites->may_be_incomplete)
        expect_standstill(s, s->sites->active, s->now);
    endure(s);
    heal_or_lose(s);
}

static void standby_slow(struct sim *s) {
    struct sim_path path = s->sites->link;
    struct process *shard = some_copy(s);
    begin(s, SITE_standby_slow);
    switch (rng_below(&s->story, 4)) {
    case 0:
        path.bytes_per_s = (uint64_t)sim_between(&s->story, 2000, 30000);
        sites_shape(s, path);
        break;
    case 1:
        shard->stalled_until = s->now + sim_between(&s->story, USEC_S, 3 * USEC_S);
        sim_controller(s, shard->node)->stalled_until =
            sim_chance(&s->story, 5000) ? shard->stalled_until : 0;
        break;
    case 2:
        process_freeze(shard, sim_between(&s->story, USEC_S, 3 * USEC_S));
        break;
    default:
        path.latency = sim_between(&s->story, 200 * USEC_MS, USEC_S);
        network_shape(s, site_some_node(s, s->sites->active), shard->node, path);
    }
    endure(s);
    heal_or_lose(s);
}

/* Acks reach the standby, but some of the results do not. */
static void copies_diverge(struct sim *s) {
    struct sites *t = s->sites;
    int behind = some_copy(s)->node, active = t->active;
    begin(s, SITE_copies_diverge);
    SITE_FOREACH(s, active, node) {
        network_cut(s, CUT_SHARDS, node, behind, true);
    }
    sites_pass(s, 500 * USEC_MS, 2500 * USEC_MS);
    sites_cut(s, true);
    SITE_FOREACH(s, active, node) {
        network_cut(s, CUT_SHARDS, node, behind, false);
    }
    sites_disaster(s);
}

static void standby_full(struct sim *s) {
    struct process *shard = some_copy(s);
    begin(s, SITE_standby_full);
    s->sites->may_be_incomplete = true;
    s->swarm.large_payloads = 7000;
    if (sim_chance(&s->story, 3000))
        partial_fill_memory(shard);
    else
        mem_disk_limit(shard->disk, mem_disk_used(shard->disk) + rng_below(&s->story, 6) * s->segment_bytes);
    endure(s);
    heal_or_lose(s);
}

static void no_leader(struct sim *s) {
    struct sites *t = s->sites;
    int spared = t->sizes[t->active] == 3 ? site_some_node(s, t->active) : -1;
    begin(s, SITE_no_leader);
    sites_unsteady(s);
    SITE_FOREACH(s, t->active, node) {
        for (int i = 0; node != spared && i < s->shards_per_node; i++)
            process_kill_for(sim_shard(s, node, i), "killed", 3600 * USEC_S);
    }
    expect_standstill(s, t->active, s->now + USEC_S); /* a leader may have its lease until then */
    sites_pass(s, 300 * USEC_MS, 2 * USEC_S);
    for (int i = 0; i < s->processes_count; i++)
        process_revive(&s->processes[i]);
    heal_or_lose(s);
}

void sites_limit_log(struct process *p, struct partition *at) {
    const struct sites *t = p->sim->sites;
    if (t->short_logs || p->sim->seed % 2)
        at->log->checkpoint_entries = CHECKPOINT_ENTRIES;
    if (!t->short_logs || site_of(p->sim, p->node) != t->active)
        return;
    at->log->kept.allowed = 0;
    replica_shrink_cache(at->replica, 0);
}

/* The safe point stands still, so the other copies keep their logs, until their disks are nearly full. */
static void copies_outlasted(struct sim *s) {
    struct sites *t = s->sites;
    struct process *stuck = some_copy(s);
    sim_trace(s, "SITES: %s stands still, and the other disks fill", stuck->name);
    t->may_be_incomplete = true;
    stuck->stalled_until = s->now + 5 * USEC_S;
    SITE_FOREACH(s, !t->active, node) {
        struct mem_disk *disk = sim_shard(s, node, 0)->disk;
        mem_disk_limit(disk, mem_disk_used(disk) + 6 * s->segment_bytes);
    }
    if (shows(s, t->active, "incomplete", 4 * USEC_S))
        begin(s, SITE_copies_outlasted);
    heal_or_lose(s);
}

static bool installs_snapshot(struct sim *s) {
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[i];
        if (p->kind != PROCESS_SHARD || !p->up || site_of(s, p->node) == s->sites->active)
            continue;
        for (uint64_t id = 1; clients_box_of(s, id); id++) {
            const struct partition *at = shard_partition(p, id);
            if (at && (decoder_left((struct decoder[]){replica_arriving_state(at->replica)}) ||
                       !replica_counts(at->replica)))
                return true;
        }
    }
    return false;
}

/* The link is down for longer than the active site keeps its logs. */
static void logs_outlasted(struct sim *s) {
    struct sites *t = s->sites;
    sim_trace(s, "SITES: a long outage");
    t->may_be_incomplete = t->short_logs = true;
    s->swarm.large_payloads = 9000;
    sites_cut(s, true);
    sites_pass(s, 2 * USEC_S, 4 * USEC_S);
    t->short_logs = false;
    sites_shape(s, (struct sim_path){.latency = t->link.latency, .bytes_per_s = 200000});
    sites_cut(s, false);
    for (usec_t until = s->now + 2 * USEC_S; s->now < until && !installs_snapshot(s);)
        sim_until(s, s->now + USEC_MS);
    if (installs_snapshot(s)) {
        begin(s, SITE_logs_outlasted);
        if (sim_chance(&s->story, 5000)) {
            begin(s, SITE_lost_in_snapshot);
            sites_disaster(s);
            return;
        }
        if (shows(s, t->active, "incomplete", USEC_S))
            sim_count(s, SITE_shown_incomplete);
    }
    heal_or_lose(s);
}

static void standby_disk_lost(struct sim *s) {
    struct process *shard = some_copy(s);
    int nodes = s->sites->sizes[!s->sites->active];
    /* A promotion needs a majority of the controllers, and one shard. */
    bool whole = sim_chance(&s->story, 5000),
         promotable = whole ? nodes == 3 : nodes * s->shards_per_node > 1;
    begin(s, SITE_standby_disk_lost);
    s->sites->may_be_incomplete = s->sites->copies_harmed = true;
    if (whole) {
        s->sites->emptied_nodes |= (uint64_t)1 << shard->node;
        sites_empty_node(s, shard->node);
        node_return(s, shard->node);
    } else {
        damage_replace_disk(shard);
    }
    if (shows(s, s->sites->active, "incomplete", sim_between(&s->story, 0, 2 * USEC_S)))
        sim_count(s, SITE_shown_incomplete);
    if (promotable)
        heal_or_lose(s);
}

static void damage_shard(struct process *shard, enum sim_count kind) {
    struct sim *s = shard->sim;
    if (!sites_flip(shard, sim_chance(&s->story, 3000)))
        return;
    begin(s, kind);
    if (kind == SITE_replica_damaged)
        sites_unsteady(s);
    else if (shard->has_hidden_damage) /* a lost record need not be an entry, so no inventory shows it */
        s->sites->may_be_incomplete = s->sites->copies_harmed = true;
    if (shard->has_hidden_damage || sim_chance(&s->story, 6000))
        process_kill(shard, "killed, to find the damage");
}

/* At the replicas, at the copies, or at both. */
static void damage(struct sim *s) {
    uint64_t where = rng_below(&s->story, 3);
    SITE_FOREACH(s, s->sites->active, node) {
        if (where != 0)
            damage_shard(sim_shard(s, node, 0), SITE_replica_damaged);
    }
    for (int i = 0; where != 1 && i < 2; i++)
        damage_shard(some_copy(s), SITE_copy_damaged);
    if (sim_chance(&s->story, 5000)) /* so that the copies stay damaged */
        sites_cut(s, true);
    endure(s);
    heal_or_lose(s);
}

/* ---- switches ---- */

static uint64_t request_switch(struct sim *s, int to) {
    struct sites *t = s->sites;
    sim_trace(s, "SITES: switch to %s", site_names[to]);
    t->calm_switch |= s->now >= t->steady_from;
    t->steady_from = USEC_NEVER;
    call_begin(&t->calls[0], (int)rng_below(&s->story, 2), MR__REQUEST__WHAT_SITE_SWITCH,
               NEW(site_change, .site = (char *)site_names[to]));
    return call_insist(&t->calls[0])->operation; /* another node may not see the state `following` yet */
}

static void switch_to(struct sim *s, int to) {
    uint64_t operation = request_switch(s, to);
    for (usec_t until = s->now + SWITCH_US_MAX; operation; sim_until(s, s->now + POLL_US)) {
        const Mr__OperationInfo *info =
            operator_call(s, to, MR__REQUEST__WHAT_OPERATION_SHOW, NEW(operation_id, .id = operation))
                ->operation_show;
        if (strcmp(info->state, "done") == 0)
            break;
        if (strcmp(info->state, "running") != 0 || s->now > until)
            sim_violation(s, "live", "the switch is %s: %s", info->state, info->text);
    }
    s->sites->active = to;
    s->sites->switched_at = s->now;
    sim_count(s, s->sites->calm_switch ? SITE_switched_calmly : SITE_switched_with_faults);
}

void sites_switch(struct sim *s) {
    switch_to(s, !s->sites->active);
}

static void switch_cancelled(struct sim *s) {
    request_switch(s, !s->sites->active);
    sites_pass(s, 0, 1500 * USEC_MS);
    begin(s, SITE_switch_cancelled);
    switch_to(s, s->sites->active);
}

static void lost_in_switch(struct sim *s) {
    struct sites *t = s->sites;
    request_switch(s, !t->active);
    sites_pass(s, 0, 20 * t->link.latency + 500 * USEC_MS);
    t->may_be_incomplete = t->switching = t->lost_in_switch = true;
    if (sim_chance(&s->story, 3000)) /* the target is lost */
        t->active = !t->active;
    begin(s, SITE_lost_in_switch);
    sites_disaster(s);
}

static void sudden_disaster(struct sim *s) {
    sites_needless_promotion(s);
    sites_pass(s, 0, 1500 * USEC_MS);
    sites_disaster(s);
}

void sites_episode(struct sim *s) {
    static void (*const episodes[])(struct sim *) = {
        link_down,        standby_node_down, standby_slow,      standby_slow,  standby_full, no_leader,
        logs_outlasted,   copies_outlasted,  standby_disk_lost, damage,        sites_switch, sites_switch,
        switch_cancelled, lost_in_switch,    sudden_disaster,   copies_diverge};
    sites_pass(s, 550 * USEC_MS, USEC_S); /* until heartbeats have told all nodes the state */
    sites_maybe_noise(s);
    episodes[rng_below(&s->story, sizeof episodes / sizeof *episodes)](s);
}
