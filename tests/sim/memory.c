// SPDX-License-Identifier: Apache-2.0
/*
 * Durability none: the leader applies messages at once, without log entries, and no other replica has them.
 * The checker treats them as committed until a newer epoch begins. Unless they were saved in the log, they are
 * lost then, like all messages that an older leader still accepts, and are no longer checked.
 */
#include "base/body.h"
#include "check.h"

void memory_saves(struct sim *s, struct log *l, const struct entry *e) {
    uint8_t flags = e->body->data[0];
    if (flags & SAVED_OVER && l->memory_saved && e->epoch > l->memory_epoch) {
        sim_count(s, RARE_saved_and_loaded);
        l->memory_epoch = e->epoch;
    }
    l->memory_saved = flags & SAVED_LAST && e->epoch >= l->memory_epoch;
    if (l->memory_saved && e->epoch > l->memory_epoch) { /* it has started empty, and stayed so */
        losses_all(s, l, e->epoch);
        l->memory_epoch = e->epoch;
    }
}

void memory_applies(struct process *p, uint64_t partition, const struct entry *entry) {
    struct log *l = check_log(p->sim, partition);
    struct entry e = *entry;
    e.index = UINT64_MAX; /* it has no log index */
    if (e.epoch > l->memory_epoch) {
        if (l->memory_saved)
            sim_violation(p->sim, "durable", "p%d: %s leads without the saved messages", (int)partition, p->name);
        losses_all(p->sim, l, e.epoch);
        l->memory_epoch = e.epoch;
    }
    if (e.epoch == l->memory_epoch)
        check_commit(p->sim, partition, &e);
    else if (e.type == ENTRY_BATCH)
        check_lost(l, &e);
}
