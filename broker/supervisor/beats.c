// SPDX-License-Identifier: Apache-2.0
/* Reads the children's beats for the watchdog, and decides how soon to read them again. */

#include "base/minmax.h"
#include "supervisor/supervisor_private.h"

#define SUPERVISOR_REST_MOST (1 * USEC_S)

void beats_read(struct supervisor *s, unsigned i) {
    const struct process_block *b = process_block_of(s->processes[i].segment);
    uint64_t turns = __atomic_load_n(&b->turns, __ATOMIC_ACQUIRE);
    usec_t at = __atomic_load_n(&b->beat_at, __ATOMIC_RELAXED), now = supervisor_now();
    tree_beat(&s->tree, i, turns, MIN(at, now));
    tree_waited(&s->tree, i, storage_waited(&b->storage, now), now);
}

/* Beats have their time, so reading them late does not delay the watchdog. */
usec_t beats_longest_sleep(const struct supervisor *s, usec_t now) {
    bool polls = !s->settled || s->upgrade.running;
    for (unsigned i = 0; i < OUTGOING_MAX; i++)
        polls |= s->outgoing_processes[i].process.pid != 0;
    if (polls)
        return s->tick;
    usec_t until = MIN(tree_calm_until(&s->tree), now + SUPERVISOR_REST_MOST);
    if (s->renewal.look_at)
        until = MIN(until, s->renewal.look_at);
    return MAX(s->tick, until - now);
}
