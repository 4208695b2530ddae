// SPDX-License-Identifier: Apache-2.0
/* How long an entry that makes progress keeps the watchdog away. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "base/minmax.h"
#include "shard/slow_entry.h"

#define START    (1000 * USEC_S)
#define WATCHDOG (2 * USEC_S)

struct seen {
    usec_t last_beat, longest_gap;
    unsigned beats, warnings, give_ups;
};

static struct slow_entry entry;
static usec_t now = START;

/* The partition reports progress in each millisecond. */
static struct seen work(uint64_t partition, usec_t time, usec_t watchdog) {
    struct seen seen = {.last_beat = now};
    for (usec_t end = now + time; now < end; now += USEC_MS) {
        enum slow_entry_action action = slow_entry_progress(&entry, partition, now, watchdog);
        seen.warnings += action == SLOW_ENTRY_BEAT_AND_WARN;
        seen.give_ups += action == SLOW_ENTRY_GIVE_UP;
        if (action != SLOW_ENTRY_BEAT && action != SLOW_ENTRY_BEAT_AND_WARN)
            continue;
        seen.beats++;
        seen.longest_gap = MAX(seen.longest_gap, now - seen.last_beat);
        seen.last_beat = now;
    }
    return seen;
}

Test(slow_entry, the_first_progress_beats_because_the_turn_may_be_old) {
    cr_expect(eq(uint, work(7, USEC_MS, WATCHDOG).beats, 1));
}

Test(slow_entry, an_entry_within_the_watchdogs_time_is_not_logged) {
    cr_expect(eq(uint, work(7, WATCHDOG, WATCHDOG).warnings, 0));
}

Test(slow_entry, the_beats_suit_the_shortest_watchdog) {
    cr_expect(lt(i64, work(7, 10 * USEC_S, 100 * USEC_MS).longest_gap, 25 * USEC_MS));
}

Test(slow_entry, an_endless_loop_gets_a_minute_and_few_lines) {
    struct seen seen = work(7, 10 * SLOW_ENTRY_US_MAX, WATCHDOG);
    cr_expect(lt(i64, seen.longest_gap, WATCHDOG / 4));
    cr_expect(lt(i64, seen.last_beat, START + SLOW_ENTRY_US_MAX));
    cr_expect(gt(i64, seen.last_beat, START + SLOW_ENTRY_US_MAX - WATCHDOG / 4));
    cr_expect(eq(uint, seen.warnings, 5), "at 2, 4, 8, 16 and 32 s");
    cr_expect(eq(uint, seen.give_ups, 1));
}

Test(slow_entry, a_neighbour_does_not_use_up_the_minute) {
    for (uint64_t partition = 1; partition <= 3; partition++) {
        struct seen seen = work(partition, SLOW_ENTRY_US_MAX - USEC_S, WATCHDOG);
        cr_expect(eq(uint, seen.give_ups, 0));
        cr_expect(gt(i64, seen.last_beat, now - WATCHDOG / 4));
    }
}
