// SPDX-License-Identifier: Apache-2.0
/*
 * The check `order` for ordered keys: a message leaves its leader only when all earlier ones of its key have
 * ended for good. It may leave again, but never after a later one.
 *
 * The leader's ledger tells what has ended. It has only committed entries, and `agreement` compares it with
 * the other replicas. The keys come from the checker's own record, and the dispatcher is not asked.
 */
#include "check.h"
#include "mailbox/ledger.h"

static bool is_dead_letter(const struct subscription *s, uint64_t offset) {
    struct returned history;
    returned_run(s, offset, offset + 1, &history);
    return history.dead_letter != 0;
}

/* The first message of the same key that has not ended; `offset` itself if none comes before it. */
static uint64_t first_open_of_key(const struct log *l, const struct subscription *s, uint64_t offset) {
    for (uint64_t at = s->start, stop; ranges_gap(&s->settled, &at, offset, &stop);)
        for (; at < stop; at++)
            if (l->offsets[at].key == l->offsets[offset].key && !is_dead_letter(s, at))
                return at;
    return offset;
}

void check_key_order(struct process *p, uint64_t partition, int subscription, uint64_t offset) {
    const struct partition *at = shard_partition(p, partition);
    struct log *l = check_log_at(p, partition);
    if (!at || offset >= l->next_offset || losses_offset(l, offset, replica_epoch(at->replica)))
        return;
    const char *name = clients_box_of(p->sim, partition)->subscriptions[subscription];
    const struct subscription *s = ledger_subscription(ledger_of(at), name);
    uint64_t open = s ? first_open_of_key(l, s, offset) : offset;
    if (open < offset)
        sim_violation(p->sim, "order", "p%d %s: %s sends offset %llu before %llu of the same key has ended",
                      (int)partition, name, p->name, (unsigned long long)offset, (unsigned long long)open);
    uint64_t *latest = &l->latest_left[subscription][l->offsets[offset].key];
    if (offset < *latest)
        sim_violation(p->sim, "order", "p%d %s: %s sends offset %llu after %llu of the same key",
                      (int)partition, name, p->name, (unsigned long long)offset, (unsigned long long)*latest);
    *latest = offset;
}
