// SPDX-License-Identifier: Apache-2.0
/*
 * One partition crashes shards for a while: those of one faulty machine, or all that lead it, or all that
 * have it. Among other faults, the check is that one machine alone causes no quarantine. The theme `crashes`
 * has no other fault but restarts of controllers, and also judges progress and the number of crashes.
 */
#include "crashes.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/xalloc.h"
#include "check.h"
#include "shard/process.h"

enum {
    ORDINARY_OF_10000 = 600,
    BEGIN_US = 1000000,
    POLL_US = 100000,
    MACHINE_US = 45000000,
    MACHINE_CRASHES_MAX = METADATA_CRASHES_MAX + 3, /* and the retries after 5, 10 and 20 s */
    POISON_US = 15000000,
    PAUSE_US = 5000000,
    PROCESSES_MAX = 5 * (SIM_SHARDS_MAX + 2)
};

enum culprit { MACHINE, POISON_FOR_LEADERS, POISON_FOR_ALL, CULPRITS };

struct sim_crashes {
    enum culprit culprit;
    int machine;
    uint64_t partition;
    usec_t began;
    unsigned counts[PROCESSES_MAX], total;
    bool died_of_it[PROCESSES_MAX];
    uint64_t nodes;      /* a bit for each that has crashed */
    bool may_quarantine; /* a crashed replica was the only one */
    bool was_quarantined;
};

static bool is_judged(const struct sim *s) {
    return s->swarm.theme == THEME_crashes;
}

void sim_crashes_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    struct rng dice = {s->seed * DICE_STRIDE + FAULT_crash}; /* so that other seeds do not change */
    unsigned chance = w->theme == THEME_processes ? 5 * ORDINARY_OF_10000 : ORDINARY_OF_10000;
    if (!is_judged(s) && (w->theme > THEME_big || !sim_chance(&dice, chance)))
        return;
    struct sim_crashes *c = s->crashes = xcalloc(1, sizeof *c);
    c->culprit = sim_chance(&dice, 4000) ? MACHINE : (enum culprit)rng_below(&dice, CULPRITS);
    c->machine = (int)rng_below(&dice, (uint64_t)s->nodes_count);
    if (!is_judged(s)) {
        w->faults_duration +=
            sim_between(&dice, 0, 8 * USEC_S); /* some replicas are tried again amid faults */
        return;
    }
    w->faults_duration = BEGIN_US + (c->culprit == MACHINE ? MACHINE_US : POISON_US);
    w->publish_min = w->publish_max = 200 * USEC_MS;
    w->append_entries = w->slow_percent = 0;
    w->outage_max = 800 * USEC_MS;
    if (sim_chance(&dice, 5000))
        w->interval[FAULT_kill_controller] = 5 * USEC_S;
}

bool sim_crashes_suffice(const struct sim *s, uint64_t partition) {
    return s->crashes && s->crashes->partition == partition && s->crashes->total >= METADATA_CRASHES_MAX;
}

/* ---- the supervisor ---- */

static struct sim_crashes *crashes_on(const struct process *p, uint64_t partition) {
    struct sim_crashes *c = p->sim->crashes;
    return c && c->partition == partition ? c : NULL;
}

unsigned sim_crashes_of(const struct process *p, uint64_t partition) {
    return crashes_on(p, partition) ? p->sim->crashes->counts[p->id] : 0;
}

bool sim_crashed_on(const struct process *p, uint64_t partition) {
    return crashes_on(p, partition) && p->sim->crashes->died_of_it[p->id];
}

void sim_crashes_forgive(const struct process *p, uint64_t partition) {
    if (crashes_on(p, partition))
        p->sim->crashes->counts[p->id] = 0;
}

void sim_crashes_process_ended(const struct process *p, bool host_gone) {
    struct sim_crashes *c = p->sim->crashes;
    if (!c)
        return;
    c->died_of_it[p->id] = false;
    if (host_gone)
        c->counts[p->id] = 0;
}

/* ---- the fault ---- */

static bool is_doomed(struct sim_crashes *c, struct process *p) {
    if (p->kind != PROCESS_SHARD || !p->up || p->frozen_until > p->sim->now)
        return false;
    const struct partition *at = shard_partition(p, c->partition);
    if (!at)
        return false;
    if (c->culprit == MACHINE)
        return p->node == c->machine;
    return c->culprit == POISON_FOR_ALL || mailbox_leading(at->mailbox);
}

static void crash(struct sim_crashes *c, struct process *p) {
    sim_count(p->sim, FAULT_crash);
    if (c->counts[p->id] >= METADATA_CRASHES_MAX)
        sim_count(p->sim, RARE_crashed_at_retry);
    process_kill(p, "crashes on a partition");
    c->counts[p->id]++;
    c->died_of_it[p->id] = true;
    c->nodes |= (uint64_t)1 << p->node;
    c->total++;
}

usec_t sim_crashes_retry_by(struct sim *s) {
    usec_t latest = 0;
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++) {
        const struct shard *shard = p->kind == PROCESS_SHARD && p->up ? &p->shard->shard : NULL;
        for (const struct hosted_partition *h = shard ? shard->crashed : NULL; h; h = h->crashes.next) {
            if (!crashes_stopped(h))
                continue;
            unsigned doublings = MIN(h->crashes.own - shard->crashes_max, CRASHES_DOUBLINGS_MAX);
            usec_t waited = process_now(p) - h->crashes.since;
            latest = MAX(latest, s->now - waited + (CRASHES_PAUSE_US << doublings));
        }
    }
    return latest;
}

bool sim_crashes_hide_need(struct sim *s) {
    for (struct process *p = s->processes; s->crashes && p < s->processes + s->processes_count; p++) {
        const struct partition *at =
            p->kind == PROCESS_SHARD && p->up ? shard_partition(p, s->crashes->partition) : NULL;
        if (at && !replica_counts(at->replica))
            return true;
    }
    return false;
}

/* ---- checks, and the operator ---- */

static void check_blame(struct sim *s, const struct metadata *m, const struct metadata_partition *p) {
    struct sim_crashes *c = s->crashes;
    const struct metadata_node *first = metadata_node_of(m, p->record.current.members[0], NULL);
    bool is_sole = p->record.current.count == 1;
    for (int i = 0; is_sole && i < s->nodes_count; i++)
        c->may_quarantine |=
            (c->nodes >> i & 1) && (!first || strcmp(first->info.name, s->nodes[i].name) == 0);
    if (!metadata_quarantined(p) || c->was_quarantined)
        return;
    c->was_quarantined = true;
    sim_count(s, RARE_quarantined);
    if (__builtin_popcountll(c->nodes) < 2 && !c->may_quarantine && !s->nodes[c->machine].removed)
        sim_violation(s, "blamed", "p%d is quarantined, although only one node has crashed on it",
                      (int)p->id);
}

static void check_beside_machine(struct sim *s) {
    const struct sim_crashes *c = s->crashes;
    if (c->total > MACHINE_CRASHES_MAX)
        sim_violation(s, "blamed", "a stopped replica has crashed its shard %u times", c->total);
    for (int i = 0; i < s->clients->publishers_count; i++)
        if (s->now - MAX(s->clients->publishers[i].receipted_at, c->began) > PAUSE_US)
            sim_violation(s, "live", "no receipt for publisher %d while one machine crashes", i);
}

static void release(struct process *controller, const struct metadata_partition *p) {
    struct command command = {.type = COMMAND_RELEASE};
    snprintf(command.mailbox.name, sizeof command.mailbox.name, "%s",
             metadata_mailbox(controller_metadata(controller), p->mailbox)->name);
    controller_request(controller, &command);
}

static void on_poll(struct sim *s, struct event *e) {
    struct sim_crashes *c = s->crashes;
    struct process *controller = sim_leading_controller(s);
    const struct metadata *m = controller ? controller_metadata(controller) : NULL;
    const struct metadata_partition *p = m ? metadata_partition(m, c->partition) : NULL;
    sim_at(s, s->now + POLL_US, on_poll);
    if (p)
        check_blame(s, m, p);
    if (s->faults_over && is_judged(s) && c->culprit != MACHINE && !c->was_quarantined)
        sim_violation(s, "blamed", "p%d has crashed %u shards, and is not quarantined", (int)c->partition,
                      c->total);
    if (s->faults_over && p && metadata_quarantined(p))
        release(controller, p);
    if (s->faults_over)
        return;
    if (is_judged(s) && c->culprit == MACHINE)
        check_beside_machine(s);
    for (int i = 0; i < s->processes_count; i++)
        if (is_doomed(c, &s->processes[i]) && sim_chance(&s->rng, 5000))
            crash(c, &s->processes[i]);
}

static void on_begin(struct sim *s, struct event *e) {
    struct sim_crashes *c = s->crashes;
    const struct box *b = clients_box(s, (int)rng_below(&s->rng, (uint64_t)s->clients->boxes_count));
    c->partition = b->first_partition ? (uint64_t)b->first_partition : 1;
    c->began = s->now;
    if (c->culprit == MACHINE)
        sim_trace(s, "from now on, %s crashes on p%d", s->nodes[c->machine].name, (int)c->partition);
    else
        sim_trace(s, "from now on, p%d crashes its %s", (int)c->partition,
                  c->culprit == POISON_FOR_ALL ? "replicas" : "leaders");
    on_poll(s, e);
}

void sim_crashes_start(struct sim *s) {
    if (is_judged(s)) {
        struct mailbox_settings *settings = &clients_box(s, 0)->settings;
        settings->max_messages = 0;
        if (s->crashes->culprit != MACHINE)
            settings->replicas = 1 + (uint32_t)rng_below(&s->rng, 3);
    }
    sim_at(s, s->now + (is_judged(s) ? BEGIN_US : sim_between(&s->rng, 0, BEGIN_US)), on_begin);
}
