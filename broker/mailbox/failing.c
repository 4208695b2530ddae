// SPDX-License-Identifier: Apache-2.0
/*
 * Messages that fail again and again, and setting one aside. That makes it a dead letter with a reason of its
 * own, whose target follows from the mailbox's name (route_aside) and not from a setting. So no change of the
 * settings can drop the message, and no retry queue brings it back.
 */
#include "mailbox/dispatcher.h"

enum {
    FAILED_ATTEMPTS_MIN = 10,
    RETURNS_MIN = 50,        /* of any kind: a worker may close its channel after each exception */
    DELIVERY_LIMIT_MAX = 100 /* a limit up to this ends the failures soon enough */
};

void failing_note(struct queue *q, const struct range *r, enum return_kind kind,
                  const struct returned *history) {
    uint32_t limit = q->dispatcher->ledger->settings.max_deliveries;
    bool ends_soon = limit && limit <= DELIVERY_LIMIT_MAX;
    bool fails = kind == RETURN_FAILED && !ends_soon && history->attempts + 1 >= FAILED_ATTEMPTS_MIN;
    bool circles =
        kind == RETURN_RELEASED && state_of(r) == MESSAGE_DELIVERED && history->number + 1 >= RETURNS_MIN;
    if (fails || circles)
        ranges_add(&q->failing, r->first, r->end);
}

bool is_set_aside(const struct subscription *s, uint64_t offset) {
    struct returned history;
    returned_run(s, offset, offset + 1, &history);
    return history.reason == DEAD_LETTER_SET_ASIDE;
}

enum err mailbox_set_aside(struct mailbox *m, const char *subscription, uint64_t offset, bool only_checks,
                           usec_t now, struct mailbox_effects *fx) {
    struct dispatcher *d = dispatcher_at(m, now, fx);
    struct queue *q = d ? queue_find(d, subscription) : NULL;
    struct range r;
    if (!q)
        return d ? ERR_NOT_FOUND : ERR_NOT_LEADER;
    if (d->filling || !has_level(d, LEVEL_TENANTS))
        return ERR_BUSY;
    turn_propose(d, &d->returns, ENTRY_RETURN); /* a return of this message must come first in the log */
    if (!messages_next(q, &(uint64_t){offset}, offset + 1, &r))
        return ERR_NOT_FOUND;
    enum message_state state = state_of(&r);
    if (state == MESSAGE_DYING || state == MESSAGE_ROUTED)
        return is_set_aside(q->subscription, offset) ? ERR_OK : ERR_NOT_FOUND;
    if (only_checks)
        return ERR_OK;
    if (state == MESSAGE_ACKING || state == MESSAGE_DROPPING || state == MESSAGE_MAYBE_DELIVERED)
        return ERR_BUSY;
    messages_move(q, &r, state == MESSAGE_DELIVERED ? MESSAGE_ACKING : MESSAGE_DROPPING, NULL);
    turn_add(&d->dying, q, &r, DEAD_LETTER_SET_ASIDE, 0);
    turn_propose(d, &d->dying, ENTRY_DYING);
    d->work = true;
    return ERR_OK;
}
