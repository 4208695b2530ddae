// SPDX-License-Identifier: Apache-2.0
#include "cluster/control/operation.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cluster/control/control.h"
#include "cluster/liveness/faults.h"
#include "cluster/metadata/sites.h"
#include "cluster/liveness/waits.h"
#include "model/status/states.h"

const char *operation_state_name(enum operation_state s) {
    static const enum state states[] = {
        [OPERATION_RUNNING] = STATE_RUNNING, [OPERATION_DONE] = STATE_DONE, [OPERATION_FAILED] = STATE_FAILED};
    return state_word(states[s]);
}

static void set(struct operation *out, enum operation_state state, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void set(struct operation *out, enum operation_state state, const char *format, ...) {
    TEXT_FORMAT(out->text, sizeof out->text, format);
    out->state = state;
}

static bool is_stuck(const struct operation_view *v, const struct metadata_partition *p) {
    enum partition_state state = partition_state(p, v->d);
    if (faults_halt(v->usage, v->d, p) || faults_holes_in(v->usage, v->d, p->id, &p->record.current))
        return true;
    return state != PARTITION_OK && state != PARTITION_ACTIVATING && state != PARTITION_ELECTING;
}

/* ---- dead nodes that hold up an operation ---- */

struct down_nodes operation_down_nodes(const struct metadata *m, const struct detector *d, bool away,
                                       const struct metadata_node *except) {
    static const char more[] = ", ...";
    struct down_nodes down = {0};
    size_t size = 0, named = 0;
    for (size_t i = 0; i < metadata_nodes_count(m); i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        if (n == except || n->state == NODE_LEFT || metadata_is_away(m, n) != away)
            continue;
        if (detector_node(d, n->id) != DETECTOR_DEAD)
            continue;
        if (n->state != NODE_ALIVE && !metadata_node_holds(m, n))
            continue; /* drained: it has no replica and would get none */
        down.count++;
        if (size + strlen(", ") + strlen(n->info.name) + sizeof more > sizeof down.names)
            continue;
        size += (size_t)snprintf(down.names + size, sizeof down.names - size, "%s%s", named ? ", " : "", n->info.name);
        named++;
    }
    if (named < down.count)
        memcpy(down.names + size, more, sizeof more);
    return down;
}

/* Adds the dead nodes and the remedy to the text of a running operation. `subject`: its node, or NULL. */
static void name_down_nodes(const struct operation_view *v, const struct metadata_node *subject,
                            struct operation *out) {
    if (out->state != OPERATION_RUNNING)
        return;
    bool away = subject && metadata_is_away(v->m, subject);
    const struct down_nodes down = operation_down_nodes(v->m, v->d, away, subject);
    const struct operation progress = *out;
    if (down.count == 1)
        set(out, OPERATION_RUNNING,
            "%s; node %s is down, and what needs it waits: start it, or run 'mailroom node remove %s'",
            progress.text, down.names, down.names);
    else if (down.count)
        set(out, OPERATION_RUNNING,
            "%s; nodes %s are down, and what needs them waits: start them, or run 'mailroom node remove' for each",
            progress.text, down.names);
}

/* ---- copies that hold up an operation ---- */

/* The partitions that an operation moves: those of the node, those of the mailbox, or all. */
struct scope {
    const struct metadata_node *node;
    const struct metadata_mailbox *mailbox;
};

static bool node_holds(const struct metadata_node *n, const struct metadata_partition *p) {
    for (uint32_t s = 0; s < n->info.shards_count; s++)
        if (metadata_holds(&p->record, n->info.shards[s]))
            return true;
    return false;
}

static bool is_in_scope(const void *ctx, const struct metadata_partition *p, member_t member) {
    const struct scope *scope = ctx;
    if (member == p->record.standby && !replica_set_has(&p->record.learners, member))
        return false;
    if (scope->node)
        return node_holds(scope->node, p);
    return !scope->mailbox || scope->mailbox->id == p->mailbox;
}

/* Adds the first node that lacks room to the text of a running operation. */
static void name_waiting_copy(const struct operation_view *v, struct scope scope, struct operation *out) {
    char text[WAITS_TEXT_BYTES];
    const struct operation progress = *out;
    for (size_t i = 0; out->state == OPERATION_RUNNING && i < metadata_nodes_count(v->m); i++) {
        const struct metadata_node *n = metadata_node_at(v->m, i);
        if (n == scope.node || detector_node(v->d, n->id) != DETECTOR_UP)
            continue;
        struct node_waits waits = waits_of_node(v->usage, v->m, &n->info, is_in_scope, &scope);
        if (waits.count) {
            set(out, OPERATION_RUNNING, "%s; %s", progress.text, waits_describe(&waits, v->m, &n->info, text));
            return;
        }
    }
}

/* ---- nodes ---- */

/* The roles and data that a node still has. */
struct holdings {
    size_t replicas, leaders, stuck, drops;
    bool controls, votes;
};

static struct holdings holdings_of(const struct operation_view *v, const struct metadata_node *n) {
    struct holdings h = {.controls = v->leader == n->info.controller,
                         .votes = replica_set_has(v->voters, n->info.controller)};
    const struct metadata_partition *p = NULL;
    if (n->state == NODE_LEFT)
        return h; /* a node is removed only when it holds nothing, and its entry remains */
    while ((p = metadata_partition_next(v->m, p ? p->id : 0))) {
        if (!node_holds(n, p))
            continue;
        h.replicas++;
        h.leaders += metadata_node_of(v->m, p->record.leader, NULL) == n;
        h.stuck += is_stuck(v, p);
    }
    for (size_t i = 0; i < metadata_drops_count(v->m); i++)
        h.drops += metadata_node_of(v->m, metadata_drop_at(v->m, i)->member, NULL) == n;
    return h;
}

static void node_operation(const struct operation_view *v, const struct metadata_node *n,
                           struct operation *out) {
    const char *name = n->info.name, *what = n->state == NODE_DRAINING ? "draining" : "removing";
    struct holdings h = {0};
    if (n->state != NODE_ALIVE)
        h = holdings_of(v, n);
    char stuck[80] = "";
    if (h.stuck)
        snprintf(stuck, sizeof stuck, "; %zu of them cannot move: no majority, damaged or quarantined",
                 h.stuck);
    bool up = detector_node(v->d, n->id) == DETECTOR_UP;
    if (n->state == NODE_ALIVE)
        set(out, OPERATION_DONE, "node %s is in service: it can get replicas and leaders", name);
    else if (h.replicas)
        set(out, OPERATION_RUNNING, "%s %s: it still has %zu replicas and leads %zu partitions%s", what, name,
            h.replicas, h.leaders, stuck);
    else if (h.drops && up && n->state != NODE_LEFT)
        set(out, OPERATION_RUNNING, "%s %s: it deletes %zu replicas that have moved", what, name, h.drops);
    else if (n->state == NODE_DRAINING && h.controls)
        set(out, OPERATION_RUNNING, "%s %s: its controller is handing over the leadership of the cluster",
            what, name);
    else if (n->state == NODE_DRAINING)
        set(out, OPERATION_DONE, "node %s is drained: it has no replicas", name);
    else if (n->state == NODE_LEAVING || h.votes)
        set(out, OPERATION_RUNNING, "%s %s: it is leaving the metadata group", what, name);
    else
        set(out, OPERATION_DONE, "node %s is removed from the cluster", name);
    name_down_nodes(v, n, out);
    name_waiting_copy(v, (struct scope){.node = n}, out);
}

/* ---- mailboxes ---- */

static void mailbox_operation(const struct operation_view *v, const struct metadata_mailbox *b,
                              struct operation *out) {
    uint32_t wanted = metadata_replicas(v->m, &b->settings), there = 0;
    bool has_holes = false;
    for (uint32_t i = 0; i < b->partitions_count; i++) {
        const struct replica_record *r = &metadata_partition(v->m, b->partitions[i])->record;
        there += !r->activating && r->learners.count == 0 && r->current.count >= wanted &&
                 r->current.count <= b->settings.replicas;
        has_holes |= faults_holes_in(v->usage, v->d, b->partitions[i], &r->current);
    }
    if (there < b->partitions_count)
        set(out, OPERATION_RUNNING, "mailbox %s: %u of %u partitions have %u replicas%s", b->name, there,
            b->partitions_count, wanted, has_holes ? "; a replica is damaged, see 'mailroom explain'" : "");
    else if (wanted < b->settings.replicas)
        set(out, OPERATION_DONE, "mailbox %s has %u replicas; it gets %u when there are enough nodes",
            b->name, wanted, b->settings.replicas);
    else
        set(out, OPERATION_DONE, "mailbox %s has %u replicas", b->name, wanted);
    name_down_nodes(v, NULL, out);
    name_waiting_copy(v, (struct scope){.mailbox = b}, out);
}

/* ---- sites ---- */

static void switch_operation(const struct operation_view *v, struct operation *out) {
    const struct metadata_sites *s = metadata_sites(v->m);
    if (!s->target[0]) {
        set(out, OPERATION_DONE, "site %s is active", s->active);
        return;
    }
    size_t all = metadata_partitions_count(v->m), away = metadata_partitions_away(v->m);
    char obstacle[DOWN_NAMES_BYTES + 128] = "";
    size_t stuck = 0;
    for (const struct metadata_partition *p = NULL; (p = metadata_partition_next(v->m, p ? p->id : 0));)
        stuck += !metadata_at_home(v->m, &p->record) && is_stuck(v, p);
    const struct down_nodes behind = operation_down_nodes(v->m, v->d, true, NULL);
    if (stuck)
        snprintf(
            obstacle, sizeof obstacle,
            "; %zu cannot move: no majority, damaged or quarantined%s%s. If a site is lost, promote the other",
            stuck, behind.count ? ". Start " : "", behind.names);
    if (away)
        set(out, OPERATION_RUNNING, "switching to site %s: %zu of %zu partitions are there%s", s->target,
            all - away, all, obstacle);
    else
        set(out, OPERATION_RUNNING, "switching to site %s: the controller is moving%s", s->target, obstacle);
    name_down_nodes(v, NULL, out);
    name_waiting_copy(v, (struct scope){0}, out);
}

/* ---- all ---- */

bool operation_find(const struct operation_view *v, uint64_t id, struct operation *out) {
    const struct metadata_mailbox *b = NULL;
    *out = (struct operation){.id = id};
    if (id > metadata_index(v->m))
        return false;
    if (id && id == metadata_sites(v->m)->operation) {
        switch_operation(v, out);
        return true;
    }
    for (size_t i = 0; i < metadata_nodes_count(v->m); i++) {
        if (metadata_node_at(v->m, i)->operation == id) {
            node_operation(v, metadata_node_at(v->m, i), out);
            return true;
        }
    }
    while ((b = metadata_mailbox_next(v->m, b ? b->id : 0))) {
        if (b->operation == id) {
            mailbox_operation(v, b, out);
            return true;
        }
    }
    set(out, OPERATION_FAILED, "operation %llu was replaced by a later one", (unsigned long long)id);
    return true;
}

size_t operation_running(const struct operation_view *v, struct operation *out, size_t max) {
    const struct metadata_mailbox *b = NULL;
    size_t count = 0;
    if (max && metadata_sites(v->m)->target[0]) {
        out[count].id = metadata_sites(v->m)->operation;
        switch_operation(v, &out[count++]);
    }
    for (size_t i = 0; i < metadata_nodes_count(v->m) && count < max; i++) {
        const struct metadata_node *n = metadata_node_at(v->m, i);
        if (n->operation == 0 || n->state == NODE_ALIVE)
            continue;
        out[count].id = n->operation;
        node_operation(v, n, &out[count]);
        count += out[count].state == OPERATION_RUNNING;
    }
    while (count < max && (b = metadata_mailbox_next(v->m, b ? b->id : 0))) {
        if (b->operation == 0)
            continue;
        out[count].id = b->operation;
        mailbox_operation(v, b, &out[count]);
        count += out[count].state == OPERATION_RUNNING;
    }
    return count;
}
