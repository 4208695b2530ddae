// SPDX-License-Identifier: Apache-2.0
#include "supervisor/core_rule.h"
#include "base/minmax.h"

#define PAUSE_USEC (100 * USEC_MS) /* doubles with each failure */

enum {
    RUN_GAP_USEC_MAX = 1000, /* with fewer runs, the samples would cost more than sharing saves */
    RUN_USEC_MAX = 125,      /* beside a longer run, a wake-up hardly counts */
    LOAD_PERCENT_MAX = 120,  /* of a core, with the cost of waking other cores */
    /* Waiting, as a part of the running time. On one core, a loop always waits for the one that wakes it. */
    SPREAD_WAIT_PERCENT_MAX = 40,
    SHARED_WAIT_PERCENT_MAX = 190,
    STREAK_SAMPLES = 2,
    WATCHED_SAMPLES = 10,
    TRIAL_SAMPLES = 5,
    SHARED_SAMPLES = 50,
    DOUBLINGS_MAX = 6,
    IDLE_PART_MIN = 4 /* of the idlest core's time */
};

static void enter(struct core_rule *r, enum core_phase phase) {
    r->phase = phase;
    r->samples = r->streak = 0;
}

static void rest(struct core_rule *r, usec_t now) {
    enter(r, CORE_RESTING);
    r->rests_until = now + (PAUSE_USEC << MIN(r->failures, DOUBLINGS_MAX));
}

static bool is_light(struct core_sample s) {
    usec_t runs = (usec_t)s.runs;
    if (runs * RUN_GAP_USEC_MAX < s.length)
        return false;
    return s.ran <= runs * RUN_USEC_MAX && s.ran * 100 <= s.length * LOAD_PERCENT_MAX;
}

static bool waits_more_than(struct core_sample s, int percent) {
    return s.waited * 100 > s.ran * percent;
}

/* Loops that wait although they may use all cores find no idle ones, so sharing would save nothing. */
static void judge_spread(struct core_rule *r, struct core_sample s, usec_t now) {
    bool wakes_idle_cores = is_light(s) && !waits_more_than(s, SPREAD_WAIT_PERCENT_MAX);
    r->streak = wakes_idle_cores ? r->streak + 1 : 0;
    if (r->streak == STREAK_SAMPLES)
        enter(r, CORE_SHARING);
    else if (r->samples == WATCHED_SAMPLES || !is_light(s))
        rest(r, now);
}

/* A loop that never gets the core looks idle, because the kernel counts a wait only at its end. */
static void judge_shared(struct core_rule *r, struct core_sample s, usec_t now) {
    r->streak = waits_more_than(s, SHARED_WAIT_PERCENT_MAX) ? r->streak + 1 : 0;
    if (r->samples > TRIAL_SAMPLES)
        r->failures = 0;
    if (!is_light(s) || r->streak == STREAK_SAMPLES) {
        r->failures += r->samples <= TRIAL_SAMPLES;
        rest(r, now);
    } else if (r->samples == SHARED_SAMPLES) {
        enter(r, CORE_WATCHING);
    }
}

void core_rule_traffic(struct core_rule *r, usec_t now) {
    if (r->phase == CORE_RESTING && now >= r->rests_until)
        enter(r, CORE_WATCHING);
}

void core_rule_sample(struct core_rule *r, struct core_sample sample, usec_t now) {
    r->samples++;
    if (r->phase == CORE_WATCHING)
        judge_spread(r, sample, now);
    else
        judge_shared(r, sample, now);
}

/* The order is fixed, so that the nodes of one host, which pass messages to each other, tend to agree. Core 0
 * comes last, because it usually has the most interrupts. */
int core_rule_choose(const struct core_rule *r, const unsigned *idle, unsigned cores) {
    unsigned most = 1, to_skip = MIN(r->failures, DOUBLINGS_MAX);
    int chosen = -1;
    for (unsigned i = 0; i < cores; i++)
        most = MAX(most, idle[i]);
    for (unsigned i = 1; i <= cores; i++) {
        if (idle[i % cores] * IDLE_PART_MIN < most)
            continue;
        chosen = (int)(i % cores);
        if (to_skip-- == 0)
            break;
    }
    return chosen;
}
