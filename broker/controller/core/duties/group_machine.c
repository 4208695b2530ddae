// SPDX-License-Identifier: Apache-2.0
/* The metadata as the state machine of the group's log. Opens the log, and passes each change on. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/counters.h"
#include "controller/core/duties/layer.h"

#define OLD_VOTES_PARTITION UINT64_MAX /* where earlier releases stored their votes */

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
        group_set_learners(c);
    }
    if (m->everything || m->sites)
        sites_changed(c);
    if (m->sites)
        group_set_learners(c);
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
        if (!metadata_apply(c->metadata, entry->index, entry->body->data, entry->body->size, &result,
                            &c->changes)) {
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

static void start_leading(struct controller *c, uint64_t epoch) {
    c->leads = true;
    c->led_since = controller_now(c);
    c->form_proposed = false;
    if (c->applied)
        c->applied(c->host, NULL);
    node_events_lead(c, epoch);
    c->control_epoch = epoch;
    start_control(c);
    group_set_learners(c);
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

/* This node may need the address to reach a majority. One from an entry that is never committed does no harm.
 */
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
