// SPDX-License-Identifier: Apache-2.0
#include "supervisor/footprint.h"

#include <unistd.h>

#include "base/counters.h"
#include "base/minmax.h"
#include "config/memory.h"
#include "supervisor/resources.h"

#define TRIM_USEC (1 * USEC_S) /* between two returns of freed memory, while the node is within its limit */

enum {
    ASSURED_PART = 16,   /* of the limit */
    CHECKPOINT_PART = 3, /* writing a checkpoint needs this part of the backlog again */
    RETAINED_PART = 8    /* of the spare memory: so much freed memory may stay */
};

/* A sanitizer takes several times the program's memory, so only the counted bytes mean something. */
extern size_t sanitizer_heap_bytes(void) __asm__("__sanitizer_get_heap_size") __attribute__((weak));

struct sums {
    struct footprint all;
    int64_t excused, backlog, amqp_processes, amqp_counted;
};

/* Returns the bytes of the process. */
static int64_t add_process(struct sums *s, const struct child *child, const char *role, unsigned index,
                           int pid) {
    const void *rows = child_counters_of(child, role, index);
    int64_t counted = (int64_t)counters_read(rows, COUNTER_memory_counted_bytes);
    int64_t bytes = sanitizer_heap_bytes ? counted : (int64_t)resources_of(rows, pid, RESOURCE_OWN_BYTES);
    if (child_is_amqp(role) || strcmp(role, "admin") == 0) {
        if (bytes < counted) /* an account also has bytes that are about to be used */
            bytes = counted;
        s->excused += (int64_t)counters_read(rows, COUNTER_memory_overshoot_bytes);
    }
    if (strcmp(role, "shard") == 0)
        s->backlog += (int64_t)counters_read(rows, COUNTER_backlog_memory_bytes);
    s->amqp_processes += child_is_amqp(role);
    s->amqp_counted += child_is_amqp(role) ? counted : 0;
    s->all.bytes += bytes;
    if (bytes > s->all.largest_bytes) {
        child_name(role, index, s->all.largest);
        s->all.largest_bytes = bytes;
        s->all.largest_counted = counted;
    }
    return bytes;
}

struct footprint footprint_measure(const struct child *child) {
    struct sums s = {0};
    unsigned position = 0;
    int own_pid = getpid();
    s.all.own = add_process(&s, child, child_role(child), child_index(child), own_pid);
    int64_t own_counted = s.amqp_counted;
    for (const struct child_peer *p; (p = child_next_peer(child, &position));)
        if (p->pid != own_pid)
            add_process(&s, child, p->role, p->index, p->pid);
    int64_t limit = (int64_t)child_config(child)->memory_bytes_max;
    int64_t sharers = child_is_amqp(child_role(child)) && s.amqp_processes ? s.amqp_processes : 1;
    s.all.excess = s.all.bytes - limit - s.excused;
    int64_t spare = limit - s.all.bytes - s.backlog / CHECKPOINT_PART;
    int64_t own_percent = 100 * own_counted / MAX(s.amqp_counted, 1);
    s.all.spare = spare / sharers;
    s.all.room = spare > 0 ? MAX(s.all.spare, spare / 100 * own_percent) : s.all.spare;
    s.all.assured = limit / ASSURED_PART / sharers;
    return s.all;
}

struct footprint footprint_for_accounts(const struct child *child, size_t counted, usec_t now) {
    static usec_t trimmed_at;
    static int64_t least_uncounted; /* since then */
    counters_set(COUNTER_memory_counted_bytes, counted);
    resources_publish(now);
    struct footprint f = footprint_measure(child);
    int64_t uncounted = f.own - (int64_t)counted;
    if (uncounted < least_uncounted)
        least_uncounted = uncounted;
    int64_t retained_max = MAX(f.spare, f.assured) / RETAINED_PART;
    bool is_due = f.excess > 0 || now - trimmed_at >= TRIM_USEC;
    if (!is_due || uncounted - least_uncounted <= retained_max)
        return f;
    memory_trim();
    f = footprint_measure(child);
    trimmed_at = now;
    least_uncounted = f.own - (int64_t)counted;
    return f;
}

bool footprint_is_over(const struct child *child) {
    unsigned position = 0;
    for (const struct child_peer *p; (p = child_next_peer(child, &position));) {
        bool measures = child_is_amqp(p->role) || strcmp(p->role, "controller") == 0;
        if (measures &&
            counters_read(child_counters_of(child, p->role, p->index), COUNTER_memory_excess_bytes))
            return true;
    }
    return counters_get(COUNTER_memory_excess_bytes) > 0;
}
