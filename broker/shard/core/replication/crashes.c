// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/crashes.h"

#include <utlist.h>

#include "base/minmax.h"
#include "shard/core/replication/layer.h"
#include "testing/mutation.h"

bool crashes_quarantined(const struct hosted_partition *h) {
    return h->crashes.counted >= h->shard->crashes_max;
}

bool crashes_stopped(const struct hosted_partition *h) {
    return h->crashes.closed && !crashes_quarantined(h) && metadata_holds(&h->record, h->shard->self);
}

void crashes_forget(struct hosted_partition *h) {
    if (!h->crashes.own)
        return;
    DL_DELETE2(h->shard->crashed, h, crashes.prev, crashes.next);
    h->crashes.own = 0;
    h->shard->work.faults_changed = true;
}

void crashes_forgive(struct hosted_partition *h) {
    if (h->crashes.own)
        h->shard->calls->forget_crashes(h->shard->host, h->id);
    crashes_forget(h);
    h->crashes.closed = false;
}

void crashes_report(struct hosted_partition *h) {
    if (!h->crashes.own || !controllers_leader_known(h->shard))
        return;
    controllers_report(h, CONTROL_CRASHED, h->crashes.unreported, 0);
    h->crashes.unreported = false;
}

void crashes_decline_lead(struct hosted_partition *h) {
    if (crashes_stopped(h) && h->record.leader == h->shard->self)
        controllers_report(h, CONTROL_CANNOT, h->record.epoch, 0);
}

void crashes_open(struct hosted_partition *h, const Mr__PartitionRecord *m) {
    struct shard *s = h->shard;
    struct partition_crashes *c = &h->crashes;
    *c = (struct partition_crashes){.since = shard_now(s), .counted = m->crashes, .number = m->crash_number};
    c->own = s->calls->crashes(s->host, h->id, &c->unreported);
    c->closed = c->own >= s->crashes_max || crashes_quarantined(h);
    if (c->own) {
        DL_APPEND2(s->crashed, h, crashes.prev, crashes.next);
        s->work.faults_changed = true;
    }
    if (crashes_quarantined(h))
        shard_say(s, LOG_WARN, "%s/%u: quarantined after %u crashes, not opened", h->name, h->number,
                  c->counted);
    else if (c->closed)
        shard_say(s, LOG_WARN, "%s/%u: the replica on this node is stopped after %u crashes", h->name,
                  h->number, c->own);
    crashes_report(h);
}

void crashes_follow(struct hosted_partition *h, const Mr__PartitionRecord *m) {
    struct partition_crashes *c = &h->crashes;
    bool is_reset = m->crashes < c->counted; /* by an operator, or after a long time */
    bool is_released = !m->crashes && m->crash_number > c->number;
    if (is_reset || is_released)
        crashes_forgive(h);
    c->counted = m->crashes;
    c->number = m->crash_number;
}
