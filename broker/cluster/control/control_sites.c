// SPDX-License-Identifier: Apache-2.0
/* The leading controller's work for two sites: it assigns standby copies, and checks a switch. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"

/* ---- copies ---- */

/* At least half of the standby's nodes are up. */
static bool standby_reached(const struct control *c) {
    size_t nodes = 0, up = 0;
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        nodes += metadata_is_away(c->m, n);
        up += metadata_is_away(c->m, n) && detector_node(c->d, n->id) == DETECTOR_UP;
    }
    return up && up * 2 >= nodes;
}

/* A new copy is incomplete, and crosses the link again. So the grace period of a dead node runs only while
 * its site is reached. */
void control_plan_copies(struct control *c, usec_t now, struct control_effects *fx) {
    if (!metadata_sites(c->m)->active[0])
        return;
    if (!standby_reached(c))
        c->standby_missed_at = now;
    struct placement_view v;
    size_t lost = 0;
    control_view_away(c, &v, now);
    for (struct placement_node *n = v.nodes; n < v.nodes + v.count; n++) {
        if (n->stays && now - c->standby_missed_at <= c->options.rebuild_grace)
            n->lost = false;
        lost += n->lost;
    }
    c->copies_wanted |= c->plan_wanted || lost != c->standby_lost;
    c->standby_lost = lost;
    if (c->copies_wanted && now >= c->copies_at) {
        struct command command = {.type = COMMAND_COPIES};
        command.copies.items = xcalloc(COMMAND_RECORDS_MAX, sizeof *command.copies.items);
        command.copies.count = placement_plan_copies(&v, c->m, command.copies.items, &command.copies.even);
        c->copies_wanted = command.copies.count || command.copies.even;
        if (c->copies_wanted)
            control_propose(c, &command, fx);
        command_free(&command);
    }
    free(v.nodes);
}

void control_place_copies(struct control *c, struct command *create) {
    if (!metadata_away_site(c->m)[0])
        return;
    struct placement_view v;
    control_view_away(c, &v, c->plan_at);
    for (uint32_t i = 0; i < create->mailbox_create.count; i++)
        create->mailbox_create.placing[i].standby = placement_new_copy(&v, c->m);
    free(v.nodes);
}

void control_standby_follows(struct control *c, bool follows) {
    c->standby_follows = follows;
}

/* Until the new copy is complete, a promotion needs the old one. But the old one must not stand in the way:
 * of the other copies on its disk, or of a return from a node that is down. */
bool control_keeps_old_copy(const struct control *c, const struct replica_record *r, member_t old) {
    const struct metadata_node *n = metadata_node_of(c->m, old, NULL);
    if (c->standby_follows || !metadata_stands_by(c->m, n) || !control_usable(c, r->standby))
        return false;
    struct disk_usage disk = usage_node_disk(&c->usage, &n->info);
    return !disk_filling(&disk);
}

/* ---- a switch ---- */

/* The bytes of the further replicas that this node of the site may get. Shards with little space report the
 * sizes of all large partitions. */
static uint64_t bytes_for_node(const struct control *c, const char *site, const struct metadata_node *n) {
    struct site_size size = metadata_site_size(c->m, site);
    uint64_t sum = 0;
    for (const struct partition_usage *u = c->usage.partitions; u && size.nodes >= 3; u = u->hh.next) {
        const struct metadata_partition *p = metadata_partition(c->m, u->partition);
        uint64_t replicas = p ? metadata_mailbox(c->m, p->mailbox)->settings.replicas : 1;
        if (replicas < 2 || size.usable < 2 || metadata_node_of(c->m, p->record.standby, NULL) == n)
            continue;
        uint64_t share = u->bytes * (replicas - 1) / (size.usable - 1);
        share += share / 2; /* shares are uneven */
        sum += MIN(share, u->bytes);
    }
    return sum;
}

enum err control_may_switch(const struct control *c, const char *site, struct err_detail *detail) {
    if (strcmp(site, metadata_away_site(c->m)) != 0 || strcmp(site, metadata_sites(c->m)->active) == 0)
        return ERR_OK; /* the command is wrong, repeated, or cancels a switch: applying it decides */
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        struct disk_usage disk = usage_node_disk(&c->usage, &n->info);
        if (metadata_is_away(c->m, n) && n->state == NODE_DRAINING)
            return err_set(detail, ERR_UNSAFE, "node %s of site %s is drained: resume or remove it first",
                           n->info.name, site);
        if (!metadata_is_away(c->m, n) || n->state != NODE_ALIVE)
            continue;
        if (detector_node(c->d, n->id) != DETECTOR_UP)
            return err_set(detail, ERR_UNSAFE, "node %s of site %s is down: start or remove it first",
                           n->info.name, site);
        uint64_t bytes = bytes_for_node(c, site, n);
        if (!disk_holds(&disk, bytes, ROOM_OWED))
            return err_set(detail, ERR_UNSAFE,
                           "the disk of node %s is too small: %" PRIu64
                           " MiB are free, and its further replicas and its reserve need about %" PRIu64
                           " MiB",
                           n->info.name, disk.free >> 20, (disk_needed(&disk, bytes, ROOM_OWED) >> 20) + 1);
    }
    const struct metadata_partition *p = NULL;
    char name[NAME_BYTES_MAX + 16];
    while ((p = metadata_partition_next(c->m, p ? p->id : 0))) {
        enum partition_state state = partition_state(p, c->d);
        if (state == PARTITION_NO_MAJORITY || state == PARTITION_QUARANTINED)
            return err_set(detail, ERR_UNSAFE,
                           "partition %s cannot move (%s): repair or delete its mailbox first",
                           control_name(c, p, name), partition_state_name(state));
    }
    return ERR_OK;
}

void control_sites_changed(struct control *c, usec_t now, struct control_effects *fx) {
    struct op *op, *next;
    DL_FOREACH_SAFE(c->ops, op, next) {
        if (op->stage == STAGE_LEARN && !metadata_set_at_home(c->m, &op->set))
            change_cancel(c, op, "the sites are being switched", now, fx);
    }
    for (struct watch *w = c->watches; w; w = w->hh.next)
        w->cool_until = w->occupied_until = 0;
    bool has_ended = c->all_at_home && !metadata_sites(c->m)->target[0];
    c->plan_at = now + (has_ended ? c->options.settle : 0); /* no balancing while clients change the site */
    c->pace.hurries = false;
    c->plan_wanted = true;
    c->all_at_home = false;
}

void control_review_switch(struct control *c) {
    bool switching = metadata_sites(c->m)->target[0];
    c->all_at_home = switching && !metadata_partitions_away(c->m);
    c->plan_wanted |= switching;
}

bool control_all_at_home(const struct control *c) {
    return c->all_at_home;
}
