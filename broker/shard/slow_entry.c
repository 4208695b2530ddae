// SPDX-License-Identifier: Apache-2.0
#include "shard/slow_entry.h"

enum { BEATS_PER_WATCHDOG = 16 };

enum slow_entry_action slow_entry_progress(struct slow_entry *e, uint64_t partition, usec_t now,
                                           usec_t watchdog) {
    if (!e->began || e->partition != partition)
        *e = (struct slow_entry){.partition = partition, .began = now, .warn_after = watchdog};
    if (now < e->next_beat)
        return SLOW_ENTRY_NOTHING;
    usec_t taken = now - e->began;
    if (taken >= SLOW_ENTRY_US_MAX) {
        e->next_beat = USEC_NEVER;
        return SLOW_ENTRY_GIVE_UP;
    }
    e->next_beat = now + watchdog / BEATS_PER_WATCHDOG;
    if (taken < e->warn_after)
        return SLOW_ENTRY_BEAT;
    e->warn_after = 2 * taken;
    return SLOW_ENTRY_BEAT_AND_WARN;
}
