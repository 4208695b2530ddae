// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/favourites.h"

enum { POOL_MAX = 32 }; /* in a larger pool, the partitions mostly ask different consumers */

static struct workload_report report_with(const struct consumer *c, uint32_t guessed, usec_t now) {
    struct workload_report report = workload_report(&c->workload, consumer_unsettled(c), now);
    if (!guessed)
        return report;
    if (!report.load)
        report.age = 0;
    report.took_age = 0;
    report.load += guessed;
    return report;
}

struct workload_report favourites_report(const struct part *p, usec_t now) {
    return report_with(p->consumer, p->consumer->guessed - p->guessed, now);
}

static bool can_take(const struct part *p) {
    const struct consumer *c = p->consumer;
    if (p->state != PART_ATTACHED || c->passive || c->hung)
        return false;
    return consumer_unsettled(c) + c->lent - p->lent + p->guessed < c->credit;
}

static struct part *favourite(struct group *group, uint32_t partition, const struct usual *pool, usec_t now) {
    struct part *best = NULL;
    int64_t lowest = INT64_MAX;
    for (struct consumer *c = group->consumers; c; c = c->next) {
        struct workload_report report = report_with(c, c->guessed, now);
        struct workload seen = {0};
        workload_adopt(&seen, &report, now);
        int64_t rank = ranking_of(&seen, report.load, pool, now, now).value;
        if (rank < lowest && can_take(&c->parts[partition])) {
            lowest = rank;
            best = &c->parts[partition];
        }
    }
    return best;
}

void favourites_guess(struct consumers *t, struct group *group, uint32_t partition, uint64_t messages,
                      uint32_t message_bytes, usec_t now) {
    struct usual pool = {0};
    uint64_t count = 0;
    if (!group_is_asked_by_load(group) || group->partitions == 1)
        return;
    for (struct consumer *c = group->consumers; c; c = c->next) {
        if (++count > POOL_MAX)
            return;
        part_guess(&c->parts[partition], 0);
        ranking_learn_ack(&pool, &c->workload, false);
    }
    if (messages > count) /* the leader spreads so many by itself */
        return;
    for (struct part *p; messages > 0 && (p = favourite(group, partition, &pool, now)); messages--) {
        part_guess(p, p->guessed + 1);
        consumer_ready(t, p->consumer, partition, p->guessed, message_bytes);
    }
}
