// SPDX-License-Identifier: Apache-2.0
/*
 * Copies the disks of a node, and later sets them back to the copy. That can be noticed only by a peer that
 * has stored a later mark (rlog/history.h), so it waits until all have.
 */
#include <stdlib.h>

#include "base/xalloc.h"
#include "controller/process.h"
#include "damage.h"
#include "kept.h"
#include "moves.h"
#include "sim.h"

enum { POLL_US = 100000 };

struct copy {
    struct process *process;
    struct mem_disk *disk;
    struct history_mark mark;
    uint64_t informed; /* processes, one bit each */
    unsigned hosts[SIM_NODES_MAX];
};

static const struct rlogs *logs_of(const struct process *p) {
    return p->kind == PROCESS_SHARD ? shard_logs(p) : &p->controller->controller.logs;
}

static bool knows_better(const struct process *p, const struct copy *c) {
    if (p->kind != c->process->kind || p->node == c->process->node)
        return true;
    if (!p->up || !history_own(logs_of(p)).start || logs_of(p)->history.heard)
        return false; /* what it knows is not synced */
    struct history_mark known = history_of(logs_of(p), c->process->self);
    if (known.start != c->mark.start)
        return known.start > c->mark.start;
    return history_writes(known) > history_writes(c->mark);
}

static void drop_copy(struct event *e) {
    struct copy *c = e->ptr;
    mem_disk_free(c->disk);
    free(c);
}

static void on_poll(struct sim *s, struct event *e);

static void poll_later(struct sim *s, struct copy *c) {
    struct event *e = sim_at(s, s->now + POLL_US, on_poll);
    e->ptr = c;
    e->drop = drop_copy;
}

/* Such a controller takes itself for a copy of a running node, and needs an operator. */
static bool would_stay_apart(const struct sim *s, const struct copy *c) {
    bool others_have_moved = false;
    if (c->process->kind != PROCESS_CONTROLLER ||
        node_host(s, c->process->node) != c->hosts[c->process->node])
        return false;
    for (int node = 0; node < s->nodes_count; node++)
        others_have_moved |= node_host(s, node) != c->hosts[node];
    return others_have_moved;
}

static void on_restore(struct sim *s, struct event *e) {
    struct copy *c = e->ptr;
    struct process *p = c->process;
    struct mem_disk *current = p->disk;
    if (!s->faults_over && damage_is_bearable(p, NULL) && !would_stay_apart(s, c)) {
        sim_count(s, FAULT_set_back);
        sim_trace(s, "the disk of %s is set back", p->name);
        process_kill(p, "its disk is set back");
        p->disk = c->disk;
        p->set_back = true;
        c->disk = current;
        mem_disk_limit(p->disk, UINT64_MAX / 2);
        kept_set_back(p);
        inventory_forget(p);
    }
    drop_copy(e);
}

static void on_poll(struct sim *s, struct event *e) {
    struct copy *c = e->ptr;
    for (int i = 0; i < s->processes_count; i++)
        c->informed |= (uint64_t)knows_better(&s->processes[i], c) << i;
    if (s->faults_over || (c->informed + 1 == (uint64_t)1 << s->processes_count && sim_chance(&s->rng, 2000)))
        on_restore(s, e);
    else
        poll_later(s, c);
}

void set_back_disks(struct sim *s) {
    if (s->disks_copied)
        return;
    s->disks_copied = true;
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[i];
        if (p->node != node || !p->disk || !p->up || !logs_of(p)->history.starts_count)
            continue;
        const struct disk_history *h = &logs_of(p)->history;
        struct copy *c = xmalloc(sizeof *c);
        *c = (struct copy){
            .process = p, .disk = mem_disk_copy(p->disk), .mark = h->starts[h->starts_count - 1]};
        for (int other = 0; other < s->nodes_count; other++)
            c->hosts[other] = node_host(s, other);
        poll_later(s, c);
        if (sim_chance(&s->rng, 6000))
            process_kill(p, "stopped for a copy of its disk");
    }
}
