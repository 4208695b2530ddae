// SPDX-License-Identifier: Apache-2.0
/*
 * An operator that creates and deletes one exchange in turn, with requests like those of the client library.
 * Between its calls, old copies of requests arrive. It checks two invariants:
 *
 *   final    a call that has returned has no later effect;
 *   leased   from then on, no gateway or shard has a lease on a table without that change.
 */
#include <stdio.h>

#include "base/xalloc.h"
#include "check.h"
#include "clients.h"
#include "shard/process.h"
#include "wire/requests.h"

enum { TICK_US = 20000, PAUSE_US_MAX = 400000, SEEDS_OF_10000 = 3000 };

static char name[] = "late";

struct late {
    struct session session;
    struct rng rng;
    bool calling;
    bool exists;          /* after the current call, or the last one */
    uint64_t id, earlier; /* of that call, and of the one before */
    uint64_t request;     /* the copy that waits for its reply; 0: none */
    usec_t expires;       /* of the latest copy */
    usec_t next_at;       /* the next copy or call */
    uint64_t index;       /* metadata that is as new as this has the last call */
};

/* Returns the request's number. */
static uint64_t send_copy(struct late *o, uint64_t id, bool create, usec_t expires) {
    struct sim *s = o->session.sim;
    struct exchange_change change = {.action = create ? EXCHANGE_CREATE : EXCHANGE_DELETE};
    struct encoder e = {0};
    usec_t there = process_now(&s->processes[o->session.gateway]) + expires - s->now;
    name_copy(change.exchange, name);
    exchange_change_encode(&change, &e);
    SEND(o->session.link, request, .request = ++s->next_request, .id = id, .expires = there > 0 ? there : 1,
         .what_case = MR__REQUEST__WHAT_EXCHANGE_CHANGE,
         .exchange_change = NEW(exchange_change, .exchange = name, .change = {e.size, e.data}));
    encoder_free(&e);
    return s->next_request;
}

static void check_leases(struct sim *s, const struct late *o) {
    for (int i = 0; i < s->processes_count; i++) {
        const struct process *p = &s->processes[i];
        if (!p->up || p->kind == PROCESS_CONTROLLER)
            continue;
        bool shard = p->kind == PROCESS_SHARD;
        usec_t until = shard ? p->shard->shard.contact.until : 0;
        const struct exchanges *table = shard ? &p->shard->shard.exchanges : gateway_table(p, &until);
        if (until > process_now(p) && (exchanges_find(table, name) != NULL) != o->exists)
            sim_violation(s, "leased", "%s may route by a table that lacks a confirmed change", p->name);
    }
}

static void check_metadata(struct sim *s, const struct late *o) {
    for (int i = 0; i < s->nodes_count; i++) {
        const struct process *p = sim_controller(s, i);
        const struct metadata *m = p->up ? controller_metadata(p) : NULL;
        if (m && metadata_index(m) >= o->index &&
            (exchanges_find(metadata_exchanges(m), name) != NULL) != o->exists)
            sim_violation(s, "final", "%s has applied a request after its call had returned", p->name);
    }
}

/* The opposite of the last call: the second copy of the call before it, or the only copy of a call that
 * has been given up. */
static void send_late_copy(struct sim *s, struct late *o) {
    sim_count(s, RARE_late_requests);
    if (o->earlier && sim_chance(&o->rng, 5000))
        send_copy(o, o->earlier, !o->exists, s->now + REQUEST_COPY_US);
    else
        send_copy(o, rng_next(&o->rng) | 1, !o->exists, s->now - sim_between(&o->rng, 0, USEC_S));
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct late *o = c->owner;
    struct sim *s = c->sim;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(c->link, frame) : NULL;
    if (!m || m->request != o->request)
        return;
    o->request = 0;
    if (m->code && err_advice((int)m->code) != ERR_ADVICE_RETRY)
        sim_violation(s, "final", "a repeated request has another result: %s", m->text);
    if (m->code)
        return;
    sim_trace(s, "exchange %s is %s", name, o->exists ? "created" : "deleted");
    o->calling = false;
    o->next_at = s->now + sim_between(&o->rng, 0, PAUSE_US_MAX);
    o->index = check_log(s, 0)->applied; /* the controllers that know it may be down by now */
    check_leases(s, o);
    send_late_copy(s, o);
}

static void on_lost(struct session *c) {
    struct late *o = c->owner;
    if (o->request)
        o->next_at = o->expires;
    o->request = 0;
}

static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};

static void on_tick(struct sim *s, struct event *e) {
    struct late *o = s->clients->late;
    sim_at(s, s->now + TICK_US, on_tick);
    session_tick(&o->session);
    if (!o->calling && o->id)
        check_metadata(s, o);
    if (!o->session.open || o->request || s->now < o->next_at || (!o->calling && s->faults_over))
        return;
    if (!o->calling) {
        o->calling = true;
        o->exists = !o->exists;
        o->earlier = o->id;
        o->id = rng_next(&o->rng) | 1;
    }
    o->expires = s->now + REQUEST_COPY_US;
    o->request = send_copy(o, o->id, o->exists, o->expires);
}

void late_start(struct sim *s) {
    struct rng rng = {s->seed ^ 0x6C617465u};
    if (!sim_chance(&rng, SEEDS_OF_10000))
        return;
    struct late *o = s->clients->late = xcalloc(1, sizeof *o);
    o->rng = rng;
    o->session.gateway = sim_gateway(s, (int)rng_below(&o->rng, (uint64_t)s->gateways_count))->id;
    session_start(&o->session, s, &calls, o);
    sim_at(s, s->now, on_tick);
}

bool late_done(struct sim *s, char *reason, size_t size) {
    if (!s->clients->late || !s->clients->late->calling)
        return true;
    snprintf(reason, size, "a change of an exchange has no reply");
    return false;
}
