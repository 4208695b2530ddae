// SPDX-License-Identifier: Apache-2.0
/* Forms a new cluster, and lets nodes join. nodes/forming.c has the rules for who may. */
#include <stdio.h>
#include <string.h>

#include "base/body.h"
#include "base/identity.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "controller/core/duties/layer.h"

/* A node of the last release tells of a trial only while the cluster's level is below that release's. */
static bool has_unfinished_upgrade(const struct controller *c, const struct peer *p) {
    return p->introduced && p->introduction.cluster_id && p->introduction.trial_ends &&
           link_level(p->link->link) < c->level;
}

static void end_beside_unfinished(struct controller *c, const struct peer *p) {
    controller_give_up(c,
                       "node %.64s runs " TEXT_OLDEST_RELEASE
                       ", whose upgrade is not finished, so this release "
                       "cannot run beside it: " TEXT_OLDEST_ADVICE,
                       p->introduction.node.name);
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
    bool was_silent = p->link && forming_hears_first(c, p);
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

/* The other nodes may have migrated the data while this one was down. Then only the old node is refused. */
static void judge_too_old(struct controller *c) {
    if (!forming_may_have_old_data(c))
        c->too_old.node[0] = 0;
    if (c->too_old.node[0] && controller_now(c) >= c->too_old.ends)
        controller_give_up(c,
                           "node %.64s runs a release before " TEXT_OLDEST_RELEASE
                           ", which cannot run beside this one: " TEXT_OLDEST_ADVICE,
                           c->too_old.node);
}

/* Old data rise only after a full stop. While the last release runs on them, its operator decides when. A
 * node that has not caught up may only have missed the end of that upgrade. True: this node ends. */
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

/* All initial nodes are connected and at one site, and their folders are empty. */
static bool all_empty(struct controller *c) {
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const struct peer *p = controllers_named(c, name);
        if (strcmp(name, c->config->node) == 0)
            continue;
        if (!p || !p->link || !p->introduced || !p->introduction.empty || p->introduction.cluster_id ||
            forming_is_at_other_site(c, p))
            return false;
    }
    return true;
}

/* This node leads a group without a cluster: propose the cluster's id and first nodes. A node whose link has
 * ended has no known level. Wait for that node, because too low a level would put the new cluster on trial.
 */
static void propose_form(struct controller *c) {
    struct command form = {.type = COMMAND_FORM, .form.level = forming_own_level(c)};
    if (c->form_proposed)
        return;
    form.form.nodes = xcalloc(c->config->initial_count, sizeof *form.form.nodes);
    for (size_t i = 0; i < c->config->initial_count; i++) {
        const char *name = c->config->initial[i].name;
        const struct peer *p = controllers_named(c, name);
        struct node_info *out = &form.form.nodes[form.form.count++];
        if (strcmp(name, c->config->node) == 0) {
            *out = forming_own_node(c);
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
    propose_node(c, &(struct introduction){.node = forming_own_node(c), .level = forming_own_level(c)});
    PEERS_EACH(c, p) {
        if (p->introduced && p->link)
            propose_node(c, &p->introduction);
        if (forming_refuses_peer(c, p, NULL) != p->refusal_sent)
            forming_introduce(c, p);
    }
    /* after the trial of an upgrade, a higher level enables the new formats */
    struct command raise = {.type = COMMAND_LEVEL, .level = trial_level(c)};
    if (c->leads && raise.level > metadata_level(c->metadata))
        requests_own_change(c, &raise);
}
