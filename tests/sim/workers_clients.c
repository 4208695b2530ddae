// SPDX-License-Identifier: Apache-2.0
/* The publisher and the workers of the theme `workers`. */
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "proto/attributes.h"
#include "proto/batch_body.h"
#include "workers.h"

enum {
    TICK_US = 5000,
    RETRY_US = 50000,
    RECEIPT_US_MAX = 5000000,
    BATCH_TASKS_MAX = 16,
    FLAKY_FAILURES = 2,
    KILLED_AFTER_US = 300000,
    RESTART_US_MIN = 50000,
    RESTART_US_MAX = 300000
};

/* ---- the publisher ---- */

static void begin_batch(struct sim *s) {
    struct workers *u = s->workers;
    struct batch_builder builder = {0};
    int first = u->publisher.first, end = first;
    int most = u->story == STORY_flood ? 1 : BATCH_TASKS_MAX; /* a batch is refused as a whole */
    u->publisher.sequence++;
    for (; end < MIN(u->tasks_count, first + most); end++) {
        const struct task *t = &u->tasks[end];
        uint8_t payload[PAYLOAD_HEAD_BYTES];
        const struct stamp stamp = {
            .number = (uint32_t)end, .sequence = u->publisher.sequence, .size = sizeof payload};
        const struct batch_attributes attributes = {.priority = t->priority};
        if (t->partition != u->tasks[first].partition)
            break;
        payload_fill(&stamp, payload);
        CHECK(batch_add_with(&builder, t->priority ? &attributes : NULL, &t->key, t->key != 0, NULL, 0,
                             payload, sizeof payload) == ERR_OK);
    }
    batch_finish(&builder, &u->publisher.id, u->publisher.sequence, 0, s->now + SIM_WALL_START, 0);
    u->publisher.body = batch_builder_body(&builder);
    u->publisher.end = end;
    u->publisher.began_at = s->now;
}

static void on_receipts(struct session *c, const struct frame *frame) {
    struct sim *s = c->sim;
    struct workers *u = s->workers;
    if (frame->type != FRAME_RECEIPTS)
        return;
    const Mr__Receipts *m = frame_read_receipts(c->link, frame);
    u->publisher.request = 0;
    if (m->n_refused && m->refused[0]->code != ERR_FULL) {
        u->publisher.next_at = s->now + RETRY_US;
        return;
    }
    for (; u->publisher.first < u->publisher.end; u->publisher.first++) {
        struct task *t = &u->tasks[u->publisher.first];
        if (m->n_refused)
            workers_check_refused(s, t);
        t->is_stored = !m->n_refused;
        t->has_ended |= !t->is_stored;
        t->since = s->now;
        s->result.published++;
        s->result.receipted += t->is_stored;
    }
    body_drop(u->publisher.body);
    u->publisher.body = NULL;
}

static void on_publisher_session(struct session *c) {
    c->sim->workers->publisher.request = 0;
}

static void tick_publisher(struct sim *s) {
    struct workers *u = s->workers;
    if (u->publisher.body && s->now - u->publisher.began_at > RECEIPT_US_MAX)
        sim_violation(s, "live", "job %d gets no receipt", u->publisher.first);
    session_tick(&u->publisher.session);
    if (!u->publisher.session.open || u->publisher.request || s->now < u->publisher.next_at)
        return;
    if (!u->publisher.body && u->publisher.first < u->tasks_count)
        begin_batch(s);
    if (u->publisher.body)
        SEND_WITH(u->publisher.body, u->publisher.session.link, publish,
                  .request = u->publisher.request = ++s->next_request, .mailbox_id = clients_box(s, 0)->id,
                  .partition = u->tasks[u->publisher.first].partition);
}

/* ---- a worker's connection ---- */

static void on_delivery(struct sim *s, struct worker *w, const Mr__Delivery *d, const struct body *body) {
    struct batch_cursor cursor = batch_run(body->data, body->size);
    struct batch_message m;
    for (uint64_t offset = d->first_offset; batch_next(&cursor, &m); offset++) {
        struct stamp stamp;
        CHECK(payload_check((const uint8_t *)m.payload.data, m.payload.size, &stamp));
        CHECK(w->runs_count < WORKER_RUNS_MAX);
        struct task *t = &s->workers->tasks[stamp.number];
        w->runs[w->runs_count++] = (struct task_run){
            .task = t,
            .item = *NEW(settlement, .partition = d->partition, .first_offset = offset, .count = 1,
                         .epoch = d->epoch, .delivery_number = d->delivery_number)};
        s->result.delivered++;
        workers_check_delivery(s, w, t, d->attempt);
    }
}

static void send_settlement(struct sim *s, struct worker *w, struct task_run *run) {
    SEND(w->session.link, settle, .request = run->request = ++s->next_request, .consumer = w->handle,
         .items = (Mr__Settlement *[]){&run->item}, .n_items = 1);
}

static void on_settled(struct sim *s, struct worker *w, const Mr__Settled *m) {
    struct task_run *run = w->runs;
    while (run->request != m->request)
        CHECK(++run < w->runs + w->runs_count);
    if (m->results.data[0] == SETTLE_UNKNOWN) {
        send_settlement(s, w, run);
        return;
    }
    if (m->results.data[0] == SETTLE_DONE && run->item.kind == SETTLE_NACK)
        workers_check_nacked(s, run);
    s->result.settled++;
    memmove(run, run + 1, (size_t)(w->runs + --w->runs_count - run) * sizeof *run);
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct worker *w = c->owner;
    if (frame->type == FRAME_SUBSCRIBED) {
        w->is_subscribed = true;
    } else if (frame->type == FRAME_DELIVERY) {
        on_delivery(c->sim, w, frame_read_delivery(c->link, frame), frame->body);
    } else if (frame->type == FRAME_SETTLED) {
        on_settled(c->sim, w, frame_read_settled(c->link, frame));
    } else if (frame->type == FRAME_FAIL) { /* its gateway does not know the mailbox yet */
        w->handle = 0;
        w->starts_at = c->sim->now + RETRY_US;
    } else if (frame->type == FRAME_CONSUMER_END) {
        sim_violation(c->sim, "live", "a worker is ended: %s", frame_read_consumer_end(c->link, frame)->text);
    }
}

/* Each connection is that of a new process. */
static void on_worker_session(struct session *c) {
    struct worker *w = c->owner;
    w->handle = 0;
    w->is_subscribed = false;
    w->runs_count = 0;
    for (size_t i = 0; i < sizeof w->id.bytes; i++)
        w->id.bytes[i] = (uint8_t)rng_next(&c->sim->work);
}

/* ---- a worker's threads ---- */

static void crash(struct sim *s, struct worker *w) {
    sim_trace(s, "workers: worker %d crashes", (int)(w - s->workers->all));
    session_break(&w->session, 0);
    w->starts_at = w->kind == WORKER_killed ? USEC_NEVER
                                            : s->now + sim_between(&s->work, RESTART_US_MIN, RESTART_US_MAX);
}

static usec_t duration_of(const struct worker *w, const struct task *t) {
    if (w->kind == WORKER_killed)
        return KILLED_AFTER_US;
    return worker_is_bad(w) ? w->failure_time : t->duration;
}

static bool is_fatal(const struct worker *w, const struct task *t) {
    return worker_is_bad(w) ? w->kind == WORKER_crashing || w->kind == WORKER_killed
                            : t->kind == TASK_crashing;
}

static enum settle_kind result_of(const struct sim *s, const struct worker *w, const struct task *t) {
    if (worker_is_bad(w))
        return w->kind == WORKER_rejecting ? SETTLE_REJECT : SETTLE_NACK;
    if (t->kind == TASK_released)
        return SETTLE_RELEASE;
    bool is_flaking = t->kind == TASK_flaky && t->runs < FLAKY_FAILURES;
    return task_is_bad(t) || is_flaking || s->now < s->workers->outage_ends ? SETTLE_NACK : SETTLE_ACK;
}

/* Runs start in the order of their deliveries, so those that have a thread come first. */
static void work(struct sim *s, struct worker *w) {
    uint32_t busy = 0;
    for (struct task_run *run = w->runs; run < w->runs + w->runs_count && busy < w->threads; run++) {
        if (run->request)
            continue;
        if (!run->ends_at)
            run->ends_at = s->now + duration_of(w, run->task);
        if (s->now < run->ends_at) {
            busy++;
            continue;
        }
        enum settle_kind result = result_of(s, w, run->task);
        workers_check_run(s, w, run->task, result);
        if (is_fatal(w, run->task)) {
            workers_check_crash(w, run->task);
            crash(s, w);
            return;
        }
        run->item.kind = result;
        send_settlement(s, w, run);
    }
}

static void tick_worker(struct sim *s, struct worker *w) {
    if (s->now < w->starts_at)
        return;
    session_tick(&w->session);
    if (w->session.open && !w->handle) {
        w->handle = (uint32_t)++s->next_request;
        SEND(w->session.link, subscribe, .request = w->handle, .consumer = w->handle, .connection = w->handle,
             .consumer_id = {sizeof w->id.bytes, w->id.bytes}, .mailbox = clients_box(s, 0)->name,
             .subscription = clients_box(s, 0)->subscriptions[0], .credit = w->prefetch,
             .threads = w->threads, .client = (char *)"sim");
    }
    if (!worker_is_bad(w) || w->kind != WORKER_hung)
        work(s, w);
}

static void on_tick(struct sim *s, struct event *e) {
    sim_at(s, s->now + TICK_US, on_tick);
    tick_publisher(s);
    for (int i = 0; i < s->workers->count; i++)
        tick_worker(s, &s->workers->all[i]);
}

void workers_start_clients(struct sim *s) {
    static const struct session_calls publishing = {on_publisher_session, on_receipts, on_publisher_session};
    static const struct session_calls working = {on_worker_session, on_frame, on_worker_session};
    struct workers *u = s->workers;
    u->publisher.id.bytes[0] = 1;
    session_start(&u->publisher.session, s, &publishing, u);
    session_choose(&u->publisher.session);
    for (struct worker *w = u->all; w < u->all + u->count; w++) {
        session_start(&w->session, s, &working, w);
        session_choose(&w->session);
    }
    sim_at(s, s->now, on_tick);
}
