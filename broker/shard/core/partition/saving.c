// SPDX-License-Identifier: Apache-2.0
#include "shard/core/partition/saving.h"

#include "base/body.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "shard/core/partition/partition.h"
#include "testing/mutation.h"

enum {
    ENTRY_BYTES = 256 << 10, /* a larger batch has an entry of its own */
    UNCOMMITTED_BYTES_MAX = 4 << 20,
    ENTRIES_MAX = 1 << 24
};

bool saving_done(const struct partition *p) {
    const struct saving *s = &p->saving;
    return s->complete && s->stage != SAVING_TAKES && replica_last_index(p->replica) <= p->log->applied;
}

bool saving_loads(const struct partition *p) {
    return p->saving.stage == SAVING_READS || p->saving.stage == SAVING_TAKES;
}

bool saving_needs_epoch(const struct partition *p) {
    const struct saving *s = &p->saving;
    return s->for_peer && !s->lacks_majority && s->stage == SAVING_FINISHED && saving_done(p);
}

/* Returns the index; 0: the replica no longer leads, and saving_stop follows. */
static uint64_t propose(struct partition *p, struct encoder *e, usec_t now) {
    struct body *body = encoder_body(e);
    uint64_t index = 0;
    enum err err = replica_propose(p->replica, ENTRY_SAVED, body, now, &index, &p->replica_effects);
    CHECK(err == ERR_OK || err == ERR_NOT_LEADER);
    body_drop(body);
    return index;
}

static uint64_t propose_over(struct partition *p, usec_t now) {
    struct encoder e = {0};
    encode_u8(&e, SAVED_OVER);
    return propose(p, &e, now);
}

/* ---- saving ---- */

static void finish(struct partition *p, usec_t now) {
    rlog_announce(p->log, mailbox_memory(p->mailbox));
    struct body *ledger = mailbox_save_ledger(p->mailbox, now, &p->mailbox_effects);
    for (size_t at = 0, size; at < ledger->size; at += size) {
        struct encoder e = {0};
        size = MIN(ledger->size - at, ENTRY_BYTES);
        encode_u8(&e, at + size == ledger->size ? SAVED_LAST : 0);
        mailbox_save_part(ledger->data + at, size, &e);
        propose(p, &e, now);
    }
    body_drop(ledger);
    p->saving.stage = SAVING_FINISHED;
    p->host->not_leading(p->host_context, p);
}

static void copy(struct partition *p, usec_t now) {
    struct saving *s = &p->saving;
    while (s->stage != SAVING_FINISHED && replica_uncommitted_bytes(p->replica) < UNCOMMITTED_BYTES_MAX) {
        struct encoder e = {0};
        encode_u8(&e, s->stage == SAVING_IDLE ? SAVED_FIRST : 0);
        if (s->stage == SAVING_IDLE)
            s->position = 0;
        s->stage = SAVING_COPIES;
        s->progress_at = now;
        bool all = mailbox_save_batches(p->mailbox, &s->position, ENTRY_BYTES, &e);
        propose(p, &e, now);
        if (all)
            finish(p, now);
    }
}

/* ---- loading ---- */

static void take(struct partition *p, usec_t now) {
    p->saving.stage = SAVING_TAKES;
    p->saving.position = propose_over(p, now);
}

static void on_read(struct rlog_read *job, usec_t now) {
    struct partition *p = job->log->owner;
    struct saving *s = &p->saving;
    enum err err = rlog_read_error(job);
    if (rlog_await_repair(job))
        return;
    s->reading = false;
    for (size_t i = 0; s->stage == SAVING_READS && i < job->count && err == ERR_OK; i++) {
        if (job->from + i != s->position || s->position == s->end || job->errs[i] != ERR_OK)
            break;
        struct decoder d = decoder_of(job->bodies[i]->data, job->bodies[i]->size);
        decode_u8(&d);
        err = saved_mailbox_add(&s->loaded, &d) ? ERR_OK : ERR_INVALID;
        s->position += err == ERR_OK;
        s->progress_at = now;
    }
    bool failed = s->stage == SAVING_READS && err != ERR_OK && err != ERR_STALE && job->from <= s->position;
    if (failed && (err == ERR_INVALID || replica_accepts_loss(p->replica, s->position))) {
        saved_mailbox_free(&s->loaded);
        take(p, now);
    } else if (failed && err == ERR_NOT_FOUND) {
        replica_unreadable(p->replica, s->position, now, &p->replica_effects);
    }
    partition_run(p, now);
    if (s->stage == SAVING_READS)
        saving_pump(p, now);
    partition_run(p, now);
}

static void serve_loaded(struct partition *p, uint64_t index, usec_t now) {
    rlog_announce(p->log, p->saving.loaded.ledger.size);
    if (!mailbox_load(p->mailbox, &p->saving.loaded))
        p->host->problem(p->host_context, p, RLOG_LOST, index);
    saving_stop(&p->saving);
    partition_serve(p, now);
}

void saving_lead(struct partition *p, usec_t now) {
    struct saving *s = &p->saving;
    if (!s->complete || MUTATED(saved_not_loaded)) {
        partition_serve(p, now);
        return;
    }
    s->stage = SAVING_READS;
    s->position = s->first;
}

void saving_stop(struct saving *s) {
    saved_mailbox_free(&s->loaded);
    s->stage = SAVING_IDLE;
}

/* ---- turns ---- */

void saving_pump(struct partition *p, usec_t now) {
    struct saving *s = &p->saving;
    bool wanted = now < s->wanted_until;
    if (!replica_leading(p->replica))
        return;
    if (s->stage == SAVING_READS && s->position == s->end && !wanted && !s->lacks_majority) {
        take(p, now);
    } else if (s->stage == SAVING_READS && s->position < s->end && !s->reading) {
        s->reading = true;
        rlog_read(p->log, s->position, s->end - 1, 0, on_read, now);
    } else if (s->stage == SAVING_COPIES && (!wanted || p->pressure.disk_full)) {
        s->stage = SAVING_IDLE;
        propose_over(p, now);
    } else if (wanted && mailbox_leading(p->mailbox) && !p->pressure.disk_full && !s->crowded) {
        copy(p, now);
    }
}

usec_t saving_deadline(const struct partition *p) {
    const struct saving *s = &p->saving;
    bool would_take = s->stage == SAVING_READS && s->position == s->end && !s->lacks_majority;
    bool waits = s->stage == SAVING_COPIES || would_take || saving_needs_epoch(p);
    return waits ? s->wanted_until : USEC_NEVER;
}

/* ---- every replica ---- */

static void forget(struct partition *p) {
    struct saving *s = &p->saving;
    for (uint64_t index = s->first; index < s->end; index++)
        rlog_batch_dead(p->log, index);
    s->first = s->end = 0;
    s->complete = false;
}

void saving_apply(struct partition *p, const struct entry *e, usec_t now) {
    struct saving *s = &p->saving;
    if (e->type != ENTRY_SAVED) {
        if (s->end && (e->type == ENTRY_LOST || !s->complete))
            forget(p);
        return;
    }
    uint8_t flags = e->body->size ? e->body->data[0] : 0;
    if (flags & (SAVED_FIRST | SAVED_OVER))
        forget(p);
    if (flags & SAVED_FIRST)
        s->first = s->end = e->index;
    s->progress_at = now;
    if (s->end != e->index) {
        rlog_batch_dead(p->log, e->index);
    } else {
        s->end++;
        s->complete = flags & SAVED_LAST;
    }
    if (s->complete) /* so that a restarted replica knows it before it has a leader */
        p->log->checkpoint_due = e->index;
    if (s->stage == SAVING_TAKES && s->position == e->index && replica_leading(p->replica))
        serve_loaded(p, e->index, now);
}

/* Appends nothing without saved entries, as in checkpoints from before saving existed. */
uint64_t *saving_checkpoint(const struct saving *s, struct encoder *e, size_t *live_count) {
    *live_count = (size_t)(s->end - s->first);
    uint64_t *live = xmalloc((*live_count + 1) * sizeof *live);
    for (size_t i = 0; i < *live_count; i++)
        live[i] = s->first + i;
    if (s->end) {
        encode_varint(e, s->first);
        encode_varint(e, *live_count);
        encode_u8(e, s->complete);
    }
    return live;
}

bool saving_restore(struct saving *s, struct decoder *d) {
    bool any = decoder_left(d);
    uint64_t first = any ? decode_varint(d) : 0, count = any ? decode_varint(d) : 0;
    bool complete = any && decode_u8(d);
    if (d->failed || count > ENTRIES_MAX || first > UINT64_MAX - count || (any && (!first || !count)))
        return false;
    s->first = first;
    s->end = first + count;
    s->complete = complete;
    return true;
}
