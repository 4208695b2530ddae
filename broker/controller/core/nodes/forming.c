// SPDX-License-Identifier: Apache-2.0
/*
 * Forms a new cluster, and lets nodes join.
 *
 * Each controller introduces itself on every link: its node, its shards' identities, and whether its data
 * folder is empty. A cluster is formed once: when every node of `initial` has introduced itself with an empty
 * folder, the founder (the lowest name) becomes the only voter of the metadata group, commits the cluster's
 * id and the nodes' identities, and adds the others as voters one at a time (change_voters in group.c).
 * Afterwards, a node with an empty folder is a new node: its introduction is committed as a change of its
 * node.
 *
 * A node with cluster.join introduces itself to the nodes listed there, and the leading controller commits it
 * as a new node.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/identity.h"
#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "controller/core/core.h"

#define CATCH_UP_US (3 * USEC_S) /* for a node that has met an old one, to learn that the data have risen */

/* A data folder records its node (supervisor/node.c), except for folders of an earlier release. For those,
 * the metadata shows the node; check it before anything else uses the metadata. */
void forming_check_folder(struct controller *c) {
    const struct metadata_node *owner = metadata_node_of(c->metadata, c->self, NULL);
    const char *cluster = metadata_cluster(c->metadata);
    if (owner && (strcmp(owner->info.name, c->config->node) != 0 || strcmp(cluster, c->config->cluster) != 0))
        controller_give_up(c, TEXT_OTHER_FOLDER, c->config->data, owner->info.name, cluster, c->config->node,
                           c->config->cluster);
}

/* The identities of its shards are 0 until they are known. */
static struct node_info own_node(const struct controller *c) {
    struct node_info n = {.controller = c->self, .starts = c->logs.starts, .shards_count = c->config->shards};
    snprintf(n.name, sizeof n.name, "%s", c->config->node);
    snprintf(n.site, sizeof n.site, "%s", c->config->site);
    snprintf(n.zone, sizeof n.zone, "%s", c->config->zone);
    snprintf(n.cluster_address, sizeof n.cluster_address, "%s", c->config->advertise_cluster.text);
    snprintf(n.client_address, sizeof n.client_address, "%s", c->config->advertise_client.text);
    snprintf(n.admin_address, sizeof n.admin_address, "%s", c->config->advertise_admin.text);
    SHARDS_EACH(c, s)
    if (s->own && s->index < NODE_SHARDS_MAX)
        n.shards[s->index] = s->member;
    return n;
}

/* ---- the release level of this node ---- */

/* During an upgrade, the controller may run the new release before its shards do. But they can read the level
 * that the cluster has agreed on. */
static uint32_t own_level(const struct controller *c) {
    uint32_t level = shards_own_known(c) ? c->level : LEVEL_FIRST, agreed = metadata_level(c->metadata);
    SHARDS_EACH(c, s)
    if (s->own && s->level < level && !MUTATED(level_of_controllers))
        level = s->level;
    if (c->old_level && c->old_level < level)
        level = c->old_level;
    return level > agreed ? level : agreed;
}

bool forming_has_old_amqp(const struct controller *c) {
    return c->old_level && c->old_level < c->level;
}

void forming_old_level(struct controller *c, uint32_t level) {
    uint32_t before = own_level(c);
    c->old_level = level;
    if (own_level(c) != before)
        c->introduced = false;
}

/* ---- introductions ---- */

/* A node of the last release tells of a trial only while the cluster's level is below that release's. */
static bool has_unfinished_upgrade(const struct controller *c, const struct peer *p) {
    return p->introduced && p->introduction.cluster_id && p->introduction.trial_ends &&
           link_level(p->link->link) < c->level;
}

/* The cluster registers an empty node at its introduction. So that node first hears whether it can serve. */
static bool hears_first(const struct controller *c, const struct peer *p) {
    return c->empty && link_level(p->link->link) < c->level && !p->introduced;
}

static void end_beside_unfinished(struct controller *c, const struct peer *p) {
    controller_give_up(c,
                       "node %.64s runs " TEXT_OLDEST_RELEASE ", whose upgrade is not finished, so this release "
                       "cannot run beside it: " TEXT_OLDEST_ADVICE,
                       p->introduction.node.name);
}

static bool is_refused(const struct controller *c, const struct peer *p, struct err_detail *why) {
    return p->introduced && p->introduction.empty && metadata_cluster_id(c->metadata) &&
           metadata_site_admits(c->metadata, &p->introduction.node, why) != ERR_OK;
}

void forming_introduce(struct controller *c, struct peer *p) {
    if (!p->link || !shards_own_known(c) || hears_first(c, p))
        return;
    struct err_detail refusal = {0};
    p->refusal_sent = is_refused(c, p, &refusal);
    struct node_info node = own_node(c);
    usec_t left = metadata_level(c->metadata) < c->level ? c->trial_ends - controller_now(c) : 0;
    SEND(p->link->link, introduce, .node = node.name, .controller = node.controller, .shards = node.shards,
         .n_shards = node.shards_count, .empty = c->empty, .cluster_address = node.cluster_address,
         .client_address = node.client_address, .admin_address = node.admin_address,
         .cluster_id = metadata_cluster_id(c->metadata), .join = c->config->join_count > 0,
         .starts = node.starts, .zone = node.zone, .level = own_level(c), .number = ++c->introductions,
         .trial_left_us = left > 0 ? left : 0, .old_amqp = forming_has_old_amqp(c), .site = node.site,
         .refusal = refusal.text);
}

static bool same_node(const struct node_info *a, const struct node_info *b) {
    bool same = a->controller == b->controller && a->shards_count == b->shards_count &&
                strcmp(a->zone, b->zone) == 0 && strcmp(a->cluster_address, b->cluster_address) == 0 &&
                strcmp(a->client_address, b->client_address) == 0 &&
                strcmp(a->admin_address, b->admin_address) == 0;
    for (uint32_t i = 0; same && i < a->shards_count; i++)
        same = a->shards[i] == b->shards[i];
    return same;
}

static bool valid_node(const struct node_info *info) {
    return info->controller && info->shards_count > 0 && info->shards_count <= NODE_SHARDS_MAX;
}

/* Its release cannot read the metadata. */
static bool too_old(const struct controller *c, const struct introduction *in) {
    return in->level < metadata_level(c->metadata);
}

/* Proposes a node's introduction if the metadata differs. Usually only the leading controller does this for
 * members: two proposals for one name could overwrite each other. But a new node, or one that has restarted
 * with another address, may have no link to the leader. So any controller proposes it. */
static void propose_node(struct controller *c, const struct introduction *in) {
    const struct node_info *info = &in->node;
    const struct metadata_node *known = metadata_node_named(c->metadata, info->name);
    bool member = known && known->state != NODE_LEFT;
    if (!metadata_cluster_id(c->metadata) || !valid_node(info) || too_old(c, in) || c->superseded[0])
        return;
    bool restarted = known && known->info.controller == info->controller && info->starts > known->info.starts;
    if (!c->leads && (member ? !restarted : !in->empty))
        return;
    if (known && same_node(&known->info, info))
        return;
    if (controllers_replaceable(c, info, NULL) != ERR_OK ||
        metadata_site_admits(c->metadata, info, NULL) != ERR_OK)
        return; /* checked again at each tick */
    if (!known && !in->join)
        return; /* neither a known node nor one that asks to join */
    if (known ? !member && known->info.controller == info->controller : !in->empty)
        return; /* a removed node, known or forgotten, can join again only with an empty folder */
    if (!member && in->level < c->level && requests_include(c, COMMAND_LEVEL))
        return; /* the node is about to be too old */
    struct command command = {.type = COMMAND_NODE_SET, .node = *info};
    if (member) /* it keeps its site */
        strcpy(command.node.site, known->info.site);
    if (requests_own_change(c, &command))
        controller_say(c, LOG_DEBUG, "node %s: %s", info->name,
                       known ? "returned with a new disk or address" : "joining the cluster");
}

/* While two connections are open, an introduction can arrive after a newer one. */
static bool outdated(const struct peer *p, const struct introduction *in) {
    const struct introduction *known = &p->introduction;
    if (!p->introduced || in->node.controller != known->node.controller)
        return false;
    return in->node.starts != known->node.starts ? in->node.starts < known->node.starts
                                                 : in->number < known->number;
}

void forming_introduced(struct controller *c, struct peer *p, const struct introduction *in) {
    if (outdated(p, in))
        return;
    if (in->refusal[0] && strcmp(in->refusal, p->introduction.refusal) != 0)
        controller_event(c, LOG_ERROR, EVENT_SITE, c->config->node, "this node cannot join: %s", in->refusal);
    bool was_silent = p->link && hears_first(c, p);
    p->introduction = *in;
    const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
    p->introduced = true;
    if (was_silent && has_unfinished_upgrade(c, p)) {
        end_beside_unfinished(c, p);
        return;
    }
    if (was_silent)
        forming_introduce(c, p);
    moves_prove(c, in->node.cluster_address);
    if (too_old(c, in))
        controller_say(c, LOG_ERROR, "node %s runs a release that is too old for this cluster: upgrade it",
                       p->name);
    if (n && n->state != NODE_LEFT && n->info.controller == in->node.controller &&
        in->node.cluster_address[0])
        controllers_set_address(c, p->name,
                                in->node.cluster_address); /* newer than the address in the metadata */
    propose_node(c, in);
    forming_check(c);
}

void on_introduce(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Introduce *m = message;
    const struct identity *who = link_identity(l->link);
    struct introduction in = {.node = {.controller = m->controller, .starts = m->starts},
                              .empty = m->empty,
                              .join = m->join,
                              .cluster_id = m->cluster_id,
                              .level = m->level,
                              .old_amqp = m->old_amqp,
                              .number = m->number};
    struct node_info *n = &in.node;
    if (m->trial_left_us > 0 && m->trial_left_us <= CONFIG_TRIAL_US_MAX)
        in.trial_ends = controller_now(l->controller) + m->trial_left_us;
    if (who && strcmp(who->node, m->node) != 0) {
        link_refuse(l->link, ERR_UNTRUSTED,
                    "the certificate of node %.60s does not allow it to introduce node %.60s", who->node,
                    m->node);
        return;
    }
    if (m->n_shards <= NODE_SHARDS_MAX) /* otherwise it has no shards, so valid_node() refuses it */
        n->shards_count = (uint32_t)m->n_shards;
    for (size_t i = 0; i < n->shards_count; i++)
        n->shards[i] = m->shards[i];
    snprintf(n->name, sizeof n->name, "%s", m->node);
    snprintf(in.refusal, sizeof in.refusal, "%s", m->refusal);
    snprintf(n->site, sizeof n->site, "%s", m->site);
    snprintf(n->zone, sizeof n->zone, "%s", m->zone);
    snprintf(n->cluster_address, sizeof n->cluster_address, "%s", m->cluster_address);
    snprintf(n->client_address, sizeof n->client_address, "%s", m->client_address);
    snprintf(n->admin_address, sizeof n->admin_address, "%s", m->admin_address);
    forming_introduced(l->controller, l->peer, &in);
}

/* ---- the release level ---- */

/* A dead node that is being removed does not have to read new formats. */
static uint32_t level_of(struct controller *c, const char *node) {
    const struct peer *p = controllers_named(c, node);
    const struct metadata_node *n = metadata_node_named(c->metadata, node);
    bool up = p && p->link;
    /* a node is not dead yet when its connection has just ended */
    bool dead = !up && n && !detector_usable(detector_process(c->detector, n->id, DETECTOR_CONTROLLER));
    if (strcmp(node, c->config->node) == 0 || (dead && requests_removing(c, node)))
        return own_level(c);
    if (up && p->introduced)
        return p->introduction.level;
    /* until it is known to be down, it may yet turn out to run a release below LEVEL_OLDEST */
    return n && detector_dead_since(c->detector, n->id) != USEC_NEVER ? LEVEL_OLDEST : LEVEL_FIRST;
}

/* After a start, the metadata have the level of their checkpoint until this node has caught up. */
static bool may_have_old_data(const struct controller *c) {
    return metadata_level(c->metadata) < LEVEL_OLDEST && c->folder_level < LEVEL_OLDEST;
}

void forming_met_oldest(struct controller *c, const char *node) {
    if (!may_have_old_data(c) || c->too_old.node[0])
        return;
    snprintf(c->too_old.node, sizeof c->too_old.node, "%s", node);
    c->too_old.ends = controller_now(c) + CATCH_UP_US;
}

/* The other nodes may have migrated the data while this one was down. Then only the old node is refused. */
static void judge_too_old(struct controller *c) {
    if (!may_have_old_data(c))
        c->too_old.node[0] = 0;
    if (c->too_old.node[0] && controller_now(c) >= c->too_old.ends)
        controller_give_up(c,
                           "node %.64s runs a release before " TEXT_OLDEST_RELEASE
                           ", which cannot run beside this one: " TEXT_OLDEST_ADVICE,
                           c->too_old.node);
}

/* Old data rise only after a full stop. While the last release runs on them, its operator decides when. A node
 * that has not caught up may only have missed the end of that upgrade. True: this node ends. */
static bool ends_before_migration(struct controller *c) {
    if (!metadata_awaits_migration(c->metadata) || !(c->caught_up || c->leads))
        return false;
    PEERS_EACH(c, p) {
        if (p->link && p->introduced && link_level(p->link->link) < c->level) {
            end_beside_unfinished(c, p);
            return true;
        }
    }
    return false;
}

uint32_t forming_level(struct controller *c, const char **lowest) {
    uint32_t level = own_level(c);
    *lowest = c->config->node;
    if (c->too_old.node[0]) {
        *lowest = c->too_old.node;
        return LEVEL_FIRST;
    }
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_LEFT || level_of(c, n->info.name) >= level || MUTATED(level_of_one))
            continue;
        level = level_of(c, n->info.name);
        *lowest = n->info.name;
    }
    return level;
}

/* ---- forming ---- */

const char *forming_founder(const struct controller *c) {
    const char *lowest = c->config->initial_count ? c->config->initial[0].name : "";
    for (size_t i = 1; i < c->config->initial_count; i++)
        if (strcmp(c->config->initial[i].name, lowest) < 0)
            lowest = c->config->initial[i].name;
    return lowest;
}

static bool is_at_other_site(const struct controller *c, const struct peer *p) {
    return strcmp(p->introduction.node.site, c->config->site) != 0;
}

/* All initial nodes are connected and at one site, and their folders are empty. */
static bool all_empty(struct controller *c) {
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const struct peer *p = controllers_named(c, name);
        if (strcmp(name, c->config->node) == 0)
            continue;
        if (!p || !p->link || !p->introduced || !p->introduction.empty || p->introduction.cluster_id ||
            is_at_other_site(c, p))
            return false;
    }
    return true;
}

/* ---- missing nodes ---- */

/* NULL: do not wait for this node. */
static const char *wait_reason(const struct controller *c, const struct peer *p) {
    if (!p || !p->link || !p->introduced)
        return "";
    if (!c->empty)
        return NULL; /* this node was in a cluster, and waits for its metadata */
    if (p->introduction.cluster_id && c->claimed && c->config->initial_count == 2)
        return "its cluster has to take this node back; give that node alone to --server, and follow 'cluster status'";
    if (p->introduction.cluster_id && c->claimed)
        return "its cluster has to take this node back; without most of its disks, it needs --recover-cluster";
    if (p->introduction.cluster_id)
        return "it already belongs to a cluster; to join that cluster, configure 'join' instead of 'initial'";
    if (is_at_other_site(c, p))
        return "its 'site' differs: list only the active site in 'initial', and let the standby 'join'";
    return p->introduction.empty ? NULL : "its data folder is not empty";
}

static Mr__NodeWait wait_of(const char *node, const char *reason) {
    return *NEW(node_wait, .name = (char *)node, .reason = (char *)reason);
}

size_t forming_waits(struct controller *c, Mr__NodeWait out[CONFIG_NODES_MAX]) {
    if (metadata_cluster_id(c->metadata))
        return 0;
    PEERS_EACH(c, p) {
        if (!p->link || !p->introduction.refusal[0])
            continue;
        out[0] = wait_of(p->name, p->introduction.refusal);
        return 1;
    }
    size_t count = 0;
    for (size_t i = 0; i < c->config->join_count; i++) {
        const char *address = c->config->join[i].text;
        const struct peer *p = controllers_named(c, address);
        if (p && p->link) {
            out[0] = wait_of(address, "it has not added this node yet");
            return 1;
        }
        out[count++] = wait_of(address, "");
    }
    if (c->config->join_count)
        return count;
    PEERS_EACH(c, p) {
        if (c->empty && c->claimed && c->config->site[0] && p->link && p->introduction.cluster_id &&
            is_at_other_site(c, p)) {
            out[0] = wait_of(p->name, "its site has the cluster's data; if it stands by, promote it");
            return 1;
        }
    }
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const char *reason = wait_reason(c, controllers_named(c, name));
        if (strcmp(name, c->config->node) != 0 && reason)
            out[count++] = wait_of(name, reason);
    }
    if (!count) /* all are connected: the metadata will be committed, or received, soon */
        out[count++] = c->empty ? wait_of(forming_founder(c), "it is forming the cluster")
                                : wait_of(c->config->node, "it is catching up with the cluster");
    return count;
}

void forming_refusal(struct controller *c, char text[ERR_DETAIL_BYTES]) {
    Mr__NodeWait waits[CONFIG_NODES_MAX];
    size_t count = forming_waits(c, waits);
    size_t n = (size_t)snprintf(text, ERR_DETAIL_BYTES, "the cluster is not ready yet, waiting for ");
    for (size_t i = 0; i < count && n < ERR_DETAIL_BYTES; i++)
        n += (size_t)snprintf(text + n, ERR_DETAIL_BYTES - n, waits[i].reason[0] ? "%s%s (%s)" : "%s%s",
                              i ? ", " : "", waits[i].name, waits[i].reason);
}

/* ---- the founder ---- */

/* This node leads a group without a cluster: propose the cluster's id and first nodes. A node whose link has
 * ended has no known level. Wait for that node, because too low a level would put the new cluster on trial. */
static void propose_form(struct controller *c) {
    struct command form = {.type = COMMAND_FORM, .form.level = own_level(c)};
    if (c->form_proposed)
        return;
    form.form.nodes = xcalloc(c->config->initial_count, sizeof *form.form.nodes);
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const struct peer *p = controllers_named(c, name);
        struct node_info *out = &form.form.nodes[form.form.count++];
        if (strcmp(name, c->config->node) == 0) {
            *out = own_node(c);
        } else if (p && p->introduced && p->introduction.level && valid_node(&p->introduction.node)) {
            *out = p->introduction.node;
            if (p->introduction.level < form.form.level)
                form.form.level = p->introduction.level;
        } else {
            command_free(&form);
            return;
        }
    }
    for (uint32_t i = 0; i < form.form.count; i++)
        strcpy(form.form.nodes[i].site, c->config->site);
    snprintf(form.form.cluster, sizeof form.form.cluster, "%s", c->config->cluster);
    form.form.cluster_id = rng_next(&c->rng) | 1;
    struct encoder e = {0};
    uint64_t index;
    command_encode(&form, &e);
    command_free(&form);
    struct body *body = encoder_body(&e);
    c->form_proposed = group_propose(c, body, &index) == ERR_OK;
    body_drop(body);
}

void forming_check(struct controller *c) {
    judge_too_old(c);
    if (!shards_own_known(c))
        return;
    if (!c->introduced) {
        c->introduced = true;
        PEERS_EACH(c, p)
        forming_introduce(c, p);
    }
    if (!metadata_cluster_id(c->metadata)) {
        if (c->leads)
            propose_form(c);
        else if (c->empty && c->config->initial_count && !c->stopping && fence_may_found(c) &&
                 !(c->claimed && (c->config->initial_count == 1 || c->config->site[0])) &&
                 strcmp(forming_founder(c), c->config->node) == 0 && all_empty(c))
            group_form(c);
        return;
    }
    if (ends_before_migration(c))
        return;
    for (size_t i = 0; i < c->config->join_count; i++)
        if (metadata_node_named(c->metadata, c->config->node) && !controllers_needs_join(c))
            controllers_set_address(c, c->config->join[i].text, "");
    propose_node(c, &(struct introduction){.node = own_node(c), .level = own_level(c)});
    PEERS_EACH(c, p) {
        if (p->introduced && p->link)
            propose_node(c, &p->introduction);
        if (is_refused(c, p, NULL) != p->refusal_sent)
            forming_introduce(c, p);
    }
    /* after the trial of an upgrade, a higher level enables the new formats */
    struct command raise = {.type = COMMAND_LEVEL, .level = trial_level(c)};
    if (c->leads && raise.level > metadata_level(c->metadata))
        requests_own_change(c, &raise);
}

void forming_start(struct controller *c) {
    for (size_t i = 0; i < c->config->join_count; i++)
        if (!metadata_node_named(c->metadata, c->config->node))
            controllers_set_address(c, c->config->join[i].text, c->config->join[i].text);
}
