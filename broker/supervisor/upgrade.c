// SPDX-License-Identifier: Apache-2.0
/*
 * Upgrades in place, and reloads, which are upgrades to the same binary.
 *
 *   upgrade_order   an operator's request arrives. The next binary runs once with
 *                   --check-handover; it checks this supervisor's state and the current
 *                   configuration.
 *   take_over       the next binary replaces this one by exec, and keeps the children.
 *   replace         replaces the children one by one, in reverse start order. Each hands over its
 *                   work; the next one follows when its successor is ready.
 *
 * A reload replaces only the children that use a changed setting. An amqp process that is replaced may
 * stay for its connections (old.c).
 *
 * If the check refuses, nothing has changed. If a successor dies repeatedly or is not ready in time,
 * the previous binary and configuration take over again and replace the new children.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/text.h"
#include "model/status/states.h"
#include "supervisor/libraries.h"
#include "supervisor/log_writer.h"
#include "supervisor/node.h"
#include "supervisor/spawn.h"
#include "supervisor/supervisor_private.h"

enum { UPGRADE_DEATHS_MAX = 3 /* of one successor */, UPGRADE_ARGUMENTS_MAX = 16, UPGRADE_EXIT_EXEC = 127 };

#define UPGRADE_CHECK_US (5 * USEC_S)
/* Limit for a successor that is not ready and does not call child_beat. */
#define UPGRADE_READY_US (10 * USEC_S)

/* ---- the progress, for operators ---- */

/* Show the operation's text in the log and on the board. The caller has set it. */
static void report(struct supervisor *s, enum log_level level, const char *state) {
    bool reload = s->upgrade.op.kind == CHILD_ORDER_RELOAD;
    log_event(level, reload ? EVENT_RELOAD : EVENT_UPGRADE, s->o->config->node, "%s of node %s: %s",
              reload ? "reload" : "upgrade", s->o->config->node, s->upgrade.op.text);
    struct board_operation *b = &board_write(s->board)->operation;
    b->id = s->upgrade.op.id;
    snprintf(b->state, sizeof b->state, "%s", state);
    snprintf(b->text, sizeof b->text, "%s", s->upgrade.op.text);
    board_written(s->board);
}

static void set_text(struct supervisor *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void set_text(struct supervisor *s, const char *format, ...) {
    TEXT_FORMAT(s->upgrade.op.text, sizeof s->upgrade.op.text, format);
}

static void close_files(struct upgrade *u) {
    int *const files[] = {&u->state, &u->binary, &u->config, &u->op.old_binary, &u->op.old_config};
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (*files[i] >= 0)
            close(*files[i]);
        *files[i] = -1;
    }
}

/* End the operation; the caller has set the text: the result, or why it failed. */
static void end(struct supervisor *s, bool done) {
    struct upgrade *u = &s->upgrade;
    u->running = false;
    if (done && u->op.kind == CHILD_ORDER_UPGRADE)
        s->old_libraries = false;
    if (!done || u->op.kind == CHILD_ORDER_UPGRADE) /* a new release may refuse more */
        next_start_doubt(s);
    close_files(u);
    report(s, done ? LOG_INFO : LOG_ERROR, done ? state_word(STATE_DONE) : state_word(STATE_FAILED));
}

/* ---- the exec ---- */

/* A reload gives the supervisor the new libraries, but not the children that it keeps. */
static bool has_old_libraries(const struct supervisor *s) {
    return s->old_libraries || libraries_replaced();
}

static struct handover state_of(const struct supervisor *s, int config) {
    struct handover h = {.head = {.children_count = s->o->children_count,
                                  .instances = s->tree.instances,
                                  .config = config,
                                  .board = s->board_fd,
                                  .lock = s->o->lock,
                                  .operation = s->upgrade.op,
                                  .closes = s->upgrade.closes,
                                  .keys_stamp = s->o->keys ? s->o->keys->stamp : 0}};
    h.head.clients_stamp = s->o->keys ? s->o->keys->clients_stamp : 0;
    h.head.old_libraries = has_old_libraries(s);
    h.head.lacks_amqp = !config_amqp_port(s->o->config, AMQP_PORT_MAIN);
    for (unsigned port = 0; port < AMQP_PORTS; port++)
        if (s->listeners[port] >= 0) {
            h.head.listeners[port].fd = s->listeners[port];
            strcpy(h.head.listeners[port].address, config_amqp_port(s->o->config, port)->text);
        }
    for (unsigned i = 0; i < s->o->children_count; i++) {
        const struct process *p = &s->processes[i];
        const struct tree_child *c = &s->tree.children[i];
        struct handover_child *out = &h.children[i];
        *out = (struct handover_child){.index = s->o->children[i].index,
                                       .instance = p->pid ? c->instance : 0,
                                       .pid = p->pid,
                                       .control = p->control,
                                       .segment = p->segment_fd,
                                       .restarts = c->restarts,
                                       .ready = c->state == CHILD_READY,
                                       .started = c->started_at};
        if (p->pid || !c->vacant) /* a row of the role amqp tells that the node has that port */
            snprintf(out->role, sizeof out->role, "%s", s->o->children[i].role);
        memcpy(out->known_instances, p->known_instances, sizeof out->known_instances);
        for (unsigned n = 0; n < TREE_CRASHES_MAX; n++)
            out->crashes[n] = (struct control_crash){c->crashes[n].partition, c->crashes[n].count, 0};
    }
    return h;
}

/* Make everything inheritable for the next supervisor, or nothing. */
static void inherit(const struct handover *h, int state, bool inherited) {
    const int head[] = {state,
                        h->head.config,
                        h->head.board,
                        h->head.lock,
                        h->head.operation.old_binary,
                        h->head.operation.old_config};
    int flags = inherited ? 0 : FD_CLOEXEC;
    for (size_t i = 0; i < sizeof head / sizeof head[0]; i++)
        if (head[i] >= 0)
            fcntl(head[i], F_SETFD, flags);
    for (unsigned port = 0; port < AMQP_PORTS; port++)
        if (h->head.listeners[port].fd)
            fcntl(h->head.listeners[port].fd, F_SETFD, flags);
    for (unsigned i = 0; i < h->head.children_count; i++) {
        if (h->children[i].control >= 0)
            fcntl(h->children[i].control, F_SETFD, flags);
        if (h->children[i].segment >= 0)
            fcntl(h->children[i].segment, F_SETFD, flags);
    }
}

/* The arguments of this process without an older --handover, plus `option`. */
static void next_arguments(char *const *old, const char *option, char *number, char **out) {
    unsigned n = 0;
    for (; *old && n < UPGRADE_ARGUMENTS_MAX - 3; old++) {
        if (strcmp(*old, "--handover") == 0 && old[1])
            old++;
        else
            out[n++] = *old;
    }
    out[n++] = (char *)(uintptr_t)option;
    out[n++] = number;
    out[n] = NULL;
}

/* Returns only if exec failed: see errno; nothing has changed. */
static void take_over(struct handover *h, int binary, char *const *arguments) {
    char number[16], *next[UPGRADE_ARGUMENTS_MAX];
    int state = handover_write(h);
    if (state < 0)
        return;
    snprintf(number, sizeof number, "%d", state);
    next_arguments(arguments, "--handover", number, next);
    inherit(h, state, true);
    log_writer_pass_on();
    spawn_exec(binary, next);
    int why = errno;
    log_writer_open(true);
    inherit(h, state, false);
    close(state);
    errno = why;
}

void upgrade_return(struct handover *h, const char *why, char *const *arguments) {
    struct handover_operation *op = &h->head.operation;
    int binary = op->old_binary;
    if (binary < 0)
        return;
    h->head.config = op->old_config;
    op->from = op->to = h->head.instances;
    op->restoring = true;
    h->head.closes = false; /* nothing was replaced yet */
    op->old_binary = op->old_config = -1;
    snprintf(op->text, sizeof op->text, "%s", why);
    take_over(h, binary, arguments);
}

/* ---- the order ---- */

/* The path of the running binary, even if a package has replaced the file. */
static bool own_path(char *out, size_t size) {
    static const char gone[] = " (deleted)";
    ssize_t n = readlink("/proc/self/exe", out, size - 1);
    if (n <= 0)
        return false;
    out[n] = 0;
    size_t tail = sizeof gone - 1;
    if ((size_t)n > tail && strcmp(out + n - tail, gone) == 0)
        out[(size_t)n - tail] = 0;
    return true;
}

/* upgrade_from without links: binaries must be in this folder. */
static bool source_folder(const struct config *c, char out[PATH_MAX]) {
    char path[PATH_MAX];
    if (c->upgrade_from[0])
        return realpath(c->upgrade_from, out) != NULL;
    if (!own_path(path, sizeof path))
        return false;
    *strrchr(path, '/') = 0;
    return realpath(path[0] ? path : "/", out) != NULL;
}

static enum err open_binary(struct supervisor *s, const char *asked, struct err_detail *detail) {
    char folder[PATH_MAX], path[2 * PATH_MAX], real[PATH_MAX];
    struct upgrade *u = &s->upgrade;
    struct stat st;
    if (!source_folder(s->o->config, folder))
        return err_set(detail, ERR_IO, "upgrade_from: %.120s: %s", s->o->config->upgrade_from,
                       strerror(errno));
    if (!asked[0] && !own_path(path, sizeof path))
        return err_set(detail, ERR_IO, "cannot find the path of the running binary: %s", strerror(errno));
    if (asked[0])
        snprintf(path, sizeof path, "%s%s%s", asked[0] == '/' ? "" : folder, asked[0] == '/' ? "" : "/",
                 asked);
    if (!realpath(path, real))
        return err_set(detail, ERR_NOT_FOUND, "%.180s: %s", path, strerror(errno));
    size_t n = strlen(folder);
    if (strncmp(real, folder, n) != 0 || (real[n] != '/' && n > 1))
        return err_set(detail, ERR_DENIED,
                       "%.80s is not below %.80s, the folder of upgrade_from; change that key, and reload",
                       real, folder);
    u->binary = open(real, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (u->binary < 0 || fstat(u->binary, &st) != 0)
        return err_set(detail, ERR_IO, "%.180s: %s", real, strerror(errno));
    if (!S_ISREG(st.st_mode) || !(st.st_mode & 0111))
        return err_set(detail, ERR_INVALID, "%.180s is not an executable file", real);
    snprintf(u->path, sizeof u->path, "%.*s", CONFIG_PATH_BYTES_MAX, real);
    return ERR_OK;
}

/* The current text of the configuration, for both the check and the next supervisor. */
static enum err open_config(struct supervisor *s, struct err_detail *detail) {
    int fd = s->o->reload_from ? open(s->o->reload_from, O_RDONLY | O_CLOEXEC)
                               : fcntl(s->config_fd, F_DUPFD_CLOEXEC, 0);
    size_t size;
    char *text = fd < 0 ? NULL : handover_config(fd, &size);
    enum err e = text ? ERR_OK : err_set(detail, ERR_IO, "%.150s: %s", s->o->file, strerror(errno));
    if (text && (s->upgrade.config = supervisor_config(text, size)) < 0)
        e = err_set(detail, ERR_IO, "cannot store the configuration in memory: %s", strerror(errno));
    free(text);
    if (fd >= 0)
        close(fd);
    return e;
}

static _Noreturn void become_checker(struct supervisor *s, pid_t parent) {
    char number[16];
    char *arguments[UPGRADE_ARGUMENTS_MAX];
    struct upgrade *u = &s->upgrade;
    sigset_t none;
    sigemptyset(&none);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    snprintf(number, sizeof number, "%d", u->state);
    next_arguments(s->o->arguments, "--check-handover", number, arguments);
    fcntl(u->state, F_SETFD, 0);
    fcntl(u->config, F_SETFD, 0);
    fcntl(s->config_fd, F_SETFD, 0);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (getppid() == parent)
        spawn_exec(u->binary, arguments);
    char why[HANDOVER_TEXT_BYTES];
    snprintf(why, sizeof why, "cannot run it: %s", strerror(errno));
    handover_refuse(u->state, why);
    _exit(UPGRADE_EXIT_EXEC);
}

static enum err start_check(struct supervisor *s, struct err_detail *detail) {
    struct upgrade *u = &s->upgrade;
    struct handover h = state_of(s, u->config);
    pid_t parent = getpid();
    h.head.operation.old_config = s->config_fd; /* the current state of this node */
    u->state = handover_write(&h);
    u->checker = u->state < 0 ? -1 : fork();
    if (u->checker == 0)
        become_checker(s, parent);
    u->deadline = supervisor_now() + UPGRADE_CHECK_US;
    return u->checker > 0 ? ERR_OK : err_set(detail, ERR_IO, "cannot start the check: %s", strerror(errno));
}

static bool is_running_binary(const struct supervisor *s, int binary) {
    struct stat own, other;
    return fstat(s->binary, &own) == 0 && fstat(binary, &other) == 0 && own.st_dev == other.st_dev &&
           own.st_ino == other.st_ino;
}

static enum err check_journal(const struct supervisor *s, unsigned i, struct err_detail *detail) {
    if (s->tree.children[i].state != CHILD_READY)
        return ERR_OK;
    return node_check_journal(s->o->config, s->o->children[i].role, s->o->children[i].index, detail);
}

static enum err start(struct supervisor *s, const struct control_order *o, struct err_detail *detail) {
    struct upgrade *u = &s->upgrade;
    char asked[CONTROL_FILE_BYTES];
    if (!s->o->arguments || (o->kind != CHILD_ORDER_RELOAD && o->kind != CHILD_ORDER_UPGRADE))
        return err_set(detail, ERR_INVALID, "unknown request: this supervisor runs an older release");
    if (s->tree.phase != TREE_RUNNING)
        return err_set(detail, ERR_UNAVAILABLE, "the node is stopping");
    snprintf(asked, sizeof asked, "%.*s", (int)sizeof o->binary - 1, o->binary);
    uint64_t id = (uint64_t)time(NULL); /* rises across restarts of the node, so that ids are unique */
    if (id <= u->op.id)
        id = u->op.id + 1;
    *u = (struct upgrade){
        .state = -1, .binary = -1, .config = -1, .op = {.id = id, .token = o->token, .kind = o->kind}};
    u->op.old_binary = u->op.old_config = -1;
    u->closes = o->flags & CHILD_ORDER_CLOSES;
    enum err e = ERR_OK;
    if (o->kind == CHILD_ORDER_UPGRADE)
        e = open_binary(s, asked, detail);
    else if ((u->binary = fcntl(s->binary, F_DUPFD_CLOEXEC, 0)) < 0)
        e = err_set(detail, ERR_IO, "%s", strerror(errno));
    if (!e && o->flags & CHILD_ORDER_IF_NEW && is_running_binary(s, u->binary) && !has_old_libraries(s)) {
        u->op.kind = CHILD_ORDER_RELOAD;
        u->path[0] = 0;
    }
    if (!e)
        e = open_config(s, detail);
    if (!e)
        e = start_check(s, detail);
    return e;
}

struct control_ordered upgrade_order(struct supervisor *s, const struct control_order *o) {
    struct upgrade *u = &s->upgrade;
    struct err_detail d = {0};
    bool again = u->op.id && u->op.token == o->token;
    if (!again && u->running) {
        err_set(&d, ERR_EXISTS, "operation %llu is still running: %.150s", (unsigned long long)u->op.id,
                u->op.text);
    } else if (!again && start(s, o, &d) == ERR_OK) {
        u->running = true;
        set_text(s, "checking whether %s can take over", u->path[0] ? u->path : "the configuration");
        report(s, LOG_INFO, state_word(STATE_RUNNING));
    } else if (!again) {
        close_files(u);
        u->op.token = 0;
        next_start_doubt(s);
    }
    struct control_ordered answer = {.number = o->number, .operation = u->op.id, .code = d.code};
    snprintf(answer.text, sizeof answer.text, "%s", d.text);
    return answer;
}

/* ---- the check ---- */

/* Do not exec while a process is ending or being checked: the next supervisor could not continue this. */
static bool settled(const struct supervisor *s) {
    if (s->renewal.checker)
        return false;
    for (unsigned i = 0; i < s->o->children_count; i++) {
        enum child_state c = s->tree.children[i].state;
        if (c == CHILD_STOPPING || c == CHILD_ABORTING || c == CHILD_KILLED)
            return false;
    }
    for (unsigned i = 0; i < OUTGOING_MAX; i++)
        if (s->outgoing_processes[i].process.pid)
            return false;
    return true;
}

static void refused(struct supervisor *s, const siginfo_t *info) {
    static struct handover h;
    struct err_detail d;
    const char *what = s->upgrade.path[0] ? s->upgrade.path : "the configuration";
    bool read = handover_read(s->upgrade.state, &h, &d) == ERR_OK;
    char how[64];
    snprintf(how, sizeof how, info->si_code == CLD_EXITED ? "exit code %d" : "signal %d", info->si_status);
    if (read && strlen(h.head.refusal) > 130) /* the reason matters more than the path */
        set_text(s, "refused, nothing has changed: %.225s", h.head.refusal);
    else if (read && h.head.refusal[0])
        set_text(s, "refused, nothing has changed: %.93s: %.130s", what, h.head.refusal);
    else
        set_text(s, "refused, nothing has changed: %.100s cannot take over from this release: %s", what, how);
    end(s, false);
}

static void check_turn(struct supervisor *s) {
    struct upgrade *u = &s->upgrade;
    siginfo_t info = {0};
    if (u->checker) {
        if (supervisor_now() > u->deadline)
            kill(u->checker, SIGKILL); /* harmless if repeated */
        if (waitid(P_PID, (id_t)u->checker, &info, WEXITED | WNOHANG) != 0 || info.si_pid == 0)
            return;
        u->checker = 0;
        if (info.si_code != CLD_EXITED || info.si_status != 0) {
            refused(s, &info);
            return;
        }
    }
    if (!settled(s))
        return;
    u->op.from = 0;
    u->op.to = s->tree.instances;
    u->op.old_binary = s->binary;
    u->op.old_config = s->config_fd;
    struct handover h = state_of(s, u->config);
    take_over(&h, u->binary, s->o->arguments);
    u->op.old_binary = u->op.old_config = -1;
    set_text(s, "refused, nothing has changed: cannot start %.100s: %s", u->path, strerror(errno));
    end(s, false);
}

/* ---- replacing the children, in the new binary ---- */

/* The number of gateways follows the cores, so it may change without the configuration. */
static bool is_left_alone(const struct supervisor *s, unsigned i) {
    unsigned role = config_role(s->o->children[i].role);
    void *segment = s->processes[i].segment;
    bool outdated = role & (CONFIG_GATEWAY | CONFIG_CONTROLLER) &&
                    (!segment || process_block_of(segment)->gateways != s->o->gateways);
    return s->tree.children[i].vacant || (s->upgrade.kept & role && !outdated);
}

bool upgrade_concerns(const struct supervisor *s, unsigned i) {
    const struct handover_operation *op = &s->upgrade.op;
    uint64_t instance = s->tree.children[i].instance;
    return instance > op->from && instance <= op->to && !is_left_alone(s, i);
}

/* Index + 1 of the child that is next; 0: none. If a release has failed, first replace all of its processes
 * that are not ready, because others may wait for them. */
static unsigned next_child(const struct supervisor *s) {
    const struct tree_child *c = s->tree.children;
    for (unsigned i = s->o->children_count; i > 0 && s->upgrade.op.restoring; i--)
        if (upgrade_concerns(s, i - 1) && c[i - 1].state != CHILD_READY)
            return i;
    for (unsigned i = s->o->children_count; i > 0; i--)
        if (upgrade_concerns(s, i - 1) || (!is_left_alone(s, i - 1) && c[i - 1].state != CHILD_READY))
            return i;
    return 0;
}

/* True: the successor has failed, for the reason `why`. */
static bool has_failed(const struct supervisor *s, char *why, size_t size) {
    const struct upgrade *u = &s->upgrade;
    const struct tree_child *c = &s->tree.children[u->current];
    const struct child_spec *spec = &s->o->children[u->current];
    usec_t now = supervisor_now(), working = u->since;
    if (c->state == CHILD_STARTING && c->deadline - spec->start_timeout > working)
        working = c->deadline - spec->start_timeout; /* its start or last beat */
    if (c->state == CHILD_RETIRED)
        snprintf(why, size, "%s/%u cannot continue%s%.180s", spec->role, spec->index,
                 u->last_words[0] ? ", last error: " : "", u->last_words);
    else if (u->port_taken)
        snprintf(why, size, "%s/%u %.160s", spec->role, spec->index, u->last_words);
    else if (c->restarts - u->restarts >= UPGRADE_DEATHS_MAX)
        snprintf(why, size, "%s/%u died %u times%s%.100s", spec->role, spec->index, c->restarts - u->restarts,
                 u->last_words[0] ? ", last error: " : "", u->last_words);
    else if (c->state != CHILD_STOPPING && now - working > UPGRADE_READY_US)
        snprintf(why, size, "%s/%u was not ready in time", spec->role, spec->index);
    else
        return false;
    return true;
}

/* Meanwhile, the last node of the cluster may have been upgraded, so that the previous binary refuses
 * to start. Or child i may have lost its folder. */
static bool must_stay(const struct supervisor *s, unsigned i, char *why, size_t size) {
    struct err_detail d;
    if (node_check_level(s->o->config, &d) == ERR_OK && check_journal(s, i, &d) == ERR_OK)
        return false;
    snprintf(why, size, "%.*s", (int)size - 1, d.text);
    return true;
}

static void restore(struct supervisor *s, const char *why) {
    struct upgrade *u = &s->upgrade;
    struct handover h = state_of(s, u->op.old_config);
    int binary = u->op.old_binary;
    h.head.operation.from = u->op.to;
    h.head.operation.to = s->tree.instances;
    h.head.operation.restoring = true;
    h.head.operation.old_binary = h.head.operation.old_config = -1;
    snprintf(h.head.operation.text, HANDOVER_TEXT_BYTES, "%.200s; the previous version runs again", why);
    set_text(s, "%.200s; returning to the previous version", why);
    report(s, LOG_INFO, state_word(STATE_RUNNING));
    take_over(&h, binary, s->o->arguments);
    set_text(s, "%.150s, and the previous version cannot be started: %s", why, strerror(errno));
    end(s, false);
}

/* Wait until the last replaced child has caught up. */
static bool is_catching_up(const struct supervisor *s) {
    unsigned i = s->upgrade.current;
    const struct tree_child *c = i < s->o->children_count ? &s->tree.children[i] : NULL;
    return c && c->state == CHILD_READY && !supervisor_settled(s, i) &&
           supervisor_now() - c->ready_at < SUPERVISOR_SETTLE_US;
}

static void describe_result(struct supervisor *s) {
    bool any_old = false;
    char grace[32];
    for (unsigned i = 0; i < s->o->children_count; i++)
        any_old |= s->tree.children[i].vacant && s->tree.children[i].state == CHILD_READY;
    if (s->upgrade.kept && s->upgrade.current == TREE_CHILDREN_MAX)
        set_text(s, "the configuration is in use; no process was replaced");
    else if (any_old)
        set_text(s,
                 "new connections get %s with the current configuration; older AMQP connections stay with "
                 "their process for up to %s",
                 mailroom_release, duration_format(s->o->config->upgrade_grace, grace));
    else
        set_text(s, "all processes run %s with the current configuration", mailroom_release);
}

static void replace_turn(struct supervisor *s) {
    struct upgrade *u = &s->upgrade;
    char why[HANDOVER_TEXT_BYTES];
    if (u->failure[0] && settled(s))
        restore(s, u->failure);
    if (u->failure[0] || is_catching_up(s) || (u->closes && !old_stop(s)))
        return;
    unsigned i = next_child(s);
    if (i == 0) {
        if (!u->op.restoring)
            describe_result(s);
        end(s, !u->op.restoring);
        return;
    }
    i--;
    bool next = i != u->current;
    if (next ? must_stay(s, i, why, sizeof why) : has_failed(s, why, sizeof why)) {
        if (u->op.restoring)
            end(s, false);
        else
            memcpy(u->failure, why, sizeof why);
        return;
    }
    if (!next) /* its successor is not ready yet */
        return;
    unsigned restarts = s->tree.children[i].restarts;
    if (upgrade_concerns(s, i) && strcmp(s->o->children[i].role, "amqp") == 0) {
        if (!old_replace(s))
            return;
    } else if (s->tree.children[i].instance <= u->op.to) {
        old_replace_child(s, i);
    }
    u->current = i;
    u->restarts = restarts;
    u->since = supervisor_now();
    if (!u->op.restoring) {
        char name[CHILD_NAME_BYTES];
        const struct child_spec *spec = &s->o->children[i];
        set_text(s, "replacing %s", child_name(spec->role, child_is_amqp(spec->role) ? 0 : spec->index, name));
        report(s, LOG_INFO, state_word(STATE_RUNNING));
    }
}

void upgrade_turn(struct supervisor *s) {
    if (!s->upgrade.running || s->tree.phase != TREE_RUNNING)
        return;
    if (s->upgrade.state >= 0)
        check_turn(s);
    else
        replace_turn(s);
}

/* ---- events ---- */

void upgrade_open(struct supervisor *s, const struct handover *h) {
    struct upgrade *u = &s->upgrade;
    *u = (struct upgrade){.state = -1, .binary = -1, .config = -1, .current = TREE_CHILDREN_MAX};
    u->op.old_binary = u->op.old_config = -1;
    if (!h)
        return;
    inherit(h, -1, false); /* only its own children inherit it */
    u->op = h->head.operation;
    s->old_libraries = h->head.old_libraries;
    u->kept = h->head.kept;
    u->closes = h->head.closes;
    u->running = true;
}

void upgrade_close(struct supervisor *s) {
    struct upgrade *u = &s->upgrade;
    if (u->checker > 0)
        kill(u->checker, SIGKILL);
    close_files(u);
}
