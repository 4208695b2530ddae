// SPDX-License-Identifier: Apache-2.0
/* The operator of the support desk makes one call after the other, with requests like those of the library.
 * After the faults, the operator searches for every key. */
#include "base/minmax.h"
#include "base/xalloc.h"
#include "sites.h"
#include "support.h"
#include "wire/requests.h"

enum { PAUSE_US_MAX = 120000, RETRY_US = 50000, SILENCE_US = 3000000, PEEKED_MAX = 100, BODY_BYTES = 100 };
enum { RECENT_ORDERS = 30, ECHOES_OF_10000 = 3000 };
enum { HANG_US_MAX = 1500000, PROMOTION_US = 100000 };

struct support_operator {
    struct session session;
    uint64_t id, request; /* request 0: no copy waits for its reply */
    usec_t expires, next_at;
    uint32_t partition;
    bool scheduled, has_place;
    Mr__SearchPlace place;
    bool was_echoed;
    unsigned call_offs; /* ids that are still to be cancelled in a row */
    unsigned audited;   /* keys */
};

/* ---- requests ---- */

static void send_request(struct sim *s, Mr__Request__WhatCase what, void *message) {
    struct support_operator *o = s->support->operator;
    o->request = ++s->next_request;
    o->expires = s->now + REQUEST_COPY_US;
    SEND(o->session.link, request, .request = o->request, .id = o->id, .deadline_us = SILENCE_US,
         .expires = process_now(&s->processes[o->session.gateway]) + REQUEST_COPY_US, .what_case = what,
         .mailbox_show = message);
}

static void send_copy(struct sim *s) {
    struct support_operator *o = s->support->operator;
    const struct errand *e = &s->support->errand;
    char *name = (char *)SUPPORT_MAILBOX;
    if (e->kind == ERRAND_REWIND)
        send_request(s, MR__REQUEST__WHAT_SUBSCRIPTION_REWIND,
                     NEW(subscription_rewind, .mailbox = name, .name = (char *)team_names[e->team],
                         .from = e->from, .value = e->value, .dry_run = e->dry_run));
    else if (e->kind == ERRAND_CANCEL)
        send_request(s, MR__REQUEST__WHAT_MAILBOX_CANCEL,
                     NEW(mailbox_search, .name = name, .id = support_text(e->id)));
    else if (e->kind == ERRAND_PEEK)
        send_request(s, MR__REQUEST__WHAT_MAILBOX_PEEK,
                     NEW(mailbox_peek, .name = name, .subscription = (char *)team_names[TEAM_DEFAULT],
                         .partition = o->partition, .scheduled = o->scheduled, .stored = !o->scheduled,
                         .from = o->has_place ? o->place.next : 0, .messages = PEEKED_MAX,
                         .bytes = BODY_BYTES));
    else
        send_request(
            s, e->kind == ERRAND_SEARCH ? MR__REQUEST__WHAT_MAILBOX_SEARCH : MR__REQUEST__WHAT_MAILBOX_REMOVE,
            NEW(mailbox_search, .name = name, .partition = o->partition, .id = support_text(e->id),
                .key = support_text(e->key), .scheduled = o->scheduled,
                .from = o->has_place ? &o->place : NULL, .bytes = BODY_BYTES, .dry_run = e->dry_run));
}

/* False: that was the last page. */
static bool turn_page(struct support *u, const Mr__Response *m) {
    struct support_operator *o = u->operator;
    if (u->errand.kind == ERRAND_CANCEL || u->errand.kind == ERRAND_REWIND)
        return false;
    o->id = rng_next(&u->rng) | 1;
    o->has_place = m->rest || (m->next && !o->scheduled);
    if (o->has_place) {
        o->place = m->rest ? *m->rest : *NEW(search_place, .next = m->next);
        return true;
    }
    o->scheduled = !o->scheduled;
    o->partition += o->scheduled;
    return o->partition < u->settings.partitions;
}

/* As if the reply had been lost: the same rewind is requested again, while its replay runs. */
static bool echoes(struct sim *s) {
    struct support *u = s->support;
    if (u->errand.kind != ERRAND_REWIND || u->operator->was_echoed || !sim_chance(&u->rng, ECHOES_OF_10000))
        return false;
    u->operator->was_echoed = u->errand.count_is_partial = true;
    u->operator->next_at = s->now + sim_between(&u->rng, 0, 400 * USEC_MS);
    return true;
}

/* The schedule passes the cancelled job, and forgets the cancel, while the peek waits for the disk. */
static void peek_at_cancelled(struct sim *s) {
    struct support *u = s->support;
    const struct order *cancelled = NULL;
    ORDERS_EACH(u, m) {
        if (!cancelled && m->removed_at == s->now && !m->placed_at)
            cancelled = m;
    }
    if (!cancelled)
        return;
    usec_t passed_at = cancelled->stored_at + cancelled->delay + PROMOTION_US;
    if (passed_at > s->now + HANG_US_MAX)
        return;
    for (int node = 0; node < s->nodes_count; node++)
        partial_hang_reads_of(s, node, passed_at);
    support_operator_begin(s, (struct errand){.kind = ERRAND_PEEK});
    u->operator->partition = cancelled->partition;
    send_copy(s);
}

static void on_failure(struct sim *s, const Mr__Response *m) {
    struct support *u = s->support;
    sim_trace(s, "support: the errand fails: %s %s", err_name((int)m->code), m->text);
    bool is_early = m->code == ERR_NOT_FOUND;
    if (err_advice((int)m->code) == ERR_ADVICE_FATAL && !is_early)
        sim_violation(s, "live", "errand %d is refused for good: %s", (int)u->errand.kind, m->text);
    u->errand.count_is_partial = true;
    u->operator->next_at = s->now + RETRY_US;
    if (m->code == ERR_SITE)
        support_move_on(&u->operator->session);
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct sim *s = c->sim;
    struct support *u = s->support;
    struct support_operator *o = u->operator;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(c->link, frame) : NULL;
    if (!m || m->request != o->request)
        return;
    o->request = 0;
    if (m->code) {
        on_failure(s, m);
        return;
    }
    for (size_t i = 0; i < m->n_peeked; i++)
        support_check_found(s, m->peeked[i]);
    u->errand.count += m->removed ? m->removed->messages : 0;
    u->errand.count_is_partial |= m->removed && m->removed->maybe_more;
    if (m->rewound)
        u->errand.count = m->rewound->messages;
    if (m->removed && m->removed->running)
        sim_count(s, RARE_removed_running);
    if (turn_page(u, m)) {
        send_copy(s);
        return;
    }
    if (echoes(s))
        return;
    support_check_returns(s);
    u->errand.kind = ERRAND_NONE;
    o->next_at = s->now + (u->is_closing || o->call_offs ? 0 : sim_between(&u->rng, 0, PAUSE_US_MAX));
    if (u->peeks_slowly && !u->is_closing)
        peek_at_cancelled(s);
}

static void on_lost(struct session *c) {
    struct support *u = c->sim->support;
    if (u->operator->request) {
        u->operator->next_at = u->operator->expires;
        u->errand.count_is_partial = true;
    }
    u->operator->request = 0;
}

/* ---- errands ---- */

void support_operator_begin(struct sim *s, struct errand errand) {
    struct support *u = s->support;
    struct support_operator *o = u->operator;
    u->errand = errand;
    o->id = rng_next(&u->rng) | 1;
    o->partition = 0;
    o->scheduled = true;
    o->has_place = o->was_echoed = false;
    support_check_begins(s);
}

static const struct order *some_order(struct support *u, uint32_t newest) {
    return &u->orders[u->orders_count - 1 - rng_below(&u->rng, MIN(newest, u->orders_count))];
}

/* Often the job that is due next, so that the cancel races with its promotion. */
static unsigned id_to_cancel(struct sim *s) {
    struct support *u = s->support;
    const struct order *next = some_order(u, RECENT_ORDERS);
    usec_t earliest = sim_chance(&u->rng, 5000) ? USEC_NEVER : 0;
    ORDERS_EACH(u, m) {
        if (m->id && m->stored_at && !m->placed_at && !m->maybe_removed &&
            m->stored_at + m->delay < earliest) {
            earliest = m->stored_at + m->delay;
            next = m;
        }
    }
    return next->id ? next->id : 1;
}

/* A peek reads the oldest batch of the schedule first. */
static unsigned oldest_scheduled_id(const struct support *u) {
    for (const struct order *m = u->orders; m < u->orders + u->orders_count; m++)
        if (m->id && m->stored_at && !m->placed_at && !m->maybe_removed)
            return m->id;
    return 0;
}

static struct errand draw_rewind(struct sim *s) {
    struct support *u = s->support;
    struct errand e = {.kind = ERRAND_REWIND, .dry_run = sim_chance(&u->rng, 1000)};
    const struct order *start = some_order(u, u->orders_count);
    if (u->teams[TEAM_AUDIT].wanted && sim_chance(&u->rng, 3000))
        e.team = TEAM_AUDIT;
    e.from = (enum subscription_from)rng_below(&u->rng, FROM_TIME + 1);
    if (e.from == FROM_OFFSET && (u->settings.partitions > 1 || !start->placed_at))
        e.from = FROM_FIRST;
    if (!settings_retain(&u->settings))
        e.from = FROM_NEW;
    if (e.from == FROM_OFFSET)
        e.value = start->offset;
    if (e.from == FROM_TIME)
        e.value = (uint64_t)(SIM_WALL_START + s->suspended + start->published_at);
    return e;
}

static struct errand draw_errand(struct sim *s) {
    struct support *u = s->support;
    struct support_operator *o = u->operator;
    uint64_t dice = rng_below(&u->rng, 100);
    if (o->call_offs)
        return (struct errand){.kind = ERRAND_CANCEL, .id = o->call_offs--};
    if (u->peeks_slowly && dice % 2 && oldest_scheduled_id(u))
        return (struct errand){.kind = ERRAND_CANCEL, .id = oldest_scheduled_id(u)};
    if (dice < 5 && u->delayed_of_10000 > 5000)
        o->call_offs = SUPPORT_IDS; /* so that most of the schedule is cancelled */
    if (dice < 30)
        return (struct errand){.kind = ERRAND_CANCEL, .id = id_to_cancel(s)};
    if (dice < 48 && u->rewinds_count < SUPPORT_REWINDS_MAX - 1)
        return draw_rewind(s);
    if (dice < 54)
        return (struct errand){.kind = ERRAND_PEEK};
    const struct order *m = sim_chance(&u->rng, 4000) ? support_clients_held(u) : NULL;
    if (!m)
        m = some_order(u, sim_chance(&u->rng, 5000) ? RECENT_ORDERS : u->orders_count);
    struct errand e = {.kind = dice < 74 ? ERRAND_SEARCH : ERRAND_REMOVE, .dry_run = dice >= 96};
    if (m->id && sim_chance(&u->rng, 7000))
        e.id = m->id;
    else
        e.key = m->key;
    return e;
}

void support_operator_tick(struct sim *s) {
    struct support *u = s->support;
    struct support_operator *o = u->operator;
    if (u->is_paused || (o->request && s->now > o->expires + SILENCE_US)) {
        session_break(&o->session, 0);
        session_advance(&o->session);
    }
    if (u->is_paused)
        return;
    if (s->sites && !o->session.link)
        o->session.generation = s->sites->generation;
    session_tick(&o->session);
    if (!o->session.open || o->request || s->now < o->next_at)
        return;
    if (!u->errand.kind && !u->is_closing && u->orders_count)
        support_operator_begin(s, draw_errand(s));
    if (!u->errand.kind && s->publishers_stopped && o->audited < SUPPORT_KEYS)
        support_operator_begin(s, (struct errand){.kind = ERRAND_SEARCH, .key = ++o->audited});
    if (u->errand.kind)
        send_copy(s);
}

bool support_operator_has_audited(const struct support *u) {
    return u->operator->audited == SUPPORT_KEYS && !u->errand.kind;
}

void support_operator_start(struct sim *s) {
    static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};
    struct support_operator *o = s->support->operator= xcalloc(1, sizeof *o);
    support_session_start(s, &o->session, &calls, o);
}
