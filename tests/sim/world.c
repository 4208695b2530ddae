// SPDX-License-Identifier: Apache-2.0
/* Simulated time, events and processes. Also executes the write and sync jobs of journals in virtual time. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "copies.h"
#include "damage.h"
#include "moves.h"
#include "scripts.h"
#include "sim.h"
#include "tests/disk/executor.h"

enum {
    RESTART_US_MIN = 20000, /* back-off of the supervisor, and start time */
    RESTART_US_MAX = 400000,
    FREEZE_SLACK_US = 100
};

/* ---- allocation ---- */

void world_make(struct sim *s, int nodes, int shards_per_node, uint64_t partitions) {
    size_t places = 2 * (size_t)nodes; /* for the nodes and their twins */
    s->nodes_count = nodes;
    s->shards_per_node = shards_per_node;
    s->partitions_max = partitions;
    s->nodes = xcalloc(places, sizeof *s->nodes);
    for (int k = 0; k < CUTS; k++) {
        s->cut[k] = xcalloc(places, sizeof *s->cut[k]);
        for (size_t i = 0; i < places; i++)
            s->cut[k][i] = xcalloc(places, sizeof *s->cut[k][i]);
    }
    s->processes = xcalloc(places * ((size_t)shards_per_node + 2), sizeof *s->processes);
    s->gateways_count = nodes;
}

void world_free(struct sim *s) {
    for (int k = 0; k < CUTS; k++) {
        for (int i = 0; i < 2 * s->nodes_count; i++)
            free(s->cut[k][i]);
        free(s->cut[k]);
    }
    free(s->processes);
    free(s->nodes);
}

/* ---- the trace ---- */

void sim_hash(struct sim *s, uint64_t v) {
    s->result.trace = (s->result.trace ^ v) * 0x9E3779B97F4A7C15u;
    s->result.trace ^= s->result.trace >> 29;
}

void sim_count(struct sim *s, enum sim_count counter) {
    s->result.counts[counter]++;
    sim_hash(s, counter);
}

void sim_trace(struct sim *s, const char *format, ...) {
    if (!s->tracing)
        return;
    va_list args;
    printf("[%6lld.%03lld] ", (long long)(s->now / USEC_MS), (long long)(s->now % USEC_MS));
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
}

void sim_violation(struct sim *s, const char *invariant, const char *format, ...) {
    char text[sizeof s->result.text];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    snprintf(s->result.text, sizeof s->result.text, "%s: %.300s (at %lld ms)", invariant, text,
             (long long)(s->now / USEC_MS));
    s->result.failed = true;
    inventory_trace(s);
    sim_trace(s, "VIOLATED %s", s->result.text);
    sim_abort(s);
}

usec_t sim_between(struct rng *r, usec_t low, usec_t high) {
    return high <= low ? low : low + (usec_t)rng_below(r, (uint64_t)(high - low + 1));
}

bool sim_chance(struct rng *r, unsigned of_10000) {
    return of_10000 && rng_below(r, 10000) < of_10000;
}

/* ---- events: a heap by (time, number) ---- */

static bool event_before(const struct event *a, const struct event *b) {
    return a->at != b->at ? a->at < b->at : a->number < b->number;
}

/* Returns the event for the caller to fill in, except its time and number. The pointer is valid until the
 * next push. */
static struct event *push(struct sim *s, struct event e) {
    xgrow(&s->heap, &s->heap_capacity, s->heap_count + 1, sizeof *s->heap);
    size_t i = s->heap_count++;
    for (; i > 0 && event_before(&e, &s->heap[(i - 1) / 2]); i = (i - 1) / 2)
        s->heap[i] = s->heap[(i - 1) / 2];
    s->heap[i] = e;
    return &s->heap[i];
}

struct event *sim_at(struct sim *s, usec_t at, void (*fire)(struct sim *, struct event *)) {
    return push(s, (struct event){.at = at < s->now ? s->now : at, .number = ++s->next_event, .fire = fire});
}

struct event *sim_at_process(struct process *p, usec_t at, void (*fire)(struct sim *, struct event *)) {
    struct event *e = sim_at(p->sim, at, fire);
    e->process = p;
    e->incarnation = p->incarnation;
    return e;
}

static struct event pop(struct sim *s) {
    struct event first = s->heap[0], last = s->heap[--s->heap_count];
    size_t i = 0;
    for (size_t child; (child = 2 * i + 1) < s->heap_count; i = child) {
        if (child + 1 < s->heap_count && event_before(&s->heap[child + 1], &s->heap[child]))
            child++;
        if (!event_before(&s->heap[child], &last))
            break;
        s->heap[i] = s->heap[child];
    }
    s->heap[i] = last;
    return first;
}

bool sim_step(struct sim *s) {
    if (!s->heap_count)
        return false;
    struct event e = pop(s);
    struct process *p = e.process;
    CHECK(e.at >= s->now);
    s->now = e.at;
    if (p && (!p->up || p->incarnation != e.incarnation || p->is_too_old || p->finished)) {
        if (e.drop)
            e.drop(&e);
        return true;
    }
    if (p && p->frozen_until > s->now) { /* deliver it when the process resumes, in the same order */
        e.at = p->frozen_until;
        e.number = ++s->next_event;
        push(s, e);
        return true;
    }
    s->result.events++;
    sim_hash(s, (uint64_t)e.at);
    sim_hash(s, e.number + (p ? (uint64_t)p->id << 40 : 0));
    process_enter(p);
    if (s->on_event)
        s->on_event(s, p, &e);
    else
        e.fire(s, &e);
    return true;
}

/* ---- clocks, turns, timers ---- */

/* Returns the simulated time as the node's oscillator has counted it. */
static usec_t counted_time(const struct sim *s, int node) {
    return s->now + s->now * s->nodes[node].drift_ppm / 1000000;
}

usec_t process_now(const struct process *p) {
    return counted_time(p->sim, p->node) + p->sim->nodes[p->node].boot_offset;
}

usec_t process_wall(const struct process *p) {
    return counted_time(p->sim, p->node) + SIM_WALL_START + p->sim->nodes[p->node].wall_offset;
}

void process_schedule_turn(struct process *p) {
    if (p->up)
        wire_schedule_turn(p->loop);
}

static struct process *running;

struct process *sim_running(void) {
    return running;
}

struct process *process_enter(struct process *p) {
    struct process *before = running;
    running = p;
    mailroom_level = p ? p->level : RELEASE_LEVEL;
    if (p && p->loop)
        wire_update_clock(p->loop);
    return before;
}

/* ---- lookups ---- */

/* Processes are ordered by node. Per node: controller, shards, gateway. */
static struct process *find_process(struct sim *s, enum process_kind kind, int node, int at) {
    struct process *p = &s->processes[node * (s->shards_per_node + 2) + at];
    CHECK(p->kind == kind && p->node == node);
    return p;
}

struct process *sim_controller(struct sim *s, int node) {
    return find_process(s, PROCESS_CONTROLLER, node, 0);
}
struct process *sim_shard(struct sim *s, int node, int index) {
    CHECK(index < s->shards_per_node);
    return find_process(s, PROCESS_SHARD, node, 1 + index);
}
struct process *sim_gateway(struct sim *s, int node) {
    return find_process(s, PROCESS_GATEWAY, node, 1 + s->shards_per_node);
}

struct process *sim_leading_controller(struct sim *s) {
    for (int i = 0; i < s->nodes_count; i++) {
        struct process *p = sim_controller(s, i);
        if (p->up && p->frozen_until <= s->now && controller_leads(p))
            return p;
    }
    return NULL;
}

/* ---- the journal's executor ---- */

static void start_jobs(struct process *p);

static void on_disk_synced(struct sim *s, struct event *e) {
    struct process *p = e->process;
    if (p->storage_failed) {
        process_kill(p, "a sync failed");
        return;
    }
    mem_disk_sync_deferred(p->disk);
    p->syncing = false;
    p->syncs_done = p->syncs_begun;
    if (p->queued)
        start_jobs(p);
    if (!p->synced_posted)
        return;
    p->synced_posted = false;
    if (p->kind == PROCESS_SHARD)
        shard_synced(p, p->synced_ticket);
    else
        controller_synced(p, p->synced_ticket);
    process_schedule_turn(p);
}

/* A full disk ends the process too, but keeps the earlier writes. */
static bool has_io_error(const struct process *p) {
    return p->storage_failed && mem_disk_has_failed(p->disk);
}

/* The data is written now; the sync ends at e->a. Jobs that follow the sync (segment seals, spare and removed
 * files) are also executed now, too early. No reply depends on them. */
static void on_disk_written(struct sim *s, struct event *e) {
    struct process *p = e->process;
    struct journal_job *jobs = p->running;
    p->running = NULL;
    p->syncing = true;
    mem_disk_defer(p->disk, true);
    p->runs_jobs = true;
    journal_run(jobs);
    p->runs_jobs = false;
    mem_disk_defer(p->disk, false);
    p->job_failed = has_io_error(p);
    if (p->storage_failed)
        sim_count(s, FAULT_disk_error);
    bool waits_for_sync = p->written_posted && !p->synced_posted;
    if (p->storage_failed && !waits_for_sync) {
        process_kill(p, "storage failed");
        return;
    }
    sim_at_process(p, (usec_t)e->a, on_disk_synced);
    if (p->written_posted && p->kind == PROCESS_SHARD) {
        shard_written(p, p->written_ticket);
        process_schedule_turn(p);
    }
    p->written_posted = false;
}

static void start_jobs(struct process *p) {
    struct swarm *w = &p->sim->swarm;
    usec_t duration = sim_between(&p->sim->rng, w->sync_min, w->sync_max);
    if (!p->sim->faults_over && w->interval[FAULT_slow_disk] && sim_chance(&p->sim->rng, 20)) {
        duration += sim_between(&p->sim->rng, 20 * USEC_MS, 600 * USEC_MS);
        sim_count(p->sim, FAULT_slow_disk);
    }
    p->running = p->queued;
    p->queued = NULL;
    p->syncs_begun++;
    usec_t writes = (usec_t)rng_below(&p->sim->rng, (uint64_t)duration);
    usec_t begins = p->stalled_until > p->sim->now ? p->stalled_until : p->sim->now;
    sim_at_process(p, begins + writes, on_disk_written)->a = (uint64_t)(begins + duration);
}

static void process_execute(void *executor, struct journal_job *job) {
    struct process *p = executor;
    p->queued = journal_job_link(p->queued, job);
    if (!p->running && !p->syncing)
        start_jobs(p);
}

static void process_completed(void *ctx, uint64_t ticket) {
    struct process *p = ctx;
    p->synced_ticket = ticket;
    p->synced_posted = true;
    mem_disk_defer(p->disk, false); /* defer only this sync: no reply waits for later ones */
}

static void process_written(void *ctx, uint64_t ticket) {
    struct process *p = ctx;
    p->written_ticket = ticket;
    p->written_posted = true;
}

uint64_t process_boot(const struct process *p) {
    return (p->sim->nodes[p->node].boots + 1) << 32 | 1;
}

static void on_exit_for_storage(struct sim *s, struct event *e) {
    struct process *p = e->ptr;
    if (p->incarnation == e->a)
        process_kill(p, "storage failed");
}

/* A real process ends within this call. Here the turn goes on, but the journal writes nothing any more. */
static void process_fatal(void *ctx, const char *text) {
    struct process *p = ctx;
    sim_trace(p->sim, "%s storage: %s", p->name, text);
    p->storage_failed = true;
    /* The process may confirm written entries before it learns that their sync has failed. */
    if (p->runs_jobs)
        return;
    p->finished = true;
    struct event *e = sim_at(p->sim, p->sim->now, on_exit_for_storage);
    e->ptr = p;
    e->a = p->incarnation;
}

static bool process_open_journal(struct process *p, uint8_t batch_type) {
    struct journal_recovered recovered;
    struct err_detail detail = {0};
    p->queued = p->running = NULL;
    p->synced_posted = p->written_posted = p->storage_failed = p->syncing = false;
    if (p->kind == PROCESS_SHARD)
        space_attach(p);
    uint64_t random = rng_next(&p->sim->rng) | 1;
    enum err err = journal_open(&(struct journal_options){.disk = mem_disk_disk(p->disk),
                                                          .folder = "j",
                                                          .segment_bytes = p->sim->segment_bytes,
                                                          .reserve_bytes = space_reserve(p->sim),
                                                          .batch_type = batch_type,
                                                          .saved_type = ENTRY_SAVED,
                                                          .random = random,
                                                          .completed = process_completed,
                                                          .written = process_written,
                                                          .fatal = process_fatal,
                                                          .ctx = p,
                                                          .execute = process_execute,
                                                          .executor = p},
                                &p->journal, &recovered, &detail);
    if (err != ERR_OK) {
        sim_trace(p->sim, "%s journal cannot be opened: %s", p->name, detail.text);
        p->journal = NULL;
        return false;
    }
    if (p->self != recovered.identity) {
        p->self_before = p->self;
        p->replaced_at = p->sim->now;
    }
    p->self = recovered.identity;
    p->starts = recovered.start;
    sim_trace(p->sim, "%s journal: start %llu, %zu partitions, %zu segments, %llu bytes cut%s%s%s", p->name,
              (unsigned long long)recovered.start, recovered.partitions, recovered.segments,
              (unsigned long long)recovered.torn_bytes, recovered.created ? ", new" : "",
              recovered.lost ? ", LOST" : "", recovered.damaged ? ", DAMAGED" : "");
    return true;
}

/* Sometimes, a part of the writes in progress reaches the disk. */
static void stop_jobs(struct process *p, bool power) {
    struct journal_job *jobs = p->running ? p->running : p->queued;
    if (p->running)
        jobs = journal_job_link(p->running, p->queued);
    p->running = p->queued = NULL;
    if (jobs && sim_chance(&p->sim->rng, 6000)) {
        struct journal_job *rest = journal_job_unlink(jobs);
        bool had_cache_mark = *mem_disk_cache_mark(p->disk);
        mem_disk_fail_after(p->disk, (int)sim_between(&p->sim->rng, 1, 4));
        journal_run(jobs);
        *mem_disk_cache_mark(p->disk) = had_cache_mark; /* that failure only stands for the process's end */
        mem_disk_fail_after(p->disk, 0);
        if (power)
            sim_count(p->sim, FAULT_torn_write);
        jobs = rest;
    }
    while (jobs) {
        struct journal_job *rest = journal_job_unlink(jobs);
        journal_job_forget(jobs);
        jobs = rest;
    }
}

/* ---- start, crash, restart ---- */

static void on_restart(struct sim *s, struct event *e) {
    struct process *p = e->ptr;
    if (e->a != p->restart)
        return; /* a newer restart is scheduled */
    p->restarting = false;
    if (s->nodes[p->node].on && !p->up)
        process_start(p);
}

static void restart_in(struct process *p, usec_t wait) {
    p->restarting = true;
    struct event *e = sim_at(p->sim, p->sim->now + wait, on_restart);
    e->ptr = p;
    e->a = ++p->restart;
}

static void restart_later(struct process *p) {
    if (!p->restarting)
        restart_in(p, sim_between(&p->sim->rng, RESTART_US_MIN, RESTART_US_MAX));
}

void process_start(struct process *p) {
    struct node *n = &p->sim->nodes[p->node];
    if (p->kind == PROCESS_GATEWAY && p->node % p->sim->nodes_count >= p->sim->gateways_count)
        return;
    p->incarnation++;
    p->up = true;
    p->level = n->level;
    p->is_too_old = false;
    if (n->stopping_process == p->id + 1)
        n->stopping_process = 0;
    p->frozen_until = 0;
    if (p->disk) /* a new process has no disk error */
        mem_disk_fail_after(p->disk, 0);
    if (p->kind != PROCESS_GATEWAY &&
        !process_open_journal(p, p->kind == PROCESS_SHARD ? ENTRY_BATCH : UINT8_MAX)) {
        p->up = false;
        restart_later(p);
        return;
    }
    sim_trace(p->sim, "%s started", p->name);
    role_start(p);
    if (is_twin(p))
        return;
    inventory_started(p);
    p->has_hidden_damage = false;
    damage_after_start(p);
}

static void process_end(struct process *p, bool power) {
    bool loses_writes = p->job_failed; /* after a failed sync, the page cache cannot be trusted */
    p->job_failed = false;
    if (loses_writes)
        power_lost(p->sim, p);
    if (!is_twin(p))
        inventory_update_shard(p);
    if (p->journal)
        stop_jobs(p, power);
    role_end(p, power);
    if (p->journal)
        journal_abandon(p->journal);
    if (loses_writes)
        mem_disk_lose_writes(p->disk, &p->sim->rng);
    p->journal = NULL;
    p->up = false;
    p->down_at = p->sim->now;
    p->incarnation++;
}

static void kill_for(struct process *p, const char *reason, usec_t duration) {
    if (!p->up)
        return;
    sim_trace(p->sim, "%s dies: %s", p->name, reason);
    process_end(p, false);
    if (duration)
        restart_in(p, duration);
    else
        restart_later(p);
}

void process_kill(struct process *p, const char *reason) {
    kill_for(p, reason, 0);
}

/* Writes and syncs all that the journal has submitted, as its thread does before it ends. */
static void finish_jobs(struct process *p) {
    struct journal_job *jobs = p->running ? journal_job_link(p->running, p->queued) : p->queued;
    p->running = p->queued = NULL;
    mem_disk_sync_deferred(p->disk);
    p->runs_jobs = true;
    if (jobs)
        journal_run(jobs);
    p->runs_jobs = false;
    p->job_failed = has_io_error(p);
}

void process_exit(struct process *p, const char *reason, usec_t duration) {
    bool disk_works = !p->storage_failed && p->stalled_until <= p->sim->now;
    if (p->up && p->finished && p->kind == PROCESS_SHARD && disk_works) {
        sim_count(p->sim, RARE_clean_stop);
        shard_record_stop(p);
        finish_jobs(p);
    }
    kill_for(p, reason, duration);
}

void process_kill_for(struct process *p, const char *reason, usec_t duration) {
    sim_count(p->sim, FAULT_kill_shard);
    kill_for(p, reason, duration);
}

void process_revive(struct process *p) {
    if (!p->up && p->restarting)
        restart_in(p, sim_between(&p->sim->rng, 0, RESTART_US_MIN));
}

void process_freeze(struct process *p, usec_t duration) {
    if (!p->up || p->frozen_until > p->sim->now)
        return;
    sim_trace(p->sim, "%s is suspended for %lld ms", p->name, (long long)(duration / USEC_MS));
    p->frozen_until = p->sim->now + duration + FREEZE_SLACK_US;
}

static void on_power_on(struct sim *s, struct event *e) {
    int node = (int)e->a;
    if (s->nodes[node].on || s->nodes[node].lost)
        return;
    s->nodes[node].on = true;
    s->nodes[node].boot_offset = (usec_t)rng_below(&s->rng, 30 * USEC_S) - counted_time(s, node);
    sim_trace(s, "%s power on", s->nodes[node].name);
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node && !s->processes[i].up)
            restart_later(&s->processes[i]);
}

void node_power_off(struct sim *s, int node, usec_t duration) {
    if (!s->nodes[node].on)
        return;
    sim_trace(s, "%s power off for %lld ms", s->nodes[node].name, (long long)(duration / USEC_MS));
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node)
            power_lost(s, &s->processes[i]);
    s->nodes[node].on = false;
    s->nodes[node].boots++;
    s->nodes[node].ended_runs++;
    network_unplug(s, node);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[i];
        if (p->node != node)
            continue;
        if (p->up)
            process_end(p, true);
        if (p->disk)
            mem_disk_crash(p->disk, &s->rng);
    }
    struct event *e = sim_at(s, s->now + duration, on_power_on);
    e->a = (uint64_t)node;
}

uint64_t node_run(const struct sim *s, int node) {
    return (uint64_t)(node + 1) << 32 | s->nodes[node].ended_runs;
}

void node_lose(struct sim *s, int node) {
    s->nodes[node].lost = true;
    node_power_off(s, node, 0);
}

void node_return(struct sim *s, int node) {
    if (s->nodes[node].gone)
        return;
    if (s->nodes[node].lost)
        sim_at(s, s->now, on_power_on)->a = (uint64_t)node;
    s->nodes[node].lost = false;
}

/* The supervisor crashes, and the node's processes with it. */
void node_kill(struct sim *s, int node) {
    s->nodes[node].ended_runs++;
    sim_trace(s, "%s dies", s->nodes[node].name);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[i];
        if (p->node != node || !p->up)
            continue;
        process_end(p, false);
        restart_later(p);
    }
}

void node_drop_volume(struct sim *s, int node) {
    sim_trace(s, "%s loses its volume", s->nodes[node].name);
    for (int i = 0; i < s->shards_per_node; i++)
        power_lost(s, sim_shard(s, node, i));
    node_kill(s, node);
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node && s->processes[i].disk)
            mem_disk_crash(s->processes[i].disk, &s->rng);
}

void process_free(struct process *p) {
    inventory_forget(p); /* the other disks may be freed already, so nothing can be compared */
    p->job_failed = false;
    if (p->up)
        process_end(p, false);
    if (p->disk)
        mem_disk_free(p->disk);
    copy_check_free(p);
    inventory_forget(p);
}
