// SPDX-License-Identifier: Apache-2.0
/*
 * The invariant unbound: a mailbox without a subscription answers a publish with NO_ROUTE, and never does so
 * once the creation of a subscription has returned.
 *
 * The probe names an earlier batch that no leader knows. So it is never stored, and a leader that would take
 * the publisher's messages answers FORGOTTEN.
 */
#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"
#include "jobs.h"
#include "wire/requests.h"

enum { TICK_US = 20000, SEEDS_OF_10000 = 3000, SUBSCRIBE_US_MAX = 4000000 };

static char name[] = "unbound";

enum stage { WITHOUT_SUBSCRIPTION, SUBSCRIBING, SUBSCRIBED };

struct unbound {
    struct session session;
    struct rng rng;
    enum stage stage;
    uint64_t mailbox; /* 0: it does not exist yet */
    uint64_t request; /* the probe or creation that waits for its reply; 0: none */
    usec_t subscribes_at;
};

static void probe(struct sim *s, struct unbound *o) {
    struct batch_builder builder = {0};
    Mr__Publish m = MR__PUBLISH__INIT;
    m.request = o->request = ++s->next_request;
    m.mailbox_id = o->mailbox;
    CHECK(batch_add(&builder, NULL, 0, NULL, 0, "x", 1) == ERR_OK);
    batch_finish(&builder, &(struct producer_id){{1}}, m.request + 1, m.request, s->now + SIM_WALL_START, 0);
    struct body *body = body_copy(builder.data, builder.size);
    frame_send_publish(o->session.link, &m, &body, 1);
    body_drop(body);
    batch_builder_free(&builder);
}

static void subscribe(struct sim *s, struct unbound *o) {
    o->stage = SUBSCRIBING;
    o->request = ++s->next_request;
    SEND(o->session.link, request, .request = o->request, .id = rng_next(&o->rng) | 1,
         .expires = process_now(&s->processes[o->session.gateway]) + REQUEST_COPY_US,
         .what_case = MR__REQUEST__WHAT_SUBSCRIPTION_CREATE,
         .subscription_create = NEW(subscription_create, .mailbox = name, .name = name));
}

static void on_refused(struct sim *s, struct unbound *o, enum err code) {
    o->request = 0;
    if (code == ERR_NO_ROUTE && o->stage == SUBSCRIBED)
        sim_violation(s, "unbound", "a publish has no route after the creation of a subscription");
    if (code == ERR_FORGOTTEN && o->stage == WITHOUT_SUBSCRIPTION)
        sim_violation(s, "unbound", "a mailbox without a subscription would confirm a publish");
    if (code == ERR_NO_ROUTE)
        sim_count(s, RARE_refused_unbound);
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct unbound *o = c->owner;
    const Mr__Receipts *all = frame->type == FRAME_RECEIPTS ? frame_read_receipts(c->link, frame) : NULL;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(c->link, frame) : NULL;
    for (size_t i = 0; all && i < all->n_refused; i++)
        if (all->refused[i]->request == o->request)
            on_refused(c->sim, o, (enum err)all->refused[i]->code);
    if (!m || m->request != o->request)
        return;
    o->request = 0;
    if (m->code != ERR_OK)
        return;
    o->stage = SUBSCRIBED;
    probe(c->sim, o);
}

static void on_lost(struct session *c) {
    ((struct unbound *)c->owner)->request = 0;
}

static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};

static void find_or_create(struct sim *s, struct unbound *o) {
    struct process *p = sim_leading_controller(s);
    const struct metadata_mailbox *found = p ? metadata_mailbox_named(controller_metadata(p), name) : NULL;
    struct command c = {.type = COMMAND_MAILBOX_CREATE};
    if (found)
        o->mailbox = found->id;
    if (found || !p)
        return;
    name_copy(c.mailbox_create.name, name);
    settings_default(&c.mailbox_create.settings);
    c.mailbox_create.settings.no_default = true;
    controller_request(p, &c);
    free(c.mailbox_create.placing);
}

static void on_tick(struct sim *s, struct event *e) {
    struct unbound *o = s->clients->unbound;
    if (s->faults_over)
        return;
    sim_at(s, s->now + TICK_US, on_tick);
    session_tick(&o->session);
    if (!o->mailbox)
        find_or_create(s, o);
    if (!o->mailbox || !o->session.open || o->request)
        return;
    if (o->stage != SUBSCRIBED && s->now >= o->subscribes_at)
        subscribe(s, o);
    else
        probe(s, o);
}

void unbound_start(struct sim *s) {
    struct rng rng = {s->seed ^ 0x756E626Fu};
    if (s->swarm.older_level || !sim_chance(&rng, SEEDS_OF_10000))
        return;
    struct unbound *o = s->clients->unbound = xcalloc(1, sizeof *o);
    o->rng = rng;
    o->subscribes_at = s->now + sim_between(&o->rng, 0, SUBSCRIBE_US_MAX);
    o->session.gateway = sim_gateway(s, (int)rng_below(&o->rng, (uint64_t)s->gateways_count))->id;
    session_start(&o->session, s, &calls, o);
    sim_at(s, s->now, on_tick);
}
