// SPDX-License-Identifier: Apache-2.0
#include "admin/metrics/metrics.h"

#include <math.h>
#include <string.h>

#include "base/counters.h"
#include "base/xalloc.h"
#include "supervisor/process_block.h"

struct processes {
    const struct child *child;
    struct board_view board;
    uint64_t receipts[COUNTERS_BUCKETS], deliveries[COUNTERS_BUCKETS]; /* at the last processes_latencies */
};

struct processes *processes_new(const struct child *child) {
    struct processes *p = xcalloc(1, sizeof *p);
    p->child = child;
    return p;
}

size_t processes_list(struct processes *p, struct metrics_process out[TREE_CHILDREN_MAX]) {
    size_t n = 0;
    child_board(p->child, &p->board);
    for (; n < p->board.processes_count && n < TREE_CHILDREN_MAX; n++) {
        const struct board_process *b = &p->board.processes[n];
        const void *segment = child_counters_of(p->child, b->role, b->index);
        out[n] = (struct metrics_process){.role = b->role,
                                          .index = b->index,
                                          .segment = segment,
                                          .ready = strcmp(b->state, child_state_text(CHILD_READY)) == 0,
                                          .settled = segment &&
                                                     process_block_of((void *)(uintptr_t)segment)->settled,
                                          .state = b->state,
                                          .version = b->version,
                                          .pid = b->pid,
                                          .restarts = b->restarts,
                                          .started = b->pid ? (double)b->started / 1e6 : 0,
                                          .cpu_seconds = (double)resources_of(segment, b->pid, RESOURCE_CPU_US) / 1e6,
                                          .memory_bytes = resources_of(segment, b->pid, RESOURCE_RESIDENT_BYTES)};
    }
    return n;
}

/* p50 and p99 of what this node's histograms have counted since the last call; NAN: no data. */
static void quantiles(struct processes *p, const char *name, uint64_t before[COUNTERS_BUCKETS], double out[2]) {
    uint64_t now[COUNTERS_BUCKETS] = {0}, new[COUNTERS_BUCKETS], all = 0;
    for (uint32_t i = 0; i < p->board.processes_count; i++) {
        const struct board_process *b = &p->board.processes[i];
        const void *segment = child_counters_of(p->child, b->role, b->index);
        struct counters_sample s;
        for (size_t at = 0; segment && counters_next(segment, COUNTERS_SEGMENT_BYTES, &at, &s);)
            for (size_t k = 0; s.histogram && strcmp(s.name, name) == 0 && k < COUNTERS_BUCKETS; k++)
                now[k] += __atomic_load_n(&s.histogram->buckets[k], __ATOMIC_RELAXED);
    }
    for (size_t k = 0; k < COUNTERS_BUCKETS; k++) {
        new[k] = now[k] > before[k] ? now[k] - before[k] : 0; /* the counter restarts with the process */
        all += new[k];
    }
    memcpy(before, now, sizeof now);
    out[0] = all ? (double)buckets_quantile(new, COUNTERS_BUCKETS, COUNTERS_BUCKET_BITS, 0.5) / 1e6 : NAN;
    out[1] = all ? (double)buckets_quantile(new, COUNTERS_BUCKETS, COUNTERS_BUCKET_BITS, 0.99) / 1e6 : NAN;
}

struct latencies processes_latencies(struct processes *p) {
    struct latencies l;
    child_board(p->child, &p->board);
    quantiles(p, "receipt_seconds", p->receipts, l.receipt);
    quantiles(p, "delivery_seconds", p->deliveries, l.delivery);
    return l;
}
