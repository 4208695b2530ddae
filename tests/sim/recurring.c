// SPDX-License-Identifier: Apache-2.0
/*
 * The invariant retried: the default dedup window leaves out retries, and nothing else. All copies of a job
 * have the same bytes. Timers publish them now and then, workers publish the next run before or after their
 * ack, and an operator purges. Each committed batch is judged by the clients' records and by the earlier
 * batches.
 */
#include "recurring.h"

#include <stdio.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"
#include "proto/attributes.h"
#include "proto/batch_body.h"

enum { SEEDS_OF_10000 = 1200, TICK_US = 10000, CREATE_US = 50000, RETRY_US = 50000, PURGE_US = 3000000 };
enum { JOBS = 6, TIMERS = 2, WORKERS = 3, ACTORS = TIMERS + WORKERS, RUNS_MAX = 4, PUBLISHES_MAX = 600 };

static char mailbox_name[] = "polls", second_subscription[] = "second", first_subscription[] = "default";

struct job {
    usec_t delay;
    int64_t due;
    struct {                 /* the newest stored copy */
        usec_t committed_at; /* 0: there is none */
        int64_t stamp;
        uint64_t number; /* if it was scheduled */
        uint64_t offset; /* UINT64_MAX: it is still scheduled */
        bool purged;     /* a purge that began later has returned */
        bool may_be_forgotten;
    } copy;
};

struct run { /* a delivered copy */
    struct job *job;
    Mr__Settlement item;
    uint64_t stamp;
    int before, after; /* publishes that are left, before and after the settlement */
    bool settled, acked;
    bool repeated_itself; /* a publish was left out as a repeat of this very copy */
};

struct actor { /* a timer or a worker */
    struct session session;
    struct consumer_id id; /* also its producer */
    char *subscription;    /* NULL: a timer */
    uint32_t handle;
    bool subscribed;
    struct run runs[RUNS_MAX]; /* the first one is under way */
    int runs_count;
    struct job *publishing; /* NULL: nothing waits for a receipt */
    struct body *body;
    uint64_t sequence, request; /* request 0: the publish or settlement has to be sent */
    usec_t next_at;
};

struct recurring {
    struct rng rng;
    uint32_t partitions;
    uint64_t mailbox, first_partition; /* 0: not created yet */
    bool has_second, is_ready;
    struct job jobs[JOBS];
    struct actor actors[ACTORS];
    unsigned publishes;
    struct {
        struct session session;
        uint64_t request;
        bool only_ready;
        usec_t began_at, next_at;
    } purge;
};

static bool forced;

void recurring_force(void) {
    forced = true;
}

bool recurring_has(const struct sim *s, uint64_t partition) {
    const struct recurring *r = s->recurring;
    return r && r->mailbox && partition - r->first_partition < r->partitions;
}

static uint32_t partition_of(const struct recurring *r, const struct job *j) {
    return (uint32_t)(j - r->jobs) % r->partitions;
}

/* ---- the check ---- */

static void require(struct sim *s, const struct job *j, bool holds, const char *text) {
    const struct recurring *r = s->recurring;
    uint64_t partition = r->first_partition + partition_of(r, j);
    const struct log *l = check_log(s, partition);
    if (!holds && !l->recovered && !l->losses_count) /* otherwise entries were lost in a permitted way */
        sim_violation(s, "retried", "p%d: job %d %s", (int)partition, (int)(j - r->jobs), text);
}

/* A copy that has returned to its queue is repeated rightly, but then its worker's ack is too late. */
static void check_run(struct sim *s, const struct run *run) {
    require(s, run->job, !run->acked || !run->repeated_itself, "is left out as a repeat of its own last run");
}

static bool is_in_window(const struct job *j, const struct batch_header *h) {
    return j->copy.committed_at && h->stamp - j->copy.stamp < DEDUP_WINDOW_DEFAULT_US;
}

/* run: NULL, unless a worker publishes the job. */
static void check_left_out(struct sim *s, const struct job *j, struct run *run) {
    require(s, j, j->copy.committed_at, "is left out, but was never stored");
    require(s, j, !j->copy.purged, "is left out as a repeat of a purged copy");
    bool is_due = j->delay && j->copy.offset != UINT64_MAX;
    bool is_second_run = run && run->item.first_offset < j->copy.offset;
    require(s, j, !is_due || is_second_run, "is left out, but its copy has become due");
    sim_count(s, run ? RARE_successor_repeated : RARE_job_repeated);
    if (!run || run->item.first_offset != j->copy.offset)
        return;
    run->repeated_itself = true;
    check_run(s, run);
}

/* The nodes' wall clocks are wrong, so a copy with a time of delivery may be due at any time. */
static void check_stored(struct sim *s, const struct job *j, const struct run *run,
                         const struct batch_header *h) {
    bool may_be_due = j->due || (j->delay && j->copy.stamp + j->delay <= h->stamp);
    bool is_successor =
        run && (run->item.first_offset == j->copy.offset || run->stamp == (uint64_t)j->copy.stamp);
    require(s, j, !is_in_window(j, h) || j->copy.may_be_forgotten || may_be_due || is_successor,
            "is stored twice");
    if (is_in_window(j, h) && (is_successor || j->copy.purged))
        sim_count(s, is_successor ? RARE_successor_stored : RARE_purged_job_stored);
}

static struct job *job_of(struct sim *s, const struct batch_message *m) {
    struct stamp stamp;
    if (!payload_check((const uint8_t *)m->payload.data, m->payload.size, &stamp) || stamp.number >= JOBS)
        sim_violation(s, "honest", "a recurring job differs from the published one");
    return &s->recurring->jobs[stamp.number];
}

static void commit_promotion(struct sim *s, const struct batch_header *h, const struct body *body) {
    struct batch_cursor cursor = batch_body_messages(body);
    struct batch_attributes a;
    struct batch_message m;
    for (uint32_t i = 0; i < h->count && batch_next(&cursor, &m); i++) {
        struct job *j = job_of(s, &m);
        attributes_read(m.attributes, &a);
        if (a.number == j->copy.number)
            j->copy.offset = h->base_offset + i;
    }
}

static void commit_publish(struct sim *s, const struct batch_header *h) {
    struct actor *a = s->recurring->actors;
    while (memcmp(a->id.bytes, h->producer.bytes, sizeof h->producer.bytes) != 0)
        CHECK(++a < s->recurring->actors + ACTORS);
    CHECK(a->publishing && a->sequence == h->sequence);
    struct job *j = a->publishing;
    struct run *run = a->subscription ? &a->runs[0] : NULL;
    sim_trace(s, "recurring: job %d of actor %d is %s", (int)(j - s->recurring->jobs),
              (int)(a - s->recurring->actors), h->count ? "stored" : "left out");
    if (!h->count) {
        check_left_out(s, j, run);
        return;
    }
    check_stored(s, j, run, h);
    memset(&j->copy, 0, sizeof j->copy);
    j->copy.committed_at = s->now;
    j->copy.stamp = h->stamp;
    j->copy.number = h->base_offset;
    j->copy.offset = h->flags & BATCH_FLAG_SCHEDULED ? UINT64_MAX : h->base_offset;
}

void recurring_committed(struct sim *s, uint64_t partition, const struct entry *e) {
    struct recurring *r = s->recurring;
    struct batch_header h;
    bool forgets = e->type == ENTRY_REMOVE || e->type == ENTRY_IDS_FORGOTTEN;
    for (struct job *j = r->jobs; forgets && j < r->jobs + JOBS; j++)
        j->copy.may_be_forgotten |= r->first_partition + partition_of(r, j) == partition;
    if (e->type != ENTRY_BATCH)
        return;
    batch_read_header(body_head(e->body), &h);
    if (h.version == BATCH_VERSION_MERGED)
        return;
    if (!(h.flags & BATCH_FLAG_MOVED))
        commit_publish(s, &h);
    else if (!(h.flags & BATCH_FLAG_SCHEDULED))
        commit_promotion(s, &h, e->body);
}

/* ---- timers and workers ---- */

static void begin_publish(struct sim *s, struct actor *a, struct job *j) {
    struct recurring *r = s->recurring;
    uint8_t payload[PAYLOAD_HEAD_BYTES + 8];
    const struct stamp stamp = {.number = (uint32_t)(j - r->jobs), .size = sizeof payload};
    const char id = (char)('a' + stamp.number);
    const struct batch_attributes attributes = {.delay = j->delay, .due = j->due, .id = {&id, 1}};
    struct batch_builder builder = {0};
    struct producer_id producer;
    payload_fill(&stamp, payload);
    memcpy(producer.bytes, a->id.bytes, sizeof producer.bytes);
    CHECK(batch_add_with(&builder, &attributes, NULL, 0, NULL, 0, payload, stamp.size) == ERR_OK);
    batch_finish(&builder, &producer, ++a->sequence, 0, s->now + SIM_WALL_START, 0);
    a->body = batch_builder_body(&builder);
    a->publishing = j;
    r->publishes++;
}

static void send_publish(struct sim *s, struct actor *a) {
    uint64_t taken[] = {a->runs[0].stamp, a->runs[0].item.first_offset};
    SEND_WITH(a->body, a->session.link, publish, .request = a->request = ++s->next_request,
              .mailbox_id = s->recurring->mailbox, .partition = partition_of(s->recurring, a->publishing),
              .taken = taken, .n_taken = a->subscription ? 2 : 0);
}

static void on_receipts(struct sim *s, struct actor *a, const Mr__Receipts *all) {
    for (size_t i = 0; i < all->n_refused; i++) {
        if (all->refused[i]->request != a->request)
            continue;
        a->request = 0;
        a->next_at = s->now + RETRY_US;
    }
    for (size_t i = 0; i < all->n_receipts; i++) {
        if (all->receipts[i]->request != a->request)
            continue;
        body_drop(a->body);
        a->body = NULL;
        a->publishing = NULL;
        a->request = 0;
        a->next_at = s->now + sim_between(&s->recurring->rng, 0, a->subscription ? 30 * USEC_MS : USEC_S / 2);
    }
}

/* Jobs whose lease has ended may leave no place. Then the worker gives the new ones up with its session. */
static void on_delivery(struct sim *s, struct actor *a, const Mr__Delivery *d, const struct body *body) {
    struct rng *rng = &s->recurring->rng;
    struct batch_cursor cursor = batch_run(body->data, body->size);
    struct batch_message m;
    for (uint64_t offset = d->first_offset; batch_next(&cursor, &m); offset++) {
        if (a->runs_count == RUNS_MAX) {
            session_close(&a->session);
            return;
        }
        int kind = sim_chance(rng, 1500) ? SETTLE_NACK : SETTLE_ACK;
        a->runs[a->runs_count++] = (struct run){
            .job = job_of(s, &m),
            .item = *NEW(settlement, .kind = kind, .partition = d->partition, .first_offset = offset,
                         .count = 1, .epoch = d->epoch, .delivery_number = d->delivery_number,
                         .delay_us = kind == SETTLE_NACK ? 100 * USEC_MS : 0),
            .stamp = d->copy_stamp};
        struct run *run = &a->runs[a->runs_count - 1];
        run->before = sim_chance(rng, 5000);
        run->after = sim_chance(rng, run->before ? 2000 : 7000);
    }
}

static void on_settled(struct sim *s, struct actor *a, const Mr__Settled *m) {
    struct run *run = &a->runs[0];
    if (m->request != a->request)
        return;
    a->request = 0;
    a->next_at = s->now + (m->results.data[0] == SETTLE_UNKNOWN ? RETRY_US : 0);
    run->settled = m->results.data[0] != SETTLE_UNKNOWN;
    run->acked = m->results.data[0] == SETTLE_DONE && run->item.kind == SETTLE_ACK;
    check_run(s, run);
}

static void on_new_session(struct session *c) {
    struct actor *a = c->owner;
    a->request = a->handle = 0;
    a->subscribed = false;
    a->runs_count = a->runs_count > 0; /* only the job that is under way goes on */
}

static void on_frame(struct session *c, const struct frame *frame) {
    struct actor *a = c->owner;
    if (frame->type == FRAME_SUBSCRIBED) {
        a->subscribed = true;
    } else if (frame->type == FRAME_RECEIPTS) {
        on_receipts(c->sim, a, frame_read_receipts(c->link, frame));
    } else if (frame->type == FRAME_DELIVERY) {
        on_delivery(c->sim, a, frame_read_delivery(c->link, frame), frame->body);
    } else if (frame->type == FRAME_SETTLED) {
        on_settled(c->sim, a, frame_read_settled(c->link, frame));
    } else if (frame->type == FRAME_CONSUMER_END || frame->type == FRAME_FAIL) {
        session_close(c);
        session_advance(c);
        a->next_at = c->sim->now + RETRY_US;
    }
}

static bool may_publish(const struct sim *s) {
    return !s->publishers_stopped && s->recurring->publishes < PUBLISHES_MAX;
}

static void work(struct sim *s, struct actor *a) {
    struct run *run = &a->runs[0];
    int *left = run->settled ? &run->after : &run->before;
    if (*left && may_publish(s)) {
        --*left;
        begin_publish(s, a, run->job);
    } else if (run->settled) {
        memmove(run, run + 1, (size_t)--a->runs_count * sizeof *run);
    } else if (a->subscribed) {
        run->before = 0;
        SEND(a->session.link, settle, .request = a->request = ++s->next_request, .consumer = a->handle,
             .items = (Mr__Settlement *[]){&run->item}, .n_items = 1);
    }
}

/* After a reconnection, a worker reports no held message. So those jobs run twice. */
static void tick_actor(struct sim *s, struct actor *a) {
    struct recurring *r = s->recurring;
    if (s->publishers_paused)
        session_close(&a->session);
    else
        session_tick(&a->session);
    if (!a->session.open || a->request || s->now < a->next_at)
        return;
    if (a->subscription && !a->handle) {
        a->handle = (uint32_t)++s->next_request;
        SEND(a->session.link, subscribe, .request = a->handle, .consumer = a->handle, .connection = a->handle,
             .consumer_id = {sizeof a->id.bytes, a->id.bytes}, .mailbox = mailbox_name,
             .subscription = a->subscription, .credit = 2, .client = (char *)"sim");
    }
    if (!a->publishing && a->runs_count)
        work(s, a);
    if (!a->publishing && !a->subscription && may_publish(s))
        begin_publish(s, a, &r->jobs[rng_below(&r->rng, JOBS)]);
    if (a->publishing)
        send_publish(s, a);
}

/* ---- the operator ---- */

static void on_purge_lost(struct session *c) {
    c->sim->recurring->purge.request = 0;
}

static void on_purged(struct session *c, const struct frame *frame) {
    struct recurring *r = c->sim->recurring;
    const Mr__Response *m = frame->type == FRAME_RESPONSE ? frame_read_response(c->link, frame) : NULL;
    if (!m || m->request != r->purge.request)
        return;
    r->purge.request = 0;
    sim_trace(c->sim, "recurring: the purge returns %s", err_name((int)m->code));
    for (struct job *j = r->jobs; !m->code && j < r->jobs + JOBS; j++) {
        bool is_spared = r->purge.only_ready && (j->delay || j->due);
        j->copy.purged |= j->copy.committed_at < r->purge.began_at && !is_spared;
    }
}

static void tick_operator(struct sim *s) {
    struct recurring *r = s->recurring;
    session_tick(&r->purge.session);
    if (!r->purge.session.open || r->purge.request || s->now < r->purge.next_at || !may_publish(s))
        return;
    r->purge.only_ready = sim_chance(&r->rng, 4000);
    r->purge.began_at = s->now;
    r->purge.next_at = s->now + sim_between(&r->rng, 0, 2 * USEC_S);
    SEND(r->purge.session.link, request, .request = r->purge.request = ++s->next_request,
         .deadline_us = PURGE_US,
         .what_case =
             r->purge.only_ready ? MR__REQUEST__WHAT_MAILBOX_PURGE_READY : MR__REQUEST__WHAT_MAILBOX_PURGE,
         .mailbox_purge = NEW(mailbox_name, .name = mailbox_name));
}

/* ---- the run ---- */

static void create_mailbox(struct process *p, const struct recurring *r) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE};
    struct mailbox_settings *to = &c.mailbox_create.settings;
    name_copy(c.mailbox_create.name, mailbox_name);
    settings_default(to);
    to->partitions = r->partitions;
    to->replicas = 3;
    to->max_deliveries = 0;
    to->ack_timeout = USEC_S;
    controller_request(p, &c);
    free(c.mailbox_create.placing);
}

static void on_create(struct sim *s, struct event *e) {
    struct recurring *r = s->recurring;
    struct process *p = sim_leading_controller(s);
    const struct metadata_mailbox *found =
        p ? metadata_mailbox_named(controller_metadata(p), mailbox_name) : NULL;
    if (p && !found && !r->mailbox)
        create_mailbox(p, r);
    if (found) {
        r->mailbox = found->id;
        r->first_partition = found->partitions[0];
        r->is_ready =
            !r->has_second || check_subscription_start(check_log(s, r->first_partition), second_subscription);
    }
    if (r->is_ready)
        return;
    sim_at(s, s->now + CREATE_US, on_create);
    if (!found)
        return;
    struct command c = {.type = COMMAND_SUBSCRIPTION_CREATE, .subscription.from = FROM_FIRST};
    name_copy(c.subscription.mailbox, mailbox_name);
    name_copy(c.subscription.name, second_subscription);
    controller_request(p, &c);
}

static void on_tick(struct sim *s, struct event *e) {
    struct recurring *r = s->recurring;
    sim_at(s, s->now + TICK_US, on_tick);
    if (!r->is_ready)
        return;
    for (struct actor *a = r->actors; a < r->actors + ACTORS; a++)
        tick_actor(s, a);
    tick_operator(s);
}

static void connect_to_any(struct sim *s, struct session *c, const struct session_calls *calls, void *owner) {
    c->gateway = sim_gateway(s, (int)rng_below(&s->recurring->rng, (uint64_t)s->gateways_count))->id;
    session_start(c, s, calls, owner);
}

/* With a generator of its own, so that other seeds do not change. */
void recurring_start(struct sim *s) {
    static const struct session_calls acting = {on_new_session, on_frame, on_new_session};
    static const struct session_calls purging = {on_purge_lost, on_purged, on_purge_lost};
    struct rng rng = {s->seed ^ 0x7265637572u};
    if (s->swarm.theme > THEME_big || s->support || !(sim_chance(&rng, SEEDS_OF_10000) || forced))
        return;
    struct recurring *r = s->recurring = xcalloc(1, sizeof *r);
    r->rng = rng;
    r->partitions = 1 + sim_chance(&r->rng, 4000);
    r->has_second = sim_chance(&r->rng, 3000);
    r->jobs[0].due = s->now + SIM_WALL_START + sim_between(&r->rng, 0, 3 * USEC_S);
    r->jobs[1].delay = sim_between(&r->rng, USEC_MS, 100 * USEC_MS);
    r->jobs[2].delay = sim_between(&r->rng, 100 * USEC_MS, USEC_S);
    for (int i = 0; i < ACTORS; i++) {
        struct actor *a = &r->actors[i];
        if (i >= TIMERS)
            a->subscription = r->has_second && i == TIMERS ? second_subscription : first_subscription;
        for (size_t k = 0; k < sizeof a->id.bytes; k++)
            a->id.bytes[k] = (uint8_t)rng_next(&r->rng);
        connect_to_any(s, &a->session, &acting, a);
    }
    connect_to_any(s, &r->purge.session, &purging, r);
    sim_at(s, s->now, on_create);
    sim_at(s, s->now, on_tick);
}

bool recurring_done(struct sim *s, char *reason, size_t size) {
    const struct recurring *r = s->recurring;
    for (int i = 0; r && i < ACTORS; i++) {
        if (r->is_ready && !r->actors[i].publishing && !r->actors[i].runs_count)
            continue;
        snprintf(reason, size, "client %d of the recurring jobs still waits", i);
        return false;
    }
    return true;
}

void recurring_free(struct sim *s) {
    for (int i = 0; s->recurring && i < ACTORS; i++)
        body_drop(s->recurring->actors[i].body);
    free(s->recurring);
}
