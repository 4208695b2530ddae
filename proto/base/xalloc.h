// SPDX-License-Identifier: Apache-2.0
/* Allocation that ends the process if memory runs out: its supervisor restarts it. */
#ifndef MAILROOM_BASE_XALLOC_H
#define MAILROOM_BASE_XALLOC_H

#include <stddef.h>

void *xmalloc(size_t size);
void *xcalloc(size_t count, size_t size);
void *xrealloc(void *p, size_t size);
char *xstrdup(const char *s);

/* Grow *items (elements of `each` bytes) to at least `need` elements; the capacity at least doubles. */
void xgrow(void *items_pointer, size_t *capacity, size_t need, size_t each);

#endif
