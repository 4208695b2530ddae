// SPDX-License-Identifier: Apache-2.0
/* A child's part of shared memory, at COUNTERS_BLOCK_AT of its counters segment. The supervisor can
 * read it even if the child hangs or has died. Only add fields at the end, because two releases use it
 * during an upgrade. */
#ifndef MAILROOM_SUPERVISOR_PROCESS_BLOCK_H
#define MAILROOM_SUPERVISOR_PROCESS_BLOCK_H

#include <stdint.h>
#include <stdio.h>

#include "base/counters.h"
#include "base/storage_wait.h"
#include "supervisor/child.h"
#include "supervisor/resources.h"
#include "supervisor/stack.h"

enum { PROCESS_WORDS_BYTES = 256, PROCESS_VERSION_BYTES = 32 };

struct process_block {
    uint64_t turns;                       /* child_beat */
    uint64_t working_on;                  /* child_working_on */
    char last_words[PROCESS_WORDS_BYTES]; /* its last log_error; may be half written */
    char version[PROCESS_VERSION_BYTES];  /* of its binary */
    struct stack_block stack;             /* written when it crashes */
    uint32_t settled;                     /* child_settled */
    uint32_t readiness;                   /* child_readiness */
    char reason[PROCESS_REASON_BYTES];    /* the same; may be half written */
    uint32_t level;                       /* mailroom_level */
    uint32_t seat;                        /* child_seat; written by the supervisor */
    uint64_t generation;                  /* likewise: the operation that has made it an old process */
    uint32_t gateways;                    /* likewise: their number when it started */
    struct child_shortage shortages[CHILD_SHORTAGES_MAX]; /* child_shortages; may be half written */
    usec_t beat_at; /* of the latest child_beat, by CLOCK_BOOTTIME */
    struct storage_clock storage;
    uint64_t resources[RESOURCES]; /* resources_publish */
};

_Static_assert(sizeof(struct process_block) <= COUNTERS_BLOCK_BYTES, "the block fits its place");

static inline struct process_block *process_block_of(void *segment) {
    return (struct process_block *)(void *)((char *)segment + COUNTERS_BLOCK_AT);
}

/* segment: the controller's; may be NULL. */
static inline enum node_readiness process_readiness(const void *segment, char reason[PROCESS_REASON_BYTES]) {
    const struct process_block *b = segment ? process_block_of((void *)(uintptr_t)segment) : NULL;
    snprintf(reason, PROCESS_REASON_BYTES, "%.*s", PROCESS_REASON_BYTES - 1, b ? b->reason : "");
    return b ? __atomic_load_n(&b->readiness, __ATOMIC_RELAXED) : READINESS_UNKNOWN;
}

#endif
