// SPDX-License-Identifier: Apache-2.0
#include "admin/metrics/processes.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "supervisor/process_block.h"

/* "PID (NAME) STATE ...": utime and stime are fields 14 and 15; NAME may contain anything. */
static double cpu_seconds(int pid) {
    char path[64], text[1024];
    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    FILE *f = fopen(path, "re");
    size_t n = f ? fread(text, 1, sizeof text - 1, f) : 0;
    if (f)
        fclose(f);
    text[n] = 0;
    const char *fields = strrchr(text, ')');
    unsigned long user = 0, kernel = 0;
    if (!fields ||
        sscanf(fields + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &user, &kernel) != 2)
        return 0;
    return (double)(user + kernel) / (double)sysconf(_SC_CLK_TCK);
}

static uint64_t memory_bytes(int pid) {
    char path[64];
    unsigned long pages = 0;
    snprintf(path, sizeof path, "/proc/%d/statm", pid);
    FILE *f = fopen(path, "re");
    if (f && fscanf(f, "%*u %lu", &pages) != 1)
        pages = 0;
    if (f)
        fclose(f);
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

size_t processes_list(struct processes *p, struct metrics_process out[TREE_CHILDREN_MAX]) {
    size_t n = 0;
    child_board(p->child, &p->board);
    for (; n < p->board.processes_count && n < TREE_CHILDREN_MAX; n++) {
        const struct board_process *b = &p->board.processes[n];
        const void *segment = child_counters_of(p->child, b->role, b->index);
        out[n] = (struct metrics_process){.role = b->role,
                                          .index = b->index,
                                          .segment = segment,
                                          .ready = strcmp(b->state, child_state_text(CHILD_READY)) == 0,
                                          .settled = segment &&
                                                     process_block_of((void *)(uintptr_t)segment)->settled,
                                          .state = b->state,
                                          .version = b->version,
                                          .pid = b->pid,
                                          .restarts = b->restarts,
                                          .started = b->pid ? (double)b->started / 1e6 : 0,
                                          .cpu_seconds = b->pid ? cpu_seconds(b->pid) : 0,
                                          .memory_bytes = b->pid ? memory_bytes(b->pid) : 0};
    }
    return n;
}
