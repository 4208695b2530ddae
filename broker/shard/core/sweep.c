// SPDX-License-Identifier: Apache-2.0
#include "shard/core/sweep.h"

#include "base/xalloc.h"
#include "shard/core/core.h"

enum { SWEEP_SLICE_US = 4000 }; /* short, because the pumps that follow cost more */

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

static bool is_concerned(const struct sweep *w, const struct hosted_partition *h) {
    for (size_t i = 0; h->partition && i < w->count; i++)
        if (w->changes[i].number > h->swept && (w->changes[i].call || replica_leading(h->partition->replica)))
            return true;
    return false;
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
    for (usec_t until = shard_spent(s) + SWEEP_SLICE_US; w->next && shard_spent(s) < until;
         w->next = w->next->hh.next)
        if (is_concerned(w, w->next))
            shard_touch(w->next);
    shard_working_on(s, 0);
    if (!w->next)
        end_pass(w);
    return w->count > 0;
}
