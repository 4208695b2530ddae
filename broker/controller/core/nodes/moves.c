// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/moves.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"
#include "peering/replication.h"
#include "testing/mutation.h"

enum { PROVEN_MAX = 2 * CLUSTER_NODES_MAX, CONFIGURED_FIRST_US = 2000000 };
/* A lone node waits this many times `failure.rebuild_grace` for its original: longer than a reboot takes. */
enum { REPLACES_AFTER_GRACES = 10, REPLACES_AFTER_US_MIN = 20000000 };

/* ---- seeds: the addresses in `initial` and `join` ---- */

/* NULL: there are no more. */
static const char *seed_at(const struct config *config, size_t i) {
    if (i < config->initial_count)
        return config->initial[i].address.text;
    i -= config->initial_count;
    return i < config->join_count ? config->join[i].text : NULL;
}

static bool is_seed(const struct config *config, const char *address) {
    for (size_t i = 0; seed_at(config, i); i++)
        if (strcmp(seed_at(config, i), address) == 0)
            return true;
    return false;
}

static uint32_t seeds_checksum(const struct config *config) {
    uint32_t sum = 0;
    for (size_t i = 0; seed_at(config, i); i++)
        sum += crc32c(0, seed_at(config, i), strlen(seed_at(config, i)));
    return sum;
}

/* ---- the last address of each node, by the metadata and the log ---- */

struct last_addresses {
    struct last_address {
        char node[NODE_NAME_BYTES_MAX + 1], address[NODE_ADDRESS_BYTES_MAX + 1];
    } * items;
    size_t count, capacity;
    char own[NODE_ADDRESS_BYTES_MAX + 1]; /* of this disk; "": none */
};

static void note_address(struct controller *c, const struct node_info *node, void *ctx) {
    struct last_addresses *last = ctx;
    size_t i = 0;
    while (i < last->count && strcmp(last->items[i].node, node->name) != 0)
        i++;
    if (i == last->count)
        xgrow(&last->items, &last->capacity, ++last->count, sizeof *last->items);
    strcpy(last->items[i].node, node->name);
    strcpy(last->items[i].address, node->cluster_address);
    if (node->controller == c->self)
        strcpy(last->own, node->cluster_address);
}

/* The caller frees the items. */
static struct last_addresses last_addresses(struct controller *c) {
    struct last_addresses last = {0};
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        note_address(c, &metadata_node_at(c->metadata, i)->info, &last);
    group_visit_logged_nodes(c, note_address, &last);
    return last;
}

static bool is_last_address(const struct last_addresses *last, const char *address) {
    for (size_t i = 0; i < last->count; i++)
        if (strcmp(last->items[i].address, address) == 0)
            return true;
    return false;
}

static bool has_unknown_seed(const struct config *config, const struct last_addresses *last) {
    for (size_t i = 0; seed_at(config, i); i++)
        if (!is_last_address(last, seed_at(config, i)))
            return true;
    return false;
}

/* A copy may run at an address that a node has left. */
static void forget_left_addresses(struct moves *m, const struct last_addresses *last) {
    size_t kept = 0;
    for (size_t i = 0; i < m->proven_count; i++)
        if (is_last_address(last, m->proven[i]))
            memmove(m->proven[kept++], m->proven[i], sizeof *m->proven);
    m->proven_count = kept;
}

/* ---- the record ---- */

static void store(struct controller *c) {
    const struct moves *m = &c->moves;
    struct journal *j = c->logs.journal;
    struct journal_partition jp;
    struct encoder e = {0};
    encode_string(&e, c->config->advertise_cluster.text);
    encode_varint(&e, seeds_checksum(c->config));
    encode_varint(&e, m->proven_count);
    for (size_t i = 0; i < m->proven_count; i++)
        encode_string(&e, m->proven[i]);
    struct journal_checkpoint checkpoint = {.body = encoder_body(&e), .install = true};
    CHECK(journal_write_checkpoint(j, MOVES_ID, &checkpoint) == ERR_OK);
    body_drop(checkpoint.body);
    if (journal_get(j, MOVES_ID, &jp) && jp.damaged)
        journal_write_mended(j, MOVES_ID);
    journal_flush(j);
}

static char *new_place(struct moves *m) {
    xgrow(&m->proven, &m->proven_capacity, m->proven_count + 1, sizeof *m->proven);
    return m->proven[m->proven_count++];
}

/* False: the record is unreadable, or its proofs were made at another address or among other neighbours. */
static bool load(struct controller *c, bool names_strangers) {
    struct moves *m = &c->moves;
    char own[NODE_ADDRESS_BYTES_MAX + 1] = "";
    struct body *body;
    if (journal_load_checkpoint(c->logs.journal, MOVES_ID, &body) != ERR_OK)
        return false;
    struct decoder d = decoder_of(body->data, body->size);
    decode_string(&d, own, sizeof own);
    bool has_same_seeds = decode_varint(&d) == seeds_checksum(c->config);
    uint64_t count = decode_varint(&d);
    while (m->proven_count < MIN(count, PROVEN_MAX) && !d.failed)
        decode_string(&d, new_place(m), sizeof *m->proven);
    body_drop(body);
    if (d.failed || strcmp(own, c->config->advertise_cluster.text) != 0)
        return false;
    return has_same_seeds || !names_strangers;
}

void moves_open(struct controller *c) {
    struct moves *m = &c->moves;
    struct journal_partition jp;
    struct last_addresses last = last_addresses(c);
    bool names_strangers = last.own[0] && has_unknown_seed(c->config, &last);
    m->opened_at = controller_now(c);
    m->has_new_address = last.own[0] && strcmp(last.own, c->config->advertise_cluster.text) != 0;
    m->doubts = m->has_new_address || names_strangers || journal_get(c->logs.journal, MOVES_ID, &jp);
    if (m->doubts && !load(c, names_strangers)) {
        m->proven_count = 0;
        store(c);
    }
    forget_left_addresses(m, &last);
    free(last.items);
    if (m->has_new_address)
        controller_say(
            c, LOG_INFO,
            "this node has a new address, %s. In case it runs on a copy of another node's data, it stays "
            "apart from the addresses that it remembers until it has checked them",
            c->config->advertise_cluster.text);
}

void moves_free(struct moves *m) {
    free(m->proven);
}

/* ---- proven addresses ---- */

static bool is_proven(const struct controller *c, const char *address) {
    const struct moves *m = &c->moves;
    for (size_t i = 0; i < m->proven_count; i++)
        if (strcmp(m->proven[i], address) == 0)
            return true;
    return !m->doubts || strcmp(address, c->config->advertise_cluster.text) == 0;
}

void moves_prove(struct controller *c, const char *address) {
    if (!address[0] || is_proven(c, address))
        return;
    if (c->moves.proven_count >= PROVEN_MAX) {
        struct last_addresses last = last_addresses(c);
        forget_left_addresses(&c->moves, &last);
        free(last.items);
    }
    snprintf(new_place(&c->moves), sizeof *c->moves.proven, "%s", address);
    store(c);
    shards_refresh(c);
    c->map_changed = c->members_changed = true;
}

bool moves_trusts(const struct controller *c, const struct metadata_node *n) {
    return is_proven(c, n->info.cluster_address) || MUTATED(remembered_shards_dialled);
}

/* ---- dialling controllers ---- */

bool moves_seeks(const struct controller *c) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    bool is_recorded = own && strcmp(own->info.cluster_address, c->config->advertise_cluster.text) == 0;
    return c->moves.has_new_address && !is_recorded;
}

/* Whoever gives a node a new address also checks its seeds. Otherwise they may be outdated. */
bool moves_must_ask(const struct controller *c, const char *address) {
    if (c->moves.replaces || is_proven(c, address) || MUTATED(remembered_controllers_joined))
        return false;
    return !(c->moves.has_new_address && is_seed(c->config, address));
}

static bool is_initial(const struct config *config, const char *node) {
    for (size_t i = 0; i < config->initial_count; i++)
        if (strcmp(config->initial[i].name, node) == 0)
            return true;
    return false;
}

/* The nodes of a copy find each other first, which also keeps apart a copy that is as new as its original. */
bool moves_may_dial(const struct peer *p, const char *address) {
    const struct controller *c = p->controller;
    if (!address[0] || !moves_must_ask(c, address))
        return true;
    if (strcmp(p->avoided, address) == 0)
        return false;
    bool has_just_started = controller_now(c) - c->moves.opened_at < CONFIGURED_FIRST_US;
    return !(has_just_started && c->moves.has_new_address && is_initial(c->config, p->name));
}

static void stay_apart(struct peer *p, const char *address, const char *evidence) {
    struct controller *c = p->controller;
    char other[sizeof p->name + NODE_ADDRESS_BYTES_MAX + 16];
    if (strcmp(p->name, address) == 0)
        snprintf(other, sizeof other, "the node at %s", address);
    else
        snprintf(other, sizeof other, "node %s at %s", p->name, address);
    if (c->moves.has_new_address)
        controller_event(c, LOG_WARN, EVENT_OTHER_CLUSTER, p->name,
                         "this node runs on a copy of the data of node %s, and stays apart from %s: %s. "
                         "To replace the original instead, name that address in 'initial' or 'join'",
                         c->config->node, other, evidence);
    else
        controller_event(c, LOG_WARN, EVENT_OTHER_CLUSTER, p->name,
                         "this node stays apart from %s, because one of the two runs on a copy: %s", other,
                         evidence);
    snprintf(p->avoided, sizeof p->avoided, "%s", address);
    if (strcmp(p->address, address) == 0)
        controllers_set_address(c, p->name, "");
}

void moves_answered(struct peer *p, const char *address, const Mr__History *m) {
    if (m && marks_show_original(&p->controller->logs, m))
        stay_apart(p, address, "that node has met a later state of this node's data");
    else
        moves_prove(p->controller, address);
}

/* A copy that has found no other node is only a second node of its name, and ends like one. A node that has
 * kept its address gives way to nobody at an outdated seed. */
void moves_name_taken(struct peer *p, const char *address, const char *text) {
    struct controller *c = p->controller;
    bool is_outdated_seed = !c->moves.has_new_address && is_seed(c->config, address);
    if (!c->moves.proven_count && !is_outdated_seed)
        controllers_name_taken(c, text);
    else if (controllers_name_stays_taken(c))
        stay_apart(p, address, text);
}

/* A node from a snapshot looks like a copy if no node runs at any of its seeds. It counts as restored once no
 * other copy has called, and its name has not been in use, for a while. */
void moves_tick(struct controller *c) {
    struct moves *m = &c->moves;
    usec_t wait = MAX(REPLACES_AFTER_GRACES * c->config->rebuild_grace, REPLACES_AFTER_US_MIN);
    if (!m->has_new_address || m->replaces || m->proven_count)
        return;
    if (controller_now(c) - MAX(m->opened_at, c->name_taken_at) < wait)
        return;
    m->replaces = true;
    PEERS_EACH(c, p) {
        if (!p->avoided[0])
            continue;
        controller_say(c, LOG_WARN,
                       "no other copy has called, so this node tries to replace its original at %s",
                       p->avoided);
        controllers_set_address(c, p->name, p->avoided);
    }
}
