// SPDX-License-Identifier: Apache-2.0
#include "shard/core/turn/sweep.h"

#include "base/xalloc.h"
#include "shard/core/turn/layer.h"

/* Small slices, so that the seals of a failover do not wait behind the sweep for the lost link. */
enum { SWEEP_SLICE_US = 4000, SWEEP_PARTITIONS_MAX = 256 };

void sweep_add(struct shard *s, sweep_call *call, uint64_t subject) {
    struct sweep *w = &s->sweep;
    size_t kept = 0;
    for (size_t i = 0; i < w->count; i++)
        if (w->changes[i].call != call || w->changes[i].subject != subject)
            w->changes[kept++] = w->changes[i];
    xgrow(&w->changes, &w->capacity, kept + 1, sizeof *w->changes);
    w->changes[kept] = (struct sweep_change){++w->latest, call, subject};
    w->count = kept + 1;
}

void sweep_catch_up(struct hosted_partition *h) {
    const struct sweep *w = &h->shard->sweep;
    uint64_t known = h->swept;
    h->swept = w->latest;
    for (size_t i = 0; h->partition && i < w->count; i++) {
        const struct sweep_change *change = &w->changes[i];
        if (change->number <= known || !change->call)
            continue;
        change->call(h, change->subject);
        partition_run(h->partition, shard_now(h->shard));
    }
}

void sweep_forget(const struct hosted_partition *h) {
    if (h->shard->sweep.next == h)
        h->shard->sweep.next = h->hh.next;
}

static void visit(struct hosted_partition *h) {
    if (!h->partition || h->swept == h->shard->sweep.latest)
        return;
    if (replica_sends(h->partition->replica)) {
        shard_touch(h);
        return;
    }
    shard_working_on(h->shard, h->id);
    sweep_catch_up(h);
    if (!replica_current(h->partition->replica))
        shard_activate(h); /* for behind_check */
}

static void end_pass(struct sweep *w) {
    size_t kept = 0;
    for (size_t i = 0; i < w->count; i++)
        if (w->changes[i].number > w->passing)
            w->changes[kept++] = w->changes[i];
    w->count = kept;
}

bool sweep_turn(struct shard *s) {
    struct sweep *w = &s->sweep;
    if (!w->count)
        return false;
    if (!w->next) {
        w->next = s->partitions;
        w->passing = w->latest;
    }
    usec_t until = shard_spent(s) + SWEEP_SLICE_US;
    for (int i = 0; w->next && i < SWEEP_PARTITIONS_MAX && shard_spent(s) < until; i++) {
        visit(w->next);
        w->next = w->next->hh.next;
    }
    shard_working_on(s, 0);
    if (!w->next)
        end_pass(w);
    return w->count > 0;
}
