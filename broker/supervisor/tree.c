// SPDX-License-Identifier: Apache-2.0
/*
 * tree_open starts the children rank by rank; each rank waits until the previous ones are ready.
 * tree_stop stops them in reverse order, and the last exit ends the tree.
 *
 * When a child dies unexpectedly, this counts as a restart. It waits for its back-off, and the
 * strategy determines which others stop and start again with it (regroup). Too many restarts in the
 * period lead to tree_stop with exit code 1.
 */
#include "supervisor/tree.h"

#include <signal.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "model/status/states.h"
#include "supervisor/child.h"

_Static_assert((int)TREE_RESTARTS_PER_SHARD > (int)CHILD_CRASHES_QUARANTINE,
               "every shard can quarantine a partition before the tree ends");
_Static_assert(2 * TREE_BACKOFF_MOST <= TREE_PERIOD_PER_RESTART,
               "a child that dies at every start ends the tree in spite of its back-off");

enum event {
    EVENT_START,
    EVENT_READY,
    EVENT_BEAT,
    EVENT_STOP,
    EVENT_LATE,
    EVENT_RELEASED,
    EVENT_EXIT,
    EVENTS_COUNT
};

struct step {
    struct tree *t;
    struct tree_child *c;
    const struct child_spec *spec;
    unsigned index;
    usec_t now;
    const struct child_exit *exit; /* EVENT_EXIT */
};

typedef void (*handler)(struct step *s);

static struct tree_effect *put_effect(struct tree *t, enum tree_effect_kind kind, unsigned child) {
    CHECK(t->effects_count < TREE_EFFECTS_MAX);
    struct tree_effect *e = &t->effects[t->effects_count++];
    *e = (struct tree_effect){.kind = kind, .child = child};
    return e;
}

static bool running(enum child_state s) {
    return s == CHILD_STARTING || s == CHILD_READY || s == CHILD_STOPPING || s == CHILD_ABORTING ||
           s == CHILD_KILLED;
}

bool tree_alive(const struct tree *t, unsigned child) {
    return running(t->children[child].state);
}

/* ---- actions on a child ---- */

static void enter(struct step *s, enum child_state state, usec_t deadline) {
    s->c->state = state;
    s->c->deadline = deadline;
    s->c->excused = 0;
    s->c->stopped_at = 0;
}

static void child_spawn(struct step *s) {
    struct tree_child *c = s->c;
    c->instance = ++s->t->instances;
    c->cause = DEATH_BY_ITSELF;
    c->beat = 0;
    c->waited = 0;
    c->started_at = s->now;
    c->ready_at = 0;
    if (c->ordered && c->turn_at == USEC_NEVER)
        c->turn_at = s->now;
    enter(s, CHILD_STARTING, s->now + s->spec->start_timeout);
    put_effect(s->t, TREE_SPAWN, s->index)->instance = c->instance;
}

static void child_up(struct step *s) {
    s->c->ready_at = s->now;
    s->c->ordered = false;
    enter(s, CHILD_READY, s->now + s->t->spec.watchdog);
    put_effect(s->t, TREE_ANNOUNCE, s->index)->instance = s->c->instance;
}

static usec_t time_for_beat(const struct tree *t, unsigned child) {
    return t->children[child].state == CHILD_READY ? t->spec.watchdog : t->spec.children[child].start_timeout;
}

static void child_extend(struct step *s) {
    s->c->deadline = s->now + time_for_beat(s->t, s->index);
    s->c->excused = 0;
}

static void child_extend_stop(struct step *s) {
    if (s->spec->stops_by_itself)
        s->c->deadline = s->now + s->spec->stop_timeout;
}

static void child_kill(struct step *s) {
    if (s->c->cause == DEATH_REQUESTED && s->spec->stop_timeout > 0)
        s->c->cause = DEATH_NOT_STOPPED;
    enter(s, CHILD_KILLED, USEC_NEVER);
    put_effect(s->t, TREE_SIGNAL, s->index)->signal = SIGKILL;
}

static void child_request_stop(struct step *s) {
    usec_t timeout = s->spec->stop_timeout;
    s->c->cause = DEATH_REQUESTED;
    if (timeout == 0) {
        child_kill(s);
        return;
    }
    enter(s, CHILD_STOPPING, timeout == USEC_NEVER ? USEC_NEVER : s->now + timeout);
    put_effect(s->t, TREE_REQUEST_STOP, s->index);
}

/* Only if nobody else waits for its end. */
static void child_release(struct step *s) {
    if (s->t->phase != TREE_RUNNING || s->c->regroup)
        return;
    put_effect(s->t, TREE_DETACH, s->index)->instance = s->c->instance;
    enter(s, s->c->vacant ? CHILD_FINISHED : CHILD_DOWN, USEC_NEVER);
    s->c->ordered = true;
    s->c->turn_at = USEC_NEVER;
    s->c->start_at = s->now;
}

/* SIGABRT alone does not end a stopped process. */
static void child_abort(struct step *s) {
    s->c->cause = s->c->state == CHILD_READY ? DEATH_WATCHDOG : DEATH_NOT_READY;
    enter(s, CHILD_ABORTING, s->now + TREE_ABORT_GRACE);
    put_effect(s->t, TREE_SIGNAL, s->index)->signal = SIGABRT;
    put_effect(s->t, TREE_SIGNAL, s->index)->signal = SIGCONT;
}

/* ---- death ---- */

/* Whether the code caused the death: not for a kill from outside or a deliberate exit. */
static bool is_crash(const struct tree_child *c, const struct child_exit *exit) {
    static const int signals[] = {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSYS, SIGTRAP};
    if (exit->partition == 0 || !exit->signalled || c->cause == DEATH_REQUESTED ||
        c->cause == DEATH_NOT_STOPPED)
        return false;
    if (c->cause == DEATH_WATCHDOG || c->cause == DEATH_NOT_READY)
        return true;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        if (exit->code == signals[i])
            return true;
    return false;
}

/* Returns how many times in a row the partition has crashed this child; 0: it is not blamed. */
static unsigned note_crash(struct step *s) {
    struct crash_note *notes = s->c->crashes, *note = notes;
    uint64_t partition = is_crash(s->c, s->exit) ? s->exit->partition : 0;
    s->c->crashed_on = partition;
    if (!partition)
        return 0;
    for (struct crash_note *n = notes; n < notes + TREE_CRASHES_MAX; n++)
        if (n->partition && s->now - n->last > TREE_CRASH_FORGET && n->count < CHILD_CRASHES_QUARANTINE)
            *n = (struct crash_note){0};
    /* The partition's note, else an unused one, else the oldest. */
    for (struct crash_note *n = notes; n < notes + TREE_CRASHES_MAX && note->partition != partition; n++)
        if (n->partition == partition || n->partition == 0 || (note->partition && n->last < note->last))
            note = n;
    if (note->partition != partition)
        *note = (struct crash_note){.partition = partition};
    note->last = s->now;
    return ++note->count;
}

static void back_off(struct step *s) {
    struct tree_child *c = s->c;
    if (c->ready_at && s->now - c->ready_at >= TREE_BACKOFF_FORGET)
        c->failures = 0;
    usec_t wait = TREE_BACKOFF_FIRST << c->failures;
    if (wait < TREE_BACKOFF_MOST)
        c->failures++;
    if (wait > TREE_BACKOFF_MOST)
        wait = TREE_BACKOFF_MOST;
    if (s->t->spec.seed) /* children that died together should not start together */
        wait -= (usec_t)rng_below(&s->t->rng, (uint64_t)wait / 2);
    c->start_at = s->now + wait;
}

/* Stop the others of its group; they start again in order. */
static void regroup(struct step *s) {
    unsigned first = s->t->spec.strategy == STRATEGY_ONE_FOR_ALL ? 0 : s->index + 1;
    if (s->t->spec.strategy == STRATEGY_ONE_FOR_ONE)
        return;
    s->c->ordered = true;
    s->c->turn_at = USEC_NEVER;
    for (unsigned i = first; i < s->t->spec.count; i++)
        if (running(s->t->children[i].state))
            s->t->children[i].regroup = true;
}

static void begin_stop(struct tree *t, int code) {
    t->phase = TREE_STOPPING;
    t->exit_code = code;
}

static void restart_later(struct step *s, struct obituary *o) {
    struct tree *t = s->t;
    s->c->restarts++;
    back_off(s);
    regroup(s);
    if (s->spec->expendable)
        return;
    unsigned max = t->spec.restarts_max, recorded = t->restarts < max ? t->restarts : max;
    o->in_period = 1;
    for (unsigned i = 0; i < recorded; i++)
        o->in_period += t->restart_times[i] > s->now - t->spec.period;
    if (max)
        t->restart_times[t->restarts % max] = s->now;
    t->restarts++;
    if (o->in_period > max) {
        begin_stop(t, 1);
        put_effect(t, TREE_GIVE_UP, s->index);
    }
}

static void child_bury(struct step *s) {
    struct tree_child *c = s->c;
    bool asked = c->cause == DEATH_REQUESTED || c->cause == DEATH_NOT_STOPPED;
    bool failed = s->exit->signalled || s->exit->code != 0;
    bool restarts =
        s->spec->restart == RESTART_PERMANENT || (s->spec->restart == RESTART_TRANSIENT && failed);
    struct tree_effect *e = put_effect(s->t, TREE_BURY, s->index);
    if (s->exit->not_started)
        c->cause = DEATH_NOT_STARTED;
    e->instance = c->instance;
    e->obituary = (struct obituary){.exit = *s->exit,
                                    .cause = c->cause,
                                    .instance = c->instance,
                                    .uptime = s->now - c->started_at,
                                    .crashes = note_crash(s)};
    enter(s, CHILD_DOWN, USEC_NEVER);
    if (c->vacant || (asked && c->regroup && s->spec->restart == RESTART_TEMPORARY)) {
        c->state = CHILD_FINISHED; /* never restarted, even if another child's death has stopped it */
    } else if (asked) {
        c->ordered = true;
        c->turn_at = USEC_NEVER;
        c->start_at = s->now;
    } else if (!s->exit->signalled && s->exit->code == CHILD_EXIT_OPERATOR) {
        c->state = CHILD_RETIRED;
        if (s->spec->significant && s->t->phase == TREE_RUNNING)
            begin_stop(s->t, CHILD_EXIT_OPERATOR);
    } else if (!restarts) {
        c->state = CHILD_FINISHED;
    } else if (s->t->phase == TREE_RUNNING) {
        restart_later(s, &e->obituary);
    }
}

static const handler table[CHILD_STATES_COUNT][EVENTS_COUNT] = {
    [CHILD_DOWN] = {[EVENT_START] = child_spawn},
    [CHILD_STARTING] = {[EVENT_READY] = child_up,
                        [EVENT_BEAT] = child_extend,
                        [EVENT_STOP] = child_request_stop,
                        [EVENT_LATE] = child_abort,
                        [EVENT_EXIT] = child_bury},
    [CHILD_READY] = {[EVENT_BEAT] = child_extend,
                     [EVENT_STOP] = child_request_stop,
                     [EVENT_LATE] = child_abort,
                     [EVENT_EXIT] = child_bury},
    [CHILD_STOPPING] = {[EVENT_BEAT] = child_extend_stop,
                        [EVENT_LATE] = child_kill,
                        [EVENT_RELEASED] = child_release,
                        [EVENT_EXIT] = child_bury},
    [CHILD_ABORTING] = {[EVENT_LATE] = child_kill, [EVENT_EXIT] = child_bury},
    [CHILD_KILLED] = {[EVENT_EXIT] = child_bury},
    [CHILD_RETIRED] = {0},
    [CHILD_FINISHED] = {0},
};

static void dispatch(struct tree *t, unsigned child, enum event event, const struct child_exit *exit,
                     usec_t now) {
    CHECK(child < t->spec.count);
    struct step s = {t, &t->children[child], &t->spec.children[child], child, now, exit};
    handler h = table[s.c->state][event];
    if (h)
        h(&s);
}

/* ---- moving the actual state toward the wanted one ---- */

static unsigned rank_of(const struct tree *t, unsigned child) {
    return t->spec.children[child].rank;
}

/* Stop the children of the last rank that has to go; false: all have ended. */
static bool stop_last_rank(struct tree *t, bool only_regroup, usec_t now) {
    unsigned last = 0;
    bool any = false;
    for (unsigned i = 0; i < t->spec.count; i++)
        if (tree_alive(t, i) && (!only_regroup || t->children[i].regroup)) {
            last = rank_of(t, i);
            any = true;
        }
    for (unsigned i = 0; any && i < t->spec.count; i++)
        if (rank_of(t, i) == last && (!only_regroup || t->children[i].regroup))
            dispatch(t, i, EVENT_STOP, NULL, now);
    return any;
}

/* Whether later ranks still have to wait for this child. */
static bool delays_later_ranks(const struct tree *t, unsigned child, usec_t now) {
    const struct tree_child *c = &t->children[child];
    if (c->state == CHILD_READY || c->state == CHILD_RETIRED || c->state == CHILD_FINISHED)
        return false;
    if (t->spec.children[child].expendable && c->failures)
        return false;
    return c->turn_at == USEC_NEVER || now - c->turn_at < t->spec.children[child].start_timeout;
}

static bool may_start(const struct tree *t, unsigned child, usec_t now) {
    const struct tree_child *c = &t->children[child];
    if (c->state != CHILD_DOWN || c->start_at > now)
        return false;
    for (unsigned i = 0; c->ordered && i < child; i++)
        if (rank_of(t, i) < rank_of(t, child) && delays_later_ranks(t, i, now))
            return false;
    return true;
}

static void start_due_children(struct tree *t, usec_t now) {
    for (unsigned i = 0; i < t->spec.count; i++)
        t->children[i].regroup = false;
    for (unsigned i = 0; i < t->spec.count; i++)
        if (may_start(t, i, now))
            dispatch(t, i, EVENT_START, NULL, now);
}

static void end(struct tree *t, int code) {
    t->phase = TREE_ENDED;
    put_effect(t, TREE_END, 0)->code = code;
}

/* Nothing is running or will start: all have finished, or need an operator. */
static bool is_over(const struct tree *t, int *code) {
    *code = 0;
    for (unsigned i = 0; i < t->spec.count; i++) {
        enum child_state s = t->children[i].state;
        if (s != CHILD_RETIRED && s != CHILD_FINISHED)
            return false;
        if (s == CHILD_RETIRED)
            *code = CHILD_EXIT_OPERATOR;
    }
    return true;
}

static void tree_settle(struct tree *t, usec_t now) {
    int code;
    if (t->phase == TREE_STOPPING && !stop_last_rank(t, false, now))
        end(t, t->exit_code);
    if (t->phase == TREE_RUNNING && !stop_last_rank(t, true, now))
        start_due_children(t, now);
    if (t->phase == TREE_RUNNING && is_over(t, &code))
        end(t, code);
}

/* ---- events ---- */

void tree_open(struct tree *t, const struct tree_spec *spec, usec_t max_gap, usec_t now) {
    CHECK(spec->count <= TREE_CHILDREN_MAX && spec->restarts_max <= TREE_RESTARTS_MAX);
    *t = (struct tree){.spec = *spec,
                       .max_gap = max_gap,
                       .ticked_at = now,
                       .instances = spec->instances,
                       .rng.state = spec->seed};
    for (unsigned i = 0; i < spec->count; i++) {
        const struct tree_adopted *a = spec->adopted ? &spec->adopted[i] : NULL;
        struct tree_child *c = &t->children[i];
        CHECK(i == 0 || spec->children[i - 1].rank <= spec->children[i].rank);
        *c = (struct tree_child){
            .ordered = true, .start_at = now, .deadline = USEC_NEVER, .turn_at = USEC_NEVER};
        c->vacant =
            spec->children[i].spare && !(a && a->instance && spec->children[i].restart == RESTART_PERMANENT);
        if (c->vacant)
            c->state = CHILD_FINISHED;
        if (!a)
            continue;
        c->restarts = a->restarts;
        memcpy(c->crashes, a->crashes, sizeof c->crashes);
        if (!a->instance)
            continue;
        /* It is running. Its deadlines start again. */
        c->instance = a->instance;
        c->started_at = a->started_at;
        c->turn_at = now;
        c->ready_at = a->ready ? now : 0;
        c->ordered = !a->ready;
        c->state = a->ready ? CHILD_READY : CHILD_STARTING;
        c->deadline = now + (a->ready ? spec->watchdog : spec->children[i].start_timeout);
    }
    t->spec.adopted = NULL;
    tree_settle(t, now);
}

void tree_ready(struct tree *t, unsigned child, usec_t now) {
    dispatch(t, child, EVENT_READY, NULL, now);
    tree_settle(t, now);
}

void tree_exited(struct tree *t, unsigned child, const struct child_exit *exit, usec_t now) {
    dispatch(t, child, EVENT_EXIT, exit, now);
    tree_settle(t, now);
}

void tree_beat(struct tree *t, unsigned child, uint64_t turns, usec_t at) {
    if (t->children[child].beat == turns)
        return;
    t->children[child].beat = turns;
    /* an earlier time would undo the last tick's allowance for a suspension */
    dispatch(t, child, EVENT_BEAT, NULL, at > t->ticked_at ? at : t->ticked_at);
}

void tree_waited(struct tree *t, unsigned child, usec_t total, usec_t now) {
    struct tree_child *c = &t->children[child];
    bool is_watched = c->state == CHILD_STARTING || c->state == CHILD_READY;
    if (!is_watched || total <= c->waited)
        return;
    usec_t since_beat = MAX(0, now + time_for_beat(t, child) - c->deadline);
    c->excused += MIN(total - c->waited, since_beat - c->excused);
    c->waited = total;
}

void tree_stopped(struct tree *t, unsigned child, bool stopped, usec_t now) {
    t->children[child].stopped_at = stopped && tree_alive(t, child) ? now : 0;
}

static usec_t deadline_of(const struct tree *t, const struct tree_child *c) {
    usec_t stopped = c->stopped_at ? c->stopped_at + t->spec.watchdog / 2 : USEC_NEVER;
    return MIN(stopped, c->deadline + c->excused);
}

usec_t tree_calm_until(const struct tree *t) {
    usec_t until = USEC_NEVER;
    for (unsigned i = 0; i < t->spec.count; i++) {
        const struct tree_child *c = &t->children[i];
        if (c->state == CHILD_FINISHED)
            continue;
        if (c->state != CHILD_READY || c->stopped_at)
            return 0;
        if (c->deadline - t->spec.watchdog / 2 < until)
            until = c->deadline - t->spec.watchdog / 2;
    }
    return until;
}

void tree_plan_sleep(struct tree *t, usec_t extra) {
    t->planned_sleep = extra;
}

void tree_tick(struct tree *t, usec_t now) {
    usec_t gap = now - t->ticked_at - t->planned_sleep;
    t->planned_sleep = 0;
    t->ticked_at = now;
    /* The supervisor was suspended: extend all deadlines by this time, instead of blaming the children. */
    for (unsigned i = 0; gap > t->max_gap && i < t->spec.count; i++) {
        struct tree_child *c = &t->children[i];
        if (c->deadline != USEC_NEVER)
            c->deadline += gap;
        if (c->stopped_at)
            c->stopped_at += gap;
        if (c->turn_at != USEC_NEVER)
            c->turn_at += gap;
    }
    for (unsigned i = 0; i < t->spec.count; i++)
        if (deadline_of(t, &t->children[i]) <= now)
            dispatch(t, i, EVENT_LATE, NULL, now);
    tree_settle(t, now);
}

void tree_replace(struct tree *t, unsigned child, usec_t now) {
    if (t->phase == TREE_RUNNING)
        dispatch(t, child, EVENT_STOP, NULL, now);
    tree_settle(t, now);
}

void tree_released(struct tree *t, unsigned child, usec_t now) {
    dispatch(t, child, EVENT_RELEASED, NULL, now);
    tree_settle(t, now);
}

void tree_set_vacant(struct tree *t, unsigned child, bool vacant, usec_t now) {
    struct tree_child *c = &t->children[child];
    c->vacant = vacant;
    if (!tree_alive(t, child))
        c->state = vacant ? CHILD_FINISHED : CHILD_DOWN;
    tree_settle(t, now);
}

void tree_move(struct tree *t, unsigned child, unsigned spare, usec_t now) {
    struct tree_child *c = &t->children[child];
    CHECK(c->state == CHILD_READY && t->children[spare].vacant && !tree_alive(t, spare));
    t->children[spare] = *c;
    t->children[spare].restarts = 0;
    t->children[spare].vacant = true;
    put_effect(t, TREE_MOVE, child)->to = spare;
    c->state = c->vacant ? CHILD_FINISHED : CHILD_DOWN;
    c->deadline = USEC_NEVER;
    c->excused = 0;
    c->stopped_at = 0;
    c->start_at = now;
    tree_settle(t, now);
}

void tree_stop(struct tree *t, int code, usec_t now) {
    if (t->phase == TREE_RUNNING)
        begin_stop(t, code);
    tree_settle(t, now);
}

void tree_forgive(struct tree *t, unsigned child, uint64_t partition) {
    for (unsigned i = 0; i < TREE_CRASHES_MAX; i++)
        if (t->children[child].crashes[i].partition == partition)
            t->children[child].crashes[i] = (struct crash_note){0};
}

usec_t tree_deadline(const struct tree *t) {
    usec_t first = USEC_NEVER;
    for (unsigned i = 0; i < t->spec.count; i++) {
        const struct tree_child *c = &t->children[i];
        if (deadline_of(t, c) < first)
            first = deadline_of(t, c);
        if (c->state == CHILD_DOWN && t->phase == TREE_RUNNING && c->start_at > t->ticked_at &&
            c->start_at < first)
            first = c->start_at;
    }
    return first;
}

bool tree_effect(struct tree *t, struct tree_effect *out) {
    if (t->effects_taken == t->effects_count) {
        t->effects_taken = t->effects_count = 0;
        return false;
    }
    *out = t->effects[t->effects_taken++];
    return true;
}

const char *child_state_text(enum child_state state) {
    static const enum state states[] = {
#define X(name, shown) STATE_##shown,
        CHILD_STATES(X)
#undef X
    };
    return (unsigned)state < CHILD_STATES_COUNT ? state_word(states[state]) : "unknown";
}

const char *death_cause_text(enum death_cause cause) {
    static const char *const texts[] = {
        [DEATH_BY_ITSELF] = "unexpected exit",
        [DEATH_REQUESTED] = "stopped on request",
        [DEATH_NOT_STOPPED] = "killed: did not stop in time",
        [DEATH_NOT_READY] = "killed: not ready in time",
        [DEATH_WATCHDOG] = "killed: event loop blocked",
        [DEATH_NOT_STARTED] = "could not be started",
    };
    return (unsigned)cause < sizeof texts / sizeof texts[0] ? texts[cause] : "unknown";
}
