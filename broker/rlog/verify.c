// SPDX-License-Identifier: Apache-2.0
/* The contract of a replicated log: what holds once its effects are carried out. Only tests call it. */
#include "base/check.h"
#include "rlog/core.h"

enum { SUMMED_LOGS_MAX = 64 }; /* with more logs, sums after each event would take too long */

/* State machine, replica and journal describe the same log, unless damage or a snapshot separates them. */
static void verify_agreement(const struct rlog *l) {
    const struct replica *r = l->replica;
    struct journal_partition stored = {0};
    journal_get(l->logs->journal, l->id, &stored);
    CHECK(l->applied == replica_applied(r));
    CHECK(replica_base(r) <= l->checkpoint_base && l->checkpoint_base <= l->applied);
    CHECK(!l->checkpoint_unflushed || l->unflushed);
    if (!replica_counts(r) || stored.dropped)
        return;
    CHECK(stored.last_index == replica_last_index(r));
    CHECK(replica_base(r) <= stored.base_index && stored.base_index <= l->checkpoint_base);
    CHECK(stored.promise == replica_promise(r));
}

/* No checkpoint passes a draft, and only a complete checkpoint waits for the standby copy. */
static void verify_draft(const struct rlog *l, const struct draft *draft) {
    CHECK(l->checkpoint_base <= draft->base && draft->base <= l->applied);
    if (draft->waits)
        CHECK(!draft->peer && !draft->stepped && l->kept.prev);
}

/* Memory and disk space are held for a snapshot only while that snapshot arrives. */
static void verify_arrival(const struct rlog *l) {
    if (l->arrival)
        CHECK(replica_receives_snapshot(l->replica) && l->may_have_staged);
    CHECK(!l->gaps || l->arrival);
    if (l->promised_bytes)
        CHECK(l->gaps && !l->wait.lacks_bytes);
}

/* The repair of holes always goes on: at a deadline, or when the own disk has answered. */
static void verify_holes(const struct rlog *l, const struct holes *holes) {
    const struct hole_group *group = holes->group;
    CHECK((holes->due == USEC_NEVER) == (group && group->reads));
    unsigned waiting = 0;
    for (const struct rlog_read *job = holes->waiting; job; job = job->next)
        waiting++;
    CHECK(l->references > waiting + l->unflushed);
    if (!group)
        return;
    CHECK(holes->round.next && group->member <= holes->round.members_count);
    CHECK(group->reads <= group->count && group->reads <= l->logs->reads);
    for (size_t i = 1; i < group->count; i++)
        CHECK(group->holes[i - 1].index < group->holes[i].index);
}

/* The journal's counters are the sums over its open logs. */
static void verify_sums(const struct rlogs *logs) {
    struct copy_room room = {0};
    uint64_t waiting = 0, keeping = 0, kept_bytes = 0, repair_bytes = 0;
    for (const struct rlog *l = logs->open; l; l = l->hh.next) {
        room.promised_bytes += l->promised_bytes;
        room.outdated_bytes += l->wait.frees_bytes;
        room.waiting_bytes += l->wait.takes_bytes;
        waiting += l->wait.lacks_bytes != 0;
        keeping += l->kept.prev != NULL;
        kept_bytes += l->kept.bytes;
        if (l->holes && l->holes->group)
            repair_bytes += l->holes->group->bytes;
    }
    CHECK(room.promised_bytes == logs->room.promised_bytes);
    CHECK(room.outdated_bytes == logs->room.outdated_bytes);
    CHECK(room.waiting_bytes == logs->room.waiting_bytes && waiting == logs->waiting_count);
    CHECK(keeping == logs->keeping_count && kept_bytes == logs->kept_bytes);
    CHECK(repair_bytes == logs->repair_bytes);
}

void rlog_verify(const struct rlog *l) {
    CHECK(l->effects->count == 0);
    verify_agreement(l);
    verify_arrival(l);
    if (l->draft)
        verify_draft(l, l->draft);
    if (l->holes)
        verify_holes(l, l->holes);
    if (l->checks_staged || l->logs->surveyed == l) /* only the end of a read clears these */
        CHECK(l->logs->reads);
    if (HASH_COUNT(l->logs->open) <= SUMMED_LOGS_MAX)
        verify_sums(l->logs);
}
