// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/budget.h"

#include "base/minmax.h"
#include "mailbox/leader/caches.h"
#include "mailbox/retention/aside.h"
#include "shard/core/limits/layer.h"
#include "testing/mutation.h"

enum {
    IDLE_NODE_BYTES = 28 << 20, /* the processes themselves */
    BACKLOG_PERCENT = 58,       /* of the rest; writing a checkpoint needs another third of it */
    TRANSIT_PART = 8,
    CACHE_PART = 16,
    AMPLE_PART = 32,     /* of the backlog limit: below this, batches are not merged */
    KEPT_PART = 16,      /* of the backlog limit, if memory is short: see rlogs.kept_memory_max */
    LINK_QUEUE_PART = 4, /* of the transit limit, for one peer */
    LINK_QUEUE_BYTES_MAX = 64 << 20,
    DISK_BUSY_PART = 4, /* of the transit limit */
    DISK_BUSY_BYTES_MAX = 32 << 20,
    REPORT_STEPS = 64,       /* siblings know the use to this part of the limit */
    DEAD_BATCH_BYTES = 256,  /* if memory is short: a checkpoint is worth so many bytes for each dead batch */
    CLEAR_DEAD_BYTES = 64,   /* the same while memory still has clear room */
    COPY_REPORT_PART = 16,   /* siblings know the room of copies to this part */
    CLEAR_PERCENT = 90,      /* of a limit: memory has clear room below this, */
    CLEAR_KEPT_PERCENT = 94, /* and keeps it up to this */
    RELIEVE_US = 500000
};

void budget_set(struct budget *b, uint64_t limit, unsigned shards) {
    b->limit = limit;
    b->shards = shards ? shards : 1;
    b->backlog_limit =
        (limit / 2 > IDLE_NODE_BYTES ? limit - IDLE_NODE_BYTES : limit / 2) / 100 * BACKLOG_PERCENT;
    b->ample_bytes = b->backlog_limit / AMPLE_PART;
    b->transit_limit = limit / TRANSIT_PART;
    b->cache_limit = limit / CACHE_PART / b->shards;
}

/* ---- counting ---- */

uint64_t budget_node_backlog(const struct budget *b) {
    return b->backlog_bytes + b->siblings_backlog_bytes + b->exchanges_bytes;
}

/* The memory that the other shards leave, but at least an equal share. */
static uint64_t transit_room(const struct budget *b) {
    if (!b->limit || MUTATED(memory_not_limited))
        return UINT64_MAX;
    uint64_t share = b->transit_limit / b->shards;
    return b->siblings_transit_bytes + share < b->transit_limit ? b->transit_limit - b->siblings_transit_bytes
                                                                : share;
}

static bool cache_is_over(const struct budget *b) {
    return b->limit && b->cache_bytes > b->cache_limit;
}

void budget_count(struct hosted_partition *h) {
    struct shard *s = h->shard;
    struct budget *b = &s->budget;
    struct partition_memory now = {0};
    if (h->partition) {
        struct replica *r = h->partition->replica;
        if (cache_is_over(b))
            replica_shrink_cache(r, b->cache_limit / (s->active_count + 1));
        now.backlog_bytes = mailbox_memory(h->partition->mailbox) + journal_memory(s->journal, h->id);
        now.history_bytes = mailbox_is_history(h->partition->mailbox) ? now.backlog_bytes : 0;
        now.backlog_bytes = MAX(now.backlog_bytes, intake_promised_memory(h));
        now.id_bytes = mailbox_id_memory(h->partition->mailbox);
        if (shedding_gives_way(h))
            now.aside_bytes =
                mailbox_letter_memory(h->partition->mailbox) + journal_memory(s->journal, h->id);
        now.state_percent = h->partition->state_limit.percent;
        now.uncommitted_bytes = replica_uncommitted_bytes(r);
        now.cache_bytes = replica_cache_bytes(r) - now.uncommitted_bytes;
        now.other_bytes = mailbox_consumer_memory(h->partition->mailbox) + replica_transfer_bytes(r);
        now.other_bytes += mailbox_caches(h->partition->mailbox).bytes;
    }
    b->other_bytes = b->other_bytes - h->memory.other_bytes + now.other_bytes;
    b->backlog_bytes = b->backlog_bytes - h->memory.backlog_bytes + now.backlog_bytes;
    b->uncommitted_bytes = b->uncommitted_bytes - h->memory.uncommitted_bytes + now.uncommitted_bytes;
    b->cache_bytes = b->cache_bytes - h->memory.cache_bytes + now.cache_bytes;
    b->history_bytes = b->history_bytes - h->memory.history_bytes + now.history_bytes;
    b->large_states += now.state_percent >= BOUND_NEAR_PERCENT;
    b->large_states -= h->memory.state_percent >= BOUND_NEAR_PERCENT;
    shares_count(h, &now);
    h->memory = now;
    leader_caches_claim(h);
}

static void give_up_cache(struct hosted_partition *h) {
    if (!h->partition || !h->memory.cache_bytes)
        return;
    replica_shrink_cache(h->partition->replica, 0);
    budget_count(h);
}

/* budget_count divides the whole limit among the active partitions, so this one's share is given out again.
 * Those at rest together keep at most the limit, until budget_relieve. */
void budget_rest(struct hosted_partition *h) {
    if (cache_is_over(&h->shard->budget))
        give_up_cache(h);
}

/* Idle partitions give up their caches. The journal forgets dead batches only with a checkpoint. */
void budget_relieve(struct shard *s) {
    struct budget *b = &s->budget;
    bool caches = b->cache_bytes > b->cache_limit / 4 * 3,
         backlog = budget_node_backlog(b) > b->backlog_limit / 4 * 3 || s->shares.report.shortages.count;
    read_cache_trim(s, SIZE_MAX);
    s->logs.kept_memory_max = backlog ? b->backlog_limit / KEPT_PART / b->shards : 0;
    if (!b->limit || !(caches || backlog) || shard_now(s) < b->relieve_at)
        return;
    b->relieve_at = shard_now(s) + RELIEVE_US;
    bool is_clear = b->clear_memory && b->clear_history && !s->shares.report.shortages.count;
    uint64_t dead_bytes = is_clear ? CLEAR_DEAD_BYTES : DEAD_BATCH_BYTES;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        struct rlog *log = h->partition ? h->partition->log : NULL;
        if (caches && !h->active)
            give_up_cache(h);
        if (log && backlog && log->dead * dead_bytes > log->checkpoint_bytes) {
            log->checkpoint_due = log->applied;
            shard_touch(h);
        }
    }
    shard_working_on(s, 0);
}

/* ---- refusing ---- */

struct resources budget_of_followers(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    struct resources any = {0};
    for (uint32_t i = 0; h->shard->budget.full_peers && i < set->count; i++) {
        const struct peer *p = peers_find(h->shard, set->members[i]);
        any.memory_full |= p && p->resources.memory_full;
        any.history_full |= p && p->resources.history_full;
    }
    return any;
}

bool peers_memory_full(const struct hosted_partition *h) {
    return h->shard->budget.full || full_nodes_in_the_way(h).memory_full;
}

/* Large histories leave a quarter to the other mailboxes. Several hosts follow this rule within their
 * shares instead. */
static bool histories_reach(const struct shard *s, unsigned percent) {
    const struct budget *b = &s->budget;
    uint64_t quarter = b->backlog_limit * percent / 100 / 4;
    if (!b->limit || s->shares.apply || MUTATED(memory_not_limited))
        return false;
    return b->history_bytes > quarter / b->shards && budget_node_backlog(b) > 3 * quarter;
}

bool histories_are_full(const struct shard *s) {
    return histories_reach(s, 100);
}

uint32_t histories_percent(const struct shard *s) {
    uint32_t percent = 0;
    while (percent < 100 && histories_reach(s, percent + 1))
        percent++;
    return percent;
}

bool budget_history_full(const struct hosted_partition *h) {
    return h->memory.history_bytes && (histories_are_full(h->shard) || full_nodes_in_the_way(h).history_full);
}

bool budget_is_ample(const struct budget *b) {
    return budget_node_backlog(b) < b->ample_bytes;
}

bool budget_is_half_full(const struct budget *b) {
    return b->limit && budget_node_backlog(b) > b->backlog_limit / 2;
}

bool budget_is_nearly_full(const struct budget *b) {
    return b->limit && budget_node_backlog(b) > b->backlog_limit - b->backlog_limit / 4;
}

bool budget_crowded(const struct shard *s) {
    return journal_unwritten(s->journal) > transit_room(&s->budget);
}

enum err budget_refusal(struct hosted_partition *h, size_t bytes, const char **text) {
    const struct budget *b = &h->shard->budget;
    uint64_t own = replica_uncommitted_bytes(h->partition->replica);
    *text = NULL;
    enum err for_room = full_nodes_refusal(h, bytes, text);
    if (for_room != ERR_OK)
        return for_room;
    if (budget_history_full(h)) {
        *text =
            "retained messages have reached a node's memory limit: lower --retain, or raise limits.memory";
        return ERR_NO_MEMORY;
    }
    if (peers_memory_full(h)) {
        *text = "stored messages have reached a node's memory limit: raise limits.memory, let the "
                "consumers catch up, or shorten a --dedup-window";
        return ERR_NO_MEMORY;
    }
    if (h->settings.durability != DURABILITY_NONE && budget_crowded(h->shard))
        *text = "too many bytes are waiting for the leader's disk";
    else if (own && own + b->uncommitted_bytes > transit_room(b)) /* it leaves room for other partitions */
        *text = "too many bytes are waiting for a majority of the replicas";
    return *text ? ERR_BUSY : ERR_OK;
}

bool budget_overrun(const struct shard *s) {
    return journal_unwritten(s->journal) / 2 > transit_room(&s->budget);
}

/* ---- peers that are behind ---- */

static bool is_behind(const struct budget *b, const struct peer *p) {
    size_t queued = p->link ? link_queued_bytes(p->link->link) : 0;
    return p->resources.behind || queued > transit_room(b) / LINK_QUEUE_PART || queued > LINK_QUEUE_BYTES_MAX;
}

size_t budget_copy_bytes(const struct budget *b, const struct peer *p) {
    return is_behind(b, p) ? 0 : transit_room(b) / LINK_QUEUE_PART / 2;
}

static bool disk_is_busy(const struct budget *b, uint64_t unwritten) {
    uint64_t bytes = b->sent.disk_busy ? 2 * unwritten : unwritten; /* it stays busy until half is written */
    return bytes > transit_room(b) / DISK_BUSY_PART || bytes > DISK_BUSY_BYTES_MAX;
}

void budget_sent(struct hosted_partition *h, struct peer *p) {
    if (is_behind(&h->shard->budget, p))
        p->paused |= replica_peer_pause(h->partition->replica, p->member, true);
}

static void resume(struct shard *s, struct peer *p) {
    p->paused = false;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next)
        if (h->partition && replica_peer_pause(h->partition->replica, p->member, false))
            shard_touch(h);
    shard_working_on(s, 0);
}

/* ---- reports ---- */

static bool is_full(const struct resources *r) {
    return r->disk_full || r->memory_full || r->history_full;
}

static bool has_recovered(const struct resources *before, const struct resources *now) {
    return before->disk_full > now->disk_full || before->memory_full > now->memory_full ||
           before->history_full > now->history_full;
}

/* Scheduled messages may be waiting for room. */
static void wake_leaders(struct shard *s, const struct resources *before, const struct resources *now) {
    bool has_cleared = now->clear_room > before->clear_room || now->clear_memory > before->clear_memory;
    bool may_pass_now = s->budget.full_peers && has_cleared;
    if (may_pass_now || before->disk_full > now->disk_full || before->memory_full > now->memory_full)
        sweep_add(s, NULL, 0);
}

void budget_send(struct shard *s, struct peer *p, bool receiving) {
    const struct resources *r = &s->budget.sent;
    Mr__DiskState m = MR__DISK_STATE__INIT;
    m.full = r->disk_full;
    m.clear_room = r->clear_room;
    m.clear_memory = r->clear_memory;
    m.clear_history = r->clear_history;
    m.memory_full = r->memory_full;
    m.history_full = r->history_full;
    m.behind = r->behind;
    m.disk_busy = r->disk_busy;
    m.receiving = receiving;
    m.backlog_bytes = p->sibling ? r->backlog_bytes : 0;
    m.transit_bytes = p->sibling ? r->transit_bytes : 0;
    m.granted_bytes = p->sibling ? r->granted_bytes : 0;
    m.shared_bytes = p->sibling ? r->shared_bytes : 0;
    m.promised_bytes = p->sibling ? r->copies.promised_bytes : 0;
    m.waiting_bytes = p->sibling ? r->copies.waiting_bytes : 0;
    m.outdated_bytes = p->sibling ? r->copies.outdated_bytes : 0;
    m.used_bytes = p->sibling ? r->copies.used_bytes : 0;
    m.holdings = s->shares.report.holdings.items;
    m.n_holdings = p->sibling ? s->shares.report.holdings.count : 0;
    m.shortages = s->shares.report.shortages.items;
    m.n_shortages = s->shares.report.shortages.count;
    aside_room_fill(s, p, &m);
    if (p->link)
        frame_send_disk_state(shard_out(p->link), &m, NULL, 0);
}

void budget_received(struct shard *s, struct peer *p, const Mr__DiskState *m) {
    struct budget *b = &s->budget;
    struct resources before = p->resources, now = {0};
    if (m)
        now = (struct resources){
            .disk_full = m->full,
            .clear_room = m->clear_room,
            .clear_memory = m->clear_memory,
            .clear_history = m->clear_history,
            .memory_full = m->memory_full,
            .history_full = m->history_full,
            .behind = m->behind,
            .copies = {m->promised_bytes, m->outdated_bytes, m->waiting_bytes, m->used_bytes},
            .disk_busy = m->disk_busy,
            .granted_bytes = m->granted_bytes,
            .shared_bytes = m->shared_bytes,
            .backlog_bytes = m->backlog_bytes,
            .transit_bytes = m->transit_bytes};
    b->full_peers = b->full_peers - is_full(&before) + is_full(&now);
    b->siblings_backlog_bytes = b->siblings_backlog_bytes - before.backlog_bytes + now.backlog_bytes;
    b->siblings_transit_bytes = b->siblings_transit_bytes - before.transit_bytes + now.transit_bytes;
    s->leader_caches.siblings_bytes += now.granted_bytes - before.granted_bytes;
    b->siblings_shared_bytes += now.shared_bytes - before.shared_bytes;
    s->logs.siblings_room.promised_bytes += now.copies.promised_bytes - before.copies.promised_bytes;
    s->logs.siblings_room.waiting_bytes += now.copies.waiting_bytes - before.copies.waiting_bytes;
    s->logs.siblings_room.outdated_bytes += now.copies.outdated_bytes - before.copies.outdated_bytes;
    s->logs.siblings_room.used_bytes += now.copies.used_bytes - before.copies.used_bytes;
    if (m && now.copies.promised_bytes < before.copies.promised_bytes) {
        s->logs.unmeasured_bytes += before.copies.promised_bytes - now.copies.promised_bytes;
        journal_measure(s->journal);
    }
    p->resources = now;
    read_cache_trim(s, SIZE_MAX); /* a resting shard must return what it has borrowed from the backlog */
    shares_received(s, p, m);
    aside_room_received(p, m);
    if (m && has_recovered(&before, &now))
        full_nodes_wake(s, p);
    wake_leaders(s, &before, &now);
}

static unsigned clear_percent(bool was_clear) {
    return was_clear ? CLEAR_KEPT_PERCENT : CLEAR_PERCENT;
}

static void check_backlog(struct shard *s) {
    struct budget *b = &s->budget;
    uint64_t most = b->full ? b->backlog_limit / 100 * BUDGET_RESUME_PERCENT : b->backlog_limit;
    uint64_t copies = s->exchanges.memory * exchanges_node_copies(b->shards), room = b->backlog_limit / 3 * 2;
    b->exchanges_bytes = MIN(copies, room); /* consuming must be able to end a full backlog */
    shares_review(s);
    b->full =
        b->limit && budget_node_backlog(b) > most + s->shares.overshoot_bytes && !MUTATED(memory_not_limited);
    shares_review(s); /* the report of a full node names its largest host */
    uint64_t clear_bytes = b->backlog_limit * clear_percent(b->clear_memory) / 100;
    b->clear_memory = !b->limit || budget_node_backlog(b) <= clear_bytes;
    b->clear_history = !histories_reach(s, clear_percent(b->clear_history));
}

/* An idle leader must learn that its backlog is now worth merging. */
static void announce_scarcity(struct shard *s) {
    struct budget *b = &s->budget;
    unsigned scarcity = !budget_is_ample(b) + budget_is_half_full(b) + b->full;
    if (scarcity == b->scarcity || shard_now(s) < b->announce_at)
        return;
    if (scarcity > b->scarcity)
        sweep_add(s, NULL, 0);
    b->scarcity = scarcity;
    b->announce_at = shard_now(s) + RELIEVE_US;
}

static bool differs(uint64_t a, uint64_t b, uint64_t by) {
    return (a > b ? a - b : b - a) > by;
}

static bool memory_differs(const struct budget *b, const struct resources *now,
                           const struct resources *sent) {
    uint64_t step = b->backlog_limit / REPORT_STEPS / b->shards;
    return differs(now->backlog_bytes, sent->backlog_bytes, step) ||
           differs(now->granted_bytes, sent->granted_bytes, step) ||
           differs(now->transit_bytes, sent->transit_bytes, b->transit_limit / 2 / b->shards);
}

static bool copies_differ(const struct copy_room *a, const struct copy_room *b) {
    return differs(a->promised_bytes, b->promised_bytes, a->promised_bytes / COPY_REPORT_PART) ||
           differs(a->waiting_bytes, b->waiting_bytes, a->waiting_bytes / COPY_REPORT_PART) ||
           differs(a->outdated_bytes, b->outdated_bytes, a->outdated_bytes / COPY_REPORT_PART) ||
           differs(a->used_bytes, b->used_bytes, a->used_bytes / COPY_REPORT_PART);
}

/* All shards together are off by at most an eighth of the reserve. */
static bool shared_bytes_differ(const struct shard *s, uint64_t now, uint64_t sent) {
    if (now == sent || s->budget.shards < 2)
        return false;
    return !now || differs(now, sent, journal_reserve(s->journal) / 8 / s->budget.shards);
}

/* To the other shards, space stays promised until the disk shows that it is taken. */
static struct copy_room room_to_report(const struct shard *s) {
    struct copy_room room = s->logs.room;
    uint64_t reported = s->budget.sent.copies.promised_bytes;
    uint64_t pending = room.promised_bytes + journal_unmeasured(s->journal);
    if (room.promised_bytes < reported)
        room.promised_bytes = MIN(pending, reported);
    return room;
}

void budget_turn(struct shard *s) {
    struct budget *b = &s->budget;
    const struct resources before = b->sent;
    uint64_t unwritten = journal_unwritten(s->journal);
    journal_set_shared_by_others(s->journal, b->siblings_shared_bytes);
    check_backlog(s);
    announce_scarcity(s);
    if (!journal_measuring(s->journal))
        s->logs.unmeasured_bytes = 0;
    struct resources now = {.disk_full = journal_full(s->journal),
                            .clear_room = full_disks_has_clear_room(s),
                            .clear_memory = b->clear_memory,
                            .clear_history = b->clear_history,
                            .memory_full = b->full,
                            .history_full = histories_are_full(s),
                            .behind = unwritten > transit_room(b) / (before.behind ? 2 : 1),
                            .copies = room_to_report(s),
                            .granted_bytes = s->leader_caches.granted_bytes,
                            .shared_bytes = journal_shared(s->journal),
                            .disk_busy = disk_is_busy(b, unwritten),
                            .backlog_bytes = b->backlog_bytes,
                            .transit_bytes = MAX(unwritten, b->uncommitted_bytes)};
    bool to_all = now.disk_full != before.disk_full || now.memory_full != before.memory_full ||
                  now.history_full != before.history_full || now.behind != before.behind;
    to_all |= now.disk_busy != before.disk_busy;
    to_all |= now.clear_room != before.clear_room;
    to_all |= now.clear_memory != before.clear_memory || now.clear_history != before.clear_history;
    bool to_siblings = b->shards > 1 && memory_differs(b, &now, &before);
    to_siblings |= copies_differ(&now.copies, &before.copies);
    to_siblings |= shared_bytes_differ(s, now.shared_bytes, before.shared_bytes);
    to_all |= s->shares.tell_all || s->aside_room.tell_all;
    to_siblings |= s->shares.tell_siblings || s->aside_room.tell_siblings;
    s->aside_room.tell_all = s->aside_room.tell_siblings = false;
    s->shares.tell_all = s->shares.tell_siblings = false;
    if (to_all || to_siblings)
        b->sent = now;
    wake_leaders(s, &before, &now);
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        if (to_all || (to_siblings && p->sibling))
            budget_send(s, p, false);
        if (p->paused && !is_behind(b, p))
            resume(s, p);
    }
}
