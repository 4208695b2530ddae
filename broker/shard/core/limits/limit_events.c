// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/limit_events.h"

static void report_full_vhost(const struct hosted_partition *h, const char *why) {
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(h->name, vhost);
    shard_event(h->shard, LOG_WARN, EVENT_LIMIT_REACHED, vhost, "publishers in '%s' wait: %s", vhost, why);
}

void limit_events_refused(struct hosted_partition *h, const struct mailbox_effect *e) {
    if (e->refused.reason == REASON_VHOST_FULL)
        report_full_vhost(h, e->refused.text);
    else if (e->refused.reason == REASON_LARGE_STATE)
        shard_event(h->shard, LOG_WARN, EVENT_LIMIT_REACHED, h->name, "%s/%u refuses publishes: %s", h->name,
                    h->number, e->refused.text);
    else if (e->refused.reason == REASON_MUCH_WAITING)
        shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name, "publishers of mailbox %s wait: %s",
                    h->name, e->refused.text);
    else if (e->refused.reason == REASON_LONG_KEY)
        shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name,
                    "mailbox %s is nearly full: publishes are refused for keys with long queues", h->name);
    else if (e->refused.code == ERR_FULL && h->settings.overflow == OVERFLOW_DROP_OLDEST)
        shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name,
                    "mailbox %s is full: it drops its oldest messages", h->name);
    else if (e->refused.code == ERR_FULL && h->settings.partitions > 1)
        shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name,
                    "a partition of mailbox %s is full: publishes that no other can take are refused",
                    h->name);
    else if (e->refused.code == ERR_FULL)
        shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name,
                    "mailbox %s is full: publishes are refused until messages are settled", h->name);
    else if (e->refused.reason == REASON_MANY_PRODUCERS)
        shard_event(h->shard, LOG_WARN, EVENT_LIMIT_REACHED, h->name,
                    "mailbox %s: " MAILBOX_MANY_PRODUCERS
                    " publish to one partition, at most %d; new ones are "
                    "refused",
                    h->name, MAILBOX_PRODUCERS_MAX);
}

void limit_events_forwarded(const struct hosted_partition *h) {
    shard_event(h->shard, LOG_WARN, EVENT_MAILBOX_FULL, h->name,
                "mailbox %s is full: publishes are refused, and become dead letters", h->name);
}
