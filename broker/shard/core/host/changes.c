// SPDX-License-Identifier: Apache-2.0
#include "shard/core/host/changes.h"

#include <utlist.h>

#include "base/minmax.h"
#include "shard/core/host/layer.h"

static void unlist(struct hosted_partition *h) {
    if (h->change.number)
        DL_DELETE2(h->shard->changes.newest, h, change.prev, change.next);
}

void changes_note(struct hosted_partition *h) {
    struct shard_changes *all = &h->shard->changes;
    unlist(h);
    h->change.number = ++all->count;
    DL_PREPEND2(all->newest, h, change.prev, change.next);
}

void changes_note_conditions(struct shard *s, uint64_t digest) {
    if (digest != s->changes.conditions)
        s->changes.all_changed = ++s->changes.count;
    s->changes.conditions = digest;
}

void changes_forget(struct hosted_partition *h) {
    unlist(h);
    heap_remove(&h->shard->changes.lagging, &h->change.lag);
}

uint64_t changes_mark(struct shard *s) {
    return ++s->changes.count;
}

bool changes_since(const struct shard *s, uint64_t mark, uint64_t *ids, size_t capacity, size_t *count) {
    size_t found = 0;
    if (s->changes.all_changed > mark)
        return false;
    for (struct hosted_partition *h = s->changes.newest; h && h->change.number > mark; h = h->change.next) {
        if (found == capacity)
            return false;
        ids[found++] = h->id;
    }
    *count = found;
    return true;
}

static uint64_t lag_of(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    member_t self = h->shard->self;
    uint64_t most = 0;
    if (h->record.leader != self || !h->partition || !mailbox_leading(h->partition->mailbox))
        return 0;
    for (uint32_t i = 0; i < set->count; i++) {
        uint64_t match = set->members[i] == self ? 0 : replica_match(h->partition->replica, set->members[i]);
        uint64_t lag = match ? replica_last_index(h->partition->replica) - match : 0; /* 0: unknown yet */
        most = MAX(lag, most);
    }
    return most;
}

uint64_t changes_largest_lag(struct shard *s) {
    struct shard_changes *all = &s->changes;
    for (struct hosted_partition *h = all->newest; h && h->change.number > all->lag_mark;
         h = h->change.next) {
        uint64_t lag = lag_of(h);
        if (lag)
            heap_put(&all->lagging, &h->change.lag, -(int64_t)lag);
        else
            heap_remove(&all->lagging, &h->change.lag);
    }
    all->lag_mark = changes_mark(s);
    const struct heap_node *largest = heap_first(&all->lagging);
    return largest ? (uint64_t)-largest->key : 0;
}
