// SPDX-License-Identifier: Apache-2.0
/* Decides whether a failed message is kept, and marks the message as dying or dropped. */
#include "mailbox/queue/drops.h"
#include "mailbox/queue/layer.h"
#include "testing/mutation.h"

void dead_letters_start(struct queue *q, const struct range *r, enum dead_letter_reason reason,
                        const struct reply_to *reply_to) {
    struct dispatcher *d = q->dispatcher;
    bool wanted = dead_letters_wanted(&d->latest_settings) || aside_for(d, reason) != ASIDE_NONE;
    if (wanted)
        drops_note_dying(q, r);
    else
        drops_note(q, r, reason == DEAD_LETTER_REJECTED ? DROPPED_REJECTED : DROPPED_EXHAUSTED);
    bool has_returned = state_of(r) == MESSAGE_READY || state_of(r) == MESSAGE_REQUEUEING;
    messages_move(q, r, has_returned ? MESSAGE_DROPPING : MESSAGE_ACKING, NULL);
    struct turn_list *list = wanted ? &d->dying : &d->settles;
    turn_add(list, q, r, wanted ? (uint8_t)reason : SETTLED_DROPPED, 0);
    wait_settle(d, &list->waiters, reply_to, SETTLE_DONE);
}

bool is_last_attempt(const struct queue *q, const struct returned *history) {
    uint32_t most = q->dispatcher->ledger->settings.max_deliveries;
    return most && history->attempts + 1 >= most;
}

enum aside_use aside_for(const struct dispatcher *d, enum dead_letter_reason reason) {
    bool queues_keep = d->mailbox->usable_level >= GATE_QUEUE_ASIDES && !MUTATED(queue_drops_exhausted);
    bool is_exhausted = reason == DEAD_LETTER_MAX_DELIVERIES;
    bool is_kept = aside_takes_rejected(&d->latest_settings) || (queues_keep && is_exhausted);
    if (!is_kept || unattended(reason) || MUTATED(failed_jobs_dropped))
        return ASIDE_NONE;
    return aside_use(d->mailbox->options.name, &d->latest_settings);
}
