// SPDX-License-Identifier: Apache-2.0
/* Publishers that behave like the client library: one lane for each partition; batches with a sequence and
 * `after`, which are resent until they have a receipt, are refused or time out. */
#include "clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "check.h"
#include "crashes.h"
#include "fanouts.h"

enum { RETRY_US_MAX = 60000, FULL_PAUSE_US_MAX = 1000000 };

/* ---- create batches ---- */

uint64_t publisher_partition(struct sim *s, const struct publisher *p, int lane) {
    return (uint64_t)clients_box(s, p->box)->first_partition + (uint64_t)lane;
}

void publisher_new_producer(struct sim *s, struct publisher *p, int lane) {
    struct lane *l = &p->lanes[lane];
    for (size_t i = 0; i < sizeof p->producers[lane].bytes; i++)
        p->producers[lane].bytes[i] = (uint8_t)rng_next(&s->work);
    l->generation++;
    CHECK(l->generation < GENERATIONS_MAX);
    l->next_sequence = 1;
    l->after = 0;
}

static struct batch_builder draw_messages(struct sim *s, const struct publisher *p, int lane, uint64_t sequence,
                                          bool is_large) {
    const struct lane *l = &p->lanes[lane];
    struct batch_builder builder = {0};
    uint8_t payload[2048];
    enum job_kind kind = jobs_draw_batch(s);
    uint32_t count = 1 + (uint32_t)rng_below(&s->work, BATCH_MESSAGES_SIM_MAX);
    bool is_uniform = s->swarm.payload_bytes && p->box == 0;
    if (is_uniform)
        count = 2;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t room =
            is_large || sim_chance(&s->work, s->swarm.large_payloads) ? sizeof payload - PAYLOAD_HEAD_BYTES : 100;
        struct stamp stamp = {.publisher = (uint32_t)p->index,
                              .generation = l->generation,
                              .partition = (uint32_t)publisher_partition(s, p, lane),
                              .number = i,
                              .sequence = sequence,
                              .size = PAYLOAD_HEAD_BYTES + (uint32_t)rng_below(&s->work, room)};
        if (is_uniform)
            stamp.size = s->swarm.payload_bytes;
        char key[4] = {(char)('a' + rng_below(&s->work, SIM_KEYS))};
        payload_fill(&stamp, payload);
        struct batch_attributes attributes = jobs_draw_message(s, clients_box(s, p->box), kind);
        CHECK(batch_add_with(&builder, &attributes, key, 1, NULL, 0, payload, stamp.size) == ERR_OK);
    }
    return builder;
}

/* Without a random number, so that the other seeds do not change. */
static bool is_directed(struct sim *s, const struct publisher *p, const struct batch_builder *builder,
                        uint64_t sequence) {
    bool in_seed = s->seed % 3 == 0 && s->swarm.theme <= THEME_big;
    return in_seed && sequence % 4 == 0 && !builder->timed && !clients_box(s, p->box)->settings.no_default;
}

static void add_batch(struct sim *s, struct publisher *p, int lane, uint64_t sequence, struct batch_builder *builder,
                      struct body **tail) {
    struct lane *l = &p->lanes[lane];
    struct batch *b = &l->window[l->count++];
    l->partitions[l->generation] = (uint16_t)publisher_partition(s, p, lane);
    *b = (struct batch){.sequence = sequence, .after = l->after, .count = builder->count, .created_at = s->now};
    batch_finish(builder, &p->producers[lane], b->sequence, b->after, s->now + SIM_WALL_START, 0);
    b->is_directed = is_directed(s, p, builder, sequence);
    b->body = fanouts_body(s, builder, tail);
    l->next_sequence = sequence + 1;
    l->after = b->sequence;
    s->result.published += b->count;
}

/* ---- send batches: in order, from the first unsent one ---- */

static void send_lane(struct sim *s, struct publisher *p, int lane) {
    struct lane *l = &p->lanes[lane];
    bool unsent_found = false;
    if (s->now < l->retry_at || s->now < l->paused_until || !p->session.open)
        return;
    for (int i = 0; i < l->count; i++) {
        struct batch *b = &l->window[i];
        unsent_found |= b->state == BATCH_UNSENT;
        if (!unsent_found)
            continue;
        Mr__Publish m = MR__PUBLISH__INIT;
        m.request = (uint64_t)(l->generation >> 8) << 60 | (uint64_t)p->index << 56 |
                    (uint64_t)(l->generation & 0xff) << 48 | (uint64_t)lane << 40 |
                    b->sequence; /* see on_reply */
        m.mailbox_id = clients_box(s, p->box)->id;
        m.partition = (uint32_t)lane;
        m.only_for = b->is_directed ? batch_key_hash("default", strlen("default")) : 0;
        b->epoch = b->epoch ? b->epoch : check_log(s, publisher_partition(s, p, lane))->active_epoch;
        b->state = BATCH_SENT;
        l->refused &= l->pending_publishes++ > 0;
        frame_send_publish(p->session.link, &m, &b->body, 1);
    }
}

/* Sends the same messages on `count` lanes. Payloads name their generation and sequence, so the copies agree in
 * both. */
static void publish(struct sim *s, struct publisher *p, int first, int count) {
    uint64_t sequence = 0;
    for (int k = first; k < first + count; k++)
        if (p->lanes[k].next_sequence > sequence)
            sequence = p->lanes[k].next_sequence;
    struct batch_builder builder = draw_messages(s, p, first, sequence, count > 1);
    struct body *tail = NULL;
    for (int k = first; k < first + count; k++) {
        if (p->lanes[k].count == WINDOW_MAX || p->lanes[k].generation != p->lanes[first].generation)
            continue;
        add_batch(s, p, k, sequence, &builder, &tail);
        send_lane(s, p, k);
    }
    body_drop(tail);
    batch_builder_free(&builder);
}

void publisher_remove_batch(struct lane *l, int i) {
    body_drop(l->window[i].body);
    memmove(&l->window[i], &l->window[i + 1], (size_t)(l->count - i - 1) * sizeof l->window[i]);
    l->count--;
}

/* Sometimes, give up a batch whose outcome is unknown. Only the newest one: no other batch refers to it in
 * `after`. */
static void abandon_sometimes(struct sim *s, struct publisher *p, int lane) {
    struct lane *l = &p->lanes[lane];
    if (!l->count || !sim_chance(&s->work, 3))
        return;
    struct batch *b = &l->window[l->count - 1];
    if (s->now - b->created_at < 200 * USEC_MS)
        return;
    l->after = b->after;
    sim_count(s, RARE_abandoned);
    publisher_remove_batch(l, l->count - 1);
}

void publisher_tick(struct sim *s, struct event *e) {
    struct publisher *p = &s->clients->publishers[e->a];
    struct box *b = clients_box(s, p->box);
    struct event *again =
        sim_at(s, s->now + sim_between(&s->work, p->interval / 2, p->interval), publisher_tick);
    again->a = e->a;
    if (s->publishers_paused)
        return;
    session_tick(&p->session);
    if (!b->created || s->clients->routes_missing)
        return;
    int lanes = (int)b->settings.partitions;
    for (int i = 0; i < lanes; i++) {
        abandon_sometimes(s, p, i);
        send_lane(s, p, i);
    }
    int lane = p->next_lane++ % lanes;
    if (!s->publishers_stopped && p->lanes[lane].count < WINDOW_MAX)
        publish(s, p, lane, lane == 0 && fanouts_due(s) ? lanes : 1);
}

/* ---- receipts and refusals ---- */

static void resend_from(struct lane *l, uint64_t sequence) {
    for (int i = 0; i < l->count; i++)
        if (l->window[i].sequence >= sequence)
            l->window[i].state = BATCH_UNSENT;
}

static void reset_lane(struct sim *s, struct publisher *p, int lane) {
    while (p->lanes[lane].count)
        publisher_remove_batch(&p->lanes[lane], 0);
    publisher_new_producer(s, p, lane);
}

void publisher_start_over(struct sim *s, struct publisher *p) {
    for (uint32_t k = 0; k < clients_box(s, p->box)->settings.partitions; k++)
        reset_lane(s, p, (int)k);
}

/* After a suspension of the cluster, publishers have given up all batches without a receipt. */
void publisher_abandon_batches(struct sim *s, struct publisher *p) {
    for (uint32_t k = 0; k < clients_box(s, p->box)->settings.partitions; k++)
        if (p->lanes[k].count)
            reset_lane(s, p, (int)k);
}

/* After the faults, publishers back off from a full mailbox, as a program would. Otherwise their batches could
 * fill a narrow path for ever, and make the acks that would free room miss a short ack timeout. */
static void back_off(struct sim *s, struct lane *l) {
    if (!s->faults_over || s->now < l->paused_until)
        return;
    l->pause = MIN(MAX(2 * l->pause, USEC_MS), FULL_PAUSE_US_MAX);
    l->paused_until = s->now + l->pause;
}

static void on_refused(struct sim *s, struct publisher *p, int lane, uint64_t sequence, enum err code,
                       uint64_t last) {
    struct lane *l = &p->lanes[lane];
    bool refused_before = l->refused;
    l->refused = true;
    l->retry_at = s->now + (usec_t)rng_below(&s->work, RETRY_US_MAX);
    switch (code) {
    case ERR_OUT_OF_ORDER:
        if (!refused_before && last >= l->window[0].after)
            sim_violation(s, "order",
                          "p%d: publisher %d sent all in order, but sequence %llu is refused as out of order "
                          "after %llu",
                          (int)publisher_partition(s, p, lane), p->index, (unsigned long long)sequence,
                          (unsigned long long)last);
        sim_count(s, RARE_out_of_order);
        if (l->count && last < l->window[0].after) { /* batches with a receipt were lost */
            sim_trace(s, "publisher %d had receipts for lost messages", p->index);
            reset_lane(s, p, lane);
            break;
        }
        resend_from(l, last + 1);
        l->retry_at = 0;
        break;
    case ERR_FORGOTTEN:
        sim_count(s, RARE_forgotten);
        reset_lane(s, p, lane);
        break;
    case ERR_FULL:
    case ERR_DISK_FULL:
        sim_count(s, code == ERR_FULL ? RARE_refused_full : RARE_refused_disk_full);
        back_off(s, l);
        resend_from(l, sequence);
        break;
    case ERR_NO_MEMORY:
        sim_count(s, RARE_refused_memory);
        resend_from(l, sequence);
        break;
    case ERR_NOT_FOUND: /* the mailbox was deleted (see life.c), or is not known there yet */
        resend_from(l, sequence);
        break;
    default: /* a quarantine ends the publishes that were sent with an unknown outcome */
        if (err_advice(code) != ERR_ADVICE_RETRY &&
            !(code == ERR_UNKNOWN && sim_crashes_suffice(s, publisher_partition(s, p, lane))))
            sim_violation(s, "live", "publish to p%d refused for good: %s",
                          (int)publisher_partition(s, p, lane), err_text(code));
        resend_from(l, sequence);
    }
}

struct reply {
    uint64_t request, base_offset, last;
    bool duplicate;
    enum err code;
};

static void on_reply(struct sim *s, struct publisher *p, const struct reply *a) {
    uint64_t sequence = a->request & (((uint64_t)1 << 40) - 1);
    int lane = (int)(a->request >> 40 & 0xff);
    unsigned generation = (unsigned)(a->request >> 60 << 8 | (a->request >> 48 & 0xff));
    struct lane *l = &p->lanes[lane];
    uint64_t partition = l->partitions[generation];
    l->pending_publishes--;
    int i = 0;
    while (i < l->count && l->window[i].sequence != sequence)
        i++;
    bool waits = generation == l->generation && i < l->count;
    if (a->code == ERR_OK)
        checker_receipt(s, partition, p->index, generation, sequence, a->base_offset, waits);
    if (!waits)
        return;
    if (a->code != ERR_OK) {
        on_refused(s, p, lane, sequence, a->code, a->last);
        return;
    }
    p->receipted_at = s->now;
    l->pause = 0;
    s->result.receipted += l->window[i].count;
    if (a->duplicate && l->window[i].epoch < check_log(s, partition)->active_epoch)
        sim_count(s, RARE_duplicates_after_move);
    publisher_remove_batch(l, i);
}

/* ---- its connection ---- */

static void on_open(struct session *c) {
    struct publisher *p = c->owner;
    for (uint32_t k = 0; k < clients_box(c->sim, p->box)->settings.partitions; k++)
        send_lane(c->sim, p, (int)k);
}

static void on_frame(struct session *c, const struct frame *frame) {
    if (frame->type != FRAME_RECEIPTS)
        return; /* the response to a purge */
    const Mr__Receipts *m = frame_read_receipts(c->link, frame);
    for (size_t i = 0; i < m->n_receipts; i++)
        on_reply(c->sim, c->owner,
                 &(struct reply){.request = m->receipts[i]->request,
                                 .base_offset = m->receipts[i]->base_offset,
                                 .duplicate = m->receipts[i]->duplicate});
    for (size_t i = 0; i < m->n_refused; i++)
        on_reply(c->sim, c->owner,
                 &(struct reply){.request = m->refused[i]->request,
                                 .code = (enum err)m->refused[i]->code,
                                 .last = m->refused[i]->last});
}

/* Publishes without a receipt are resent over the next connection. */
static void on_lost(struct session *c) {
    struct publisher *p = c->owner;
    for (int k = 0; k < SIM_PARTITIONS_MAX; k++) {
        resend_from(&p->lanes[k], 0);
        p->lanes[k].pending_publishes = 0;
    }
}

const struct session_calls publisher_calls = {.open = on_open, .frame = on_frame, .lost = on_lost};
