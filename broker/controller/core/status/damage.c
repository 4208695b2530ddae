// SPDX-License-Identifier: Apache-2.0
#include "controller/core/status/damage.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "wire/unreadable.h"

enum { TEXT_BYTES = UNREADABLE_TEXT_BYTES + 64 + REPLICA_SET_MAX * (NODE_NAME_BYTES_MAX + 16) };

static void list_faulty(const struct shard_usage *s, struct metadata_changes *list) {
    for (size_t i = 0; i < s->faults_count; i++) {
        xgrow(&list->partitions, &list->partitions_capacity, list->partitions_count + 1,
              sizeof *list->partitions);
        list->partitions[list->partitions_count++] = s->faults[i].partition;
    }
}

static struct copy_fault fault_read(const Mr__InventoryLog *log) {
    const Mr__LogHealth *health = log->health;
    struct copy_fault f = {.partition = log->partition, .damaged = log->damaged};
    if (!health)
        return f;
    f.has_holes = health->holes > 0;
    f.holes_last = health->holes_last;
    f.stands = health->stands;
    f.reads = health->reads;
    f.crashes = health->crashes;
    f.stopped = health->stopped;
    f.declined_epoch = health->declined_epoch;
    if (health->unreadable) {
        f.messages = health->unreadable->messages;
        f.first_offset = health->unreadable->first_offset;
        f.last_offset = health->unreadable->last_offset;
        f.scheduled = health->unreadable->scheduled;
    }
    return f;
}

void damage_note(struct controller *c, member_t member, const Mr__ShardLoad *m) {
    struct usage *usage = control_usage(c->control);
    struct metadata_changes list = {0};
    struct copy_fault *faults = xcalloc(m->n_faults + 1, sizeof *faults);
    for (size_t i = 0; i < m->n_faults; i++)
        faults[i] = fault_read(m->faults[i]);
    list_faulty(usage_of_shard(usage, member), &list);
    if (faults_set(usage, member, faults, m->n_faults)) {
        list_faulty(usage_of_shard(usage, member), &list);
        status_map_changed(c, &list);
    }
    free(list.partitions);
}

void damage_nodes_changed(struct controller *c) {
    struct metadata_changes list = {0};
    for (const struct shard_usage *s = control_usage(c->control)->shards; s; s = s->hh.next)
        list_faulty(s, &list);
    if (list.partitions_count)
        status_map_changed(c, &list);
    free(list.partitions);
}

enum partition_state damage_state(struct controller *c, const struct metadata_partition *p) {
    enum partition_state state = partition_state(p, c->detector);
    if (state == PARTITION_QUARANTINED || state == PARTITION_NO_MAJORITY)
        return state;
    if (faults_stop_majority(control_usage(c->control), c->detector, p))
        return PARTITION_NO_MAJORITY;
    if (faults_halt(control_usage(c->control), c->detector, p))
        return PARTITION_DAMAGED;
    return damage_leader_declines(c, p) ? PARTITION_ELECTING : state;
}

bool damage_leader_declines(struct controller *c, const struct metadata_partition *p) {
    return fault_of(control_usage(c->control), p->record.leader, p->id)->declined_epoch == p->record.epoch;
}

uint32_t damage_bits(struct controller *c, const struct metadata_partition *p) {
    uint32_t bits = 0;
    for (uint32_t i = 0; i < p->record.current.count; i++)
        if (fault_lasts(control_usage(c->control), p->record.current.members[i], p->id))
            bits |= 1U << i;
    return bits;
}

void damage_add_crashes(struct controller *c, const struct metadata_partition *p, Mr__MapPartition *out) {
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        const struct copy_fault *f = fault_of(control_usage(c->control), p->record.current.members[i], p->id);
        out->crashed |= (uint32_t)(f->crashes > 0) << i;
        out->stopped |= (uint32_t)f->stopped << i;
    }
}

const char *damage_text(struct controller *c, const struct metadata_partition *p) {
    const struct copy_fault *f = fault_of(control_usage(c->control), p->record.leader, p->id);
    bool stopped = damage_state(c, p) == PARTITION_DAMAGED;
    if (!stopped && !f->messages && !f->scheduled)
        return NULL;
    char *text = controller_part(c, TEXT_BYTES), messages[UNREADABLE_TEXT_BYTES];
    unreadable_text(NEW(unreadable, .messages = f->messages, .first_offset = f->first_offset,
                        .last_offset = f->last_offset, .scheduled = f->scheduled),
                    messages);
    if (stopped)
        snprintf(text, TEXT_BYTES, "stopped by damaged data");
    else
        snprintf(text, TEXT_BYTES, "no running replica can read %s", messages);
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        member_t member = p->record.current.members[i];
        const struct metadata_node *n = metadata_node_of(c->metadata, member, NULL);
        if (n && !detector_usable(detector_member(c->detector, member)))
            snprintf(text + strlen(text), TEXT_BYTES - strlen(text), "; node %s is down", n->info.name);
    }
    return text;
}
