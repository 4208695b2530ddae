// SPDX-License-Identifier: Apache-2.0
/*
 * A start reads and applies the entries after each log's checkpoint. This file bounds that work for all logs
 * of a journal together, and knows whether a log is still at it.
 *
 * The work is measured as a weight in bytes. Each time the logs have applied rlogs.review_weight, those with
 * at least an equal share of it write a checkpoint. So a start has about twice that weight to read. A log
 * with a large state waits longer, so that its checkpoints stay a small part of its writes.
 */
#include "base/minmax.h"
#include "base/shared.h"
#include "journal/worth.h"
#include "rlog/rlog.h"

enum {
    ENTRY_WEIGHT = 512, /* beside the body: a read and the applying */
    SHARED_PART = 4,    /* of a shared body, which many logs find in the cache */
    LEAST_PART = 1024,  /* of review_weight: less is not worth a checkpoint */
    LONG_PART = 64,     /* of review_weight: see rlog_reads_long */
    ROUND_GAIN_PART = 8
};

static uint64_t review_weight(const struct rlogs *s) {
    return s->review_weight ? s->review_weight : RLOG_REVIEW_WEIGHT;
}

/* ---- before a start ---- */

static void review_log(struct rlog *l, uint64_t share) {
    uint64_t least = review_weight(l->logs) / LEAST_PART + WORTH_CHECKPOINTS * (uint64_t)l->checkpoint_bytes;
    if (l->restart.is_heavy || l->restart.weight < MAX(share, least))
        return;
    l->restart.is_heavy = true;
    rlog_working_on(l->logs, l->owner); /* the owner then calls rlog_pump */
}

void restart_review(struct rlogs *s) {
    if (s->unreviewed_weight < review_weight(s))
        return;
    s->unreviewed_weight = 0;
    for (struct rlog *l = s->open; l; l = l->hh.next)
        review_log(l, review_weight(s) / HASH_COUNT(s->open));
}

void restart_checkpointed(struct rlog *l) {
    l->restart.weight = 0;
    l->restart.is_heavy = false;
}

/* ---- after a start ---- */

void restart_found(struct rlog *l, const struct journal_location *entry) {
    l->restart.found_weight += ENTRY_WEIGHT + (uint64_t)entry->bytes;
    l->restart.read_to = entry->index;
    l->restart.round_entries++;
}

/* New entries arrive while the old ones are read, so the reading goes in rounds. It ends with the first round
 * that is not clearly shorter than the one before. */
static void end_round(struct rlog *l) {
    struct log_restart *r = &l->restart;
    uint64_t commit = replica_commit(l->replica);
    uint64_t left = commit > l->applied ? commit - l->applied : 0;
    bool gains = left && left < r->round_entries - r->round_entries / ROUND_GAIN_PART;
    r->read_to = gains ? commit : 0;
    r->round_entries = left;
}

void restart_applied(struct rlog *l, const struct body *body) {
    uint64_t bytes = body ? body->size : 0;
    uint64_t weight = ENTRY_WEIGHT + (body_tail(body) ? bytes / SHARED_PART : bytes);
    l->restart.weight += weight;
    l->logs->unreviewed_weight += weight;
    if (l->restart.read_to && l->applied >= l->restart.read_to)
        end_round(l);
}

bool rlog_reads(const struct rlog *l) {
    const struct replica *r = l->replica;
    if (!l->restart.read_to || !replica_counts(r) || rlog_holes_last(l))
        return false;
    uint64_t end = replica_current(r) ? replica_commit(r) : replica_last_index(r);
    return l->applied < MIN(l->restart.read_to, end);
}

bool rlog_reads_long(const struct rlog *l) {
    return l->restart.found_weight >= review_weight(l->logs) / LONG_PART && rlog_reads(l);
}
