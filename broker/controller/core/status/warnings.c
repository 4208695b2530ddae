// SPDX-License-Identifier: Apache-2.0
/* Conditions that need an operator's attention, as this node sees them: for `cluster status`, and as metrics.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/certificate.h"
#include "base/counters.h"
#include "base/minmax.h"
#include "base/text.h"
#include "cluster/liveness/waits.h"
#include "controller/core/nodes/memory_warnings.h"
#include "controller/core/status/damage.h"
#include "controller/core/status/layer.h"
#include "journal/scrub.h"
#include "model/status/states.h"

enum { WARNINGS_MAX = 64, TEXT_BYTES = 400, SURVEY_US = 1000000, CLOCK_OFFSET_US_MAX = 1000000 };
enum { STREAMS_NAMED_MAX = 10, DAMAGED_NAMED_MAX = 10 };

#define TEXT_REMOVED                                                                                         \
    "node %s was removed from the cluster: stop it. It can join again with an empty data folder"
#define TEXT_FOREIGN                                                                                         \
    "the data folder of node %.64s belongs to another cluster than that of node %s, with the same name"
#define TEXT_SAVE "Put the folder back, or make a backup before the node stops"
#define TEXT_METADATA_GONE                                                                                   \
    "the folder 'controller' of node %s is gone or emptied: the node stores no change of metadata"
#define TEXT_GONE                                                                                            \
    "the data folder of node %s is gone or emptied: the node confirms nothing, and counts as no copy"
#define TEXT_STALLED "the disk of node %s has stalled: it completes no writes or no reads"
#define TEXT_CLOCK                                                                                           \
    "the clock of node %s is %.1f s %s that of node %s: shown times and times of delivery may be off by as " \
    "much"
#define CLOCK_ARGUMENTS(c, p)                                                                                \
    (p)->name, (double)llabs((p)->clock_offset) / USEC_S, (p)->clock_offset > 0 ? "ahead of" : "behind",     \
        (c)->config->node

struct tally {
    uint64_t count;
    const struct metadata_partition *first;
};
#define TALLY_ARGUMENTS(c, t)                                                                                \
    (t).count, (t).count == 1 ? "" : "s", metadata_mailbox((c)->metadata, (t).first->mailbox)->name,         \
        (t).first->number

struct survey {
    struct tally rebuilding, no_margin, zone_bound;
    const char *zone; /* of the first one that is bound to a zone */
};

static void tally(struct tally *t, const struct metadata_partition *p, bool counts) {
    if (counts && !t->count++)
        t->first = p;
}

static struct survey survey_partitions(const struct metadata *m) {
    struct survey s = {0};
    const struct metadata_partition *p = NULL;
    size_t usable = metadata_nodes_usable(m);
    bool drained = usable < metadata_nodes_home(m) && usable < 3;
    while ((p = metadata_partition_next(m, p ? p->id : 0))) {
        const struct replica_record *r = &p->record;
        const struct mailbox_settings *settings = &metadata_mailbox(m, p->mailbox)->settings;
        const char *zone = placement_vital_zone(m, &r->current);
        uint32_t survivors = metadata_survivors(m, &r->current);
        bool can_be_rebuilt = survivors > 0 && survivors < r->current.count;
        tally(&s.rebuilding, p, r->learners.count || r->activating || can_be_rebuilt);
        tally(&s.no_margin, p, drained && r->current.count < 3 && settings->replicas >= 3);
        tally(&s.zone_bound, p, zone);
        s.zone = s.zone ? s.zone : zone;
    }
    return s;
}

static bool is_removed(const struct controller *c) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    return own && own->state == NODE_LEFT && own->info.controller == c->self;
}

static bool is_lost(const struct controller *c, member_t controller) {
    enum detector_health h = detector_member(c->detector, controller);
    return controller != c->self && h != DETECTOR_UP && h != DETECTOR_UNKNOWN;
}

static bool is_cut_off(const struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    member_t leader = election_leader(c->election);
    uint32_t lost = 0;
    for (uint32_t i = 0; i < voters->count; i++)
        lost += is_lost(c, voters->members[i]);
    return lost && lost * 2 >= voters->count && (!leader || leader == c->self || is_lost(c, leader));
}

/* So many voters run with an empty data folder that the others can be no majority, wherever they are. */
static bool has_lost_most_disks(const struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint32_t emptied = 0;
    for (const struct peer *p = c->peers; p; p = p->next) {
        const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
        bool is_empty = p->link && p->introduced && p->introduction.empty;
        emptied +=
            is_empty && n && replica_set_has(voters, n->info.controller) && n->info.controller != p->member;
    }
    return emptied * 2 >= voters->count;
}

static bool clock_differs(const struct peer *p) {
    return p->link && llabs(p->clock_offset) >= CLOCK_OFFSET_US_MAX;
}

static bool is_foreign(const struct peer *p) {
    return !p->link && controller_now(p->controller) < p->foreign_until;
}

/* The streams whose policies cannot lengthen their retention. */
struct short_streams {
    uint64_t count;
    size_t named;
    const struct metadata_mailbox *first[STREAMS_NAMED_MAX];
};

static struct short_streams survey_streams(const struct metadata *m) {
    struct short_streams s = {0};
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(m, after)); after = b->id) {
        if (!metadata_outranked_policy(m, b))
            continue;
        s.count++;
        if (s.named < STREAMS_NAMED_MAX)
            s.first[s.named++] = b;
    }
    return s;
}

static const char *describe_stream(const struct metadata *m, const struct metadata_mailbox *b,
                                   char text[TEXT_BYTES]) {
    snprintf(text, TEXT_BYTES, TEXT_LOWEST_COUNTS ": " TEXT_RENEW_POLICY, b->name,
             metadata_outranked_policy(m, b)->name);
    return text;
}

/* ---- cluster status ---- */

__attribute__((format(printf, 5, 6))) static void warn(struct controller *c, Mr__ClusterStatus *status,
                                                       const char *kind, const char *subject,
                                                       const char *format, ...) {
    if (status->n_warnings == WARNINGS_MAX)
        return;
    char *text = controller_part(c, TEXT_BYTES);
    TEXT_FORMAT(text, TEXT_BYTES, format);
    status->warnings[status->n_warnings++] =
        PART(c, cluster_warning, .kind = (char *)kind, .subject = (char *)subject, .text = text);
}

static void add_slow_disk(struct controller *c, Mr__ClusterStatus *status, const struct node_info *n) {
    usec_t sync = 0;
    for (uint32_t i = 0; i < n->shards_count; i++)
        sync = MAX(sync, usage_of_shard(control_usage(c->control), n->shards[i])->slow_sync);
    if (sync)
        warn(c, status, "disk-slow", n->name, "the disk of node %s is slow: a sync takes %" PRId64 " ms",
             n->name, sync / USEC_MS);
}

static bool has_condition(struct controller *c, const char *node, enum member_condition condition) {
    const struct metadata_node *n = metadata_node_named(c->metadata, node);
    return n && control_node_conditions(c->control, n, controller_now(c)) & condition;
}

static void add_disk(struct controller *c, Mr__ClusterStatus *status, const struct node_info *n) {
    struct disk_usage disk = usage_node_disk(control_usage(c->control), n);
    if (has_condition(c, n->name, CONDITION_FOLDER_GONE))
        warn(c, status, state_word(STATE_FOLDER_GONE), n->name, TEXT_GONE ". " TEXT_SAVE, n->name);
    else if (has_condition(c, n->name, CONDITION_STALLED))
        warn(c, status, state_word(STATE_DISK_STALLED), n->name, TEXT_STALLED, n->name);
    else if (n->controller == c->self && journal_folder_gone(c->logs.journal))
        warn(c, status, state_word(STATE_FOLDER_GONE), n->name, TEXT_METADATA_GONE ". " TEXT_SAVE, n->name);
    else
        add_slow_disk(c, status, n);
    struct node_waits waits = waits_of_node(control_usage(c->control), c->metadata, n, NULL, NULL);
    char text[WAITS_TEXT_BYTES];
    if (waits.count)
        warn(c, status, "no-room", n->name, "%s", waits_describe(&waits, c->metadata, n, text));
    if (disk_filling(&disk))
        warn(c, status, "disk-filling", n->name,
             "the disk of node %s is filling: %" PRIu64 " MiB are free, and %s refused below %" PRIu64 " MiB",
             n->name, disk.free >> 20, sites_stands_by(c, n->name) ? "copies are" : "publishes are",
             disk.reserve >> 20);
}

static void add_stopped(struct controller *c, Mr__ClusterStatus *status, const struct node_info *n) {
    struct tally stopped = {0};
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct shard_usage *s = usage_of_shard(control_usage(c->control), n->shards[i]);
        for (size_t k = 0; s->stopped_count && k < s->faults_count; k++) {
            const struct metadata_partition *p = metadata_partition(c->metadata, s->faults[k].partition);
            tally(&stopped, p, p && s->faults[k].stopped && !metadata_quarantined(p));
        }
    }
    if (stopped.count)
        warn(c, status, "replica-stopped", n->name,
             "node %s has stopped %" PRIu64
             " replica%s after repeated crashes, first of %s/%u, and tries again "
             "after a pause: see 'mailroom node deaths %s'",
             n->name, TALLY_ARGUMENTS(c, stopped), n->name);
}

static void add_sickness(struct controller *c, Mr__ClusterStatus *status) {
    const struct metadata_node *sick = sickness_node(c), *needed = sickness_needed_node(c);
    char text[SICKNESS_TEXT_BYTES];
    if (sick)
        warn(c, status, "sick", sick->info.name, "%s", sickness_describe(c, sick, text));
    if (needed)
        warn(c, status, "sick-but-needed", needed->info.name, "%s", sickness_describe(c, needed, text));
}

static void add_placement(struct controller *c, Mr__ClusterStatus *status) {
    struct survey s = survey_partitions(c->metadata);
    const char *zone = placement_vital_zone(c->metadata, replica_voters(c->replica));
    status->rebuilding = s.rebuilding.count;
    if (s.rebuilding.count)
        warn(c, status, "rebuilding", "",
             "replicas of %" PRIu64
             " partition%s are being rebuilt or moved, first %s/%u: wait before you stop a node",
             TALLY_ARGUMENTS(c, s.rebuilding));
    if (s.no_margin.count)
        warn(c, status, "no-margin", "",
             "after the drain, the next failure of a node stops %" PRIu64 " partition%s, first %s/%u",
             TALLY_ARGUMENTS(c, s.no_margin));
    if (s.zone)
        warn(c, status, "zone", s.zone,
             "the loss of one zone would stop %" PRIu64 " partition%s, first %s/%u, which needs zone %s",
             TALLY_ARGUMENTS(c, s.zone_bound), s.zone);
    if (zone)
        warn(c, status, "zone", zone, "the loss of zone %s would leave the cluster without a controller",
             zone);
}

/* If the nodes of its `initial` are no majority, or there is a second site, the cluster outlives their disks.
 */
static void add_founder(struct controller *c, Mr__ClusterStatus *status, const struct metadata_node *n) {
    const struct peer *p = controllers_named(c, n->info.name);
    size_t initial = n->info.controller == c->self ? c->config->initial_count
                     : p && p->heartbeat           ? p->heartbeat->initial
                                                   : 0;
    bool outlived = initial * 2 <= metadata_nodes_in(c->metadata) || metadata_away_site(c->metadata)[0];
    if (initial && outlived && n->state != NODE_LEFT)
        warn(c, status, "may-found", n->info.name,
             "node %s would found a second cluster if %s replaced: set 'cluster.join' in its configuration, "
             "instead of 'cluster.initial'",
             n->info.name, initial == 1 ? "its disk were" : "the disks of its initial nodes were");
}

static void add_sites(struct controller *c, Mr__ClusterStatus *status) {
    struct standby_status standby = safe_point_status(c);
    char text[TEXT_BYTES];
    if (!c->superseded[0] && sites_describe(c, &standby, text, sizeof text))
        warn(c, status, "standby", metadata_away_site(c->metadata), "%s", text);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        const char *name = n->info.name, *site = n->info.site, *configured = sites_configured(c, n);
        if (!configured || n->state == NODE_LEFT || strcmp(configured, site) == 0)
            continue;
        if (configured[0])
            warn(c, status, "site", name,
                 "node %s has 'site: %s', but stays in site %s: give all nodes of a site the same name. To "
                 "move a node, remove it and let it join again",
                 name, configured, site[0] ? site : SITE_UNNAMED);
        else if (strcmp(site, SITE_UNNAMED) != 0)
            warn(c, status, "site", name, "node %s lacks 'site: %s' in its configuration", name, site);
    }
}

static void add_streams(struct controller *c, Mr__ClusterStatus *status) {
    struct short_streams s = survey_streams(c->metadata);
    char text[TEXT_BYTES];
    for (size_t i = 0; i < s.named; i++)
        warn(c, status, "retention", s.first[i]->name, "%s", describe_stream(c->metadata, s.first[i], text));
    if (s.count > s.named)
        warn(c, status, "retention", "", "in all, %" PRIu64 " streams keep less than their policies give",
             s.count);
}

static void add_damage(struct controller *c, Mr__ClusterStatus *status) {
    const struct metadata_partition *p = NULL;
    size_t named = 0;
    while (named < DAMAGED_NAMED_MAX && (p = metadata_partition_next(c->metadata, p ? p->id : 0))) {
        const char *text = damage_text(c, p);
        if (!text)
            continue;
        const char *mailbox = metadata_mailbox(c->metadata, p->mailbox)->name;
        warn(c, status, state_word(STATE_DAMAGED), mailbox, "%s/%u: %s. See 'mailroom explain'", mailbox,
             p->number, text);
        named++;
    }
}

static void add_shortages(struct controller *c, Mr__ClusterStatus *status, const char *node,
                          const Mr__Heartbeat *m) {
    for (size_t i = 0; m && i < m->n_shortages; i++) {
        char *vhost = controller_part(c, ROUTE_NAME_BYTES);
        route_vhost(m->shortages[i]->prefix, vhost);
        warn(c, status, "memory-short", vhost,
             "the AMQP clients of virtual host '%s' have used up their share of the memory of node %s, with "
             "%s",
             vhost, node, m->shortages[i]->holdings);
    }
}

static void add_files(struct controller *c, Mr__ClusterStatus *status, const char *node,
                      const Mr__Heartbeat *m) {
    char date[CERTIFICATE_DATE_BYTES];
    if (m && m->own_certificate_until)
        warn(c, status, "certificate", node,
             "a certificate in %.20s of node %s ends on %s: see 'mailroom certificate renew --help'",
             m->own_certificate_file, node, certificate_date(m->own_certificate_until, date));
    if (m && m->start_obstacle[0])
        warn(c, status, "would-not-start", node, "node %s would not start again: %s", node,
             m->start_obstacle);
}

static void add_memory(struct controller *c, Mr__ClusterStatus *status) {
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (detector_usable(detector_node(c->detector, n->id)))
            memory_warnings_add(c, &n->info, status, WARNINGS_MAX);
    }
}

static void add_lost_disks(struct controller *c, Mr__ClusterStatus *status) {
    const char *own = c->config->node;
    bool has_other_survivors = false;
    PEERS_EACH(c, p) {
        has_other_survivors |= p->link && metadata_node_of(c->metadata, p->member, NULL);
    }
    warn(c, status, "cut-off", own,
         "node %s is cut off: most nodes run with empty data folders. If their volumes are missing, mount "
         "them "
         "and restart those nodes. Otherwise stop all nodes, and run 'mailroomd --recover-cluster' on %s",
         own, has_other_survivors ? "one node that has its data; name the other survivors with --keep" : own);
}

static void add_lost_voter(struct controller *c, const struct metadata_node *lost,
                           Mr__ClusterStatus *status) {
    struct err_detail advice;
    lost_voter_describe(c, lost, &advice);
    warn(c, status, "cut-off", c->config->node, "%s", advice.text);
}

void warnings_add(struct controller *c, const Mr__Heartbeat *own_heartbeat, Mr__ClusterStatus *status) {
    const char *own = c->config->node;
    status->warnings = controller_part(c, WARNINGS_MAX * sizeof *status->warnings);
    const struct metadata_node *lost_voter = lost_voter_of_two(c);
    status->cut_off = lost_voter || is_cut_off(c);
    if (c->fence.record.stage == FENCE_PROMISED) {
        char text[ERR_DETAIL_BYTES];
        promotion_describe(c, text);
        warn(c, status, "promotion", own, "%s", text);
    }
    if (fence_superseded(c))
        warn(c, status, state_word(STATE_SUPERSEDED), own, TEXT_FENCED, own, c->superseded);
    else if (c->superseded[0])
        warn(c, status, "second-cluster", own, TEXT_SECOND_CLUSTER, own, c->superseded);
    if (is_removed(c))
        warn(c, status, "removed", own, TEXT_REMOVED, own);
    if (lost_voter)
        add_lost_voter(c, lost_voter, status);
    else if (status->cut_off && has_lost_most_disks(c))
        add_lost_disks(c, status);
    else if (status->cut_off)
        warn(c, status, "cut-off", own,
             "node %s is cut off: it reaches no majority of the nodes. Start those that are down. If they "
             "run, ask another node",
             own);
    PEERS_EACH(c, p) {
        if (is_foreign(p))
            warn(c, status, "other-cluster", p->name, TEXT_FOREIGN, p->name, own);
        if (clock_differs(p))
            warn(c, status, "clock", p->name, TEXT_CLOCK, CLOCK_ARGUMENTS(c, p));
    }
    add_sickness(c, status);
    add_damage(c, status);
    add_sites(c, status);
    add_placement(c, status);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (detector_usable(detector_node(c->detector, n->id))) {
            add_disk(c, status, &n->info);
            add_stopped(c, status, &n->info);
        }
        add_founder(c, status, n);
    }
    add_streams(c, status);
    add_shortages(c, status, own, own_heartbeat);
    add_files(c, status, own, own_heartbeat);
    PEERS_EACH(c, p) {
        const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
        if (!n || !detector_usable(detector_node(c->detector, n->id)))
            continue;
        add_shortages(c, status, p->name, p->heartbeat);
        add_files(c, status, p->name, p->heartbeat);
    }
    add_memory(c, status); /* last, because many of these must not push out the others */
}

/* ---- metrics and events ---- */

/* A node's own events wait for its disk, so the first node that is well reports a stall. */
static void report_stalls(struct controller *c, const struct metadata_node *own) {
    const struct metadata_node *first = NULL;
    for (size_t i = 0; !first && i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state != NODE_LEFT && !is_lost(c, n->info.controller) &&
            !has_condition(c, n->info.name, CONDITION_STALLED))
            first = n;
    }
    PEERS_EACH(c, p) {
        bool stalled = first == own && has_condition(c, p->name, CONDITION_STALLED);
        bool is_new = stalled && !p->stall_reported;
        if (is_new && has_condition(c, p->name, CONDITION_FOLDER_GONE))
            controller_event(c, LOG_ERROR, EVENT_DAMAGE, p->name, TEXT_GONE ". " TEXT_SAVE, p->name);
        else if (is_new)
            controller_event(c, LOG_ERROR, EVENT_DISK_STALLED, p->name, TEXT_STALLED, p->name);
        p->stall_reported = stalled;
    }
}

/* Reports again when the streams become more. */
static void report_streams(struct controller *c) {
    struct short_streams s = survey_streams(c->metadata);
    char text[TEXT_BYTES];
    bool is_news = s.count > c->streams_reported;
    for (size_t i = 0; is_news && i < s.named; i++)
        controller_event(c, LOG_WARN, EVENT_UPGRADE, s.first[i]->name, "%s",
                         describe_stream(c->metadata, s.first[i], text));
    c->streams_reported = s.count;
}

void warnings_tick(struct controller *c) {
    if (controller_now(c) < c->survey_at)
        return;
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    uint64_t foreign = 0;
    usec_t offset = 0;
    c->survey_at = controller_now(c) + SURVEY_US;
    PEERS_EACH(c, p) {
        foreign += is_foreign(p);
        if (p->link && llabs(p->clock_offset) > offset)
            offset = llabs(p->clock_offset);
        if (c->leads && clock_differs(p) && !p->clock_reported)
            controller_event(c, LOG_WARN, EVENT_CLOCK, p->name, TEXT_CLOCK, CLOCK_ARGUMENTS(c, p));
        p->clock_reported = c->leads && clock_differs(p);
    }
    report_stalls(c, own);
    if (is_removed(c) && !c->removal_reported)
        controller_event(c, LOG_WARN, EVENT_NODE_REMOVED, c->config->node, TEXT_REMOVED, c->config->node);
    c->removal_reported = is_removed(c);
    counters_set(COUNTER_node_removed, is_removed(c));
    counters_set(COUNTER_node_superseded, c->superseded[0] != 0);
    counters_set(COUNTER_nodes_foreign, foreign);
    counters_set(COUNTER_clock_offset_seconds, (uint64_t)offset);
    counters_set(COUNTER_node_load, own ? usage_node_load(control_usage(c->control), &own->info) : 0);
    counters_set(COUNTER_memory_filling, own && memory_warnings_any(c, &own->info));
    counters_set(COUNTER_balancing_paused, metadata_balancing_paused(c->metadata));
    if (c->survey_index == metadata_index(c->metadata))
        return;
    struct survey s = survey_partitions(c->metadata);
    c->survey_index = metadata_index(c->metadata);
    c->survey_at += (usec_t)metadata_partitions_count(c->metadata) * 100; /* at most about 1 % of a core */
    counters_set(COUNTER_partitions_rebuilding, s.rebuilding.count);
    counters_set(COUNTER_partitions_zone_bound, s.zone_bound.count);
    if (c->leads)
        report_streams(c);
}

/* A refused node dials again and again, so the warning ends by itself when it stops. */
void warnings_foreign(struct controller *c, const char *node) {
    struct peer *p = controllers_named(c, node);
    if (!p || !is_foreign(p))
        controller_event(c, LOG_ERROR, EVENT_OTHER_CLUSTER, p ? p->name : "", TEXT_FOREIGN, node,
                         c->config->node);
    if (p)
        p->foreign_until = controller_now(c) + 10 * USEC_S;
}
