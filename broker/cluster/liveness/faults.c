// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/faults.h"

#include <stdlib.h>

static int by_partition(const void *a, const void *b) {
    const struct copy_fault *x = a, *y = b;
    return (x->partition > y->partition) - (x->partition < y->partition);
}

static bool same_state(const struct copy_fault *a, const struct copy_fault *b) {
    return a->partition == b->partition && a->damaged == b->damaged && a->has_holes == b->has_holes &&
           a->holes_last == b->holes_last && a->stands == b->stands && a->stopped == b->stopped &&
           a->crashes == b->crashes && a->declined_epoch == b->declined_epoch;
}

bool faults_set(struct usage *u, member_t member, struct copy_fault *faults, size_t count) {
    struct shard_usage *s = usage_shard(u, member);
    bool changed = count != s->faults_count;
    qsort(faults, count, sizeof *faults, by_partition);
    for (size_t i = 0; i < count && !changed; i++)
        changed = !same_state(&faults[i], &s->faults[i]);
    free(s->faults);
    s->faults = faults;
    s->faults_count = count;
    s->stopped_count = 0;
    for (size_t i = 0; i < count; i++)
        s->stopped_count += faults[i].stopped;
    return changed;
}

const struct copy_fault *fault_of(const struct usage *u, member_t member, uint64_t partition) {
    static const struct copy_fault none;
    const struct shard_usage *s = usage_of_shard(u, member);
    if (!s->faults_count)
        return &none;
    const struct copy_fault key = {.partition = partition};
    const struct copy_fault *found = bsearch(&key, s->faults, s->faults_count, sizeof key, by_partition);
    return found ? found : &none;
}

bool fault_lasts(const struct usage *u, member_t member, uint64_t partition) {
    const struct copy_fault *f = fault_of(u, member, partition);
    return f->damaged || f->holes_last || f->stopped;
}

static bool runs(const struct detector *d, member_t member) {
    return detector_usable(detector_member(d, member));
}

bool faults_halt(const struct usage *u, const struct detector *d, const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    const struct replica_set *set = r->activating ? &r->previous : &r->current;
    uint32_t running = 0, damaged = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        if (!runs(d, set->members[i]))
            continue;
        running++;
        damaged += fault_of(u, set->members[i], p->id)->damaged;
    }
    if (damaged && (running - damaged) * 2 < set->count)
        return true;
    return runs(d, r->leader) && fault_of(u, r->leader, p->id)->stands;
}

bool faults_stop_majority(const struct usage *u, const struct detector *d,
                          const struct metadata_partition *p) {
    const struct replica_set *set = p->record.activating ? &p->record.previous : &p->record.current;
    uint32_t running = 0, stopped = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        if (!runs(d, set->members[i]))
            continue;
        running++;
        stopped += fault_of(u, set->members[i], p->id)->stopped;
    }
    return stopped && (running - stopped) * 2 <= set->count;
}

bool faults_holes_in(const struct usage *u, const struct detector *d, uint64_t partition,
                     const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        if (fault_of(u, set->members[i], partition)->has_holes && runs(d, set->members[i]))
            return true;
    return false;
}
