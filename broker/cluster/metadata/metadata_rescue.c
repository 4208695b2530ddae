// SPDX-License-Identifier: Apache-2.0
#include "cluster/metadata/rescue.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/metadata/metadata_private.h"

/* Small, because mailboxes pack an epoch and a counter into one number. A seal goes above any promise. */
enum { EPOCH_GAP = 1024 };

#define LEFT_BEHIND UINT64_MAX /* in place of the operation that has removed a node */

bool node_set_has(const struct node_set *set, member_t controller) {
    for (size_t i = 0; i < set->count; i++)
        if (set->controllers[i] == controller)
            return true;
    return false;
}

bool rescue_left_behind(const struct metadata_node *n) {
    return n->state == NODE_LEFT && n->operation == LEFT_BEHIND;
}

bool rescue_awaits_heir(const struct metadata_partition *p) {
    return p->record.promoted_epoch && p->record.last_index == UINT64_MAX;
}

/* The site whose name sorts last takes the odd numbers. */
uint32_t rescue_generation(const struct metadata *m, const struct node_set *kept) {
    const struct metadata_node *last = NULL;
    for (const struct metadata_node *n = m->nodes; n < m->nodes + m->nodes_count; n++)
        if (n->state != NODE_LEFT && (!last || strcmp(n->info.site, last->info.site) > 0))
            last = n;
    bool odd = last && node_set_has(kept, last->info.controller);
    return m->sites.generation + 1 + (m->sites.generation % 2 == odd);
}

/* ---- the heir of a partition ---- */

static int by_partition(const void *id, const void *log) {
    uint64_t a = *(const uint64_t *)id, b = ((const struct rescue_log *)log)->partition;
    return a < b ? -1 : a > b;
}

static const struct rescue_log *log_on(const struct rescue_shard *s, const struct metadata_partition *p) {
    return s->logs_count ? bsearch(&p->id, s->logs, s->logs_count, sizeof *s->logs, by_partition) : NULL;
}

/* Worst first. A partition waits for a silent replica rather than continue with less than that may have. */
enum claim { NOTHING, SILENT_LEARNER, EMPTY, DAMAGED, LEFTOVER, SILENT, SILENT_PREVIOUS, REPLICA, SAFE_COPY };

static enum claim claim_of(const struct rescue_heir *h, const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    member_t member = h->shard->member;
    bool previous = replica_set_has(&r->previous, member);
    bool replica = previous || member == r->standby || replica_set_has(&r->current, member);
    if (!h->shard->answered)
        return previous ? SILENT_PREVIOUS : replica ? SILENT : h->holds ? SILENT_LEARNER : NOTHING;
    if (h->log && h->log->safe)
        return SAFE_COPY;
    if (!h->log || !h->log->last_index)
        return h->holds ? EMPTY : NOTHING;
    if (!h->holds && h->log->last_epoch < r->promoted_epoch)
        return NOTHING; /* an earlier promotion has passed this log over */
    return h->log->damaged ? DAMAGED : replica ? REPLICA : LEFTOVER;
}

static bool is_longer(const struct rescue_log *a, const struct rescue_log *b) {
    return a->last_epoch != b->last_epoch ? a->last_epoch > b->last_epoch : a->last_index > b->last_index;
}

static struct rescue_heir candidate(const struct rescue *r, const struct metadata_partition *p, size_t i) {
    const struct rescue_shard *s = &r->shards[(p->id + i) % r->shards_count]; /* equal ones take turns */
    return (struct rescue_heir){s, log_on(s, p), metadata_holds(&p->record, s->member)};
}

struct rescue_heir rescue_heir_of(const struct rescue *r, const struct metadata_partition *p) {
    struct rescue_heir best = candidate(r, p, 0), longest = {0};
    for (size_t i = 0; i < r->shards_count; i++) {
        struct rescue_heir h = candidate(r, p, i);
        enum claim claim = claim_of(&h, p), highest = claim_of(&best, p);
        bool is_clean = h.shard->answered && !h.log;
        if (claim > highest || (highest == NOTHING && is_clean && (!best.shard->answered || best.log)))
            best = h;
        if ((claim == LEFTOVER || claim == REPLICA) && (!longest.log || is_longer(h.log, longest.log)))
            longest = h;
    }
    return claim_of(&best, p) == LEFTOVER || claim_of(&best, p) == REPLICA ? longest : best;
}

/* ---- the new metadata ---- */

/* No log ends where the record says, so the shard asks for a new epoch, which starts from the log it has. */
static void keep_heir(struct metadata *m, struct metadata_partition *p, const struct rescue *r) {
    member_t heir = rescue_heir_of(r, p).shard->member;
    uint64_t epoch = p->record.epoch + EPOCH_GAP;
    for (size_t i = 0; i < r->shards_count; i++) {
        struct rescue_heir h = candidate(r, p, i);
        if (h.shard->member != heir && (h.log || h.holds))
            metadata_drop_insert(m, &(struct metadata_drop){p->id, h.shard->member, epoch});
    }
    metadata_drop_remove(m, p->id, heir);
    metadata_load_count(m, &p->record, -1);
    p->record = (struct replica_record){.version = p->record.version + METADATA_RESCUE_GAP,
                                        .epoch = epoch,
                                        .leader = heir,
                                        .current = {.count = 1, .members = {heir}},
                                        .last_index = UINT64_MAX,
                                        .promoted_epoch = r->generation ? epoch : p->record.promoted_epoch,
                                        .generation = r->generation ? r->generation : p->record.generation};
    metadata_load_count(m, &p->record, 1);
}

static void keep_nodes(struct metadata *m, const struct rescue *r) {
    for (struct metadata_node *n = m->nodes; n < m->nodes + m->nodes_count; n++) {
        if (n->state == NODE_LEFT)
            continue;
        n->state = node_set_has(r->kept, n->info.controller) ? NODE_ALIVE : NODE_LEFT;
        if (n->state == NODE_LEFT && !r->cluster_id)
            n->operation = LEFT_BEHIND;
        if (n->state == NODE_ALIVE && m->sites.active[0] && n->info.site[0])
            strcpy(m->sites.active, n->info.site);
    }
    metadata_index_members(m);
}

static void skip_ahead(struct metadata *m) {
    m->index += METADATA_RESCUE_GAP;
    m->next_mailbox += METADATA_RESCUE_GAP;
    m->next_partition += METADATA_RESCUE_GAP;
}

void metadata_keep_only(struct metadata *m, const struct rescue *r) {
    for (size_t i = 0; i < m->partitions_count; i++)
        keep_heir(m, m->partitions[i], r);
    keep_nodes(m, r);
    m->sites.target[0] = 0;
    m->sites.operation = 0;
    m->sites.uneven = false;
    if (r->generation)
        m->sites.generation = r->generation;
    if (r->cluster_id)
        m->cluster_id = r->cluster_id;
    m->exchanges.version += METADATA_RESCUE_GAP;
    skip_ahead(m);
}

void metadata_adopt(struct metadata *m, uint32_t node, member_t controller) {
    m->nodes[node - 1].info.controller = controller;
    m->nodes[node - 1].info.starts = 0;
    metadata_index_members(m);
    skip_ahead(m);
}
