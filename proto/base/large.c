// SPDX-License-Identifier: Apache-2.0
#include "base/large.h"

#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"

enum {
    COPIED_BYTES_MAX = 2 << 20,
    MAPPED_BYTES = 256 << 20, /* more than the heap usually has free in one piece */
    STEP_BYTES = 8 << 20
};

struct waste {
    bool (*step)(void *what); /* NULL: a plain block */
    void *what;
    struct waste *next;
};

static _Thread_local struct waste *waiting;
static _Thread_local bool deferring;

void *large_resize(void *old, size_t size) {
    bool becomes_large = size > COPIED_BYTES_MAX && malloc_usable_size(old) <= 2 * COPIED_BYTES_MAX;
    void *mapped = becomes_large ? realloc(old, MAPPED_BYTES) : NULL; /* a mapping that shrinks stays one */
    return xrealloc(mapped ? mapped : old, size);
}

static void set_capacity(void *items_pointer, size_t *capacity, size_t next, size_t each) {
    void *items;
    CHECK(next <= SIZE_MAX / each);
    memcpy(&items, items_pointer, sizeof items);
    items = large_resize(items, next * each);
    memcpy(items_pointer, &items, sizeof items);
    *capacity = next;
}

void large_grow(void *items_pointer, size_t *capacity, size_t need, size_t each) {
    if (need > *capacity)
        set_capacity(items_pointer, capacity, MAX(need, 2 * *capacity), each);
}

bool large_shrink(void *items_pointer, size_t *capacity, size_t need, size_t each) {
    size_t step = STEP_BYTES / each;
    if (*capacity > need)
        set_capacity(items_pointer, capacity, *capacity - need > step ? *capacity - step : need, each);
    return *capacity <= need;
}

static void defer_waste(bool (*step)(void *what), void *what) {
    struct waste *w = xmalloc(sizeof *w);
    *w = (struct waste){step, what, waiting};
    waiting = w;
}

void large_free(void *block) {
    if (deferring && malloc_usable_size(block) > STEP_BYTES)
        defer_waste(NULL, block);
    else
        free(block);
}

void large_dispose(bool (*step)(void *what), void *what) {
    while (!step(what))
        if (deferring) {
            defer_waste(step, what);
            return;
        }
}

bool large_continue(void) {
    struct waste *w = waiting;
    if (!w)
        return false;
    waiting = w->next;
    if (w->step)
        large_dispose(w->step, w->what);
    else
        large_free(xrealloc(w->what, malloc_usable_size(w->what) - STEP_BYTES));
    free(w);
    return waiting;
}

void large_defer(bool defer) {
    deferring = defer;
    while (!defer && waiting)
        large_continue();
}
