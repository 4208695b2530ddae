// SPDX-License-Identifier: Apache-2.0
#include "memory.h"

#include <malloc.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/check.h"

#define REGION_BYTES ((size_t)64 << 30)
enum { ALIGNMENT = 64, LINE_BYTES = 4352 };

static uint8_t *region;
static size_t used;

static bool is_apart(uintptr_t address) {
    return address - (uintptr_t)region < REGION_BYTES;
}

void *memory_apart(size_t count, size_t size) {
    if (!region) /* MAP_NORESERVE also keeps the kernel from joining this mapping with the heap's */
        region = mmap(NULL, REGION_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE,
                      -1, 0);
    void *block = region + used;
    used += (count * size / ALIGNMENT + 1) * ALIGNMENT;
    CHECK(region != MAP_FAILED && used < REGION_BYTES);
    return block;
}

void memory_free(void *block) {
    if (!is_apart((uintptr_t)block))
        free(block);
}

int64_t memory_of_heap(void) {
    struct mallinfo2 heap = mallinfo2();
    return (int64_t)(heap.uordblks + heap.hblkhd);
}

void memory_own_pages(void) {
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[LINE_BYTES];
    CHECK(maps);
    while (fgets(line, sizeof line, maps)) {
        void *from, *to;
        if (!strstr(line, " rw-p ") || sscanf(line, "%p-%p", &from, &to) != 2)
            continue;
        size_t bytes = (size_t)((char *)to - (char *)from);
        if (bytes < REGION_BYTES)
            CHECK(madvise(from, bytes, MADV_POPULATE_WRITE) == 0);
    }
    fclose(maps);
}
