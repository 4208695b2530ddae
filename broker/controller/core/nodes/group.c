// SPDX-License-Identifier: Apache-2.0
/*
 * This node's copy of the metadata group: its log with the metadata as state machine, the election, and
 * `control` while this node leads. group_run() carries out their effects until there are no more.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/counters.h"
#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"

/* Removed nodes may still vote. */
enum { CANDIDATES_MAX = CLUSTER_NODES_MAX + REPLICA_SET_MAX };

/* ---- the state machine ---- */

void group_set_learners(struct controller *c) {
    member_t members[CLUSTER_NODES_MAX];
    size_t count = 0, standbys = 0;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata) && count < CLUSTER_NODES_MAX; i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        const struct peer *p = controllers_member(c, n->info.controller);
        bool running = p && p->link; /* the gateway of a removed node serves clients until it is stopped */
        if (n->info.controller == c->self || (n->state == NODE_LEFT && !running))
            continue;
        size_t place = metadata_stands_by(c->metadata, n) ? standbys++ : count;
        memmove(members + place + 1, members + place, (count++ - place) * sizeof *members);
        members[place] = n->info.controller;
    }
    if (replica_leading(c->replica))
        replica_set_learners(c->replica, members, count, standbys, &c->replica_effects);
}

/* ---- leading ---- */

/* Whether the voter is up, with the same disk. The node can be alive without it: its shards are up, or its
 * controller has a new disk that is not committed yet. The failure detector does not watch removed nodes, but
 * they vote until their vote is removed. */
static bool voter_alive(struct controller *c, const struct metadata_node *n) {
    const struct peer *p = controllers_named(c, n->info.name);
    if (n->info.controller == c->self)
        return true;
    return p && p->link && p->member == n->info.controller &&
           (n->state == NODE_LEFT ||
            detector_process(c->detector, n->id, DETECTOR_CONTROLLER) == DETECTOR_UP);
}

bool group_left(const struct controller *c, const struct metadata_node *n) {
    return n->state == NODE_LEFT && !replica_set_has(replica_voters(c->replica), n->info.controller);
}

static bool is_at_voting_site(const struct controller *c, const struct metadata_node *n) {
    const char *site = sites_voting(c);
    return !site[0] || strcmp(n->info.site, site) == 0;
}

/* When its node is drained or removed, or the sites are switched, the leading controller transfers leadership
 * after all partitions have moved. A sick node does so at once. */
static void transfer_leadership(struct controller *c) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    usec_t now = controller_now(c);
    if (!c->leads || !own || now < c->hand_over_at)
        return;
    bool switches = !is_at_voting_site(c, own);
    bool sick = sickness_is_own(c);
    bool stays = own->state == NODE_ALIVE && !sick;
    if (switches ? replica_config_index(c->replica) > replica_commit(c->replica) : stays)
        return;
    c->hand_over_at = now + CONTROLLER_HAND_OVER_US;
    if (!switches && !sick && metadata_node_holds(c->metadata, own))
        return;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_ALIVE && voter_alive(c, n) && is_at_voting_site(c, n) && n != sickness_node(c) &&
            election_transfer(c->election, n->info.controller, now, &c->election_effects) == ERR_OK)
            return;
    }
}

static bool has_entry(const struct controller *c, member_t member, uint64_t index) {
    return member == c->self || replica_match(c->replica, member) >= index;
}

/* A node may have died without being missed yet. As a new voter, that node could cost the group its majority.
 * So most of the larger group must have the latest entry; in a switch of sites, the latest change of the voters. */
static bool can_vote(struct controller *c, const struct metadata_node *n, uint64_t latest) {
    const struct replica_set *voters = replica_voters(c->replica);
    if (!voter_alive(c, n))
        return false;
    if (replica_set_has(voters, n->info.controller))
        return true;
    uint32_t current = has_entry(c, n->info.controller, latest);
    for (uint32_t i = 0; i < voters->count; i++)
        current += has_entry(c, voters->members[i], latest);
    return 2 * current > voters->count + 1;
}

/* Changes one voter at a time, after the previous change is committed. */
static void change_voters(struct controller *c) {
    struct election_candidate all[CANDIDATES_MAX];
    struct replica_set next;
    usec_t now = controller_now(c);
    size_t count = 0;
    /* With voters at both sites, a busy log may always have an entry that is not committed. */
    bool switching = metadata_sites(c->metadata)->target[0];
    uint64_t awaited = switching ? replica_config_index(c->replica) : replica_last_index(c->replica);
    if (!c->leads || replica_commit(c->replica) < awaited || !metadata_cluster_id(c->metadata))
        return;
    /* If the group has as many voters without the nodes that are being drained or removed, their votes move
     * to other nodes. Otherwise they keep them, so that maintenance does not reduce safety. */
    struct site_size size = metadata_site_size(c->metadata, sites_voting(c));
    bool votes_can_move =
        size.usable > 0 && election_voters_wanted(size.nodes) == election_voters_wanted(size.usable);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata) && count < CANDIDATES_MAX; i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (group_left(c, n))
            continue;
        usec_t since = detector_dead_since(c->detector, n->id);
        bool own = n->info.controller == c->self;
        bool dead = !own && since != USEC_NEVER;
        bool left =
            n->state == NODE_LEFT || (n->state != NODE_ALIVE && votes_can_move) || !is_at_voting_site(c, n);
        all[count] = (struct election_candidate){.member = n->info.controller,
                                                 .alive = can_vote(c, n, awaited),
                                                 .replace = dead && now - since >= c->config->replace_after,
                                                 .left = left,
                                                 .zone = n->info.zone};
        if (own && count > 0) { /* the last candidate is removed first: this must not be the leader */
            struct election_candidate first = all[0];
            all[0] = all[count];
            all[count] = first;
        }
        count++;
    }
    if (!election_next_voters(replica_voters(c->replica), all, count, &next))
        return;
    if (switching && election_voter(c->election) && !replica_set_has(&next, c->self))
        return; /* the next leader removes this vote */
    struct body *body = replica_config_encode(&next);
    uint64_t index;
    if (replica_propose(c->replica, ENTRY_CONFIG, body, now, &index, &c->replica_effects) == ERR_OK)
        controller_say(c, LOG_DEBUG, "metadata: %u voters (since log entry %" PRIu64 ")", next.count, index);
    body_drop(body);
}

/* Every command passes here as it will be stored. One that a node cannot read would stop that node. */
static bool all_can_read(const struct controller *c, const struct body *encoded) {
    struct command command;
    if (!command_decode(encoded->data, encoded->size, &command))
        return false;
    uint32_t level = command.type == COMMAND_FORM ? command.form.level : trial_kept_level(c);
    bool comes_too_early = metadata_awaits_migration(c->metadata) && command.type != COMMAND_LEVEL;
    bool readable = !comes_too_early && command_level(&command) <= level;
    command_free(&command);
    return readable;
}

enum err group_propose(struct controller *c, struct body *command, uint64_t *index) {
    if (!c->leads || !election_proposable(c->election))
        return ERR_NOT_LEADER;
    if (!all_can_read(c, command)) {
        controller_say(c, LOG_ERROR, "metadata: a command is not proposed, because not all nodes could read it");
        return ERR_VERSION;
    }
    return replica_propose(c->replica, ENTRY_COMMAND, command, controller_now(c), index, &c->replica_effects);
}

static void propose_for_control(struct controller *c, const struct control_effect *e) {
    uint64_t index;
    enum err err = group_propose(c, e->propose.command, &index);
    if (err != ERR_OK) {
        control_proposed(c->control, e->propose.tag, err, controller_now(c), &c->control_effects);
        return;
    }
    struct control_proposal *p = xcalloc(1, sizeof *p);
    *p = (struct control_proposal){.index = index, .tag = e->propose.tag};
    if (c->proposals_last)
        c->proposals_last->next = p;
    else
        c->proposals = p;
    c->proposals_last = p;
}

/* ---- effects ---- */

static void on_election_effect(struct controller *c, const struct election_effect *e) {
    if (e->type == ELECTION_STANDS) {
        counters_add(COUNTER_elections, 1);
        controller_say(c, LOG_DEBUG, "metadata: starting an election for epoch %" PRIu64 " (%s)",
                       e->stands.epoch, e->stands.why);
    } else if (e->type == ELECTION_STEPS_DOWN) {
        controller_say(c, LOG_DEBUG, "metadata: stepping down as leader of epoch %" PRIu64 " (%s)",
                       e->stands.epoch, e->stands.why);
    } else {
        group_send_election(c, e);
    }
}

static void on_control_effect(struct controller *c, const struct control_effect *e) {
    switch (e->type) {
    case CONTROL_SEND_SEAL:
    case CONTROL_SEND_RECORD:
    case CONTROL_SEND_HOLD:
    case CONTROL_SEND_DROP:
    case CONTROL_SEND_RESTORE_PROMISE:
        shards_send(c, e);
        break;
    case CONTROL_DIAL:
        shards_dial_now(c, e->member);
        break;
    case CONTROL_PROPOSE:
        propose_for_control(c, e);
        break;
    case CONTROL_SAY:
        c->calls->say(c->host, &(struct log_entry){e->note->level, e->note->event, e->note->subject,
                                                   e->note->cause, e->note->text});
    }
}

/* Detach the list before processing it: its effects can add new ones. */
#define RUN(kind)                                                                                            \
    static bool run_##kind(struct controller *c) {                                                           \
        struct kind##_effects fx = c->kind##_effects;                                                        \
        c->kind##_effects = (struct kind##_effects){0};                                                      \
        for (size_t i = 0; i < fx.count; i++)                                                                \
            on_##kind##_effect(c, &fx.items[i]);                                                             \
        bool any = fx.count > 0;                                                                             \
        kind##_effects_clear(&fx);                                                                           \
        kind##_effects_free(&fx);                                                                            \
        return any;                                                                                          \
    }
RUN(election)
RUN(control)

void group_run(struct controller *c) {
    if (c->running)
        return;
    c->running = true;
    bool any = true;
    while (any) {
        any = rlog_run(c->log, controller_now(c));
        any = run_election(c) || any;
        any = run_control(c) || any;
    }
    c->running = false;
}

/* A node that restarts without a majority knows only the users of its checkpoint, and observers may read its
 * metrics. With sites, an administrator may have to promote it. An import may change thousands, so at most 1
 * MB per second is written for this. */
static void save_users(struct controller *c, usec_t now) {
    const struct users *users = metadata_users(c->metadata);
    uint64_t needed = metadata_sites(c->metadata)->active[0] ? users->version : users->observers_at;
    if (needed <= c->users_saved || now < c->users_save_at)
        return;
    c->users_saved = users->version;
    c->users_save_at = now + (usec_t)c->log->checkpoint_bytes;
    c->log->checkpoint_due = c->log->applied;
}

/* A leader that cannot read an entry gets that entry from the next leader. But first, the followers get time to ask
 * for what they cannot read. */
static void resign_if_unreadable(struct controller *c, usec_t now) {
    enum { RESIGN_US = 2000000 };
    if (!rlog_holes_last(c->log) || !replica_leading(c->replica) || replica_voters(c->replica)->count < 2)
        c->resigns_at = 0;
    else if (!c->resigns_at)
        c->resigns_at = now + RESIGN_US;
    if (!c->resigns_at || now < c->resigns_at)
        return;
    group_resign(c);
    election_stand_back(c->election, now);
}

void group_turn(struct controller *c) {
    usec_t now = controller_now(c);
    if (c->leads)
        control_pump(c->control, now, &c->control_effects);
    group_run(c);
    change_voters(c);
    transfer_leadership(c);
    save_users(c, now);
    resign_if_unreadable(c, now);
    rlogs_find_holes(&c->logs);
    rlog_pump(c->log, now);
    rlogs_flush(&c->logs);
}

void group_detected(struct controller *c) {
    struct detector_changes found = c->detected;
    c->detected = (struct detector_changes){0};
    for (size_t i = 0; i < found.count; i++) {
        const struct detector_change *d = &found.items[i];
        const struct metadata_node *n = metadata_node(c->metadata, d->node);
        c->map_changed |= d->is_node || d->index != DETECTOR_CONTROLLER;
        if (!d->is_node && d->index != DETECTOR_CONTROLLER && d->to == DETECTOR_UP)
            c->members_changed = true; /* own shards can dial it again at once */
        if (!d->is_node && d->index != DETECTOR_CONTROLLER && !detector_usable(d->to))
            c->beat_wanted = true; /* or other nodes would send their clients here for that shard (reach.h) */
        node_events_detected(c, d);
        node_runs_detected(c, d);
        if (d->is_node && d->to == DETECTOR_UP)
            controller_say(c, LOG_DEBUG, "node %s: %s -> %s", n ? n->info.name : "?",
                           detector_node_word(d->from), detector_node_word(d->to));
        else if (d->is_node)
            controller_say(c, LOG_DEBUG, "node %s: %s -> %s (no heartbeat for %lld ms)",
                           n ? n->info.name : "?", detector_node_word(d->from), detector_node_word(d->to),
                           (long long)(d->silent / USEC_MS));
        else if (d->index != DETECTOR_CONTROLLER)
            controller_say(c, LOG_DEBUG, "node %s, shard/%d: %s -> %s", n ? n->info.name : "?", d->index,
                           detector_health_name(d->from), detector_health_name(d->to));
        if (c->leads && d->is_node)
            control_node_changed(c->control);
        else if (c->leads && d->index != DETECTOR_CONTROLLER)
            control_member(c->control, d->member, d->to, controller_now(c), &c->control_effects);
    }
    detector_changes_clear(&found);
    detector_changes_free(&found);
    group_run(c);
}

/* ---- other controllers ---- */

void group_peer_up(struct controller *c, member_t m) {
    election_back(c->election, m);
    group_set_learners(c);
    replica_peer_up(c->replica, m, controller_now(c), &c->replica_effects);
    group_run(c);
}

void group_peer_down(struct controller *c, member_t m, bool gone) {
    replica_peer_down(c->replica, m, controller_now(c), &c->replica_effects);
    if (gone)
        election_gone(c->election, m, controller_now(c));
    group_run(c);
}

/* ---- start and stop ---- */

void group_visit_logged_nodes(struct controller *c, node_visitor *visit, void *ctx) {
    struct entry e;
    for (uint64_t i = c->log->applied + 1; i <= replica_last_index(c->replica); i++) {
        struct command command;
        if (rlog_read_entry(c->log, i, &e) != ERR_OK)
            break;
        if (e.type == ENTRY_COMMAND && command_decode(e.body->data, e.body->size, &command)) {
            if (command.type == COMMAND_NODE_SET)
                visit(c, &command.node, ctx);
            for (uint32_t n = 0; command.type == COMMAND_FORM && n < command.form.count; n++)
                visit(c, &command.form.nodes[n], ctx);
            command_free(&command);
        }
        body_drop(e.body);
    }
}

void group_resign(struct controller *c) {
    struct replica_seal higher = {
        .to = c->self, .epoch = replica_promise(c->replica) + 1, .candidate = c->self};
    if (replica_leading(c->replica))
        replica_on_seal(c->replica, &higher, controller_now(c), &c->replica_effects);
    election_free(c->election);
    c->election = election_new(c->replica, &c->rng, config_times(c->config).election, controller_now(c));
    group_run(c);
}
