// SPDX-License-Identifier: Apache-2.0
/* The administration calls of the theme `sites`: those of the operator, and of a program that declares
 * mailboxes and exchanges all the time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "readers.h"
#include "sites.h"
#include "wire/requests.h"
#include "wire/settings_message.h"

enum { CALL_US_MAX = 30000000, REPLY_US = 10000000, RETRY_US = 100000, STEP_US = 2000, POLL_US = 150000 };
enum { AFTER_SWITCH_US = 20000000 /* an episode, and a lease after it */ };

struct definer {
    struct call call;
    struct definition *current; /* NULL: no call runs */
    usec_t next_at;
    Mr__Settings settings;
    Mr__MailboxCreate create;
    Mr__ExchangeChange change;
    struct encoder bytes;
};

/* ---- calls ---- */

static void leave_gateway(struct call *c) {
    struct sim *s = c->session.sim;
    session_break(&c->session, 0);
    if (c->site == ANY_SITE)
        session_advance(&c->session);
    else
        c->session.gateway = sim_gateway(s, site_some_node(s, c->site))->id;
}

static void call_tick(struct call *c) {
    struct sim *s = c->session.sim;
    const struct process *gateway = &s->processes[c->session.gateway];
    if (!c->running && !c->session.link)
        return;
    if ((c->site != ANY_SITE && site_of(s, gateway->node) != c->site) || s->nodes[gateway->node].lost ||
        (c->request.request && s->now > c->next_at + REPLY_US))
        leave_gateway(c);
    if (c->site != ANY_SITE) /* each command is a new program */
        c->session.generation = 0;
    session_tick(&c->session);
    if (!c->running || !c->session.open || c->request.request || s->now < c->next_at)
        return;
    c->request.request = ++s->next_request;
    c->request.expires = process_now(gateway) + REQUEST_COPY_US;
    c->next_at = s->now + REQUEST_COPY_US;
    frame_send_request(c->session.link, &c->request, NULL, 0);
}

static void on_frame(struct session *session, const struct frame *frame) {
    struct call *c = session->owner;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(session->link, frame) : NULL;
    if (!m || m->request != c->request.request)
        return;
    mr__response__free_unpacked(c->response, NULL);
    c->response = mr__response__unpack(NULL, frame->header_size, frame->header);
    c->request.request = 0;
    c->running = m->code && !c->once && err_advice((int)m->code) == ERR_ADVICE_RETRY;
    c->next_at = session->sim->now + RETRY_US;
    if (m->code)
        sim_trace(session->sim, "request %d fails: %s", (int)c->request.what_case, m->text);
    if (c->running)
        leave_gateway(c);
}

static void on_lost(struct session *session) {
    struct call *c = session->owner;
    c->request.request = 0;
}

static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};

void call_begin(struct call *c, int site, Mr__Request__WhatCase what, void *message) {
    struct sim *s = c->session.sim;
    c->request = *NEW(request, .id = rng_next(&s->work) | 1, .deadline_us = REPLY_US, .what_case = what,
                      .mailbox_show = message);
    c->site = site;
    c->running = true;
    c->once = false;
    c->began = c->next_at = s->now;
}

const Mr__Response *call_wait(struct call *c) {
    struct sim *s = c->session.sim;
    while (c->running) {
        if (s->now - c->began > CALL_US_MAX)
            sim_violation(s, "live", "request %d has no result: %s", (int)c->request.what_case,
                          c->response ? c->response->text : "");
        sim_until(s, s->now + STEP_US);
    }
    return c->response;
}

void call_elsewhere(struct call *c) {
    struct sim *s = c->session.sim;
    leave_gateway(c);
    sim_until(s, s->now + POLL_US);
    call_begin(c, c->site, c->request.what_case, c->request.mailbox_show);
}

const Mr__Response *call_insist(struct call *c) {
    struct sim *s = c->session.sim;
    for (usec_t until = s->now + CALL_US_MAX; call_wait(c)->code;) {
        if (c->response->code == ERR_INVALID && s->sites->switching) /* the site is the active one by now */
            break;
        if (c->response->code != ERR_UNSAFE || s->now > until)
            sim_violation(s, "live", "request %d is refused: %s", (int)c->request.what_case,
                          c->response->text);
        call_elsewhere(c);
    }
    return c->response;
}

const Mr__Response *operator_call(struct sim *s, int site, Mr__Request__WhatCase what, void *message) {
    call_begin(&s->sites->calls[0], site, what, message);
    const Mr__Response *r = call_wait(&s->sites->calls[0]);
    if (r->code)
        sim_violation(s, "live", "request %d is refused: %s", (int)what, r->text);
    return r;
}

const Mr__SiteStatus *operator_status(struct sim *s, int site) {
    static const Mr__SiteStatus unknown = MR__SITE_STATUS__INIT;
    Mr__ClusterStatusGet what = MR__CLUSTER_STATUS_GET__INIT;
    const Mr__ClusterStatus *all =
        operator_call(s, site, MR__REQUEST__WHAT_CLUSTER_STATUS, &what)->cluster_status;
    const Mr__SiteStatus *status = all->sites ? all->sites : &unknown;
    sim_trace(s, "status at %s: %s is active, %s, safe point %lld ms, %llu incomplete", all->node,
              status->active, status->state, (long long)(sites_time(status->safe_point_us) / USEC_MS),
              (unsigned long long)status->incomplete);
    return status;
}

const Mr__SiteStatus *operator_await(struct sim *s, int site, const char *state) {
    for (usec_t until = s->now + CALL_US_MAX;; sim_until(s, s->now + POLL_US)) {
        const Mr__SiteStatus *status = operator_status(s, site);
        if (strcmp(status->state, state) == 0)
            return status;
        if (s->now > until)
            sim_violation(s, "live", "the state at %s stays '%s' instead of '%s'", site_names[site],
                          status->state, state);
    }
}

/* ---- definitions ---- */

static struct definition *add_definition(struct sites *t, int box) {
    static const char *const chain[BOX_LATE] = {"dead", "results", "steps", "jobs", "memory"};
    struct definition *d = &t->definitions[t->definitions_count++];
    d->box = box;
    if (box == NO_BOX || box >= BOX_LATE)
        snprintf(d->name, sizeof d->name, "late%d", t->definitions_count);
    else
        snprintf(d->name, sizeof d->name, "%s", chain[box]);
    return d;
}

static void create_mailbox(struct sim *s, struct definer *o, int box) {
    struct box *b = clients_box(s, box);
    o->current = add_definition(s->sites, box);
    strcpy(b->name, o->current->name);
    settings_default(&b->settings);
    b->settings.max_deliveries = 0;
    if (box > BOX_DEAD && box <= BOX_JOBS && sim_chance(&s->work, 3000))
        b->settings.partitions = 2 + (uint32_t)rng_below(&s->work, SITE_PARTITIONS_MAX - 1);
    if (box == BOX_MEMORY)
        b->settings.durability = DURABILITY_NONE;
    if (box == BOX_JOBS) {
        b->settings.dedup_window = 3600 * USEC_S;
        name_copy(b->settings.dead_letter, clients_box(s, BOX_DEAD)->name);
    }
    /* Readers of a backlog would fill a slow link by themselves, and retention would keep it from shrinking.
     */
    bool gets_backlog = box == BOX_RESULTS && s->sites->backlog_is_due;
    if (box < BOX_LATE && !gets_backlog)
        sim_readers_draw_box(s, b);
    settings_fill_message(&b->settings, &o->settings);
    o->create = *NEW(mailbox_create, .name = b->name, .settings = &o->settings);
    call_begin(&o->call, ANY_SITE, MR__REQUEST__WHAT_MAILBOX_CREATE, &o->create);
}

static void change_exchange(struct sim *s, struct definer *o) {
    struct definition *d = &s->sites->definitions[rng_below(&s->work, (uint64_t)s->sites->definitions_count)];
    if (d->box == NO_BOX && d->created.at && !d->deleting)
        d->deleting = true;
    else
        d = add_definition(s->sites, NO_BOX);
    struct exchange_change change = {.action = d->deleting ? EXCHANGE_DELETE : EXCHANGE_CREATE};
    name_copy(change.exchange, d->name);
    o->bytes.size = 0;
    exchange_change_encode(&change, &o->bytes);
    o->current = d;
    o->change = *NEW(exchange_change, .exchange = d->name, .change = {o->bytes.size, o->bytes.data});
    call_begin(&o->call, ANY_SITE, MR__REQUEST__WHAT_EXCHANGE_CHANGE, &o->change);
}

static void definition_ended(struct sim *s, struct definer *o) {
    struct definition *d = o->current;
    const Mr__Response *r = o->call.response;
    struct moment now = {s->now, o->call.session.generation};
    o->current = NULL;
    o->next_at = s->now + sim_between(&s->work, 0, 1500 * USEC_MS);
    if (r->code == ERR_NOT_FOUND && d->deleting && d->created.generation < now.generation)
        return;
    if (r->code)
        sim_violation(s, "live", "a change of %s is refused: %s", d->name, r->text);
    sim_trace(s, "%s is %s in generation %u", d->name, d->deleting ? "deleted" : "created", now.generation);
    *(d->deleting ? &d->deleted : &d->created) = now;
    const struct process *p = sim_controller(s, s->processes[o->call.session.gateway].node);
    const struct metadata_mailbox *found =
        p->up ? metadata_mailbox_named(controller_metadata(p), d->name) : NULL;
    if (!found)
        return;
    struct box *b = clients_box(s, d->box);
    b->created = true;
    b->id = found->id;
    if (d->box < BOX_LATE) /* the ids of later partitions differ between generations */
        b->first_partition = (int)found->partitions[0];
    s->sites->box_generation[d->box] = now.generation;
}

void operator_create_chain(struct sim *s) {
    struct definer *o = s->sites->definer;
    int last = sim_chance(&s->work, 2500) ? BOX_MEMORY : BOX_JOBS;
    for (int box = 0; box <= last; box++) {
        create_mailbox(s, o, box);
        call_wait(&o->call);
        definition_ended(s, o);
    }
    s->clients->boxes_count = BOX_LATE;
}

/* A change of exchanges waits for the lease of a lost active node. So it does for a node that has failed soon
 * after a switch, before it could give up its lease. */
static bool awaits_lease(struct sim *s) {
    const struct sites *t = s->sites;
    struct process *leading = sim_leading_controller(s);
    bool switched = leading && t->switched_at && s->now < t->switched_at + AFTER_SWITCH_US;
    for (int node = 0; node < s->nodes_count; node++)
        if (site_of(s, node) == t->active ? s->nodes[node].lost
                                          : switched && controller_expects_lease(leading, node))
            return true;
    return false;
}

void operator_tick(struct sim *s) {
    struct sites *t = s->sites;
    struct definer *o = t->definer;
    call_tick(&t->calls[0]);
    call_tick(&t->calls[1]);
    call_tick(&o->call);
    if (!s->clients->boxes_count)
        return;
    if (o->call.running && o->current->box == NO_BOX && awaits_lease(s))
        o->call.began = s->now;
    if (o->call.running)
        site_check_wait(s, o->call.began, "a declaration");
    if (!o->call.running && o->current)
        definition_ended(s, o);
    if (o->current || s->now < o->next_at || s->publishers_stopped || t->definitions_count == DEFINITIONS_MAX)
        return;
    if (s->clients->boxes_count < SIM_MAILBOXES_MAX && sim_chance(&s->work, 1500))
        create_mailbox(s, o, s->clients->boxes_count++);
    else
        change_exchange(s, o);
}

bool operator_done(const struct sim *s) {
    return !s->sites->definer->current;
}

void operator_start(struct sim *s) {
    struct sites *t = s->sites;
    t->definer = xcalloc(1, sizeof *t->definer);
    struct call *all[] = {&t->calls[0], &t->calls[1], &t->definer->call};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        all[i]->session.gateway = sim_gateway(s, site_some_node(s, 0))->id;
        session_start(&all[i]->session, s, &calls, all[i]);
    }
}

void operator_free(struct sim *s) {
    struct sites *t = s->sites;
    mr__response__free_unpacked(t->calls[0].response, NULL);
    mr__response__free_unpacked(t->calls[1].response, NULL);
    mr__response__free_unpacked(t->definer->call.response, NULL);
    encoder_free(&t->definer->bytes);
    free(t->definer);
}
