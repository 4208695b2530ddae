// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/intake.h"

#include <string.h>

#include "base/minmax.h"
#include "journal/staging.h"
#include "shard/core/limits/layer.h"

enum {
    EMPTY_MEMORY_BYTES_MAX = 4096, /* such a copy takes no more than a new mailbox would */
    OVERSHOOT_PART = 8,            /* of the backlog limit */
    FREED_PART = 32                /* of a replica's memory: the least for which a snapshot is worthwhile */
};

static bool is_voter(const struct hosted_partition *h) {
    member_t self = h->shard->self;
    return replica_set_has(&h->record.current, self) || replica_set_has(&h->record.previous, self);
}

/* ---- optional copies ---- */

static bool has_never_met(const struct shard *s, member_t member) {
    return member != s->self && !history_of(&s->logs, member).start;
}

static void add_predecessor(struct predecessors *all, member_t member) {
    for (size_t i = 0; i < all->count; i++)
        if (all->members[i] == member)
            return;
    if (all->count == PREDECESSORS_MAX)
        memmove(all->members, all->members + 1, --all->count * sizeof *all->members);
    all->members[all->count++] = member;
}

void intake_record(struct hosted_partition *h, bool optional_learners) {
    struct shard *s = h->shard;
    const struct replica_set *set = &h->record.current;
    h->intake.optional_learners = optional_learners;
    for (uint32_t i = 0; i < set->count && replica_set_has(&h->record.learners, s->self); i++)
        if (has_never_met(s, set->members[i]))
            add_predecessor(&s->intake.predecessors, set->members[i]);
}

/* A record can arrive before the first link to its members. */
struct predecessors *intake_predecessors(struct shard *s) {
    struct predecessors *all = &s->intake.predecessors;
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++)
        if (has_never_met(s, all->members[i]))
            all->members[kept++] = all->members[i];
    all->count = kept;
    return all;
}

bool intake_is_optional(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    if (!h->intake.optional_learners || !replica_set_has(&h->record.learners, h->shard->self))
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        if (has_never_met(h->shard, set->members[i]))
            return false;
    return true;
}

/* ---- memory ---- */

/* The journal's index also has dead batches, which no copy gets. A live batch takes less there than in the
 * mailbox. With durability none, only the leader has the messages. */
uint64_t intake_copy_memory(const struct hosted_partition *h) {
    if (h->settings.durability == DURABILITY_NONE)
        return 0;
    uint64_t of_mailbox = mailbox_memory(h->partition->mailbox);
    uint64_t of_journal = journal_memory(h->shard->journal, h->id);
    return of_mailbox + MIN(of_journal, of_mailbox);
}

void intake_describe(const struct hosted_partition *h, Mr__Chunk *out) {
    out->memory_bytes = intake_copy_memory(h);
    out->others_have_memory = full_nodes_majority_has_memory(h);
}

uint64_t intake_promised_memory(struct hosted_partition *h) {
    const struct replica *r = h->partition->replica;
    if (!replica_receives_snapshot(r))
        h->intake.offered_bytes = 0;
    if (replica_current(r) && replica_counts(r))
        h->intake.lacks_memory = false;
    return h->intake.offered_bytes;
}

static bool is_full_learner(const struct hosted_partition *h) {
    return h->shard->budget.full && !is_voter(h);
}

/* The node's backlog without this replica. */
static uint64_t memory_of_others(const struct hosted_partition *h) {
    return budget_node_backlog(&h->shard->budget) - h->memory.backlog_bytes;
}

static bool learner_has_memory(const struct hosted_partition *h, uint64_t bytes) {
    if (is_full_learner(h))
        return false;
    if (!intake_is_optional(h) || bytes <= EMPTY_MEMORY_BYTES_MAX)
        return true;
    uint64_t others = memory_of_others(h);
    return others + room_wanted(ROOM_OPTIONAL, bytes, others, 0) <= h->shard->budget.backlog_limit;
}

static bool voter_has_memory(const struct hosted_partition *h, const Mr__Chunk *m) {
    const struct shard *s = h->shard;
    const struct budget *b = &s->budget;
    uint64_t own = intake_copy_memory(h);
    bool is_passed = m->others_have_memory && !m->needed;
    bool is_full = full_nodes_lacks_memory(h, &b->sent);
    if (is_passed && is_full && !m->number && !replica_damaged(h->partition->replica))
        return m->memory_bytes < own - own / FREED_PART; /* otherwise, the next batch would pass it again */
    uint64_t most = b->backlog_limit + (is_passed ? 0 : b->backlog_limit / OVERSHOOT_PART);
    return m->memory_bytes <= own || memory_of_others(h) + m->memory_bytes <= (m->needed ? b->limit : most);
}

/* Every chunk is checked, because the node's other shards admit copies at the same time. */
static bool has_memory(const struct hosted_partition *h, const Mr__Chunk *m) {
    if (!h->shard->budget.limit)
        return true;
    if (!is_voter(h))
        return learner_has_memory(h, m->memory_bytes);
    return !m->memory_bytes || voter_has_memory(h, m);
}

bool intake_waits(const struct hosted_partition *h) {
    if (!h->partition || replica_leading(h->partition->replica))
        return false;
    return h->partition->log->wait.lacks_bytes || h->intake.lacks_memory || is_full_learner(h);
}

/* ---- appends and chunks ---- */

static bool is_batch(const struct entry *e) {
    return e->body && (e->type == ENTRY_BATCH || e->type == ENTRY_SAVED);
}

uint64_t intake_batch_bytes(const struct replica_append *m) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < m->count; i++)
        bytes += is_batch(&m->entries[i]) ? m->entries[i].body->size : 0;
    return bytes;
}

/* A journal that waits for space cannot even delete a mailbox. */
static bool would_block_journal(const struct journal *j, const struct replica_append *m) {
    uint64_t bytes = intake_batch_bytes(m), margin = journal_reserve(j) / 8;
    return bytes + MIN(bytes, margin) > journal_writable(j);
}

/* The bytes of the append's batches that are committed without this replica. */
static uint64_t missed_bytes(const struct replica *r, const struct replica_append *m) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < m->count && m->entries[i].index <= m->commit; i++) {
        const struct entry *e = &m->entries[i];
        if (is_batch(e) && replica_epoch_at(r, e->index) != e->epoch)
            bytes += e->body->size;
    }
    return bytes;
}

static bool has_room(const struct hosted_partition *h, uint64_t bytes, bool needed) {
    const struct shard *s = h->shard;
    bool is_current = replica_current(h->partition->replica) && replica_counts(h->partition->replica);
    if (is_voter(h))
        return !bytes || !rlogs_lack(&s->logs, bytes, needed || is_current ? ROOM_NEEDED : ROOM_OWED);
    if (journal_full(s->journal) || is_full_learner(h))
        return false;
    if (replica_is_standby(&h->record, s->self) && is_current)
        return true;
    return !bytes || !rlogs_lack(&s->logs, bytes, ROOM_OWED);
}

/* A damaged replica can reuse the batches that follow its damage. */
static bool has_untrusted_entries(const struct hosted_partition *h) {
    struct journal_partition jp = {0};
    journal_get(h->shard->journal, h->id, &jp);
    return jp.last_index > replica_last_index(h->partition->replica);
}

/* A snapshot leaves out dead batches and staged ones, and is admitted as a whole. But it would make a standby
 * incomplete that has been there since the partition began. */
static bool prefers_snapshot(const struct hosted_partition *h, const struct replica_append *m) {
    const struct rlog *log = h->partition->log;
    if (!replica_last_index(log->replica) && intake_is_optional(h) && missed_bytes(log->replica, m))
        return true;
    if (m->prev_index + m->count >= m->commit)
        return false;
    if (h->intake.lacks_memory)
        return true;
    if (log->wait.lacks_bytes || journal_has_staged(h->shard->journal, h->id) || has_untrusted_entries(h))
        return true;
    if (replica_last_index(log->replica))
        return false;
    if (replica_damaged(log->replica))
        return true;
    return replica_is_standby(&h->record, h->shard->self) ? h->record.standby_since != 0 : !is_voter(h);
}

void intake_append(struct hosted_partition *h, struct replica_append *m) {
    struct shard *s = h->shard;
    struct partition *p = h->partition;
    bool fits = !m->count || has_room(h, missed_bytes(p->replica, m), m->needed);
    if (budget_overrun(s))
        return;
    m->declined = !fits || (m->count && prefers_snapshot(h, m));
    if (!m->declined && would_block_journal(s->journal, m))
        return;
    replica_on_append(p->replica, m, shard_now(s), &p->replica_effects);
    partition_run(p, shard_now(s));
}

void intake_chunk(struct hosted_partition *h, struct replica_chunk *m, const Mr__Chunk *described) {
    struct shard *s = h->shard;
    struct partition *p = h->partition;
    if (budget_overrun(s))
        return;
    bool lacks_memory = !has_memory(h, described);
    bool is_admitted_by_size = is_voter(h) || intake_is_optional(h);
    m->declined = lacks_memory;
    p->log->is_optional = intake_is_optional(h);
    h->intake.lacks_memory = lacks_memory && replica_epoch_at(p->replica, m->base_index) != m->base_epoch;
    h->intake.offered_bytes = is_admitted_by_size ? described->memory_bytes : 0;
    s->intake.may_lack_memory |= lacks_memory;
    replica_on_chunk(p->replica, m, shard_now(s), &p->replica_effects);
    partition_run(p, shard_now(s));
    if (lacks_memory && !is_voter(h))
        rlog_forget_staged(p->log);
    budget_count(h); /* the next offer may be in the same turn */
}
