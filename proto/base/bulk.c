// SPDX-License-Identifier: Apache-2.0
#include "base/bulk.h"

_Thread_local uint64_t bulk_marks_left = UINT64_MAX;
static _Thread_local void (*own_watcher)(void *ctx);
static _Thread_local void *own_ctx;

void bulk_watch(void (*watcher)(void *ctx), void *ctx) {
    own_watcher = watcher;
    own_ctx = ctx;
}

void bulk_report(void) {
    bulk_marks_left = BULK_MARKS_PER_REPORT;
    if (own_watcher)
        own_watcher(own_ctx);
}
