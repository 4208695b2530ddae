// SPDX-License-Identifier: Apache-2.0
/*
 * The path of an entry:
 *
 *   1. The owner proposes it (replica_propose), or a leader sent it (replica_on_append). The replica
 *      emits WRITE, and rlog_run() adds the entry to the journal's turn.
 *   2. rlog_pump() lets the leader send it to the followers, while the sync is still running.
 *   3. rlogs_flush() passes the turn to the journal's thread, which writes and syncs it.
 *   4. rlogs_synced() reports to the replica how much is stored. A follower now replies; the leader counts
 *      itself, and commits the entry when a majority has stored it.
 *   5. The replica emits APPLY, and the state machine applies the entry.
 *
 * From time to time, a checkpoint of the state machine replaces the entries before it.
 */
#include "rlog/rlog.h"

#include <assert.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "journal/format.h"
#include "journal/holes.h"

static_assert(REPLICA_STATE_BYTES_MAX + (16 << 20) <= RECORD_BODY_BYTES_MAX,
              "a checkpoint fits into a record");

enum { DEAD_BATCH_WORTH_BYTES = 32 }; /* of a checkpoint that frees the batch */
enum { DEAD_SHARED_BYTES_MIN = 256 << 10, DEAD_SHARED_CHECKPOINTS = 64 };

/* The writes of all logs in one turn, with the mark of each replica. */
struct rlog_flush {
    uint64_t ticket;
    struct rlog_flush *next;
    size_t count;
    size_t written, synced; /* items that were reported as such */
    struct {
        struct rlog *log;
        uint64_t mark;
        uint64_t checkpoint; /* its base; 0: none */
    } items[];
};

void rlog_working_on(struct rlogs *s, void *owner) {
    if (s->working_on)
        s->working_on(s->host, owner);
}

void rlog_announce(struct rlog *l, size_t bytes) {
    struct rlogs *s = l->logs;
    if (s->long_step && bytes + journal_memory(s->journal, l->id) >= RLOG_LONG_STEP_BYTES)
        s->long_step(s->host);
}

void rlogs_set_step(struct rlogs *s, size_t batches) {
    s->step = batches;
    journal_set_step(s->journal, batches);
}

void rlog_mark_unflushed(struct rlog *l) {
    struct rlogs *s = l->logs;
    if (l->unflushed)
        return;
    l->unflushed = true;
    l->references++;
    xgrow(&s->unflushed, &s->unflushed_capacity, s->unflushed_count + 1, sizeof(struct rlog *));
    s->unflushed[s->unflushed_count++] = l;
}

/* ---- the replica's effects ---- */

/* Under this boot of the machine, the log is complete: see replica_suspect_tail. */
static void write_whole(struct rlog *l) {
    struct rlogs *s = l->logs;
    struct journal_partition jp = {0};
    journal_get(s->journal, l->id, &jp);
    if (history_boot(s, l->check_boot))
        journal_write_boot(s->journal, l->id, history_boot(s, l->check_boot));
    if (jp.damaged)
        journal_write_mended(s->journal, l->id);
}

/* The journal of a damaged replica may have the last good copy of a later entry, in its log or staged. */
static void write_entry(struct rlog *l, const struct entry *e) {
    struct journal *j = l->logs->journal;
    keep_count(l, e);
    if (replica_damaged(l->replica)) {
        struct journal_location at = {.partition = l->id, .index = e->index, .epoch = e->epoch, .type = e->type};
        if (journal_write_again(j, &at, e->body)) {
            journal_write_promise(j, l->id, e->epoch, 0); /* a copy implies none */
            return;
        }
        journal_write_truncate(j, l->id, e->index - 1);
    } else {
        rlog_forget_staged(l); /* the log goes on without a snapshot */
    }
    (replica_needs_sync(l->replica, e->type) ? journal_write_entry : journal_write_entry_late)(
        j, l->id, e->epoch, e->index, e->type, e->body);
}

static void carry_out(struct rlog *l, const struct replica_effect *e, usec_t now) {
    struct journal *j = l->logs->journal;
    l->machine->effect(l->owner, e, now);
    switch (e->type) {
    case REPLICA_WRITE:
        write_entry(l, &e->entry);
        break;
    case REPLICA_TRUNCATE:
        if (replica_damaged(l->replica))
            install_keep_batches(l, e->index + 1);
        journal_write_truncate(j, l->id, e->index);
        break;
    case REPLICA_PROMISE:
        journal_write_promise(j, l->id, e->promise.epoch, e->promise.candidate);
        break;
    case REPLICA_MARK_DAMAGED:
        draft_cancel(l);
        journal_write_damage(j, l->id, e->damage.everything ? 1 : e->damage.from);
        break;
    case REPLICA_MARK_WHOLE:
        write_whole(l);
        break;
    case REPLICA_RESENT:
        holes_fill(l, &e->entry);
        return;
    case REPLICA_LIST:
        gaps_list(l, e);
        return;
    case REPLICA_PIECE:
        gaps_fill(l, e->piece.bytes);
        break;
    case REPLICA_UNSTAGE:
        install_pause(l);
        return;
    case REPLICA_EMPTY:
    case REPLICA_INSTALL:
        (e->install.base_index ? install_write : install_empty)(l, e);
        break;
    case REPLICA_INSTALLED:
        install_restore(l, e);
        return;
    case REPLICA_APPLY:
        l->machine->apply(l->owner, &e->entry, now);
        l->applied = e->entry.index;
        restart_applied(l, e->entry.body);
        return;
    case REPLICA_FETCH:
        rlog_fetch(l, e->fetch.from, e->fetch.to, e->fetch.reader, now);
        return;
    case REPLICA_SNAPSHOT:
        draft_snapshot(l, e->peer, now);
        return;
    default:
        return; /* messages, reports and leadership: for the owner */
    }
    rlog_mark_unflushed(l);
}

/* Executing an effect may add new ones, so start a new list first. */
bool rlog_run(struct rlog *l, usec_t now) {
    struct replica_effects fx = *l->effects;
    bool any = fx.count > 0;
    *l->effects = (struct replica_effects){0};
    for (size_t i = 0; i < fx.count; i++)
        carry_out(l, &fx.items[i], now);
    replica_effects_clear(&fx);
    if (l->effects->items)
        replica_effects_free(&fx);
    else
        *l->effects = fx; /* use the memory again */
    return any;
}

/* Shared batches hardly fill segments, so reclaiming asks late for their checkpoint. But a restart, and a follower
 * that returns, would handle every dead copy. So all logs together keep about one segment of such copies. */
static bool has_many_dead_copies(const struct rlog *l) {
    if (l->dead_shared_bytes < DEAD_SHARED_BYTES_MIN + DEAD_SHARED_CHECKPOINTS * (uint64_t)l->checkpoint_bytes)
        return false;
    return l->dead_shared_bytes * HASH_COUNT(l->logs->open) > JOURNAL_SEGMENT_BYTES_DEFAULT;
}

void rlog_pump(struct rlog *l, usec_t now) {
    survey_pump(l, now);
    if (l->holes) {
        holes_pump(l, now);
        l->machine->run(l->owner, now);
    }
    if (replica_dirty(l->replica))
        replica_pump(l->replica, now, l->effects);
    l->machine->run(l->owner, now);
    if (l->gaps) {
        gaps_pump(l, now);
        l->machine->run(l->owner, now);
    }
    if (replica_current(l->replica) && replica_counts(l->replica))
        rlog_forget_staged(l);
    if (rlog_busy(l)) {
        draft_pump(l, now);
        l->machine->run(l->owner, now);
    }
    uint64_t entries = l->checkpoint_entries + l->checkpoint_bytes / RLOG_CHECKPOINT_BYTES_PER_ENTRY;
    /* A purge needs few entries, and dead batches take memory until the next checkpoint. */
    bool many_died = l->dead > entries && l->dead * DEAD_BATCH_WORTH_BYTES > l->checkpoint_bytes;
    many_died |= has_many_dead_copies(l);
    bool due = l->kept.prev || many_died || l->restart.is_heavy ||
               l->applied >= l->checkpoint_base + entries ||
               (l->checkpoint_due && l->applied >= l->checkpoint_due);
    if (due && !rlog_busy(l) && !keep_log(l)) {
        if (l->applied >= l->checkpoint_due)
            l->checkpoint_due = 0;
        rlog_checkpoint(l);
    }
}

/* ---- the journal's turns ---- */

void rlogs_flush(struct rlogs *s) {
    s->flushed = journal_flush(s->journal);
    if (s->history.unflushed)
        s->history.ticket = s->flushed;
    s->history.unflushed = false;
    if (!s->unflushed_count)
        return;
    s->history.worked = true;
    struct rlog_flush *f = xcalloc(1, sizeof *f + s->unflushed_count * sizeof f->items[0]);
    f->ticket = s->flushed;
    for (size_t i = 0; i < s->unflushed_count; i++) {
        struct rlog *l = s->unflushed[i];
        l->unflushed = false;
        f->items[f->count].log = l; /* with its reference */
        f->items[f->count].mark = l->replica ? replica_mark(l->replica) : 0;
        f->items[f->count++].checkpoint = l->checkpoint_unflushed;
        l->checkpoint_unflushed = 0;
    }
    s->unflushed_count = 0;
    if (s->flushes_last)
        s->flushes_last->next = f;
    else
        s->flushes = f;
    s->flushes_last = f;
    if (!s->written_next)
        s->written_next = f;
}

bool rlogs_unreported(const struct rlogs *s) {
    return s->flushes && s->flushes->ticket <= s->synced;
}

static usec_t spent(const struct rlogs *s) {
    return s->spent ? s->spent(s->host) : 0;
}

/* False: the slice has ended first. */
static bool report_stored(struct rlogs *s, struct rlog_flush *f, bool synced, usec_t until, usec_t now) {
    for (size_t *done = synced ? &f->synced : &f->written; *done < f->count;) {
        if (spent(s) >= until)
            return false;
        size_t i = (*done)++;
        struct rlog *l = f->items[i].log;
        if (!l->replica)
            continue; /* closed meanwhile */
        rlog_working_on(s, l->owner);
        replica_stored(l->replica, f->items[i].mark, synced, now, l->effects);
        if (synced && f->items[i].checkpoint)
            replica_checkpointed(l->replica, f->items[i].checkpoint);
        l->machine->run(l->owner, now);
        rlog_working_on(s, NULL);
    }
    return true;
}

static void free_first(struct rlogs *s) {
    struct rlog_flush *f = s->flushes;
    s->flushes = f->next;
    if (!s->flushes)
        s->flushes_last = NULL;
    if (s->written_next == f)
        s->written_next = f->next;
    for (size_t i = 0; i < f->count; i++)
        rlog_drop(f->items[i].log);
    free(f);
}

/* False: some logs are left for the next turn. */
static bool report_completed(struct rlogs *s, usec_t now) {
    usec_t until = spent(s) + RLOG_SLICE_US;
    for (; s->flushes && s->flushes->ticket <= s->synced; free_first(s))
        if (!report_stored(s, s->flushes, true, until, now))
            return false;
    for (; s->written_next && s->written_next->ticket <= s->written; s->written_next = s->written_next->next)
        if (!report_stored(s, s->written_next, false, until, now))
            return false;
    return true;
}

void rlogs_written(struct rlogs *s, uint64_t ticket, usec_t now) {
    s->written = ticket;
    report_completed(s, now);
}

void rlogs_synced(struct rlogs *s, uint64_t ticket, usec_t now) {
    journal_completed(s->journal, ticket);
    s->synced = ticket;
    report_completed(s, now);
}

void rlogs_free(struct rlogs *s) {
    while (s->flushes)
        free_first(s);
    for (size_t i = 0; i < s->unflushed_count; i++)
        rlog_drop(s->unflushed[i]);
    free(s->unflushed);
    history_free(&s->history);
}

/* ---- space ---- */

void rlog_batch_dead(struct rlog *l, uint64_t index) {
    l->dead_shared_bytes += journal_mark_dead(l->logs->journal, l->id, index);
    l->dead++;
}

static bool may_reclaim(struct rlogs *s) {
    s->reclaim_unfinished = spent(s) >= s->reclaim_until;
    return !s->reclaim_unfinished;
}

/* A kept log must give way to a filling disk even if it has no event. */
static void review_kept(struct rlogs *s) {
    for (struct rlog *l = s->keeping, *next; l; l = next) {
        next = l->kept.next;
        if (rlog_busy(l) || keep_log(l) || !may_reclaim(s))
            continue;
        rlog_working_on(s, l->owner);
        rlog_checkpoint(l);
    }
}

static bool replace_unreadable_checkpoint(struct rlog *l) {
    return l && journal_checkpoint_unreadable(l->logs->journal, l->id) && rlog_checkpoint_again(l);
}

static void needs_checkpoint(void *ctx, uint64_t id) {
    struct rlogs *s = ctx;
    struct rlog *l;
    if (!may_reclaim(s))
        return;
    HASH_FIND(hh, s->open, &id, sizeof id, l);
    if (l && rlog_busy(l))
        return;
    rlog_working_on(s, l ? l->owner : NULL); /* this encodes its whole state */
    if (replace_unreadable_checkpoint(l))
        return;
    if (l && !l->kept.prev && keep_log(l))
        return; /* most peers lag only for a moment, and then rlog_pump writes the checkpoint */
    if (l && draft_awaits_standby(l) && keep_log(l) && l->kept.asked++ < RLOG_STANDBY_PATIENCE)
        return;
    if (l && !keep_log(l) && rlog_checkpoint(l))
        return;
    journal_carry(s->journal, id);
    replace_unreadable_checkpoint(l);
}

bool rlogs_reclaim(struct rlogs *s) {
    enum journal_progress progress = JOURNAL_WORKED;
    usec_t began = spent(s);
    s->reclaim_until = began + RLOG_SLICE_US;
    journal_set_compacting(s->journal, s->waiting_count > 0);
    review_kept(s);
    restart_review(s);
    rlog_working_on(s, NULL);
    for (int i = 0; i < RLOG_RECLAIM_STEPS && progress == JOURNAL_WORKED && may_reclaim(s); i++) {
        progress = journal_reclaim(s->journal);
        if (progress == JOURNAL_WAITS)
            journal_needs_checkpoint(s->journal, needs_checkpoint, s);
        rlog_working_on(s, NULL);
        if (progress == JOURNAL_WORKED) /* copying is in no hurry */
            s->reclaim_until = began + RLOG_RECLAIM_SLICE_US;
    }
    bool quiet = s->flushed == s->flushed_before; /* otherwise, the next flush proves the last one for free */
    s->flushed_before = s->flushed;
    if (quiet && journal_in_flight(s->journal) == 0)
        journal_prove(s->journal);
    return progress != JOURNAL_IDLE || !quiet;
}

bool rlogs_continue(struct rlogs *s, usec_t now) {
    journal_continue(s->journal);
    rlogs_find_holes(s);
    if (!report_completed(s, now))
        return true;
    if (s->reclaim_unfinished)
        rlogs_reclaim(s);
    return s->reclaim_unfinished;
}
