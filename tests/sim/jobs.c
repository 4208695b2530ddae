// SPDX-License-Identifier: Apache-2.0
#include "jobs.h"

#include <string.h>

#include "check.h"
#include "shard/process.h"

enum { POLL_US = 50000 };

static const char exchange[] = "amq.fanout";

void jobs_draw_clients(struct sim *s) {
    struct clients *c = s->clients;
    if (s->swarm.theme != THEME_jobs || !sim_chance(&s->work, 3000))
        return;
    c->has_dead_letter_box = c->routes_dead_letters = c->routes_missing = true;
    c->boxes_count = ROUTED_TARGETS + 1;
    s->swarm.interval[FAULT_mailbox_delete] = 0; /* that would end a binding */
}

/* The limits of AMQP queues. With a generator of its own, so that other seeds do not change. */
static void draw_ready_limit(const struct sim *s, struct box *b) {
    struct mailbox_settings *to = &b->settings;
    struct rng dice = {~(s->seed * SIM_MAILBOXES_MAX + (uint64_t)(b - s->clients->boxes))};
    if (!sim_chance(&dice, 3000))
        return;
    uint64_t kind = rng_below(&dice, 3), least = (uint64_t)to->partitions * BATCH_MESSAGES_SIM_MAX;
    to->limit_ready = true;
    to->max_messages = kind == 0 ? least + rng_below(&dice, 40) : 0;
    to->max_bytes = kind == 1 ? 100 + rng_below(&dice, 4000) : 0;
    to->limit_zero = kind == 2;
    /* publishers repeat a refused batch forever, so only a limit that admits each batch may refuse */
    to->overflow = kind == 0 && sim_chance(&dice, 5000) ? OVERFLOW_REJECT : OVERFLOW_DROP_OLDEST;
    b->exact &= to->overflow == OVERFLOW_REJECT;
}

void jobs_draw_box(struct sim *s, struct box *b) {
    struct mailbox_settings *to = &b->settings;
    if (s->swarm.theme != THEME_jobs)
        return;
    to->durability = DURABILITY_SYNCED;
    if (b->is_dead_letter_box)
        return;
    b->message_ttl = sim_chance(&s->work, 4000);
    b->exact &= !b->message_ttl;
    b->delay_max = swarm_rate(s, 100 * USEC_MS, 4 * USEC_S);
    if (to->dispatch != DISPATCH_KEY && sim_chance(&s->work, 6000))
        to->priorities = 2 + (uint32_t)rng_below(&s->work, 3);
    if (sim_chance(&s->work, 6000))
        to->dedup_window = sim_between(&s->work, 1, 3) * USEC_S;
    if (sim_chance(&s->work, 3000)) {
        to->retry_min = 10 * USEC_MS;
        to->retry_max = 200 * USEC_MS;
    }
    if (s->clients->routes_dead_letters) {
        to->dead_letter[0] = 0;
        name_copy(to->dead_letter_exchange, exchange);
        to->max_deliveries = 1 + (uint32_t)rng_below(&s->work, 2);
    }
    if ((to->dead_letter[0] || to->dead_letter_exchange[0]) && sim_chance(&s->work, 5000))
        to->dead_letter_on = DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW;
    draw_ready_limit(s, b);
}

static bool shards_know_routes(const struct sim *s) {
    for (int i = 0; i < s->processes_count; i++) {
        const struct process *p = &s->processes[i];
        if (p->kind != PROCESS_SHARD || !p->up)
            continue;
        const struct exchange *e = exchanges_find(&p->shard->shard.exchanges, exchange);
        if (!e || e->count < ROUTED_TARGETS)
            return false;
    }
    return true;
}

/* Publishers wait for this, so that every dead letter has all targets. */
static void on_bind(struct sim *s, struct event *e) {
    struct process *p = sim_leading_controller(s);
    if (p && shards_know_routes(s)) {
        s->clients->routes_missing = false;
        sim_count(s, RARE_routed_dead_letters);
        return;
    }
    sim_at(s, s->now + POLL_US, on_bind);
    for (int i = 0; p && i < ROUTED_TARGETS; i++) {
        struct command c = {.type = COMMAND_EXCHANGE, .exchange = {.action = EXCHANGE_BIND}};
        name_copy(c.exchange.exchange, exchange);
        name_copy(c.exchange.binding.mailbox, clients_box(s, i)->name);
        controller_request(p, &c);
    }
}

void jobs_start(struct sim *s) {
    if (s->swarm.theme != THEME_jobs)
        return;
    if (s->clients->routes_dead_letters)
        sim_at(s, s->now + POLL_US, on_bind);
    else if (sim_chance(&s->work, 2000))
        owner_start(s);
    else
        unbound_start(s);
}

enum job_kind jobs_draw_batch(struct sim *s) {
    if (s->swarm.theme != THEME_jobs)
        return JOB_PLAIN;
    return sim_chance(&s->work, 5000) ? JOB_LATER : sim_chance(&s->work, 7500) ? JOB_NOW : JOB_PLAIN;
}

struct batch_attributes jobs_draw_message(struct sim *s, const struct box *b, enum job_kind kind) {
    static char id;
    struct batch_attributes a = {0};
    if (kind == JOB_PLAIN)
        return a;
    if (kind == JOB_LATER)
        a.delay = sim_between(&s->work, USEC_MS, b->delay_max);
    if (b->message_ttl && sim_chance(&s->work, 3000))
        a.ttl = sim_between(&s->work, USEC_MS, 300 * USEC_MS);
    a.priority = (uint8_t)rng_below(&s->work, 5);
    id = (char)('A' + rng_below(&s->work, JOB_IDS));
    if (sim_chance(&s->work, 4000))
        a.id = (struct batch_string){&id, 1};
    return a;
}
