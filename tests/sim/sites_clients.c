// SPDX-License-Identifier: Apache-2.0
/* Publishers and workers of the theme `sites`. Like the library, they list both sites, and in a higher
 * generation they draw a new producer id and forget their deliveries. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "fanouts.h"
#include "proto/attributes.h"
#include "sites.h"

enum {
    CLIENTS_MAX = 8 + SIM_MAILBOXES_MAX,
    UNCONFIRMED_MAX = 6, /* of a publisher */
    CREDIT = 64,
    RETRY_US = 50000,
    PATIENCE_US = 2500000, /* then a client without a reply tries another gateway */
    PAYLOAD_BYTES_MAX = 2048
};

struct task { /* a delivered message */
    struct task *prev, *next;
    struct place *place;
    Mr__Settlement item;
    uint32_t attempt;
    enum { THINKING, PUBLISHING, DECIDED } state;
    usec_t at;        /* when the thinking ends, or the decision was made */
    uint64_t request; /* of the settlement; 0: not sent in this session */
};

struct outgoing { /* a batch of one message */
    struct outgoing *prev, *next;
    struct site_message *message;
    struct task *task; /* to ack after the receipt; NULL: none */
    struct body *body;
    uint64_t request; /* 0: it has to be sent */
};

struct site_client {
    struct session session;
    uint32_t generation;
    int source; /* NO_BOX: it publishes new jobs */
    struct producer_id producer;
    uint64_t sequences[SIM_MAILBOXES_MAX][SITE_PARTITIONS_MAX];
    struct outgoing *outgoing;
    usec_t publish_at, retry_at, served_at;
    struct consumer_id id;
    uint32_t handle; /* 0: no SUBSCRIBE was sent in this session */
    bool subscribed;
    struct task *tasks;
};

/* ---- publishing ---- */

static void publish(struct sim *s, struct site_client *c, struct site_message *m, struct task *task) {
    uint8_t payload[SITE_BULK_BYTES];
    char id[16];
    struct batch_builder builder = {0};
    struct batch_attributes attributes = {.delay = m->delay};
    bool large = sim_chance(&s->work, s->swarm.large_payloads);
    struct stamp stamp = {.number = m->number, .size = large ? PAYLOAD_BYTES_MAX : PAYLOAD_HEAD_BYTES + 8};
    uint64_t sequence = ++c->sequences[m->box][m->partition];
    if (m->is_bulk)
        stamp.size = SITE_BULK_BYTES;
    if (m->id)
        attributes.id = (struct batch_string){id, (size_t)snprintf(id, sizeof id, "%u", m->id)};
    payload_fill(&stamp, payload);
    CHECK(batch_add_with(&builder, &attributes, "k", 1, NULL, 0, payload, stamp.size) == ERR_OK);
    batch_finish(&builder, &c->producer, sequence, sequence - 1, s->now + SIM_WALL_START, 0);
    struct outgoing *o = xcalloc(1, sizeof *o);
    struct body *tail = NULL;
    *o = (struct outgoing){.message = m, .task = task, .body = fanouts_body(s, &builder, &tail)};
    body_drop(tail);
    DL_APPEND(c->outgoing, o);
    batch_builder_free(&builder);
    s->result.published++;
}

static void publish_job(struct sim *s, struct site_client *c) {
    bool memory = clients_box(s, BOX_MEMORY)->created && sim_chance(&s->work, 1000);
    struct site_message *m = site_message_new(s, memory ? BOX_MEMORY : BOX_JOBS, c->generation, NULL);
    struct site_message *earlier = s->sites->messages[rng_below(&s->work, s->sites->messages_count)];
    if (!memory && earlier->id && earlier->stored.at && sim_chance(&s->work, 5000)) {
        m->original = earlier;
        m->id = earlier->id;
        m->partition = earlier->partition;
    } else if (!memory && sim_chance(&s->work, 5000)) {
        m->id = m->number + 1;
    }
    if (!memory && sim_chance(&s->work, 1000))
        m->delay = swarm_rate(s, 300 * USEC_MS, 2 * USEC_S);
    publish(s, c, m, NULL);
}

void site_clients_publish_bulk(struct sim *s) {
    struct site_client *c = &s->sites->clients[0];
    struct site_message *m = site_message_new(s, BOX_RESULTS, c->generation, NULL);
    m->is_bulk = true;
    publish(s, c, m, NULL);
}

static void remove_outgoing(struct site_client *c, struct outgoing *o) {
    DL_DELETE(c->outgoing, o);
    body_drop(o->body);
    free(o);
}

static void decide(struct sim *s, struct site_client *c, struct task *t, enum settle_kind kind) {
    t->state = DECIDED;
    t->item.kind = kind;
    t->at = s->now;
    site_check_settling(s, t->place, c->generation, kind);
}

static void on_receipt(struct sim *s, struct site_client *c, const Mr__Receipt *r) {
    struct outgoing *o;
    DL_SEARCH_SCALAR(c->outgoing, o, request, r->request);
    if (!o)
        return;
    c->served_at = s->now;
    s->result.receipted++;
    site_check_receipt(s, o->message, r);
    if (o->task)
        decide(s, c, o->task, SETTLE_ACK);
    remove_outgoing(c, o);
}

static void on_refused(struct sim *s, struct site_client *c, const Mr__Refused *r) {
    struct outgoing *o, *next;
    DL_SEARCH_SCALAR(c->outgoing, o, request, r->request);
    if (!o)
        return;
    const struct site_message *m = o->message;
    sim_trace(s, "message %u is refused: %s", m->number, r->text);
    /* A mailbox with durability none forgets its producers together with its messages. */
    bool forgotten = m->box == BOX_MEMORY && (r->code == ERR_FORGOTTEN || r->code == ERR_OUT_OF_ORDER);
    if (!forgotten && err_advice((int)r->code) != ERR_ADVICE_RETRY && r->code != ERR_NOT_FOUND)
        sim_violation(s, "live", "message %u is refused for good: %s", m->number, r->text);
    c->retry_at = s->now + RETRY_US;
    DL_FOREACH_SAFE(c->outgoing, o, next) {
        if (o->message->box != m->box || o->message->partition != m->partition)
            continue;
        o->request = 0;
        if (forgotten)
            remove_outgoing(c, o);
    }
}

/* ---- consuming ---- */

static void subscribe(struct sim *s, struct site_client *c) {
    struct task *t;
    size_t count, i = 0;
    DL_COUNT(c->tasks, t, count);
    Mr__Held *all = xcalloc(count + 1, sizeof *all), **held = xcalloc(count + 1, sizeof *held);
    DL_FOREACH(c->tasks, t) {
        all[i] = *NEW(held, .partition = t->item.partition, .first_offset = t->item.first_offset, .count = 1,
                      .epoch = t->item.epoch, .delivery_number = t->item.delivery_number);
        held[i] = &all[i];
        i++;
        t->request = 0;
    }
    c->handle = (uint32_t)++s->next_request;
    SEND(c->session.link, subscribe, .request = c->handle, .consumer = c->handle, .connection = c->handle,
         .consumer_id = {sizeof c->id.bytes, c->id.bytes}, .mailbox = clients_box(s, c->source)->name,
         .subscription = (char *)"default", .credit = CREDIT, .client = (char *)"sim", .held = held,
         .n_held = count);
    free(held);
    free(all);
}

/* Mostly the newest mailbox, which the standby may not know yet. */
static int result_box(struct sim *s, const struct site_client *c) {
    for (int box = s->clients->boxes_count - 1; box >= BOX_LATE; box--)
        if (clients_box(s, box)->created && s->sites->box_generation[box] == c->generation &&
            sim_chance(&s->work, 5000))
            return box;
    return BOX_RESULTS;
}

static void work(struct sim *s, struct site_client *c, struct task *t) {
    if (c->source != BOX_JOBS && c->source != BOX_STEPS) {
        decide(s, c, t, SETTLE_ACK);
    } else if (!s->publishers_stopped && sim_chance(&s->work, 1000)) {
        t->item.delay_us = sim_between(&s->work, 0, 1500 * USEC_MS);
        decide(s, c, t, SETTLE_NACK);
    } else if (c->source == BOX_JOBS && sim_chance(&s->work, 2000)) {
        decide(s, c, t, SETTLE_REJECT);
    } else {
        int box = c->source == BOX_JOBS ? BOX_STEPS : result_box(s, c);
        t->state = PUBLISHING;
        publish(s, c, site_message_new(s, box, c->generation, place_message(t->place)), t);
    }
}

static void on_delivery(struct sim *s, struct site_client *c, const Mr__Delivery *d, const struct body *run) {
    struct batch_cursor cursor = batch_run(run->data, run->size);
    struct batch_message in;
    bool hurry = s->publishers_stopped;
    for (uint64_t offset = d->first_offset; d->consumer == c->handle && batch_next(&cursor, &in); offset++) {
        struct task *t = xcalloc(1, sizeof *t);
        t->place = site_check_delivery(s, c->source, c->generation, d, offset, in.payload);
        t->item = *NEW(settlement, .partition = d->partition, .first_offset = offset, .count = 1,
                       .epoch = d->epoch, .delivery_number = d->delivery_number);
        t->attempt = d->attempt;
        /* Slow work lets a job from before the safe point get its ack after the safe point. */
        t->at = s->now + (hurry || sim_chance(&s->work, 3000) ? 0 : sim_between(&s->work, 0, 1500 * USEC_MS));
        DL_APPEND(c->tasks, t);
        s->result.delivered++;
    }
}

static void remove_task(struct site_client *c, struct task *t) {
    DL_DELETE(c->tasks, t);
    free(t);
}

static void on_settled(struct sim *s, struct site_client *c, const Mr__Settled *m) {
    struct task *t;
    DL_SEARCH_SCALAR(c->tasks, t, request, m->request);
    if (!t)
        return;
    t->request = 0;
    if (m->results.data[0] == SETTLE_UNKNOWN) {
        c->retry_at = s->now + RETRY_US;
        return;
    }
    c->served_at = s->now;
    s->result.settled++;
    site_check_settled(s, t->place, c->generation, &t->item, t->attempt, m->results.data[0]);
    remove_task(c, t);
}

/* ---- the connection ---- */

static void send_all(struct sim *s, struct site_client *c) {
    if (!c->session.open || s->now < c->retry_at)
        return;
    if (c->source != NO_BOX && !c->handle)
        subscribe(s, c);
    for (struct outgoing *o = c->outgoing; o; o = o->next)
        if (!o->request)
            SEND_WITH(o->body, c->session.link, publish, .request = o->request = ++s->next_request,
                      .mailbox_id = clients_box(s, o->message->box)->id, .partition = o->message->partition);
    for (struct task *t = c->tasks; t && c->subscribed; t = t->next)
        if (t->state == DECIDED && !t->request)
            SEND(c->session.link, settle, .request = t->request = ++s->next_request, .consumer = c->handle,
                 .items = (Mr__Settlement *[]){&t->item}, .n_items = 1);
}

static void start_over(struct sim *s, struct site_client *c) {
    while (c->outgoing)
        remove_outgoing(c, c->outgoing);
    while (c->tasks)
        remove_task(c, c->tasks);
    memset(c->sequences, 0, sizeof c->sequences);
    for (size_t i = 0; i < sizeof c->producer.bytes; i++)
        c->producer.bytes[i] = (uint8_t)rng_next(&s->work);
}

static void on_open(struct session *session) {
    struct site_client *c = session->owner;
    if (session->generation > c->generation)
        start_over(session->sim, c);
    c->generation = session->generation;
    c->served_at = session->sim->now;
    send_all(session->sim, c);
}

static void on_lost(struct session *session) {
    struct site_client *c = session->owner;
    c->handle = 0;
    c->subscribed = false;
    for (struct outgoing *o = c->outgoing; o; o = o->next)
        o->request = 0;
}

static void move_on(struct site_client *c, const char *reason) {
    sim_trace(c->session.sim, "a client leaves %s: %s", c->session.sim->processes[c->session.gateway].name,
              reason);
    session_break(&c->session, 0);
    session_advance(&c->session);
}

static void on_frame(struct session *session, const struct frame *frame) {
    struct site_client *c = session->owner;
    struct sim *s = session->sim;
    if (frame->type == FRAME_RECEIPTS) {
        const Mr__Receipts *m = frame_read_receipts(session->link, frame);
        for (size_t i = 0; i < m->n_receipts; i++)
            on_receipt(s, c, m->receipts[i]);
        for (size_t i = 0; i < m->n_refused; i++)
            on_refused(s, c, m->refused[i]);
    } else if (frame->type == FRAME_SUBSCRIBED) {
        c->subscribed = true;
    } else if (frame->type == FRAME_DELIVERY) {
        on_delivery(s, c, frame_read_delivery(session->link, frame), frame->body);
    } else if (frame->type == FRAME_SETTLED) {
        on_settled(s, c, frame_read_settled(session->link, frame));
    } else if (frame->type == FRAME_CONSUMER_END) {
        move_on(c, frame_read_consumer_end(session->link, frame)->text);
    } else if (frame->type == FRAME_FAIL) {
        move_on(c, frame_read_fail(session->link, frame)->text);
    }
    send_all(s, c);
}

static const struct session_calls calls = {.open = on_open, .frame = on_frame, .lost = on_lost};

static void tick(struct sim *s, struct site_client *c) {
    struct outgoing *o;
    int unconfirmed;
    bool waits = c->outgoing || (c->source != NO_BOX && !c->subscribed);
    session_tick(&c->session);
    DL_COUNT(c->outgoing, o, unconfirmed);
    if (c->outgoing)
        site_check_wait(s, c->outgoing->message->sent.at, "a receipt");
    if (c->source == NO_BOX && !s->publishers_stopped && s->now >= c->publish_at &&
        unconfirmed < UNCONFIRMED_MAX) {
        c->publish_at =
            s->now + sim_between(&s->work, 0, s->now < s->sites->busy_until ? s->swarm.publish_max : USEC_S);
        publish_job(s, c);
    }
    for (struct task *t = c->tasks; t; t = t->next) {
        if (t->state == THINKING && (s->now >= t->at || s->publishers_stopped))
            work(s, c, t);
        if (t->state == DECIDED)
            site_check_wait(s, t->at, "a settlement");
        waits |= t->state == DECIDED;
    }
    if (!waits)
        c->served_at = s->now;
    if (c->session.open && s->now - c->served_at > PATIENCE_US)
        move_on(c, "no reply");
    send_all(s, c);
}

/* ---- all clients ---- */

void site_clients_add(struct sim *s, int source) {
    struct site_client *c = &s->sites->clients[s->sites->clients_count++];
    c->source = source;
    start_over(s, c);
    memcpy(c->id.bytes, c->producer.bytes, sizeof c->id.bytes);
    c->session.gateway = sim_gateway(s, site_some_node(s, s->sites->active))->id;
    session_start(&c->session, s, &calls, c);
}

void site_clients_start(struct sim *s) {
    static const int sources[] = {NO_BOX, BOX_JOBS, BOX_STEPS};
    s->sites->clients = xcalloc(CLIENTS_MAX, sizeof *s->sites->clients);
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++)
        for (int n = sim_chance(&s->work, 3000) ? 2 : 1; n > 0; n--)
            site_clients_add(s, sources[i]);
}

void site_clients_tick(struct sim *s) {
    for (int i = 0; i < s->sites->clients_count; i++)
        tick(s, &s->sites->clients[i]);
}

void site_clients_collect(struct sim *s) {
    for (int box = 0; box < s->clients->boxes_count; box++)
        if (box != BOX_JOBS && box != BOX_STEPS && clients_box(s, box)->created)
            site_clients_add(s, box);
}

bool site_clients_done(struct sim *s, char *reason, size_t size) {
    for (int i = 0; i < s->sites->clients_count; i++) {
        const struct site_client *c = &s->sites->clients[i];
        if (!c->outgoing && !c->tasks)
            continue;
        snprintf(reason, size, "a client at %s waits for the %s of message %u",
                 s->processes[c->session.gateway].name, c->outgoing ? "receipt" : "settlement",
                 (c->outgoing ? c->outgoing->message : place_message(c->tasks->place))->number);
        return false;
    }
    return true;
}

void site_clients_free(struct sim *s) {
    for (int i = 0; i < s->sites->clients_count; i++)
        start_over(s, &s->sites->clients[i]);
    free(s->sites->clients);
}
