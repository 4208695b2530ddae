// SPDX-License-Identifier: Apache-2.0
/*
 * The checkpoint: format, index, cluster, nodes, mailboxes with their partitions, drops. Everything is
 * ordered by id, so that equal states have equal bytes.
 *
 * To change it: bump METADATA_FORMAT, keep the old reader, and add the old writer's output to
 * tests/unit/cluster/fixture_v*.h. Keep the old writer too: format_of() chooses the format of
 * the metadata's level, which the release that wrote them can read.
 *
 * Format 1 had no `made` of subscriptions, format 2 no `operation` of nodes and mailboxes, format 3 no
 * release level, format 4 no users, format 5 no exchanges, format 6 no `paused` and `used`, format 7 no
 * results of requests, format 8 no policies and declarations, format 9 no virtual hosts and sites.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata/metadata_private.h"

/* The flags of a mailbox. From STORED_LINGERING on, the number of its lingering may follow them. */
enum { MAILBOX_FLAG_USED = 1, MAILBOX_FLAG_HAS_LINGERED = 2 };

static uint8_t format_of(const struct metadata *m) {
    if (m->level >= STORED_VHOST_RECORDS)
        return METADATA_FORMAT;
    if (m->level >= STORED_MAILBOX_LIFETIMES)
        return m->level >= STORED_DECLARATIONS ? 9 : 7;
    return m->level >= STORED_USERS ? 6 : m->level >= STORED_OPERATION_IDS ? 4 : 2;
}

bool metadata_keeps_owner_run(const struct metadata *m, const struct metadata_mailbox *b) {
    return past_has_owner_runs(m) && b->settings.owner[0];
}

static void mailbox_encode(const struct metadata *m, const struct metadata_mailbox *b, struct encoder *e) {
    uint8_t format = format_of(m);
    encode_varint(e, b->id);
    encode_string(e, b->name);
    settings_encode(&b->settings, e);
    encode_varint(e, b->partitions_count);
    for (uint32_t i = 0; i < b->partitions_count; i++)
        encode_varint(e, b->partitions[i]);
    encode_varint(e, b->subscriptions_count);
    for (uint32_t i = 0; i < b->subscriptions_count; i++) {
        encode_string(e, b->subscriptions[i].name);
        encode_varint(e, b->subscriptions[i].from);
        encode_varint(e, b->subscriptions[i].value);
        encode_varint(e, b->subscriptions[i].made);
        if (format > 6)
            encode_u8(e, b->subscriptions[i].paused);
    }
    if (format > 2)
        encode_varint(e, b->operation);
    if (format > 6)
        encode_u8(e, (b->used ? MAILBOX_FLAG_USED : 0) | (b->lingering ? MAILBOX_FLAG_HAS_LINGERED : 0));
    if (b->lingering)
        encode_varint(e, b->lingering);
    if (metadata_keeps_owner_run(m, b))
        owner_run_encode(b->owner_run, e);
    if (format > 8)
        encode_bytes(e, b->declaration, b->declaration_size);
}

void metadata_encode(const struct metadata *m, struct encoder *e) {
    uint8_t format = format_of(m);
    encode_u8(e, format);
    encode_varint(e, m->index);
    encode_string(e, m->cluster);
    encode_u64(e, m->cluster_id);
    encode_varint(e, m->next_mailbox);
    encode_varint(e, m->next_partition);
    if (format > 3)
        encode_varint(e, m->level);
    if (format > 6)
        encode_u8(e, m->balancing_paused);
    encode_varint(e, m->nodes_count);
    for (size_t i = 0; i < m->nodes_count; i++) {
        encode_u8(e, (uint8_t)m->nodes[i].state);
        node_info_encode(&m->nodes[i].info, e);
        if (format > 2)
            encode_varint(e, m->nodes[i].operation);
    }
    encode_varint(e, m->partitions_count);
    for (size_t i = 0; i < m->partitions_count; i++) {
        const struct metadata_partition *p = m->partitions[i];
        encode_varint(e, p->id);
        encode_varint(e, p->mailbox);
        encode_varint(e, p->number);
        encode_varint(e, p->crashes);
        encode_varint(e, p->crash_number);
        replica_record_encode(&p->record, e);
    }
    encode_varint(e, m->mailboxes_count);
    for (size_t i = 0; i < m->mailboxes_count; i++)
        mailbox_encode(m, &m->mailboxes[i]->mailbox, e);
    encode_varint(e, m->drops_count);
    for (size_t i = 0; i < m->drops_count; i++) {
        encode_varint(e, m->drops[i].partition);
        encode_u64(e, m->drops[i].member);
        encode_varint(e, m->drops[i].epoch);
        encode_u8(e, m->drops[i].removed);
    }
    if (format > 4)
        users_encode_at(&m->users, m->level, e);
    if (format > 5)
        exchanges_encode_at(&m->exchanges, m->level, e);
    if (format > 7)
        metadata_requests_encode(m, e);
    if (format > 8) {
        policies_encode_at(&m->policies.all, m->level, 0, e);
        encode_varint(e, m->policies.all.walk.version);
        encode_varint(e, m->policies.all.walk.next);
    }
    if (format > 9)
        policies_encode_walks(&m->policies, e);
    if (format > 9)
        vhosts_encode(&m->vhosts, e);
    if (format > 9)
        sites_encode(&m->sites, e);
}

/* Format 3 has no release level: it was the first one, which has no operations. */
static uint64_t restore_operation(uint8_t format, struct decoder *d) {
    uint64_t operation = format > 2 ? decode_varint(d) : 0;
    return format > 3 ? operation : 0;
}

static bool restore_nodes(struct metadata *m, uint8_t format, struct decoder *d) {
    uint64_t count = decode_varint(d);
    if (count > METADATA_NODES_MAX)
        return false;
    for (uint64_t i = 0; i < count; i++) {
        xgrow(&m->nodes, &m->nodes_capacity, m->nodes_count + 1, sizeof *m->nodes);
        struct metadata_node *n = &m->nodes[m->nodes_count];
        *n = (struct metadata_node){.id = m->next_node};
        uint8_t state = decode_u8(d);
        if (state > NODE_LEAVING || !node_info_decode(d, &n->info))
            return false;
        n->operation = restore_operation(format, d);
        n->state = state;
        m->next_node++;
        m->nodes_count++;
    }
    metadata_index_members(m);
    return true;
}

static bool restore_partitions(struct metadata *m, struct decoder *d) {
    uint64_t count = decode_varint(d), last = 0;
    for (uint64_t i = 0; i < count && !d->failed; i++) {
        struct metadata_partition p = {.id = decode_varint(d)};
        p.mailbox = decode_varint(d);
        p.number = (uint32_t)decode_varint(d);
        p.crashes = (uint32_t)decode_varint(d);
        p.crash_number = decode_varint(d);
        if (!replica_record_decode(d, &p.record) || p.id <= last || p.id >= m->next_partition)
            return false;
        last = p.id;
        struct metadata_partition *kept = xmalloc(sizeof *kept);
        *kept = p;
        metadata_insert_partition(m, kept);
    }
    return !d->failed;
}

static bool restore_declaration(struct decoder *d, struct metadata_mailbox *b) {
    struct declaration unused;
    const uint8_t *bytes = decode_bytes(d, &b->declaration_size);
    if (b->declaration_size)
        b->declaration = memcpy(xmalloc(b->declaration_size), bytes, b->declaration_size);
    return declaration_decode(bytes, b->declaration_size, &b->settings, &unused);
}

static bool restore_mailbox(struct metadata *m, uint8_t format, struct decoder *d,
                            struct metadata_mailbox *b) {
    b->id = decode_varint(d);
    decode_string(d, b->name, sizeof b->name);
    if (!settings_decode(d, &b->settings))
        return false;
    uint64_t partitions = decode_varint(d);
    if (partitions > MAILBOX_PARTITIONS_MAX)
        return false;
    b->partitions_count = (uint32_t)partitions;
    b->partitions = xcalloc(partitions + 1, sizeof *b->partitions);
    for (uint32_t i = 0; i < b->partitions_count; i++) {
        b->partitions[i] = decode_varint(d);
        const struct metadata_partition *p = metadata_partition(m, b->partitions[i]);
        if (!p || p->mailbox != b->id || p->number != i)
            return false;
    }
    uint64_t subscriptions = decode_varint(d);
    if (subscriptions > MAILBOX_SUBSCRIPTIONS_MAX)
        return false;
    b->subscriptions_count = (uint32_t)subscriptions;
    b->subscriptions = xcalloc(subscriptions + 1, sizeof *b->subscriptions);
    for (uint32_t i = 0; i < b->subscriptions_count; i++) {
        decode_string(d, b->subscriptions[i].name, sizeof b->subscriptions[i].name);
        b->subscriptions[i].from = (uint32_t)decode_varint(d);
        b->subscriptions[i].value = decode_varint(d);
        b->subscriptions[i].made = format > 1 ? decode_varint(d) : 0;
        b->subscriptions[i].paused = format > 6 && decode_u8(d);
    }
    b->operation = restore_operation(format, d);
    uint8_t flags = format > 6 ? decode_u8(d) : 0;
    b->used = flags & MAILBOX_FLAG_USED;
    if (flags & MAILBOX_FLAG_HAS_LINGERED && m->level >= STORED_LINGERING)
        b->lingering = decode_varint(d);
    if (metadata_keeps_owner_run(m, b))
        b->owner_run = owner_run_decode(d);
    return (format < 9 || restore_declaration(d, b)) && !d->failed && b->id < m->next_mailbox;
}

static bool restore_mailboxes(struct metadata *m, uint8_t format, struct decoder *d) {
    uint64_t count = decode_varint(d), last = 0;
    for (uint64_t i = 0; i < count && !d->failed; i++) {
        struct mailbox_slot *slot = xcalloc(1, sizeof *slot);
        if (!restore_mailbox(m, format, d, &slot->mailbox) || slot->mailbox.id <= last ||
            metadata_slot_named(m, slot->mailbox.name)) {
            free(slot->mailbox.partitions);
            free(slot->mailbox.subscriptions);
            free(slot->mailbox.declaration);
            free(slot);
            return false;
        }
        last = slot->mailbox.id;
        metadata_insert_mailbox(m, slot);
    }
    return !d->failed;
}

static bool restore_drops(struct metadata *m, struct decoder *d) {
    uint64_t count = decode_varint(d);
    for (uint64_t i = 0; i < count && !d->failed; i++) {
        struct metadata_drop drop = {.partition = decode_varint(d)};
        drop.member = decode_u64(d);
        drop.epoch = decode_varint(d);
        drop.removed = decode_u8(d) != 0;
        metadata_drop_insert(m, &drop);
    }
    return !d->failed;
}

static bool restore_policies(struct metadata *m, uint8_t format, struct decoder *d) {
    bool valid = policies_decode(d, &m->policies);
    m->policies.all.walk.version = decode_varint(d);
    m->policies.all.walk.next = decode_varint(d);
    return valid && !d->failed && (format < 10 || policies_decode_walks(d, &m->policies));
}

static bool restore_vhosts(struct metadata *m, uint8_t format, struct decoder *d) {
    if (format > 9 && !vhosts_decode(d, &m->vhosts))
        return false;
    VHOSTS_EACH(&m->vhosts, v) {
        m->vhosts_deleting += v->deleting;
    }
    return true;
}

static bool restore_all(struct metadata *m, struct decoder *d) {
    uint8_t format = decode_u8(d);
    if (format < 1 || format > METADATA_FORMAT)
        return false;
    m->index = decode_varint(d);
    decode_string(d, m->cluster, sizeof m->cluster);
    m->cluster_id = decode_u64(d);
    m->next_mailbox = decode_varint(d);
    m->next_partition = decode_varint(d);
    m->level = format > 3 ? (uint32_t)decode_varint(d) : LEVEL_FIRST;
    m->balancing_paused = format > 6 && decode_u8(d);
    return !d->failed && restore_nodes(m, format, d) && restore_partitions(m, d) &&
           restore_mailboxes(m, format, d) && restore_drops(m, d) &&
           (format < 5 || users_decode(d, &m->users)) && (format < 6 || exchanges_decode(d, &m->exchanges)) &&
           (format < 8 || metadata_requests_restore(m, d)) &&
           (format < 9 || restore_policies(m, format, d)) && restore_vhosts(m, format, d) &&
           (format < 10 || sites_decode(d, &m->sites));
}

bool metadata_restore(struct metadata *m, struct decoder *d, struct metadata_changes *changes) {
    metadata_clear(m);
    changes->everything = true;
    if (restore_all(m, d))
        return true;
    metadata_clear(m);
    return false;
}
