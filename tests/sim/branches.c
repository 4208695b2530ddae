// SPDX-License-Identifier: Apache-2.0
/* Counts rarely taken branches of the broker, by received frames, applied entries and final counters. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata/metadata.h"
#include "sim.h"

struct received { /* by one process, about one partition */
    uint64_t base_index;
    bool incomplete;  /* more chunks must follow */
    uint64_t promise; /* highest promise in a fence */
};

struct branches {
    struct replica_record *records; /* newest one seen, by partition */
    struct received *received;      /* by process and partition */
};

void branches_make(struct sim *s) {
    struct branches *b = xcalloc(1, sizeof *b);
    size_t partitions = (size_t)s->partitions_max + 1;
    b->records = xcalloc(partitions, sizeof *b->records);
    b->received = xcalloc(partitions * (size_t)s->processes_count, sizeof *b->received);
    s->branches = b;
}

void branches_free(struct sim *s) {
    if (!s->branches)
        return;
    free(s->branches->records);
    free(s->branches->received);
    free(s->branches);
}

void branches_record(struct sim *s, uint64_t partition, const struct replica_record *new) {
    if (!s->branches || partition > s->partitions_max)
        return;
    struct replica_record *old = &s->branches->records[partition];
    if (new->version <= old->version)
        return;
    bool next = new->version == old->version + 1 && new->epoch > old->epoch;
    /* an activating epoch was never activated: the next one is for both sets again, or for the old set */
    if (next && old->activating && new->activating)
        sim_count(s, RARE_activations_retried);
    else if (next && old->activating && replica_set_equal(&new->current, &old->previous))
        sim_count(s, RARE_activations_undone);
    if (next && new->leader != old->leader)
        sim_count(s, new->wait_lease ? RARE_leases_waited : RARE_leases_skipped);
    if (next && new->wait_lease && old->wait_lease)
        sim_count(s, RARE_leases_carried);
    *old = *new;
}

void branches_chunk(struct sim *s, int to, uint64_t partition, uint64_t number, uint64_t base_index,
                    bool last) {
    if (!s->branches || partition > s->partitions_max)
        return;
    struct received *g = &s->branches->received[(uint64_t)to * (s->partitions_max + 1) + partition];
    if (number == 0 && g->incomplete && g->base_index != base_index)
        sim_count(s, RARE_checkpoints_abandoned);
    g->base_index = base_index;
    g->incomplete = !last;
}

void branches_fenced(struct sim *s, int to, uint64_t partition, uint64_t promise) {
    if (!s->branches || partition > s->partitions_max)
        return;
    struct received *g = &s->branches->received[(uint64_t)to * (s->partitions_max + 1) + partition];
    if (promise == g->promise)
        sim_count(s, RARE_promises_repeated);
    if (promise > g->promise)
        g->promise = promise;
}

void branches_entry(struct sim *s, const struct entry *e) {
    if (e->type == ENTRY_PRODUCER_DROP)
        sim_count(s, RARE_producers_dropped);
}

void branches_end(struct sim *s) {
    struct subscription_stats t;
    for (uint64_t id = 1; id <= s->partitions_max; id++) {
        const struct partition *p = checker_leading_copy(s, id);
        for (size_t i = 0; p && mailbox_subscription_stats(p->mailbox, i, &t); i++) {
            if (t.expired)
                sim_count(s, RARE_expired);
            if (t.dropped)
                sim_count(s, RARE_overflowed);
        }
    }
}
