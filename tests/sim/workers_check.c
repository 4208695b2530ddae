// SPDX-License-Identifier: Apache-2.0
/* The checks of the theme `workers`. README.md has their table. */
#include "check.h"
#include "model/settings/retry_defaults.h"
#include "retry_state.h"
#include "workers.h"

enum {
    PROMPT_US = 5000000,
    WORK_FACTOR = 3,      /* retries may take half of the time, and threads idle between two jobs */
    STEP_US = 10000,      /* from the end of one run to the start of the next */
    CRASHES_US = 8000000, /* for each job that crashes workers */
    CRASH_US = 1300000,   /* until the jobs of a lost worker return, and it has restarted */
    SPARE_PLACE_US = 10000000,
    GIVING_UP_US = 10000000,
    RETURN_US = 6000000,
    RETRY_US = 3000000,
    IDLE_RUNS_MAX = 30,   /* of one job, apart from probes */
    FAILURES_TO_FAIL = 3, /* in a row: then a worker counts as failing */
    FAILURES_TO_LEAD = 8, /* more, if its colleagues fail too */
    TOLERATED_PACE = 3,   /* its failures for each of theirs */
    CRASHES_TO_FAIL = 2,
    PROBES_AT_FIRST = 15, /* until the pauses have their full length */
    PROBE_PAUSE_US = 5000000
};

static int number_of(const struct sim *s, const struct task *t) {
    return (int)(t - s->workers->tasks);
}

#define TASKS_FOREACH(s, t)                                                                                  \
    for (struct task *t = (s)->workers->tasks; t < (s)->workers->tasks + (s)->workers->tasks_count; t++)

/* ---- the time that a job may take ---- */

/* Whether the user has asked that `t` waits for `earlier`. */
static bool is_behind(const struct workers *u, const struct task *t, const struct task *earlier) {
    if (earlier >= t)
        return false;
    if (u->mode == MODE_exclusive)
        return earlier->partition == t->partition;
    return (u->mode == MODE_key || u->mode == MODE_ordered_keys) && earlier->key == t->key;
}

static bool is_held_back(struct sim *s, const struct task *t) {
    TASKS_FOREACH(s, earlier)
    if (task_is_bad(earlier) && !earlier->has_ended && is_behind(s->workers, t, earlier))
        return true;
    return false;
}

/* So many runs of a job go before the jobs that were published later. */
static unsigned runs_in_place(struct sim *s, const struct task *t) {
    const struct mailbox_settings *settings = workers_settings(s);
    if (!settings->quorum || !task_is_bad(t))
        return 1;
    return settings->max_deliveries ? settings->max_deliveries : QUORUM_PROMPT_RETRIES + 1;
}

static usec_t time_for_runs(const struct sim *s, const struct task *t, unsigned runs) {
    usec_t work = t->has_ended || t->runs >= runs ? 0 : (runs - t->runs) * (t->duration + STEP_US);
    return WORK_FACTOR * work / s->workers->threads;
}

/* A job may find all threads busy, and then wait in a worker's prefetch. */
static usec_t time_for_bad_tasks(struct sim *s) {
    usec_t time = s->workers->kinds_drawn & 1u << TASK_slow ? 2 * s->workers->slow_time : 0;
    TASKS_FOREACH(s, t)
    time += t->kind == TASK_crashing && !t->has_ended ? CRASHES_US : 0;
    return time;
}

/* A key whose places are all taken by bad jobs gets one spare place after the other. */
static usec_t time_for_place(struct sim *s, const struct task *t) {
    uint32_t limit = workers_settings(s)->key_limit, bad = 0;
    TASKS_FOREACH(s, earlier)
    bad += earlier < t && earlier->key == t->key && task_is_bad(earlier) && !earlier->has_ended;
    return limit && bad >= limit ? (bad - limit + 1) * SPARE_PLACE_US : 0;
}

void workers_allow_wave(struct sim *s, int first) {
    struct workers *u = s->workers;
    usec_t outage = u->outage_ends - u->outage_began;
    usec_t time =
        PROMPT_US + time_for_bad_tasks(s) + 2 * outage + outage / 10; /* a back-off is as long again */
    TASKS_FOREACH(s, t)
    time += time_for_runs(s, t, runs_in_place(s, t));
    for (struct task *t = &u->tasks[first]; t < u->tasks + u->tasks_count; t++)
        if (!task_is_bad(t))
            t->allowance = time + time_for_place(s, t);
}

void workers_allow_giving_up(struct sim *s) {
    uint32_t limit = workers_settings(s)->max_deliveries;
    usec_t time = GIVING_UP_US + time_for_bad_tasks(s);
    TASKS_FOREACH(s, t)
    time += time_for_runs(s, t, t->runs + limit) + (t->kind == TASK_crashing ? limit * CRASH_US : 0);
    TASKS_FOREACH(s, t) {
        if (!limit || !task_is_bad(t) || t->kind == TASK_released)
            continue;
        t->since = s->now;
        t->allowance = time + time_for_place(s, t);
    }
}

static void allow_ack_timeout(struct sim *s, struct task *held) {
    TASKS_FOREACH(s, t) {
        bool waits = t == held ? !held->met_hung_worker : is_behind(s->workers, t, held);
        if (waits && t->allowance != USEC_NEVER)
            t->allowance += workers_settings(s)->ack_timeout;
    }
    held->met_hung_worker = true;
}

/* Each retry may go to a failing worker first. */
static void allow_crash(struct task *t) {
    if (t->allowance != USEC_NEVER)
        t->allowance += CRASH_US;
}

static bool check_task_time(struct sim *s, struct task *t) {
    if (t->has_ended || t->allowance == USEC_NEVER)
        return false;
    if (!t->is_stored)
        return true; /* the publisher has its own deadline */
    if (is_held_back(s, t)) {
        t->since = s->now;
        return false;
    }
    if (s->now - t->since > t->allowance)
        sim_violation(s, task_is_bad(t) ? "ended" : "prompt", "the %s job %d has not ended after %lld ms",
                      task_kind_names[t->kind], number_of(s, t), (long long)(t->allowance / USEC_MS));
    if (t->kind == TASK_flaky && t->failed_at && s->now - t->failed_at > RETRY_US)
        sim_violation(s, "prompt", "a backlog starves the retry of job %d", number_of(s, t));
    return true;
}

bool workers_check_times(struct sim *s) {
    bool waits = false;
    TASKS_FOREACH(s, t)
    waits |= check_task_time(s, t);
    for (const struct worker *w = s->workers->all; w < s->workers->all + s->workers->count; w++)
        if (w->mended_at && !w->has_returned && s->now - w->mended_at > RETURN_US)
            sim_violation(s, "mended", "the %s worker gets no job after its repair",
                          worker_kind_names[w->kind]);
    return waits;
}

/* ---- what a bad worker may cost ---- */

/* The failures of a bad worker that count, because it is not yet known as failing. */
static unsigned failures_unexcused(struct sim *s, const struct worker *w) {
    unsigned failures = w->kind == WORKER_crashing ? (CRASHES_TO_FAIL + 1) * w->prefetch : FAILURES_TO_FAIL;
    failures += 2 * s->workers->longest_row;
    if (s->workers->kinds_drawn || s->workers->had_long_row)
        failures += FAILURES_TO_LEAD;
    return failures * workers_settings(s)->partitions;
}

/* Beside bad jobs, healthy workers fail too. So only seeds without them have exact bounds. */
static bool is_plain_outlier(const struct sim *s, const struct worker *w) {
    bool fails = w->kind == WORKER_nacking || w->kind == WORKER_rejecting || w->kind == WORKER_crashing;
    return fails && worker_is_bad(w) && s->workers->story == STORY_mixed && !s->workers->kinds_drawn;
}

static void charge(struct sim *s, struct worker *w) {
    if (is_plain_outlier(s, w) && ++w->charged > failures_unexcused(s, w))
        sim_violation(s, "excused", "the %s worker has cost good jobs %u attempts",
                      worker_kind_names[w->kind], w->charged);
}

static void count_probe(struct sim *s, struct worker *w) {
    usec_t since = s->workers->first_ack_at;
    if (!since || !is_plain_outlier(s, w))
        return;
    usec_t probes = (PROBES_AT_FIRST + (s->now - since) / PROBE_PAUSE_US) * workers_settings(s)->partitions;
    if (++w->probes > failures_unexcused(s, w) + probes)
        sim_violation(s, "probed", "the %s worker has got %u jobs in %lld ms", worker_kind_names[w->kind],
                      w->probes, (long long)((s->now - since) / USEC_MS));
}

/* Under exclusive dispatch, the first failures of two bad workers meet the same job. */
static bool looks_like_poison(const struct sim *s, const struct task *t) {
    bool met_two = __builtin_popcount(t->bad_holders) > 1;
    return s->workers->mode == MODE_exclusive && met_two && worker_is_bad(t->last_holder);
}

void workers_check_given_up(struct sim *s, struct task *t) {
    struct worker *w = t->last_holder;
    bool was_open = !t->has_ended;
    sim_trace(s, "workers: job %d is given up", number_of(s, t));
    t->has_ended = true;
    if (task_is_bad(t) || !was_open || t->lacked_healthy_worker || t->was_alone_in_crash)
        return;
    bool may_cost_jobs = w->kind == WORKER_rejecting || w->kind == WORKER_crashing || looks_like_poison(s, t);
    bool may_take_last_attempt = w->kind == WORKER_nacking && s->workers->kinds_drawn & 1u << TASK_crashing;
    if ((may_cost_jobs || may_take_last_attempt) && w->tolerated) {
        w->tolerated--;
        return;
    }
    if (!may_cost_jobs || ++w->given_up > failures_unexcused(s, w))
        sim_violation(s, "spared", "the good job %d is given up at a %s worker", number_of(s, t),
                      worker_kind_names[w->kind]);
    charge(s, w);
}

/* ---- publishes, deliveries and runs ---- */

void workers_check_refused(struct sim *s, const struct task *t) {
    if (t->key != FLOOD_KEY || number_of(s, t) < FLOODED_MESSAGES_MAX * 9 / 10)
        sim_violation(s, "admitted", "job %d of key %c is refused", number_of(s, t), t->key);
}

static void check_outage(struct sim *s, const struct task *first_tried) {
    usec_t lasted = s->now - s->workers->outage_began, tried = 1;
    TASKS_FOREACH(s, t)
    tried += t->key == first_tried->key && t->last_holder;
    if (tried > workers_settings(s)->key_limit + lasted / SPARE_PLACE_US)
        sim_violation(s, "sparing", "%lld jobs of key %c are tried in an outage of %lld ms", (long long)tried,
                      first_tried->key, (long long)(lasted / USEC_MS));
}

/* A lease of a hung worker may have run out. */
static void check_key_places(struct sim *s, const struct task *t) {
    uint32_t limit = workers_settings(s)->key_limit, held = 0;
    for (const struct worker *w = s->workers->all; w < s->workers->all + s->workers->count; w++)
        for (int i = 0; w->kind != WORKER_hung && i < w->runs_count; i++)
            held += !w->runs[i].request && w->runs[i].task->key == t->key;
    if (limit && held > limit)
        sim_violation(s, "keys", "workers hold %u jobs of key %c", held, t->key);
}

static bool has_healthy_worker(const struct workers *u) {
    for (const struct worker *w = u->all; w < u->all + u->count; w++)
        if (!worker_is_bad(w) && w->is_subscribed)
            return true;
    return false;
}

void workers_check_delivery(struct sim *s, struct worker *w, struct task *t, uint32_t attempt) {
    sim_trace(s, "workers: worker %d gets the %s job %d (key %c, partition %u), attempt %u",
              (int)(w - s->workers->all), task_kind_names[t->kind], number_of(s, t), t->key ? t->key : '-',
              t->partition, attempt);
    if (!t->last_holder && s->now < s->workers->outage_ends)
        check_outage(s, t);
    if (t->last_holder && attempt > t->attempt)
        charge(s, t->last_holder);
    if (worker_is_bad(w) && w->kind == WORKER_hung)
        allow_ack_timeout(s, t);
    bool is_new_retry_of_bad_task = task_is_bad(t) && t->last_holder && attempt > t->attempt;
    if (worker_is_bad(w) && w->kind == WORKER_crashing && is_new_retry_of_bad_task)
        allow_crash(t);
    count_probe(s, w);
    check_key_places(s, t);
    w->has_returned |= w->mended_at != 0;
    t->lacked_healthy_worker = !has_healthy_worker(s->workers);
    t->was_alone_in_crash = false;
    t->bad_holders |= worker_is_bad(w) ? 1u << (w - s->workers->all) : 0;
    t->last_holder = w;
    t->attempt = attempt;
    t->failed_at = 0;
}

/* A healthy worker that has met only bad jobs cannot be told from a bad worker of a similar pace. */
static void count_row(struct workers *u, struct worker *w, enum settle_kind result) {
    if (result == SETTLE_ACK)
        u->longest_row = MAX(u->longest_row, w->row);
    w->row = result == SETTLE_ACK ? 0 : w->row + 1;
    u->had_long_row |= w->row >= FAILURES_TO_FAIL;
    for (struct worker *other = u->all; other < u->all + u->count; other++)
        other->tolerated =
            w->row < FAILURES_TO_FAIL ? 0 : MIN(other->tolerated + TOLERATED_PACE, FAILURES_TO_LEAD);
}

void workers_check_run(struct sim *s, struct worker *w, struct task *t, enum settle_kind result) {
    struct workers *u = s->workers;
    sim_trace(s, "workers: worker %d %s job %d", (int)(w - u->all),
              result == SETTLE_ACK ? "finishes" : "fails", number_of(s, t));
    t->lacked_healthy_worker |= !has_healthy_worker(u);
    if (!worker_is_bad(w)) {
        t->runs++;
        t->failed_at = s->now;
        count_row(u, w, result);
        for (int i = 0; t->kind == TASK_crashing && i < u->count; i++) /* it may restart as failing */
            u->all[i].tolerated = FAILURES_TO_LEAD;
    }
    bool may_spin = t->kind != TASK_crashing; /* a crash takes its time */
    if (may_spin && ++t->idle_runs > IDLE_RUNS_MAX + (unsigned)u->count * PROBES_AT_FIRST)
        sim_violation(s, "paced", "the %s job %d has run %u times since the last ack",
                      task_kind_names[t->kind], number_of(s, t), t->idle_runs);
    if (result != SETTLE_ACK)
        return;
    t->has_ended = true;
    if (!u->first_ack_at)
        u->first_ack_at = s->now;
    TASKS_FOREACH(s, other)
    other->idle_runs = 0;
}

/* A partition does not know what the worker held of the others. */
void workers_check_crash(const struct worker *w, const struct task *cause) {
    struct task *other = NULL;
    unsigned others = 0;
    for (const struct task_run *run = w->runs; run < w->runs + w->runs_count; run++) {
        if (run->request || run->task->partition == cause->partition)
            continue;
        other = run->task;
        others++;
    }
    if (others == 1) /* the theme has two partitions at most */
        other->was_alone_in_crash = true;
}

void workers_check_nacked(struct sim *s, const struct task_run *run) {
    const struct box *b = clients_box(s, 0);
    struct retry_state state;
    if (!b->settings.quorum || !b->settings.max_deliveries)
        return;
    const struct partition *at = checker_leading_copy(s, (uint64_t)b->first_partition + run->item.partition);
    bool is_open =
        retry_state_read(at->mailbox, run->item.epoch, b->subscriptions[0], run->item.first_offset, &state);
    if (is_open && state.backs_off && run->task->kind != TASK_released)
        sim_violation(s, "paced", "job %d loses its place in a quorum queue after %u attempts",
                      number_of(s, run->task), state.attempts);
}
