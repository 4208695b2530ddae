// SPDX-License-Identifier: Apache-2.0
#include "shard/core/intake.h"

#include "base/level.h"
#include "base/minmax.h"
#include "journal/staging.h"
#include "shard/core/core.h"

bool intake_lists(struct shard *s, member_t peer) {
    const struct peer *p = peers_find(s, peer);
    return p && p->link && s->level >= LEVEL_RESILIENCE && link_level(p->link->link) >= LEVEL_RESILIENCE;
}

static bool is_voter(const struct hosted_partition *h) {
    member_t self = h->shard->self;
    return replica_set_has(&h->record.current, self) || replica_set_has(&h->record.previous, self);
}

/* A leader of an earlier release does not say whether its majority needs this replica. */
static bool seems_needed(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    uint32_t others = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(h->shard, set->members[i]);
        others += p && p->link;
    }
    return is_voter(h) && (h->record.activating || others <= set->count / 2);
}

static bool lacks_memory(const struct hosted_partition *h) {
    return h->shard->budget.full && !is_voter(h);
}

bool intake_waits(const struct hosted_partition *h) {
    if (!h->partition || replica_leading(h->partition->replica))
        return false;
    return h->partition->log->wait.lacks_bytes || lacks_memory(h);
}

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

static bool has_room(const struct hosted_partition *h, uint64_t bytes, bool needed, bool lists) {
    const struct shard *s = h->shard;
    bool is_current = replica_current(h->partition->replica) && replica_counts(h->partition->replica);
    if (is_voter(h))
        return !bytes || !rlogs_lack(&s->logs, bytes, needed || is_current || (!lists && seems_needed(h)));
    if (journal_full(s->journal) || lacks_memory(h))
        return false;
    /* Without lists, only a full standby discards an outdated copy (copies.c). */
    if (replica_is_standby(&h->record, s->self) && (is_current || !lists))
        return true;
    return !bytes || !rlogs_lack(&s->logs, bytes, false);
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
    if (m->prev_index + m->count >= m->commit)
        return false;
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
    bool lists = intake_lists(s, m->from);
    bool fits = !m->count || has_room(h, missed_bytes(p->replica, m), m->needed, lists);
    if (budget_overrun(s) || (!fits && !lists))
        return;
    m->declined = !fits || (lists && m->count && prefers_snapshot(h, m));
    if (!m->declined && would_block_journal(s->journal, m))
        return;
    replica_on_append(p->replica, m, shard_now(s), &p->replica_effects);
    partition_run(p, shard_now(s));
}

void intake_chunk(struct hosted_partition *h, struct replica_chunk *m) {
    struct shard *s = h->shard;
    if (budget_overrun(s))
        return;
    m->declined = lacks_memory(h);
    if (!m->offer && !rlog_takes_unlisted(h->partition->log, m, m->needed || seems_needed(h)))
        m->declined = true;
    replica_on_chunk(h->partition->replica, m, shard_now(s), &h->partition->replica_effects);
    partition_run(h->partition, shard_now(s));
    if (lacks_memory(h))
        rlog_forget_staged(h->partition->log);
}
