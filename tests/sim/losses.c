// SPDX-License-Identifier: Apache-2.0
/*
 * Durability written: a majority of a partition's replicas lost power, and an epoch began without some
 * committed entries. The checker truncates its record to the remaining entries, and ignores later messages
 * about the lost ones. With durability none, each new epoch loses all messages in this way.
 */
#include <string.h>

#include "base/xalloc.h"
#include "check.h"

bool losses_entry(const struct log *l, uint64_t index, uint64_t epoch) {
    for (size_t i = 0; i < l->losses_count; i++)
        if (index > l->losses[i].index && epoch < l->losses[i].epoch)
            return true;
    return false;
}

bool losses_offset(const struct log *l, uint64_t offset, uint64_t epoch) {
    for (size_t i = 0; i < l->losses_count; i++)
        if (offset >= l->losses[i].offset && epoch < l->losses[i].epoch)
            return true;
    return false;
}

static void cut_offsets(struct log *l, uint64_t index) {
    while (l->next_offset && l->offsets[l->next_offset - 1].index > index)
        l->next_offset--;
    for (int k = 0; l->sequences && k < SIM_PUBLISHERS_MAX * GENERATIONS_MAX; k++) {
        struct sequences *q = &l->sequences[k];
        q->last = 0;
        for (size_t i = 0; i < q->capacity; i++) {
            q->base[i] = q->base[i] > l->next_offset ? 0 : q->base[i];
            q->last = q->base[i] ? i : q->last;
        }
    }
    for (int k = 0; k < SIM_SUBSCRIPTIONS_MAX; k++) {
        struct history *h = l->histories[k];
        /* Settlements are lost too. So a message that was dropped before it was sent may come after later
         * ones: the order of all remaining messages is not checked any more. */
        for (size_t i = 0; i < l->histories_capacity[k]; i++)
            h[i] = (struct history){.sent = i < l->next_offset,
                                    .delivered = h[i].delivered && i < l->next_offset,
                                    .seen = h[i].seen && i < l->next_offset,
                                    .consumer = -1};
        for (int key = 0; key <= UINT8_MAX; key++)
            if (l->sent_below[k][key] > l->next_offset)
                l->sent_below[k][key] = l->next_offset;
        memset(l->latest_left[k], 0, sizeof l->latest_left[k]);
    }
}

static void add(struct log *l, uint64_t index, uint64_t epoch) {
    xgrow(&l->losses, &l->losses_capacity, l->losses_count + 1, sizeof *l->losses);
    l->losses[l->losses_count++] = (struct loss){index, epoch, l->next_offset};
}

void losses_cut(struct sim *s, struct log *l, uint64_t partition, uint64_t index, uint64_t epoch) {
    sim_trace(s, "p%d: lost behind index %llu", (int)partition, (unsigned long long)index);
    sim_count(s, RARE_commits_lost);
    s->clients->dead_letters_lost = true; /* the lost entries may have counted or stored one */
    for (uint64_t i = index + 1; i <= l->applied; i++) {
        l->slots[i].committed = false;
        l->slots[i].state = 0;
    }
    l->applied = index;
    l->memory_saved = false;
    cut_offsets(l, index);
    add(l, index, epoch);
}

void losses_all(struct sim *s, struct log *l, uint64_t epoch) {
    if (l->next_offset)
        sim_count(s, RARE_forgotten_with_leader);
    cut_offsets(l, 0);
    l->starts_count = 0;
    l->purged_below = 0;
    add(l, UINT64_MAX, epoch); /* no log entries are lost */
}

bool losses_given_up(const struct log *l, uint64_t offset) {
    return l->recovered && l->offsets[offset].index <= l->applied && l->slots[l->offsets[offset].index].given_up;
}

void losses_reuse_offsets(struct sim *s, struct log *l, uint64_t next_offset, uint64_t epoch) {
    if (next_offset >= l->next_offset)
        return;
    for (uint64_t offset = next_offset; offset < l->next_offset; offset++)
        if (!losses_given_up(l, offset))
            sim_violation(s, "durable", "a recovery loses offset %llu, whose batch was not destroyed",
                          (unsigned long long)offset);
    for (size_t i = 0; i < l->starts_count; i++)
        if (l->starts[i].offset > next_offset)
            l->starts[i].offset = next_offset;
    cut_offsets(l, l->offsets[next_offset].index - 1);
    add(l, UINT64_MAX, epoch);
}
