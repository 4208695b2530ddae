// SPDX-License-Identifier: Apache-2.0
/* Keeps the benchmark's own memory apart from the shard's. */
#ifndef MAILROOM_BENCH_MEMORY_H
#define MAILROOM_BENCH_MEMORY_H

#include <stddef.h>
#include <stdint.h>

/* Zeroed memory outside the heap, which is never used again. memory_free also takes blocks of the heap. */
void *memory_apart(size_t count, size_t size);
void memory_free(void *block);
int64_t memory_of_heap(void);
/* After a fork, copies all pages but those of memory_apart, so that no measured turn has to. */
void memory_own_pages(void);

#endif
