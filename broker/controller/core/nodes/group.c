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
#include "controller/core/core.h"

/* Removed nodes may still vote. */
enum { CANDIDATES_MAX = CLUSTER_NODES_MAX + REPLICA_SET_MAX };
#define OLD_VOTES_PARTITION UINT64_MAX /* where earlier releases stored their votes */

/* ---- the state machine ---- */

/* All other controllers receive the log. Which of them vote is defined by CONFIG entries. */
static void set_learners(struct controller *c) {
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

/* Called before anything is written that an earlier release cannot read. */
static void note_level(struct controller *c) {
    uint32_t level = metadata_level(c->metadata);
    if (level > c->level)
        controller_give_up(c,
                           "this release is too old for the cluster: install the release of the other nodes");
    if (level > c->level_recorded)
        c->calls->level(c->host, level);
    if (level != c->level_recorded)
        shards_level(c);
    c->map_changed |= level != c->level_recorded;
    c->level_recorded = level;
}

/* The control proposes commands in today's formats, so it waits for the migration of old metadata. */
static void start_control(struct controller *c) {
    uint64_t epoch = c->control_epoch;
    if (!epoch || metadata_awaits_migration(c->metadata))
        return;
    c->control_epoch = 0;
    shards_lead(c);
    control_start(c->control, epoch, controller_now(c), &c->control_effects);
}

static void metadata_changed(struct controller *c) {
    struct metadata_changes *m = &c->changes;
    if (m->everything)
        fence_metadata_replaced(c);
    note_level(c);
    if (m->everything || m->nodes_count) {
        forming_check_folder(c);
        controllers_refresh(c);
        shards_refresh(c);
        shards_level(c); /* at first, they do not know it */
        set_learners(c);
    }
    if (m->everything || m->sites)
        sites_changed(c);
    if (m->sites)
        set_learners(c);
    bool deleted = false;
    for (size_t i = 0; i < m->mailboxes_count; i++)
        deleted |= !metadata_mailbox(c->metadata, m->mailboxes[i]);
    c->exchanges_differ |= m->exchanges || m->everything;
    c->settings_differ |= m->settings;
    if (m->everything || !c->caught_up)
        exchanges_drop_edits(c);
    if (m->exchanges || m->everything || deleted)
        c->routes_index = metadata_index(c->metadata);
    if ((c->exchanges_differ || c->settings_differ || deleted) && !c->exchanges_changed)
        c->exchanges_changed = metadata_index(c->metadata);
    shards_changed(c, m);
    stored_sums_changed(c, m);
    node_events_changed(c, m);
    status_map_changed(c, m);
    if (c->calls->changed)
        c->calls->changed(c->host, m);
    if (c->leads)
        control_applied(c->control, m, controller_now(c), &c->control_effects);
    metadata_changes_clear(m);
    start_control(c);
}

static void apply(void *owner, const struct entry *entry, usec_t now) {
    struct controller *c = owner;
    struct metadata_result result = {0};
    (void)now;
    c->empty = false;
    if (entry->type == ENTRY_COMMAND) {
        counters_add(COUNTER_metadata_commits, 1);
        if (!metadata_apply(c->metadata, entry->index, entry->body->data, entry->body->size, &result, &c->changes)) {
            controller_give_up(c, TEXT_UNREADABLE_COMMAND, (unsigned long long)entry->index);
            return;
        }
    } else {
        metadata_skip(c->metadata, entry->index);
    }
    if (c->applied)
        c->applied(c->host, entry->type == ENTRY_COMMAND ? entry->body : NULL);
    if (c->changes.nodes_count || c->changes.sites) /* a restart needs the addresses, and this site's role */
        c->log->checkpoint_due = entry->index;
    metadata_changed(c);
    while (c->proposals && c->proposals->index <= entry->index) {
        struct control_proposal *p = c->proposals;
        c->proposals = p->next;
        if (!c->proposals)
            c->proposals_last = NULL;
        if (p->index == entry->index)
            control_proposed(c->control, p->tag, result.code, controller_now(c), &c->control_effects);
        free(p);
    }
    requests_applied(c, entry->index, &result);
}

static uint64_t *checkpoint(void *owner, struct encoder *e, size_t *live_count) {
    struct controller *c = owner;
    (void)live_count; /* no entry is needed after a checkpoint */
    metadata_encode(c->metadata, e);
    return NULL;
}

static bool restore(void *owner, struct decoder *state) {
    struct controller *c = owner;
    bool empty = decoder_left(state) == 0;
    if (!metadata_restore(c->metadata, state, &c->changes) && !empty)
        return false;
    if (c->log) { /* a snapshot; otherwise, the log is being opened */
        c->empty = false;
        metadata_changed(c);
    }
    return true;
}

static void problem(void *owner, enum rlog_problem problem, uint64_t index) {
    if (problem == RLOG_NEWER)
        controller_give_up(owner,
                           "metadata: a later release has written the checkpoint of log entry %" PRIu64
                           ": start the previous release again",
                           index);
    else if (problem == RLOG_REPAIRED)
        controller_say(owner, LOG_INFO, "metadata: the log can be read again");
    else if (problem != RLOG_NO_COPY)
        controller_say(owner, LOG_ERROR, "metadata: %s log entry %" PRIu64,
                       problem == RLOG_TOO_LARGE ? "the journal has no room for the checkpoint of"
                                                 : "cannot read",
                       index);
}

/* ---- leading ---- */

static void start_leading(struct controller *c, uint64_t epoch) {
    c->leads = true;
    c->led_since = controller_now(c);
    c->form_proposed = false;
    if (c->applied)
        c->applied(c->host, NULL);
    node_events_lead(c, epoch);
    c->control_epoch = epoch;
    start_control(c);
    set_learners(c);
    requests_go(c);
    forming_check(c);
}

static void stop_leading(struct controller *c) {
    if (c->leads)
        controller_say(c, LOG_DEBUG, "metadata: this node is no longer the leader");
    c->leads = false;
    c->control_epoch = 0;
    control_stop(c->control);
    while (c->proposals) {
        struct control_proposal *p = c->proposals;
        c->proposals = p->next;
        free(p);
    }
    c->proposals_last = NULL;
    requests_leadership_lost(c);
}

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

static void on_replica_effect(void *owner, const struct replica_effect *e, usec_t now) {
    struct controller *c = owner;
    if (c->calls->effect)
        c->calls->effect(c->host, e);
    group_send(c, e);
    switch (e->type) {
    case REPLICA_SEND_SEAL_REPLY:
        election_seal_reply(c->election, &e->seal_reply, now, &c->replica_effects, &c->election_effects);
        break;
    case REPLICA_LEADING:
        PEERS_EACH(c, p)
        if (p->member && !p->link)
            replica_peer_down(c->replica, p->member, now, &c->replica_effects);
        break;
    case REPLICA_ACTIVE:
        start_leading(c, e->epoch);
        break;
    case REPLICA_STOPPED:
        stop_leading(c);
        break;
    case REPLICA_REPORT_SUPERSEDED:
        election_superseded(c->election, e->promise.epoch, now, &c->replica_effects, &c->election_effects);
        break;
    case REPLICA_REPORT_DAMAGED:
        if (replica_tail_suspect(c->replica))
            break; /* set back, which has its own event */
        controller_event(c, LOG_ERROR, EVENT_DAMAGE, "metadata", "metadata: this node's copy is damaged; %s",
                         replica_voters(c->replica)->count > 1
                             ? "repairing it from the other nodes"
                             : "restart the node to use its spare copy. If that does not help, restore a "
                               "backup, or see mailroomd --recover-cluster");
        break;
    case REPLICA_REPORT_MENDED:
        controller_event(c, LOG_INFO, EVENT_DAMAGE, "metadata", "metadata: this node's copy is repaired");
        break;
    default:
        break; /* handled by the log and by group_send; the election needs no other reports */
    }
}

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
    set_learners(c);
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

static void run(void *owner, usec_t now) {
    (void)now;
    group_run(owner);
}

static const struct machine machine = {.apply = apply,
                                       .checkpoint = checkpoint,
                                       .restore = restore,
                                       .effect = on_replica_effect,
                                       .run = run,
                                       .problem = problem};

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

/* This node may need the address to reach a majority. One from an entry that is never committed does no harm. */
static void dial_logged_node(struct controller *c, const struct node_info *node, void *unused) {
    controllers_set_address(c, node->name, node->cluster_address);
}

/* The founder of a cluster is its only voter until its log names others (see forming.c). After a restart, its
 * vote for itself proves that it had started to form the cluster. Log entries do not prove this: a founder
 * whose disk was replaced receives them from the others. */
static void open_log(struct controller *c, bool forming) {
    struct journal_partition jp = {0};
    if (journal_get(c->logs.journal, OLD_VOTES_PARTITION, &jp))
        controller_give_up(
            c, "the data folder is from an earlier release that this one cannot continue: start the "
               "node with an empty one");
    journal_get(c->logs.journal, GROUP_PARTITION, &jp);
    bool founder = strcmp(forming_founder(c), c->config->node) == 0 && jp.candidate == c->self;
    struct rlog_options o = {.id = GROUP_PARTITION,
                             .machine = &machine,
                             .owner = c,
                             .effects = &c->replica_effects,
                             .synced = true,
                             .config_in_log = true,
                             .checkpoint_entries = c->checkpoint_entries};
    if (forming || founder)
        o.founders = (struct replica_set){.count = 1, .members = {c->self}};
    c->log = rlog_open(&c->logs, &o);
    if (!c->log)
        controller_give_up(c, "metadata: cannot read the checkpoint in the journal");
    c->replica = c->log->replica;
}

void group_form(struct controller *c) {
    CHECK(replica_last_index(c->replica) == 0);
    election_free(c->election);
    rlog_close(c->log);
    c->log = NULL;
    open_log(c, true);
    c->empty = false;
    c->election = election_new(c->replica, &c->rng, config_times(c->config).election, controller_now(c));
    controller_say(c, LOG_DEBUG, "all nodes in 'initial' are running: forming cluster %s",
                   c->config->cluster);
    election_stand(c->election, controller_now(c), &c->replica_effects, &c->election_effects);
    group_run(c);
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

void group_restart(struct controller *c, struct body *checkpoint) {
    group_run(c);
    rlog_close(c->log);
    c->log = NULL;
    CHECK(group_write_start(c->logs.journal, checkpoint) == ERR_OK);
    if (history_boot(&c->logs, false)) /* a disk that was set back lacks nothing of this log */
        journal_write_boot(c->logs.journal, GROUP_PARTITION, history_boot(&c->logs, false));
    open_log(c, false);
    group_resign(c);
    metadata_changed(c);
}

void group_open(struct controller *c) {
    usec_t now = controller_now(c);
    c->metadata = metadata_new();
    c->detector = detector_new(c->config->timeout, c->config->heartbeat, now);
    c->control = control_new(&(struct control_options){.rebuild_grace = c->config->rebuild_grace,
                                                       .cool = c->cool,
                                                       .settle = c->settle,
                                                       .seed = c->control_seed},
                             c->metadata, c->detector);
    open_log(c, false);
    forming_check_folder(c);
    moves_open(c);
    group_visit_logged_nodes(c, dial_logged_node, NULL);
    c->empty = replica_last_index(c->replica) == 0 && replica_promise(c->replica) == 0;
    c->election = election_new(c->replica, &c->rng, config_times(c->config).election, now);
    metadata_changes_clear(&c->changes);
    sites_changed(c);
    node_events_changed(c, &(struct metadata_changes){.everything = true});
    note_level(c);
    controller_say(
        c, LOG_DEBUG,
        "metadata: read %zu nodes, %zu mailboxes and %zu partitions (last log entry %" PRIu64 "%s)",
        metadata_nodes_count(c->metadata), metadata_mailboxes_count(c->metadata),
        metadata_partitions_count(c->metadata), replica_last_index(c->replica), c->empty ? ", empty" : "");
}

void group_close(struct controller *c) {
    stop_leading(c);
    election_free(c->election);
    rlog_close(c->log);
    rlogs_free(&c->logs);
    control_free(c->control);
    detector_free(c->detector);
    metadata_free(c->metadata);
    replica_effects_free(&c->replica_effects);
    election_effects_free(&c->election_effects);
    control_effects_free(&c->control_effects);
    metadata_changes_free(&c->changes);
    detector_changes_free(&c->detected);
}
