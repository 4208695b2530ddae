// SPDX-License-Identifier: Apache-2.0
/*
 * What `mailbox recover` does with each partition that has a running replica on the named node:
 *
 *   it is stopped                 it continues with that replica alone, unless another one is better
 *   it has unreadable batches     its leader gives up those that no running copy has, and the replicas stay
 */
#include "controller/core/requests/recovery.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "model/status/states.h"

static const char *node_of(const struct controller *c, const struct copy_facts *copy) {
    const struct metadata_node *n = copy ? metadata_node_of(c->metadata, copy->member, NULL) : NULL;
    return n ? n->info.name : "";
}

static const struct copy_facts *leader_of(const struct compared_partition *p) {
    static const struct copy_facts none;
    const struct copy_facts *leader = copies_find(&p->copies, p->copies.record.leader);
    return leader ? leader : &none;
}

static bool has_unreadable(const struct compared_partition *p) {
    return p->unreadable.messages || p->unreadable.scheduled;
}

/* Also true during an election. Only the leading controller knows whether that can end. */
static bool looks_stopped(const struct compared_partition *p) {
    const struct copy_facts *leader = leader_of(p);
    size_t able = 0;
    for (size_t i = 0; i < p->copies.replicas; i++)
        able += p->copies.items[i].answer != COPY_DOWN && !p->copies.items[i].damaged;
    if (able * 2 <= p->copies.replicas)
        return true;
    return leader->answer == COPY_DOWN || leader->damaged || leader->idle || leader->stands;
}

/* ---- the preview ---- */

static const char *state_of(const struct copy_facts *copy) {
    if (copy->answer != COPY_KNOWN)
        return copy->answer == COPY_DOWN ? state_word(STATE_UNREACHABLE) : "unknown";
    if (!copy->last_index)
        return state_word(STATE_EMPTY);
    return copy->damaged || copy->holes ? state_word(STATE_DAMAGED) : "intact";
}

static Mr__PartitionCopies *describe(struct controller *c, struct compared_partition *p, uint32_t number) {
    const struct copies *all = &p->copies;
    Mr__PartitionCopies *m = PART(c, partition_copies, .partition = number, .stopped = looks_stopped(p),
                                  .best = (char *)node_of(c, copies_best(all)));
    m->unreadable = has_unreadable(p) ? &p->unreadable : NULL;
    m->copies = controller_part(c, all->replicas * sizeof(Mr__ComparedCopy *));
    for (const struct copy_facts *copy = all->items; copy < all->items + all->replicas; copy++) {
        Mr__ComparedCopy *out =
            PART(c, compared_copy, .node = (char *)node_of(c, copy), .state = (char *)state_of(copy));
        if (copy->answer == COPY_KNOWN) {
            out->last_index = copy->last_index;
            out->lacks = copies_lacks(all, copy);
        }
        m->copies[m->n_copies++] = out;
    }
    return m;
}

enum err recovery_preview(struct controller *c, struct recovery_order *r, Mr__Response *m,
                          struct err_detail *detail) {
    const struct metadata_mailbox *b = metadata_mailbox_named(c->metadata, r->mailbox);
    if (!b)
        return err_set(detail, ERR_NOT_FOUND, TEXT_NO_MAILBOX, r->mailbox);
    if (!comparison_take(c, r, b, false))
        return ERR_BUSY;
    m->compared = controller_part(c, b->partitions_count * sizeof(Mr__PartitionCopies *));
    for (uint32_t i = 0; i < b->partitions_count; i++) {
        struct compared_partition *p = &r->comparison->partitions[i];
        if (looks_stopped(p) || has_unreadable(p))
            m->compared[m->n_compared++] = describe(c, p, i);
    }
    return ERR_OK;
}

/* ---- the recovery ---- */

struct outcome {
    size_t recovered, elsewhere, refused;
    struct err_detail refusal; /* of the first refused partition */
};

static const struct copy_facts *running_on(const struct controller *c, const struct copies *all,
                                           const char *node) {
    for (const struct copy_facts *copy = all->items; copy < all->items + all->replicas; copy++)
        if (copy->answer != COPY_DOWN && strcmp(node_of(c, copy), node) == 0)
            return copy;
    return NULL;
}

static bool needs_one_replica(struct controller *c, const struct compared_partition *p) {
    if (!c->leads)
        return looks_stopped(p);
    /* An only replica then also looks for further batches that it cannot read. */
    if (leader_of(p)->stands || (has_unreadable(p) && p->copies.count == 1))
        return true;
    return control_cannot_elect(c->control, metadata_partition(c->metadata, p->id), controller_now(c));
}

static void refuse(struct outcome *out, uint32_t number, const char *node, const char *why) {
    if (!out->refused++)
        err_set(&out->refusal, ERR_UNSAFE, "partition %u: node %s %s", number, node, why);
}

static void give_up(struct controller *c, const struct compared_partition *p, uint32_t number,
                    struct outcome *out) {
    const struct copy_facts *leader = leader_of(p), *supplier = NULL;
    uint64_t *lost = xcalloc(leader->first_holes_count + 1, sizeof *lost);
    size_t count = 0;
    for (size_t i = 0; i < leader->first_holes_count; i++) {
        const struct copy_facts *has =
            copies_supplier(&p->copies, leader->first_holes[i], leader->hole_epochs[i]);
        if (has)
            supplier = has;
        else
            lost[count++] = leader->first_holes[i];
    }
    SHARDS_EACH(c, s) {
        if (!count || s->member != leader->member || !s->link.link)
            continue;
        SEND(s->link.link, give_up, .partition = p->id, .epoch = p->copies.record.epoch, .indexes = lost,
             .n_indexes = count);
        out->recovered++;
    }
    if (supplier && !count)
        refuse(out, number, node_of(c, supplier),
               "runs, and may still have the messages: wait for the repair");
    free(lost);
}

/* Once it is the only replica, a copy can ask nobody for its holes. */
static bool is_being_repaired(const struct copies *all, const struct copy_facts *copy) {
    for (size_t i = 0; i < copy->first_holes_count && !copy->holes_last; i++)
        if (copies_supplier(all, copy->first_holes[i], copy->hole_epochs[i]))
            return true;
    return false;
}

static bool refuse_worse(const struct controller *c, const struct copies *all, const struct copy_facts *copy,
                         uint32_t number, struct outcome *out) {
    const struct copy_facts *better = copies_better(all, copy);
    if (better && copy->answer == COPY_KNOWN && better->answer == COPY_KNOWN)
        refuse(out, number, node_of(c, better),
               "has a better copy: recover from that node, or add --allow-worse");
    else if (better)
        refuse(out, number, node_of(c, copy->answer == COPY_SILENT ? copy : better),
               "runs, but has not described its copy: try again, or add --allow-worse");
    else if (is_being_repaired(all, copy))
        refuse(out, number, node_of(c, copy), "is still repairing its copy: try again, or add --allow-worse");
    else
        return false;
    return true;
}

static void recover_partition(struct controller *c, const struct recovery_order *r, uint32_t number,
                              struct outcome *out) {
    const struct compared_partition *p = &r->comparison->partitions[number];
    const struct copy_facts *copy = running_on(c, &p->copies, r->node);
    bool stopped = needs_one_replica(c, p);
    if (!copy) {
        out->elsewhere += stopped || has_unreadable(p);
        return;
    }
    if (stopped && !r->allows_worse && refuse_worse(c, &p->copies, copy, number, out))
        return;
    if (c->leads && stopped) {
        control_recover(c->control, metadata_partition(c->metadata, p->id), copy->member, controller_now(c),
                        &c->control_effects);
        out->recovered++;
    } else if (c->leads && has_unreadable(p)) {
        give_up(c, p, number, out);
    }
}

enum err recovery_run(struct controller *c, struct recovery_order *r, struct err_detail *detail) {
    const struct metadata_mailbox *b = metadata_mailbox_named(c->metadata, r->mailbox);
    struct outcome out = {0};
    if (!b)
        return err_set(detail, ERR_NOT_FOUND, TEXT_NO_MAILBOX, r->mailbox);
    if (!metadata_node_named(c->metadata, r->node))
        return err_set(detail, ERR_NOT_FOUND, TEXT_NO_NODE, r->node);
    if (!comparison_take(c, r, b, true))
        return ERR_BUSY;
    for (uint32_t i = 0; i < b->partitions_count; i++)
        recover_partition(c, r, i, &out);
    comparison_end(r);
    if (out.refused)
        return err_set(detail, ERR_UNSAFE, "%s (partitions recovered: %zu, refused: %zu)", out.refusal.text,
                       out.recovered, out.refused);
    if (out.recovered || !c->leads)
        return ERR_OK;
    if (out.elsewhere)
        return err_set(detail, out.elsewhere == b->partitions_count ? ERR_NOT_FOUND : ERR_UNSAFE,
                       "node %s has no usable replica of mailbox %s that needs a recovery", r->node, b->name);
    return err_set(detail, ERR_UNSAFE,
                   "mailbox %s still has a majority of its replicas; recover would only lose data", b->name);
}
