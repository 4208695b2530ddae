// SPDX-License-Identifier: Apache-2.0
/* Changes of the metadata that no majority could commit: see controller/rescue.h. */
#include "cluster/metadata_private.h"

/* Small, because mailboxes pack an epoch and a counter into one number. A seal goes above any promise. */
enum { EPOCH_GAP = 1024 };

member_t metadata_replica_on(const struct metadata *m, const struct metadata_partition *p, uint32_t node) {
    const struct replica_set *sets[] = {&p->record.previous, &p->record.current, &p->record.learners};
    for (size_t k = 0; k < 3; k++) {
        for (uint32_t i = 0; i < sets[k]->count; i++) {
            const struct metadata_node *n = metadata_node_of(m, sets[k]->members[i], NULL);
            if (n && n->id == node)
                return sets[k]->members[i];
        }
    }
    return 0;
}

/* No log ends where the record says, so the shard asks for a new epoch, which starts from the log it has. */
static void keep_replica(struct metadata *m, struct metadata_partition *p, const struct metadata_node *n) {
    member_t member = metadata_replica_on(m, p, n->id);
    if (!member)
        member = n->info.shards[p->id % n->info.shards_count];
    metadata_drop_remove(m, p->id, member);
    metadata_load_count(m, &p->record, -1);
    p->record = (struct replica_record){.version = p->record.version + METADATA_RESCUE_GAP,
                                        .epoch = p->record.epoch + EPOCH_GAP,
                                        .leader = member,
                                        .current = {.count = 1, .members = {member}},
                                        .last_index = UINT64_MAX};
    metadata_load_count(m, &p->record, 1);
}

void metadata_keep_only(struct metadata *m, uint32_t node, uint64_t cluster_id) {
    for (size_t i = 0; i < m->partitions_count; i++)
        keep_replica(m, m->partitions[i], metadata_node(m, node));
    for (size_t i = 0; i < m->nodes_count; i++)
        m->nodes[i].state = m->nodes[i].id == node ? NODE_ALIVE : NODE_LEFT;
    metadata_index_members(m);
    m->cluster_id = cluster_id;
    m->index += METADATA_RESCUE_GAP;
    m->exchanges.version += METADATA_RESCUE_GAP;
}

void metadata_adopt(struct metadata *m, uint32_t node, member_t controller) {
    m->nodes[node - 1].info.controller = controller;
    m->nodes[node - 1].info.starts = 0;
    metadata_index_members(m);
    m->index += METADATA_RESCUE_GAP;
    m->next_mailbox += METADATA_RESCUE_GAP;
    m->next_partition += METADATA_RESCUE_GAP;
}
