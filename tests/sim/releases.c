// SPDX-License-Identifier: Apache-2.0
/*
 * Two releases side by side. Some nodes, or all, start with the last release (base/level.h). While
 * faults are injected, nodes are upgraded one by one, and some are downgraded. As in supervisor/upgrade.c,
 * shards are replaced first and the controller last; each hands over its partitions first. Many seeds end
 * with all nodes upgraded, others with both releases, and in some all nodes go back during the trial.
 *
 * One more invariant: no data is written that needs a higher level than the metadata group has committed; the
 * group commits a level only when all nodes support it; and a process that cannot read its data stops. The
 * last may happen only on a node that was downgraded or joins with an earlier release, since the level may be
 * committed at the same time, and on a removed node that still runs.
 */
#include <stdio.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "sim.h"

enum {
    MIXED_OF_10000 = 1500, /* seeds with two releases */
    ALL_OF_10000 = 6000,   /* of these: all nodes start with the older one */
    STAY_OF_10000 = 3000,  /* of these: some nodes are never upgraded */
    BACK_OF_10000 = 5000,  /* of the latter: instead, all are upgraded and go back */
    TRIAL_OF_10000 = 3000, /* of the others: a short trial */
    REPLACE_US_MAX = 100000,
    HANDOVER_US = 2000000, /* time to hand over partitions */
    OPERATOR_US = 500000
};

static bool forced; /* all seeds have two releases */

void releases_force(void) {
    forced = true;
}

/* With a generator of its own, so that other seeds do not change. */
void releases_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    s->releases.state = s->seed ^ 0xA24BAED4963EE407u;
    if (w->theme > THEME_big || !(sim_chance(&s->releases, MIXED_OF_10000) || forced))
        return;
    w->older_level = LEVEL_OLDEST;
    w->stays_mixed = sim_chance(&s->releases, STAY_OF_10000);
    w->interval[FAULT_upgrade] =
        sim_between(&s->releases, w->faults_duration / 16, w->faults_duration / s->nodes_count);
    if (sim_chance(&s->releases, 5000))
        w->interval[FAULT_go_back] = sim_between(&s->releases, w->faults_duration / 8, w->faults_duration);
    struct rng trial = {.state = ~s->releases.state};
    w->all_go_back = w->stays_mixed && sim_chance(&trial, BACK_OF_10000);
    if (w->all_go_back) {
        w->upgrade_trial = CONFIG_TRIAL_US;
        w->interval[FAULT_upgrade] = w->faults_duration / 4 / s->nodes_count;
    } else if (sim_chance(&trial, TRIAL_OF_10000)) {
        w->upgrade_trial = sim_between(&trial, 1, 4 * USEC_S);
    }
}

/* ---- replacing the processes of a node ---- */

/* In reverse order of start: shards, gateway, controller. A process that is already stopping comes first. */
static struct process *next_to_replace(struct sim *s, int node) {
    struct process *order[SIM_SHARDS_MAX + 2];
    int count = 0;
    if (s->nodes[node].stopping_process)
        return &s->processes[s->nodes[node].stopping_process - 1];
    for (int i = s->shards_per_node; i-- > 0;)
        order[count++] = sim_shard(s, node, i);
    order[count++] = sim_gateway(s, node);
    order[count++] = sim_controller(s, node);
    for (int i = 0; i < count; i++)
        if (order[i]->level != s->nodes[node].level)
            return order[i];
    return NULL;
}

/* A node with the older release; -1: none. */
static int some_older_node(struct sim *s) {
    int first = (int)rng_below(&s->releases, (uint64_t)s->nodes_count);
    for (int i = 0; i < s->nodes_count; i++)
        if (s->nodes[(first + i) % s->nodes_count].level < RELEASE_LEVEL)
            return (first + i) % s->nodes_count;
    return -1;
}

static void on_replace(struct sim *s, struct event *e) {
    struct node *n = &s->nodes[e->a];
    struct process *p = next_to_replace(s, (int)e->a);
    if (!p) {
        sim_trace(s, "%s: all processes have release level %u", n->name, n->level);
        n->replacing = false;
        return;
    }
    sim_at(s, s->now + sim_between(&s->releases, 1000, REPLACE_US_MAX), on_replace)->a = e->a;
    if (!p->up || p->frozen_until > s->now)
        return;
    if (n->stopping_process != p->id + 1) {
        n->stopping_process = p->id + 1;
        n->stop_deadline = s->now + HANDOVER_US;
        role_stop(p);
    }
    if (s->now < n->stop_deadline && !p->finished)
        return; /* it hands over its partitions, as before any stop */
    process_exit(p, "replaced by another release", 0);
    if (p->kind == PROCESS_CONTROLLER && s->swarm.interval[FAULT_go_back] && !s->faults_over &&
        some_older_node(s) < 0)
        releases_downgrade(s); /* the last possible time: the cluster is about to commit the new level */
}

static void install(struct sim *s, int node, uint32_t level) {
    struct node *n = &s->nodes[node];
    sim_trace(s, "%s gets release level %u", n->name, level);
    n->level = level;
    n->too_old = false;
    if (!n->replacing)
        sim_at(s, s->now, on_replace)->a = (uint64_t)node;
    n->replacing = true;
}

void releases_upgrade(struct sim *s) {
    int node = some_older_node(s);
    if (node < 0)
        return;
    sim_count(s, FAULT_upgrade);
    install(s, node, RELEASE_LEVEL);
}

/* Not possible if the data folder names a higher level. */
void releases_downgrade(struct sim *s) {
    int node = (int)rng_below(&s->releases, (uint64_t)s->nodes_count);
    struct node *n = &s->nodes[node];
    if (n->level == s->swarm.older_level || n->recorded_level > s->swarm.older_level)
        return;
    sim_count(s, FAULT_go_back);
    n->downgraded = true;
    install(s, node, s->swarm.older_level);
}

/* ---- the operator ---- */

/* The operator upgrades nodes whose release is too old. After the faults, most others, too. */
static bool must_upgrade(const struct sim *s, const struct node *n) {
    if (n->level < s->level)
        return n->too_old || s->faults_over;
    return s->faults_over && !s->swarm.stays_mixed && n->level < RELEASE_LEVEL;
}

static bool must_go_back(const struct sim *s, const struct node *n) {
    return s->swarm.all_go_back && s->faults_over && n->level > s->swarm.older_level;
}

static void on_operator(struct sim *s, struct event *e) {
    (void)e;
    sim_at(s, s->now + sim_between(&s->releases, OPERATOR_US / 2, OPERATOR_US), on_operator);
    for (int i = 0; i < s->nodes_count; i++)
        if (must_upgrade(s, &s->nodes[i]))
            install(s, i, RELEASE_LEVEL);
        else if (must_go_back(s, &s->nodes[i]))
            install(s, i, s->swarm.older_level);
}

void releases_start(struct sim *s) {
    bool all = sim_chance(&s->releases, ALL_OF_10000) || s->swarm.all_go_back;
    for (int i = 0; i < s->nodes_count; i++) {
        bool older = s->swarm.older_level && (all || sim_chance(&s->releases, 5000));
        s->nodes[i].level = older ? s->swarm.older_level : RELEASE_LEVEL;
    }
    if (s->swarm.older_level)
        sim_at(s, 0, on_operator);
}

/* ---- invariants ---- */

static void on_too_old(struct sim *s, struct event *e) {
    (void)s;
    process_kill(e->ptr, "its release is too old");
}

void releases_too_old(struct process *p, const char *reason) {
    struct sim *s = p->sim;
    if (p->is_too_old)
        return;
    if (s->level <= p->level || !(s->nodes[p->node].downgraded || s->nodes[p->node].being_removed))
        sim_violation(s, "live", "%s gives up: %s", p->name, reason);
    sim_count(s, RARE_too_old);
    sim_trace(s, "%s gives up: %s", p->name, reason);
    p->is_too_old = s->nodes[p->node].too_old = true;
    sim_at(s, s->now, on_too_old)->ptr = p;
}

static void check_node(struct sim *s, int node) {
    const struct node *n = &s->nodes[node];
    uint32_t lowest = n->level;
    for (int i = 0; i < s->processes_count; i++) {
        const struct process *p = &s->processes[i];
        if (p->node == node && p->kind != PROCESS_GATEWAY && p->up && p->level < lowest)
            lowest = p->level;
    }
    if (lowest < s->level && !n->downgraded && !(n->left_behind && n->being_removed))
        sim_violation(s, "agreement", "the cluster has release level %u, but %s has %u", s->level, n->name,
                      lowest);
}

static bool is_member(struct process *controller, int node) {
    const struct metadata *m = controller_metadata(controller);
    const struct metadata_node *n = metadata_node_named(m, controller->sim->nodes[node].name);
    return metadata_cluster_id(m) ? n && n->state != NODE_LEFT : !controller->sim->nodes[node].joins;
}

/* The other nodes have not recorded the new level yet. */
static void on_late_downgrade(struct sim *s, struct event *e) {
    releases_downgrade(s);
}

static void on_level_committed(struct process *p, uint32_t level) {
    struct sim *s = p->sim;
    if (level <= s->level)
        return;
    if (s->swarm.all_go_back && level > s->swarm.older_level)
        sim_violation(s, "agreement", "%s commits release level %u during the trial", p->name, level);
    s->level = level;
    sim_trace(s, "the cluster has release level %u", level);
    if (s->swarm.older_level && s->faults_started)
        sim_count(s, RARE_level_raised);
    if (s->swarm.interval[FAULT_go_back] && s->faults_started && !s->faults_over)
        sim_at(s, s->now, on_late_downgrade);
    for (int i = 0; i < s->nodes_count; i++)
        if (is_member(p, i))
            check_node(s, i);
}

/* A node that is down may be removed with its old level. To a controller, a cut-off one looks the same. */
void releases_proposed(struct process *p, const struct entry *e) {
    struct sim *s = p->sim;
    struct command c;
    if (!s->swarm.older_level)
        return;
    CHECK(command_decode(e->body->data, e->body->size, &c));
    for (int i = 0; c.type == COMMAND_LEVEL && i < s->nodes_count; i++)
        s->nodes[i].left_behind |= s->nodes[i].being_removed && !controller_reaches(p, i);
    command_free(&c);
}

void releases_command(struct process *p, const struct entry *e) {
    struct command c;
    if (!p->sim->swarm.older_level && p->sim->level == RELEASE_LEVEL)
        return;
    CHECK(command_decode(e->body->data, e->body->size, &c));
    if (c.type == COMMAND_FORM)
        on_level_committed(p, c.form.level);
    else if (c.type == COMMAND_LEVEL)
        on_level_committed(p, c.level);
    if (command_level(&c) > p->sim->level)
        sim_violation(p->sim, "agreement", "%s commits a command of release level %u, the cluster has %u",
                      p->name, command_level(&c), p->sim->level);
    command_free(&c);
}

void releases_entry(struct process *p, const struct entry *e) {
    if (mailbox_entry_level(e) > p->sim->level)
        sim_violation(p->sim, "agreement", "%s writes an entry of release level %u, the cluster has %u",
                      p->name, mailbox_entry_level(e), p->sim->level);
}

bool releases_settled(struct sim *s, char *reason, size_t size) {
    uint32_t lowest = RELEASE_LEVEL;
    for (int i = 0; i < s->nodes_count; i++) {
        const struct node *n = &s->nodes[i];
        lowest = n->level < lowest ? n->level : lowest;
        if (n->replacing || must_go_back(s, n) || (!s->swarm.stays_mixed && n->level < RELEASE_LEVEL)) {
            snprintf(reason, size, "node %s is being upgraded", n->name);
            return false;
        }
    }
    if (s->level < lowest)
        snprintf(reason, size, "the cluster has release level %u, all nodes have %u", s->level, lowest);
    return s->level >= lowest;
}
