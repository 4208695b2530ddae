// SPDX-License-Identifier: Apache-2.0
/* Turns the notices of a mailbox into counters, events and reports to the controllers. */
#include <inttypes.h>

#include "base/counters.h"
#include "shard/core/events/drop_events.h"
#include "shard/core/events/layer.h"

void notices_report(struct hosted_partition *h, const struct mailbox_effect *e) {
    enum mailbox_notice kind = e->notice.kind;
    uint64_t messages = e->notice.messages;
    switch (kind) {
    case NOTICE_USED:
    case NOTICE_ENDED:
        if (h->partition->preserved)
            break;
        controllers_report(h, kind == NOTICE_USED ? CONTROL_USED : CONTROL_IDLE,
                           replica_epoch(h->partition->replica), 0);
        break;
    case NOTICE_LINGERING:
        controllers_report(h, CONTROL_LINGERING, replica_epoch(h->partition->replica), e->notice.lingering);
        break;
    case NOTICE_NO_ASIDE:
        controllers_report(h, CONTROL_NO_ASIDE, replica_epoch(h->partition->replica), 0);
        break;
    case NOTICE_POLL:
        LINKS_EACH(h->shard, l)
        if (l->kind == LINK_CONTROLLER && l->leads)
            SEND(shard_out(l), schedule_poll, .partition = h->id,
                 .epoch = replica_epoch(h->partition->replica), .since = e->notice.since,
                 .wait_us = e->notice.wait);
        break;
    case NOTICE_PROMOTED:
        counters_add(COUNTER_promoted_messages, messages);
        break;
    case NOTICE_DEAD_LETTERED:
        counters_add(COUNTER_dead_lettered_messages, messages);
        break;
    case NOTICE_UNROUTABLE:
        counters_add(COUNTER_unroutable_dead_letters, messages);
        break;
    case NOTICE_DROPPED:
        drop_events_add(h, e->notice.drop);
        break;
    case NOTICE_NOT_ANNOTATED:
        shard_event(
            h->shard, LOG_WARN, EVENT_ANNOTATIONS_DROPPED, h->name,
            "mailbox %s leaves out a consumer's annotations: the message, the partition or the memory has "
            "no room for more",
            h->name);
        break;
    case NOTICE_SCHEDULED_LOST:
        shard_event(h->shard, LOG_ERROR, EVENT_DATA_LOSS, h->name,
                    "%s/%u: %" PRIu64 " scheduled messages cannot be read and are lost", h->name, h->number,
                    messages);
        break;
    case NOTICE_TIMED_OUT: {
        char timeout[32];
        shard_event(
            h->shard, LOG_WARN, EVENT_ACK_TIMEOUT, h->name,
            "mailbox %s: a consumer did not settle %" PRIu64 " message%s within the ack timeout of %s, "
            "which counts as a failed attempt, except in a redrive; a later ack has no effect",
            h->name, messages, messages == 1 ? "" : "s", duration_about(h->settings.ack_timeout, timeout));
        break;
    }
    case NOTICE_REPLACED:
        shard_event(h->shard, LOG_WARN, EVENT_CONSUMER_REPLACED, h->name,
                    "mailbox %s: the active consumer did not settle a message within the ack timeout, "
                    "or keeps failing; another one takes over",
                    h->name);
        break;
    }
}
