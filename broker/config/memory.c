// SPDX-License-Identifier: Apache-2.0
#include "config/memory.h"

#include <limits.h>
#include <malloc.h>
#include <stdint.h>

enum {
    MAPPED_BYTES = 32 << 20, /* larger blocks are mapped separately; the maximum that glibc accepts */
    GROW_BYTES = 1 << 20
};

static size_t kept = SIZE_MAX;
static unsigned ticks;

void memory_keep(size_t bytes) {
    kept = bytes;
    mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    mallopt(M_TRIM_THRESHOLD, bytes < INT_MAX ? (int)bytes : INT_MAX);
    mallopt(M_TOP_PAD, GROW_BYTES);
}

/* The trim threshold only concerns the end of the heap: one small block there would retain all memory
 * of a peak forever. */
void memory_tick(bool over_limit) {
    if (over_limit || (++ticks % MEMORY_TICKS_A_LOOK == 0 && mallinfo2().fordblks > kept))
        memory_trim();
}

void memory_trim(void) {
    malloc_trim(GROW_BYTES);
}

size_t memory_heap_bytes(void) {
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}
