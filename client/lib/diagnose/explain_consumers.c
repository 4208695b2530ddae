// SPDX-License-Identifier: Apache-2.0
/* The findings of mr_mailbox_explain() about single consumers: those that hang or fail, and the one that
 * holds a job beyond the ack timeout. They leave the verdict as it is, because the others go on. */
#include <inttypes.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/now.h"
#include "base/xalloc.h"
#include "client/lib/diagnose/explain.h"

enum { CONSUMERS_NAMED = 3 };

/* NULL: the partition's leader has not replied. */
static const struct subscription_status *part_of(const struct explain *x, const struct sum *sum,
                                                 size_t partition) {
    const struct partition_status *p = internal_partition(x->mailbox, partition);
    size_t guess = (size_t)(sum - x->sums);
    for (size_t i = 0; i < p->subscriptions_count; i++) {
        const struct subscription_status *s = p->subscriptions[(guess + i) % p->subscriptions_count];
        if (strcmp(s->name, sum->name) == 0)
            return s;
    }
    return NULL;
}

static void append_consumer(char text[TEXT_BYTES], const struct consumer_status *c) {
    append(text, " %.8s %s at %s", c->id, c->client, c->host);
}

/* ---- hung and failing consumers ---- */

struct named {
    const struct consumer_status *consumer;
    UT_hash_handle hh;
};

static bool is_hung(const struct consumer_status *c) {
    return c->hung;
}

static bool is_failing(const struct consumer_status *c) {
    return c->failures;
}

/* Each partition judges its consumers alone, so a consumer counts if it matches in any. */
static struct named *find_consumers(const struct explain *x, const struct sum *sum,
                                    bool (*matches)(const struct consumer_status *)) {
    struct named *all = NULL, *one;
    for (size_t i = 0; i < x->mailbox->partitions_count; i++) {
        const struct subscription_status *s = part_of(x, sum, i);
        for (size_t n = 0; s && n < s->listed_consumers; n++) {
            const struct consumer_status *c = &s->consumer_list[n];
            if (!matches(c))
                continue;
            HASH_FIND_STR(all, c->id, one);
            if (one)
                continue;
            one = xcalloc(1, sizeof *one);
            one->consumer = c;
            HASH_ADD_KEYPTR(hh, all, c->id, strlen(c->id), one);
        }
    }
    return all;
}

/* "2 consumers are <state>: 3fa91c02 worker at 10.0.0.5:4711, ...". NULL: none matches. */
static const char *name_consumers(struct explain *x, const struct sum *sum,
                                  bool (*matches)(const struct consumer_status *), const char *state) {
    struct named *all = find_consumers(x, sum, matches), *one, *next;
    size_t count = HASH_COUNT(all), named = 0;
    char text[TEXT_BYTES] = "";
    if (!count)
        return NULL;
    append(text, "%zu %s %s", count, count == 1 ? "consumer is" : "consumers are", state);
    HASH_ITER(hh, all, one, next) {
        if (named < CONSUMERS_NAMED) {
            append(text, named++ ? "," : ":");
            append_consumer(text, one->consumer);
        }
        HASH_DEL(all, one);
        free(one);
    }
    if (count > named)
        append(text, ", and %zu more", count - named);
    return info_text(x->info, text);
}

/* ---- a job beyond the ack timeout ---- */

static void explain_long_job(struct explain *x, const struct sum *sum) {
    const struct subscription_status *longest = NULL;
    struct sum where = {.name = sum->name, .partitions = 1};
    for (uint32_t i = 0; i < x->mailbox->partitions_count; i++) {
        const struct subscription_status *s = part_of(x, sum, i);
        if (s && s->held_since_us && (!longest || s->held_since_us < longest->held_since_us)) {
            longest = s;
            where.partition = i;
        }
    }
    int64_t age_us = longest ? wall_us() - longest->held_since_us : 0;
    int64_t timeout_us = x->mailbox->settings->ack_timeout_ms * USEC_MS;
    if (age_us <= timeout_us)
        return;
    char text[TEXT_BYTES] = "", age[32], timeout[32];
    append(text, "message %u/%" PRIu64 " has been held for %s, beyond the ack timeout of %s", where.partition,
           longest->held_offset, duration_about(age_us, age), duration_about(timeout_us, timeout));
    for (size_t n = 0; n < longest->listed_consumers; n++)
        if (strcmp(longest->consumer_list[n].id, longest->held_by) == 0) {
            append(text, ", by consumer");
            append_consumer(text, &longest->consumer_list[n]);
        }
    add_finding(x, FINDING_LONG_JOB, info_text(x->info, text),
                fmt(x,
                    "The job does not run again while its worker renews the lease. If it hangs, restart that "
                    "worker. If jobs take that long, say so with %s",
                    raising(x, MR_UPDATE_ACK_TIMEOUT)),
                &where);
}

void explain_consumers(struct explain *x, const struct sum *sum) {
    const struct sum where = {.name = sum->name, .partitions = (uint32_t)x->mailbox->partitions_count};
    const char *hung = name_consumers(x, sum, is_hung, "hung, with nothing settled since a lease ran out");
    const char *failing = name_consumers(x, sum, is_failing, "out of turn after failures in a row");
    if (hung)
        add_finding(x, FINDING_HUNG_CONSUMER, hung,
                    fmt(x,
                        "Restart a program that hangs. If its jobs take that long, allow more time with %s",
                        raising(x, MR_UPDATE_ACK_TIMEOUT)),
                    &where);
    if (failing)
        add_finding(x, FINDING_FAILING_CONSUMER, failing,
                    "See that program's log. It gets only probes, and its share again after its next ack",
                    &where);
    explain_long_job(x, sum);
}
