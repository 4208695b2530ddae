// SPDX-License-Identifier: Apache-2.0
/*
 * Steps of wall clocks, and the invariant timely: while a partition stores a batch, its log time advances
 * like the true time. Otherwise messages expire early, ids are forgotten, or delays change their length.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "mailbox/dispatcher.h"
#include "shard/process.h"
#include "sim.h"

enum {
    AHEAD_US_MAX = 200000,   /* errors of measurement must hardly count against a message, */
    BEHIND_US_MAX = 60000000 /* but may be as long as a process was frozen */
};

struct sample { /* of the last batch that a leader has applied */
    uint64_t index, epoch;
    usec_t offset; /* log time minus true time */
    usec_t at;
};

struct steady {    /* of a shard's latest start */
    usec_t offset; /* its steady clock minus true time */
    usec_t since;
    bool known;
};

struct sim_clocks {
    usec_t missed; /* sum of the steps that restarted shards have taken for downtime */
    struct steady *shards;
    struct sample *samples; /* by partition */
    size_t shards_capacity, samples_capacity;
};

void do_clock_jump(struct sim *s) {
    int one = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    bool all = sim_chance(&s->rng, 3000), corrected = sim_chance(&s->rng, 3000);
    usec_t by = swarm_rate(s, USEC_MS, 3600 * USEC_S) * (sim_chance(&s->rng, 5000) ? 1 : -1);
    if (sim_chance(&s->rng, 3000))
        by = sim_between(&s->rng, -3600 * USEC_S, 3600 * USEC_S);
    for (int i = all ? 0 : one; i < (all ? s->nodes_count : one + 1); i++) {
        struct node *n = &s->nodes[i];
        usec_t step = corrected ? s->suspended - n->wall_offset : by;
        sim_trace(s, "%s wall clock jumps by %lld ms", n->name, (long long)(step / USEC_MS));
        n->wall_offset += step;
    }
}

static struct sim_clocks *clocks_of(struct sim *s) {
    if (!s->clocks)
        s->clocks = xcalloc(1, sizeof *s->clocks);
    return s->clocks;
}

/* Like xgrow, and the new items are zero. */
static void *item_at(void *array, size_t *capacity, size_t at, size_t size) {
    size_t before = *capacity;
    xgrow(array, capacity, at + 1, size);
    char *items;
    memcpy(&items, array, sizeof items);
    memset(items + before * size, 0, (*capacity - before) * size);
    return items + at * size;
}

static struct steady *steady_of(struct process *p) {
    struct sim_clocks *c = clocks_of(p->sim);
    return item_at(&c->shards, &c->shards_capacity, (size_t)(p - p->sim->processes), sizeof *c->shards);
}

/* Of a clock that is `offset` ahead of the process's CLOCK_BOOTTIME. */
static usec_t minus_true_time(const struct process *p, usec_t offset) {
    return process_now(p) + offset - p->sim->now - p->sim->suspended;
}

void clocks_shard_opened(struct process *p, usec_t steady_offset) {
    struct steady *last = steady_of(p);
    usec_t offset = minus_true_time(p, steady_offset);
    if (last->known)
        p->sim->clocks->missed += llabs(offset - last->offset);
    *last = (struct steady){offset, p->sim->now, true};
}

/* A leader passes its error on to the next, even if it has stored no batch. */
static bool restarted_shard_has_led(struct process *p, const struct partition *at,
                                    const struct sample *last) {
    for (uint64_t epoch = last->epoch + 1; epoch < at->mailbox->dispatcher->epoch; epoch++) {
        struct process *leader = checker_leader(p->sim, at->id, epoch);
        if (leader && steady_of(leader)->since >= last->at)
            return true;
    }
    return steady_of(p)->since >= last->at;
}

void clocks_applies(struct process *p, const struct partition *at, const struct entry *e) {
    const struct dispatcher *d = at->mailbox->dispatcher;
    struct sim *s = p->sim;
    if (!d || s->sites || e->type < ENTRY_BATCH || at->settings.durability != DURABILITY_SYNCED ||
        !d->ledger->clocks.count)
        return;
    struct sim_clocks *c = clocks_of(s);
    struct sample *last = item_at(&c->samples, &c->samples_capacity, at->id, sizeof *c->samples);
    usec_t offset = minus_true_time(p, d->clock_offset), jump = offset - last->offset;
    usec_t excused = restarted_shard_has_led(p, at, last) ? c->missed : 0;
    if (e->epoch < last->epoch)
        return;
    if (last->index && mailbox_batch_live(at->mailbox, last->index) &&
        (jump > AHEAD_US_MAX + excused || -jump > BEHIND_US_MAX + excused))
        sim_violation(s, "timely", "p%d: under %s, what was stored at index %llu is %lld ms %s than it is",
                      (int)at->id, p->name, (unsigned long long)last->index, llabs(jump) / USEC_MS,
                      jump > 0 ? "older" : "younger");
    if (e->type == ENTRY_BATCH)
        *last = (struct sample){e->index, e->epoch, offset, s->now};
}

void clocks_free(struct sim *s) {
    if (!s->clocks)
        return;
    free(s->clocks->shards);
    free(s->clocks->samples);
    free(s->clocks);
}
