// SPDX-License-Identifier: Apache-2.0
/* Takes the shards' reports of their load, their room and their damage. */
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/placement/claims.h"
#include "controller/core/nodes/memory_warnings.h"
#include "controller/core/status/damage.h"
#include "controller/core/status/layer.h"

static void note_room(struct usage *usage, member_t member, const Mr__ShardLoad *m) {
    struct copy_wait *waits = xcalloc(m->n_waits + 1, sizeof *waits);
    for (size_t i = 0; i < m->n_waits; i++)
        waits[i] =
            (struct copy_wait){m->waits[i]->partition, m->waits[i]->lacks_bytes, m->waits[i]->is_optional};
    usage_set_waits(usage, member, waits, m->n_waits);
    struct shard_usage *s = usage_shard(usage, member);
    s->disk_full = m->disk_full;
    s->folder_gone = m->folder_gone;
    s->slow_sync = m->slow_sync_us;
    s->memory = (struct memory_usage){m->backlog_bytes, m->backlog_limit_bytes};
    s->predecessors.count = MIN(m->n_predecessors, PREDECESSORS_MAX);
    for (size_t i = 0; i < s->predecessors.count; i++)
        s->predecessors.members[i] = m->predecessors[i];
}

/* A drain or a removal changes no record, but ends the waits for working room. */
static void end_optional_waits(struct controller *c, struct shard_peer *s, const Mr__ShardLoad *m) {
    for (size_t i = 0; s->own && i < m->n_waits; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, m->waits[i]->partition);
        if (p && m->waits[i]->is_optional && !claims_are_optional(c->metadata, p))
            shards_queue_record(s, p->id);
    }
}

void on_shard_load(struct controller_link *l, const void *message, struct body *body) {
    const Mr__ShardLoad *m = message;
    struct controller *c = l->controller;
    const struct metadata_node *n = metadata_node_of(c->metadata, l->shard->member, NULL);
    struct usage *usage = control_usage(c->control);
    uint64_t work = 0;
    if (!n || m->period_us <= 0 || m->period_us > 3600 * USEC_S)
        return;
    for (size_t i = 0; i < m->n_work; i++) {
        work += m->work[i]->work;
        const Mr__PartitionWork *w = m->work[i];
        usage_add(usage, w->partition, w->work, m->period_us, w->bytes)->memory_bytes = w->memory_bytes;
    }
    if (work)
        c->worked_at = controller_now(c);
    struct memory_usage memory_before = usage_node_memory(usage, &n->info);
    note_room(usage, l->shard->member, m);
    memory_warnings_note(c, &n->info, l->shard->member, m);
    end_optional_waits(c, l->shard, m);
    damage_note(c, l->shard->member, m);
    struct disk_usage before = usage_node_disk(usage, &n->info);
    usage_add_shard(usage, l->shard->member, work, m->period_us,
                    (struct disk_usage){m->free_disk_bytes, m->reserved_disk_bytes, m->journal_bytes});
    struct disk_usage disk = usage_node_disk(usage, &n->info);
    struct memory_usage memory = usage_node_memory(usage, &n->info);
    bool has_memory_again =
        memory_holds(&memory, 0, ROOM_OPTIONAL) > memory_holds(&memory_before, 0, ROOM_OPTIONAL);
    if (disk_filling(&disk) || disk_fits(&disk, 0) != disk_fits(&before, 0) || has_memory_again)
        control_node_changed(c->control);
}
