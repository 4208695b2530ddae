// SPDX-License-Identifier: Apache-2.0
/* The load of the partitions that this shard leads, for gateways and for the controllers. */
#include "shard/core/queries/load.h"

#include <stdlib.h>
#include <utlist.h>

#include "base/xalloc.h"
#include "journal/scrub.h"
#include "shard/core/queries/layer.h"
#include "shard/core/replication/health.h"
#include "shard/core/events/losses.h"
#include "shard/core/limits/intake.h"
#include "shard/core/limits/near_bounds.h"

enum {
    IDLE_REPORTS = 5,     /* an idle shard reports so many times less often */
    REPORTED_MAX = 65536, /* partitions in one frame */
    WAITS_MAX = 16384,
    LARGE_BYTES = 1 << 20
};

void shard_work_free(struct shard_work *w) {
    free(w->busy);
    free(w->removed);
}

/* Sends the partition's load to all gateways if it has changed. */
static void update_load(struct hosted_partition *h, bool leads, uint64_t backlog, usec_t now) {
    /* the waiting time of a new message: for its commit, and behind the backlog */
    usec_t commit = h->commit_us;
    if (h->sample_index && now - h->sample_at > commit)
        commit = now - h->sample_at;
    uint64_t wait = (uint64_t)commit + backlog / 16;
    /* changes by less than an eighth and a millisecond are not worth a message */
    uint64_t change = wait > h->load_sent ? wait - h->load_sent : h->load_sent - wait;
    if (!leads || (change * 8 <= h->load_sent && change < 1000))
        return;
    h->load_sent = wait;
    Mr__PartitionLoad load = MR__PARTITION_LOAD__INIT, *list = &load;
    Mr__PartitionLoads m = MR__PARTITION_LOADS__INIT;
    load.partition = h->id;
    load.backlog = backlog;
    load.wait_us = wait;
    m.loads = &list;
    m.n_loads = 1;
    LINKS_EACH(h->shard, l)
    if (l->kind == LINK_GATEWAY)
        outbox_add(&l->notices, FRAME_PARTITION_LOADS, &m.base, NULL, 0);
}

void shard_work_add(struct hosted_partition *h, uint64_t work) {
    struct shard_work *all = &h->shard->work;
    if (work && !h->work.unreported) {
        xgrow(&all->busy, &all->busy_capacity, all->busy_count + 1, sizeof *all->busy);
        all->busy[all->busy_count++] = h->id;
    }
    h->work.unreported += work;
}

void shard_work_weigh(struct hosted_partition *h) {
    struct shard_work *all = &h->shard->work;
    bool is_large = h->partition && mailbox_stored_bytes(h->partition->mailbox) >= LARGE_BYTES;
    if (is_large && !h->work.prev) {
        DL_APPEND2(all->large, h, work.prev, work.next);
        all->large_count++;
    } else if (!is_large && h->work.prev) {
        DL_DELETE2(all->large, h, work.prev, work.next);
        h->work.prev = NULL;
        all->large_count--;
    }
}

static void measure_work(struct hosted_partition *h, const struct mailbox_stats *stats) {
    struct partition_work *w = &h->work;
    uint64_t epoch = replica_epoch(h->partition->replica);
    uint64_t published =
        h->settings.stream ? 0 : stats->next_offset; /* a restore makes a stream's offsets jump */
    uint64_t total = published + stats->delivered + stats->traffic_bytes / USAGE_BYTES_PER_WORK +
                     replica_last_index(h->partition->replica) * USAGE_WORK_PER_ENTRY;
    if (w->epoch == epoch && total > w->total)
        shard_work_add(h, total - w->total);
    if (w->epoch != epoch &&
        stats->stored_bytes >= LARGE_BYTES) /* a repair may follow, which needs the size */
        shard_work_add(h, 1);
    w->epoch = epoch;
    w->total = total;
}

/* Adds the partition if it has had work, or is large. m->work has room for it. */
static void add_work(Mr__ShardLoad *m, Mr__PartitionWork *items, struct hosted_partition *h) {
    struct mailbox_stats stats = {0};
    if (h->partition && h->settings.durability != DURABILITY_NONE && !intake_waits(h))
        mailbox_stats(h->partition->mailbox, &stats);
    if (m->n_work < REPORTED_MAX && (h->work.unreported || stats.stored_bytes >= LARGE_BYTES)) {
        items[m->n_work] =
            *NEW(partition_work, .partition = h->id, .work = h->work.unreported, .bytes = stats.stored_bytes);
        items[m->n_work].memory_bytes = h->partition ? intake_copy_memory(h) : 0;
        m->work[m->n_work] = &items[m->n_work];
        m->n_work++;
    }
    h->work.unreported = 0;
}

static bool may_have_waits(const struct shard *s) {
    return s->logs.waiting_count || s->budget.full || s->intake.may_lack_memory;
}

/* Adds the copies that wait for room. The caller frees the result and m->waits. */
static Mr__CopyWait *add_waits(struct shard *s, Mr__ShardLoad *m) {
    s->work.waiting = s->work.lacks_bytes = 0;
    if (!may_have_waits(s))
        return NULL;
    size_t capacity = HASH_COUNT(s->partitions) + 1;
    Mr__CopyWait *items = xmalloc(capacity * sizeof *items);
    m->waits = xmalloc(capacity * sizeof(Mr__CopyWait *));
    for (const struct hosted_partition *h = s->partitions; h && m->n_waits < WAITS_MAX; h = h->hh.next) {
        if (!intake_waits(h))
            continue;
        Mr__CopyWait *wait = &items[m->n_waits];
        *wait = *NEW(copy_wait, .partition = h->id, .lacks_bytes = h->partition->log->wait.lacks_bytes);
        wait->is_optional = intake_is_optional(h);
        m->waits[m->n_waits++] = wait;
        if (wait->lacks_bytes > s->work.lacks_bytes)
            s->work.lacks_bytes = wait->lacks_bytes;
    }
    s->work.waiting = m->n_waits;
    s->intake.may_lack_memory &= m->n_waits > 0;
    return items;
}

static bool backlog_differs(const struct shard *s) {
    uint64_t now = budget_node_backlog(&s->budget), step = s->budget.backlog_limit / 64;
    return s->budget.limit && (now > s->work.backlog_bytes + step || now + step < s->work.backlog_bytes);
}

/* To all controllers. Idle partitions cost nothing, except the large ones. A controller needs their sizes to
 * pace copies, also after its restart, and at once while replicas may have to leave this disk. */
static void report_work(struct shard *s, usec_t now) {
    struct shard_work *all = &s->work;
    usec_t period = all->reported_at ? now - all->reported_at : USAGE_REPORT_US;
    bool full = journal_full(s->journal), is_gone = journal_folder_gone(s->journal);
    bool is_slow = all->syncs.sync > 0;
    bool has_flipped = full != all->disk_full || is_gone != all->folder_gone || is_slow != all->disk_slow ||
                       all->faults_changed;
    if (period < (has_flipped ? SHARD_CONFIRM_US : USAGE_REPORT_US))
        return;
    all->reported_at = now;
    uint64_t space = journal_space(s->journal);
    bool space_differs = space < all->space - all->space / 64 || space > all->space + all->space / 64;
    space_differs |= backlog_differs(s);
    struct near_bounds near;
    near_bounds_find(s, &near);
    bool lacks_room = full || may_have_waits(s) || near.count;
    all->disk_full = full;
    all->folder_gone = is_gone;
    all->disk_slow = is_slow;
    all->quiet = all->busy_count || space_differs || lacks_room || is_gone || has_flipped ? 0 : all->quiet + 1;
    all->faults_changed = false;
    if (all->quiet > IDLE_REPORTS && all->quiet % IDLE_REPORTS)
        return;
    all->space = space;
    all->backlog_bytes = budget_node_backlog(&s->budget);
    rlogs_count_used(&s->logs);
    Mr__ShardLoad *m =
        NEW(shard_load, .member = s->self, .period_us = period, .free_disk_bytes = space,
            .reserved_disk_bytes = journal_reserve(s->journal), .journal_bytes = s->logs.room.used_bytes);
    m->disk_full = full;
    m->folder_gone = is_gone;
    m->slow_sync_us = all->syncs.sync;
    m->bounds = near.list;
    m->n_bounds = near.count;
    m->backlog_bytes = all->backlog_bytes;
    m->backlog_limit_bytes = s->budget.limit ? s->budget.backlog_limit : 0;
    struct predecessors *predecessors = intake_predecessors(s);
    m->predecessors = predecessors->members;
    m->n_predecessors = predecessors->count;
    Mr__CopyWait *waits = add_waits(s, m);
    struct described_log *faults = health_add_faults(s, m);
    bool tight = space / 4 < m->reserved_disk_bytes + m->journal_bytes;
    bool lists_sizes = tight || all->quiet || now >= all->sizes_at;
    if (lists_sizes)
        all->sizes_at = now + (usec_t)IDLE_REPORTS * USAGE_REPORT_US;
    size_t room = 1 + all->busy_count + (lists_sizes ? all->large_count : 0);
    Mr__PartitionWork *items = xmalloc(room * sizeof *items);
    m->work = xmalloc(room * sizeof *m->work);
    for (struct hosted_partition *h = lists_sizes ? all->large : NULL; h; h = h->work.next)
        if (tight || (h->partition && mailbox_leading(h->partition->mailbox)))
            add_work(m, items, h);
    for (size_t i = 0; i < all->busy_count; i++) {
        struct hosted_partition *h = shard_find(s, all->busy[i]);
        if (h && h->work.unreported)
            add_work(m, items, h);
    }
    all->busy_count = 0;
    LINKS_EACH(s, l)
    if (l->kind == LINK_CONTROLLER)
        frame_send_shard_load(shard_out(l), m, NULL, 0);
    free(m->work);
    free(items);
    free(m->waits);
    free(waits);
    free(m->faults);
    free(faults);
}

void shard_send_loads(struct shard *s) {
    usec_t now = shard_now(s);
    usec_t until = shard_spent(s) + SHARD_LOOK_US;
    for (bool in_time = true; in_time && s->active_next < s->active_count; in_time = shard_spent(s) < until) {
        struct hosted_partition *h = s->active[s->active_next];
        struct mailbox_stats stats = {0};
        bool leads = h->partition && mailbox_leading(h->partition->mailbox);
        shard_working_on(s, h->id);
        if (leads) {
            mailbox_stats(h->partition->mailbox, &stats);
            measure_work(h, &stats);
        }
        if (leads && h->record.learners.count) /* the controller needs its size if a learner has no room */
            shard_work_add(h, 1);
        update_load(h, leads, stats.messages, now);
        losses_tell(h);
        h->active = leads && h->sample_index;
        h->active |= behind_check(h, now);
        h->active |= health_check(h);
        if (h->active) {
            s->active_next++;
        } else {
            s->active[s->active_next] = s->active[--s->active_count];
            budget_rest(h);
        }
    }
    if (s->active_next == s->active_count) /* now, before further partitions join the list */
        s->active_next = 0;
    shard_working_on(s, 0);
    LINKS_EACH(s, l)
    if (l->kind == LINK_GATEWAY)
        outbox_send(&l->notices); /* one frame with all changes */
    report_work(s, now);
    behind_send(s, now);
}
