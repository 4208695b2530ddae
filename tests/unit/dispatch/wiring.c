// SPDX-License-Identifier: Apache-2.0
#include "wiring.h"

#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "events.h"
#include "gateway/core/favourites.h"
#include "tests/world/mailbox_contract.h"

#define SUBSCRIPTION "default"
#define WALL_OFFSET  (1700000000 * USEC_S)
enum {
    MAILBOX_ID = 1,
    TURN_US = 20,
    LOCAL_LINK_US = 50,
    SYNC_US = 500,
    JOB_BYTES = 100,
    JOB_BYTES_MAX = 65536
};

/* The fields of all kinds of frames. The function that receives a frame stands for its kind. */
struct frame {
    unsigned gateway, partition, worker;
    uint64_t epoch;
    void (*receive)(const struct frame *f);
    struct workload_report workload;
    union {
        struct {
            struct mailbox_hold *held;
            size_t count;
            uint32_t total_credit;
            struct consumer_role role;
        } attach;
        struct {
            uint32_t more, message_bytes, total_credit;
            bool keep;
        } lend;
        struct mailbox_settlement settle;
        struct mailbox_effect effect;
    };
};

struct leader {
    struct mailbox *box;
    struct mailbox_effects fx;
    uint64_t epoch, turns;
    usec_t turn_at;
    struct entry *log;
    size_t proposed, applied, log_capacity;
    unsigned jobs[JOBS_MAX], published; /* the job at each offset */
};

struct gateway {
    struct consumers table;
    uint64_t epochs[PARTITIONS_MAX];
    usec_t latencies[PARTITIONS_MAX];
    bool turn_due;
};

static struct {
    const struct pool *pool;
    struct rng rng;
    unsigned dispatch, batches;
    void (*deliver)(const struct delivery *d);
    struct leader leaders[PARTITIONS_MAX];
    struct gateway gateways[GATEWAYS_MAX];
    struct consumer *consumers[WORKERS_MAX];
    uint64_t session_lent_bytes[WORKERS_MAX];
    struct frame *settles; /* by the number of their request */
    size_t settles_count, settles_capacity;
} * net;

/* The broker's clock does not start at 0. */
static usec_t now(void) {
    return events_now() + 100 * USEC_S;
}

#define ID(worker) (&(struct consumer_id){{(uint8_t)((worker) + 1)}})

static unsigned worker_of(const uint8_t *id) {
    return id[0] - 1u;
}

static void to_leader(struct frame f, void (*receive)(const struct frame *f));
static void to_gateway(struct frame f, void (*receive)(const struct frame *f));

static struct frame frame_of(unsigned worker, unsigned partition) {
    return (struct frame){.gateway = worker % net->pool->gateways, .partition = partition, .worker = worker};
}

static struct consumers *table_of(const struct frame *f) {
    return &net->gateways[f->gateway].table;
}

/* ---- Attach ---- */

static void on_attach_reply(const struct frame *f) {
    consumer_attached(table_of(f), net->consumers[f->worker], f->partition);
    if (f->partition == 0)
        net->consumers[f->worker]->newcomer = false;
}

static void on_attach(const struct frame *f) {
    struct leader *l = &net->leaders[f->partition];
    const struct consumer_id *id = ID(f->worker);
    if (f->epoch == l->epoch) {
        struct mailbox_place place = {f->gateway + 1, 1};
        enum err err = mailbox_attach_as(l->box, id, place, SUBSCRIPTION, "", &f->attach.role, now(), &l->fx);
        CHECK(err == ERR_OK);
        to_gateway(*f, on_attach_reply);
        mailbox_still_held(l->box, id, SUBSCRIPTION, f->attach.held, f->attach.count, now(), &l->fx);
        mailbox_hold(l->box, id, SUBSCRIPTION, f->attach.held, f->attach.count, now(), &l->fx);
        mailbox_workload(l->box, id, SUBSCRIPTION, &f->workload, now(), &l->fx);
        mailbox_total_credit(l->box, id, SUBSCRIPTION, f->attach.total_credit, 0);
    }
    free(f->attach.held);
}

static void send_attach(struct consumer *c, unsigned partition) {
    const struct unacked *unacked = &c->parts[partition].unacked;
    struct frame f = frame_of(worker_of(c->key.id), partition);
    f.attach.role =
        (struct consumer_role){.newcomer = c->newcomer, .automatic = c->automatic, .hung = c->hung};
    f.workload = favourites_report(&c->parts[partition], now());
    f.attach.total_credit = c->credit;
    f.attach.count = unacked->count;
    f.attach.held = xcalloc(unacked->count + 1, sizeof *f.attach.held);
    for (size_t i = 0; i < unacked->count; i++) {
        const struct unacked_range *r = unacked_at(unacked, i);
        f.attach.held[i] = (struct mailbox_hold){r->first, r->count, r->epoch, r->number};
    }
    consumer_attaching(table_of(&f), c, partition, net->gateways[f.gateway].epochs[partition]);
    to_leader(f, on_attach);
}

void wiring_subscribe(unsigned worker) {
    const struct pool *p = net->pool;
    struct consumer *c =
        consumers_add(&net->gateways[worker % p->gateways].table, MAILBOX_ID, SUBSCRIPTION, p->partitions,
                      ID(worker)->bytes, "", p->workers[worker].prefetch, &net->session_lent_bytes[worker]);
    c->newcomer = true;
    c->any_order = true;
    consumer_set_automatic(c, p->workers[worker].acks == ACKS_AUTOMATIC);
    workload_init(&c->workload, 0, now());
    c->group->by_load = net->dispatch == DISPATCH_LEAST_LOADED;
    c->eager = p->partitions == 1;
    net->consumers[worker] = c;
    for (unsigned i = 0; i < p->partitions; i++)
        send_attach(c, i);
}

static void on_attach_done(const struct frame *f) {
    struct leader *l = &net->leaders[f->partition];
    mailbox_presented(l->box, f->gateway + 1, now(), &l->fx);
}

static void on_new_leader(const struct frame *f) {
    const struct group *group = consumers_group(table_of(f), MAILBOX_ID, SUBSCRIPTION);
    net->gateways[f->gateway].epochs[f->partition] = f->epoch;
    for (struct consumer *c = group ? group->consumers : NULL; c; c = c->next) {
        consumer_idle(table_of(f), c, f->partition);
        send_attach(c, f->partition);
    }
    to_leader(*f, on_attach_done);
}

/* ---- Ready, Lend, CreditBack, Delivery ---- */

static void on_ready(const struct frame *f) {
    const struct mailbox_effect *e = &f->effect;
    struct consumers *t = table_of(f);
    struct group *group = consumers_group(t, MAILBOX_ID, SUBSCRIPTION);
    if (e->ready.whom != READY_NAMED)
        favourites_guess(t, group, f->partition, e->ready.messages, e->ready.message_bytes, now());
    if (e->ready.whom == READY_NAMED)
        consumer_ready(t, net->consumers[worker_of(e->ready.consumer.bytes)], f->partition, e->ready.messages,
                       e->ready.message_bytes);
    else if (e->ready.whom == READY_ANY)
        consumers_ready_any(t, group, f->partition, e->ready.messages, e->ready.message_bytes);
    else
        consumers_ready(t, group, f->partition, e->ready.messages, e->ready.message_bytes);
}

static void on_lend(const struct frame *f) {
    struct leader *l = &net->leaders[f->partition];
    const struct consumer_id *id = ID(f->worker);
    if (f->epoch != l->epoch)
        return;
    unsigned terms = f->lend.more ? LEND_RETURN : 0;
    if (f->lend.keep)
        terms = LEND_KEEP;
    mailbox_total_credit(l->box, id, SUBSCRIPTION, f->lend.total_credit, 0);
    if (net->dispatch == DISPATCH_LEAST_LOADED && net->pool->partitions > 1)
        mailbox_workload(l->box, id, SUBSCRIPTION, &f->workload, now(), &l->fx);
    mailbox_lend_terms(l->box, id, SUBSCRIPTION, terms, now(), &l->fx);
    if (f->lend.more)
        mailbox_lend(l->box, id, SUBSCRIPTION, f->lend.more, f->lend.message_bytes, now(), &l->fx);
}

static void send_lend(void *ctx, const struct part *part, uint32_t more) {
    struct frame f = frame_of(worker_of(part->consumer->key.id), part->number);
    f.lend.more = more;
    f.lend.keep = part->keeps;
    f.lend.message_bytes = 2 * part->lent_message_bytes;
    f.lend.total_credit = part->consumer->credit;
    f.workload = favourites_report(part, now());
    to_leader(f, on_lend);
}

static void on_credit_back(const struct frame *f) {
    struct consumer *c = net->consumers[worker_of(f->effect.credit_back.consumer.bytes)];
    consumer_credit_back(table_of(f), c, f->partition, f->effect.credit_back.credit);
}

static void on_delivery(const struct frame *f) {
    const struct mailbox_effect *e = &f->effect;
    struct delivery d = {.worker = worker_of(e->deliver.consumer.bytes),
                         .partition = f->partition,
                         .attempt = e->deliver.attempt,
                         .number = e->deliver.delivery_number,
                         .epoch = e->deliver.epoch};
    struct unacked_range run = {e->deliver.first_offset, d.epoch, d.number, e->deliver.count};
    bool attached = consumer_delivered(table_of(f), net->consumers[d.worker], f->partition, &run,
                                       (size_t)run.count * (JOB_BYTES + net->pool->padding));
    CHECK(attached);
    consumer_measure(net->consumers[d.worker], MEASURED_DELIVERY, f->partition, &run, now());
    for (d.offset = run.first; d.offset < run.first + run.count; d.offset++) {
        d.job = net->leaders[f->partition].jobs[d.offset];
        net->deliver(&d);
    }
}

/* ---- ConsumerHealth ---- */

static void on_health_relayed(const struct frame *f) {
    struct leader *l = &net->leaders[f->partition];
    if (f->epoch == l->epoch)
        mailbox_health(l->box, ID(f->worker), SUBSCRIPTION, f->effect.health.news, now(), &l->fx);
}

static void on_health_reported(const struct frame *f) {
    struct frame relayed = *f;
    bool hung = f->effect.health.news == HEALTH_HUNG;
    relayed.worker = worker_of(f->effect.health.consumer.bytes);
    if (net->consumers[relayed.worker]->hung == hung)
        return;
    consumer_set_hung(net->consumers[relayed.worker], hung);
    for (relayed.partition = 0; relayed.partition < net->pool->partitions; relayed.partition++)
        to_leader(relayed, on_health_relayed);
}

/* ---- turns of a gateway ---- */

static void gateway_turn(void *data) {
    struct gateway *g = &net->gateways[*(unsigned *)data];
    g->turn_due = false;
    consumers_pump(&g->table, send_lend, NULL);
}

static void wake_gateway(unsigned gateway) {
    if (!net->gateways[gateway].turn_due)
        AFTER(TURN_US, gateway_turn, gateway);
    net->gateways[gateway].turn_due = true;
}

static void reach_gateway(void *data) {
    const struct frame *f = data;
    f->receive(f);
    wake_gateway(f->gateway);
}

static void to_gateway(struct frame f, void (*receive)(const struct frame *f)) {
    f.receive = receive;
    f.epoch = net->leaders[f.partition].epoch;
    AFTER(net->gateways[f.gateway].latencies[f.partition], reach_gateway, f);
}

/* ---- Settle ---- */

static void send_settle(const struct frame *f);

static void on_settle(const struct frame *f) {
    struct leader *l = &net->leaders[f->partition];
    if (f->epoch != l->epoch) {
        to_gateway(*f, send_settle);
        return;
    }
    xgrow(&net->settles, &net->settles_capacity, net->settles_count + 1, sizeof *net->settles);
    net->settles[net->settles_count] = *f;
    struct mailbox_origin origin = {f->gateway + 1, net->settles_count++};
    mailbox_settle(l->box, origin, ID(f->worker), SUBSCRIPTION, &f->settle, 1, now(), &l->fx);
}

static void send_settle(const struct frame *f) {
    to_leader(*f, on_settle);
}

void wiring_settle(const struct delivery *d, enum settle_kind kind) {
    struct frame f = frame_of(d->worker, d->partition);
    f.settle = (struct mailbox_settlement){
        .kind = kind, .first_offset = d->offset, .count = 1, .epoch = d->epoch, .delivery_number = d->number};
    if (kind != SETTLE_EXTEND)
        consumer_measure(net->consumers[d->worker], kind == SETTLE_ACK ? MEASURED_ACK : MEASURED_FAILURE,
                         d->partition, &(struct unacked_range){.first = d->offset, .count = 1}, now());
    consumer_acking(table_of(&f), net->consumers[d->worker], kind == SETTLE_ACK);
    send_settle(&f);
    wake_gateway(f.gateway);
}

static void on_settled(const struct frame *f) {
    struct consumer *c = net->consumers[f->worker];
    struct unacked_range range = {f->settle.first_offset, f->settle.epoch, f->settle.delivery_number, 1};
    consumer_acking(table_of(f), c, -(f->settle.kind == SETTLE_ACK));
    if (f->settle.kind != SETTLE_EXTEND)
        consumer_settled(table_of(f), c, f->partition, &range);
}

/* ---- turns of a leader ---- */

struct commit {
    unsigned partition;
    size_t index;
};

static void commit(void *data);

static void propose(unsigned partition, const struct mailbox_effect *e) {
    struct leader *l = &net->leaders[partition];
    struct commit c = {partition, ++l->proposed};
    xgrow(&l->log, &l->log_capacity, c.index, sizeof *l->log);
    l->log[c.index - 1] = (struct entry){
        .index = c.index, .epoch = l->epoch, .type = e->propose.type, .body = body_keep(e->propose.body)};
    AFTER(SYNC_US + net->pool->latency, commit, c);
}

static void send_effect(unsigned partition, uint64_t link, const struct mailbox_effect *e,
                        void (*receive)(const struct frame *f)) {
    to_gateway((struct frame){.gateway = (unsigned)link - 1, .partition = partition, .effect = *e}, receive);
}

static void run_effects(unsigned partition) {
    struct leader *l = &net->leaders[partition];
    for (size_t i = 0; i < l->fx.count; i++) {
        const struct mailbox_effect *e = &l->fx.items[i];
        CHECK(e->type != MAILBOX_REFUSED);
        if (e->type == MAILBOX_PROPOSE)
            propose(partition, e);
        else if (e->type == MAILBOX_READY)
            send_effect(partition, e->ready.gateway, e, on_ready);
        else if (e->type == MAILBOX_CREDIT_BACK)
            send_effect(partition, e->credit_back.gateway, e, on_credit_back);
        else if (e->type == MAILBOX_DELIVER)
            send_effect(partition, e->deliver.gateway, e, on_delivery);
        else if (e->type == MAILBOX_HEALTH)
            send_effect(partition, e->health.gateway, e, on_health_reported);
        else if (e->type == MAILBOX_SETTLED)
            to_gateway(net->settles[e->settled.origin.request],
                       e->settled.results[0] == SETTLE_UNKNOWN ? send_settle : on_settled);
        else if (e->type == MAILBOX_READ)
            mailbox_read(l->box, e->index, l->log[e->index - 1].body, now(), &l->fx);
    }
    mailbox_effects_clear(&l->fx);
}

static void leader_turn(void *data);

/* Runs the leader's effects, and has its next turn come at that time at the latest. */
static void wake_leader(unsigned partition, usec_t at) {
    struct leader *l = &net->leaders[partition];
    run_effects(partition);
    if (at < now() + TURN_US)
        at = now() + TURN_US;
    if (at >= l->turn_at)
        return;
    l->turn_at = at;
    AFTER(at - now(), leader_turn, partition);
}

static void leader_turn(void *data) {
    unsigned partition = *(unsigned *)data;
    struct leader *l = &net->leaders[partition];
    if (l->turn_at != now())
        return;
    l->turn_at = USEC_NEVER;
    if (mailbox_deadline(l->box) <= now())
        mailbox_tick(l->box, now(), &l->fx);
    if (mailbox_dirty(l->box))
        mailbox_pump(l->box, now(), &l->fx);
    run_effects(partition);
    mailbox_tidy(l->box);
    mailbox_contract_check(l->box, ++l->turns);
    wake_leader(partition, mailbox_dirty(l->box) ? now() : mailbox_deadline(l->box));
}

static void commit(void *data) {
    const struct commit *c = data;
    struct leader *l = &net->leaders[c->partition];
    while (l->applied < c->index)
        mailbox_apply(l->box, &l->log[l->applied++], now(), &l->fx);
    wake_leader(c->partition, now());
}

static void reach_leader(void *data) {
    const struct frame *f = data;
    f->receive(f);
    wake_leader(f->partition, now());
}

static void to_leader(struct frame f, void (*receive)(const struct frame *f)) {
    f.receive = receive;
    f.epoch = net->gateways[f.gateway].epochs[f.partition];
    AFTER(net->gateways[f.gateway].latencies[f.partition], reach_leader, f);
}

/* ---- the mailbox ---- */

static void lead(unsigned partition) {
    static const uint64_t links[GATEWAYS_MAX] = {1, 2, 3};
    struct leader *l = &net->leaders[partition];
    mailbox_lead(l->box, ++l->epoch, links, net->pool->gateways, USEC_S, now(), now() + WALL_OFFSET, &l->fx);
    mailbox_surroundings(l->box, (struct mailbox_pressure){0}, WALL_OFFSET, NULL);
    mailbox_allow(l->box, USEC_NEVER, now(), &l->fx);
    for (unsigned g = 0; g < net->pool->gateways; g++)
        to_gateway((struct frame){.gateway = g, .partition = partition}, on_new_leader);
    wake_leader(partition, now());
}

void wiring_change_leaders(void) {
    for (unsigned i = 0; i < net->pool->partitions; i++) {
        struct leader *l = &net->leaders[i];
        while (l->applied < l->proposed)
            commit(&(struct commit){i, l->proposed});
        mailbox_unlead(l->box, &l->fx);
        lead(i);
    }
}

void wiring_publish(unsigned first_job, unsigned count) {
    static const uint8_t payload[JOB_BYTES_MAX];
    unsigned partition = (unsigned)rng_below(&net->rng, net->pool->partitions);
    struct leader *l = &net->leaders[partition];
    struct batch_builder b = {0};
    for (unsigned i = 0; i < count; i++) {
        batch_add(&b, "", 0, NULL, 0, payload, JOB_BYTES + net->pool->padding);
        l->jobs[l->published++] = first_job + i;
    }
    batch_finish(&b, &(struct producer_id){{1}}, ++net->batches, 0, 0, 0);
    struct body *body = body_copy(b.data, b.size);
    mailbox_publish(l->box, (struct mailbox_origin){1, 1}, body, now(), NULL, &l->fx);
    body_drop(body);
    batch_builder_free(&b);
    wake_leader(partition, now());
}

unsigned wiring_unsettled(void) {
    uint64_t count = 0;
    for (unsigned i = 0; i < net->pool->partitions; i++) {
        struct mailbox_stats s;
        mailbox_stats(net->leaders[i].box, &s);
        count += s.messages + net->leaders[i].published - s.next_offset;
    }
    return (unsigned)count;
}

void wiring_open(const struct pool *pool, unsigned dispatch, void (*deliver)(const struct delivery *d)) {
    net = xcalloc(1, sizeof *net);
    net->pool = pool;
    net->rng = pool->rng;
    net->dispatch = dispatch;
    net->deliver = deliver;
    for (unsigned g = 0; g < pool->gateways; g++) {
        consumers_init(&net->gateways[g].table, 64 * MIB);
        for (unsigned i = 0; i < pool->partitions; i++) {
            usec_t remote = pool->latency * (usec_t)(30 + rng_below(&net->rng, 71)) / 100;
            net->gateways[g].latencies[i] = LOCAL_LINK_US + (i % GATEWAYS_MAX == g ? 0 : remote);
        }
    }
    for (unsigned i = 0; i < pool->partitions; i++) {
        struct mailbox_options o = {.id = i + 1, .name = "jobs", .partition = i};
        settings_default(&o.settings);
        o.settings.partitions = pool->partitions;
        o.settings.dispatch = dispatch;
        o.settings.ack_timeout = pool->ack_timeout;
        o.settings.max_deliveries = pool->max_deliveries;
        o.settings.aside = true; /* so that a failed job is dropped, and needs no further mailbox */
        net->leaders[i].box = mailbox_new(&o);
        mailbox_use_level(net->leaders[i].box, RELEASE_LEVEL);
        net->leaders[i].turn_at = USEC_NEVER;
        mailbox_use_level(net->leaders[i].box, RELEASE_LEVEL);
        lead(i);
    }
}

void wiring_close(void) {
    for (unsigned g = 0; g < net->pool->gateways; g++)
        consumers_free(&net->gateways[g].table);
    for (unsigned i = 0; i < net->pool->partitions; i++) {
        struct leader *l = &net->leaders[i];
        mailbox_free(l->box);
        mailbox_effects_free(&l->fx);
        for (size_t k = 0; k < l->proposed; k++)
            body_drop(l->log[k].body);
        free(l->log);
    }
    free(net->settles);
    free(net);
}
