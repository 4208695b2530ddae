// SPDX-License-Identifier: Apache-2.0
/* Findings about readers. A reader holds up no message, so these findings leave the verdict as it is. */
#include <inttypes.h>

#include "client/lib/diagnose/explain.h"

enum { READERS_NAMED = 3 };

struct named_readers {
    char text[TEXT_BYTES];
    size_t count;
    struct sum where;
};

static void note_partition(struct named_readers *all, uint32_t partition) {
    if (all->where.partitions++ == 0)
        all->where.partition = partition;
}

static void name_reader(struct named_readers *all, const struct consumer_status *r, const char *verb,
                        uint64_t messages) {
    if (all->count++ >= READERS_NAMED)
        return;
    append(all->text, "; %.8s", r->id);
    if (r->host[0])
        append(all->text, " %s at %s", r->client, r->host);
    append(all->text, " %s %" PRIu64, verb, messages);
}

void explain_readers(struct explain *x, const Mr__StreamTraffic *traffic) {
    struct named_readers overtaken = {.where.name = ""}, behind = {.where.name = ""};
    char number[40];
    for (uint32_t i = 0; i < x->mailbox->partitions_count; i++) {
        const struct partition_status *p = internal_partition(x->mailbox, i);
        size_t behind_before = behind.count;
        for (size_t k = 0; k < p->listed_readers; k++) {
            const struct consumer_status *r = &p->readers[k];
            if (r->skipped)
                name_reader(&overtaken, r, "has skipped", r->skipped);
            if (r->lag)
                name_reader(&behind, r, "lags by", r->lag);
        }
        if (p->traffic.skipped)
            note_partition(&overtaken, i);
        if (behind.count > behind_before)
            note_partition(&behind, i);
    }
    if (overtaken.where.partitions && traffic->skipped)
        add_finding(
            x, "reader-overtaken",
            fmt(x, "readers have skipped %s that retention removed first%s",
                messages_text(traffic->skipped, "", number),
                overtaken.count ? overtaken.text : "; 'mailroom events' names the readers"),
            "Retain more, or read faster. A program that needs every message should use a subscription",
            &overtaken.where);
    if (behind.count)
        add_finding(x, "reader-behind",
                    fmt(x, "readers have not reached the newest messages yet%s", behind.text), "",
                    &behind.where);
}
