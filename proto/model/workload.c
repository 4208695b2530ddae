// SPDX-License-Identifier: Apache-2.0
#include "model/workload.h"
#include "base/minmax.h"

enum {
    MEMORY = 8, /* measurements that make up a pace */
    MESSAGE_WEIGHT = 16,
    WEIGHT_MAX = 1024 * MESSAGE_WEIGHT,
    FAILURES_MAX = 32
};
#define PACE_NS_MAX (WORKLOAD_JOB_US_MAX * WORKLOAD_NS_PER_US)
#define AGE_US_MAX  (1000 * WORKLOAD_JOB_US_MAX)

void workload_init(struct workload *w, uint64_t held, usec_t now) {
    *w = (struct workload){.pending = held, .since = now, .took_at = now};
}

uint64_t workload_load(const struct workload *w, uint64_t held) {
    return MIN(w->pending, held);
}

void workload_took(struct workload *w, struct workload_run run, uint64_t held, usec_t now) {
    uint64_t load = workload_load(w, held);
    if (!load)
        w->since = now;
    w->took_at = now;
    w->pending = load + run.count;
    w->newest = (w->newest + 1) % WORKLOAD_RUNS;
    w->runs[w->newest] = run;
}

/* Returns the load that a settlement leaves. Beyond the last deliveries, their order is assumed to hold. */
static uint64_t load_after(const struct workload *w, struct workload_run settled, uint64_t load) {
    uint64_t later = 0;
    for (unsigned i = 0; i < WORKLOAD_RUNS && later < load; i++) {
        const struct workload_run *run = &w->runs[(w->newest + WORKLOAD_RUNS - i) % WORKLOAD_RUNS];
        uint32_t position = settled.first + settled.count - 1 - run->first;
        later += run->count;
        if (run->partition == settled.partition && position < run->count)
            return later - position - 1;
    }
    return load > later + settled.count ? load - settled.count : later;
}

static void remove_load(struct workload *w, struct workload_run run, uint64_t held) {
    uint64_t load = workload_load(w, held), left = load_after(w, run, load);
    w->pending = MIN(left, load);
    w->overtakes |= w->pending + run.count < load;
}

/* Old measurements fade with each new one, not with each ack. Otherwise a consumer that acks a hundred
 * messages at once would seem to need no time. */
static void measure(struct workload *w, usec_t time, int64_t messages, usec_t now) {
    struct pace *p = &w->pace;
    int64_t each_ns = workload_clamp(time, 0, WORKLOAD_JOB_US_MAX) * WORKLOAD_NS_PER_US / messages + 1;
    int64_t error = each_ns - p->mean_ns;
    if (now - w->measured_at >= WORKLOAD_NOISE_US) {
        w->measured_at = now;
        w->weight -= w->weight / MEMORY;
        if (p->mean_ns)
            p->spread_ns += ((error < 0 ? -error : error) - p->spread_ns) / MEMORY;
    }
    int64_t weight = workload_clamp(messages * MESSAGE_WEIGHT, 1, WEIGHT_MAX);
    w->weight = (uint32_t)workload_clamp(w->weight + weight, 1, (int64_t)MEMORY * WEIGHT_MAX);
    p->mean_ns += error * weight / w->weight;
}

void workload_acked(struct workload *w, struct workload_run run, uint64_t held, usec_t now) {
    uint64_t load = workload_load(w, held);
    remove_load(w, run, held);
    bool overtook_all = !w->pending && load > run.count;
    if (load)
        measure(w, now - (overtook_all ? w->took_at : w->since), run.count, now);
    w->failures = 0;
    w->since = w->took_at = now;
}

void workload_failed(struct workload *w, struct workload_run run, uint64_t held, usec_t now) {
    remove_load(w, run, held);
    w->failures = (uint32_t)workload_clamp((int64_t)w->failures + run.count, 0, FAILURES_MAX);
    w->since = w->took_at = now;
}

struct workload_report workload_report(const struct workload *w, uint64_t held, usec_t now) {
    return (struct workload_report){.pace = w->pace,
                                    .failures = w->failures,
                                    .age = now - w->since,
                                    .took_age = now - w->took_at,
                                    .load = workload_load(w, held),
                                    .overtakes = w->overtakes};
}

void workload_adopt(struct workload *w, const struct workload_report *report, usec_t now) {
    w->pace.mean_ns = workload_clamp(report->pace.mean_ns, 0, PACE_NS_MAX);
    w->pace.spread_ns = workload_clamp(report->pace.spread_ns, 0, PACE_NS_MAX);
    w->weight = w->pace.mean_ns ? MEMORY * MESSAGE_WEIGHT : 0;
    w->failures = (uint32_t)workload_clamp(report->failures, 0, FAILURES_MAX);
    w->pending = report->load;
    w->since = now - workload_clamp(report->age, 0, AGE_US_MAX);
    w->took_at = now - workload_clamp(report->took_age, 0, now - w->since);
    w->overtakes = report->overtakes;
}
