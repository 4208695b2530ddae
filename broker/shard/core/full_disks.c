// SPDX-License-Identifier: Apache-2.0
#include "shard/core/full_disks.h"

#include "base/level.h"
#include "shard/core/core.h"
#include "shard/core/intake.h"

enum {
    CLEAR_RESERVES = 2,
    HAND_OVER_US = 5000000, /* beyond a failure timeout; then publishers are told about the disk */
    VISIT_US = 100          /* pause per partition, so that asking takes about 1 % of a core */
};

bool full_disks_has_clear_room(const struct shard *s) {
    return !journal_full(s->journal) &&
           journal_space(s->journal) >= CLEAR_RESERVES * journal_reserve(s->journal);
}

/* All zeros unless this replica leads, and the member is one of its peers. */
static struct replica_peer_status status_of(const struct hosted_partition *h, member_t member) {
    struct replica_peer_status status = {0};
    replica_peer_status(h->partition->replica, member, &status);
    return status;
}

/* ---- a majority with clear room ---- */

static bool member_has_room(const struct hosted_partition *h, member_t member) {
    if (member == h->shard->self)
        return full_disks_has_clear_room(h->shard);
    const struct peer *p = peers_find(h->shard, member);
    if (!p || !p->resources.clear_room)
        return false;
    struct replica_peer_status status = status_of(h, member);
    return status.up && !status.damaged && !status.waits;
}

static bool set_has_room(const struct hosted_partition *h, const struct replica_set *set) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < set->count; i++)
        count += member_has_room(h, set->members[i]);
    return count > set->count / 2;
}

static bool majority_has_room(const struct hosted_partition *h) {
    if (h->shard->cluster_level < LEVEL_RESILIENCE)
        return false;
    if (h->record.activating && !set_has_room(h, &h->record.previous))
        return false;
    return set_has_room(h, &h->record.current);
}

/* ---- followers ---- */

static bool needs_waiting_member(const struct hosted_partition *h, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++) {
        struct replica_peer_status status = status_of(h, set->members[i]);
        if (status.up && status.waits && replica_peer_needed(h->partition->replica, set->members[i]))
            return true;
    }
    return false;
}

bool full_disks_stop_commits(const struct hosted_partition *h) {
    return needs_waiting_member(h, &h->record.current) || needs_waiting_member(h, &h->record.previous);
}

void full_disks_tell_gateways(struct hosted_partition *h) {
    if (mailbox_leading(h->partition->mailbox) || !full_disks_stop_commits(h))
        return;
    Mr__NotLeading *m = NEW(not_leading, .without_room = &h->id, .n_without_room = 1);
    for (struct shard_link *l = h->shard->links; l; l = l->next)
        if (l->kind == LINK_GATEWAY)
            outbox_add(&l->notices, FRAME_NOT_LEADING, &m->base, NULL, 0);
}

static bool feeds_full_follower(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    for (uint32_t i = 0; h->shard->budget.full_peers && i < set->count; i++) {
        const struct peer *p = peers_find(h->shard, set->members[i]);
        if (p && p->resources.disk_full && !status_of(h, p->member).waits)
            return true;
    }
    return false;
}

bool peers_disk_full(const struct hosted_partition *h) {
    if (journal_full(h->shard->journal) || full_disks_stop_commits(h))
        return true;
    return feeds_full_follower(h) && !majority_has_room(h);
}

/* A full follower keeps up for as long as only acks come, which free its disk. */
bool full_disks_pass(struct hosted_partition *h, const struct peer *p, const struct replica_append *m) {
    if (!p->resources.disk_full || !intake_batch_bytes(m))
        return false;
    if (!replica_set_has(&h->record.current, p->member) && !replica_set_has(&h->record.previous, p->member))
        return false; /* learners and standby copies decline by themselves */
    if (!intake_lists(h->shard, p->member) || !majority_has_room(h))
        return false;
    replica_peer_pass(h->partition->replica, p->member, shard_now(h->shard));
    return status_of(h, p->member).waits;
}

static void wake(struct hosted_partition *h, member_t member) {
    replica_peer_wake(h->partition->replica, member);
}

void full_disks_wake(struct shard *s, const struct peer *p) {
    sweep_add(s, wake, p->member);
}

/* ---- the leader ---- */

void full_disks_hand_over(struct shard *s) {
    if (!journal_full(s->journal) || shard_now(s) < s->budget.hand_over_at)
        return;
    s->budget.hand_over_at = shard_now(s) + PROGRESS_REPORT_US + (usec_t)HASH_COUNT(s->partitions) * VISIT_US;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        bool leads = h->partition && replica_leading(h->partition->replica);
        if (leads && majority_has_room(h))
            controllers_report(h, CONTROL_NO_ROOM, replica_epoch(h->partition->replica), 0);
        else
            h->hand_over_by = 0;
    }
}

/* With durability none, a full leader cannot hand over its messages, and needs no disk for them. */
bool full_disks_refuse(const struct hosted_partition *h) {
    if (!peers_disk_full(h))
        return false;
    return h->settings.durability != DURABILITY_NONE || !majority_has_room(h);
}

static bool awaits_hand_over(struct hosted_partition *h) {
    usec_t now = shard_now(h->shard);
    if (full_disks_has_clear_room(h->shard) || !majority_has_room(h))
        return false;
    if (!h->hand_over_by)
        h->hand_over_by = now + h->shard->times.suspect + HAND_OVER_US;
    return now < h->hand_over_by;
}

enum err full_disks_refusal(struct hosted_partition *h, size_t bytes, const char **text) {
    const struct journal *j = h->shard->journal;
    if (full_disks_refuse(h)) {
        if (!awaits_hand_over(h))
            return ERR_DISK_FULL;
        *text = "the leader's disk is nearly full, and another replica is taking over";
        return ERR_BUSY;
    }
    /* A burst or a large batch could take the whole reserve before the disk counts as full. */
    uint64_t wanted = bytes + journal_shared_on_disk(j) + journal_reserve(j) / 2;
    if (h->settings.durability == DURABILITY_NONE || wanted <= journal_writable(j)) {
        h->hand_over_by = 0;
        return ERR_OK;
    }
    *text = "the leader's disk is nearly full";
    if (journal_unwritten(j))
        return ERR_BUSY;
    if (!awaits_hand_over(h))
        return ERR_DISK_FULL;
    controllers_report(h, CONTROL_NO_ROOM, replica_epoch(h->partition->replica), 0);
    return ERR_BUSY;
}
