// SPDX-License-Identifier: Apache-2.0
/*
 * Shows that bulk work makes progress, so that a slow log entry can be told from a hang.
 *
 * Bulk work is work in one step that a restart would have to repeat: applying an entry, or reading a
 * checkpoint. The primitives that such work passes through call bulk_mark. Between bulk_begin and bulk_end,
 * the thread's watcher is called after every BULK_MARKS_PER_REPORT marks. Other marks count for nothing.
 *
 * The marking code learns nothing from these calls, so it stays pure. Each thread has its own state.
 */
#ifndef MAILROOM_BASE_BULK_H
#define MAILROOM_BASE_BULK_H

#include <stdint.h>

enum { BULK_MARKS_PER_REPORT = 256 };

/* The watcher runs in the middle of the work, and must not use the state that the work changes. NULL: none.
 */
void bulk_watch(void (*watcher)(void *ctx), void *ctx);

/* For the functions below. Outside of bulk work, the count is too high to run out. */
extern _Thread_local uint64_t bulk_marks_left;
void bulk_report(void);

static inline void bulk_begin(void) {
    bulk_marks_left = BULK_MARKS_PER_REPORT;
}

static inline void bulk_end(void) {
    bulk_marks_left = UINT64_MAX;
}

static inline void bulk_mark(void) {
    if (--bulk_marks_left == 0)
        bulk_report();
}

#endif
