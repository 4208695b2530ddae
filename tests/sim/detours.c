// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `detours`: the path between the leaders of a mailbox and of its dead-letter mailbox breaks, and
 * stays broken. Dead letters must go on arriving (live).
 */
#include <string.h>

#include "check.h"
#include "crashes.h"

enum { BEGIN_US = 1500000, LASTS_US = 10000000, POLL_US = 100000, PAUSE_US = 6000000 };
enum { TARGET, SOURCE }; /* mailboxes */

void detours_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    s->nodes_count = sim_chance(&s->rng, 3000) ? 5 : 3;
    w->faults_duration = BEGIN_US + LASTS_US;
    w->publish_min = w->publish_max = 60 * USEC_MS;
    w->append_entries = w->slow_percent = 0;
    w->prompt_network = false;
}

static struct process *leader_of(struct sim *s, int box) {
    uint64_t partition = (uint64_t)clients_box(s, box)->first_partition;
    return partition ? checker_leader(s, partition, check_log(s, partition)->active_epoch) : NULL;
}

static bool has_dying(struct sim *s) {
    const struct partition *at = checker_leading_copy(s, (uint64_t)clients_box(s, SOURCE)->first_partition);
    struct subscription_stats stats;
    for (size_t i = 0; at && mailbox_subscription_stats(at->mailbox, i, &stats); i++)
        if (stats.dying)
            return true;
    return false;
}

/* a: the dead letters that have arrived; b: the last time that one did, or that none waited. */
static void on_poll(struct sim *s, struct event *e) {
    uint64_t arrived = s->result.counts[RARE_dead_letters];
    usec_t moved_at = arrived != e->a || !has_dying(s) ? s->now : (usec_t)e->b;
    if (s->faults_over)
        return;
    if (s->now - moved_at > PAUSE_US)
        sim_violation(s, "live", "no dead letter arrives for %d ms while a path is broken", PAUSE_US / 1000);
    struct event *next = sim_at(s, s->now + POLL_US, on_poll);
    next->a = arrived;
    next->b = (uint64_t)moved_at;
}

static void on_begin(struct sim *s, struct event *e) {
    const struct process *from = leader_of(s, SOURCE), *to = leader_of(s, TARGET);
    if (!from || !to)
        sim_violation(s, "live", "a mailbox has no leader, although nothing has failed");
    if (from->node == to->node)
        return;
    uint64_t directions = 1 + rng_below(&s->rng, 3);
    sim_count(s, FAULT_dead_letters_cut);
    sim_trace(s, "from now on, the path between %s and %s is broken", from->name, to->name);
    if (directions & 1)
        network_cut(s, CUT_ALL, from->node, to->node, true);
    if (directions & 2)
        network_cut(s, CUT_ALL, to->node, from->node, true);
    sim_at(s, s->now, on_poll)->b = (uint64_t)s->now;
}

void detours_start(struct sim *s) {
    for (int i = TARGET; i <= SOURCE; i++)
        clients_box(s, i)->settings.replicas = sim_chance(&s->rng, 5000) ? 1 : 3;
    clients_box(s, SOURCE)->settings.max_deliveries = 1;
    sim_at(s, s->now + BEGIN_US, on_begin);
}
