// SPDX-License-Identifier: Apache-2.0
/* Asks the copies of a mailbox's partitions what their journals hold. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "controller/core/host/pending_request.h"

enum { ANSWER_US = 1500000 };

static void add_members(struct copies *all, const member_t *members, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (members[i] && !copies_find(all, members[i]))
            all->items[all->count++] = (struct copy_facts){.member = members[i]};
}

static struct copies copies_of(const struct controller *c, const struct replica_record *r) {
    size_t most = (size_t)r->current.count + r->previous.count + r->learners.count + 2;
    struct copies all = {.record = *r, .items = xcalloc(most, sizeof *all.items)};
    add_members(&all, r->current.members, r->current.count);
    add_members(&all, r->previous.members, r->previous.count);
    all.replicas = all.count;
    add_members(&all, r->learners.members, r->learners.count);
    add_members(&all, (member_t[]){r->leader, r->standby}, 2);
    for (size_t i = 0; i < all.count; i++)
        if (detector_usable(detector_member(c->detector, all.items[i].member)))
            all.items[i].answer = COPY_SILENT;
    return all;
}

/* NULL: the shard has no copy, or no answer is expected. */
static struct copy_facts *awaited_copy(struct compared_partition *p, const struct shard_peer *s) {
    for (struct copy_facts *copy = p->copies.items; copy < p->copies.items + p->copies.count; copy++)
        if (copy->member == s->member && copy->answer == COPY_SILENT)
            return copy;
    return NULL;
}

static void ask(struct shard_peer *s, struct comparison *all, bool lists_holes) {
    uint64_t ids[MAILBOX_PARTITIONS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < all->count; i++)
        if (awaited_copy(&all->partitions[i], s))
            ids[count++] = all->partitions[i].id;
    if (count)
        SEND(s->link.link, inventory_ask, .request = all->number, .partitions = ids, .n_partitions = count,
             .lists_holes = lists_holes);
}

static void begin(struct controller *c, struct recovery_order *r, const struct metadata_mailbox *b,
                  bool lists_holes) {
    struct comparison *all = xcalloc(1, sizeof *all + b->partitions_count * sizeof *all->partitions);
    r->comparison = all;
    all->number = ++c->promotion.inventory;
    all->deadline = controller_now(c) + ANSWER_US;
    all->count = b->partitions_count;
    for (size_t i = 0; i < all->count; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, b->partitions[i]);
        all->partitions[i] =
            (struct compared_partition){p->id, copies_of(c, &p->record), MR__UNREADABLE__INIT};
    }
    SHARDS_EACH(c, s) {
        if (s->link.link)
            ask(s, all, lists_holes);
    }
}

void comparison_end(struct recovery_order *r) {
    for (size_t i = 0; r->comparison && i < r->comparison->count; i++) {
        struct copies *copies = &r->comparison->partitions[i].copies;
        for (size_t k = 0; k < copies->count; k++) {
            free(copies->items[k].first_holes);
            free(copies->items[k].hole_epochs);
        }
        free(copies->items);
    }
    free(r->comparison);
    r->comparison = NULL;
}

static bool is_current(const struct controller *c, const struct comparison *all,
                       const struct metadata_mailbox *b) {
    if (all->count != b->partitions_count)
        return false;
    for (size_t i = 0; i < all->count; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, b->partitions[i]);
        if (p->id != all->partitions[i].id || p->record.version != all->partitions[i].copies.record.version)
            return false;
    }
    return true;
}

bool comparison_take(struct controller *c, struct recovery_order *r, const struct metadata_mailbox *b,
                     bool lists_holes) {
    if (r->comparison && !is_current(c, r->comparison, b))
        comparison_end(r);
    if (!r->comparison)
        begin(c, r, b, lists_holes);
    bool complete = true;
    for (size_t i = 0; i < r->comparison->count; i++) {
        struct copies *copies = &r->comparison->partitions[i].copies;
        for (struct copy_facts *copy = copies->items; copy < copies->items + copies->count; copy++) {
            if (!detector_usable(detector_member(c->detector, copy->member)))
                copy->answer = COPY_DOWN;
            complete &= copy->answer != COPY_SILENT;
        }
    }
    return complete || controller_now(c) >= r->comparison->deadline;
}

static void note_log(struct compared_partition *p, struct copy_facts *copy, const Mr__InventoryLog *log) {
    const Mr__LogHealth *health = log->health;
    copy->answer = COPY_KNOWN;
    copy->damaged = log->damaged;
    copy->last_epoch = log->last_epoch;
    copy->last_index = log->last_index;
    if (!health)
        return;
    copy->idle = !health->leads;
    copy->lost_to = health->lost_to;
    copy->holes = health->holes;
    copy->holes_last = health->holes_last;
    copy->stands = health->stands;
    copy->first_holes = xcalloc(health->n_first_holes + 1, sizeof *copy->first_holes);
    copy->hole_epochs = xcalloc(health->n_first_holes + 1, sizeof *copy->hole_epochs);
    copy->first_holes_count = health->n_first_holes;
    for (size_t i = 0; i < health->n_first_holes; i++) {
        copy->first_holes[i] = health->first_holes[i];
        copy->hole_epochs[i] = i < health->n_hole_epochs ? health->hole_epochs[i] : 0;
    }
    const Mr__Unreadable *u = health->unreadable;
    if (u && copy->member == p->copies.record.leader)
        p->unreadable = *NEW(unreadable, .messages = u->messages, .first_offset = u->first_offset,
                             .last_offset = u->last_offset, .scheduled = u->scheduled);
}

static void note_frame(struct compared_partition *p, struct copy_facts *copy, const Mr__Inventory *m) {
    for (size_t i = 0; i < m->n_logs && copy->answer == COPY_SILENT; i++)
        if (m->logs[i]->partition == p->id)
            note_log(p, copy, m->logs[i]);
    if (m->last)
        copy->answer = COPY_KNOWN;
}

static struct comparison *find_comparison(const struct controller *c, uint64_t number) {
    for (const struct pending_request *r = c->requests; r; r = r->next)
        if (pending_compares(r) && r->recovery.comparison && r->recovery.comparison->number == number)
            return r->recovery.comparison;
    return NULL;
}

void comparison_on_inventory(struct shard_peer *s, const Mr__Inventory *m) {
    struct controller *c = s->link.controller;
    struct comparison *all = find_comparison(c, m->request);
    if (!all)
        return;
    for (size_t i = 0; i < all->count; i++) {
        struct compared_partition *p = &all->partitions[i];
        struct copy_facts *copy = awaited_copy(p, s);
        if (copy)
            note_frame(p, copy, m);
    }
    if (m->last)
        requests_go(c);
}
