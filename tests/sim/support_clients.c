// SPDX-License-Identifier: Apache-2.0
/* The publisher, the workers and the reader of the support desk's mailbox. */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "proto/attributes.h"
#include "readers.h"
#include "sites.h"
#include "support.h"

enum { RETRY_US = 50000, FULL_RETRY_US = 200000, CREDIT_MAX = 6, READER_CREDIT = 32, READS_US_MAX = 3000000 };
enum { BREAKS_OF_10000 = 50 /* ticks after which a team makes a break, so that a backlog grows */ };

struct outbox { /* for one partition; it has one batch at a time */
    struct producer_id producer;
    uint32_t generation;
    uint64_t sequence, request; /* request 0: the batch has to be sent */
    struct body *body;          /* NULL: no batch */
    struct order *first;
    usec_t sent_at, retry_at;
};

struct chore { /* a delivered order */
    struct chore *prev, *next;
    struct order *order;
    Mr__Settlement item;
    usec_t due_at, decided_at;
    bool is_late; /* an ack that was confirmed before a rewind */
    uint64_t request;
};

struct worker { /* or the reader */
    struct session session;
    int team;
    struct consumer_id id;
    uint32_t credit, handle; /* handle 0: no SUBSCRIBE was sent in this session */
    bool subscribed;
    usec_t retry_at, think_max;
    struct chore *chores;
};

struct support_clients {
    struct session publisher;
    bool is_at_standby;
    struct outbox outboxes[SUPPORT_PARTITIONS_MAX];
    usec_t publish_at, resumed_at, reads_until, break_until;
    struct worker workers[SUPPORT_WORKERS], reader;
};

static void fill(struct rng *rng, uint8_t *bytes, size_t size) {
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)rng_next(rng);
}

static void tick_session(struct sim *s, struct session *c, bool rests) {
    if (s->sites && !c->link)
        c->generation = s->sites->generation;
    if (rests)
        session_close(c);
    else
        session_tick(c);
}

/* ---- the publisher ---- */

static void drop_batch(struct outbox *o) {
    body_drop(o->body);
    o->body = NULL;
    o->request = 0;
}

static void new_producer(struct support *u, struct outbox *o) {
    drop_batch(o);
    fill(&u->rng, o->producer.bytes, sizeof o->producer.bytes);
    o->generation++;
    o->sequence = 0;
}

static void add_order(struct sim *s, uint32_t partition, bool is_delayed, struct batch_builder *builder) {
    struct support *u = s->support;
    const struct outbox *o = &u->clients->outboxes[partition];
    struct order *m = &u->orders[u->orders_count];
    uint8_t payload[PAYLOAD_HEAD_BYTES + 8];
    *m = (struct order){
        .number = u->orders_count++, .partition = partition, .published_at = s->now, .offset = NO_OFFSET};
    m->key = 1 + (unsigned)rng_below(&u->rng, SUPPORT_KEYS);
    if (sim_chance(&u->rng, u->settings.dedup_window && !is_delayed ? 2000 : 8000))
        m->id = 1 + (unsigned)rng_below(&u->rng, SUPPORT_IDS);
    if (is_delayed)
        m->delay = sim_between(&u->rng, USEC_MS, u->delay_max);
    ProtobufCBinaryData id = support_text(m->id), key = support_text(m->key);
    struct batch_attributes attributes = {.delay = m->delay, .id = {(const char *)id.data, id.len}};
    attributes.priority = (uint8_t)rng_below(&u->rng, 3);
    struct stamp stamp = {
        .generation = o->generation, .sequence = o->sequence, .number = m->number, .size = sizeof payload};
    payload_fill(&stamp, payload);
    CHECK(batch_add_with(builder, &attributes, key.data, key.len, NULL, 0, payload, stamp.size) == ERR_OK);
}

static void publish(struct sim *s) {
    struct support *u = s->support;
    uint32_t partition = (uint32_t)rng_below(&u->rng, u->settings.partitions);
    struct outbox *o = &u->clients->outboxes[partition];
    struct batch_builder builder = {0};
    if (o->body || u->orders_count + SUPPORT_BATCH_MAX > SUPPORT_ORDERS_MAX)
        return;
    bool is_delayed = sim_chance(&u->rng, u->delayed_of_10000);
    o->sequence++;
    o->first = &u->orders[u->orders_count];
    for (uint64_t n = 1 + rng_below(&u->rng, SUPPORT_BATCH_MAX); n > 0; n--)
        add_order(s, partition, is_delayed, &builder);
    batch_finish(&builder, &o->producer, o->sequence, o->sequence - 1, s->now + SIM_WALL_START, 0);
    o->body = body_copy(builder.data, builder.size);
    batch_builder_free(&builder);
    u->clients->publish_at = s->now + sim_between(&u->rng, 0, u->publish_max);
}

static void on_refused(struct sim *s, uint32_t partition, const Mr__Refused *r) {
    struct outbox *o = &s->support->clients->outboxes[partition];
    sim_trace(s, "support: order %u is refused: %s", o->first->number, r->text);
    o->request = 0;
    o->retry_at = s->now + (r->code == ERR_FULL ? FULL_RETRY_US : RETRY_US);
    s->support->clients->is_at_standby |= r->code == ERR_SITE;
    if (r->code == ERR_FULL)
        support_check_full(s, partition, o->sent_at);
    if (r->code == ERR_FORGOTTEN || r->code == ERR_OUT_OF_ORDER)
        new_producer(s->support, o);
}

static void on_receipts(struct session *c, const struct frame *frame) {
    const Mr__Receipts *all = frame->type == FRAME_RECEIPTS ? frame_read_receipts(c->link, frame) : NULL;
    for (uint32_t partition = 0; all && partition < SUPPORT_PARTITIONS_MAX; partition++) {
        struct outbox *o = &c->sim->support->clients->outboxes[partition];
        for (size_t i = 0; i < all->n_refused; i++)
            if (all->refused[i]->request == o->request)
                on_refused(c->sim, partition, all->refused[i]);
        for (size_t i = 0; i < all->n_receipts; i++) {
            const Mr__Receipt *r = all->receipts[i];
            if (r->request != o->request)
                continue;
            for (size_t k = 0; k < r->n_known; k++)
                support_check_known(c->sim, o->first + r->known[k]);
            drop_batch(o);
        }
    }
}

static void on_publisher_lost(struct session *c) {
    for (int i = 0; i < SUPPORT_PARTITIONS_MAX; i++)
        c->sim->support->clients->outboxes[i].request = 0;
}

static void tick_publisher(struct sim *s) {
    struct support *u = s->support;
    struct support_clients *c = u->clients;
    tick_session(s, &c->publisher, s->publishers_paused || u->is_paused);
    for (int i = 0; c->resumed_at != s->resumed_at && i < SUPPORT_PARTITIONS_MAX; i++)
        new_producer(u, &c->outboxes[i]); /* the old one may have expired during the suspension */
    c->resumed_at = s->resumed_at;
    if (c->is_at_standby)
        support_move_on(&c->publisher);
    c->is_at_standby = false;
    if (!c->publisher.open)
        return;
    if (!u->is_closing && s->now >= c->publish_at)
        publish(s);
    for (uint32_t i = 0; i < u->settings.partitions; i++) {
        struct outbox *o = &c->outboxes[i];
        if (!o->body || o->request || s->now < o->retry_at)
            continue;
        o->sent_at = s->now;
        support_check_limit(s, i);
        SEND_WITH(o->body, c->publisher.link, publish, .request = o->request = ++s->next_request,
                  .mailbox_id = u->mailbox, .partition = i);
    }
}

/* ---- workers ---- */

static void subscribe(struct sim *s, struct worker *w) {
    struct chore *t;
    size_t count, i = 0;
    DL_COUNT(w->chores, t, count);
    Mr__Held *all = xcalloc(count + 1, sizeof *all), **held = xcalloc(count + 1, sizeof *held);
    DL_FOREACH(w->chores, t) {
        all[i] = *NEW(held, .partition = t->item.partition, .first_offset = t->item.first_offset, .count = 1,
                      .epoch = t->item.epoch, .delivery_number = t->item.delivery_number);
        held[i] = &all[i];
        i++;
        t->request = 0;
    }
    w->handle = (uint32_t)++s->next_request;
    SEND(w->session.link, subscribe, .request = w->handle, .consumer = w->handle, .connection = w->handle,
         .consumer_id = {sizeof w->id.bytes, w->id.bytes}, .mailbox = (char *)SUPPORT_MAILBOX,
         .subscription = (char *)team_names[w->team], .credit = w->credit, .client = (char *)"sim",
         .held = held, .n_held = count);
    free(held);
    free(all);
}

static void on_delivery(struct sim *s, struct worker *w, const Mr__Delivery *d, const struct body *run) {
    struct support *u = s->support;
    struct batch_cursor cursor = batch_run(run->data, run->size);
    struct batch_message in;
    for (uint64_t offset = d->first_offset; batch_next(&cursor, &in); offset++) {
        struct chore *t = xcalloc(1, sizeof *t);
        t->order = support_order_in(s, in.payload.data, in.payload.size);
        t->item = *NEW(settlement, .partition = d->partition, .first_offset = offset, .count = 1,
                       .epoch = d->epoch, .delivery_number = d->delivery_number);
        t->due_at = s->now + sim_between(&u->rng, 0, sim_chance(&u->rng, 300) ? USEC_S : w->think_max);
        DL_APPEND(w->chores, t);
    }
}

static void decide(struct sim *s, const struct worker *w, struct chore *t) {
    struct support *u = s->support;
    bool is_failing = t->order->maybe_removed && sim_chance(&u->rng, 6000);
    uint64_t dice = u->is_closing ? 100 : rng_below(&u->rng, is_failing ? 10 : 100);
    t->item.kind = dice < 5    ? SETTLE_NACK
                   : dice < 8  ? SETTLE_RELEASE
                   : dice < 10 ? SETTLE_REJECT
                               : SETTLE_ACK;
    if (t->item.kind == SETTLE_REJECT && s->sites) /* nobody would empty the aside */
        t->item.kind = SETTLE_NACK;
    if (t->item.kind == SETTLE_NACK)
        t->item.delay_us = sim_between(&u->rng, USEC_MS, 300 * USEC_MS);
    t->decided_at = s->now;
    support_check_decided(s, w->team, t->order, &t->item);
}

static void on_settled(struct sim *s, struct worker *w, const Mr__Settled *m) {
    struct chore *t;
    enum settle_result result = m->results.data[0];
    DL_SEARCH_SCALAR(w->chores, t, request, m->request);
    if (!t)
        return;
    t->request = 0;
    if (result == SETTLE_UNKNOWN) {
        w->retry_at = s->now + RETRY_US;
        return;
    }
    if (t->is_late)
        support_check_late_ack(s, t->order, result);
    else
        support_check_settled(s, w->team, t->order, &t->item, t->decided_at, result);
    DL_DELETE(w->chores, t);
    free(t);
}

static void tick_worker(struct sim *s, struct worker *w) {
    struct support *u = s->support;
    if (!u->teams[w->team].wanted)
        return;
    tick_session(s, &w->session, u->workers_rest && !w->chores);
    for (struct chore *t = w->chores; t; t = t->next)
        if (!t->decided_at && (u->is_closing || (s->now >= t->due_at && s->now >= u->clients->break_until)))
            decide(s, w, t);
    if (!w->session.open || s->now < w->retry_at)
        return;
    if (!w->handle)
        subscribe(s, w);
    for (struct chore *t = w->chores; t && w->subscribed; t = t->next)
        if (t->decided_at && !t->request)
            SEND(w->session.link, settle, .request = t->request = ++s->next_request, .consumer = w->handle,
                 .items = (Mr__Settlement *[]){&t->item}, .n_items = 1);
}

void support_clients_ack_again(struct sim *s, int team, struct order *m) {
    struct chore *t = xcalloc(1, sizeof *t);
    *t = (struct chore){.order = m, .item = m->in[team].end, .decided_at = s->now, .is_late = true};
    DL_APPEND(s->support->clients->workers[team].chores, t);
}

struct order *support_clients_held(struct support *u) {
    const struct worker *w = &u->clients->workers[rng_below(&u->rng, SUPPORT_WORKERS)];
    return w->chores ? w->chores->prev->order : NULL;
}

/* ---- the reader: it begins with the first message, again and again ---- */

static void on_read(struct sim *s, struct worker *w, const Mr__Delivery *d) {
    support_check_read(s, d);
    SEND(w->session.link, settle, .request = ++s->next_request, .consumer = w->handle, .n_items = 1,
         .items = (Mr__Settlement *[]){NEW(settlement, .kind = SETTLE_ACK, .partition = d->partition,
                                           .first_offset = d->first_offset, .count = d->count,
                                           .epoch = d->epoch)});
}

static void tick_reader(struct sim *s) {
    struct support *u = s->support;
    struct worker *w = &u->clients->reader;
    bool is_over = w->handle && !u->is_closing && s->now > u->clients->reads_until;
    if (!settings_retain(&u->settings) || u->settings.durability == DURABILITY_NONE)
        return;
    tick_session(s, &w->session, u->is_paused || is_over);
    if (!w->session.open || w->handle || s->now < w->retry_at)
        return;
    u->clients->reads_until = s->now + sim_between(&u->rng, 0, READS_US_MAX);
    fill(&u->rng, w->id.bytes, sizeof w->id.bytes);
    w->handle = (uint32_t)++s->next_request;
    SEND(w->session.link, subscribe, .request = w->handle, .consumer = w->handle, .connection = w->handle,
         .consumer_id = {sizeof w->id.bytes, w->id.bytes}, .mailbox = (char *)SUPPORT_MAILBOX,
         .credit = READER_CREDIT, .starts = (Mr__ReaderStart *[]){NEW(reader_start, .from = READER_FIRST)},
         .n_starts = 1);
}

/* ---- their connections ---- */

static void on_lost(struct session *c) {
    struct worker *w = c->owner;
    w->handle = 0;
    w->subscribed = false;
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct worker *w = c->owner;
    struct sim *s = c->sim;
    if (frame->type == FRAME_SUBSCRIBED) {
        w->subscribed = true;
    } else if (frame->type == FRAME_DELIVERY && w == &s->support->clients->reader) {
        on_read(s, w, frame_read_delivery(c->link, frame));
    } else if (frame->type == FRAME_DELIVERY) {
        on_delivery(s, w, frame_read_delivery(c->link, frame), frame->body);
    } else if (frame->type == FRAME_SETTLED) {
        on_settled(s, w, frame_read_settled(c->link, frame));
    } else if (frame->type == FRAME_CONSUMER_END || frame->type == FRAME_FAIL) {
        support_move_on(c);
        w->retry_at = s->now + RETRY_US;
    }
}

void support_clients_start(struct sim *s) {
    static const struct session_calls calls = {.open = on_lost, .frame = on_frame, .lost = on_lost};
    static const struct session_calls publishing = {
        .open = on_publisher_lost, .frame = on_receipts, .lost = on_publisher_lost};
    struct support *u = s->support;
    struct support_clients *c = u->clients = xcalloc(1, sizeof *c);
    support_session_start(s, &c->publisher, &publishing, c);
    support_session_start(s, &c->reader.session, &calls, &c->reader);
    for (int i = 0; i < SUPPORT_PARTITIONS_MAX; i++)
        new_producer(u, &c->outboxes[i]);
    for (int i = 0; i < SUPPORT_WORKERS; i++) {
        struct worker *w = &c->workers[i];
        w->team = i % TEAMS;
        w->credit = 2 + (uint32_t)rng_below(&u->rng, CREDIT_MAX - 1);
        w->think_max = sim_between(&u->rng, USEC_MS, 80 * USEC_MS);
        fill(&u->rng, w->id.bytes, sizeof w->id.bytes);
        support_session_start(s, &w->session, &calls, w);
    }
}

void support_clients_tick(struct sim *s) {
    struct support *u = s->support;
    if (sim_chance(&u->rng, BREAKS_OF_10000))
        u->clients->break_until = s->now + sim_between(&u->rng, 0, USEC_S);
    tick_publisher(s);
    tick_reader(s);
    for (int i = 0; i < SUPPORT_WORKERS; i++)
        tick_worker(s, &u->clients->workers[i]);
}

bool support_clients_are_idle(const struct support *u) {
    for (int i = 0; i < SUPPORT_PARTITIONS_MAX; i++)
        if (u->clients->outboxes[i].body)
            return false;
    for (int i = 0; i < SUPPORT_WORKERS; i++)
        if (u->clients->workers[i].chores)
            return false;
    return true;
}

void support_clients_free(struct support *u) {
    for (int i = 0; i < SUPPORT_PARTITIONS_MAX; i++)
        drop_batch(&u->clients->outboxes[i]);
    for (int i = 0; i < SUPPORT_WORKERS; i++) {
        for (struct chore *t = u->clients->workers[i].chores, *next; t; t = next) {
            next = t->next;
            free(t);
        }
    }
    free(u->clients);
}
