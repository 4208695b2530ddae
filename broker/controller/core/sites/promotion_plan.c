// SPDX-License-Identifier: Apache-2.0
/* Asks the shards what they have, and makes the new metadata and the description of the loss from that. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "controller/core/sites/layer.h"
#include "peering/replication.h"

enum {
    INVENTORY_US = 3000000,      /* then a shard counts as silent */
    INVENTORY_DOWN_US = 1000000, /* the same if its controller is not heard either */
    LIST_BYTES_MAX = 256 << 10   /* of names in each list of the description */
};

/* ---- the inventory ---- */

bool inventory_take(struct controller *c, const struct node_set *nodes) {
    struct promotion *p = &c->promotion;
    bool complete = true;
    if (!p->inventory_at)
        p->inventory_at = controller_now(c);
    usec_t waited = controller_now(c) - p->inventory_at;
    SHARDS_EACH(c, s) {
        const struct metadata_node *n = metadata_node(c->metadata, s->node);
        if (s->inventory.complete || !(s->own || (n && node_set_has(nodes, n->info.controller))))
            continue;
        bool runs = s->own || controllers_heard_lately(c, n->info.controller);
        if (runs && s->link.link && !s->inventory.request) {
            s->inventory.count = 0;
            s->inventory.request = ++p->inventory;
            SEND(s->link.link, inventory_ask, .request = p->inventory);
        }
        complete &= waited >= (runs ? INVENTORY_US : INVENTORY_DOWN_US) && sites_own(c)[0];
    }
    return complete && (shards_own_known(c) || waited >= INVENTORY_US);
}

static const struct shard_inventory *inventory_of(const struct controller *c, member_t member) {
    SHARDS_EACH(c, s) {
        if (s->member == member && s->inventory.complete)
            return &s->inventory;
    }
    return NULL;
}

/* ---- the shards that are kept ---- */

static bool is_safe(const struct metadata *m, const struct metadata_partition *p, member_t member,
                    const struct shard_inventory *in, const Mr__InventoryLog *log) {
    return p && in && in->safe_point && member == p->record.standby && !metadata_sites(m)->target[0] &&
           safe_point_holds(&p->record, log);
}

static int by_partition(const void *a, const void *b) {
    const struct rescue_log *x = a, *y = b;
    return x->partition < y->partition ? -1 : x->partition > y->partition;
}

static struct rescue_shard shard_of(struct controller *c, const struct metadata *m, member_t member) {
    const struct shard_inventory *in = inventory_of(c, member);
    struct rescue_shard s = {.member = member, .answered = in != NULL, .logs_count = in ? in->count : 0};
    s.logs = controller_part(c, s.logs_count * sizeof *s.logs);
    for (size_t i = 0; i < s.logs_count; i++) {
        const Mr__InventoryLog *log = &in->logs[i];
        s.logs[i] = (struct rescue_log){log->partition, log->last_epoch, log->last_index, log->damaged,
                                        is_safe(m, metadata_partition(m, log->partition), member, in, log)};
    }
    qsort(s.logs, s.logs_count, sizeof *s.logs, by_partition);
    return s;
}

static bool is_replaced(struct controller *c, const struct metadata_node *n, unsigned index) {
    const struct peer *p = controllers_named(c, n->info.name);
    const struct shard_peer *own = n->info.controller == c->self ? shards_find(c, 0, index, true) : NULL;
    member_t now = own ? own->member : p && p->introduced ? p->introduction.node.shards[index] : 0;
    return now && now != n->info.shards[index];
}

/* As parts of a message. */
static void add_shards(struct controller *c, const struct metadata *m, struct rescue *r,
                       Mr__SitePromotion *out) {
    r->shards = controller_part(c, r->kept->count * NODE_SHARDS_MAX * sizeof *r->shards);
    out->missing = controller_part(c, r->kept->count * sizeof *out->missing);
    for (size_t i = 0; i < r->kept->count; i++) {
        const struct metadata_node *n = metadata_node_of(m, r->kept->controllers[i], NULL);
        bool missing = false;
        for (unsigned k = 0; n && k < n->info.shards_count; k++) {
            missing |= !inventory_of(c, n->info.shards[k]);
            if (!is_replaced(c, n, k))
                r->shards[r->shards_count++] = shard_of(c, m, n->info.shards[k]);
        }
        if (missing)
            out->missing[out->n_missing++] = (char *)n->info.name;
    }
}

/* ---- the description ---- */

enum { AFFECTED, EMPTY, WAITING, LISTS };

static void judge(struct controller *c, const struct metadata *m, const struct rescue *r,
                  const struct metadata_partition *p, bool in_list[LISTS], usec_t *safe_point) {
    struct rescue_heir h = rescue_heir_of(r, p);
    const struct shard_inventory *in = inventory_of(c, h.shard->member);
    if (metadata_volatile(m, p)) {
        in_list[EMPTY] = true;
    } else if (h.log ? h.log->safe : is_safe(m, p, h.shard->member, in, NULL)) {
        *safe_point = *safe_point && *safe_point < in->safe_point ? *safe_point : in->safe_point;
    } else {
        in_list[AFFECTED] = true;
        in_list[WAITING] |= !in;
        in_list[EMPTY] |= in ? !h.log || !h.log->last_index : !h.holds;
    }
}

static void describe(struct controller *c, const struct metadata *m, const struct rescue *r,
                     Mr__SitePromotion *out) {
    char ***names[LISTS] = {&out->affected, &out->empty, &out->waiting};
    size_t *counts[LISTS] = {&out->n_affected, &out->n_empty, &out->n_waiting}, bytes[LISTS] = {0};
    out->mailboxes = metadata_mailboxes_count(m);
    for (int k = 0; k < LISTS; k++)
        *names[k] = controller_part(c, out->mailboxes * sizeof(char *));
    for (const struct metadata_mailbox *b = NULL; (b = metadata_mailbox_next(m, b ? b->id : 0));) {
        bool in_list[LISTS] = {0}, unlisted = false;
        for (uint32_t i = 0; i < b->partitions_count; i++)
            judge(c, m, r, metadata_partition(m, b->partitions[i]), in_list, &out->safe_point_us);
        for (int k = 0; k < LISTS; k++) {
            if (in_list[k] && (bytes[k] += strlen(b->name)) <= LIST_BYTES_MAX)
                (*names[k])[(*counts[k])++] = (char *)b->name;
            else
                unlisted |= in_list[k];
        }
        out->unlisted += unlisted;
    }
    usec_t age = c->calls->wall(c->host) - out->safe_point_us;
    out->safe_age_us = out->safe_point_us && age > 0 ? age : 0;
}

/* ---- the proposal ---- */

struct metadata *promotion_metadata(struct controller *c) {
    struct metadata *m = metadata_new();
    struct encoder e = {0};
    metadata_encode(c->metadata, &e);
    struct decoder d = decoder_of(e.data, e.size);
    CHECK(metadata_restore(m, &d, &(struct metadata_changes){0}));
    encoder_free(&e);
    if (group_apply_rest(c->logs.journal, m) == ERR_VERSION)
        controller_give_up(c, TEXT_UNREADABLE_COMMAND, (unsigned long long)metadata_index(m) + 1);
    return m;
}

/* Those that are heard come first. */
static struct replica_set voters_of(const struct controller *c, const struct node_set *nodes) {
    struct replica_set voters = {.count = 1, .members = {c->self}};
    for (size_t i = 0; i < 2 * nodes->count && voters.count < election_voters_wanted(nodes->count); i++) {
        member_t m = nodes->controllers[i % nodes->count];
        if (m && !replica_set_has(&voters, m) && (i >= nodes->count || promotion_ballot_of(c, m)))
            voters.members[voters.count++] = m;
    }
    return voters;
}

struct body *promotion_plan(struct controller *c, uint32_t generation, const struct node_set *nodes) {
    struct metadata *m = promotion_metadata(c);
    struct rescue r = {.kept = nodes, .generation = generation};
    struct replica_set voters = voters_of(c, nodes);
    struct encoder e = {0};
    Mr__SitePromotion *loss = NEW(site_promotion, .generation = generation);
    add_shards(c, m, &r, loss);
    if (r.shards_count) {
        describe(c, m, &r, loss);
        uint8_t *packed = controller_part(c, mr__site_promotion__get_packed_size(loss));
        encode_bytes(&e, packed, mr__site_promotion__pack(loss, packed));
        metadata_keep_only(m, &r);
        group_encode_start(m, replica_promise(c->replica), &voters, &e);
    }
    controller_sent(c);
    metadata_free(m);
    return e.size ? encoder_body(&e) : NULL;
}
