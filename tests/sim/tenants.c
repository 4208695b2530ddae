// SPDX-License-Identifier: Apache-2.0
/*
 * An operator that creates, limits, fills and deletes one virtual host, through any gateway, one call after
 * the other. It keeps a model of the host, and checks the invariant `tenant`:
 *
 *   a call has the result that the model gives, so limits are exact;
 *   after a call, the metadata equal the model: each queue has the policy, and a deleted host has left
 * nothing.
 */
#include <stdio.h>

#include "base/xalloc.h"
#include "check.h"
#include "clients.h"
#include "wire/requests.h"
#include "wire/settings_message.h"

#define HOST   "t"
#define PREFIX "vh.t."

enum { TICK_US = 20000, PAUSE_US_MAX = 150000, SEEDS_OF_10000 = 3000, QUEUES = 3 };

enum call {
    NO_CALL,
    CREATE_HOST,
    LIMIT_HOST,
    DELETE_HOST,
    DECLARE,
    DELETE_QUEUE,
    BIND,
    SET_POLICY,
    DELETE_POLICY
};

struct model {
    enum { ABSENT, PRESENT } host;
    bool limited;
    unsigned limit;         /* of queues; that of bindings is half of it */
    unsigned queues, bound; /* a bit for each */
    uint64_t length;        /* that the policy gives; 0: there is none */
};

struct tenant {
    struct session session;
    struct rng rng;
    struct model model;
    enum call call;
    unsigned number;      /* of the call's queue; or its limit or length */
    bool repeated;        /* an earlier copy or step of the call may have been applied */
    unsigned partitions;  /* ids that it has used up */
    uint64_t id, request; /* request 0: no copy waits for its reply */
    usec_t expires, next_at;
    uint64_t index; /* metadata that are as new as this have the last call */
};

static char *queue_name(unsigned number) {
    static char names[QUEUES][sizeof PREFIX "a"] = {PREFIX "a", PREFIX "b", PREFIX "c"};
    return names[number];
}

static unsigned count_of(unsigned bits) {
    return (unsigned)__builtin_popcount(bits);
}

/* ---- requests ---- */

static void send_request(struct tenant *t, Mr__Request__WhatCase what, void *message) {
    struct sim *s = t->session.sim;
    t->request = ++s->next_request;
    t->expires = s->now + REQUEST_COPY_US;
    SEND(t->session.link, request, .request = t->request, .id = t->id, .what_case = what,
         .mailbox_show = message,
         .expires = process_now(&s->processes[t->session.gateway]) + REQUEST_COPY_US);
}

static void send_host(struct tenant *t, struct encoder *e) {
    static const Mr__Request__WhatCase whats[] = {[CREATE_HOST] = MR__REQUEST__WHAT_VHOST_CREATE,
                                                  [LIMIT_HOST] = MR__REQUEST__WHAT_VHOST_UPDATE,
                                                  [DELETE_HOST] = MR__REQUEST__WHAT_VHOST_DELETE};
    struct vhost v = vhost_named(HOST);
    if (t->call == LIMIT_HOST) {
        v.limits[VHOST_QUEUES] = t->number;
        v.limits[VHOST_BINDINGS] = t->number / 2;
    }
    vhost_encode(&v, e);
    send_request(
        t, whats[t->call],
        NEW(vhost_change, .name = (char *)HOST, .record = {e->size, e->data}, .fields = vhost_fields(&v)));
}

static void send_policy(struct tenant *t, struct encoder *e) {
    struct policy p = {.name = "cap", .vhost = HOST, .pattern = "^[ab]", .fields = SETTINGS_MAX_MESSAGES};
    settings_default(&p.settings);
    p.settings.max_messages = t->number + 1;
    policy_encode(&p, e);
    send_request(t, MR__REQUEST__WHAT_POLICY_CHANGE,
                 NEW(policy_change, .name = p.name, .policy = {e->size, e->data},
                     .removed = t->call == DELETE_POLICY));
}

static void send_copy(struct tenant *t) {
    struct encoder e = {0};
    char *queue = queue_name(t->number);
    if (t->call == DECLARE) {
        struct mailbox_settings settings;
        Mr__Settings message;
        settings_default(&settings);
        settings_fill_message(&settings, &message);
        send_request(t, MR__REQUEST__WHAT_MAILBOX_CREATE,
                     NEW(mailbox_create, .name = queue, .settings = &message));
    } else if (t->call == DELETE_QUEUE) {
        send_request(t, MR__REQUEST__WHAT_MAILBOX_DELETE, NEW(mailbox_name, .name = queue));
    } else if (t->call == BIND) {
        struct exchange_change change = {.action = EXCHANGE_BIND, .exchange = PREFIX "amq.fanout"};
        name_copy(change.binding.mailbox, queue);
        exchange_change_encode(&change, &e);
        send_request(
            t, MR__REQUEST__WHAT_EXCHANGE_CHANGE,
            NEW(exchange_change, .exchange = change.exchange, .mailbox = queue, .change = {e.size, e.data}));
    } else if (t->call == SET_POLICY || t->call == DELETE_POLICY) {
        send_policy(t, &e);
    } else {
        send_host(t, &e);
    }
    encoder_free(&e);
}

/* ---- the model ---- */

static bool is_possible(const struct tenant *t, enum call call) {
    if (call == DELETE_QUEUE || call == BIND)
        return t->model.queues & 1u << t->number;
    if (call == DECLARE)
        return t->partitions < SIM_TENANT_PARTITIONS;
    if (call == SET_POLICY || call == DELETE_POLICY)
        return call == SET_POLICY || t->model.length;
    return call == CREATE_HOST || t->model.host == PRESENT;
}

static bool exceeds_limit(const struct tenant *t) {
    const struct model *m = &t->model;
    unsigned has = t->call == BIND ? m->bound : m->queues, limit = t->call == BIND ? m->limit / 2 : m->limit;
    bool adds = (t->call == BIND || t->call == DECLARE) && !(has & 1u << t->number);
    return adds && m->limited && count_of(has) >= limit;
}

static void note_success(struct tenant *t) {
    struct model *m = &t->model;
    unsigned bit = 1u << t->number;
    m->host = PRESENT;
    if (t->call == LIMIT_HOST) {
        m->limited = true;
        m->limit = t->number;
    } else if (t->call == DELETE_HOST) {
        sim_count(t->session.sim, RARE_vhosts_deleted);
        *m = (struct model){ABSENT};
    } else if (t->call == DECLARE) {
        t->partitions += !(m->queues & bit);
        m->queues |= bit;
    } else if (t->call == DELETE_QUEUE) {
        m->queues &= ~bit;
        m->bound &= ~bit;
    } else if (t->call == BIND) {
        m->bound |= bit;
    } else if (t->call != CREATE_HOST) {
        m->length = t->call == SET_POLICY ? t->number + 1 : 0;
    }
}

/* NULL: nothing. */
static const char *difference(const struct model *model, const struct metadata *m) {
    const struct vhost *v = metadata_vhost(m, PREFIX);
    for (unsigned i = 0; i < QUEUES; i++) {
        const struct metadata_mailbox *b = metadata_mailbox_named(m, queue_name(i));
        if (!b != !(model->queues & 1u << i))
            return "a queue";
        if (b && b->settings.max_messages != (i < QUEUES - 1 ? model->length : 0))
            return "the policy of a queue";
    }
    if (!policies_find(metadata_policies(m), PREFIX, POLICY_ORDINARY, "cap") != !model->length)
        return "the policy";
    if (metadata_vhost_queues(m, PREFIX) != count_of(model->queues) ||
        metadata_vhost_bindings(m, PREFIX) != count_of(model->bound))
        return "the usage";
    if (model->host == (v ? ABSENT : PRESENT))
        return "the record";
    return v && v->limits[VHOST_QUEUES] != (model->limited ? model->limit : VHOST_UNLIMITED) ? "the limit"
                                                                                             : NULL;
}

static void check_metadata(struct sim *s, const struct tenant *t) {
    for (int i = 0; i < s->nodes_count; i++) {
        const struct process *p = sim_controller(s, i);
        const struct metadata *m = p->up ? controller_metadata(p) : NULL;
        const char *differs = m && metadata_index(m) >= t->index ? difference(&t->model, m) : NULL;
        if (differs)
            sim_violation(s, "tenant", "%s differs from the confirmed calls in %s", p->name, differs);
    }
}

/* ---- calls ---- */

static void on_frame(struct session *c, const struct frame *frame) {
    struct tenant *t = c->owner;
    struct sim *s = c->sim;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(c->link, frame) : NULL;
    if (!m || m->request != t->request)
        return;
    sim_trace(s, "tenant: call %d with %u: %s %s", t->call, t->number, err_name((int)m->code), m->text);
    t->request = 0;
    bool was_step = t->call == DELETE_HOST && !m->code && m->incomplete;
    if (was_step)
        t->id = rng_next(&t->rng) | 1;
    if (was_step || (m->code && err_advice((int)m->code) == ERR_ADVICE_RETRY)) {
        t->repeated = true;
        return;
    }
    bool done_before = t->call == DELETE_HOST && t->repeated && m->code == ERR_NOT_FOUND;
    if (!done_before && m->code != (exceeds_limit(t) ? ERR_LIMIT : ERR_OK))
        sim_violation(s, "tenant", "call %d has the wrong result %s: %s", t->call, err_name((int)m->code),
                      m->text);
    if (m->code == ERR_LIMIT)
        sim_count(s, RARE_vhost_limits);
    else
        note_success(t);
    t->call = NO_CALL;
    t->next_at = s->now + sim_between(&t->rng, 0, PAUSE_US_MAX);
    t->index = check_log(s, 0)->applied;
}

static void on_lost(struct session *c) {
    struct tenant *t = c->owner;
    if (t->request) {
        t->next_at = t->expires;
        t->repeated = true;
    }
    t->request = 0;
}

static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};

static void draw_call(struct sim *s, struct tenant *t) {
    static const enum call drawn[] = {CREATE_HOST,  LIMIT_HOST, DELETE_HOST, DECLARE,
                                      DECLARE,      DECLARE,    BIND,        BIND,
                                      DELETE_QUEUE, SET_POLICY, SET_POLICY,  DELETE_POLICY};
    enum call call = drawn[rng_below(&t->rng, sizeof drawn / sizeof *drawn)];
    t->number = (unsigned)rng_below(&t->rng, QUEUES);
    t->call = is_possible(t, call) ? call : NO_CALL;
    t->id = rng_next(&t->rng) | 1;
    t->repeated = false;
}

static void on_tick(struct sim *s, struct event *e) {
    struct tenant *t = s->clients->tenant;
    sim_at(s, s->now + TICK_US, on_tick);
    session_tick(&t->session);
    if (!t->call)
        check_metadata(s, t);
    if (!t->session.open || t->request || s->now < t->next_at)
        return;
    if (!t->call && !s->faults_over)
        draw_call(s, t);
    if (t->call)
        send_copy(t);
}

void tenant_start(struct sim *s) {
    struct rng rng = {s->seed ^ 0x74656E616E74u};
    bool scripted = s->swarm.theme > THEME_big;
    if (scripted || !sim_chance(&rng, SEEDS_OF_10000))
        return;
    struct tenant *t = s->clients->tenant = xcalloc(1, sizeof *t);
    t->rng = rng;
    t->session.gateway = sim_gateway(s, (int)rng_below(&t->rng, (uint64_t)s->gateways_count))->id;
    session_start(&t->session, s, &calls, t);
    sim_at(s, s->now, on_tick);
}

bool tenant_done(struct sim *s, char *reason, size_t size) {
    const struct tenant *t = s->clients->tenant;
    if (!t || !t->call)
        return true;
    snprintf(reason, size, "call %d of the tenant has no reply", t->call);
    return false;
}
