// SPDX-License-Identifier: Apache-2.0
/* One seed: build the cluster, run it with faults, let it recover, check the result. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "beliefs.h"
#include "clients.h"
#include "copies.h"
#include "crashes.h"
#include "damage.h"
#include "fanouts.h"
#include "feeding.h"
#include "kept.h"
#include "moves.h"
#include "readers.h"
#include "sites.h"
#include "recurring.h"
#include "support.h"
#include "wire/loop.h"
#include "workers.h"

enum { FORM_US_MAX = 30000000, DRAIN_US_MAX = 120000000, PATIENCE_US = 5000000, POLL_US = 100000 };
enum { DRIFT_PPM_MAX = 500 }; /* the fastest that NTP slews a clock */

void sim_abort(struct sim *s) {
    *s->out = s->result;
    s->out->simulated = s->now;
    sim_failed();
}

static void add_process(struct sim *s, enum process_kind kind, int node, int index) {
    struct process *p = &s->processes[s->processes_count];
    *p = (struct process){.sim = s, .id = s->processes_count++, .kind = kind, .node = node, .index = index};
    if (kind == PROCESS_SHARD)
        snprintf(p->name, sizeof p->name, "n%d/s%d", node + 1, index);
    else
        snprintf(p->name, sizeof p->name, "n%d%s", node + 1, kind == PROCESS_GATEWAY ? "/gw" : "");
    if (kind != PROCESS_GATEWAY)
        p->disk = mem_disk_new();
}

void sim_add_nodes(struct sim *s) {
    for (int i = 0; i < s->nodes_count; i++) {
        struct node *n = &s->nodes[i];
        snprintf(n->name, sizeof n->name, "n%d", i + 1);
        n->on = true;
        n->level = RELEASE_LEVEL;
        if (s->swarm.clocks_differ) {
            n->boot_offset = (usec_t)rng_below(&s->rng, 100 * USEC_S);
            n->wall_offset = sim_between(&s->rng, -10 * USEC_S, 10 * USEC_S);
            n->drift_ppm = sim_between(&s->rng, -DRIFT_PPM_MAX, DRIFT_PPM_MAX);
        }
    }
    for (int i = 0; i < s->nodes_count; i++) {
        add_process(s, PROCESS_CONTROLLER, i, 0);
        for (int k = 0; k < s->shards_per_node; k++)
            add_process(s, PROCESS_SHARD, i, k);
        add_process(s, PROCESS_GATEWAY, i, 0);
    }
    s->checker = checker_new(s);
}

static void trace_setup(struct sim *s) {
    sim_trace(s, "%s: %d nodes of %d shards, segments of %u KiB, faults for %lld ms", swarm_theme(s),
              s->nodes_count, s->shards_per_node, s->segment_bytes / 1024,
              (long long)(s->swarm.faults_duration / USEC_MS));
    for (int i = 0; i < SIM_COUNTS; i++)
        if (s->swarm.interval[i])
            sim_trace(s, "  %s every %lld ms", sim_count_names[i],
                      (long long)(s->swarm.interval[i] / USEC_MS));
    for (int i = 0; i < s->clients->boxes_count; i++) {
        struct box *b = &s->clients->boxes[i];
        sim_trace(s, "  %s: %u partitions %u replicas, dispatch %s%s, key limit %u, %s", b->name, b->settings.partitions,
                  b->settings.replicas, dispatch_name(b->settings.dispatch),
                  b->settings.ordered_keys ? " with ordered keys" : "", b->settings.key_limit,
                  durability_name(b->settings.durability));
    }
}

void sim_until(struct sim *s, usec_t until) {
    while (s->now < until && s->heap_count && s->heap[0].at <= until)
        sim_step(s);
    s->now = until;
}

void sim_begin(struct sim *s) {
    for (int i = 0; i < s->processes_count; i++)
        if (s->nodes[s->processes[i].node].on)
            process_start(&s->processes[i]);
    while (!sim_leading_controller(s) ||
           !metadata_cluster_id(controller_metadata(sim_leading_controller(s)))) {
        if (s->now > FORM_US_MAX)
            sim_violation(s, "live", "the cluster does not form");
        sim_until(s, s->now + POLL_US);
    }
    sim_trace(s, "formed");
}

static bool is_work_done(struct sim *s, char *reason, size_t size) {
    return clients_done(s, reason, size) && checker_receipted_all_delivered(s, reason, size) &&
           credit_returned(s, reason, size);
}

static bool is_recovered(struct sim *s, char *reason, size_t size) {
    return faults_settled(s, reason, size) && is_work_done(s, reason, size) &&
           beliefs_are_right(s, reason, size);
}

static bool works_at_full_pace(struct sim *s) {
    return sim_readers_at_full_pace(s) || sick_keys_catch_up(s);
}

/* Waits for a goal. From time to time, `is_reachable` may end the wait, which then returns false. */
static bool await(struct sim *s, bool (*is_reached)(struct sim *s, char *reason, size_t size),
                  bool (*is_reachable)(struct sim *s), const char *failure) {
    char reason[200] = "";
    usec_t began = s->now, until = began + DRAIN_US_MAX;
    while (s->now < until || (s->now < until + 10 * DRAIN_US_MAX && works_at_full_pace(s))) {
        usec_t retry_by = sim_crashes_retry_by(s);
        bool needs_stopped_replica = is_reached == is_recovered || sim_crashes_hide_need(s);
        if (needs_stopped_replica && retry_by) /* that replica begins to recover after its pause */
            until = MAX(until, retry_by + DRAIN_US_MAX);
        sim_until(s, s->now + POLL_US);
        if (is_reached(s, reason, sizeof reason))
            return true;
        if ((s->now - began) % PATIENCE_US == 0 && !is_reachable(s))
            return false;
    }
    sim_violation(s, "live", "%s after %d s: %s", failure, (int)(DRAIN_US_MAX / USEC_S), reason);
}

void sim_end(struct sim *s) {
    s->result.simulated = s->now;
    *s->out = s->result;
    for (size_t i = 0; i < s->heap_count; i++)
        if (s->heap[i].drop)
            s->heap[i].drop(&s->heap[i]);
    s->heap_count = 0;
    twins_free(s);
    for (int i = 0; i < s->processes_count; i++)
        process_free(&s->processes[i]);
    sites_free(s);
    support_free(s);
    recurring_free(s);
    workers_free(s);
    clients_free(s);
    branches_free(s);
    checker_free(s->checker);
    feeding_free(s);
    power_free(s);
    clocks_free(s);
    kept_free(s);
    orphans_free(s);
    free(s->beliefs);
    free(s->script);
    free(s->lasting);
    free(s->sick);
    free(s->crashes);
    world_free(s);
    free(s->heap);
    free(s);
}

static struct sim *world; /* the current run */

struct sim *sim_world(void) {
    return world;
}

struct sim *sim_new(uint64_t seed, bool trace, struct sim_result *out) {
    struct sim *s = xcalloc(1, sizeof *s);
    *s = (struct sim){.seed = seed, .tracing = trace, .out = out};
    struct rng seeds = {seed}; /* hashed, because similar seeds would give similar random numbers */
    s->rng.state = rng_next(&seeds);
    s->work.state = rng_next(&seeds) ^ 0xD1342543DE82EF95u;
    s->result.seed = seed;
    world = s;
    process_enter(NULL);
    s->clients_loop = loop_new(&(struct loop_options){0});
    return s;
}

static void run_faults(struct sim *s) {
    clients_make(s);
    trace_setup(s);
    members_form(s);
    sim_begin(s);
    clients_start(s);
    late_start(s);
    tenant_start(s);
    support_start(s);
    recurring_start(s);
    shortages_start(s);
    s->faults_started = true;
    faults_start(s);
    if (s->crashes)
        sim_crashes_start(s);
    if (s->swarm.theme == THEME_detours)
        detours_start(s);
    if (s->swarm.theme == THEME_twins)
        twins_start(s);
    if (s->swarm.theme == THEME_returns)
        returns_run(s);
    else if (s->swarm.theme == THEME_addresses)
        addresses_run(s);
    else
        sim_until(s, s->now + s->swarm.faults_duration);
    faults_stop(s);
    sim_until(s, s->now + (s->swarm.theme == THEME_big ? 2 * USEC_S : 300 * USEC_MS));
    s->publishers_stopped = true;
    splits_lasting(s);
    await(s, is_work_done, aftermath_allows_progress, "a majority and a good copy remain, but work is not done");
    aftermath_repair(s);
    if (!await(s, is_recovered, recovery_attempt, "not recovered")) {
        sim_count(s, RARE_beyond_repair);
        return;
    }
    checker_dead_letters(s);
    aftermath_scrub(s);
    if (ambush_lone_repair(s))
        await(s, is_recovered, recovery_attempt, "not recovered from a fault during a repair");
}

void sim_run(uint64_t seed, bool trace, struct sim_result *out) {
    struct sim *s = sim_new(seed, trace, out);
    swarm_draw(s);
    copies_draw(s);
    fanouts_draw(s);
    moves_draw(s);
    releases_draw(s);
    sim_crashes_draw(s);
    world_make(s, s->nodes_count, s->shards_per_node, SIM_IDS_MAX);
    sim_add_nodes(s);
    releases_start(s);
    branches_make(s);
    orphans_start(s);
    beliefs_start(s);
    if (s->sites)
        sites_run(s);
    else if (s->workers)
        workers_run(s);
    else
        run_faults(s);
    branches_end(s);
    sim_trace(s, "recovered, trace %016llx", (unsigned long long)s->result.trace);
    sim_end(s);
}
