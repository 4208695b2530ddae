// SPDX-License-Identifier: Apache-2.0
/* The theme `workers`: draws the mailbox, the workers and the jobs, and tells the seed's story. */
#include "workers.h"

#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"

enum {
    POLL_US = 50000,
    START_US_MAX = 10000000,
    QUIET_US = 1500000, /* at the end, so that a job has time to spin */
    TRICKLE_US = 150000,
    HUNG_TIMEOUT_US = 4000000,
    QUORUM_LIMIT = 25, /* beyond the prompt retries of a quorum queue without a limit */
    PRIORITIES = 3,
    FEW_BAD_JOBS = 3,
    BAD_JOBS_MAX = 30,
    OWN_KEYS = 'A', /* a bad job with a key of its own has this one, or a later one */
    DEPLOYED_JOBS = 60,
    DEPLOYMENT_STEP_US = 2000000
};

#define X(name) #name,
static const char *const mode_names[] = {WORKERS_MODES(X)}, *const story_names[] = {WORKERS_STORIES(X)};
const char *const task_kind_names[] = {TASK_KINDS(X)}, *const worker_kind_names[] = {WORKER_KINDS(X)};
#undef X

static const char target_name[] = "failed";

static uint32_t one_to(struct sim *s, uint32_t most) {
    return 1 + (uint32_t)rng_below(&s->story, most);
}

/* ---- the cluster and the mailbox ---- */

static enum workers_story draw_story(struct sim *s, enum workers_mode mode) {
    bool shares_workers = mode != MODE_exclusive && mode != MODE_quorum;
    bool has_keys = mode == MODE_key || mode == MODE_ordered_keys || mode == MODE_key_limit;
    if (mode == MODE_key_limit && sim_chance(&s->story, 3000))
        return sim_chance(&s->story, 6000) ? STORY_outage : STORY_flood;
    if (shares_workers && sim_chance(&s->story, 1000))
        return STORY_backlog;
    return shares_workers && !has_keys && sim_chance(&s->story, 1200) ? STORY_deployment : STORY_mixed;
}

void workers_draw(struct sim *s) {
    struct workers *u = s->workers = xcalloc(1, sizeof *u);
    s->story = (struct rng){rng_next(&s->rng)};
    u->mode = (enum workers_mode)(s->seed % MODES);
    u->story = draw_story(s, u->mode);
    s->nodes_count = sim_chance(&s->story, 2000) ? 3 : 1;
    s->shards_per_node = 1;
    s->swarm.slow_percent = 0;
    s->swarm.delay_max = MIN(s->swarm.delay_max, USEC_MS);
    s->swarm.sync_max = MIN(s->swarm.sync_max, 2 * USEC_MS);
}

static void draw_settings(struct sim *s, struct mailbox_settings *to) {
    const struct workers *u = s->workers;
    settings_default(to);
    name_copy(to->dead_letter, target_name);
    to->replicas = (uint32_t)s->nodes_count;
    to->partitions = u->mode != MODE_quorum && u->story != STORY_flood && sim_chance(&s->story, 2000) ? 2 : 1;
    to->dispatch = u->mode == MODE_least_loaded ? DISPATCH_LEAST_LOADED
                   : u->mode == MODE_key        ? DISPATCH_KEY
                   : u->mode == MODE_exclusive  ? DISPATCH_EXCLUSIVE
                                                : DISPATCH_ROUND_ROBIN;
    to->ordered_keys = u->mode == MODE_ordered_keys;
    to->key_limit = u->mode == MODE_key_limit ? 1 + one_to(s, 3) : 0;
    to->priorities = u->mode == MODE_priorities ? PRIORITIES : 0;
    to->quorum = to->limit_ready = u->mode == MODE_quorum;
    to->max_messages = u->story == STORY_flood ? FLOODED_MESSAGES_MAX : 0;
    if (settings_by_key(to))
        to->route = ROUTE_KEY;
    if (u->story != STORY_outage && sim_chance(&s->story, 6000))
        to->max_deliveries = to->quorum && sim_chance(&s->story, 5000) ? QUORUM_LIMIT : 2 + one_to(s, 3);
    if (u->story == STORY_backlog && to->max_deliveries) /* its flaky jobs need three attempts */
        to->max_deliveries += 5;
    for (int i = 0; i < u->count; i++)
        if (u->all[i].kind == WORKER_hung)
            to->ack_timeout = HUNG_TIMEOUT_US;
}

static void pass(struct sim *s, usec_t time) {
    for (usec_t end = s->now + time; s->now < end;) {
        sim_until(s, s->now + POLL_US);
        workers_check_times(s);
    }
}

static const struct metadata_mailbox *create(struct sim *s, const char *name,
                                             const struct mailbox_settings *settings) {
    for (usec_t end = s->now + START_US_MAX; s->now < end; sim_until(s, s->now + POLL_US)) {
        struct process *p = sim_leading_controller(s);
        const struct metadata_mailbox *found = metadata_mailbox_named(controller_metadata(p), name);
        if (found)
            return found;
        struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.settings = *settings};
        name_copy(c.mailbox_create.name, name);
        controller_request(p, &c);
        free(c.mailbox_create.placing);
    }
    sim_violation(s, "live", "the mailbox %s is not created", name);
}

/* As one of the clients' mailboxes, it is subject to the checks of order and keys. */
static void create_mailboxes(struct sim *s) {
    struct box *b = &s->clients->boxes[s->clients->boxes_count++];
    struct mailbox_settings plain;
    settings_default(&plain);
    plain.replicas = (uint32_t)s->nodes_count;
    create(s, target_name, &plain);
    strcpy(b->name, "jobs");
    strcpy(b->subscriptions[b->subscriptions_count++], "default");
    draw_settings(s, &b->settings);
    const struct metadata_mailbox *created = create(s, b->name, &b->settings);
    b->id = created->id;
    b->first_partition = (int)created->partitions[0];
}

/* ---- workers ---- */

static struct worker *add_worker(struct sim *s, enum worker_kind kind, uint32_t threads, uint32_t prefetch) {
    struct worker *w = &s->workers->all[s->workers->count++];
    *w = (struct worker){.kind = kind, .threads = threads, .prefetch = prefetch};
    w->failure_time = sim_between(&s->story, 0, sim_chance(&s->story, 7000) ? 0 : 100 * USEC_MS);
    return w;
}

static void draw_deployment(struct sim *s) {
    s->workers->threads = 16;
    add_worker(s, WORKER_killed, 1, DEPLOYED_JOBS);
    add_worker(s, WORKER_killed, 1, DEPLOYED_JOBS)->starts_at = USEC_NEVER;
    add_worker(s, WORKER_healthy, s->workers->threads, DEPLOYED_JOBS)->starts_at = USEC_NEVER;
}

/* The bad ones come first, so that one of them gets the role under exclusive dispatch. */
static void draw_workers(struct sim *s) {
    struct workers *u = s->workers;
    uint32_t bad =
        u->story == STORY_outage || u->story == STORY_flood || sim_chance(&s->story, 2500) ? 0 : one_to(s, 2);
    uint32_t healthy = one_to(s, 3), threads = one_to(s, 3);
    for (uint32_t i = 0; i < bad; i++)
        add_worker(s, (enum worker_kind)one_to(s, WORKER_hung), 1, one_to(s, 4));
    for (uint32_t i = 0; i < healthy; i++)
        add_worker(s, WORKER_healthy, threads, threads * one_to(s, 2))->starts_at =
            u->story == STORY_flood ? USEC_NEVER : 0;
    u->threads = u->mode == MODE_exclusive ? threads : healthy * threads;
}

static void await_workers(struct sim *s) {
    usec_t end = s->now + START_US_MAX;
    for (const struct worker *w = s->workers->all; w < s->workers->all + s->workers->count; w++) {
        while (w->starts_at != USEC_NEVER && !w->is_subscribed) {
            if (s->now > end)
                sim_violation(s, "live", "a worker cannot subscribe");
            pass(s, POLL_US);
        }
    }
    pass(s, USEC_S);
}

/* ---- jobs ---- */

static struct task *add_task(struct sim *s, enum task_kind kind, char key, usec_t duration) {
    struct workers *u = s->workers;
    const struct mailbox_settings *settings = workers_settings(s);
    CHECK(u->tasks_count < TASKS_MAX);
    struct task *t = &u->tasks[u->tasks_count++];
    *t = (struct task){.kind = kind, .duration = duration, .allowance = USEC_NEVER};
    t->key = settings_by_key(settings) ? key : 0;
    t->partition = (uint32_t)(t->key ? t->key : u->tasks_count / 8) % settings->partitions;
    /* Users ask for priorities, so a retry of a higher one may hold good jobs back. */
    if (settings->priorities && u->story == STORY_mixed && !task_is_bad(t))
        t->priority = (uint8_t)rng_below(&s->story, PRIORITIES);
    u->kinds_drawn |= task_is_bad(t) ? 1u << kind : 0;
    return t;
}

static char some_key(struct sim *s) {
    return (char)('a' + rng_below(&s->story, SIM_KEYS));
}

static void add_good_tasks(struct sim *s, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        add_task(s, TASK_good, some_key(s), sim_between(&s->story, 2 * USEC_MS, 20 * USEC_MS));
}

/* The first ones share the key "a" with good jobs: under a key limit, they may take all its places. */
static void add_bad_tasks(struct sim *s) {
    struct workers *u = s->workers;
    const struct mailbox_settings *settings = workers_settings(s);
    bool retries_go_first = u->mode == MODE_exclusive || u->mode == MODE_quorum;
    uint32_t count =
        retries_go_first ? one_to(s, FEW_BAD_JOBS) : MIN(one_to(s, 8) * u->threads, BAD_JOBS_MAX);
    uint32_t sharing = settings->key_limit ? one_to(s, settings->key_limit + 1) : sim_chance(&s->story, 5000);
    enum task_kind usual = sim_chance(&s->story, 6000) ? TASK_slow : TASK_fast;
    uint32_t crashing = sim_chance(&s->story, 3000) ? one_to(s, 2) : 0;
    uint32_t released = sim_chance(&s->story, 3000) ? one_to(s, 2) : 0;
    u->slow_time = sim_between(&s->story, 200 * USEC_MS, retries_go_first ? 300 * USEC_MS : USEC_S);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t dice = rng_below(&s->story, count - i);
        enum task_kind kind = dice < crashing              ? TASK_crashing
                              : dice < crashing + released ? TASK_released
                                                           : usual;
        crashing -= kind == TASK_crashing;
        released -= kind == TASK_released;
        add_task(s, kind, (char)(i < sharing ? 'a' : OWN_KEYS + i),
                 kind == TASK_slow ? u->slow_time : sim_between(&s->story, 0, 10 * USEC_MS));
        if (i >= sharing && sim_chance(&s->story, 2000))
            add_good_tasks(s, one_to(s, 4));
    }
}

static void finish(struct sim *s) {
    while (workers_check_times(s))
        pass(s, POLL_US);
}

static void run_wave(struct sim *s, int first) {
    sim_trace(s, "workers: a wave of %d jobs", s->workers->tasks_count - first);
    workers_allow_wave(s, first);
    finish(s);
}

/* ---- stories ---- */

/* Jobs trickle in while the worker's pauses grow, and until it has returned. */
static void mend_worker(struct sim *s, struct worker *w) {
    struct workers *u = s->workers;
    usec_t mended_at = s->now + sim_between(&s->story, 0, 12 * USEC_S);
    bool looks_slow = w->kind == WORKER_hung && u->mode == MODE_least_loaded; /* and faster ones are idle */
    bool is_awaited = u->mode != MODE_exclusive && !looks_slow;
    while (!w->mended_at || !w->has_returned) {
        add_good_tasks(s, 1);
        workers_allow_wave(s, u->tasks_count - 1);
        pass(s, TRICKLE_US);
        if (w->mended_at || s->now < mended_at)
            continue;
        sim_trace(s, "workers: worker %d is mended", (int)(w - u->all));
        w->mended_at = s->now;
        w->has_returned = !is_awaited;
    }
    finish(s);
}

static void tell_mixed(struct sim *s) {
    struct workers *u = s->workers;
    bool has_bad_worker = u->all[0].kind != WORKER_healthy;
    add_good_tasks(s, (uint32_t)rng_below(&s->story, 8));
    if (!has_bad_worker || sim_chance(&s->story, 6000))
        add_bad_tasks(s);
    add_good_tasks(s, 30);
    run_wave(s, 0);
    int first = u->tasks_count;
    add_good_tasks(s, 20 + one_to(s, 40));
    run_wave(s, first);
    if (has_bad_worker && sim_chance(&s->story, 5000))
        mend_worker(s, &u->all[0]);
    workers_allow_giving_up(s);
    finish(s);
    pass(s, QUIET_US);
}

static void tell_backlog(struct sim *s) {
    for (uint32_t i = 0, flaky = one_to(s, 3); i < flaky; i++)
        add_task(s, TASK_flaky, (char)(OWN_KEYS + i), 5 * USEC_MS);
    for (int i = 0; i < 100; i++)
        add_task(s, TASK_good, (char)('a' + i % 26), s->workers->threads * 80 * USEC_MS);
    run_wave(s, 0);
}

static void tell_outage(struct sim *s) {
    struct workers *u = s->workers;
    u->outage_began = s->now;
    u->outage_ends = s->now + sim_between(&s->story, 5 * USEC_S, 25 * USEC_S);
    for (int i = 0; i < 60; i++)
        add_task(s, TASK_good, (char)('a' + i % 3), 5 * USEC_MS);
    run_wave(s, 0);
}

static void tell_flood(struct sim *s) {
    struct workers *u = s->workers;
    for (int i = 0; i < FLOODED_MESSAGES_MAX + 10; i++)
        add_task(s, TASK_good, FLOOD_KEY, USEC_MS);
    for (int i = 1; i < SIM_KEYS; i++)
        add_task(s, TASK_good, (char)(FLOOD_KEY + i), USEC_MS);
    while (u->publisher.first < u->tasks_count)
        pass(s, POLL_US);
    for (int i = 0; i < u->count; i++)
        u->all[i].starts_at = s->now;
    run_wave(s, 0);
}

static void tell_deployment(struct sim *s) {
    struct workers *u = s->workers;
    for (int i = 0; i < DEPLOYED_JOBS; i++)
        add_task(s, TASK_good, 0, 400 * USEC_MS);
    for (int i = 1; i < u->count; i++) {
        pass(s, DEPLOYMENT_STEP_US);
        u->all[i].starts_at = s->now;
    }
    for (int i = 0; i < u->tasks_count; i++)
        u->tasks[i].since = s->now;
    run_wave(s, 0);
}

static void trace_setup(struct sim *s) {
    const struct workers *u = s->workers;
    const struct mailbox_settings *settings = workers_settings(s);
    sim_trace(s, "workers: %s, %s, %d nodes, %u partitions, max-deliveries %u, key limit %u",
              story_names[u->story], mode_names[u->mode], s->nodes_count, settings->partitions,
              settings->max_deliveries, settings->key_limit);
    for (int i = 0; i < u->count; i++)
        sim_trace(s, "workers: worker %d is %s, with %u threads and a prefetch of %u", i,
                  worker_kind_names[u->all[i].kind], u->all[i].threads, u->all[i].prefetch);
}

void workers_run(struct sim *s) {
    static void (*const stories[])(struct sim *) = {
#define X(name) tell_##name,
        WORKERS_STORIES(X)
#undef X
    };
    s->clients = xcalloc(1, sizeof *s->clients);
    if (s->workers->story == STORY_deployment)
        draw_deployment(s);
    else
        draw_workers(s);
    sim_begin(s);
    create_mailboxes(s);
    trace_setup(s);
    workers_start_clients(s);
    await_workers(s);
    stories[s->workers->story](s);
}

void workers_free(struct sim *s) {
    if (s->workers)
        body_drop(s->workers->publisher.body);
    free(s->workers);
}
