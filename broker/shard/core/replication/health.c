// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/health.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/scrub.h"
#include "mailbox/dispatch/withheld.h"
#include "model/status/states.h"

enum { FAULTS_MAX = 32768, LISTED_HOLES_MAX = 16384 };
enum { IS_DAMAGED = 1, HAS_HOLES = 2, HOLES_LAST = 4, STANDS = 8, DECLINES_TO_LEAD = 16, READS = 32 };

struct described_log {
    Mr__InventoryLog log;
    Mr__LogHealth health;
    Mr__Unreadable unreadable;
};

static uint64_t hole_after(const struct hosted_partition *h, uint64_t index) {
    return journal_hole_from(h->shard->journal, h->id, index + 1);
}

/* A hole holds up applying, or the copy to a follower without which nothing commits. */
static bool stands(const struct hosted_partition *h) {
    if (hole_after(h, h->partition->log->applied))
        return true;
    const char *obstacle = shard_obstacle(h);
    return obstacle && state_is(obstacle, STATE_NO_PROGRESS);
}

/* Its checkpoint could not be decoded. */
static bool failed_to_open(const struct hosted_partition *h) {
    struct journal_partition jp;
    return !h->partition && !h->crashes.closed && journal_get(h->shard->journal, h->id, &jp) && !jp.dropped;
}

static unsigned faults_of(const struct hosted_partition *h) {
    if (!h->partition)
        return failed_to_open(h) ? IS_DAMAGED : 0;
    const struct replica *r = h->partition->replica;
    unsigned faults = replica_damaged(r) && !replica_tail_suspect(r) ? IS_DAMAGED : 0;
    /* Beside a suspect tail, a seal may wait for long although the leader's shard and a majority run. */
    bool may_wait = h->settings.durability == DURABILITY_WRITTEN && h->behind.counts;
    if (may_wait && h->record.leader == h->shard->self && !replica_leading(r))
        faults |= DECLINES_TO_LEAD;
    if (rlog_reads_long(h->partition->log) && replica_set_has(&h->record.current, h->shard->self))
        faults |= READS;
    if (!hole_after(h, 0))
        return faults;
    if (!rlog_holes_last(h->partition->log))
        return faults | HAS_HOLES;
    return faults | HAS_HOLES | HOLES_LAST | (stands(h) ? STANDS : 0);
}

bool health_check(struct hosted_partition *h) {
    unsigned faults = shard_find(h->shard, h->id) == h ? faults_of(h) : 0;
    if (faults != h->work.faults) {
        h->work.faults = faults;
        h->shard->work.faults_changed = true;
        if (h->partition)
            changes_note(h);
    }
    return faults != 0;
}

bool health_unreadable(const struct hosted_partition *h, Mr__Unreadable *out) {
    mr__unreadable__init(out);
    if (!(faults_of(h) & HOLES_LAST) || !mailbox_leading(h->partition->mailbox))
        return false;
    for (uint64_t index = hole_after(h, 0); index; index = hole_after(h, index)) {
        struct batch_contents batch = mailbox_batch_contents(h->partition->mailbox, index);
        out->scheduled += batch.scheduled;
        if (!batch.messages)
            continue;
        out->first_offset = out->messages ? MIN(out->first_offset, batch.first_offset) : batch.first_offset;
        out->last_offset = MAX(out->last_offset, batch.first_offset + batch.messages - 1);
        out->messages += batch.messages;
    }
    return out->messages || out->scheduled;
}

/* From the journal, because a damaged replica has only the trusted part of its log in memory. */
static void describe(struct shard *s, uint64_t partition, struct described_log *out) {
    const struct hosted_partition *h = shard_find(s, partition);
    unsigned faults = h ? faults_of(h) : 0;
    struct journal_partition jp = {0};
    journal_get(s->journal, partition, &jp);
    out->log =
        *NEW(inventory_log, .partition = partition, .last_epoch = jp.last_epoch, .last_index = jp.last_index,
             .damaged = jp.damaged || faults & IS_DAMAGED, .health = &out->health);
    out->log.damaged |= journal_folder_gone(s->journal);
    out->health = *NEW(log_health, .leads = shard_leader(s, partition) != NULL,
                       .holes_last = (faults & HOLES_LAST) != 0, .stands = (faults & STANDS) != 0,
                       .declined_epoch = faults & DECLINES_TO_LEAD ? h->record.epoch : 0);
    out->health.reads = (faults & READS) != 0;
    if ((jp.damaged && jp.damaged_from <= jp.base_index) || (h && failed_to_open(h)))
        out->health.lost_to = jp.base_index;
    for (uint64_t index = 0; (index = journal_hole_from(s->journal, partition, index + 1));)
        out->health.holes++;
    if (h && health_unreadable(h, &out->unreadable))
        out->health.unreadable = &out->unreadable;
}

static void describe_crashes(const struct hosted_partition *h, struct described_log *out) {
    out->health.crashes = h->crashes.own;
    out->health.stopped = crashes_stopped(h);
}

struct described_log *health_add_faults(struct shard *s, Mr__ShardLoad *m) {
    size_t count = 0;
    for (size_t i = 0; i < s->active_count && count < FAULTS_MAX; i++)
        count += s->active[i]->work.faults != 0;
    size_t room = count;
    for (const struct hosted_partition *h = s->crashed; h; h = h->crashes.next)
        room++;
    if (!room)
        return NULL;
    struct described_log *items = xmalloc(room * sizeof *items);
    m->faults = xmalloc(room * sizeof(Mr__InventoryLog *));
    for (size_t i = 0; m->n_faults < count; i++) {
        if (!s->active[i]->work.faults)
            continue;
        struct described_log *item = &items[m->n_faults];
        describe(s, s->active[i]->id, item);
        describe_crashes(s->active[i], item);
        m->faults[m->n_faults++] = &item->log;
    }
    for (const struct hosted_partition *h = s->crashed; h; h = h->crashes.next) {
        if (h->work.faults)
            continue;
        struct described_log *item = &items[m->n_faults];
        item->health = *NEW(log_health);
        item->log = *NEW(inventory_log, .partition = h->id, .health = &item->health);
        describe_crashes(h, item);
        m->faults[m->n_faults++] = &item->log;
    }
    return items;
}

void health_send_inventory(struct shard_link *l, const Mr__InventoryAsk *m) {
    for (size_t i = 0; i < m->n_partitions; i++) {
        struct described_log d;
        Mr__InventoryLog *log = &d.log;
        describe(l->shard, m->partitions[i], &d);
        size_t count = m->lists_holes ? MIN(d.health.holes, (size_t)LISTED_HOLES_MAX) : 0;
        uint64_t *holes = xcalloc(count + 1, sizeof *holes);
        uint64_t *epochs = xcalloc(count + 1, sizeof *epochs);
        for (size_t k = 0; k < count; k++) {
            struct journal_location at;
            holes[k] = journal_hole_from(l->shard->journal, log->partition, k ? holes[k - 1] + 1 : 1);
            epochs[k] = journal_describe(l->shard->journal, log->partition, holes[k], &at) ? at.epoch : 0;
        }
        d.health.first_holes = holes;
        d.health.hole_epochs = epochs;
        d.health.n_first_holes = d.health.n_hole_epochs = count;
        SEND(shard_out(l), inventory, .request = m->request, .logs = &log, .n_logs = 1,
             .last = i + 1 == m->n_partitions);
        free(holes);
        free(epochs);
    }
}

void on_give_up(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body) {
    const Mr__GiveUp *m = message;
    if (!h || replica_epoch(h->partition->replica) != m->epoch)
        return;
    struct partition *p = h->partition;
    for (size_t i = 0; i < m->n_indexes && mailbox_leading(p->mailbox); i++) {
        if (!journal_is_hole(l->shard->journal, h->id, m->indexes[i])) /* it was repaired meanwhile */
            continue;
        mailbox_lose(p->mailbox, m->indexes[i], &p->mailbox_effects);
        partition_run(p, shard_now(l->shard));
    }
}
