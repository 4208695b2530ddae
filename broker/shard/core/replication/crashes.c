// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/crashes.h"

#include <utlist.h>

#include "base/minmax.h"
#include "shard/core/core.h"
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

static void forgive(struct hosted_partition *h) {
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
        forgive(h);
    c->counted = m->crashes;
    c->number = m->crash_number;
}

/* The other replicas of a set. Those whose disks were replaced are neither running nor down. */
struct others {
    uint32_t running, down;
    bool need_this_one;
};

static void count_others(struct shard *s, const struct replica_set *set, struct others *all) {
    uint32_t running = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(s, set->members[i]);
        running += p && p->link;
        all->down += p && !p->link;
    }
    all->running += running;
    all->need_this_one |= replica_set_has(set, s->self) && running * 2 <= set->count;
}

static bool may_retry(const struct hosted_partition *h) {
    struct shard *s = h->shard;
    struct others others = {0};
    count_others(s, &h->record.current, &others);
    count_others(s, &h->record.previous, &others);
    if (others.down && !others.running)
        return false;
    unsigned most = others.need_this_one ? CRASHES_NEEDED_DOUBLINGS_MAX : CRASHES_DOUBLINGS_MAX;
    unsigned doublings = MUTATED(retry_pause_constant) ? 0 : MIN(h->crashes.own - s->crashes_max, most);
    return shard_now(s) - h->crashes.since >= CRASHES_PAUSE_US << doublings;
}

static void retry(struct hosted_partition *h) {
    shard_say(h->shard, LOG_INFO, "%s/%u: starting the stopped replica on this node again", h->name,
              h->number);
    h->crashes.closed = false;
    h->crashes.since = shard_now(h->shard);
    shard_reopen(h);
    shard_working_on(h->shard, 0);
}

void crashes_check(struct shard *s) {
    struct hosted_partition *h, *next;
    DL_FOREACH_SAFE2(s->crashed, h, next, crashes.next) {
        if (crashes_stopped(h) && may_retry(h) && !MUTATED(stopped_for_good))
            retry(h);
        s->work.faults_changed |= h->crashes.shown != crashes_stopped(h);
        h->crashes.shown = crashes_stopped(h);
        bool has_run = !h->crashes.closed && !crashes_quarantined(h);
        if (has_run && shard_now(s) - h->crashes.since >= CONTROL_CRASH_FORGET_US)
            forgive(h);
    }
}
