// SPDX-License-Identifier: Apache-2.0
/*
 * After a restart, a replica must still have the promises and entries that it confirmed, or know that it is
 * damaged. It must never truncate applied entries. A new leader must not redeliver messages that a live
 * consumer received from an earlier leader, unless the consumer does not reconnect in time.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "check.h"
#include "clients.h"
#include "kept.h"
#include "sites.h"

struct confirmed { /* by one process for one partition */
    member_t self; /* changes when the disk is replaced */
    uint64_t promise, last;
    uint64_t needed, needed_epoch; /* what was committed when it was marked as damaged */
    bool whole;                    /* marked so since then */
    uint64_t last_written;         /* like `last`, with durability written, and only since the start */
    uint64_t installed; /* number of the first sync that includes the last installed snapshot */
};

struct inherited { /* deliveries of earlier leaders, as known to the newest leader */
    uint64_t epoch, offset;
    usec_t until;             /* consumers may report until then, by the clock of the leader */
};

struct kept {
    struct confirmed *confirmed; /* [processes][partitions_max + 1] */
    struct inherited *inherited; /* [partitions_max + 1] */
};

static struct kept *kept(struct sim *s) {
    if (!s->kept) {
        s->kept = xcalloc(1, sizeof *s->kept);
        s->kept->confirmed =
            xcalloc((size_t)s->processes_count * (s->partitions_max + 1), sizeof *s->kept->confirmed);
        s->kept->inherited = xcalloc(s->partitions_max + 1, sizeof *s->kept->inherited);
    }
    return s->kept;
}

static struct confirmed *confirmed(struct process *p, uint64_t partition) {
    struct confirmed *a = &kept(p->sim)->confirmed[(size_t)p->id * (p->sim->partitions_max + 1) + partition];
    if (a->self != p->self)
        *a = (struct confirmed){.self = p->self};
    return a;
}

static bool is_checked(const struct process *p, uint64_t partition) {
    return p->kind == PROCESS_SHARD && p->sim->branches && partition <= p->sim->partitions_max;
}

void kept_stored(struct process *p, uint64_t partition, uint64_t last) {
    if (!is_checked(p, partition))
        return;
    struct confirmed *a = confirmed(p, partition);
    const struct box *b = clients_box_of(p->sim, partition);
    if (last > a->last && b && b->settings.durability == DURABILITY_SYNCED)
        a->last = last;
    if (last > a->last_written && b && b->settings.durability == DURABILITY_WRITTEN)
        a->last_written = last;
}

void kept_promised(struct process *p, uint64_t partition, uint64_t epoch) {
    if (is_checked(p, partition) && confirmed(p, partition)->promise < epoch)
        confirmed(p, partition)->promise = epoch;
}

void kept_installed(struct process *p, uint64_t partition, uint64_t base_index) {
    if (!is_checked(p, partition))
        return;
    if (p->syncs_done < confirmed(p, partition)->installed)
        sim_violation(p->sim, "durable", "p%d: %s confirms the checkpoint at %llu, which is not synced",
                      (int)partition, p->name, (unsigned long long)base_index);
    kept_stored(p, partition, base_index);
}

/* Bad bodies and read errors are no reason. A log is overruled after a loss or a promotion. */
static bool may_be_damaged(struct process *p, uint64_t partition) {
    const struct log *l = check_log(p->sim, partition);
    if (p->had_hidden_damage || p->set_back || (p->sim->sites && p->sim->sites->generation))
        return true;
    if (mem_disk_has_reused_bad_sector(p->disk))
        return true; /* after the end of the newest segment, the sector may hide any record */
    return l->losses_count || l->recovered || power_may_lose(p->sim, partition);
}

/* With durability written, a replica that has lost confirmed entries must suspect that. One that was only
 * killed or stopped must not. */
static void check_tail(struct process *p, const struct journal_partition *jp, uint64_t last_confirmed) {
    bool suspects = replica_suspect_tail(true, jp->boot, history_boot(shard_logs(p), true), jp->last_index);
    bool has_lost = jp->last_index < last_confirmed;
    if (has_lost)
        sim_count(p->sim, RARE_confirmed_tail_lost);
    if (has_lost && !suspects)
        sim_violation(p->sim, "durable", "p%d: %s has lost confirmed entries, but counts as complete",
                      (int)jp->id, p->name);
    if (suspects && !p->had_lost_writes && !may_be_damaged(p, jp->id))
        sim_violation(p->sim, "live", "p%d: %s suspects its log without a reason", (int)jp->id, p->name);
}

static void check_partition(struct process *p, uint64_t partition) {
    struct journal_partition jp = {0};
    struct confirmed *a = confirmed(p, partition);
    bool known = journal_get(p->journal, partition, &jp);
    bool deleted = check_log(p->sim, partition)->deleted; /* and its promises with it */
    bool damaged = jp.damaged || (!known && journal_suspect(p->journal, partition));
    uint64_t last_written = a->last_written;
    a->last_written = 0;
    if (deleted)
        return;
    if (damaged && !may_be_damaged(p, partition))
        sim_violation(p->sim, "durable", "p%d: %s starts as damaged, but has its identifiers and promises",
                      (int)partition, p->name);
    if (damaged) /* inventory.c checks what it deletes from now on */
        return;
    if (jp.promise < a->promise)
        sim_violation(p->sim, "fenced", "p%d: %s promised epoch %llu, but its promise is %llu",
                      (int)partition, p->name, (unsigned long long)a->promise,
                      (unsigned long long)jp.promise);
    a->installed = 0;
    if (last_written && !jp.dropped)
        check_tail(p, &jp, last_written);
    if (jp.dropped)
        a->last = 0;
    else if (jp.last_index < a->last)
        sim_violation(p->sim, "durable", "p%d: %s confirmed entries up to %llu, but has %llu", (int)partition,
                      p->name, (unsigned long long)a->last, (unsigned long long)jp.last_index);
}

void kept_started(struct process *p) {
    for (uint64_t i = 1; is_checked(p, i); i++)
        check_partition(p, i);
}

/* After a majority has lost power, the log has an entry of a new epoch in place of a committed one. The checker
 * records that loss only when the epoch's first entry is applied. */
static bool follows_loss(struct process *p, const struct log *l, const struct partition *at) {
    uint64_t last = replica_last_index(at->replica);
    struct journal_location entry;
    if (last > l->applied || !journal_describe(p->journal, at->id, last, &entry))
        return false;
    return entry.epoch > l->slots[last].epoch && power_may_lose(p->sim, at->id);
}

static const char *broken_rule(struct process *p, const struct partition *at, const struct replica_effect *e) {
    struct confirmed *a = confirmed(p, at->id);
    const struct log *l = check_log_at(p, at->id);
    struct journal_partition jp = {0};
    journal_get(p->journal, at->id, &jp);
    switch (e->type) {
    case REPLICA_PROMISE:
        return e->promise.epoch < jp.promise ? "lowers its promise" : NULL;
    case REPLICA_SEND_APPEND_REPLY:
        if (e->append_reply.status != REPLICA_APPEND_STORED)
            return NULL;
        return e->append_reply.epoch < e->append_reply.promise ? "confirms entries below its promise" : NULL;
    case REPLICA_MARK_DAMAGED:
        a->needed = l->applied;
        a->needed_epoch = l->active_epoch;
        a->whole = false;
        a->last_written = 0;
        return may_be_damaged(p, at->id) ? NULL : "stops counting, but has its identifiers and promises";
    case REPLICA_REPORT_DAMAGED:
        return jp.damaged || a->whole || replica_tail_suspect(at->replica) ? NULL : "would forget its damage";
    case REPLICA_MARK_WHOLE:
        a->whole = true;
        if (!jp.damaged || l->losses_count || replica_epoch(at->replica) < a->needed_epoch)
            return NULL;
        if (replica_last_index(at->replica) >= a->needed || follows_loss(p, l, at))
            return NULL;
        return "counts again before it is complete";
    default:
        return NULL;
    }
}

void kept_effect(struct process *p, const struct partition *at, const struct replica_effect *e) {
    const char *rule = is_checked(p, at->id) && !p->storage_failed ? broken_rule(p, at, e) : NULL;
    if (rule)
        sim_violation(p->sim, "durable", "p%d: %s %s", (int)at->id, p->name, rule);
}

void kept_set_back(struct process *p) {
    for (uint64_t i = 1; is_checked(p, i); i++)
        *confirmed(p, i) = (struct confirmed){.self = p->self};
}

void kept_dropped(struct process *p, uint64_t partition) {
    if (!is_checked(p, partition))
        return;
    confirmed(p, partition)->last = 0;
    confirmed(p, partition)->last_written = 0;
    confirmed(p, partition)->installed = 0;
}

void kept_truncated(struct process *p, uint64_t partition, uint64_t index) {
    if (!is_checked(p, partition))
        return;
    struct confirmed *a = confirmed(p, partition);
    const struct partition *at = shard_partition(p, partition);
    if (a->last_written > index)
        a->last_written = index;
    if (at && replica_damaged(at->replica))
        return; /* a leader replaces what it cannot trust; see inventory.c */
    if (a->last > index)
        a->last = index;
    if (at && at->log->applied > index)
        sim_violation(p->sim, "durable", "p%d: %s cuts entries above %llu, but has applied %llu",
                      (int)partition, p->name, (unsigned long long)index,
                      (unsigned long long)at->log->applied);
}

/* Repaired: entries beyond the leader's log were never committed. */
void kept_repaired(struct process *p, uint64_t partition) {
    if (!is_checked(p, partition))
        return;
    struct confirmed *a = confirmed(p, partition);
    uint64_t last = replica_last_index(shard_partition(p, partition)->replica);
    if (a->last_written > last)
        a->last_written = last;
    if (a->last > last)
        a->last = last;
}

void kept_promise_restored(struct process *p, uint64_t partition) {
    if (is_checked(p, partition))
        confirmed(p, partition)->promise = 0;
}

/* A checkpoint replaces the whole log. */
void kept_install_started(struct process *p, uint64_t partition) {
    if (!is_checked(p, partition))
        return;
    confirmed(p, partition)->last = 0;
    confirmed(p, partition)->last_written = 0;
    confirmed(p, partition)->installed = p->syncs_begun + 1;
}

/* ---- deliveries of earlier leaders ---- */

void kept_leader_active(struct process *p, uint64_t partition, uint64_t epoch) {
    if (!is_checked(p, partition))
        return;
    struct inherited *i = &kept(p->sim)->inherited[partition];
    i->epoch = epoch;
    i->offset = check_log(p->sim, partition)->next_offset;
    i->until = process_now(p) + MAILBOX_LOST_GRACE_US;
}

static bool lease_valid(const struct partition *at, const Mr__Attach *attach, const Mr__Held *held,
                        uint64_t offset) {
    struct mailbox_effect e = {.type = MAILBOX_DELIVER};
    memcpy(&e.deliver.consumer, attach->consumer_id.data, sizeof e.deliver.consumer);
    e.deliver.subscription = attach->subscription;
    e.deliver.first_offset = offset;
    e.deliver.count = 1;
    e.deliver.epoch = held->epoch;
    e.deliver.delivery_number = held->delivery_number;
    return mailbox_delivery_stands(at->mailbox, &e);
}

static void record_report(struct process *p, const struct partition *at, const Mr__Attach *attach,
                          const Mr__Held *held, int subscription) {
    uint64_t epoch = replica_epoch(at->replica);
    const struct box *b = clients_box_of(p->sim, attach->partition);
    /* if its gateway fails, the lease lasts only for the grace period */
    usec_t least = b->ack_timeout_min < MAILBOX_LOST_GRACE_US ? b->ack_timeout_min : MAILBOX_LOST_GRACE_US;
    if (held->epoch >= epoch)
        return;
    for (uint64_t offset = held->first_offset; offset < held->first_offset + held->count; offset++) {
        struct history *h = check_history(check_log(p->sim, attach->partition), subscription, offset);
        /* the gateway also reports deliveries that have not reached the consumer yet */
        if (held->epoch < h->epoch || h->reported_epoch == epoch || !lease_valid(at, attach, held, offset))
            continue;
        h->reported_epoch = epoch;
        h->reported_number = held->delivery_number;
        h->reported_until = process_now(p) + least;
    }
}

void kept_attached(struct process *p, const Mr__Attach *attach) {
    const struct partition *at =
        is_checked(p, attach->partition) ? shard_partition(p, attach->partition) : NULL;
    const struct box *b = clients_box_of(p->sim, attach->partition);
    int subscription = b ? clients_subscription(b, attach->subscription) : -1;
    if (!at || !mailbox_leading(at->mailbox) || subscription < 0)
        return;
    for (size_t i = 0; i < attach->n_held; i++)
        record_report(p, at, attach, attach->held[i], subscription);
}

/* The message's last consumer, if it is alive, still holds the message and will ack it; otherwise NULL. */
static const struct held *still_held_by(struct sim *s, const struct history *h, uint64_t partition,
                                        uint64_t offset) {
    if (h->consumer < 0) /* after a loss (losses.c), the consumer is unknown */
        return NULL;
    const struct consumer *c = &s->clients->consumers[h->consumer];
    for (int i = 0; c->alive && i < c->held_count; i++)
        if (c->held[i].partition == partition && c->held[i].offset == offset &&
            c->held[i].epoch == h->epoch && c->held[i].number == h->number)
            return c->held[i].kind == SETTLE_ACK && !c->held[i].released ? &c->held[i] : NULL;
    return NULL;
}

void kept_delivery(struct process *p, uint64_t partition, int subscription, uint64_t offset, uint64_t epoch,
                   uint32_t number) {
    if (!is_checked(p, partition))
        return;
    const struct inherited *i = &kept(p->sim)->inherited[partition];
    const struct history *h = check_history(check_log(p->sim, partition), subscription, offset);
    if (i->epoch != epoch || offset >= i->offset || process_now(p) >= i->until || !h->delivered || h->acked ||
        h->epoch >= epoch)
        return;
    bool redelivered_before = number > h->number + 1; /* an earlier leader has delivered it again */
    if (h->reported_epoch == epoch) {                 /* its lease started with the report */
        const struct held *held = still_held_by(p->sim, h, partition, offset);
        if (process_now(p) < h->reported_until && held && !held->extended &&
            held->number == h->reported_number) /* otherwise, a later delivery is on the way to it */
            sim_violation(
                p->sim, "fenced",
                "p%d: %s delivers offset %llu, which consumer %d holds since epoch %llu and has reported",
                (int)partition, p->name, (unsigned long long)offset, h->consumer,
                (unsigned long long)h->epoch);
        return;
    }
    if (h->epoch && !redelivered_before && still_held_by(p->sim, h, partition, offset))
        sim_violation(p->sim, "fenced",
                      "p%d: %s delivers offset %llu, which consumer %d holds since epoch %llu, without "
                      "waiting for its report",
                      (int)partition, p->name, (unsigned long long)offset, h->consumer,
                      (unsigned long long)h->epoch);
}

void kept_free(struct sim *s) {
    if (!s->kept)
        return;
    free(s->kept->confirmed);
    free(s->kept->inherited);
    free(s->kept);
}
