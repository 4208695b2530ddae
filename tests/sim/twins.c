// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `twins`: the disks of some nodes, or of all, are copied while the nodes run. Once the originals
 * have met each other again, the copies start at other addresses. Then nodes of both clusters crash and lose
 * power. Only the greetings of controllers may pass between the two clusters (apart).
 */
#include <stdio.h>
#include <string.h>

#include "controller/process.h"
#include "moves.h"

enum { COPY_US = 1500000, POLL_US = 100000, LASTS_US = 16000000, START_US_MAX = 4000000 };

void twins_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    s->nodes_count = sim_chance(&s->rng, 3000) ? 5 : 3;
    w->faults_duration = LASTS_US;
    w->publish_min = w->publish_max = 100 * USEC_MS;
    w->append_entries = 0;
}

static int processes_of_node(const struct sim *s) {
    return s->shards_per_node + 2;
}

static struct process *twin_of(struct process *original) {
    return original + original->sim->processes_count;
}

static void copy_node(struct sim *s, int node) {
    struct node *twin = &s->nodes[s->nodes_count + node];
    *twin = s->nodes[node];
    twin->on = false;
    for (int i = 0; i < processes_of_node(s); i++) {
        struct process *original = sim_controller(s, node) + i;
        twin_of(original)->disk = original->disk ? mem_disk_copy(original->disk) : NULL;
    }
}

/* Also the twins that never start have an address. */
static void add_twins(struct sim *s) {
    for (int i = 0; i < s->processes_count; i++) {
        struct process *original = &s->processes[i], *p = twin_of(original);
        *p = (struct process){.sim = s,
                              .id = s->processes_count + i,
                              .kind = original->kind,
                              .node = s->nodes_count + original->node,
                              .index = original->index};
        memcpy(p->name, original->name, sizeof p->name);
        p->name[strlen(p->name)] = '\'';
        memcpy(s->nodes[p->node].name, s->nodes[original->node].name, SIM_NAME_BYTES);
    }
}

static bool is_copied(struct sim *s, int node) {
    return twin_of(sim_controller(s, node))->disk;
}

/* ---- while both clusters run ---- */

static void on_twin_starts(struct sim *s, struct event *e) {
    int node = s->nodes_count + (int)e->a;
    sim_count(s, FAULT_twin);
    s->nodes[node].on = true;
    for (int i = 0; i < processes_of_node(s); i++)
        process_start(sim_controller(s, node) + i);
}

static void on_fault(struct sim *s, struct event *e) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    struct process *twin = twin_of(sim_controller(s, node));
    if (s->faults_over)
        return;
    if (twin->up && controller_leads(twin))
        sim_count(s, RARE_twin_leads);
    if (sim_chance(&s->rng, 3000))
        process_kill(twin + rng_below(&s->rng, (uint64_t)processes_of_node(s)), "a twin crashes");
    else
        node_power_off(s, node, sim_between(&s->rng, 100 * USEC_MS, 4 * USEC_S));
    sim_at(s, s->now + sim_between(&s->rng, 300 * USEC_MS, 3 * USEC_S), on_fault);
}

/* Each original has stored a mark of each other one from after its restart. */
static bool have_met_again(struct sim *s) {
    for (int i = 0; i < s->nodes_count; i++) {
        const struct process *p = sim_controller(s, i);
        const struct rlogs *logs = p->up ? &p->controller->controller.logs : NULL;
        if (!logs || !history_own(logs).start || logs->history.heard)
            return false;
        for (int other = 0; other < s->nodes_count; other++)
            if (other != i &&
                history_of(logs, sim_controller(s, other)->self).start < sim_controller(s, other)->starts)
                return false;
    }
    return true;
}

static void on_poll(struct sim *s, struct event *e) {
    if (!have_met_again(s)) {
        sim_at(s, s->now + POLL_US, on_poll);
        return;
    }
    for (int node = 0; node < s->nodes_count; node++)
        if (is_copied(s, node))
            sim_at(s, s->now + sim_between(&s->rng, 0, START_US_MAX), on_twin_starts)->a = (uint64_t)node;
    sim_at(s, s->now, on_fault);
}

static void on_copy(struct sim *s, struct event *e) {
    int count = 1 + (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    int first = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    sim_trace(s, "the disks of %d nodes are copied", count);
    for (int i = 0; i < count; i++)
        copy_node(s, (first + i) % s->nodes_count);
    for (int node = 0; node < s->nodes_count; node++)
        process_kill(sim_controller(s, node), "the original restarts");
    sim_at(s, s->now + POLL_US, on_poll);
}

void twins_start(struct sim *s) {
    add_twins(s);
    sim_at(s, s->now + COPY_US, on_copy);
}

static void on_given_up(struct sim *s, struct event *e) {
    process_kill(e->ptr, "it has given up");
}

/* An operator starts the twin again. */
void twins_give_up(struct process *p, const char *reason) {
    if (p->finished)
        return;
    sim_trace(p->sim, "%s gives up: %s", p->name, reason);
    p->finished = true;
    sim_at(p->sim, p->sim->now, on_given_up)->ptr = p;
}

void twins_free(struct sim *s) {
    for (int i = 0; s->swarm.theme == THEME_twins && i < s->processes_count; i++)
        process_free(twin_of(&s->processes[i]));
}

/* ---- the check `apart` ---- */

static void check_map(const struct process *from, const Mr__Map *map) {
    for (size_t i = 0; i < map->n_nodes; i++) {
        unsigned host;
        bool has_address = sscanf(map->nodes[i]->client_address, SIM_HOST, &host) == 1;
        if (has_address && node_at_host(from->sim, host) < from->sim->nodes_count)
            sim_violation(from->sim, "apart", "%s sends its clients to %s", from->name,
                          map->nodes[i]->client_address);
    }
}

void twins_sent(const struct process *from, const struct process *to, uint16_t type, const void *header) {
    if (is_twin(from) && type == FRAME_MAP)
        check_map(from, header);
    if (is_twin(from) == is_twin(to))
        return;
    bool between_controllers = from->kind == PROCESS_CONTROLLER && to->kind == PROCESS_CONTROLLER;
    bool is_answer = type == FRAME_WELCOME || type == FRAME_HISTORY || type == FRAME_FAIL;
    bool is_greeting = is_twin(from) ? type == FRAME_HELLO : is_answer;
    if (!between_controllers || !(is_greeting || type == FRAME_PING || type == FRAME_PONG))
        sim_violation(from->sim, "apart", "%s sends %s to %s", from->name, frame_name(type), to->name);
    if (type == FRAME_HISTORY)
        sim_count(from->sim, RARE_twin_answered);
}
