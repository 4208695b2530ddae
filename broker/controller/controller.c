// SPDX-License-Identifier: Apache-2.0
/*
 * The controller's process: its event loop, and the calls that core/ needs from its host. In a turn, each
 * frame goes to controller_receive() (links.c), and the journal's completions arrive as events (disk.c). Then
 * controller_turn() completes the turn for all of them.
 */
#include "controller/controller.h"

#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/counters.h"
#include "base/level.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/storage_wait.h"
#include "base/utf8.h"
#include "config/memory.h"
#include "base/xalloc.h"
#include "controller/process.h"
#include "journal/scrub.h"
#include "journal/store.h"
#include "supervisor/footprint.h"
#include "supervisor/node.h"
#include "supervisor/process_block.h"
#include "supervisor/trial_file.h"
#include "wire/turn_meter.h"

enum { LEAVE_US_MAX = 200000 }; /* a stop waits so long for controller_has_taken_leave */

#define PROCESS_OF(timer, field)                                                                             \
    ((struct controller_process *)((char *)(timer)-offsetof(struct controller_process, field)))

/* ---- the controller's host ---- */

static usec_t now(void *host) {
    return loop_now(((struct controller_process *)host)->loop);
}

static usec_t wall(void *host) {
    return loop_wall(((struct controller_process *)host)->loop);
}

static void say(void *host, const struct log_entry *e) {
    log_put(e);
}

/* At once: any further action of this node could be wrong. */
static void give_up(void *host, const char *why) {
    child_give_up(((struct controller_process *)host)->child, why);
}

static void level(void *host, uint32_t level) {
    struct controller_process *p = host;
    struct err_detail detail;
    if (level > LEVEL_FIRST && node_note_level(p->config, level, &detail) != ERR_OK)
        log_error("%s", detail.text); /* an earlier release then detects this in the metadata */
}

static void superseded(void *host, const char *peer) {
    struct err_detail detail;
    if (node_note_superseded(((struct controller_process *)host)->config, peer, &detail) != ERR_OK)
        log_error("%s", detail.text); /* the next process learns it again from the first cluster */
}

/* The other processes see the excess in the counters, and return their freed memory. An excess that outlasts
 * this is reported. */
static void check_memory(const struct controller_process *p) {
    struct footprint node = footprint_measure(p->child);
    bool was_over = counters_get(COUNTER_memory_excess_bytes);
    counters_set(COUNTER_memory_excess_bytes, node.excess > 0 ? (uint64_t)node.excess : 0);
    if (!was_over || node.excess <= 0)
        return;
    counters_add(COUNTER_memory_backstops, 1);
    log_event(LOG_WARN, EVENT_MEMORY_EXCEEDED, p->config->node,
              "the node takes %.0f MiB, but limits.memory is %.0f MiB; its largest process is %s with %.0f MiB, "
              "of which %.0f MiB are counted",
              (double)node.bytes / MIB, (double)p->config->memory_bytes_max / MIB, node.largest,
              (double)node.largest_bytes / MIB, (double)node.largest_counted / MIB);
}

static void measure(struct controller_process *p, const struct board_view *board) {
    struct statvfs disk;
    p->memory_due = loop_grid(loop_now(p->loop), PROCESS_MEMORY_US);
    p->memory_bytes = p->descriptors = 0;
    for (uint32_t i = 0; i < board->processes_count; i++) {
        const struct board_process *b = &board->processes[i];
        const void *segment = child_counters_of(p->child, b->role, b->index);
        uint64_t descriptors = resources_of(segment, b->pid, RESOURCE_DESCRIPTORS);
        if (!descriptors)
            descriptors = resources_of(segment, b->pid, RESOURCE_DESCRIPTOR_SLOTS);
        p->descriptors = descriptors > p->descriptors ? descriptors : p->descriptors;
        p->memory_bytes += resources_of(segment, b->pid, RESOURCE_OWN_BYTES);
    }
    check_memory(p);
    WAITS_FOR_STORAGE;
    if (!p->disk_reserve_bytes && statvfs(p->config->data, &disk) == 0)
        p->disk_reserve_bytes = store_reserve_of((uint64_t)disk.f_blocks * disk.f_frsize);
}

/* 0: not known. */
static uint32_t processors(void) {
    cpu_set_t set;
    return sched_getaffinity(0, sizeof set, &set) == 0 ? (uint32_t)CPU_COUNT(&set) : 0;
}

/* segment: of an amqp process. */
static void add_shortages(struct controller *c, const void *segment, Mr__Heartbeat *m) {
    enum { SHORTAGES_MAX = 2 * CHILD_SHORTAGES_MAX };
    const struct child_shortage *shown = process_block_of((void *)(uintptr_t)segment)->shortages;
    for (int i = 0; i < CHILD_SHORTAGES_MAX && shown[i].holdings[0] && m->n_shortages < SHORTAGES_MAX; i++) {
        struct child_shortage *copy = controller_part(c, sizeof *copy);
        *copy = shown[i];
        copy->prefix[CHILD_PREFIX_BYTES - 1] = copy->holdings[CHILD_HOLDINGS_BYTES - 1] = 0;
        if (!m->shortages)
            m->shortages = controller_part(c, SHORTAGES_MAX * sizeof *m->shortages);
        m->shortages[m->n_shortages++] =
            PART(c, client_shortage, .prefix = copy->prefix, .holdings = copy->holdings);
    }
}

static void add_usage(struct controller_process *p, const struct board_view *board, Mr__Heartbeat *m) {
    usec_t now = loop_wall(p->loop), oldest = now;
    if (loop_now(p->loop) >= p->memory_due)
        measure(p, board);
    for (const struct board_process *b = board->processes; b < board->processes + board->processes_count; b++) {
        const void *shard = strcmp(b->role, "shard") == 0 ? child_counters_of(p->child, b->role, b->index) : NULL;
        oldest = b->pid && b->started < oldest ? b->started : oldest;
        m->disk_full |= shard && counters_read(shard, COUNTER_disk_full);
        m->memory_full |= shard && counters_read(shard, COUNTER_memory_full);
    }
    m->uptime_ms = (uint64_t)((now - oldest) / USEC_MS);
    m->memory_bytes = p->memory_bytes;
    m->memory_limit_bytes = p->config->memory_bytes_max;
    m->pid = child_supervisor(p->child);
    m->processors = processors();
    m->descriptors = p->descriptors;
    m->descriptors_limit = p->config->descriptors_max;
    m->disk_reserve_bytes = p->disk_reserve_bytes;
}

static void processes(void *host, Mr__Heartbeat *m) {
    struct controller_process *p = host;
    static struct board_view board;
    m->insecure = config_insecure(p->config);
    m->plain_ports = config_has_plain_ports(p->config) && p->config->tls_folder[0];
    m->certificate_file = (char *)p->security.end.file;
    if (p->security.end.until < p->security.ends.own.until && security_ends_soon(p->security.ends.own)) {
        m->own_certificate_file = (char *)p->security.ends.own.file;
        m->own_certificate_until = p->security.ends.own.until;
    }
    m->start_obstacle = p->start_obstacle;
    if (!child_board(p->child, &board))
        return;
    add_usage(p, &board, m);
    m->gateways = p->config->gateways;
    m->processes = controller_part(&p->controller, board.processes_count * sizeof *m->processes);
    for (uint32_t i = 0; i < board.processes_count; i++) {
        const struct board_process *b = &board.processes[i];
        const void *amqp = child_is_amqp(b->role) ? child_counters_of(p->child, b->role, b->index) : NULL;
        if (amqp)
            add_shortages(&p->controller, amqp, m);
        m->processes[m->n_processes++] =
            PART(&p->controller, process_state, .role = (char *)b->role, .index = b->index, .pid = b->pid,
                 .state = (char *)b->state, .restarts = b->restarts, .instance = b->instance,
                 .version = (char *)b->version,
                 .connections = amqp ? counters_read(amqp, COUNTER_amqp_connections) : 0);
    }
}

static void on_metadata_changed(void *host, const struct metadata_changes *changes) {
    connection_counts_changed(host, changes);
    traffic_forget_deleted(host, changes);
}

static const struct controller_calls calls = {.now = now,
                                              .wall = wall,
                                              .say = say,
                                              .give_up = give_up,
                                              .level = level,
                                              .superseded = superseded,
                                              .dial = links_dial,
                                              .dial_shard = links_dial_shard,
                                              .dial_once = links_dial_once,
                                              .processes = processes,
                                              .changed = on_metadata_changed,
    .serve = node_requests_serve};

/* ---- this node's trial of an upgrade ---- */

static void note_trial(struct controller_process *p) {
    enum { NOTES_PER_TRIAL = 2000 };
    const struct controller *c = &p->controller;
    struct trial_note note = {c->level, c->logs.starts, now(p) - p->trial_began, c->trial_ends - p->trial_began};
    unsigned agreed = node_level(p->config);
    p->trial_note_due = agreed < c->level ? now(p) + USEC_S + note.length / NOTES_PER_TRIAL : USEC_NEVER;
    if (agreed && agreed < c->level)
        trial_file_write(p->config, &note);
}

/* To go back, an operator must remove upgrade_trial from the configuration. That must not end a long trial. */
static void resume_trial(struct controller_process *p) {
    struct controller *c = &p->controller;
    struct trial_note note = trial_file_read(p->config);
    if (note.level != c->level || note.start + 1 != c->logs.starts)
        note = (struct trial_note){0};
    usec_t length = p->config->upgrade_trial;
    if (length < 0)
        length = note.length > CONFIG_TRIAL_US ? note.length : CONFIG_TRIAL_US;
    p->trial_began = now(p) - note.ran;
    c->trial_ends = p->trial_began + (length < CONFIG_TRIAL_US_MAX ? length : CONFIG_TRIAL_US_MAX);
    note_trial(p);
}

/* ---- the turn ---- */

static usec_t next_heartbeat(const struct controller_process *p) {
    usec_t interval = controller_beat_interval(&p->controller);
    if (p->node_requests && interval > p->config->heartbeat)
        interval = p->config->heartbeat;
    return loop_grid(loop_now(p->loop), interval);
}

/* A tick that is due just before or after the next heartbeat shares its wake-up. */
static usec_t next_tick(const struct controller_process *p) {
    usec_t at = controller_deadline(&p->controller), beat = p->heartbeat_timer.at;
    return beat > loop_now(p->loop) && at > beat - USEC_MS ? beat : at;
}

static void on_turn(void *ctx, struct loop *loop) {
    struct controller_process *p = ctx;
    (void)loop;
    child_beat(p->child);
    controller_turn(&p->controller);
    connection_counts_turn(p);
    child_readiness(p->child, p->controller.readiness.state, p->controller.readiness.reason);
    if (controller_settled(&p->controller))
        child_settled(p->child);
    if (loop_timer_started(&p->stop_timer) && controller_has_taken_leave(&p->controller))
        loop_timer_start(p->loop, &p->stop_timer, p->stops_at);
    /* This turn may have ended a rest, or need an earlier tick. */
    usec_t beat = next_heartbeat(p);
    if (loop_timer_started(&p->heartbeat_timer) && beat < p->heartbeat_timer.at)
        loop_timer_start(p->loop, &p->heartbeat_timer, beat);
    usec_t at = next_tick(p);
    bool may_postpone = controller_rests(&p->controller) && at == beat; /* the shards have answered */
    if (loop_timer_started(&p->tick_timer) && (at < p->tick_timer.at || may_postpone))
        loop_timer_start(p->loop, &p->tick_timer, at);
}

/* ---- clocks ---- */

static void on_beat(struct loop_timer *timer) {
    struct controller_process *p = PROCESS_OF(timer, beat_timer);
    memory_tick(footprint_is_over(p->child));
    loop_count(p->loop);
    counters_set(COUNTER_memory_counted_bytes, metadata_exchanges(p->controller.metadata)->memory);
    counters_set(COUNTER_links, loop_stats(p->loop)->links);
    loop_timer_start_lazy(p->loop, timer, child_beat_interval(p->child));
}

static void on_tick(struct loop_timer *timer) {
    struct controller_process *p = PROCESS_OF(timer, tick_timer);
    journal_scrub(p->controller.logs.journal, (struct scrub_pace){p->config->scrub_rate, p->config->scrub_rest}, now(p),
                  wall(p));
    controller_on_timer(&p->controller);
    loop_timer_start(p->loop, timer, next_tick(p));
}

static void on_heartbeat_timer(struct loop_timer *timer) {
    struct controller_process *p = PROCESS_OF(timer, heartbeat_timer);
    controller_beat(&p->controller);
    security_remind(&p->security);
    node_requests_tick(p);
    if (now(p) >= p->trial_note_due)
        note_trial(p);
    counters_set(COUNTER_leads_cluster, p->controller.leads);
    counters_set(COUNTER_others_may_serve, readiness_others_may_serve(&p->controller));
    counters_set(COUNTER_reaches_cluster, controller_confirmed(&p->controller));
    loop_timer_start(p->loop, timer, next_heartbeat(p));
}

/* ---- the supervisor ---- */

static void on_stopped(struct loop_timer *timer) {
    loop_stop(PROCESS_OF(timer, stop_timer)->loop);
}

/* Transfer leadership first: this is faster than an election, which starts only after a timeout. */
static void begin_stop(struct controller_process *p) {
    if (p->controller.stopping)
        return;
    p->stops_at = loop_now(p->loop) + controller_stop(&p->controller);
    p->stop_timer.fire = on_stopped;
    loop_timer_start(p->loop, &p->stop_timer, MAX(p->stops_at, loop_now(p->loop) + LEAVE_US_MAX));
}

static void renew_keys(struct controller_process *p) {
    char date[CERTIFICATE_DATE_BYTES];
    security_renew(&p->security, p->config, "cluster", child_keys(p->child));
    log_info("the certificates in use are valid until %s (%s)", certificate_date(p->security.end.until, date),
             p->security.end.file);
}

static void follow_terms(struct controller_process *p, const struct child_terms *terms) {
    forming_old_level(&p->controller, terms->old_level);
    utf8_copy(p->start_obstacle, sizeof p->start_obstacle, terms->start_obstacle);
}

static void on_child(struct loop_watch *watch, short ready) {
    struct controller_process *p = PROCESS_OF(watch, child_watch);
    struct child_event e;
    char url[CONFIG_PATH_BYTES_MAX];
    (void)ready;
    while (child_next(p->child, &e)) {
        bool shard = strcmp(e.peer.role, "shard") == 0;
        snprintf(url, sizeof url, "ipc://%s", e.peer.path);
        if (e.kind == CHILD_EVENT_STOP)
            begin_stop(p);
        else if (e.kind == CHILD_EVENT_KEYS)
            renew_keys(p);
        else if (e.kind == CHILD_EVENT_ORDERED)
            node_requests_ordered(p, &e.ordered);
        else if (e.kind == CHILD_EVENT_TERMS)
            follow_terms(p, &e.terms);
        else if (shard && e.kind == CHILD_EVENT_PEER_UP)
            shards_own_up(&p->controller, e.peer.index, url);
        else if (shard && e.kind == CHILD_EVENT_PEER_DOWN)
            shards_own_gone(&p->controller, e.peer.index);
    }
    p->controller.keys = child_keys(p->child);
}

/* ---- start and stop ---- */

struct controller_process *controller_process_open(struct child *child, int *exit_code) {
    struct err_detail detail = {0};
    struct controller_process *p = xcalloc(1, sizeof *p);
    struct controller *c = &p->controller;
    *p = (struct controller_process){.child = child, .config = child_config(child)};
    p->loop = loop_new(&(struct loop_options){.turn = on_turn, .ctx = p});
    c->calls = &calls;
    c->host = p;
    c->config = p->config;
    c->keys = child_keys(child);
    c->instance = (uint64_t)loop_wall(p->loop);
    c->run = child_token();
    c->level = mailroom_level;
    c->folder_level = node_level(p->config);
    node_superseded(p->config, c->superseded, sizeof c->superseded);
    c->checkpoint_entries = PROCESS_CHECKPOINT_ENTRIES;
    if (security_load(&p->security, p->config, "cluster", c->keys, &detail) != ERR_OK ||
        !controller_disk_open(p, &detail) || !links_listen(p, &detail)) {
        log_error("controller cannot start: %s", detail.text);
        *exit_code = detail.code == ERR_VERSION || detail.code == ERR_INVALID ? CHILD_EXIT_OPERATOR : 1;
        return NULL;
    }
    resume_trial(p);
    p->child_watch = (struct loop_watch){.fd = child_fd(child), .events = POLLIN, .fire = on_child};
    p->beat_timer.fire = on_beat;
    p->tick_timer.fire = on_tick;
    p->heartbeat_timer.fire = on_heartbeat_timer;
    loop_watch_start(p->loop, &p->child_watch);
    loop_timer_start(p->loop, &p->beat_timer, loop_now(p->loop));
    loop_timer_start(p->loop, &p->tick_timer, loop_now(p->loop));
    loop_timer_start(p->loop, &p->heartbeat_timer, loop_now(p->loop));
    return p;
}

void controller_process_close(struct controller_process *p) {
    loop_watch_stop(p->loop, &p->child_watch);
    struct loop_timer *timers[] = {&p->beat_timer, &p->tick_timer, &p->heartbeat_timer, &p->stop_timer};
    for (size_t i = 0; i < sizeof timers / sizeof timers[0]; i++)
        loop_timer_stop(p->loop, timers[i]);
    note_trial(p);
    controller_hang_up(&p->controller);
    node_requests_close(p);
    traffic_close(p);
    connection_counts_close(p);
    links_hang_up(p);
    loop_drain(p->loop, PROCESS_STOP_US);
    security_close(&p->security);
    controller_disk_close(p);
    controller_free(&p->controller);
    free(p);
}

int controller_main(struct child *child) {
    int exit_code = 0;
    loop_block_signals();
    struct controller_process *p = controller_process_open(child, &exit_code);
    if (!p)
        return exit_code;
    on_child(&p->child_watch, POLLIN); /* the events that child_await_space has kept */
    child_ready(child);
    turn_meter_start(p->loop);
    loop_run(p->loop);
    controller_process_close(p);
    return 0;
}
