// SPDX-License-Identifier: Apache-2.0
#include "controller/core/requests/capacity.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "config/memory.h"
#include "controller/core/requests/layer.h"
#include "model/vhost_share.h"

enum { SUBSCRIPTION_BYTES = 2 << 10 /* in each replica */ };

#define TEXT_TABLE_SHARE "vhost '%.64s' has %zu exchanges and %zu bindings, its share of "

/* 0: not known. */
static uint64_t memory_limit_of(struct controller *c, const struct metadata_node *n) {
    const struct peer *p = controllers_named(c, n->info.name);
    if (n->info.controller == c->self)
        return c->config->memory_bytes_max;
    return p && p->heartbeat ? p->heartbeat->memory_limit_bytes : 0;
}

static uint32_t further_gateways(struct controller *c, const struct metadata_node *n) {
    const struct peer *p = controllers_named(c, n->info.name);
    uint32_t count = n->info.controller == c->self ? c->config->gateways
                     : p && p->heartbeat           ? p->heartbeat->gateways
                                                   : 0;
    return count > 1 && count <= CONFIG_FRONTS_MAX ? count - 1 : 0;
}

/* `total` includes `own`. */
static bool exceeds_share(uint64_t own, uint64_t total, uint64_t capacity) {
    return own > vhost_share(capacity, total - own);
}

/* The name of the host if it has a share; otherwise NULL. */
static const char *host_with_share(const struct metadata *m, const char *stored_name) {
    const struct vhost *host = metadata_vhost(m, stored_name);
    return host && metadata_has_shares(m) ? host->name : NULL;
}

/* ---- exchanges and bindings ---- */

/* Each node has copies of the table. They may have 3/8 of its memory, or the size of a small table. */
static enum err check_table(struct controller *c, const struct exchange_change *change,
                            struct err_detail *detail) {
    const struct exchanges *x = metadata_exchanges(c->metadata);
    const struct exchanges_usage own = exchanges_usage_of(x, change->exchange);
    const char *host = host_with_share(c->metadata, change->exchange);
    size_t items = x->count + x->bindings_count;
    bool is_large = exchanges_outgrow_small(x, change);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        uint64_t capacity = memory_limit_of(c, n) / 8 * 3;
        if (!capacity || n->state == NODE_LEFT || metadata_stands_by(c->metadata, n))
            continue;
        uint64_t copies = exchanges_node_copies(n->info.shards_count + further_gateways(c, n));
        if (is_large && x->memory * copies >= capacity)
            return err_set(detail, ERR_FULL,
                           "too many exchanges and bindings: node %s has no memory for more than %zu; delete "
                           "some, or raise limits.memory",
                           n->info.name, items);
        if (host && exceeds_share(own.memory, x->memory, capacity / copies))
            return err_set(detail, ERR_LIMIT,
                           TEXT_TABLE_SHARE "the memory of node %s; delete some, or raise limits.memory",
                           host, own.exchanges, own.bindings, n->info.name);
    }
    bool has_many = exceeds_share(own.exchanges + own.bindings, items, EXCHANGES_ITEMS_MAX) ||
                    exceeds_share(own.bytes, x->bytes, EXCHANGES_BYTES_MAX);
    if (host && has_many)
        return err_set(detail, ERR_LIMIT, TEXT_TABLE_SHARE "what a cluster can hold; delete some", host,
                       own.exchanges, own.bindings);
    return ERR_OK;
}

/* ---- partitions ---- */

/* The mailboxes of a host, with the new one. Counting visits all of them, so it is done only near a bound. */
struct host_count {
    uint64_t mailboxes, partitions;
    uint32_t *replicas; /* by node id; NULL: not counted yet */
};

static void count_replicas(const struct metadata *m, const struct replica_set *set, uint32_t weight,
                           uint32_t *by_node) {
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(m, set->members[i], NULL);
        if (n)
            by_node[n->id] += weight;
    }
}

static void count_mailbox(const struct metadata *m, const struct metadata_mailbox *b, uint32_t weight,
                          uint32_t *by_node) {
    for (uint32_t i = 0; i < b->partitions_count; i++)
        count_replicas(m, &metadata_partition(m, b->partitions[i])->record.current, weight, by_node);
}

/* Returns the replicas of the new mailbox by node id. The caller frees them. */
static uint32_t *new_replicas(const struct metadata *m, const struct command *create) {
    uint32_t *by_node = xcalloc(metadata_nodes_count(m) + 1, sizeof *by_node);
    for (uint32_t i = 0; i < create->mailbox_create.count; i++)
        count_replicas(m, &create->mailbox_create.placing[i].set, 1, by_node);
    return by_node;
}

static void count_host(const struct metadata *m, const struct command *create, struct host_count *own) {
    const struct metadata_mailbox *b;
    if (own->replicas)
        return;
    *own = (struct host_count){1, create->mailbox_create.count, new_replicas(m, create)};
    for (uint64_t after = 0; (b = metadata_mailbox_next_in(m, create->mailbox_create.name, after));
         after = b->id) {
        own->mailboxes++;
        own->partitions += b->partitions_count;
        count_mailbox(m, b, 1, own->replicas);
    }
}

/* Partitions take memory even while they are empty. They may have half of it. */
static enum err check_node(struct controller *c, const struct command *create, const struct metadata_node *n,
                           uint32_t added, struct host_count *own, struct err_detail *detail) {
    uint64_t capacity = memory_limit_of(c, n) / 2 / MEMORY_REPLICA_BYTES, total = added;
    if (!added || !capacity)
        return ERR_OK;
    for (uint32_t i = 0; i < n->info.shards_count; i++) {
        uint32_t leaders, replicas;
        metadata_member_load(c->metadata, n->info.shards[i], &leaders, &replicas);
        total += replicas;
    }
    if (total > capacity)
        return err_set(detail, ERR_FULL,
                       "node %s has memory for %" PRIu64
                       " partitions: delete mailboxes, add nodes, or raise limits.memory",
                       n->info.name, capacity);
    const char *host = host_with_share(c->metadata, create->mailbox_create.name);
    if (!host || total <= vhost_share(capacity, 0))
        return ERR_OK;
    count_host(c->metadata, create, own);
    if (!exceeds_share(own->replicas[n->id], total, capacity))
        return ERR_OK;
    return err_set(detail, ERR_LIMIT,
                   "vhost '%.64s' would have %u partitions on node %s, more than its share: delete "
                   "mailboxes, add nodes, or raise limits.memory",
                   host, own->replicas[n->id], n->info.name);
}

static enum err check_cluster(const struct metadata *m, const struct command *create, struct host_count *own,
                              struct err_detail *detail) {
    const char *host = host_with_share(m, create->mailbox_create.name);
    uint64_t mailboxes = metadata_mailboxes_count(m) + 1;
    uint64_t partitions = metadata_partitions_count(m) + create->mailbox_create.count;
    bool is_near = mailboxes > vhost_share(CLUSTER_MAILBOXES_MAX, 0) ||
                   partitions > vhost_share(CLUSTER_PARTITIONS_MAX, 0);
    if (!host || !is_near)
        return ERR_OK;
    count_host(m, create, own);
    if (exceeds_share(own->mailboxes, mailboxes, CLUSTER_MAILBOXES_MAX) ||
        exceeds_share(own->partitions, partitions, CLUSTER_PARTITIONS_MAX))
        return err_set(detail, ERR_LIMIT,
                       "vhost '%.64s' would have %" PRIu64 " mailboxes with %" PRIu64
                       " partitions, more than its share of what a cluster can hold: delete some",
                       host, own->mailboxes, own->partitions);
    return ERR_OK;
}

static enum err check_mailbox(struct controller *c, const struct command *create, struct err_detail *detail) {
    uint32_t *added = new_replicas(c->metadata, create);
    struct host_count own = {0};
    enum err err = check_cluster(c->metadata, create, &own, detail);
    for (size_t i = 0; err == ERR_OK && i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        err = check_node(c, create, n, added[n->id], &own, detail);
    }
    free(own.replicas);
    free(added);
    return err;
}

/* ---- subscriptions ---- */

/* MEMORY_REPLICA_BYTES includes the first subscription of a mailbox. */
static bool is_further_subscription(const struct metadata_mailbox *b, const char *name) {
    for (uint32_t i = 0; i < b->subscriptions_count; i++)
        if (strcmp(b->subscriptions[i].name, name) == 0)
            return false;
    return b->subscriptions_count > 0;
}

/* Further subscriptions are bounded only for hosts with a share, which is one of an eighth of a node's
 * memory. */
static enum err check_subscription(struct controller *c, const struct command *create,
                                   struct err_detail *detail) {
    const struct metadata *m = c->metadata;
    const struct metadata_mailbox *b = metadata_mailbox_named(m, create->subscription.mailbox);
    if (!b || !host_with_share(m, b->name) || !is_further_subscription(b, create->subscription.name))
        return ERR_OK;
    const struct vhost *host = metadata_vhost(m, b->name);
    size_t ids = metadata_nodes_count(m) + 1;
    uint32_t *added = xcalloc(3 * ids, sizeof *added), *own = added + ids, *others = own + ids;
    count_mailbox(m, b, 1, added);
    for (uint64_t after = 0; (b = metadata_mailbox_next(m, after)); after = b->id)
        if (b->subscriptions_count > 1)
            count_mailbox(m, b, b->subscriptions_count - 1,
                          vhost_contains(host->prefix, b->name) ? own : others);
    enum err err = ERR_OK;
    for (size_t i = 0; err == ERR_OK && i < metadata_nodes_count(m); i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        uint64_t capacity = memory_limit_of(c, n) / 8 / SUBSCRIPTION_BYTES;
        uint32_t wanted = own[n->id] + added[n->id];
        if (added[n->id] && capacity && wanted > vhost_share(capacity, others[n->id]))
            err = err_set(detail, ERR_LIMIT,
                          "vhost '%.64s' would have %u further subscriptions in the partitions on node %s, "
                          "more than its share: delete some, or raise limits.memory",
                          host->name, wanted, n->info.name);
    }
    free(added);
    return err;
}

enum err capacity_check(struct controller *c, const struct command *command, struct err_detail *detail) {
    const struct metadata *m = c->metadata;
    if (command->type == COMMAND_MAILBOX_CREATE && !metadata_mailbox_named(m, command->mailbox_create.name))
        return check_mailbox(c, command, detail);
    if (command->type == COMMAND_SUBSCRIPTION_CREATE)
        return check_subscription(c, command, detail);
    if (command->type == COMMAND_EXCHANGE && exchanges_would_grow(metadata_exchanges(m), &command->exchange))
        return check_table(c, &command->exchange, detail);
    return ERR_OK;
}
