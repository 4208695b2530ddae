// SPDX-License-Identifier: Apache-2.0
/*
 * The trial of an upgrade. The cluster keeps the level that it has, so that its nodes can go back to the
 * last release, until each node has run its release for upgrade_trial, or an operator
 * finishes the upgrade. Only data below LEVEL_OLDEST rise at once, to that level.
 *
 * The metadata cannot hold the trial, because their format must not change yet. So each node counts its own
 * time (supervisor/trial_file.h), and tells the others in its introduction how much is left.
 */
#include <stdio.h>

#include "base/level.h"
#include "base/minmax.h"
#include "controller/core/sites/layer.h"

enum { TEXT_BYTES = 400 };

/* The longest time that any node has left; 0: none. */
static usec_t time_left(struct controller *c) {
    usec_t ends = c->trial_ends, now = controller_now(c);
    PEERS_EACH(c, p) {
        const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
        bool is_member = n && n->state != NODE_LEFT;
        if (is_member && p->introduced && p->introduction.trial_ends > ends)
            ends = p->introduction.trial_ends;
    }
    return ends > now ? ends - now : 0;
}

/* The new release may be what crashes on such a partition, so the way back stays open. */
static bool has_quarantine(const struct controller *c) {
    const struct metadata_partition *p = NULL;
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0)))
        if (metadata_quarantined(p))
            return true;
    return false;
}

uint32_t trial_level(struct controller *c) {
    const char *lowest;
    uint32_t level = forming_level(c, &lowest);
    if (level <= trial_kept_level(c))
        return level;
    return time_left(c) || has_quarantine(c) ? trial_kept_level(c) : level;
}

/* Names a node that could not work at this release's level. False: there is none. */
static bool find_obstacle(struct controller *c, char text[ERR_DETAIL_BYTES]) {
    const char *node;
    if (forming_level(c, &node) >= c->level)
        return false;
    const struct peer *p = controllers_named(c, node);
    bool own = strcmp(node, c->config->node) == 0;
    const char *why = "runs an earlier release";
    if (!own && !(p && p->link))
        why = "is down, and may run an earlier release: start or remove it";
    else if (own ? forming_has_old_amqp(c) : p->introduction.old_amqp)
        why = "has an old amqp process: see 'mailroom node upgrade --close-connections'";
    snprintf(text, ERR_DETAIL_BYTES, "node %.64s %s", node, why);
    return true;
}

static enum err check_raise(struct controller *c, uint32_t wanted, bool *wait, struct err_detail *detail) {
    char obstacle[ERR_DETAIL_BYTES];
    const char *lowest;
    uint32_t level = forming_level(c, &lowest);
    uint32_t agreed = metadata_level(c->metadata);
    /* A node of an earlier release asks for its own level, and would report that the trial is over. */
    if (wanted <= agreed && agreed < c->level)
        return err_set(detail, ERR_VERSION, TEXT_CANNOT_FINISH "the connected node runs an earlier release");
    if (wanted <= level || wanted <= agreed)
        return ERR_OK;
    *wait = level < LEVEL_OLDEST || !shards_own_known(c); /* a node has only just started or gone */
    return err_set(detail, ERR_VERSION, TEXT_CANNOT_FINISH "%.200s",
                   find_obstacle(c, obstacle) ? obstacle : "the controller runs an earlier release");
}

enum err trial_check(struct controller *c, const struct command *command, bool by_operator, bool *wait,
                     struct err_detail *detail) {
    char obstacle[ERR_DETAIL_BYTES];
    uint32_t needs = command_level(command);
    /* A node that is joining counts only once that is applied, and may run an earlier release. */
    *wait = command->type == COMMAND_LEVEL && command->level > LEVEL_OLDEST &&
            requests_include(c, COMMAND_NODE_SET);
    if (*wait)
        return ERR_OK;
    if (command->type == COMMAND_LEVEL && by_operator)
        return check_raise(c, command->level, wait, detail);
    if (command->type == COMMAND_LEVEL && command->level > trial_level(c))
        return err_set(detail, ERR_STALE, "a node returned to an earlier release");
    if (needs <= metadata_level(c->metadata))
        return ERR_OK;
    *wait = needs <= trial_level(c);
    if (*wait)
        return ERR_OK;
    if (find_obstacle(c, obstacle))
        return err_set(detail, ERR_VERSION, TEXT_UNFINISHED "; %.155s", obstacle);
    return err_set(detail, ERR_VERSION, TEXT_UNFINISHED);
}

/* ---- for operators ---- */

static bool is_on(const struct controller *c) {
    bool knows_level = metadata_cluster_id(c->metadata) && (c->caught_up || c->leads);
    return knows_level && metadata_level(c->metadata) < c->level;
}

/* Returns the earliest end, by the wall clock. */
static usec_t describe(struct controller *c, char text[TEXT_BYTES]) {
    char obstacle[ERR_DETAIL_BYTES], date[32];
    usec_t ends = c->calls->wall(c->host) + time_left(c);
    instant_format(ends, date);
    bool has_obstacle = find_obstacle(c, obstacle);
    if (!has_obstacle && !time_left(c) && has_quarantine(c))
        snprintf(text, TEXT_BYTES,
                 "the upgrade is on trial: nodes can go back while a mailbox is quarantined, "
                 "or until " TEXT_FINISH_COMMAND);
    else if (!has_obstacle)
        snprintf(text, TEXT_BYTES,
                 "the upgrade is on trial: nodes can go back until %s, or until " TEXT_FINISH_COMMAND, date);
    else if (time_left(c))
        snprintf(text, TEXT_BYTES, "the upgrade is on trial: nodes can go back until %s, and while %s", date,
                 obstacle);
    else
        snprintf(text, TEXT_BYTES, "the upgrade is on trial: nodes can go back while %s", obstacle);
    return ends;
}

void trial_add(struct controller *c, Mr__ClusterStatus *status) {
    if (!is_on(c))
        return;
    status->trial = controller_part(c, TEXT_BYTES);
    status->trial_ends_us = describe(c, status->trial);
}

void trial_tick(struct controller *c) {
    char text[TEXT_BYTES];
    bool on = is_on(c);
    if (c->trial_seen && !on && c->leads)
        controller_event(c, LOG_INFO, EVENT_UPGRADE, "",
                         "the upgrade is finished: new features work, and no node can go back");
    c->trial_seen = on;
    if (!on || !c->leads || c->trial_reported || !time_left(c) || find_obstacle(c, text))
        return;
    c->trial_reported = true;
    describe(c, text);
    controller_event(c, LOG_INFO, EVENT_UPGRADE, "", "%s", text);
}
