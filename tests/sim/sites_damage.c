// SPDX-License-Identifier: Apache-2.0
/*
 * Damage in the theme `sites`. A standby copy may become the only one through a promotion, before anybody has
 * noticed its damage. Then an operator recovers the mailbox, which may lose the damaged batches.
 */
#include <string.h>

#include "damage.h"
#include "proto/batch_body.h"
#include "sites.h"

static const struct box *box_at(struct process *p, uint64_t partition) {
    const struct partition *hosted = shard_partition(p, partition);
    for (int box = BOX_LATE; hosted && box < p->sim->clients->boxes_count; box++)
        if (strcmp(clients_box(p->sim, box)->name, hosted->name) == 0)
            return clients_box(p->sim, box);
    return clients_box_of(p->sim, partition); /* which knows no late mailbox */
}

static void note_batch(struct process *p, const struct journal_location *at) {
    const struct box *b = box_at(p, at->partition);
    struct body *body = NULL;
    if (!b || journal_read(p->journal, at, &body) != ERR_OK)
        return;
    struct batch_cursor cursor = batch_body_messages(body);
    for (struct batch_message m; batch_next(&cursor, &m);)
        site_check_damaged(p->sim, (int)(b - p->sim->clients->boxes), m.payload);
    body_drop(body);
}

bool sites_flip(struct process *p, bool hides_identifiers) {
    struct sim *s = p->sim;
    enum aim aim = sim_chance(&s->story, 7000) ? AIM_BATCH : AIM_ANY;
    if (hides_identifiers)
        aim = AIM_LAST_HEADER;
    if (s->sites->generation) /* the ids of new partitions are too high for the inventories */
        aim = AIM_BATCH;
    struct spot spot;
    if (s->support) /* nobody would recover its mailbox */
        return false;
    if (s->now <= s->nodes[p->node].reads_fail_until) /* note_batch must read */
        return false;
    if (!p->up || !spot_choose(p, aim, &spot) || !damage_is_bearable(p, &spot))
        return false;
    for (uint64_t id = 1; id <= s->partitions_max; id++) {
        for (uint64_t index = 1; index <= inventory_of(p, id)->last; index++) {
            const struct stored_entry *e = inventory_entry(p, id, index);
            if (e && e->at.type == ENTRY_BATCH && inventory_touches(&spot, &e->at))
                note_batch(p, &e->at);
        }
    }
    damage_flip_at(p, &spot);
    return true;
}

static bool lacks_more_than_batches(struct process *p, uint64_t partition) {
    for (uint64_t index = inventory_of(p, partition)->base + 1; index <= inventory_of(p, partition)->last;
         index++) {
        const struct stored_entry *e = inventory_entry(p, partition, index);
        if (e && !e->good && e->at.type != ENTRY_BATCH)
            return true;
    }
    return inventory_of(p, partition)->damaged;
}

bool sites_has_damage(struct sim *s, int site) {
    inventory_update_all(s);
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        if (p->damaged_at && site_of(s, p->node) == site && (p->has_hidden_damage || inventory_has_damage(p)))
            return true;
    return false;
}

static void recover(struct sim *s, int box, struct process *shard, uint64_t partition) {
    struct sites *t = s->sites;
    sim_trace(s, "SITES: %s is recovered at %s", clients_box(s, box)->name, shard->name);
    t->recovered[box] = true;
    if (lacks_more_than_batches(shard, partition))
        t->promotions[t->promotions_count - 1].affected[box] = true;
    call_begin(&t->calls[0], t->active, MR__REQUEST__WHAT_MAILBOX_RECOVER,
               NEW(mailbox_recover, .name = clients_box(s, box)->name, .node = s->nodes[shard->node].name));
    call_wait(&t->calls[0]);
}

void sites_recover_damaged(struct sim *s) {
    const struct metadata *m = s->sites->promotions_count && s->has_damage ? sites_metadata(s) : NULL;
    if (!m)
        return;
    inventory_update_all(s);
    for (int box = 0; box < s->clients->boxes_count; box++) {
        const struct metadata_mailbox *b = metadata_mailbox_named(m, clients_box(s, box)->name);
        for (uint32_t i = 0; b && i < b->partitions_count; i++) {
            uint64_t id = b->partitions[i];
            struct process *shard = sites_shard_of(s, metadata_partition(m, id)->record.leader);
            if (!shard || !shard->up || id > s->partitions_max)
                continue;
            if (remains_of(s, id, &(struct supposed){0}) == REMAINS_ENOUGH)
                continue;
            recover(s, box, shard, id);
            return;
        }
    }
}
