// SPDX-License-Identifier: Apache-2.0
/*
 * One turn: wait; read messages and beats of the children; handle signals and deaths; call tree_tick;
 * carry out the tree's effects; inform every child about changes of its peers.
 *
 * The changes to report to a child are the difference between two states (`known_instances` and `announced`).
 * So they need no queue, and none gets lost.
 */
#include "supervisor/supervisor_private.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "supervisor/notify.h"
#include "supervisor/roles.h"
#include "supervisor/spawn.h"

enum { SUPERVISOR_TICKS_PER_WATCHDOG = 4, SUPERVISOR_EXIT_FAILED = 1 };
#define SUPERVISOR_TICK_MOST (100 * USEC_MS)

usec_t supervisor_now(void) {
    return clock_usec(CLOCK_BOOTTIME);
}

static const struct child_spec *spec_of(const struct supervisor *s, unsigned i) {
    return &s->o->children[i];
}

/* ---- messages to children ---- */

/* False: the channel is full, try again on POLLOUT. */
static bool send_to(struct process *p, struct control_message *m, enum control_kind kind, uint32_t size,
                    int fd) {
    if (p->control < 0)
        return false;
    enum control_result r = control_send(p->control, m, kind, size, fd);
    p->blocked = r == CONTROL_AGAIN;
    return r == CONTROL_DONE;
}

static void send_stop(struct process *p) {
    struct control_message m = {0};
    p->stop_pending = !send_to(p, &m, CONTROL_STOP, 0, -1);
}

static bool send_peer(struct supervisor *s, struct process *to, unsigned peer, enum control_kind kind,
                      uint32_t instance) {
    struct control_message m = {0};
    const struct process *p = &s->processes[peer];
    snprintf(m.peer.role, sizeof m.peer.role, "%s", spec_of(s, peer)->role);
    m.peer.index = spec_of(s, peer)->index;
    m.peer.instance = instance;
    m.peer.pid = kind == CONTROL_PEER_UP ? p->pid : 0;
    roles_path(s->o->config->run, m.peer.role, m.peer.index, instance, m.peer.path);
    int attached = kind == CONTROL_PEER_UP ? spawn_read_only(p->segment_fd) : -1;
    bool sent = send_to(to, &m, kind, sizeof m.peer, attached);
    if (attached >= 0)
        close(attached);
    return sent;
}

static void send_terms(struct supervisor *s, unsigned i) {
    struct process *p = &s->processes[i];
    struct control_message m = {.terms = old_terms(s, i)};
    if (memcmp(&m.terms, &p->terms, sizeof m.terms) != 0 && send_to(p, &m, CONTROL_TERMS, sizeof m.terms, -1))
        p->terms = m.terms;
}

static void sync_peers(struct supervisor *s) {
    for (unsigned i = 0; i < s->o->children_count; i++) {
        struct process *p = &s->processes[i];
        if (p->control < 0 || p->blocked)
            continue;
        if (p->stop_pending)
            send_stop(p);
        send_terms(s, i); /* before the peers: a controller must know of old processes first */
        if (p->answer_pending) {
            struct control_message m = {.ordered = p->answer};
            p->answer_pending = !send_to(p, &m, CONTROL_ORDERED, sizeof m.ordered, -1);
        }
        if (p->keys_pending) {
            struct control_message m = {0};
            p->keys_pending = !send_to(p, &m, CONTROL_KEYS, 0, keys_of(s->o->keys, spec_of(s, i)->role));
        }
        for (unsigned j = 0; j < s->o->children_count && !p->blocked; j++) {
            uint32_t is = s->processes[j].announced, *known = &p->known_instances[j];
            if (j == i || *known == is)
                continue;
            if (*known && !send_peer(s, p, j, CONTROL_PEER_DOWN, *known))
                break;
            *known = 0;
            if (is && !send_peer(s, p, j, CONTROL_PEER_UP, is))
                break;
            *known = is;
        }
    }
}

static bool room_for_outgoing(const struct supervisor *s) {
    for (unsigned i = 0; i < OUTGOING_MAX; i++)
        if (!s->outgoing_processes[i].process.pid)
            return true;
    return false;
}

/* exited: start the successor even if the old process had not released its ports. */
static void read_messages(struct supervisor *s, unsigned i, bool exited) {
    struct process *p = &s->processes[i];
    struct control_message m;
    int attached = -1;
    while (p->control >= 0) {
        enum control_result r = control_receive(p->control, &m, &attached);
        if (r == CONTROL_AGAIN)
            return;
        if (r == CONTROL_GONE) {
            close(p->control);
            p->control = -1;
            return;
        }
        if (m.kind == CONTROL_LISTENER && strcmp(spec_of(s, i)->role, "amqp") == 0)
            old_keep_listener(s, m.address.text, attached);
        if (attached >= 0)
            close(attached);
        if (m.kind == CONTROL_READY)
            tree_ready(&s->tree, i, supervisor_now());
        if (m.kind == CONTROL_FORGIVE)
            tree_forgive(&s->tree, i, m.partition);
        if (m.kind == CONTROL_RELEASED && !exited && room_for_outgoing(s))
            tree_released(&s->tree, i, supervisor_now());
        if (m.kind == CONTROL_ORDER && strcmp(spec_of(s, i)->role, "controller") == 0) {
            p->answer = upgrade_order(s, &m.order);
            p->answer_pending = true;
        }
        if (m.kind == CONTROL_TRAFFIC)
            shared_core_traffic(s);
        if (m.kind == CONTROL_EVENT)
            report_event(s, &m.event, m.size);
    }
}

/* ---- starting ---- */

static void send_hello(struct supervisor *s, unsigned i, uint32_t instance) {
    struct control_message m = {0};
    struct control_hello *h = &m.hello;
    h->supervisor = getpid();
    h->instance = instance;
    h->shards = s->o->config->shards;
    h->gateways = s->o->gateways;
    h->index = spec_of(s, i)->index;
    snprintf(h->role, sizeof h->role, "%s", spec_of(s, i)->role);
    snprintf(h->file, sizeof h->file, "%s", s->o->file);
    roles_path(s->o->config->run, h->role, h->index, instance, h->path);
    for (unsigned n = 0; n < TREE_CRASHES_MAX; n++) {
        const struct crash_note *note = &s->tree.children[i].crashes[n];
        h->crashes[n] = (struct control_crash){.partition = note->partition, .count = note->count};
    }
    h->crashed_on = s->tree.children[i].crashed_on;
    process_block_of(s->processes[i].segment)->gateways = s->o->gateways;
    if (child_is_amqp(h->role))
        process_block_of(s->processes[i].segment)->seat = old_free_seat(s);
    h->lacks_amqp = !config_amqp_port(s->o->config, AMQP_PORT_MAIN);
    send_to(&s->processes[i], &m, CONTROL_HELLO, sizeof m.hello, -1);
    for (unsigned port = 0; port < AMQP_PORTS && strcmp(h->role, "amqp") == 0; port++)
        send_to(&s->processes[i], &m, CONTROL_LISTENER, 0, s->listeners[port]);
}

static void start(struct supervisor *s, unsigned i, uint32_t instance) {
    struct process *p = &s->processes[i];
    int ends[2], child_end = -1;
    *p = (struct process){.control = -1,
                          .segment_fd = spawn_memory("mailroom-counters", COUNTERS_SEGMENT_BYTES)};
    if (p->segment_fd >= 0 && control_pair(ends)) {
        p->control = ends[0];
        child_end = ends[1];
        void *m = mmap(NULL, COUNTERS_SEGMENT_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, p->segment_fd, 0);
        p->segment = m == MAP_FAILED ? NULL : m;
    }
    if (p->segment) {
        send_hello(s, i, instance);
        p->pid = spawn_child(&(struct spawn){.binary = s->binary,
                                             .role = spec_of(s, i)->role,
                                             .index = spec_of(s, i)->index,
                                             .control = child_end,
                                             .config = s->config_fd,
                                             .counters = p->segment_fd,
                                             .board = s->board_fd,
                                             .lock = s->o->lock,
                                             .keys = keys_of(s->o->keys, spec_of(s, i)->role)});
    }
    if (!p->segment || p->pid < 0) {
        log_error("%s/%u: cannot start the process (%s)", spec_of(s, i)->role, spec_of(s, i)->index,
                  strerror(errno));
        p->pid = 0;
        tree_exited(&s->tree, i, &(struct child_exit){.code = SUPERVISOR_EXIT_FAILED, .not_started = true},
                    supervisor_now());
    }
    if (child_end >= 0)
        close(child_end);
}

/* ---- dying ---- */

static void bury(struct supervisor *s, const struct child_spec *spec, struct process *p,
                 const struct obituary *o) {
    char path[CHILD_PATH_BYTES];
    bool is_old = strcmp(spec->role, CHILD_ROLE_OLD) == 0;
    struct death d = {.index = spec->index,
                      .instance = o->instance,
                      .pid = p->pid,
                      .signal = o->exit.signalled ? o->exit.code : 0,
                      .exit_code = o->exit.signalled ? 0 : o->exit.code,
                      .in_period = o->in_period,
                      .at = wall_us(),
                      .uptime = o->uptime,
                      .partition = o->exit.partition,
                      .crashes = o->crashes};
    snprintf(d.role, sizeof d.role, "%s", spec->role);
    snprintf(d.cause, sizeof d.cause, "%s", death_cause_text(o->cause));
    if (p->segment) {
        const struct process_block *b = process_block_of(p->segment);
        const struct handover_operation *op = &s->upgrade.op;
        bool previous_binary = op->old_binary >= 0 && o->instance <= op->to;
        memcpy(d.last_words, b->last_words, sizeof d.last_words - 1);
        memcpy(d.version, b->version, sizeof d.version - 1);
        int binary = previous_binary ? op->old_binary : s->binary;
        stack_text(&b->stack, is_old ? -1 : binary, d.stack, sizeof d.stack); /* its binary is gone */
    }
    bool expected = (o->cause == DEATH_REQUESTED || is_old) && !o->exit.signalled && o->exit.code == 0;
    if (!expected) {
        deaths_add(&s->deaths, &d);
        memcpy(s->upgrade.last_words, d.last_words, sizeof d.last_words);
    }
    report_death(s, &d, expected);
    roles_path(s->o->config->run, spec->role, spec->index, o->instance, path);
    unlink(path);
    if (p->control >= 0)
        close(p->control);
    if (p->segment)
        munmap(p->segment, COUNTERS_SEGMENT_BYTES);
    if (p->segment_fd >= 0)
        close(p->segment_fd);
    *p = (struct process){.control = -1, .segment_fd = -1};
}

static bool has_ended(struct supervisor *s, const struct process *p, struct child_exit *out) {
    siginfo_t info = {0};
    if (!p->pid)
        return false;
    if (waitid(P_PID, (id_t)p->pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0)
        CHECK(errno == EINTR);
    if (info.si_pid == 0)
        return false;
    report_ended(s, p->pid); /* while no other process can have the pid */
    waitpid(p->pid, NULL, WNOHANG);
    *out = (struct child_exit){.signalled = info.si_code != CLD_EXITED, .code = info.si_status};
    out->partition = __atomic_load_n(&process_block_of(p->segment)->working_on, __ATOMIC_RELAXED);
    return true;
}

static void reap(struct supervisor *s, unsigned i) {
    struct child_exit exit;
    if (!has_ended(s, &s->processes[i], &exit))
        return;
    read_messages(s, i, true); /* that it sent before it died */
    tree_exited(&s->tree, i, &exit, supervisor_now());
    if (exit.signalled || exit.code != CHILD_EXIT_PORT)
        return;
    /* Another program uses the port, and the process has already waited for it. */
    if (s->upgrade.running) {
        s->upgrade.port_taken = true;
        return;
    }
    log_event(LOG_ERROR, EVENT_NODE_STOPPED, s->o->config->node, "node stops: %s",
              process_block_of(s->processes[i].segment)->last_words);
    tree_stop(&s->tree, SUPERVISOR_EXIT_FAILED, supervisor_now());
}

/* ---- old processes that end beside their successors ---- */

static void detach_process(struct supervisor *s, unsigned i, uint32_t instance) {
    struct outgoing *f = s->outgoing_processes;
    while (f < s->outgoing_processes + OUTGOING_MAX && f->process.pid)
        f++;
    CHECK(f < s->outgoing_processes + OUTGOING_MAX); /* ensured by read_messages() */
    *f = (struct outgoing){.process = s->processes[i],
                           .spec = spec_of(s, i),
                           .instance = instance,
                           .started = s->tree.children[i].started_at,
                           .deadline = supervisor_now() + spec_of(s, i)->stop_timeout};
    s->processes[i] = (struct process){.control = -1, .segment_fd = -1};
}

static void reap_outgoing(struct supervisor *s) {
    for (struct outgoing *f = s->outgoing_processes; f < s->outgoing_processes + OUTGOING_MAX; f++) {
        struct obituary o = {.cause = DEATH_REQUESTED, .instance = f->instance};
        if (f->process.pid && supervisor_now() > f->deadline)
            kill(f->process.pid, SIGKILL);
        if (!has_ended(s, &f->process, &o.exit))
            continue;
        o.uptime = supervisor_now() - f->started;
        bury(s, f->spec, &f->process, &o);
    }
}

bool supervisor_has_child(const struct supervisor *s, pid_t pid) {
    bool own = pid == s->renewal.checker || pid == s->upgrade.checker || pid == s->next_start.checker;
    for (unsigned i = 0; i < s->o->children_count; i++)
        own |= pid == s->processes[i].pid;
    for (unsigned i = 0; i < OUTGOING_MAX; i++)
        own |= pid == s->outgoing_processes[i].process.pid;
    return own;
}

/* Process 1 inherits the orphans of its container, such as those of health checks. */
static void reap_orphans(const struct supervisor *s) {
    for (siginfo_t info = {0}; getpid() == 1; info.si_pid = 0) {
        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || !info.si_pid ||
            supervisor_has_child(s, info.si_pid))
            return;
        waitpid(info.si_pid, NULL, WNOHANG);
    }
}

/* ---- effects ---- */

static void do_effect(struct supervisor *s, const struct tree_effect *e) {
    struct process *p = &s->processes[e->child];
    switch (e->kind) {
    case TREE_SPAWN:
        start(s, e->child, e->instance);
        break;
    case TREE_REQUEST_STOP:
        send_stop(p);
        break;
    case TREE_SIGNAL:
        /* SIGABRT goes to the thread of the event loop, whose stack shows why it is blocked. */
        if (p->pid && e->signal == SIGABRT)
            syscall(SYS_tgkill, p->pid, p->pid, SIGABRT);
        else if (p->pid)
            kill(p->pid, e->signal);
        break;
    case TREE_DETACH:
        detach_process(s, e->child, e->instance);
        break;
    case TREE_MOVE:
        s->processes[e->to] = *p;
        *p = (struct process){.control = -1, .segment_fd = -1};
        break;
    case TREE_ANNOUNCE:
        p->announced = e->instance;
        break;
    case TREE_BURY:
        bury(s, spec_of(s, e->child), p, &e->obituary);
        break;
    case TREE_GIVE_UP:
        log_event(LOG_ERROR, EVENT_NODE_STOPPED, s->o->config->node,
                  "node stops: its processes were restarted more than %u times within %lld s",
                  s->o->restarts_max, (long long)(s->o->period / USEC_S));
        break;
    case TREE_END:
        s->ended = true;
        s->exit_code = e->code;
        break;
    }
}

static void do_effects(struct supervisor *s) {
    struct tree_effect e;
    bool any = false;
    while (tree_effect(&s->tree, &e)) {
        do_effect(s, &e);
        any = true;
    }
    if (any) /* before sync_peers: a child that knows its peers must have its role (roles.h) */
        report_processes(s);
    if (s->tree.phase != TREE_RUNNING)
        old_close_listeners(s);
    sync_peers(s);
}

/* ---- the loop ---- */

static void on_signals(struct supervisor *s) {
    struct signalfd_siginfo info;
    bool children_changed = false;
    while (read(s->signals, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGCHLD) {
            children_changed = true;
            continue;
        }
        if (info.ssi_signo == SIGHUP && s->o->config->tls_folder[0]) {
            renew_keys(s);
            continue;
        }
        log_event(LOG_INFO, EVENT_NODE_STOPPED, s->o->config->node, "node %s stops: received signal %u (%s)",
                  s->o->config->node, info.ssi_signo, strsignal((int)info.ssi_signo));
        tree_stop(&s->tree, 0, supervisor_now());
    }
    for (unsigned i = 0; i < s->o->children_count; i++) {
        siginfo_t change = {0};
        reap(s, i);
        id_t pid = (id_t)s->processes[i].pid;
        if (children_changed && pid && waitid(P_PID, pid, &change, WSTOPPED | WCONTINUED | WNOHANG) == 0 &&
            change.si_pid)
            tree_stopped(&s->tree, i, change.si_code == CLD_STOPPED, supervisor_now());
    }
    reap_outgoing(s);
    reap_orphans(s);
    renew_turn(s);
    next_start_turn(s);
}

static void wait_for_events(struct supervisor *s) {
    struct pollfd polled[2 + TREE_CHILDREN_MAX] = {{.fd = s->signals, .events = POLLIN}};
    unsigned count = s->o->children_count;
    for (unsigned i = 0; i < count; i++)
        polled[1 + i] = (struct pollfd){.fd = s->processes[i].control,
                                        .events = s->processes[i].blocked ? POLLIN | POLLOUT : POLLIN};
    usec_t now = supervisor_now();
    usec_t deadline = MIN(tree_deadline(&s->tree), shared_core_deadline(&s->shared_core));
    usec_t left = MAX(0, MIN(deadline - now, beats_longest_sleep(s, now)));
    tree_plan_sleep(&s->tree, MAX(0, left - s->tick));
    polled[1 + count] = (struct pollfd){.fd = s->local, .events = POLLIN};
    if (poll(polled, 2 + count, (int)((left + USEC_MS - 1) / USEC_MS)) < 0)
        CHECK(errno == EINTR);
    if (polled[1 + count].revents)
        local_serve(s);
    for (unsigned i = 0; i < count; i++) {
        if (polled[1 + i].revents & POLLOUT)
            s->processes[i].blocked = false;
        if (polled[1 + i].revents)
            read_messages(s, i, false);
    }
    for (unsigned i = 0; i < count; i++)
        if (s->processes[i].segment)
            beats_read(s, i);
}

static void note_ready(struct supervisor *s) {
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (s->tree.children[i].state != CHILD_READY && !s->tree.children[i].vacant)
            return;
    s->ready = true;
    s->ready_at = supervisor_now();
    if (s->o->handover)
        log_info("ready: clients connect to %s", s->o->config->listen_client.text);
    else
        log_event(LOG_INFO, EVENT_NODE_STARTED, s->o->config->node, "node %s is ready: clients connect to %s",
                  s->o->config->node, s->o->config->listen_client.text);
    if (s->o->ready)
        s->o->ready(s->o->config);
}

bool supervisor_settled(const struct supervisor *s, unsigned i) {
    return s->processes[i].segment &&
           __atomic_load_n(&process_block_of(s->processes[i].segment)->settled, __ATOMIC_RELAXED);
}

/* For `systemctl status` and the log, when the wait has become long. */
static void report_wait(struct supervisor *s, const char *reason) {
    char status[PROCESS_REASON_BYTES + 32];
    if (!reason[0] || strcmp(reason, s->waits_for) == 0)
        return;
    if (!s->waits_for[0])
        log_warn("the node is still catching up with the cluster: %s", reason);
    snprintf(s->waits_for, sizeof s->waits_for, "%s", reason);
    snprintf(status, sizeof status, "STATUS=not ready: %s", reason);
    notify_init_system(status);
}

/* A rolling restart waits for READY: the next node may stop only when this one counts again. In a cold start,
 * the next node may be waiting for it to start at all. */
static void record_settled(struct supervisor *s) {
    char reason[PROCESS_REASON_BYTES] = "";
    enum node_readiness node = READINESS_UNKNOWN;
    bool all = true, late = supervisor_now() - s->ready_at >= SUPERVISOR_SETTLE_US;
    for (unsigned i = 0; i < s->o->children_count; i++) {
        /* the controller answers for the shards; read its verdict after its `settled` */
        all = all && (supervisor_settled(s, i) || s->tree.children[i].vacant ||
                      strcmp(spec_of(s, i)->role, "shard") == 0);
        if (strcmp(spec_of(s, i)->role, "controller") == 0)
            node = process_readiness(s->processes[i].segment, reason);
    }
    s->settled = all && (node == READINESS_READY || node == READINESS_UNKNOWN);
    if (!s->notified && (s->settled || (late && node == READINESS_ALONE))) {
        s->notified = true;
        s->owes_ready = !notify_init_system("READY=1");
    }
    if (s->settled)
        log_info("caught up with the cluster");
    if (s->settled && s->waits_for[0])
        notify_init_system("STATUS=");
    else if (!s->settled && late)
        report_wait(s, reason);
}

static void turn(struct supervisor *s) {
    wait_for_events(s);
    old_turn(s);
    do_effects(s); /* do this first: a process that has released its ports makes room for its successor */
    report_turn(s);
    on_signals(s);
    tree_tick(&s->tree, supervisor_now());
    do_effects(s);
    shared_core_turn(s);
    upgrade_turn(s); /* may call exec, so it must be the last step of the turn */
    do_effects(s);
    if (s->owes_ready)
        s->owes_ready = !notify_init_system("READY=1");
    if (!s->ready)
        note_ready(s);
    else if (!s->settled)
        record_settled(s);
}

/* ---- opening ---- */

/* False under nohup, and for a service: there a SIGHUP comes from someone who expects a reload. */
static bool ends_with_terminal(void) {
    struct sigaction hangup;
    int terminal = open("/dev/tty", O_RDONLY | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
    if (terminal < 0)
        return false;
    close(terminal);
    return sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN;
}

/* With TLS, SIGHUP always renews certificates. A blocked signal arrives even if it is ignored. */
static int open_signals(const struct config *config) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    if (config->tls_folder[0] || ends_with_terminal())
        sigaddset(&set, SIGHUP);
    else
        signal(SIGHUP, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGCHLD, SIG_DFL);
    if (sigprocmask(SIG_BLOCK, &set, NULL) != 0)
        return -1;
    return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

int supervisor_config(const void *text, size_t size) {
    int fd = memfd_create("mailroom-config", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0)
        return -1;
    if (pwrite(fd, text, size, 0) == (ssize_t)size &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0)
        return fd;
    close(fd);
    return -1;
}

static bool map_board(struct supervisor *s) {
    void *m = mmap(NULL, sizeof *s->board, PROT_READ | PROT_WRITE, MAP_SHARED, s->board_fd, 0);
    s->board = m == MAP_FAILED ? NULL : m;
    return s->board != NULL;
}

/* Keep the board that running children read, if this release can write it. */
static bool open_board(struct supervisor *s, const struct handover *h) {
    static struct board_view old;
    struct stat st;
    if (h && fstat(h->head.board, &st) == 0 && st.st_size == sizeof *s->board) {
        s->board_fd = h->head.board;
        if (map_board(s) && board_read(s->board, &old))
            return true;
    }
    s->board_fd = spawn_memory("mailroom-board", sizeof *s->board);
    return s->board_fd >= 0 && map_board(s);
}

static bool supervisor_open(struct supervisor *s, const struct supervisor_options *o) {
    *s = (struct supervisor){.o = o,
                             .deaths.fd = -1,
                             .events.fd = -1,
                             .board_fd = -1,
                             .config_fd = -1,
                             .binary = -1,
                             .listeners = {-1, -1},
                             .local = -1,
                             .signals = -1};
    for (unsigned i = 0; i < TREE_CHILDREN_MAX; i++)
        s->processes[i] = (struct process){.control = -1, .segment_fd = -1};
    s->tick = o->config->watchdog / SUPERVISOR_TICKS_PER_WATCHDOG;
    if (s->tick > SUPERVISOR_TICK_MOST)
        s->tick = SUPERVISOR_TICK_MOST;
    s->signals = open_signals(o->config);
    s->binary = spawn_open_binary();
    s->config_fd = o->handover ? o->handover->head.config : supervisor_config(o->text, o->text_size);
    deaths_open(&s->deaths, o->config->data);
    report_open(s);
    upgrade_open(s, o->handover);
    old_open(s, o->handover);
    local_open(s);
    if (s->signals < 0 || s->binary < 0 || s->config_fd < 0 || !open_board(s, o->handover))
        return false;
    board_write(s->board)->events = s->events.last;
    board_written(s->board);
    __atomic_store_n(&s->board->log, log_shared(o->config->log), __ATOMIC_RELAXED);
    log_follow(&s->board->log);
    return true;
}

static void open_tree(struct supervisor *s) {
    const struct supervisor_options *o = s->o;
    struct tree_adopted adopted[TREE_CHILDREN_MAX] = {0};
    struct tree_spec spec = {.children = o->children,
                             .count = o->children_count,
                             .strategy = o->strategy,
                             .restarts_max = o->restarts_max,
                             .period = o->period,
                             .watchdog = o->config->watchdog,
                             .seed = (uint64_t)wall_us() ^ (uint64_t)getpid() << 40};
    if (o->handover) {
        adopt_children(s, adopted);
        spec.adopted = adopted;
        spec.instances = o->handover->head.instances;
    }
    tree_open(&s->tree, &spec, 2 * s->tick, supervisor_now());
}

static void supervisor_close(struct supervisor *s) {
    const int descriptors[] = {s->signals, s->binary, s->config_fd, s->board_fd};
    for (size_t i = 0; i < sizeof descriptors / sizeof descriptors[0]; i++)
        if (descriptors[i] >= 0)
            close(descriptors[i]);
    old_close_listeners(s);
    local_close(s);
    report_close(s);
    if (s->board)
        munmap(s->board, sizeof *s->board);
    ring_close(&s->deaths);
    upgrade_close(s);
    free(s);
}

int supervisor_run(const struct supervisor_options *o) {
    struct supervisor *s = xmalloc(sizeof *s);
    int code = SUPERVISOR_EXIT_FAILED;
    if (supervisor_open(s, o)) {
        open_tree(s);
        old_turn(s);
        report_processes(s);
        do_effects(s);
        while (!s->ended)
            turn(s);
        code = s->exit_code;
    } else
        log_error("supervisor cannot start: %s", strerror(errno));
    supervisor_close(s);
    return code;
}
