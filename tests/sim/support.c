// SPDX-License-Identifier: Apache-2.0
/* Draws the mailbox of the support desk, creates it, and runs its clients. */
#include "support.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"
#include "shard/process.h"
#include "sites.h"

enum { SEEDS_OF_10000 = 1200, TICK_US = 10000, CREATE_US = 50000, LATE_US_MAX = 4000000 };
enum { SLOW_PEEK_SEEDS = 16 }; /* one of so many */
enum { SITES_WORK_US = 2000000, SITES_REST_US_MAX = 60000000, SITES_DELAY_US = 20000000 };

#define LONG_US (86400 * USEC_S) /* longer than all suspensions of a seed */

const char *const team_names[TEAMS] = {"default", "audit", "late"};

static bool forced;

void support_force(void) {
    forced = true;
}

bool support_has(const struct sim *s, uint64_t partition) {
    const struct support *u = s->support;
    return u && u->mailbox && partition - u->first_partition < u->settings.partitions;
}

/* Some texts begin like others, so only a whole one may match. */
ProtobufCBinaryData support_text(unsigned id_or_key) {
    static char texts[SUPPORT_IDS + 1][4];
    int size = id_or_key ? snprintf(texts[id_or_key], sizeof *texts, "%u", id_or_key % 100) : 0;
    return (ProtobufCBinaryData){(size_t)size, (uint8_t *)texts[id_or_key]};
}

void support_session_start(struct sim *s, struct session *c, const struct session_calls *calls, void *owner) {
    c->gateway = sim_gateway(s, (int)rng_below(&s->support->rng, (uint64_t)s->gateways_count))->id;
    session_start(c, s, calls, owner);
}

void support_move_on(struct session *c) {
    session_close(c);
    session_advance(c);
}

/* ---- the mailbox ---- */

static void draw_dispatch(const struct sim *s, struct support *u) {
    struct mailbox_settings *to = &u->settings;
    uint64_t kind = rng_below(&u->rng, 9);
    if (kind == 0)
        to->dispatch = DISPATCH_KEY;
    else if (kind == 1)
        to->dispatch = DISPATCH_EXCLUSIVE;
    else if (kind == 2)
        to->ordered_keys = true;
    else if (kind == 3)
        to->key_limit = 2;
    if (!settings_by_key(to) && sim_chance(&u->rng, 4000))
        to->priorities = 3;
    settings_imply_route(to);
}

static void draw_limits(struct support *u) {
    struct mailbox_settings *to = &u->settings;
    uint64_t kind = rng_below(&u->rng, 5);
    if (kind == 0)
        to->ttl = sim_between(&u->rng, 300 * USEC_MS, USEC_S);
    if (kind != 1 && kind != 2)
        return;
    to->max_messages = to->partitions * (20 + rng_below(&u->rng, 20));
    to->overflow = kind == 1 ? OVERFLOW_REJECT : OVERFLOW_DROP_OLDEST;
    u->delayed_of_10000 = 1000; /* scheduled messages count against the limit */
}

static void draw_mailbox(const struct sim *s, struct support *u) {
    struct mailbox_settings *to = &u->settings;
    struct err_detail detail;
    settings_default(to);
    to->partitions = sim_chance(&u->rng, 3000) ? SUPPORT_PARTITIONS_MAX : 1;
    to->replicas = 3;
    to->max_deliveries = 0;
    to->ack_timeout = sim_between(&u->rng, 500 * USEC_MS, 3 * USEC_S);
    to->dedup_window = sim_chance(&u->rng, 4000) ? LONG_US : 0;
    if (!s->sites && !s->swarm.replicated && sim_chance(&u->rng, 2000))
        to->durability = sim_chance(&u->rng, 5000) ? DURABILITY_WRITTEN : DURABILITY_NONE;
    u->keeps_all = sim_chance(&u->rng, 8000);
    if (u->keeps_all)
        to->retain_time = LONG_US;
    else if (sim_chance(&u->rng, 7000))
        to->retain_time = sim_between(&u->rng, 200 * USEC_MS, 2 * USEC_S);
    bool is_timetable = sim_chance(&u->rng, 2500); /* so many jobs wait that their batches merge */
    u->delayed_of_10000 = is_timetable ? 8000 : 2500;
    u->publish_max = is_timetable ? TICK_US : sim_between(&u->rng, 20 * USEC_MS, 80 * USEC_MS);
    u->delay_max = is_timetable ? 5 * USEC_S : sim_between(&u->rng, 200 * USEC_MS, 2 * USEC_S);
    if (s->sites && sim_chance(&u->rng, 5000))
        u->delay_max = SITES_DELAY_US;
    draw_dispatch(s, u);
    draw_limits(u);
    CHECK(settings_check(to, &detail) == ERR_OK);
    u->teams[TEAM_DEFAULT].wanted = true;
    u->teams[TEAM_AUDIT].wanted = sim_chance(&u->rng, 4000);
    u->late_at = sim_chance(&u->rng, 5000) ? s->now + sim_between(&u->rng, 0, LATE_US_MAX) : USEC_NEVER;
}

static void create_mailbox(struct process *p, const struct support *u) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.settings = u->settings};
    name_copy(c.mailbox_create.name, SUPPORT_MAILBOX);
    controller_request(p, &c);
    free(c.mailbox_create.placing);
}

static void create_subscription(struct process *p, int team) {
    struct command c = {.type = COMMAND_SUBSCRIPTION_CREATE, .subscription.from = FROM_FIRST};
    name_copy(c.subscription.mailbox, SUPPORT_MAILBOX);
    name_copy(c.subscription.name, team_names[team]);
    controller_request(p, &c);
}

static bool has_begun(const struct support *u, int team) {
    for (uint32_t i = 0; i < u->settings.partitions; i++)
        if (!u->teams[team].began_at[i])
            return false;
    return true;
}

static void on_create(struct sim *s, struct event *e) {
    struct support *u = s->support;
    struct process *p = sim_leading_controller(s);
    sim_at(s, s->now + CREATE_US, on_create);
    if (!p || u->is_paused)
        return;
    const struct metadata_mailbox *found = metadata_mailbox_named(controller_metadata(p), SUPPORT_MAILBOX);
    if (!found && !u->mailbox)
        create_mailbox(p, u);
    if (!found)
        return;
    u->mailbox = found->id;
    u->first_partition = found->partitions[0];
    u->is_ready |= !u->teams[TEAM_AUDIT].wanted || has_begun(u, TEAM_AUDIT);
    u->teams[TEAM_LATE].wanted |= u->is_ready && s->now >= u->late_at;
    for (int team = TEAM_AUDIT; team < TEAMS; team++)
        if (u->teams[team].wanted && !has_begun(u, team))
            create_subscription(p, team);
}

/* ---- the run ---- */

static void on_tick(struct sim *s, struct event *e) {
    struct support *u = s->support;
    sim_at(s, s->now + TICK_US, on_tick);
    u->is_closing |= s->publishers_stopped;
    if (!u->is_ready)
        return;
    support_clients_tick(s);
    support_operator_tick(s);
}

static void slow_down_peeks(struct sim *s) {
    sim_trace(s, "support: a slow peek follows each cancel");
    s->support->peeks_slowly = true;
    s->swarm.reads_cold = true; /* for the shards that start later */
    for (int node = 0; node < s->nodes_count; node++)
        for (int i = 0; i < s->shards_per_node; i++)
            if (sim_shard(s, node, i)->shard)
                sim_shard(s, node, i)->shard->shard.budget.cache_limit = 0;
}

/* With a generator of its own, so that other seeds do not change. */
void support_start(struct sim *s) {
    struct rng rng = {s->seed ^ 0x737570706F7274u};
    bool is_scripted = s->swarm.theme > THEME_big && !s->sites;
    if (is_scripted || !(sim_chance(&rng, SEEDS_OF_10000) || forced))
        return;
    struct support *u = s->support = xcalloc(1, sizeof *u);
    u->rng = rng;
    draw_mailbox(s, u);
    const struct mailbox_settings *m = &u->settings;
    sim_trace(s, "support: %u partitions, %s, dispatch %s, %u key places, limit %llu, ttl %lld, retain %lld",
              m->partitions, durability_name(m->durability), dispatch_name(m->dispatch),
              settings_key_places(m), (unsigned long long)m->max_messages, (long long)m->ttl,
              (long long)m->retain_time);
    if (forced && !s->sites && s->seed % SLOW_PEEK_SEEDS == SLOW_PEEK_SEEDS - 1)
        slow_down_peeks(s);
    support_clients_start(s);
    support_operator_start(s);
    sim_at(s, s->now, on_create);
    sim_at(s, s->now, on_tick);
}

bool support_done(struct sim *s, char *reason, size_t size) {
    const struct support *u = s->support;
    if (!u)
        return true;
    snprintf(reason, size, "the support desk still waits for errand %d", (int)u->errand.kind);
    if (!support_operator_has_audited(u))
        return false;
    snprintf(reason, size, "a client of the support desk still waits");
    return support_clients_are_idle(u) && support_check_drained(s, reason, size);
}

uint64_t support_dead_letters(struct sim *s) {
    struct subscription_stats t;
    uint64_t dead = 0;
    for (uint32_t i = 0; s->support && i < s->support->settings.partitions; i++) {
        const struct partition *led = checker_leading_copy(s, s->support->first_partition + i);
        for (size_t k = 0; mailbox_subscription_stats(led->mailbox, k, &t); k++)
            dead += t.dead;
    }
    return dead;
}

void support_free(struct sim *s) {
    if (!s->support)
        return;
    support_clients_free(s->support);
    free(s->support->operator);
    free(s->support);
}

/* ---- two sites ---- */

static void await_rest(struct sim *s) {
    const struct support *u = s->support;
    usec_t until = s->now + SITES_REST_US_MAX;
    while (!u->is_ready || u->errand.kind || !support_clients_are_idle(u) ||
           (u->teams[TEAM_LATE].wanted && !has_begun(u, TEAM_LATE))) {
        if (s->now > until)
            sim_violation(s, "live", "the support desk does not come to rest");
        sim_until(s, s->now + TICK_US);
    }
}

bool support_before_episodes(struct sim *s) {
    support_start(s);
    struct support *u = s->support;
    if (!u)
        return false;
    sim_until(s, s->now + SITES_WORK_US);
    u->is_closing = true;
    await_rest(s);
    u->workers_rest = true;
    if (settings_retain(&u->settings))
        support_operator_begin(s, (struct errand){.kind = ERRAND_REWIND, .from = FROM_FIRST});
    await_rest(s);
    u->is_paused = true;
    u->paused_at = s->now;
    return true;
}

void support_after_episodes(struct sim *s) {
    struct support *u = s->support;
    if (!u)
        return;
    for (int i = 0; i < s->sites->promotions_count; i++)
        u->is_affected |= s->sites->promotions[i].safe_point <= u->paused_at;
    if (s->sites->promotions_count && !u->is_affected)
        sim_count(s, SITE_removals_kept);
    u->workers_rest = u->is_paused = false;
}
