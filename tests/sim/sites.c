// SPDX-License-Identifier: Apache-2.0
/* The course of a seed of the theme `sites`: the standby joins, some episodes follow (sites_failures.c), and
 * at the end the clients empty all mailboxes. */
#include "sites.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata/sites.h"
#include "copies.h"
#include "readers.h"
#include "support.h"

enum {
    TICK_US = 10000,
    POLL_US = 100000,
    RECOVER_US_MAX = 60000000,
    PATIENCE_US = 10000000, /* then the operator looks for the cause */
    NOISE_FAULTS_MAX = 6,
    BACKLOG_SEEDS = 17, /* one of so many begins with a large backlog */
    BUSY_US = 2500000,
    AFTERMATH_US = 5000000 /* of a fault: leases end, and leaders are balanced again */
};

const char *const site_names[2] = {"east", "west"};

int site_of(const struct sim *s, int node) {
    return node >= s->sites->sizes[0];
}

int site_first(const struct sim *s, int site) {
    return site ? s->sites->sizes[0] : 0;
}

int site_some_node(struct sim *s, int site) {
    return site_first(s, site) + (int)rng_below(&s->rng, (uint64_t)s->sites->sizes[site]);
}

usec_t sites_time(int64_t wall) {
    return wall ? wall - SIM_WALL_START : 0;
}

void sites_pass(struct sim *s, usec_t low, usec_t high) {
    sim_until(s, s->now + sim_between(&s->story, low, high));
}

void sites_cut(struct sim *s, bool cut) {
    sim_trace(s, "SITES: the link %s", cut ? "is cut" : "works");
    SITE_FOREACH(s, 0, a) {
        SITE_FOREACH(s, 1, b) {
            network_cut(s, CUT_LASTING, a, b, cut);
            network_cut(s, CUT_LASTING, b, a, cut);
        }
    }
}

void sites_shape(struct sim *s, struct sim_path path) {
    SITE_FOREACH(s, 0, a) {
        SITE_FOREACH(s, 1, b) {
            path.queue = QUEUE_OUT;
            network_shape(s, a, b, path);
            path.queue = QUEUE_BACK;
            network_shape(s, b, a, path);
        }
    }
}

const struct metadata *sites_metadata(struct sim *s) {
    const struct metadata *newest = NULL;
    SITE_FOREACH(s, s->sites->active, node) {
        const struct process *p = sim_controller(s, node);
        if (p->up && (!newest || metadata_index(controller_metadata(p)) > metadata_index(newest)))
            newest = controller_metadata(p);
    }
    return newest;
}

void sites_draw(struct sim *s) {
    static const int layouts[][2] = {{3, 3}, {3, 3}, {3, 3}, {3, 3}, {3, 3}, {1, 1}, {1, 1}, {3, 1}, {3, 2}};
    struct swarm *w = &s->swarm;
    struct sites *t = s->sites = xcalloc(1, sizeof *t);
    s->story.state = rng_next(&s->rng);
    memcpy(t->sizes, layouts[rng_below(&s->story, sizeof layouts / sizeof *layouts)], sizeof t->sizes);
    t->link.latency =
        sim_between(&s->story, 5 * USEC_MS, sim_chance(&s->story, 3000) ? 100 * USEC_MS : 40 * USEC_MS);
    t->steady_from = USEC_NEVER;
    t->backlog_is_due = s->seed % BACKLOG_SEEDS == 0 || copies_forced();
    s->nodes_count = t->sizes[0] + t->sizes[1];
    s->shards_per_node = sim_chance(&s->story, s->nodes_count == 2 ? 6000 : 1000) ? 2 : 1;
    s->rebuild_grace = sim_chance(&s->story, 3000) ? sim_between(&s->story, USEC_S, 4 * USEC_S) : 60 * USEC_S;
    w->clocks_differ = true;
    w->append_entries = sim_chance(&s->story, 1000) ? 3 : 0;
    w->outage_max = 1500 * USEC_MS;
    w->slow_percent = 0;
    w->publish_max = sim_between(&s->story, 150 * USEC_MS, 500 * USEC_MS);
}

/* ---- ordinary faults, at both sites ---- */

void sites_unsteady(struct sim *s) {
    s->sites->steady_from = s->sites->faultless_from = USEC_NEVER;
    s->sites->calm_switch = false;
}

static void on_noise(struct sim *s, struct event *e) {
    static const enum sim_count kinds[] = {
        FAULT_kill_shard, FAULT_kill_controller, FAULT_kill_gateway, FAULT_kill_node,   FAULT_kill_leader,
        FAULT_power_off,  FAULT_freeze,          FAULT_link_reset,   FAULT_cut_one_way, FAULT_cut_shards,
        FAULT_cut_orders, FAULT_isolate,         FAULT_disk_error,   FAULT_disk_stall,  FAULT_read_errors};
    if (s->sites->noisy)
        faults_inject(s, kinds[rng_below(&s->rng, sizeof kinds / sizeof *kinds)]);
}

void sites_maybe_noise(struct sim *s) {
    if (!sim_chance(&s->story, 3500))
        return;
    sim_trace(s, "SITES: ordinary faults begin");
    sites_unsteady(s);
    s->sites->noisy = true;
    if (sim_chance(&s->story, 2000))
        s->swarm.lost = s->swarm.duplicated = s->swarm.delayed = 200;
    usec_t span = sim_between(&s->story, 500 * USEC_MS, 4 * USEC_S);
    for (uint64_t n = 1 + rng_below(&s->story, NOISE_FAULTS_MAX); n > 0; n--)
        sim_at(s, s->now + sim_between(&s->story, 0, span), on_noise);
}

/* ---- recovery ---- */

static void await(struct sim *s, bool (*holds)(struct sim *s, char *reason, size_t size)) {
    char reason[200] = "";
    for (usec_t until = s->now + RECOVER_US_MAX; !holds(s, reason, sizeof reason);
         sim_until(s, s->now + POLL_US)) {
        if (s->now > until)
            sim_violation(s, "live", "not recovered: %s", reason);
        if (s->now > until - RECOVER_US_MAX + PATIENCE_US) {
            sites_recover_damaged(s);
            sites_rejoin_left_out(s);
        }
    }
}

static bool is_at(struct sim *s, member_t member, int site) {
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].self == member && s->processes[i].up && s->processes[i].disk)
            return site_of(s, s->processes[i].node) == site;
    return false;
}

/* The active site has all replicas and voters, and the standby, if there is one, has a copy of each log. */
static bool is_placed(struct sim *s, char *reason, size_t size) {
    const struct sites *t = s->sites;
    const struct process *leading = sim_leading_controller(s);
    const struct metadata_partition *p = NULL;
    snprintf(reason, size, "the voters are not those of site %s", site_names[t->active]);
    if (!leading || site_of(s, leading->node) != t->active ||
        (t->sizes[t->active] == 3 && controller_voters(leading)->count != 3))
        return false;
    SITE_FOREACH(s, !t->active, node) {
        if (controller_voter(leading, sim_controller(s, node)->self))
            return false;
    }
    const struct metadata *m = controller_metadata(leading);
    while ((p = metadata_partition_next(m, p ? p->id : 0))) {
        bool copied =
            t->has_standby && metadata_mailbox(m, p->mailbox)->settings.durability != DURABILITY_NONE;
        bool placed = !copied || is_at(s, p->record.standby, !t->active);
        for (uint32_t i = 0; i < p->record.current.count; i++)
            placed &= is_at(s, p->record.current.members[i], t->active);
        snprintf(reason, size, "p%d has a replica or copy missing, or at the wrong site", (int)p->id);
        if (!placed || !faults_partition_recovered(s, m, p, reason, size))
            return false;
    }
    return !t->has_standby || members_settled(s, reason, size);
}

static bool is_following(struct sim *s, char *reason, size_t size) {
    struct sites *t = s->sites;
    if (!is_placed(s, reason, size))
        return false;
    const Mr__SiteStatus *status = operator_status(s, t->asked_site);
    snprintf(reason, size, "the state is '%s', with the safe point at %lld ms", status->state,
             (long long)(sites_time(status->safe_point_us) / USEC_MS));
    if (strcmp(status->state, "following") != 0 || sites_time(status->safe_point_us) < t->safe_point)
        return false;
    t->safe_point = sites_time(status->safe_point_us);
    return true;
}

void sites_await_following(struct sim *s) {
    struct sites *t = s->sites;
    t->noisy = false;
    s->swarm.lost = s->swarm.duplicated = s->swarm.delayed = 0;
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].disk)
            mem_disk_fail_after(s->processes[i].disk, 0);
    t->safe_point = s->now;
    t->asked_site = (int)rng_below(&s->story, 2);
    t->busy_until = 0;
    await(s, t->has_standby ? is_following : is_placed);
    t->busy_until = s->now + BUSY_US;
    sim_trace(s, "SITES: recovered");
    t->copies_harmed = t->may_be_incomplete = t->calm_switch = false;
    if (t->steady_from == USEC_NEVER)
        t->steady_from = s->now + AFTERMATH_US;
    if (t->faultless_from == USEC_NEVER)
        t->faultless_from = t->steady_from;
}

static bool is_declared(struct sim *s, char *reason, size_t size) {
    snprintf(reason, size, "a declaration has no result");
    return operator_done(s) && sites_metadata(s);
}

static bool is_empty(struct sim *s, char *reason, size_t size) {
    const struct metadata *m = sites_metadata(s);
    const struct metadata_partition *p = NULL;
    while (m && (p = metadata_partition_next(m, p ? p->id : 0))) {
        const struct partition *led = checker_leading_copy(s, p->id);
        struct mailbox_stats stats = {0};
        if (led)
            mailbox_stats(led->mailbox, &stats);
        snprintf(reason, size, "p%d has %s", (int)p->id, led ? "messages left" : "no leader");
        if (!led || stats.messages || stats.scheduled)
            return false;
    }
    return m && site_clients_done(s, reason, size) && sim_readers_done(s, reason, size) &&
           support_done(s, reason, size);
}

/* ---- the seed ---- */

static void on_tick(struct sim *s, struct event *e) {
    sim_at(s, s->now + TICK_US, on_tick);
    operator_tick(s);
    site_clients_tick(s);
    site_check_deliveries(s);
}

void sites_join(struct sim *s) {
    sim_trace(s, "SITES: %s joins", site_names[!s->sites->active]);
    s->sites->has_standby = true;
    SITE_FOREACH(s, !s->sites->active, node) {
        s->nodes[node].joins = true;
        s->nodes[node].joins_at = site_some_node(s, s->sites->active);
        node_return(s, node);
    }
}

static void set_up(struct sim *s) {
    struct sites *t = s->sites;
    bool later = sim_chance(&s->story, 3000);
    sim_trace(s, "SITES: %d+%d nodes of %d shards, %lld ms one way", t->sizes[0], t->sizes[1],
              s->shards_per_node, (long long)(t->link.latency / USEC_MS));
    s->clients = xcalloc(1, sizeof *s->clients);
    for (int node = 0; node < s->nodes_count; node++) {
        struct node *n = &s->nodes[node];
        n->site = site_names[site_of(s, node)];
        n->wall_offset = n->drift_ppm = 0; /* safe points are compared with the clients' time */
        n->joins = n->lost = site_of(s, node) == 1;
        n->on = !n->lost;
    }
    sites_shape(s, t->link);
    sim_begin(s);
    operator_start(s);
    sim_at(s, s->now, on_tick);
    if (!later) {
        sites_join(s);
        sites_pass(s, 0, USEC_S);
    }
    operator_create_chain(s);
    site_clients_start(s);
    sim_readers_start(s);
    t->steady_from = s->now + USEC_S;
    if (later) {
        sim_count(s, SITE_joined_later);
        sites_pass(s, 500 * USEC_MS, 2 * USEC_S);
        sites_join(s);
    }
    sites_await_following(s);
}

void sites_run(struct sim *s) {
    struct sites *t = s->sites;
    set_up(s);
    if (support_before_episodes(s))
        sites_await_following(s);
    do {
        if (t->backlog_is_due)
            sites_backlog_episode(s);
        else
            sites_episode(s);
        t->backlog_is_due = false;
        sites_await_following(s);
    } while (t->has_standby && t->promotions_count < PROMOTIONS_MAX && sim_chance(&s->story, 3000));
    s->faults_over = s->publishers_stopped = true;
    await(s, is_declared);
    site_check_definitions(s, sites_metadata(s));
    t->steady_from = USEC_NEVER;
    site_clients_collect(s);
    support_after_episodes(s);
    await(s, is_empty);
    site_check_end(s);
}

void sites_free(struct sim *s) {
    if (!s->sites)
        return;
    site_clients_free(s);
    operator_free(s);
    site_check_free(s);
    free(s->sites);
}
