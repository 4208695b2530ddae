// SPDX-License-Identifier: Apache-2.0
/*
 * Arrays of up to hundreds of megabytes, which one turn of an event loop can neither copy nor free.
 */
#ifndef MAILROOM_BASE_LARGE_H
#define MAILROOM_BASE_LARGE_H

#include <stdbool.h>
#include <stddef.h>

/* Like xrealloc and xgrow. An array of some megabytes gets its own mapping, which then grows without a copy.
 */
void *large_resize(void *old, size_t size);
void large_grow(void *items_pointer, size_t *capacity, size_t need, size_t each);
/* Frees a part of the capacity beyond `need`. True: nothing of that is left. */
bool large_shrink(void *items_pointer, size_t *capacity, size_t need, size_t each);

/* Like free. After large_defer(true), this thread leaves most of the work to large_continue. */
void large_free(void *block);
/* The same for a structure: `step` frees a part, and returns true after the last one. */
void large_dispose(bool (*step)(void *what), void *what);
void large_defer(bool defer); /* false also frees all that waits */
bool large_continue(void);    /* one step. True: more waits */

#endif
