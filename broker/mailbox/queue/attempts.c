// SPDX-License-Identifier: Apache-2.0
/* Decides what a failure costs its messages: an attempt, their life, or nothing if they are not to blame. */
#include "mailbox/queue/backoff.h"
#include "mailbox/queue/layer.h"

struct failure {
    struct queue *q;
    struct consumer *c; /* NULL: an earlier leader has delivered the messages */
    enum failure_kind kind;
    int64_t due; /* as the program has asked; 0: it has not */
    const struct reply_to *reply_to;
};

static void after_loss(const struct failure *f, struct range *r) {
    bool is_orderly = f->kind == FAILED_BY_CLOSE;
    if (isolation_lost(f->q, f->c, r, is_orderly)) {
        retries_forget(f->q, r); /* so the next consumer is likely to get the messages first, and alone */
        messages_requeue(f->q, *r, RETURN_RELEASED, f->due, f->reply_to);
        return;
    }
    int64_t due = is_orderly && !f->due ? backoff_after_close(f->q, *r) : f->due;
    messages_requeue(f->q, *r, RETURN_FAILED, due, f->reply_to);
}

/* May shorten the range. */
static void count(const struct failure *f, struct range *r) {
    struct queue *q = f->q;
    if (q->health.excused.total)
        ranges_clear(&q->health.excused, r->first, r->end);
    switch (f->kind) {
    case FAILED_BY_NACK:
        retries_note(q, r, LANE_PROMPT);
        messages_requeue(q, *r, RETURN_FAILED, f->due, f->reply_to);
        break;
    case FAILED_BY_REJECT:
        dead_letters_start(q, r, DEAD_LETTER_REJECTED, f->reply_to);
        break;
    case FAILED_BY_RELEASE: {
        int64_t due = backoff_after_refusal(q, r);
        retries_note(q, r, LANE_PROMPT);
        messages_requeue(q, *r, RETURN_RELEASED, due, f->reply_to);
        break;
    }
    case FAILED_BY_TIMEOUT:
        messages_requeue(q, *r, RETURN_FAILED, 0, f->reply_to);
        break;
    case FAILED_BY_CRASH:
    case FAILED_BY_CLOSE:
        after_loss(f, r);
        break;
    }
}

/* True: it is excused, although its consumer is not. */
static bool look_at_last_attempt(struct consumer *c, uint64_t offset) {
    const struct queue *q = c->queue;
    struct returned history;
    returned_run(q->subscription, offset, offset + 1, &history);
    bool needs_look = !ranges_has(&q->health.excused, offset) || c->health.state == IS_FAILING;
    return is_last_attempt(q, &history) && needs_look && health_nacks_last_attempt(c, history.attempts);
}

/* A program that rejects a message goes on with its prefetch. */
static bool may_be_overtaken(const struct lease *l) {
    enum dispatch mode = l->queue->dispatcher->ledger->settings.dispatch;
    return !l->marks.is_probe && (mode == DISPATCH_KEY || mode == DISPATCH_EXCLUSIVE);
}

static void reject_returned(struct queue *q, uint64_t at, uint64_t end) {
    struct dispatcher *d = q->dispatcher;
    for (struct range r; messages_next(q, &at, end, &r); d->steps++)
        if (state_of(&r) == MESSAGE_READY || state_of(&r) == MESSAGE_REQUEUEING)
            dead_letters_start(q, &r, DEAD_LETTER_REJECTED, NULL);
}

void attempts_confirm_rejects(const struct lease *acked) {
    const struct consumer *c = acked->consumer;
    struct queue *q = c->queue;
    struct dispatcher *d = q->dispatcher;
    const struct ranges *excused = &q->health.excused;
    if (!c->health.row.holds_rejects || acked->marks.is_probe)
        return;
    turn_propose(d, &d->returns, ENTRY_RETURN); /* their returns must come first in the log */
    for (const struct range *r = ranges_from(excused, 0); r; r = ranges_from(excused, r->end))
        if (r->value.a == c->seat.number && r->value.b)
            reject_returned(q, r->first, r->end);
    turn_propose(d, &d->dying, ENTRY_DYING);
    turn_propose(d, &d->settles, ENTRY_SETTLE);
}

void attempts_fail(struct queue *q, struct range r, enum failure_kind kind, int64_t due,
                   const struct reply_to *reply_to) {
    const struct lease *l = state_of(&r) == MESSAGE_DELIVERED ? lease_of(&r) : NULL;
    const struct failure f = {q, l ? l->consumer : NULL, kind, due, reply_to};
    bool is_by_program = kind == FAILED_BY_NACK || kind == FAILED_BY_REJECT || kind == FAILED_BY_RELEASE;
    bool is_spared = f.c && kind == FAILED_BY_NACK && look_at_last_attempt(f.c, r.first);
    for (uint64_t end = r.end; r.first < end; r.first = r.end) {
        r.end = end;
        if (l && (is_spared || health_excuses(l, &r))) {
            health_note_excused(f.c, &r, kind == FAILED_BY_REJECT && may_be_overtaken(l));
            messages_requeue(q, r, RETURN_RELEASED, due, reply_to);
        } else {
            count(&f, &r);
        }
        if (f.c && is_by_program)
            health_failed(f.c, r.end - r.first);
    }
}
