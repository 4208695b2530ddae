// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/full_nodes.h"

#include "shard/core/limits/layer.h"
#include "testing/mutation.h"

enum {
    CLEAR_RESERVES = 2,
    HAND_OVER_US = 5000000, /* beyond a failure timeout; then publishers are told about the shortage */
    VISIT_US = 100          /* pause per partition, so that asking takes about 1 % of a core */
};

enum resource { DISK, MEMORY };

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

static struct resources own_resources(const struct shard *s) {
    return (struct resources){.disk_full = journal_full(s->journal),
                              .memory_full = s->budget.full,
                              .history_full = histories_are_full(s),
                              .clear_room = full_disks_has_clear_room(s),
                              .clear_memory = s->budget.clear_memory,
                              .clear_history = s->budget.clear_history};
}

bool full_nodes_lacks_memory(const struct hosted_partition *h, const struct resources *r) {
    return r->memory_full || (r->history_full && h->memory.history_bytes);
}

static bool is_clear(const struct hosted_partition *h, const struct resources *r, enum resource of) {
    if (r->disk_full || full_nodes_lacks_memory(h, r))
        return false;
    if (of == DISK)
        return r->clear_room;
    return r->clear_memory && (r->clear_history || !h->memory.history_bytes);
}

static bool member_has_room(const struct hosted_partition *h, member_t member, enum resource of) {
    if (member == h->shard->self) {
        struct resources own = own_resources(h->shard);
        return is_clear(h, &own, of);
    }
    const struct peer *p = peers_find(h->shard, member);
    if (!p || !is_clear(h, &p->resources, of))
        return false;
    struct replica_peer_status status = status_of(h, member);
    return status.up && !status.damaged && !status.waits;
}

static bool set_has_room(const struct hosted_partition *h, const struct replica_set *set, enum resource of) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < set->count; i++)
        count += member_has_room(h, set->members[i], of);
    return count > set->count / 2;
}

static bool majority_has_room(const struct hosted_partition *h, enum resource of) {
    if (h->record.activating && !set_has_room(h, &h->record.previous, of))
        return false;
    return set_has_room(h, &h->record.current, of);
}

bool full_nodes_majority_has_memory(const struct hosted_partition *h) {
    return majority_has_room(h, MEMORY) && !MUTATED(full_memory_blocks);
}

/* ---- followers ---- */

/* A follower that the leader has just passed has not said yet what it lacks. */
static enum resource awaited_by(struct shard *s, member_t member, const struct replica_peer_status *status) {
    const struct peer *p = peers_find(s, member);
    bool lacks_disk = status->lacks_bytes || (p && p->resources.disk_full);
    return lacks_disk ? DISK : MEMORY;
}

static bool needs_waiting_member(const struct hosted_partition *h, const struct replica_set *set,
                                 enum resource of) {
    for (uint32_t i = 0; i < set->count; i++) {
        struct replica_peer_status status = status_of(h, set->members[i]);
        if (status.up && status.waits && awaited_by(h->shard, set->members[i], &status) == of &&
            replica_peer_needed(h->partition->replica, set->members[i]))
            return true;
    }
    return false;
}

/* Whether nothing can commit until a follower has room. The leader need not be active. */
static bool stops_commits(const struct hosted_partition *h, enum resource of) {
    return needs_waiting_member(h, &h->record.current, of) ||
           needs_waiting_member(h, &h->record.previous, of);
}

void full_disks_tell_gateways(struct hosted_partition *h) {
    if (mailbox_leading(h->partition->mailbox) || !stops_commits(h, DISK))
        return;
    Mr__NotLeading *m = NEW(not_leading, .without_room = &h->id, .n_without_room = 1);
    for (struct shard_link *l = h->shard->links; l; l = l->next)
        if (l->kind == LINK_GATEWAY)
            outbox_add(&l->notices, FRAME_NOT_LEADING, &m->base, NULL, 0);
}

/* The room that is lacking on the followers that still get the leader's batches. */
static struct resources of_fed_followers(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    struct resources any = {0};
    for (uint32_t i = 0; h->shard->budget.full_peers && i < set->count; i++) {
        const struct peer *p = peers_find(h->shard, set->members[i]);
        if (!p || status_of(h, p->member).waits)
            continue;
        any.disk_full |= p->resources.disk_full;
        any.memory_full |= p->resources.memory_full;
        any.history_full |= p->resources.history_full;
    }
    return any;
}

bool peers_disk_full(const struct hosted_partition *h) {
    if (journal_full(h->shard->journal) || stops_commits(h, DISK))
        return true;
    return of_fed_followers(h).disk_full && !majority_has_room(h, DISK);
}

struct resources full_nodes_in_the_way(const struct hosted_partition *h) {
    if (stops_commits(h, MEMORY))
        return (struct resources){.memory_full = true};
    struct resources fed = of_fed_followers(h);
    if (full_nodes_lacks_memory(h, &fed) && !full_nodes_majority_has_memory(h))
        return fed;
    return (struct resources){0};
}

bool full_nodes_ignores_memory(const struct hosted_partition *h, member_t member) {
    const struct peer *p = peers_find(h->shard, member);
    if (!p || !h->partition)
        return false;
    if (status_of(h, member).waits)
        return true;
    return full_nodes_lacks_memory(h, &p->resources) && full_nodes_majority_has_memory(h);
}

/* Whether the partition goes on without the node that has sent this report, because of that report. */
static bool is_left_behind(const struct hosted_partition *h, const struct resources *r) {
    if (r->disk_full && majority_has_room(h, DISK))
        return true;
    return full_nodes_lacks_memory(h, r) && full_nodes_majority_has_memory(h);
}

/* A full follower keeps up for as long as only acks come, which free its disk and its memory. */
bool full_nodes_pass(struct hosted_partition *h, const struct peer *p, const struct replica_append *m) {
    if (!is_left_behind(h, &p->resources) || !intake_batch_bytes(m))
        return false;
    if (!replica_set_has(&h->record.current, p->member) && !replica_set_has(&h->record.previous, p->member))
        return false; /* learners and standby copies decline by themselves */
    replica_peer_pass(h->partition->replica, p->member, shard_now(h->shard));
    return status_of(h, p->member).waits;
}

static void wake(struct hosted_partition *h, member_t member) {
    replica_peer_wake(h->partition->replica, member);
}

void full_nodes_wake(struct shard *s, const struct peer *p) {
    sweep_add(s, wake, p->member);
}

/* ---- the leader ---- */

/* With durability none, the messages are in the leader's memory, and would fill that of the next leader. */
static bool hands_over_for_memory(const struct hosted_partition *h) {
    struct resources own = {.memory_full = h->shard->budget.full,
                            .history_full = histories_are_full(h->shard)};
    return full_nodes_lacks_memory(h, &own) && h->settings.durability != DURABILITY_NONE &&
           full_nodes_majority_has_memory(h);
}

static bool hands_over(const struct hosted_partition *h) {
    if (!h->partition || !replica_leading(h->partition->replica))
        return false;
    return (journal_full(h->shard->journal) && majority_has_room(h, DISK)) || hands_over_for_memory(h);
}

void full_nodes_hand_over(struct shard *s) {
    bool is_full = journal_full(s->journal) || s->budget.full || histories_are_full(s);
    if (!is_full || shard_now(s) < s->budget.hand_over_at)
        return;
    s->budget.hand_over_at = shard_now(s) + PROGRESS_REPORT_US + (usec_t)HASH_COUNT(s->partitions) * VISIT_US;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        if (hands_over(h))
            controllers_report(h, CONTROL_NO_ROOM, replica_epoch(h->partition->replica), 0);
        else
            h->hand_over_by = 0;
    }
}

/* With durability none, a full leader cannot hand over its messages, and needs no disk for them. */
bool full_disks_refuse(const struct hosted_partition *h) {
    if (!peers_disk_full(h))
        return false;
    return h->settings.durability != DURABILITY_NONE || !majority_has_room(h, DISK);
}

/* Starts the publishers' wait for a hand-over. False: that wait has ended. */
static bool has_patience(struct hosted_partition *h) {
    usec_t now = shard_now(h->shard);
    if (!h->hand_over_by)
        h->hand_over_by = now + h->shard->times.suspect + HAND_OVER_US;
    return now < h->hand_over_by;
}

static bool awaits_hand_over(struct hosted_partition *h) {
    return !full_disks_has_clear_room(h->shard) && majority_has_room(h, DISK) && has_patience(h);
}

enum err full_nodes_refusal(struct hosted_partition *h, size_t bytes, const char **text) {
    const struct journal *j = h->shard->journal;
    if (full_disks_refuse(h)) {
        if (!awaits_hand_over(h))
            return ERR_DISK_FULL;
        *text = "the leader's disk is nearly full, and another replica is taking over";
        return ERR_BUSY;
    }
    if (hands_over_for_memory(h)) {
        *text = "the leader's memory is full, and another replica is taking over";
        return has_patience(h) ? ERR_BUSY : ERR_OK;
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
