// SPDX-License-Identifier: Apache-2.0
#include "cluster/metadata/metadata.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata_private.h"

struct metadata *metadata_new(void) {
    struct metadata *m = xcalloc(1, sizeof *m);
    metadata_clear(m);
    return m;
}

static void mailbox_slot_free(struct mailbox_slot *s) {
    free(s->mailbox.partitions);
    free(s->mailbox.subscriptions);
    free(s->mailbox.declaration);
    free(s);
}

void metadata_clear(struct metadata *m) {
    HASH_CLEAR(hh, m->names);
    for (size_t i = 0; i < m->mailboxes_count; i++)
        mailbox_slot_free(m->mailboxes[i]);
    for (size_t i = 0; i < m->partitions_count; i++)
        free(m->partitions[i]);
    HASH_FREE_ALL(m->members, free);
    HASH_FREE_ALL(m->loads, free);
    HASH_FREE_ALL(m->dead_letters, free);
    free(m->nodes);
    free(m->mailboxes);
    free(m->partitions);
    free(m->drops);
    vhosts_free(&m->vhosts);
    metadata_contents_clear(m);
    users_free(&m->users);
    exchanges_free(&m->exchanges);
    policies_free(&m->policies);
    metadata_requests_clear(m);
    *m = (struct metadata){.level = LEVEL_FIRST, .next_node = 1, .next_mailbox = 1, .next_partition = 1};
}

void metadata_free(struct metadata *m) {
    if (!m)
        return;
    metadata_clear(m);
    free(m);
}

/* ---- changes ---- */

void metadata_changes_clear(struct metadata_changes *c) {
    c->everything = c->users = c->exchanges = c->balancing = c->settings = c->sites = c->level = false;
    c->nodes_count = c->mailboxes_count = c->partitions_count = c->drops_count = c->vhosts_count = 0;
}

void metadata_changes_free(struct metadata_changes *c) {
    free(c->nodes);
    free(c->mailboxes);
    free(c->partitions);
    free(c->drops);
    free(c->vhosts);
    *c = (struct metadata_changes){0};
}

void metadata_changed_node(struct metadata_changes *c, uint32_t id) {
    xgrow(&c->nodes, &c->nodes_capacity, c->nodes_count + 1, sizeof *c->nodes);
    c->nodes[c->nodes_count++] = id;
}

void metadata_changed_mailbox(struct metadata_changes *c, uint64_t id) {
    xgrow(&c->mailboxes, &c->mailboxes_capacity, c->mailboxes_count + 1, sizeof *c->mailboxes);
    c->mailboxes[c->mailboxes_count++] = id;
}

void metadata_changed_partition(struct metadata_changes *c, uint64_t id) {
    xgrow(&c->partitions, &c->partitions_capacity, c->partitions_count + 1, sizeof *c->partitions);
    c->partitions[c->partitions_count++] = id;
}

void metadata_changed_drop(struct metadata_changes *c, const struct metadata_drop *d) {
    xgrow(&c->drops, &c->drops_capacity, c->drops_count + 1, sizeof *c->drops);
    c->drops[c->drops_count++] = *d;
}

/* ---- tables ---- */

struct mailbox_slot *metadata_slot_named(const struct metadata *m, const char *name) {
    struct mailbox_slot *s;
    HASH_FIND_STR(m->names, name, s);
    return s;
}

/* First position whose id is >= id.
 * A walk asks for one item after the other, so first try the place after the last result. */
static size_t mailbox_at(const struct metadata *m, uint64_t id) {
    static _Thread_local size_t last;
    size_t high = m->mailboxes_count;
    if (last + 1 < high && m->mailboxes[last]->mailbox.id < id && id <= m->mailboxes[last + 1]->mailbox.id)
        return ++last;
    return last = LOWER_BOUND(i, 0, high, m->mailboxes[i]->mailbox.id < id);
}

static size_t partition_at(const struct metadata *m, uint64_t id) {
    static _Thread_local size_t last;
    size_t high = m->partitions_count;
    if (last + 1 < high && m->partitions[last]->id < id && id <= m->partitions[last + 1]->id)
        return ++last;
    return last = LOWER_BOUND(i, 0, high, m->partitions[i]->id < id);
}

void metadata_insert_mailbox(struct metadata *m, struct mailbox_slot *slot) {
    m->large_declarations_bytes += large_declaration_bytes(&slot->mailbox);
    CHECK(m->mailboxes_count == 0 || m->mailboxes[m->mailboxes_count - 1]->mailbox.id < slot->mailbox.id);
    xgrow(&m->mailboxes, &m->mailboxes_capacity, m->mailboxes_count + 1, sizeof(void *));
    m->mailboxes[m->mailboxes_count++] = slot;
    HASH_ADD_STR(m->names, mailbox.name, slot);
    metadata_contents_add(m, slot);
    metadata_dead_letter_count(m, slot->mailbox.settings.dead_letter, 1);
}

static void load_count(struct metadata *m, member_t member, int leaders, int replicas) {
    struct member_load *l;
    HASH_FIND(hh, m->loads, &member, sizeof member, l);
    if (!l) {
        l = xcalloc(1, sizeof *l);
        l->member = member;
        HASH_ADD(hh, m->loads, member, sizeof l->member, l);
    }
    l->leaders += (uint32_t)leaders;
    l->replicas += (uint32_t)replicas;
    if (l->leaders || l->replicas)
        return;
    HASH_DEL(m->loads, l);
    free(l);
}

void metadata_load_count(struct metadata *m, const struct replica_record *r, int by) {
    load_count(m, r->leader, by, 0);
    for (uint32_t i = 0; i < r->current.count; i++)
        load_count(m, r->current.members[i], 0, by);
    for (uint32_t i = 0; i < r->learners.count; i++)
        if (!replica_set_has(&r->current, r->learners.members[i]))
            load_count(m, r->learners.members[i], 0, by);
    if (r->standby && !replica_set_has(&r->current, r->standby) && !replica_set_has(&r->learners, r->standby))
        load_count(m, r->standby, 0, by);
}

void metadata_member_load(const struct metadata *m, member_t member, uint32_t *leaders, uint32_t *replicas) {
    const struct member_load *l;
    HASH_FIND(hh, m->loads, &member, sizeof member, l);
    *leaders = l ? l->leaders : 0;
    *replicas = l ? l->replicas : 0;
}

void metadata_insert_partition(struct metadata *m, struct metadata_partition *p) {
    CHECK(m->partitions_count == 0 || m->partitions[m->partitions_count - 1]->id < p->id);
    xgrow(&m->partitions, &m->partitions_capacity, m->partitions_count + 1, sizeof(void *));
    m->partitions[m->partitions_count++] = p;
    metadata_load_count(m, &p->record, 1);
}

void metadata_remove_mailbox(struct metadata *m, struct mailbox_slot *slot) {
    size_t at = mailbox_at(m, slot->mailbox.id);
    metadata_dead_letter_count(m, slot->mailbox.settings.dead_letter, -1);
    HASH_DEL(m->names, slot);
    m->large_declarations_bytes -= large_declaration_bytes(&slot->mailbox);
    metadata_contents_remove(m, slot);
    m->mailboxes_count--;
    memmove(m->mailboxes + at, m->mailboxes + at + 1, (m->mailboxes_count - at) * sizeof(void *));
    mailbox_slot_free(slot);
}

void metadata_remove_partition(struct metadata *m, uint64_t id) {
    size_t at = partition_at(m, id);
    metadata_load_count(m, &m->partitions[at]->record, -1);
    free(m->partitions[at]);
    m->partitions_count--;
    memmove(m->partitions + at, m->partitions + at + 1, (m->partitions_count - at) * sizeof(void *));
}

static void member_add(struct metadata *m, member_t member, size_t node, int shard) {
    struct member_slot *s;
    HASH_FIND(hh, m->members, &member, sizeof member, s);
    if (member == 0 || s)
        return;
    s = xcalloc(1, sizeof *s);
    *s = (struct member_slot){.member = member, .node = node, .shard = shard};
    HASH_ADD(hh, m->members, member, sizeof s->member, s);
}

void metadata_index_members(struct metadata *m) {
    HASH_FREE_ALL(m->members, free);
    for (size_t i = 0; i < m->nodes_count; i++) {
        const struct metadata_node *n = &m->nodes[i];
        if (n->state == NODE_LEFT)
            continue;
        member_add(m, n->info.controller, i, -1);
        for (uint32_t s = 0; s < n->info.shards_count; s++)
            member_add(m, n->info.shards[s], i, (int)s);
    }
}

void metadata_dead_letter_count(struct metadata *m, const char *name, int by) {
    if (name[0] == 0)
        return;
    struct dead_letter_slot *s;
    HASH_FIND_STR(m->dead_letters, name, s);
    if (!s) {
        s = xcalloc(1, sizeof *s);
        strcpy(s->name, name);
        HASH_ADD_STR(m->dead_letters, name, s);
    }
    s->users += (uint32_t)by;
    if (s->users == 0) {
        HASH_DEL(m->dead_letters, s);
        free(s);
    }
}

static int drop_compare(const struct metadata_drop *d, uint64_t partition, member_t member) {
    if (d->partition != partition)
        return d->partition < partition ? -1 : 1;
    return d->member < member ? -1 : d->member > member;
}

static size_t drop_at(const struct metadata *m, uint64_t partition, member_t member) {
    return LOWER_BOUND(i, 0, m->drops_count, drop_compare(&m->drops[i], partition, member) < 0);
}

size_t metadata_drop_first(const struct metadata *m, uint64_t partition) {
    return drop_at(m, partition, 0);
}

void metadata_drop_insert(struct metadata *m, const struct metadata_drop *d) {
    size_t at = drop_at(m, d->partition, d->member);
    if (at == m->drops_count || drop_compare(&m->drops[at], d->partition, d->member) != 0) {
        xgrow(&m->drops, &m->drops_capacity, m->drops_count + 1, sizeof *m->drops);
        memmove(m->drops + at + 1, m->drops + at, (m->drops_count - at) * sizeof *m->drops);
        m->drops_count++;
    }
    m->drops[at] = *d;
}

bool metadata_drop_remove(struct metadata *m, uint64_t partition, member_t member) {
    size_t at = drop_at(m, partition, member);
    if (at == m->drops_count || drop_compare(&m->drops[at], partition, member) != 0)
        return false;
    m->drops_count--;
    memmove(m->drops + at, m->drops + at + 1, (m->drops_count - at) * sizeof *m->drops);
    return true;
}

/* ---- questions ---- */

uint64_t metadata_next_mailbox(const struct metadata *m) {
    return m->next_mailbox;
}

uint64_t metadata_next_partition(const struct metadata *m) {
    return m->next_partition;
}

uint64_t metadata_index(const struct metadata *m) {
    return m->index;
}

const char *metadata_cluster(const struct metadata *m) {
    return m->cluster;
}

uint64_t metadata_cluster_id(const struct metadata *m) {
    return m->cluster_id;
}

bool metadata_balancing_paused(const struct metadata *m) {
    return m->balancing_paused;
}

uint32_t metadata_level(const struct metadata *m) {
    return m->level;
}

const struct users *metadata_users(const struct metadata *m) {
    return &m->users;
}

const struct exchanges *metadata_exchanges(const struct metadata *m) {
    return &m->exchanges;
}

size_t metadata_nodes_count(const struct metadata *m) {
    return m->nodes_count;
}

const struct metadata_node *metadata_node_at(const struct metadata *m, size_t i) {
    return &m->nodes[i];
}

const struct metadata_node *metadata_node(const struct metadata *m, uint32_t id) {
    /* ids are sequential, and entries are never removed */
    return id >= 1 && id <= m->nodes_count ? &m->nodes[id - 1] : NULL;
}

const struct metadata_node *metadata_node_named(const struct metadata *m, const char *name) {
    for (size_t i = 0; i < m->nodes_count; i++) {
        if (strcmp(m->nodes[i].info.name, name) == 0)
            return &m->nodes[i];
    }
    return NULL;
}

const struct metadata_node *metadata_node_of(const struct metadata *m, member_t member, int *shard) {
    struct member_slot *s;
    HASH_FIND(hh, m->members, &member, sizeof member, s);
    if (!s)
        return NULL;
    if (shard)
        *shard = s->shard;
    return &m->nodes[s->node];
}

size_t metadata_nodes_in(const struct metadata *m) {
    size_t n = 0;
    for (size_t i = 0; i < m->nodes_count; i++)
        n += m->nodes[i].state != NODE_LEFT;
    return n;
}

size_t metadata_nodes_home(const struct metadata *m) {
    return metadata_site_size(m, metadata_home_site(m)).nodes;
}

size_t metadata_nodes_usable(const struct metadata *m) {
    return metadata_site_size(m, metadata_home_site(m)).usable;
}

uint64_t metadata_node_holds(const struct metadata *m, const struct metadata_node *n) {
    uint64_t held = 0;
    for (size_t i = 0; i < m->partitions_count; i++) {
        bool holds = false;
        for (uint32_t s = 0; s < n->info.shards_count && !holds; s++)
            holds = metadata_holds(&m->partitions[i]->record, n->info.shards[s]);
        held += holds;
    }
    return held;
}

size_t metadata_mailboxes_count(const struct metadata *m) {
    return m->mailboxes_count;
}

const struct metadata_mailbox *metadata_mailbox(const struct metadata *m, uint64_t id) {
    size_t at = mailbox_at(m, id);
    return at < m->mailboxes_count && m->mailboxes[at]->mailbox.id == id ? &m->mailboxes[at]->mailbox : NULL;
}

const struct metadata_mailbox *metadata_mailbox_named(const struct metadata *m, const char *name) {
    struct mailbox_slot *s = metadata_slot_named(m, name);
    return s ? &s->mailbox : NULL;
}

const struct metadata_mailbox *metadata_mailbox_next(const struct metadata *m, uint64_t after) {
    size_t at = mailbox_at(m, after + 1);
    return at < m->mailboxes_count ? &m->mailboxes[at]->mailbox : NULL;
}

size_t metadata_partitions_count(const struct metadata *m) {
    return m->partitions_count;
}

struct metadata_partition *metadata_partition_mutable(const struct metadata *m, uint64_t id) {
    size_t at = partition_at(m, id);
    return at < m->partitions_count && m->partitions[at]->id == id ? m->partitions[at] : NULL;
}

const struct metadata_partition *metadata_partition(const struct metadata *m, uint64_t id) {
    return metadata_partition_mutable(m, id);
}

const struct metadata_partition *metadata_partition_next(const struct metadata *m, uint64_t after) {
    size_t at = partition_at(m, after + 1);
    return at < m->partitions_count ? m->partitions[at] : NULL;
}

bool metadata_quarantined(const struct metadata_partition *p) {
    return p->crashes >= METADATA_CRASHES_MAX;
}

size_t metadata_drops_count(const struct metadata *m) {
    return m->drops_count;
}

const struct metadata_drop *metadata_drop_at(const struct metadata *m, size_t i) {
    return &m->drops[i];
}

const struct metadata_drop *metadata_drop_find(const struct metadata *m, uint64_t partition,
                                               member_t member) {
    size_t at = drop_at(m, partition, member);
    return at < m->drops_count && drop_compare(&m->drops[at], partition, member) == 0 ? &m->drops[at] : NULL;
}

bool metadata_volatile(const struct metadata *m, const struct metadata_partition *p) {
    return metadata_mailbox(m, p->mailbox)->settings.durability == DURABILITY_NONE;
}

uint32_t metadata_survivors(const struct metadata *m, const struct replica_set *set) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < set->count; i++)
        count += metadata_node_of(m, set->members[i], NULL) != NULL;
    return count;
}

uint32_t metadata_replicas(const struct metadata *m, const struct mailbox_settings *s) {
    size_t usable = metadata_nodes_usable(m);
    /* Two replicas pause while either is down, which only a copy of the messages is worth. */
    bool two_keep_copies = s->durability != DURABILITY_NONE && m->level >= STORED_SAFE_DEFAULTS;
    if (usable == 0 || (metadata_nodes_home(m) < 3 && !two_keep_copies))
        return 1;
    return s->replicas < usable ? s->replicas : (uint32_t)usable;
}
