// SPDX-License-Identifier: Apache-2.0
#include "controller/core/moves.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "controller/core/core.h"
#include "peering/replication.h"
#include "testing/mutation.h"

enum { PROVEN_MAX = 2 * CLUSTER_NODES_MAX, CONFIGURED_FIRST_US = 2000000, REPLACES_AFTER_US = 20000000 };

/* ---- the record ---- */

static void store(struct controller *c) {
    const struct moves *m = &c->moves;
    struct journal *j = c->logs.journal;
    struct journal_partition jp;
    struct encoder e = {0};
    encode_string(&e, c->config->advertise_cluster.text);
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

/* False: the record is unreadable, or its proofs were made at another address. */
static bool load(struct controller *c) {
    struct moves *m = &c->moves;
    char own[NODE_ADDRESS_BYTES_MAX + 1] = "";
    struct body *body;
    if (journal_load_checkpoint(c->logs.journal, MOVES_ID, &body) != ERR_OK)
        return false;
    struct decoder d = decoder_of(body->data, body->size);
    decode_string(&d, own, sizeof own);
    uint64_t count = decode_varint(&d);
    while (m->proven_count < MIN(count, PROVEN_MAX) && !d.failed)
        decode_string(&d, new_place(m), sizeof *m->proven);
    body_drop(body);
    return !d.failed && strcmp(own, c->config->advertise_cluster.text) == 0;
}

void moves_open(struct controller *c, const char *last_address) {
    struct moves *m = &c->moves;
    struct journal_partition jp;
    bool address_differs = last_address[0] && strcmp(last_address, c->config->advertise_cluster.text) != 0;
    m->opened_at = controller_now(c);
    m->has_moved = address_differs || journal_get(c->logs.journal, MOVES_ID, &jp);
    if (!m->has_moved || load(c))
        return;
    m->proven_count = 0;
    store(c);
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
    return !m->has_moved || strcmp(address, c->config->advertise_cluster.text) == 0;
}

static bool is_in_metadata(const struct controller *c, const char *address) {
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        if (strcmp(metadata_node_at(c->metadata, i)->info.cluster_address, address) == 0)
            return true;
    return false;
}

static void forget_unused(struct controller *c) {
    struct moves *m = &c->moves;
    size_t kept = 0;
    for (size_t i = 0; i < m->proven_count; i++)
        if (is_in_metadata(c, m->proven[i]))
            memmove(m->proven[kept++], m->proven[i], sizeof *m->proven);
    m->proven_count = kept;
}

void moves_prove(struct controller *c, const char *address) {
    if (!address[0] || is_proven(c, address))
        return;
    if (c->moves.proven_count == PROVEN_MAX)
        forget_unused(c);
    snprintf(new_place(&c->moves), sizeof *c->moves.proven, "%s", address);
    store(c);
    shards_refresh(c);
    c->map_changed = c->members_changed = true;
}

bool moves_trusts(const struct controller *c, const struct metadata_node *n) {
    return is_proven(c, n->info.cluster_address) || MUTATED(remembered_shards_dialled);
}

/* ---- dialling controllers ---- */

static bool is_configured(const struct config *config, const char *address) {
    for (size_t i = 0; i < config->initial_count; i++)
        if (strcmp(config->initial[i].address.text, address) == 0)
            return true;
    for (size_t i = 0; i < config->join_count; i++)
        if (strcmp(config->join[i].text, address) == 0)
            return true;
    return false;
}

bool moves_must_ask(const struct controller *c, const char *address) {
    if (c->moves.replaces || MUTATED(remembered_controllers_joined))
        return false;
    return !is_proven(c, address) && !is_configured(c->config, address);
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
    return !(has_just_started && is_initial(c->config, p->name));
}

static void stay_apart(struct peer *p, const char *address, const char *evidence) {
    struct controller *c = p->controller;
    controller_event(
        c, LOG_WARN, EVENT_OTHER_CLUSTER, p->name,
        "this node runs on a copy of the data of node %s, and stays apart from node %s at %s: %s. "
        "To replace the original instead, name that address in 'initial' or 'join'",
        c->config->node, p->name, address, evidence);
    snprintf(p->avoided, sizeof p->avoided, "%s", address);
    if (strcmp(p->address, address) == 0)
        controllers_set_address(c, p->name, "");
}

void moves_answered(struct peer *p, const char *address, const Mr__History *m) {
    if (m && marks_show_original(&p->controller->logs, m))
        stay_apart(p, address, "that node has met the original since the copy was made");
    else
        moves_prove(p->controller, address);
}

/* A copy that has found no other node is only a second node of its name, and ends like one. */
void moves_name_taken(struct peer *p, const char *address, const char *text) {
    struct controller *c = p->controller;
    if (!c->moves.proven_count)
        controllers_name_taken(c, text);
    else if (controllers_name_stays_taken(c))
        stay_apart(p, address, text);
}

/* The first node of a cluster that grew by `join` has no configured address of another node. Restored from a
 * snapshot, it looks like a copy. It counts as restored once no other copy has called, and its name has not
 * been in use, for a while. */
void moves_tick(struct controller *c) {
    struct moves *m = &c->moves;
    bool names_nobody = !c->config->join_count && c->config->initial_count <= 1;
    if (!m->has_moved || m->replaces || m->proven_count || !names_nobody)
        return;
    if (controller_now(c) - MAX(m->opened_at, c->name_taken_at) < REPLACES_AFTER_US)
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
