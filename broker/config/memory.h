// SPDX-License-Identifier: Apache-2.0
/*
 * Limits how much freed memory a process retains. Memory for message bodies is constantly allocated
 * and freed: reusing it costs nothing, but getting it back from the kernel costs a page fault per
 * page. Only for the broker's processes; in a client, the allocator belongs to the program.
 */
#ifndef MAILROOM_BASE_MEMORY_H
#define MAILROOM_BASE_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

enum { MEMORY_REPLICA_BYTES = 13 << 10 }; /* of an empty partition, in each shard that has a replica */

enum { MEMORY_TICKS_A_LOOK = 20 }; /* of log_tick's period: every 10 s */

/* Retain about that many freed bytes. Call it once, before other threads are started. */
void memory_keep(size_t bytes);
/* Every MEMORY_TICKS_A_LOOK-th call returns what exceeds that to the kernel. While the node is over its
 * limit, each call returns all freed memory. */
void memory_tick(bool over_limit);
void memory_trim(void); /* returns all freed memory now */
/* The allocated bytes. Slow: it visits all freed blocks. */
size_t memory_heap_bytes(void);

#endif
