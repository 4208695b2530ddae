// SPDX-License-Identifier: Apache-2.0
/* Reports of the supervisor: the states of its children on the board, their obituaries, and the events
 * of all processes, which it writes to the node's file. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/now.h"
#include "supervisor/log_writer.h"
#include "supervisor/supervisor_private.h"

/* ---- the board ---- */

/* Its event loop has not turned for half of the watchdog's time, or the process was stopped (SIGSTOP). */
static bool is_blocked(const struct supervisor *s, const struct tree_child *c) {
    return c->state == CHILD_READY &&
           (c->stopped_at || c->deadline - supervisor_now() < s->o->config->watchdog / 2);
}

static void show_process(struct supervisor *s, unsigned i, struct board_process *p) {
    const struct tree_child *c = &s->tree.children[i];
    struct process *process = &s->processes[i];
    uint32_t shown = p->instance;
    process->unresponsive = is_blocked(s, c);
    snprintf(p->role, sizeof p->role, "%s", s->o->children[i].role);
    snprintf(p->state, sizeof p->state, "%s",
             process->unresponsive ? "not responding" : child_state_text(c->state));
    if (process->segment)
        memcpy(p->version, process_block_of(process->segment)->version, sizeof p->version);
    p->version[sizeof p->version - 1] = 0;
    p->index = s->o->children[i].index;
    p->instance = c->instance;
    p->pid = process->pid;
    p->restarts = c->restarts;
    if (p->instance != shown) /* also in another place of the board, after a move */
        p->started = wall_us() - (supervisor_now() - c->started_at);
}

void report_processes(struct supervisor *s) {
    struct board_view *b = board_write(s->board);
    b->processes_count = 0;
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (!s->tree.children[i].vacant || s->tree.children[i].state == CHILD_READY)
            show_process(s, i, &b->processes[b->processes_count++]);
        else
            s->processes[i].unresponsive = false;
    board_written(s->board);
}

void report_ended(struct supervisor *s, pid_t pid) {
    struct board_view *b = board_write(s->board);
    for (unsigned i = 0; i < b->processes_count; i++)
        if (b->processes[i].pid == pid)
            b->processes[i].pid = 0;
    board_written(s->board);
}

/* ---- events ---- */

void report_event(struct supervisor *s, const struct event_bytes *event, size_t size) {
    if (size > sizeof *event)
        return;
    if (!events_add(&s->events, event, size)) {
        s->events_error = errno;
        return;
    }
    if (s->board) {
        board_write(s->board)->events = s->events.last;
        board_written(s->board);
    }
}

static void store_own_event(void *ctx, int64_t at, const char *process, const struct log_entry *e) {
    struct event_bytes event;
    report_event(ctx, &event, event_pack(at, process, e, &event));
}

void report_open(struct supervisor *s) {
    if (!events_open(&s->events, s->o->config->data, true))
        s->events_error = errno;
    log_keep_events(store_own_event, s);
}

/* Report events that could not be stored. This cannot be logged where it happens, which is inside a
 * log call. */
void report_turn(struct supervisor *s) {
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (s->processes[i].unresponsive != is_blocked(s, &s->tree.children[i]))
            report_processes(s);
    log_writer_turn();
    log_tick(false);
    if (s->events_error)
        log_warn("%s/events: %s; events are only in the log", s->o->config->data, strerror(s->events_error));
    s->events_error = 0;
}

void report_close(struct supervisor *s) {
    log_tick(true);
    log_keep_events(NULL, NULL);
    log_follow(NULL);
    ring_close(&s->events);
}

/* ---- deaths ---- */

/* "shard/0 (pid 17) died: signal 6 (Aborted), killed: event loop blocked, after 3.200 s, ..." */
void report_death(const struct supervisor *s, const struct death *d, bool expected) {
    char name[CHILD_NAME_BYTES], how[64], work[96] = "", count[64] = "";
    const char *end = "";
    child_name(d->role, d->index, name);
    if (d->signal)
        snprintf(how, sizeof how, "signal %d (%s)", d->signal, strsignal(d->signal));
    else
        snprintf(how, sizeof how, "exit code %d", d->exit_code);
    if (expected) {
        log_debug("%s (pid %d) stopped: %s, after %.3f s", name, d->pid, how, (double)d->uptime / USEC_S);
        return;
    }
    if (d->crashes)
        snprintf(work, sizeof work, ", partition %llu crashed it %u times in a row",
                 (unsigned long long)d->partition, d->crashes);
    if (d->in_period)
        snprintf(count, sizeof count, ", restart %u of at most %u", d->in_period, s->o->restarts_max);
    if (!d->signal && d->exit_code == CHILD_EXIT_OPERATOR)
        end = "; not restarted: an operator has to fix the error first";
    log_event(*end ? LOG_ERROR : LOG_WARN, EVENT_PROCESS_DEATH, name,
              "%s (pid %d) died: %s, %s, after %.3f s%s%s%s%s%s%s%s", name, d->pid, how, d->cause,
              (double)d->uptime / USEC_S, work, count, end, d->last_words[0] ? "; last error: " : "",
              d->last_words, d->stack[0] ? "; crashed in " : "", d->stack);
}
