// SPDX-License-Identifier: Apache-2.0
/*
 * Asks the other shards whether this disk was set back (rlog/history.h). Nothing is replicated over a link
 * before its peer has said what it remembers.
 */
#include "peering/replication.h"
#include "shard/core/replication/layer.h"

void rollback_check_receive(struct shard_link *l, const Mr__History *m) {
    struct shard *s = l->shard;
    if (marks_receive(&s->logs, l->peer->member, m, shard_now(s))) {
        shard_event(s, LOG_ERROR, EVENT_DISK_SET_BACK, "", TEXT_SET_BACK);
        for (struct hosted_partition *h = s->partitions; h; h = h->hh.next)
            if (h->partition)
                peers_fence(h);
    }
    l->asked |= m->asks;
    if (m->asks)
        marks_tell(shard_out(l), &s->logs, NULL);
}

void rollback_check_turn(struct shard *s) {
    if (!history_turn(&s->logs, shard_now(s)))
        return;
    for (struct peer *p = s->peers; p; p = p->hh.next)
        if (p->link && p->link->asked)
            marks_tell(shard_out(p->link), &s->logs, NULL);
}

/* A seal comes from a controller, which does not know this disk. So after a start, wait for the other
 * replicas: briefly for all, and in any case for as many as a seal needs. */
bool shard_may_promise(struct hosted_partition *h) {
    struct shard *s = h->shard;
    const struct replica_set *set = h->record.activating ? &h->record.previous : &h->record.current;
    uint32_t met = 0;
    if (replica_tail_suspect(h->partition->replica) && replica_promise_lost(h->partition->replica))
        return false; /* the controller would not ask a damaged replica again */
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(s, set->members[i]);
        met += set->members[i] == s->self || (p && p->met);
    }
    return met == set->count || (met * 2 >= set->count && shard_now(s) - s->opened_at >= s->times.suspect);
}
