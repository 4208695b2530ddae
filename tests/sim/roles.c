// SPDX-License-Identifier: Apache-2.0
/*
 * The simulated supervisor: it starts the broker's real processes, informs the processes of a node about each
 * other, and stops them. This file also replaces the parts of the broker that would write to the real system:
 * the log, and the release level in the data folder.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "config/memory.h"
#include "base/xalloc.h"
#include "controller/controller.h"
#include "crashes.h"
#include "gateway/gateway.h"
#include "kept.h"
#include "shard/shard.h"
#include "moves.h"
#include "sim.h"
#include "supervisor/child.h"
#include "supervisor/footprint.h"
#include "supervisor/resources.h"
#include "supervisor/node.h"

enum {
    HEARTBEAT_US = 100000,
    BEAT_US = 1000000,
    MESSAGE_BYTES_MAX = 1 << 20,
    MEMORY_BYTES_MAX = 512 << 20,
    SCRUB_BYTES_PER_S = 4 << 20,
    SCRUB_REST_US = 1000000,
    EVENTS_MAX = 64 /* unread events from the supervisor */
};

struct child {
    struct process *process;
    struct config config;
    struct child_peer self;
    struct child_event events[EVENTS_MAX];
    unsigned first, count;
};

const char mailroom_release[] = "sim";

/* ---- configuration ---- */

static void set_address(struct config_address *a, int node, unsigned port) {
    unsigned host = node_host(sim_world(), node);
    snprintf(a->host, sizeof a->host, SIM_HOST, host);
    a->port = (uint16_t)port;
    snprintf(a->text, sizeof a->text, SIM_HOST ":%u", host, port);
}

static void set_cluster_address(struct config_address *a, int node, bool by_name) {
    set_address(a, node, SIM_PORT_CLUSTER);
    if (!by_name)
        return;
    snprintf(a->host, sizeof a->host, SIM_NAME, node + 1);
    snprintf(a->text, sizeof a->text, SIM_NAME ":%u", node + 1, a->port);
}

static void configure(struct config *c, const struct process *p) {
    const struct sim *s = p->sim;
    *c = (struct config){.shards = (unsigned)s->shards_per_node,
                         .cluster = "sim",
                         .heartbeat = s->sites ? s->failure_timeout / 4 : HEARTBEAT_US,
                         .timeout = s->failure_timeout,
                         .replace_after = s->rebuild_grace,
                         .rebuild_grace = s->rebuild_grace,
                         .avoid_sick_nodes = true,
                         .upgrade_trial = s->swarm.upgrade_trial,
                         .message_bytes_max = MESSAGE_BYTES_MAX,
                         .memory_bytes_max = MEMORY_BYTES_MAX,
                         .scrub_rate = s->swarm.scrubs ? SCRUB_BYTES_PER_S : 0,
                         .scrub_rest = SCRUB_REST_US,
                         .segment_bytes = s->segment_bytes};
    snprintf(c->node, sizeof c->node, "%s", s->nodes[p->node].name);
    if (s->nodes[p->node].site)
        snprintf(c->site, sizeof c->site, "%s", s->nodes[p->node].site);
    set_address(&c->listen_client, p->node, SIM_PORT_CLIENT);
    set_address(&c->listen_cluster, p->node, SIM_PORT_CLUSTER);
    set_address(&c->listen_admin, p->node, SIM_PORT_CLIENT + 80);
    c->advertise_client = c->listen_client;
    set_cluster_address(&c->advertise_cluster, p->node, s->swarm.advertises_names);
    c->advertise_admin = c->listen_admin;
    if (s->nodes[p->node].joins) { /* later, through one of the nodes that form the cluster */
        c->join = xcalloc(1, sizeof *c->join);
        set_address(&c->join[c->join_count++], s->nodes[p->node].joins_at, SIM_PORT_CLUSTER);
        return;
    }
    if (s->swarm.seeds_in_join) {
        c->join = xcalloc((size_t)s->swarm.seeds_in_join, sizeof *c->join);
        for (int i = 0; i < s->swarm.seeds_in_join; i++)
            set_cluster_address(&c->join[c->join_count++], i, s->swarm.seeds_are_names);
        return;
    }
    c->initial = xcalloc((size_t)s->nodes_count, sizeof *c->initial);
    for (int i = 0; i < s->nodes_count; i++) {
        struct config_node *n = &c->initial[c->initial_count];
        if (s->nodes[i].joins)
            continue;
        snprintf(n->name, sizeof n->name, "%s", s->nodes[i].name);
        set_cluster_address(&n->address, is_twin(p) ? s->nodes_count + i : i, s->swarm.seeds_are_names);
        c->initial_count++;
    }
}

void roles_start_scrub(struct sim *s) {
    s->swarm.scrubs = true;
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].child)
            s->processes[i].child->config.scrub_rate = SCRUB_BYTES_PER_S;
}

/* ---- events from the supervisor ---- */

static void send_event(struct process *p, enum child_event_kind kind, const struct child_peer *peer) {
    struct child *c = p->child;
    CHECK(c->count < EVENTS_MAX);
    struct child_event *e = &c->events[(c->first + c->count++) % EVENTS_MAX];
    *e = (struct child_event){.kind = kind};
    if (peer)
        e->peer = *peer;
    process_schedule_turn(p);
}

bool process_has_events(const struct process *p) {
    return p && p->child->count > 0;
}

/* Inform the node's other processes that this one has started or ended. */
static void announce(struct process *p, enum child_event_kind kind) {
    for (int i = 0; i < p->sim->shards_per_node + 2; i++) {
        struct process *other = sim_controller(p->sim, p->node) + i;
        if (other != p && other->child)
            send_event(other, kind, &p->child->self);
    }
}

void role_stop(struct process *p) {
    send_event(p, CHILD_EVENT_STOP, NULL);
}

/* ---- start and end ---- */

void role_start(struct process *p) {
    static const char *const roles[] = {"controller", "shard", "gateway"};
    struct process *before = process_enter(p);
    struct child *c = p->child = xcalloc(1, sizeof *c);
    int exit_code = 0;
    c->process = p;
    configure(&c->config, p);
    if (p->kind == PROCESS_SHARD && p->sim->swarm.timeouts_differ)
        c->config.timeout *= sim_between(&p->sim->rng, 1, SIM_TIMEOUT_FACTOR_MAX);
    c->self.index = (unsigned)p->index;
    c->self.instance = (uint32_t)++p->sim->next_instance;
    snprintf(c->self.role, sizeof c->self.role, "%s", roles[p->kind]);
    snprintf(c->self.path, sizeof c->self.path, "/%s.%u", p->name, c->self.instance);
    p->finished = false;
    if (p->kind == PROCESS_SHARD) {
        p->shard = shard_process_open(c, &exit_code);
        CHECK(p->shard);
        if (!is_twin(p)) {
            shard_configure(p);
            kept_started(p);
        }
    } else if (p->kind == PROCESS_CONTROLLER) {
        p->controller = controller_process_open(c, &exit_code);
    } else {
        p->gateway = gateway_process_open(c, &exit_code);
    }
    CHECK(p->gateway); /* or another pointer of the union */
    announce(p, CHILD_EVENT_PEER_UP);
    for (int i = 0; i < p->sim->shards_per_node + 2; i++) {
        struct process *other = sim_controller(p->sim, p->node) + i;
        if (other != p && other->child)
            send_event(p, CHILD_EVENT_PEER_UP, &other->child->self);
    }
    process_schedule_turn(p);
    process_enter(before);
}

void role_end(struct process *p, bool host_gone) {
    struct process *before = process_enter(p);
    struct child *child = p->child;
    sim_crashes_process_ended(p, host_gone);
    wire_down(p->loop);
    if (p->kind == PROCESS_SHARD)
        shard_process_close(p->shard);
    else if (p->kind == PROCESS_CONTROLLER)
        controller_process_close(p->controller);
    else
        gateway_process_close(p->gateway);
    p->gateway = NULL;
    wire_free(p->loop);
    p->loop = NULL;
    if (!host_gone)
        announce(p, CHILD_EVENT_PEER_DOWN);
    p->child = NULL;
    free(child->config.initial);
    free(child->config.join);
    free(child);
    process_enter(before == p ? NULL : before);
}

/* ---- supervisor/child.h ---- */

struct process *child_process(const struct child *child) {
    return child->process;
}
int child_fd(const struct child *child) {
    (void)child;
    return -1;
}
bool child_next(struct child *child, struct child_event *out) {
    if (!child->count)
        return false;
    *out = child->events[child->first];
    child->first = (child->first + 1) % EVENTS_MAX;
    child->count--;
    return true;
}
int child_supervisor(const struct child *child) {
    return 1;
}

void child_ready(struct child *child) {
    (void)child;
}
void child_settled(struct child *child) {
    (void)child;
}
void child_readiness(struct child *child, enum node_readiness readiness, const char *reason) {
    (void)child, (void)readiness, (void)reason;
}
void child_released(struct child *child) {
    (void)child;
}
void child_turn(struct child *child, usec_t now) {
    (void)child;
}
void child_beat(struct child *child) {
    (void)child;
}
void child_await_reads(struct child *child, int ms) {
    (void)child;
}
void child_await_space(struct child *child) {
    (void)child;
}
void child_give_up(struct child *child, const char *reason) {
    if (is_twin(child->process))
        twins_give_up(child->process, reason);
    else
        releases_too_old(child->process, reason);
}
usec_t child_beat_interval(const struct child *child) {
    (void)child;
    return BEAT_US;
}
void child_working_on(struct child *child, uint64_t partition) {
    (void)child, (void)partition;
}
unsigned child_crashes(const struct child *child, uint64_t partition) {
    return sim_crashes_of(child->process, partition);
}
bool child_crashed_on(const struct child *child, uint64_t partition) {
    return sim_crashed_on(child->process, partition);
}
void child_forgive(struct child *child, uint64_t partition) {
    sim_crashes_forgive(child->process, partition);
}
enum err child_order(struct child *child, enum child_order_kind kind, unsigned flags, const char *binary,
                     uint64_t number, uint64_t token) {
    (void)child, (void)kind, (void)flags, (void)binary, (void)number, (void)token;
    return ERR_UNAVAILABLE;
}
unsigned child_index(const struct child *child) {
    return child->self.index;
}
uint32_t child_instance(const struct child *child) {
    return child->self.instance;
}
const char *child_own_path(const struct child *child) {
    return child->self.path;
}
const struct config *child_config(const struct child *child) {
    return &child->config;
}
uint64_t child_token(void) {
    return node_run(sim_world(), sim_running()->node);
}
const struct key_texts *child_keys(const struct child *child) {
    (void)child;
    return NULL;
}
const void *child_counters_of(const struct child *child, const char *role, unsigned index) {
    (void)child, (void)role, (void)index;
    return NULL;
}
bool child_board(const struct child *child, struct board_view *out) {
    (void)child, (void)out;
    return false;
}

/* ---- config/config.h, supervisor/node.h ---- */

bool config_insecure(const struct config *config) {
    (void)config;
    return true;
}

/* The simulator has one cluster. */
enum err node_note_superseded(const struct config *config, const char *peer, struct err_detail *detail) {
    CHECK(!"a node has given way to another cluster");
}
void node_superseded(const struct config *config, char *peer, size_t size) {
    peer[0] = 0;
}

enum err node_note_level(const struct config *config, uint32_t level, struct err_detail *detail) {
    struct process *p = sim_running();
    struct node *n = &p->sim->nodes[p->node];
    (void)config, (void)detail;
    if (level > n->recorded_level)
        n->recorded_level = level;
    return ERR_OK;
}

struct trial_note trial_file_read(const struct config *config) {
    struct process *p = sim_running();
    (void)config;
    return p->sim->nodes[p->node].trial;
}

void trial_file_write(const struct config *config, const struct trial_note *note) {
    struct process *p = sim_running();
    (void)config;
    p->sim->nodes[p->node].trial = *note;
}

unsigned node_level(const struct config *config) {
    struct process *p = sim_running();
    (void)config;
    return p->sim->nodes[p->node].recorded_level;
}

/* ---- base/log.h, config/memory.h ---- */

static void trace_line(const char *text) {
    const struct process *p = sim_running();
    sim_trace(sim_world(), "%s: %s", p ? p->name : "clients", text);
    if (strstr(text, "broken invariant: ") == text) { /* the report of an abort would not name the CHECK */
        struct sim *s = sim_world();
        snprintf(s->result.text, sizeof s->result.text, "%.300s", text);
        s->result.failed = true;
        sim_abort(s);
    }
}

void log_put(const struct log_entry *e) {
    trace_line(e->text);
}

void log_event(enum log_level level, enum event_kind event, const char *subject, const char *format, ...) {
    char text[500];
    va_list args;
    (void)level, (void)event, (void)subject;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    trace_line(text);
}

void memory_tick(bool over_limit) {
}

/* Simulated processes have no memory of their own. */
uint64_t resources_of(const void *segment, int pid, enum resource_figure figure) {
    return 0;
}

struct footprint footprint_measure(const struct child *child) {
    return (struct footprint){0};
}

bool footprint_is_over(const struct child *child) {
    return false;
}
