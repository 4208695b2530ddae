// SPDX-License-Identifier: Apache-2.0
/* The price of a change in one partition: a reply before the change, and an event when it is made. */
#include <inttypes.h>
#include <stdio.h>

#include "model/removal.h"
#include "shard/core/events/drop_events.h"
#include "shard/core/events/drop_sample.h"
#include "shard/core/events/layer.h"

bool price_show(const struct hosted_partition *h, const Mr__PriceAsk *ask, Mr__Price *out) {
    struct mailbox_settings asked, after = h->settings;
    struct decoder d = decoder_of(ask->settings.data, ask->settings.len);
    if (ask->settings.len) {
        if (!settings_decode(&d, &asked))
            return false;
        settings_merge(&after, &asked, UINT32_MAX);
        after.keeps_unrouted &= !ask->drops_unrouted;
    }
    struct mailbox_price p =
        mailbox_price(h->partition->mailbox, ask->settings.len ? &after : NULL, shard_now(h->shard));
    *out = *NEW(price, .removed = p.removed, .dead_letters = p.dead_letters, .sooner = p.sooner,
                .sooner_in_us = p.sooner_in, .at_risk = p.at_risk, .at_most = p.at_most);
    return true;
}

static void report_deleted(struct hosted_partition *h) {
    const struct mailbox *box = h->partition->mailbox;
    char text[DROP_SAMPLE_BYTES];
    struct mailbox_stats stats;
    if (!mailbox_leading(box))
        return;
    mailbox_stats(box, &stats);
    if (!stats.messages && !stats.scheduled)
        return;
    struct drop_sample sample = mailbox_oldest_sample(box);
    drop_sample_text(h->name, h->number, &sample, drop_events_batch(h, &sample), text);
    drop_events_add_gone(h, DROPPED_DELETED, stats.messages + stats.scheduled, text);
}

void price_report(struct hosted_partition *h, const struct mailbox_settings *after) {
    char subject[NAME_BYTES_MAX + sizeof "/4294967295"];
    if (!after)
        report_deleted(h);
    if (!after && h->settings.owner[0])
        return;
    struct mailbox_price p = mailbox_price(h->partition->mailbox, after, shard_now(h->shard));
    bool soon = p.sooner && p.sooner_in < REMOVAL_SOON_MS * USEC_MS;
    if (!p.removed && !p.at_risk && !soon)
        return;
    snprintf(subject, sizeof subject, "%s/%u", h->name, h->number);
    if (!after)
        shard_event(h->shard, LOG_INFO, EVENT_MESSAGES_REMOVED, subject,
                    "%s: deleting the mailbox removes %" PRIu64 " stored messages", subject, p.removed);
    else
        shard_event(h->shard, LOG_WARN, EVENT_MESSAGES_REMOVED, subject,
                    "%s: a change of its settings removes %s%" PRIu64 " stored messages, %" PRIu64
                    " of them as dead letters; %" PRIu64 " others expire sooner, and %" PRIu64
                    " may go later",
                    subject, p.at_most ? "up to " : "", p.removed, p.dead_letters, p.sooner, p.at_risk);
}
