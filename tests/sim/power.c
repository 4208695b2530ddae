// SPDX-License-Identifier: Apache-2.0
/*
 * Durability written: which replicas may have lost unsynced entries, because their node lost power or their
 * disk failed, and are not repaired yet. Committed messages may be lost only while a majority of a
 * partition's replicas is in this state or replaced (check.c). The state follows from the injected faults;
 * only the end of a repair is reported by the replicas.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "clients.h"

struct power {
    bool *incomplete; /* [processes][partitions_max + 1] */
    struct replica_record *records;
    bool *lost; /* by partition: a majority lacked entries at the same time, and no epoch has begun since */
};

static bool *may_lack_entries(struct sim *s, int process, uint64_t partition) {
    return &s->power->incomplete[(size_t)process * (s->partitions_max + 1) + partition];
}

static const struct replica_record *record_of(struct process *p, uint64_t partition) {
    if (!p->up || p->kind == PROCESS_GATEWAY)
        return NULL;
    if (p->kind == PROCESS_SHARD)
        return shard_record(p, partition);
    const struct metadata_partition *m = metadata_partition(controller_metadata(p), partition);
    return m ? &m->record : NULL;
}

static const struct replica_record *newest_record(struct sim *s, uint64_t partition) {
    struct replica_record *best = &s->power->records[partition];
    for (int i = 0; i < s->processes_count; i++) {
        const struct replica_record *r = record_of(&s->processes[i], partition);
        if (r && r->version > best->version)
            *best = *r;
    }
    return best;
}

static bool majority_may_lack(struct sim *s, uint64_t partition, const struct replica_set *set) {
    uint32_t lacking = 0, replaced = set->count;
    for (int i = 0; i < s->processes_count; i++) {
        if (s->processes[i].kind != PROCESS_SHARD || !replica_set_has(set, s->processes[i].self))
            continue;
        lacking += *may_lack_entries(s, i, partition);
        replaced--;
    }
    return lacking && (lacking + replaced) * 2 > set->count;
}

static bool any_majority_may_lack(struct sim *s, uint64_t partition) {
    const struct replica_record *r = newest_record(s, partition);
    return majority_may_lack(s, partition, &r->current) || majority_may_lack(s, partition, &r->previous);
}

static void allocate(struct sim *s) {
    s->power = xcalloc(1, sizeof *s->power);
    s->power->incomplete = xcalloc((size_t)s->processes_count * (s->partitions_max + 1), sizeof(bool));
    s->power->records = xcalloc(s->partitions_max + 1, sizeof(struct replica_record));
    s->power->lost = xcalloc(s->partitions_max + 1, sizeof(bool));
}

/* Also true for a mailbox that is still being created: its durability is unknown. */
static bool written(struct sim *s, uint64_t partition) {
    const struct box *b = clients_box_of(s, partition);
    return !b || b->settings.durability == DURABILITY_WRITTEN;
}

/* Called before the processes end, because they know the newest records. */
void power_lost(struct sim *s, struct process *p) {
    p->had_lost_writes = true;
    for (uint64_t k = 1; p->kind == PROCESS_SHARD && k <= s->partitions_max; k++) {
        if (s->sites || !written(s, k))
            continue;
        if (!s->power)
            allocate(s);
        newest_record(s, k);
        *may_lack_entries(s, p->id, k) = true;
        if (!s->power->lost[k] && any_majority_may_lack(s, k))
            s->power->lost[k] = true;
    }
}

void power_repaired(struct process *p, uint64_t partition) {
    if (p->sim->power)
        *may_lack_entries(p->sim, p->id, partition) = false;
}

bool power_may_lack(struct process *p, uint64_t partition) {
    return p->sim->power && *may_lack_entries(p->sim, p->id, partition);
}

bool power_may_lose(struct sim *s, uint64_t partition) {
    return s->power && written(s, partition) &&
           (s->power->lost[partition] || any_majority_may_lack(s, partition));
}

/* An epoch has begun: earlier power failures do not affect its entries. Its record is stored here, because
 * after the next power failure no live process may know it. */
void power_new_epoch(struct sim *s, uint64_t partition) {
    if (!partition || s->sites)
        return;
    if (!s->power)
        allocate(s);
    newest_record(s, partition);
    s->power->lost[partition] = any_majority_may_lack(s, partition);
}

void power_free(struct sim *s) {
    if (!s->power)
        return;
    free(s->power->incomplete);
    free(s->power->records);
    free(s->power->lost);
    free(s->power);
}
