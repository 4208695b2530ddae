// SPDX-License-Identifier: Apache-2.0
/* Two mailboxes get the same random operations, and only one merges its backlog. Nobody may see a difference.
 */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/rng.h"
#include "mailbox/dispatcher.h"
#include "world.h"

enum { STEP = 1024, CONSUMERS = 3, OPERATIONS = 150 };

/* Each operation happens at a multiple of this. Expiry is paced, so a ttl ends well before the next one. */
#define TICK (40 * USEC_MS)

struct twin {
    struct world *w;
    struct rng rng;
    bool sizes_differ;
};

static uint32_t below(struct twin *t, uint32_t n) {
    return (uint32_t)rng_below(&t->rng, n);
}

static usec_t draw_ttl(struct twin *t) {
    return (10 + below(t, 200)) * TICK + USEC_MS;
}

static void publish(struct twin *t) {
    bool own_ttl = below(t, 8) == 0 && t->sizes_differ;
    for (uint32_t n = below(t, 40); n > 0; n--) {
        struct batch_attributes a = {.priority = (uint8_t)(1 + below(t, 3))};
        a.ttl = own_ttl ? draw_ttl(t) : 0;
        t->w->payload = t->sizes_differ ? below(t, 100) : 32;
        world_publish_with(t->w, &a, 1);
        if (below(t, 4) == 0)
            world_wait(t->w, TICK);
    }
}

static void settle_some(struct twin *t, char name) {
    const struct queue *q = t->w->leader->dispatcher->queues[0];
    struct consumer_id id = world_consumer(name);
    const struct consumer *c = consumer_find(q, &id);
    for (uint64_t at = 0; c && at < t->w->leader->ledger.next_offset; at++) {
        const struct range *r = ranges_at(&q->messages, at);
        if (!r || state_of(r) != MESSAGE_DELIVERED || lease_of(r)->consumer != c || below(t, 5) == 0)
            continue;
        world_settle(t->w, name, below(t, 8) ? SETTLE_ACK : SETTLE_NACK, at, 1, lease_of(r)->number);
    }
}

/* A native byte limit takes the messages of a merged batch as equally large. */
static void change_limits(struct twin *t) {
    struct mailbox_settings *s = &t->w->settings;
    bool may_limit_bytes = s->limit_ready || !t->sizes_differ;
    if (below(t, 2)) { /* with both at once, either may be the cause of a message's end */
        s->ttl = below(t, 2) ? draw_ttl(t) : 0;
    } else {
        s->max_messages = below(t, 4) ? 0 : 50 + below(t, 200);
        s->max_bytes = may_limit_bytes && below(t, 3) == 0 ? 3000 + below(t, 20000) : 0;
        s->overflow = below(t, 2) ? OVERFLOW_DROP_OLDEST : OVERFLOW_REJECT;
    }
    mailbox_settings(t->w->leader, s, &t->w->fx);
}

static void operate(struct twin *t) {
    struct world *w = t->w;
    char name = (char)('A' + below(t, CONSUMERS));
    uint32_t r = below(t, 100);
    if (r < 35) {
        publish(t);
    } else if (r < 55) {
        world_attach(w, name, 1 + below(t, 25));
    } else if (r < 75) {
        settle_some(t, name);
    } else if (r < 81) {
        change_limits(t);
    } else if (r < 83) {
        world_restart(w);
        w->leader->options.step = w->follower->options.step = STEP;
        world_wait(w, 30 * TICK); /* nothing expires while the new leader waits for consumers */
    } else if (r < 86) {
        mailbox_subscribe(w->leader, "audit", FROM_FIRST, 0, (uint64_t)w->now, &w->fx);
    } else if (r < 89) {
        mailbox_unsubscribe(w->leader, "audit", &w->fx);
    } else {
        world_wait(w, below(t, 50) * TICK);
    }
    world_turn(w);
    world_wait(w, TICK);
    world_clear_trace(w);
}

/* The state of a message, or the name of the consumer that holds it. */
static int fate_of(const struct queue *q, uint64_t offset) {
    const struct range *r = ranges_at(&q->messages, offset);
    if (!r)
        return MESSAGE_SETTLED;
    return state_of(r) == MESSAGE_DELIVERED ? lease_of(r)->consumer->id.bytes[0] : (int)state_of(r);
}

static void expect_alike(struct twin *a, struct twin *b, const char *when) {
    const struct dispatcher *x = a->w->leader->dispatcher, *y = b->w->leader->dispatcher;
    cr_assert(eq(u64, x->ledger->next_offset, y->ledger->next_offset), "%s", when);
    for (size_t i = 0; i < x->queues_count; i++) {
        const struct queue *q = x->queues[i], *other = y->queues[i];
        for (uint64_t at = 0; at < x->ledger->next_offset; at++)
            if (fate_of(q, at) != fate_of(other, at))
                cr_fatal("%s: message %d of %s is %d, not %d", when, (int)at, q->name, fate_of(q, at),
                         fate_of(other, at));
        cr_assert(eq(u64, q->subscription->expired, other->subscription->expired), "%s", when);
        cr_assert(eq(u64, q->subscription->dropped, other->subscription->dropped), "%s", when);
    }
    if (!a->sizes_differ)
        cr_assert(eq(u64, world_totals(a->w).bytes, world_totals(b->w).bytes), "%s", when);
}

static struct twin open_twin(uint64_t seed, bool merges) {
    struct twin t = {.rng = {seed}};
    struct mailbox_settings s = {.ack_timeout = 3600 * USEC_S};
    s.dispatch =
        (enum dispatch[]){DISPATCH_ROUND_ROBIN, DISPATCH_LEAST_LOADED, DISPATCH_EXCLUSIVE}[below(&t, 3)];
    s.priorities = below(&t, 3) ? 0 : 4;
    s.limit_ready = below(&t, 2);
    t.sizes_differ = below(&t, 2);
    t.w = WORLD(.level = RELEASE_LEVEL, .settings = s, .pressure = {.memory_ample = !merges});
    t.w->leader->options.step = t.w->follower->options.step = STEP;
    return t;
}

/* SEEDS=n runs more of them. */
Test(backlog_twins, a_merge_changes_nothing_that_users_see) {
    const char *seeds = getenv("SEEDS");
    uint64_t operations = 0, with_merged = 0;
    for (uint64_t seed = 1; seed <= (seeds ? strtoull(seeds, NULL, 10) : 30); seed++) {
        struct twin merging = open_twin(seed, true), plain = open_twin(seed, false);
        for (int i = 0; i < OPERATIONS; i++, operations++) {
            operate(&merging);
            operate(&plain);
            char when[64];
            snprintf(when, sizeof when, "seed %d, operation %d", (int)seed, i);
            expect_alike(&merging, &plain, when);
            cr_assert(zero(u64, plain.w->leader->ledger.batches.merged.total));
            with_merged += merging.w->leader->ledger.batches.merged.total > 0;
        }
        world_close(merging.w);
        world_close(plain.w);
    }
    cr_expect(gt(u64, with_merged, operations / 2));
}
