// SPDX-License-Identifier: Apache-2.0
/* A disaster in the theme `sites`: the active site is lost, the operator promotes the other one, the old site
 * returns, and the operator takes the way back. */
#include <string.h>

#include "cluster/metadata/sites.h"
#include "damage.h"
#include "sites.h"
#include "support.h"

enum {
    IN_FLIGHT_US = 100000,
    REPORT_TRIES = 50,
    IDLE_WRITE_US = 5000000 /* a shard whose marks do not move stores its safe point only so often */
};

void sites_empty_node(struct sim *s, int node) {
    node_lose(s, node);
    s->nodes[node].recorded_level = 0;
    s->nodes[node].joins = true;
    s->nodes[node].joins_at = site_some_node(s, !site_of(s, node));
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node && s->processes[i].disk)
            damage_replace_disk(&s->processes[i]);
}

/* A promotion keeps only the disks that its first node knew. A newer disk is told to join again. */
void sites_rejoin_left_out(struct sim *s) {
    const struct process *leading = sim_leading_controller(s);
    if (!leading || site_of(s, leading->node) != s->sites->active)
        return;
    SITE_FOREACH(s, s->sites->active, node) {
        if (!(s->sites->emptied_nodes >> node & 1))
            continue;
        const struct metadata_node *n =
            metadata_node_named(controller_metadata(leading), s->nodes[node].name);
        if (n && n->state != NODE_LEFT)
            continue;
        s->sites->emptied_nodes &= ~((uint64_t)1 << node);
        sites_empty_node(s, node);
        s->nodes[node].joins_at = leading->node;
        node_return(s, node);
    }
}

static void expect_refusal(struct sim *s, int site) {
    struct call *c = &s->sites->calls[0];
    call_begin(c, site, MR__REQUEST__WHAT_SITE_PROMOTE,
               NEW(site_change, .site = (char *)site_names[site], .accept_loss = true));
    c->once = true;
    if (!call_wait(c)->code)
        sim_violation(s, "generation", "%s is promoted while it hears the active site", site_names[site]);
    sim_count(s, SITE_promotion_refused);
}

void sites_needless_promotion(struct sim *s) {
    if (s->now >= s->sites->steady_from)
        expect_refusal(s, !s->sites->active);
}

/* NULL: a switch has ended by itself. */
static const Mr__SitePromotion *await_report(struct sim *s, struct call *c) {
    const Mr__SitePromotion *r = call_insist(c)->site_promotion;
    for (int tries = 0; r && !r->safe_point_us && !r->n_affected;
         tries++) { /* a node that has missed the promotion has no report */
        if (tries == REPORT_TRIES)
            sim_violation(s, "live", "no node has the report of the promotion");
        call_elsewhere(c);
        r = call_insist(c)->site_promotion;
    }
    if (!r)
        return NULL;
    sim_trace(s,
              "SITES: promoted %d, generation %u, safe point %lld ms, %zu affected, %zu empty, %zu missing",
              r->promoted, r->generation, (long long)(sites_time(r->safe_point_us) / USEC_MS), r->n_affected,
              r->n_empty, r->n_missing);
    return r;
}

static bool has_restarted(const struct sim *s, int site) {
    for (const struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        if (p->kind == PROCESS_SHARD && site_of(s, p->node) == site && p->down_at > s->sites->safe_point)
            return true;
    return false;
}

static void note_report(struct sim *s, const Mr__SitePromotion *r) {
    struct sites *t = s->sites;
    struct promotion *p = &t->promotions[t->promotions_count++];
    bool any = false;
    if (!r->promoted || r->generation <= t->generation)
        sim_violation(s, "generation", "the promotion reports generation %u after %u", r->generation,
                      t->generation);
    p->generation = t->generation = r->generation;
    p->safe_point = sites_time(r->safe_point_us);
    p->floor = t->copies_harmed ? 0 : t->safe_point;
    for (int box = 0; box < s->clients->boxes_count; box++) {
        for (size_t i = 0; i < r->n_affected; i++)
            p->affected[box] |= strcmp(r->affected[i], clients_box(s, box)->name) == 0;
        any |= p->affected[box] && box != BOX_MEMORY;
    }
    for (size_t i = 0; s->support && i < r->n_affected; i++)
        s->support->is_affected |= strcmp(r->affected[i], SUPPORT_MAILBOX) == 0;
    sim_count(s, any || !p->safe_point ? SITE_promoted_affected : SITE_promoted_whole);
    if (t->promotions_count > 1)
        sim_count(s, SITE_promoted_again);
    if (t->may_be_incomplete || r->n_missing || t->copy_moved_at > t->safe_point)
        return;
    if (any)
        sim_violation(s, "safe", "%s is affected, although the standby is complete", r->affected[0]);
    if (p->safe_point + (has_restarted(s, !t->active) ? IDLE_WRITE_US : 0) < t->safe_point &&
        t->first_copy_at < t->safe_point)
        sim_violation(s, "safe", "the safe point is at %lld ms, but status has shown %lld ms",
                      (long long)(p->safe_point / USEC_MS), (long long)(t->safe_point / USEC_MS));
    if (p->safe_point < t->safe_point) /* what status has shown holds too */
        p->safe_point = t->safe_point;
}

/* In a switch, a site may have several logs of a partition. */
static void note_longest_logs(struct sim *s, int site) {
    struct sites *t = s->sites;
    memset(&t->longest, 0, sizeof t->longest);
    t->longest.generation = t->generation;
    for (struct process *p = s->processes; t->switching && !t->noisy && p < s->processes + s->processes_count;
         p++) {
        if (p->kind != PROCESS_SHARD || !p->up || site_of(s, p->node) != site)
            continue;
        for (uint64_t id = 1; clients_box_of(s, id); id++) {
            const struct partition *at = shard_partition(p, id);
            if (at && at->settings.durability == DURABILITY_SYNCED &&
                replica_commit(at->replica) > t->longest.committed[id])
                t->longest.committed[id] = replica_commit(at->replica);
        }
    }
}

void sites_applies(struct process *p, const struct partition *at, const struct entry *e) {
    const struct sites *t = p->sim->sites;
    if (at->id < SIM_PARTITIONS_MAX && at->promotion.generation > t->longest.generation && e->index &&
        e->epoch >= at->promotion.epoch && e->index <= t->longest.committed[at->id])
        sim_violation(p->sim, "safe", "p%d: %s is promoted at index %llu, but its site has %llu", (int)at->id,
                      p->name, (unsigned long long)e->index,
                      (unsigned long long)t->longest.committed[at->id]);
}

static void interrupt(struct sim *s, int site) {
    int node = site_some_node(s, site);
    sites_pass(s, 0, swarm_rate(s, 10 * USEC_MS, 200 * USEC_MS));
    sim_count(s, SITE_promotion_interrupted);
    switch (rng_below(&s->story, 6)) {
    case 0:
        process_kill(sim_controller(s, node), "killed");
        break;
    case 1:
        process_kill(sim_shard(s, node, 0), "killed");
        break;
    case 2:
        node_power_off(s, node, sim_between(&s->story, 0, USEC_S));
        break;
    case 3:
        faults_inject(s, FAULT_isolate);
        break;
    case 4:
        sites_cut(s, false);
        sites_pass(s, 0, 1500 * USEC_MS);
        sites_cut(s, true);
        break;
    default:
        SITE_FOREACH(s, site, each) {
            node_power_off(s, each, sim_between(&s->story, 0, 300 * USEC_MS));
        }
    }
}

/* False: that was not necessary. */
static bool promote(struct sim *s, int site) {
    struct sites *t = s->sites;
    Mr__SiteChange *change = NEW(site_change, .site = (char *)site_names[site]);
    bool twice = sim_chance(&s->story, 2000);
    call_begin(&t->calls[0], site, MR__REQUEST__WHAT_SITE_PROMOTE, change);
    const Mr__SitePromotion *r = await_report(s, &t->calls[0]);
    if (!r)
        return false;
    if (r->promoted)
        sim_violation(s, "generation", "%s is promoted, but nobody has accepted the loss", site_names[site]);
    note_longest_logs(s, site);
    change->accept_loss = true;
    for (int i = 0; i <= twice; i++)
        call_begin(&t->calls[i], site, MR__REQUEST__WHAT_SITE_PROMOTE, change);
    while (sim_chance(&s->story, 3500))
        interrupt(s, site);
    const Mr__SitePromotion *second = twice ? await_report(s, &t->calls[1]) : NULL;
    r = await_report(s, &t->calls[0]);
    if (r || second)
        note_report(s, r ? r : second);
    if (!second)
        return r;
    sim_count(s, SITE_promoted_twice);
    if (second->generation != t->generation)
        sim_violation(s, "generation", "two promotions at once report different generations");
    return true;
}

static void old_site_returns(struct sim *s, int site, uint32_t generation) {
    struct sites *t = s->sites;
    sim_trace(s, "SITES: %s returns", site_names[site]);
    sites_repair(s, site);
    if (sim_chance(&s->story, 3000))
        sites_pass(s, 0, 1500 * USEC_MS);
    sites_cut(s, false);
    SITE_FOREACH(s, site, node) {
        do {
            session_break(&t->calls[0].session, 0);
            t->calls[0].session.gateway = sim_gateway(s, node)->id;
            operator_await(s, site, "superseded");
        } while (t->calls[0].session.gateway != sim_gateway(s, node)->id);
    }
    sim_count(s, SITE_superseded_site);
    sim_until(s, s->now + IN_FLIGHT_US);
    t->superseded_below = t->generation;
    if (sim_chance(&s->story, 2000)) { /* it must remember that without the other site */
        SITE_FOREACH(s, site, node) {
            while (s->now < sim_controller(s, node)->stalled_until + IN_FLIGHT_US) /* not stored yet */
                sim_until(s, s->now + IN_FLIGHT_US);
        }
        sites_cut(s, true);
        SITE_FOREACH(s, site, node) {
            node_power_off(s, node, 0);
        }
        operator_await(s, site, "superseded");
    }
    if (!t->switching) /* else the majority of a partition may be at the other site */
        site_check_export(s, site, generation);
}

static void way_back(struct sim *s, int site) {
    SITE_FOREACH(s, site, node) {
        sites_empty_node(s, node);
    }
    sites_cut(s, false);
    sites_repair(s, site);
    sites_join(s);
    sites_await_following(s);
    if (sim_chance(&s->story, 5000)) {
        sites_switch(s);
        sim_count(s, SITE_way_back);
    } else if (s->sites->promotions_count < PROMOTIONS_MAX) {
        sites_disaster(s);
    }
}

static void lose_site(struct sim *s, int site) {
    SITE_FOREACH(s, site, node) {
        node_lose(s, node);
    }
}

void sites_disaster(struct sim *s) {
    struct sites *t = s->sites;
    int old = t->active;
    uint32_t generation = t->generation;
    bool runs_on = sim_chance(&s->story, 3500);
    sim_trace(s, "SITES: %s is %s", site_names[old], runs_on ? "cut off" : "lost");
    sim_count(s, runs_on ? SITE_cut_off : SITE_lost);
    sites_unsteady(s);
    sites_cut(s, true);
    if (!runs_on)
        lose_site(s, old);
    sites_repair(s, !old);
    if (t->sizes[!old] == 3 && !t->copies_harmed && !t->switching && sim_chance(&s->story, 1000)) {
        sim_count(s, SITE_promoted_without_node);
        node_lose(s, site_some_node(s, !old));
    }
    if (s->has_damage && sites_has_damage(s, !old)) {
        sim_count(s, SITE_lost_with_damage);
        t->may_be_incomplete = t->copies_harmed = true;
    }
    t->promoting = true;
    bool promoted = promote(s, !old);
    t->promoting = false;
    t->active = !old;
    if (!promoted) {
        t->switched_at = s->now;
        t->switching = false;
        sites_cut(s, false);
        sites_repair(s, old);
        return;
    }
    t->has_standby = false;
    sites_maybe_noise(s);
    sites_pass(s, 0, USEC_S);
    sites_repair(s, !old);
    if (sim_chance(&s->story, 6000))
        old_site_returns(s, old, generation);
    t->switching = false;
    lose_site(s, old);
    if (sim_chance(&s->story, 3000))
        way_back(s, old);
}
