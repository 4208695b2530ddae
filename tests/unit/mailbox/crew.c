// SPDX-License-Identifier: Apache-2.0
#include "crew.h"

#include <stdio.h>
#include <string.h>

#include <criterion/criterion.h>

#include "mailbox/dispatcher.h"

enum { STEP_US = 10000, RESTART_US = 100000, NAMES = 90 };

struct crew *crew_open(struct world *w) {
    struct crew *c = xcalloc(1, sizeof *c);
    c->w = w;
    return c;
}

void crew_close(struct crew *c) {
    world_close(c->w);
    free(c);
}

static struct consumer *consumer_of(const struct crew *c, const struct worker *k) {
    struct consumer_id id = world_consumer(k->name);
    return consumer_at(c->w->leader->dispatcher, &id, "default");
}

static void lend(struct crew *c, const struct worker *k) {
    struct world *w = c->w;
    const struct consumer *known = consumer_of(c, k);
    uint32_t room = k->prefetch - (uint32_t)known->unsettled - known->credit;
    if (!room)
        return;
    mailbox_lend_terms(w->leader, &known->id, "default", LEND_KEEP, w->now, &w->fx);
    mailbox_lend(w->leader, &known->id, "default", room, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    world_turn(w);
}

static void start(struct crew *c, struct worker *k) {
    do
        k->name = (char)('!' + c->starts++ % NAMES);
    while (consumer_of(c, k));
    k->starts_at = 0;
    world_attach_as(c->w, k->name, (struct consumer_role){.newcomer = true});
    mailbox_total_credit(c->w->leader, &consumer_of(c, k)->id, "default", k->prefetch, 0);
    lend(c, k);
}

struct worker *crew_hire(struct crew *c, const struct worker *plan) {
    cr_assert(c->workers_count < CREW_WORKERS_MAX && plan->prefetch <= CREW_HELD_MAX);
    struct worker *k = &c->workers[c->workers_count++];
    *k = *plan;
    k->threads = k->threads ? k->threads : 1;
    k->prefetch = k->prefetch ? k->prefetch : k->threads;
    start(c, k);
    return k;
}

void crew_publish(struct crew *c, unsigned count, unsigned keys, struct conduct each) {
    struct batch_builder b = {0};
    cr_assert(c->jobs_count + count <= CREW_JOBS_MAX);
    for (unsigned i = 0; i < count; i++, c->jobs_count++) {
        char key[16];
        size_t size = (size_t)snprintf(key, sizeof key, "k%u", keys ? i % keys : c->jobs_count);
        c->jobs[c->jobs_count] = each;
        cr_assert(batch_add(&b, key, keys == NO_KEY ? 0 : size, NULL, 0, "", 0) == ERR_OK);
    }
    c->good_jobs += each.deed == ACKS ? count : 0;
    batch_finish(&b, &(struct producer_id){{'c'}}, ++c->w->sequence, 0, 0, 0);
    world_publish_bytes(c->w, b.data, b.size);
    batch_builder_free(&b);
    world_turn(c->w);
}

void crew_kill(struct crew *c, struct worker *k) {
    world_detach(c->w, k->name, 0);
    k->held_count = 0;
    k->starts_at = c->w->now + RESTART_US;
    k->crashes++;
}

static bool holds(const struct worker *k, uint64_t offset) {
    for (unsigned i = 0; i < k->held_count; i++)
        if (k->held[i].offset == offset)
            return true;
    return false;
}

static void receive(const struct crew *c, struct worker *k) {
    const struct consumer *known = consumer_of(c, k);
    for (const struct lease *l = known->leases; l && k->held_count < known->unsettled; l = l->next) {
        for (uint64_t at = l->first; at < l->end; at++) {
            const struct range *r = ranges_at(&known->queue->messages, at);
            if (!r || lease_of(r) != l || holds(k, at))
                continue;
            k->held[k->held_count].offset = at;
            k->held[k->held_count].number = l->number;
            k->held[k->held_count++].ends_at = 0;
        }
    }
}

static struct conduct conduct_of(const struct crew *c, const struct worker *k, unsigned i) {
    return k->fault.deed == ACKS ? c->jobs[k->held[i].offset] : k->fault;
}

static void finish(struct crew *c, struct worker *k, unsigned i) {
    static const enum settle_kind kinds[] = {SETTLE_ACK, SETTLE_NACK, SETTLE_REJECT, SETTLE_RELEASE};
    enum deed deed = conduct_of(c, k, i).deed;
    if (deed == CRASHES) {
        crew_kill(c, k);
        return;
    }
    world_settle(c->w, k->name, kinds[deed], k->held[i].offset, 1, k->held[i].number);
    k->done += deed == ACKS;
    k->failed += deed != ACKS;
    c->good_done += deed == ACKS;
    memmove(&k->held[i], &k->held[i + 1], (--k->held_count - i) * sizeof *k->held);
}

static void step(struct crew *c, struct worker *k) {
    usec_t now = c->w->now;
    if (k->starts_at && k->starts_at <= now)
        start(c, k);
    for (unsigned i = 0; i < k->held_count;) {
        if (k->held[i].ends_at && k->held[i].ends_at <= now)
            finish(c, k, i);
        else
            i++;
    }
    if (k->starts_at)
        return;
    lend(c, k);
    receive(c, k);
    for (unsigned i = 0; i < k->held_count && i < k->threads && k->held_count >= k->batch; i++) {
        if (k->held[i].ends_at)
            continue;
        k->held[i].ends_at = now + conduct_of(c, k, i).takes;
        c->runs[k->held[i].offset]++;
    }
}

void crew_work(struct crew *c, usec_t time) {
    for (usec_t end = c->w->now + time; c->w->now < end; world_wait(c->w, STEP_US)) {
        for (unsigned i = 0; i < c->workers_count; i++)
            step(c, &c->workers[i]);
        world_clear_trace(c->w);
    }
}

bool crew_finishes(struct crew *c, usec_t limit) {
    for (usec_t end = c->w->now + limit; c->w->now < end && c->good_done < c->good_jobs;)
        crew_work(c, STEP_US);
    return c->good_done == c->good_jobs;
}
