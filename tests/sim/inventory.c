// SPDX-License-Identifier: Apache-2.0
/*
 * A node never deletes the last good copy of a committed entry (last copy). The journal says where an entry
 * is, and the disk says whether a fault has touched those bytes. Whatever leaves a journal between two looks
 * must still be preserved by another one.
 */
#include <stdlib.h>

#include "base/xalloc.h"
#include "check.h"
#include "damage.h"
#include "journal/format.h"
#include "journal/store.h"
#include "sites.h"

enum { REPORT_US = 1000000 }; /* until the cluster must know of a hole that a replica has noticed */

static bool has_inventory(const struct process *p) {
    return p->kind == PROCESS_SHARD && p->sim->branches;
}

struct log_inventory *inventory_of(struct process *p, uint64_t partition) {
    if (!p->inventories)
        p->inventories = xcalloc(p->sim->partitions_max + 1, sizeof *p->inventories);
    return &p->inventories[partition <= p->sim->partitions_max ? partition : 0]; /* that one stays empty */
}

void inventory_forget(struct process *p) {
    for (uint64_t id = 1; p->inventories && id <= p->sim->partitions_max; id++)
        free(p->inventories[id].entries);
    free(p->inventories);
    p->inventories = NULL;
}

/* ---- the bytes of an entry ---- */

struct extent {
    size_t from, to;
};

static struct extent own_bytes(const struct journal_location *at) {
    size_t body = at->tail_offset ? JOINED_BYTES : at->bytes;
    return (struct extent){at->offset, at->offset + RECORD_HEADER_BYTES + body};
}

static struct extent shared_bytes(const struct journal_location *at) {
    if (!at->tail_offset)
        return own_bytes(at);
    size_t body = at->bytes - (JOINED_BYTES - JOINED_HEAD_AT);
    return (struct extent){at->tail_offset, at->tail_offset + RECORD_HEADER_BYTES + body};
}

static bool overlaps(const struct spot *spot, struct extent e) {
    return spot->from < e.to && e.from < spot->to;
}

bool inventory_touches(const struct spot *spot, const struct journal_location *at) {
    return spot->segment == at->segment &&
           (overlaps(spot, own_bytes(at)) || overlaps(spot, shared_bytes(at)));
}

bool inventory_is_good(const struct process *p, const struct journal_location *at) {
    static char file[64];
    static uint32_t named; /* formatting each name would take most of the time */
    if (!at->segment || !p->damaged_at)
        return at->segment;
    if (at->type == ENTRY_BATCH && at->bytes == JOINED_BYTES) /* recovery has found its shared body damaged */
        return false;
    if (named != at->segment)
        store_name(named = at->segment, file);
    struct extent own = own_bytes(at), shared = shared_bytes(at);
    if (at->tail_offset && !mem_disk_is_sound(p->disk, file, shared.from, shared.to))
        return false;
    return mem_disk_is_sound(p->disk, file, own.from, own.to);
}

static const struct stored_entry *entry_in(const struct log_inventory *v, uint64_t index) {
    return index && index <= v->last && v->entries[index].at.index ? &v->entries[index] : NULL;
}

static bool preserves(const struct log_inventory *v, uint64_t index, uint64_t epoch) {
    const struct stored_entry *e = entry_in(v, index);
    if (!e)
        return index <= v->base;
    return e->good && (!epoch || e->at.epoch == epoch);
}

const struct stored_entry *inventory_entry(struct process *p, uint64_t partition, uint64_t index) {
    return entry_in(inventory_of(p, partition), index);
}

bool inventory_preserves(struct process *p, uint64_t partition, uint64_t index, uint64_t epoch) {
    return preserves(inventory_of(p, partition), index, epoch);
}

/* ---- looking at a journal ---- */

static void look_at_entry(struct process *p, uint64_t partition, uint64_t index, struct stored_entry *e) {
    enum err err = journal_locate(p->journal, partition, index, &e->at);
    if (err == ERR_NOT_FOUND)
        return;
    e->synced = !e->at.in_flight;
    body_drop(e->at.in_flight);
    e->at.in_flight = NULL;
    e->good = !e->synced || inventory_is_good(p, &e->at);
    if (err != ERR_DAMAGED)
        return;
    const struct stored_entry *before = inventory_entry(p, partition, index);
    e->noticed_at = before && before->noticed_at ? before->noticed_at : p->sim->now;
}

static struct log_inventory look(struct process *p, uint64_t partition) {
    struct journal_partition stored;
    struct log_inventory v = {.self = p->self, .log = inventory_of(p, partition)->log};
    if (!journal_get(p->journal, partition, &stored)) {
        v.damaged = journal_suspect(p->journal, partition);
        return v;
    }
    const struct partition *at = shard_partition(p, partition);
    if (at || !p->sim->sites)
        v.log = check_log_at(p, partition);
    v.left_set_at = stored.last_index ? inventory_of(p, partition)->left_set_at : 0;
    v.base = stored.base_epoch ? stored.base_index : 0; /* without an epoch, the start of the log is lost */
    v.last = stored.last_index;
    bool may_seem_set_back = p->set_back || p->had_hidden_damage;
    v.damaged = stored.damaged || (may_seem_set_back && at && replica_damaged(at->replica));
    v.entries = xcalloc(v.last + 1, sizeof *v.entries);
    for (uint64_t index = 1; index <= v.last; index++)
        look_at_entry(p, partition, index, &v.entries[index]);
    return v;
}

/* ---- last copy ---- */

/* A replica may leave the set, or be emptied for room, in favour of one whose damage nobody knows yet. */
static bool seemed_preserved(const struct log_inventory *v, uint64_t index, usec_t planned_at) {
    const struct stored_entry *e = entry_in(v, index);
    return planned_at && e && (!e->noticed_at || planned_at < e->noticed_at + REPORT_US);
}

static bool is_preserved(struct sim *s, uint64_t partition, const struct log *l, uint64_t index,
                         usec_t planned_at) {
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++) {
        if (!has_inventory(p))
            continue;
        const struct log_inventory *v = inventory_of(p, partition);
        if (preserves(v, index, l->slots[index].epoch) || seemed_preserved(v, index, planned_at))
            return true;
    }
    return false;
}

static bool must_last(struct sim *s, uint64_t partition, const struct log *l) {
    if (!l || l->deleted || power_may_lose(s, partition))
        return false;
    return !s->sites || (l->record.generation == s->sites->generation && !s->sites->promoting);
}

static void check_deleted(struct process *p, uint64_t partition, const struct log_inventory *before) {
    struct sim *s = p->sim;
    const struct log_inventory *now = inventory_of(p, partition);
    const struct log *l = before->log;
    if (p->storage_failed || l != now->log || !must_last(s, partition, l))
        return;
    usec_t planned_at = now->last ? 0 : before->left_set_at;
    if (before->emptied)
        planned_at = s->now;
    for (uint64_t index = 1; index <= before->last && index <= l->applied; index++) {
        const struct slot *slot = &l->slots[index];
        if (!slot->committed || !preserves(before, index, slot->epoch) || preserves(now, index, slot->epoch))
            continue;
        const struct stored_entry *e = entry_in(before, index);
        if (e && !e->synced && entry_in(now, index)) /* it was written to a damaged place */
            continue;
        if (!e && before->damaged && slot->is_published) /* a settled batch, under an untrusted checkpoint */
            continue;
        if (is_preserved(s, partition, l, index, 0))
            continue;
        for (int i = 0; i < s->processes_count; i++) /* the others may have got it since their last look */
            inventory_update(&s->processes[i], partition);
        if (!is_preserved(s, partition, l, index, planned_at))
            sim_violation(s, "last copy", "p%d: %s deletes the last good copy of entry %llu", (int)partition,
                          p->name, (unsigned long long)index);
    }
}

static void check_repaired(struct process *p, uint64_t partition, const struct log_inventory *before) {
    const struct log_inventory *now = inventory_of(p, partition);
    for (uint64_t index = 1; p->damaged_at && now->log && index <= before->last; index++) {
        const struct stored_entry *old = entry_in(before, index), *new = entry_in(now, index);
        struct journal_location at;
        if (!old || old->good || !new || !new->good)
            continue;
        struct entry e = {.index = index, .epoch = new->at.epoch, .type = new->at.type};
        if (journal_locate(p->journal, partition, index, &at) != ERR_OK ||
            journal_read(p->journal, &at, &e.body) != ERR_OK)
            continue;
        if (!check_was_written(now->log, &e))
            sim_violation(p->sim, "agreement", "p%d: %s has repaired entry %llu with other bytes",
                          (int)partition, p->name, (unsigned long long)index);
        body_drop(e.body);
    }
}

void inventory_update(struct process *p, uint64_t partition) {
    if (!has_inventory(p) || !p->up || partition > p->sim->partitions_max)
        return;
    struct log_inventory before = *inventory_of(p, partition);
    struct log_inventory now = look(p, partition);
    *inventory_of(p, partition) = now;
    check_deleted(p, partition, &before);
    check_repaired(p, partition, &before);
    free(before.entries);
}

void inventory_update_shard(struct process *p) {
    for (uint64_t id = 1; has_inventory(p) && id <= p->sim->partitions_max; id++)
        inventory_update(p, id);
}

void inventory_update_all(struct sim *s) {
    for (int i = 0; i < s->processes_count; i++)
        inventory_update_shard(&s->processes[i]);
}

/* A crash may take what was not synced, which includes the last checkpoint. A fault that hides identifiers
 * may take anything. */
void inventory_started(struct process *p) {
    for (uint64_t id = 1; has_inventory(p) && id <= p->sim->partitions_max; id++) {
        struct log_inventory *v = inventory_of(p, id);
        v->base = 0;
        for (uint64_t index = 1; index <= v->last; index++)
            v->entries[index].good &= v->entries[index].synced && !p->has_hidden_damage;
        inventory_update(p, id);
    }
}

void inventory_disk_changed(struct process *p) {
    for (uint64_t id = 1; has_inventory(p) && id <= p->sim->partitions_max; id++) {
        struct log_inventory *v = inventory_of(p, id);
        for (uint64_t index = 1; index <= v->last; index++)
            if (v->entries[index].synced)
                v->entries[index].good = inventory_is_good(p, &v->entries[index].at);
    }
}

bool inventory_has_damage(struct process *p) {
    for (uint64_t id = 1; has_inventory(p) && id <= p->sim->partitions_max; id++) {
        const struct log_inventory *v = inventory_of(p, id);
        if (!v->log || v->log->deleted || !metadata_holds(&v->log->record, p->self))
            continue;
        if (v->damaged)
            return true;
        for (uint64_t index = 1; index <= v->last; index++)
            if (!preserves(v, index, 0))
                return true;
    }
    return false;
}

static void trace_log(struct process *p, uint64_t partition) {
    const struct log_inventory *v = inventory_of(p, partition);
    sim_trace(p->sim, "%s p%d stores %llu to %llu%s; committed is %llu", p->name, (int)partition,
              (unsigned long long)v->base, (unsigned long long)v->last, v->damaged ? ", damaged" : "",
              (unsigned long long)(v->log ? v->log->applied : 0));
    for (const struct stored_entry *e = v->entries + 1; e <= v->entries + v->last; e++)
        if (e->at.index && (!e->good || e->noticed_at))
            sim_trace(p->sim, "    entry %llu of epoch %llu, type %u, in segment %x at %u: %s%s",
                      (unsigned long long)e->at.index, (unsigned long long)e->at.epoch, e->at.type,
                      e->at.segment, e->at.offset, e->good ? "good" : "bad",
                      e->noticed_at ? ", a known hole" : "");
}

void inventory_trace(struct sim *s) {
    for (uint64_t id = 1; s->has_damage && id <= s->partitions_max; id++)
        for (struct process *p = s->processes; p < s->processes + s->processes_count; p++)
            if (has_inventory(p) && inventory_of(p, id)->last)
                trace_log(p, id);
}
