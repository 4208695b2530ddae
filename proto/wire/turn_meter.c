// SPDX-License-Identifier: Apache-2.0
#include "wire/turn_meter.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "wire/loop_private.h"

enum { CAUSES_MAX = 32, CLIENT_BYTES = 80 };

/* One kind of work in a turn. The client and the partition are those of its longest sample. */
struct cause {
    const char *what;
    char client[CLIENT_BYTES];
    uint64_t partition;
    usec_t spent, longest;
};

struct turn_meter {
    usec_t tick, processor; /* the two clocks at the last sample */
    usec_t spent;
    struct cause current;
    struct cause causes[CAUSES_MAX];
    size_t count;
    turn_namer name;
    void *ctx;
};

/* The processor time since the last sample; 0 until the next one is due. */
static usec_t sample(struct turn_meter *m) {
    usec_t tick = clock_usec(CLOCK_MONOTONIC_COARSE), before = m->processor;
    if (tick == m->tick)
        return 0;
    m->tick = tick;
    m->processor = clock_usec(CLOCK_THREAD_CPUTIME_ID);
    return m->processor - before;
}

static void charge_current(struct turn_meter *m) {
    usec_t spent = sample(m);
    if (!spent)
        return;
    m->spent += spent;
    size_t i = 0;
    while (i < m->count && m->causes[i].what != m->current.what)
        i++;
    if (i == CAUSES_MAX)
        return;
    struct cause *c = &m->causes[i];
    if (i == m->count)
        m->causes[m->count++] = (struct cause){0};
    usec_t total = c->spent + spent;
    if (spent > c->longest) {
        *c = m->current;
        c->longest = spent;
    }
    c->spent = total;
}

void turn_meter_start(struct loop *loop) {
    loop->meter = xcalloc(1, sizeof *loop->meter);
}

void turn_meter_names(struct loop *loop, turn_namer name, void *ctx) {
    loop->meter->name = name;
    loop->meter->ctx = ctx;
}

void turn_doing(struct loop *loop, const char *what, const char *client) {
    struct turn_meter *m = loop->meter;
    if (!m)
        return;
    charge_current(m);
    size_t size = client ? strnlen(client, CLIENT_BYTES - 1) : 0;
    if (size)
        memcpy(m->current.client, client, size);
    m->current.client[size] = 0;
    m->current.what = what;
    m->current.partition = 0;
}

void turn_on_partition(struct loop *loop, uint64_t partition) {
    if (!loop->meter)
        return;
    charge_current(loop->meter);
    loop->meter->current.partition = partition;
}

void turn_meter_begin(struct loop *loop) {
    struct turn_meter *m = loop->meter;
    if (!m)
        return;
    turn_doing(loop, "events", NULL);
    m->spent = 0;
    m->count = 0;
}

usec_t turn_meter_spent(struct loop *loop) {
    if (!loop->meter)
        return 0;
    charge_current(loop->meter);
    return loop->meter->spent;
}

static void log_long_turn(const struct turn_meter *m) {
    const struct cause *c = m->causes;
    for (size_t i = 1; i < m->count; i++)
        if (m->causes[i].spent > c->spent)
            c = &m->causes[i];
    bool one_partition = m->name && c->partition && c->longest > c->spent / 2;
    const char *partition = one_partition ? m->name(m->ctx, c->partition) : NULL;
    log_warn("long turn: %" PRId64 " ms of CPU, of which %" PRId64 " ms for %s%s%s%s%s", m->spent / USEC_MS,
             c->spent / USEC_MS, c->what, c->client[0] ? " from " : "", c->client,
             partition ? " in mailbox " : "", partition ? partition : "");
}

void turn_meter_end(struct loop *loop, usec_t by_the_clock) {
    usec_t spent = turn_meter_spent(loop);
    if (spent > by_the_clock) /* the first sample includes earlier turns of the same tick */
        spent = by_the_clock;
    if ((uint64_t)spent > counters_get(COUNTER_longest_turn_seconds))
        counters_set(COUNTER_longest_turn_seconds, (uint64_t)spent);
    if (spent > TURN_LONG_USEC) {
        counters_add(COUNTER_long_turns, 1);
        log_long_turn(loop->meter);
    }
}
