// SPDX-License-Identifier: Apache-2.0
#include "config/memory.h"

#include <limits.h>
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/counters.h"

enum {
    MAPPED_BYTES = 32 << 20, /* larger blocks are mapped separately; the maximum that glibc accepts */
    GROW_BYTES = 1 << 20
};

static size_t kept = SIZE_MAX;
static unsigned ticks;
static bool exports_heap, trim_is_due;

void memory_keep(size_t bytes) {
    kept = bytes;
    exports_heap = getenv("MAILROOM_MEASURE_HEAP") != NULL;
    mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    mallopt(M_TRIM_THRESHOLD, bytes < INT_MAX ? (int)bytes : INT_MAX);
    mallopt(M_TOP_PAD, GROW_BYTES);
}

/* For tests/long/neighbours. Measuring visits every free block, so the metric exists only on request. */
static void export_heap_if_asked(void) {
    if (!exports_heap)
        return;
    counters_set(COUNTER_memory_heap_bytes, memory_heap_bytes());
    counters->rows[COUNTER_memory_heap_bytes].type = COUNTER_TYPE_GAUGE;
}

/* The trim threshold only concerns the end of the heap: one small block there would retain all memory
 * of a peak forever. The look and the trim each visit every free block, so they get separate ticks. */
void memory_tick(bool over_limit) {
    export_heap_if_asked();
    bool trims = over_limit || trim_is_due;
    ticks++;
    trim_is_due =
        !trims && ticks % MEMORY_TICKS_A_LOOK == MEMORY_TICKS_A_LOOK - 1 && mallinfo2().fordblks > kept;
    if (trims)
        memory_trim();
}

void memory_trim(void) {
    malloc_trim(GROW_BYTES);
}

size_t memory_heap_bytes(void) {
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}
