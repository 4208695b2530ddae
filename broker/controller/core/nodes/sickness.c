// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/sickness.h"

#include <stdio.h>

#include "base/counters.h"
#include "controller/core/nodes/layer.h"
#include "testing/mutation.h"

enum {
    HOLD_US = 30000000, /* after the evidence has faded, for the first verdict */
    RELAPSES_MAX = 5,
    HAND_OVER_US = 1000000,
    BUSY_FACTOR = 2
};

static const struct metadata_node *own_node(const struct controller *c) {
    return metadata_node_of(c->metadata, c->self, NULL);
}

static bool is_of_site(const struct controller *c, const struct metadata_node *n) {
    return n && n->state != NODE_LEFT && !sites_distant(c, n);
}

/* NULL: the peer is no node of this site. */
static const struct metadata_node *neighbour(const struct controller *c, const struct peer *p) {
    const struct metadata_node *n = metadata_node_of(c->metadata, p->member, NULL);
    return is_of_site(c, n) ? n : NULL;
}

static bool is_majority(const struct controller *c, size_t count) {
    size_t nodes = 0;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        nodes += is_of_site(c, metadata_node_at(c->metadata, i));
    return count * 2 > nodes;
}

/* ---- evidence ---- */

/* Returns the time since the end of this process's latest pause; 0 if that pause has only just ended. */
static usec_t awake_for(const struct controller *c) {
    usec_t overdue = controller_now(c) - c->sickness.beat_at - controller_beat_interval(c);
    if (overdue >= config_times(c->config).late_heartbeat / 2)
        return 0;
    return controller_now(c) - c->sickness.woke_at;
}

static bool is_busiest(const struct controller *c, const struct metadata_node *n) {
    const struct usage *usage = control_usage(c->control);
    uint64_t load = usage_node_load(usage, &n->info);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *other = metadata_node_at(c->metadata, i);
        if (other != n && load <= BUSY_FACTOR * usage_node_load(usage, &other->info))
            return false;
    }
    return load >= USAGE_BUSY;
}

/* A node with much more work than the others may fill its link, or use up its quota of processor time. */
static bool is_late(const struct controller *c, const struct metadata_node *n, usec_t delay) {
    usec_t allowed = config_times(c->config).late_heartbeat;
    if (delay < allowed)
        return false;
    if (delay >= BUSY_FACTOR * allowed)
        return true;
    return !is_busiest(c, n) && !is_busiest(c, own_node(c));
}

void sickness_on_heartbeat(struct controller *c, struct peer *from, const Mr__Heartbeat *m) {
    const struct failure_times times = config_times(c->config);
    const struct metadata_node *n = neighbour(c, from);
    struct lateness *l = &from->sickness.lateness;
    usec_t now = controller_now(c);
    if (!n || !own_node(c) || m->next_us <= 0) {
        lateness_restarted(l);
        return;
    }
    from->sickness.has_caught_up |= !m->behind;
    usec_t delay = lateness_measure(l, m->sent_at, m->next_us, now);
    usec_t awake = awake_for(c);
    delay = MIN(delay, awake);
    bool late = is_late(c, n, delay);
    bool late_there = m->heard_late && awake >= times.suspect;
    from->sickness.heard_late |= late;
    if (delay >= MAX(times.suspect, times.late_heartbeat))
        lateness_note_silence(l, now);
    else if (late || late_there)
        lateness_note_late(l, now);
}

void sickness_peer_restarted(struct peer *p) {
    lateness_restarted(&p->sickness.lateness);
    p->sickness.has_caught_up = false;
}

/* A copy may fill the node's link. A node that falls behind while it runs has no such excuse. */
static bool receives_copies(const struct controller *c, const struct peer *peer) {
    const struct metadata_node *n = neighbour(c, peer);
    const struct metadata_partition *p = NULL;
    if (!peer->sickness.has_caught_up)
        return true;
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0))) {
        for (uint32_t i = 0; i < p->record.learners.count; i++)
            if (metadata_node_of(c->metadata, p->record.learners.members[i], NULL) == n)
                return true;
    }
    return false;
}

/* ---- this node's suspicion ---- */

static struct lateness_count evidence_against(const struct controller *c, const struct peer *p) {
    return lateness_count(&p->sickness.lateness, controller_now(c));
}

/* Returns the peer that is clearly worse than the others, or NULL. *second is the score of the next one. */
static struct peer *find_outlier(struct controller *c, uint32_t *second) {
    struct peer *worst = NULL;
    uint32_t highest = 0;
    *second = 0;
    PEERS_EACH(c, p) {
        uint32_t score = neighbour(c, p) ? lateness_score(evidence_against(c, p)) : 0;
        *second = MAX(*second, MIN(score, highest));
        if (score > highest) {
            highest = score;
            worst = p;
        }
    }
    if (MUTATED(peers_not_compared))
        *second = 0;
    return lateness_stands_out(highest, *second) ? worst : NULL;
}

static void hold_suspicion(struct peer_sickness *s, usec_t now) {
    bool long_ago = !s->held_until || now - s->held_until > (usec_t)HOLD_US << RELAPSES_MAX;
    if (long_ago)
        s->relapses = 0;
    else if (now >= s->held_until && s->relapses < RELAPSES_MAX)
        s->relapses++;
    s->held_until = now + ((usec_t)HOLD_US << s->relapses);
}

static bool is_held(const struct controller *c, uint32_t node) {
    const struct metadata_node *n = metadata_node(c->metadata, node);
    const struct peer *p = is_of_site(c, n) ? controllers_member(c, n->info.controller) : NULL;
    return p && controller_now(c) < p->sickness.held_until;
}

static void set_suspect(struct sickness *s, uint32_t node) {
    s->was_sick &= node == s->suspect;
    s->suspect = node;
}

static void update_suspect(struct controller *c) {
    struct sickness *s = &c->sickness;
    uint32_t second;
    struct peer *outlier = find_outlier(c, &second);
    bool is_new = outlier && neighbour(c, outlier)->id != s->suspect;
    if (is_new && receives_copies(c, outlier)) {
        lateness_excuse(&outlier->sickness.lateness);
        outlier = find_outlier(c, &second);
    }
    if (!outlier) {
        if (s->suspect && !is_held(c, s->suspect))
            set_suspect(s, 0);
        return;
    }
    set_suspect(s, neighbour(c, outlier)->id);
    s->evidence = evidence_against(c, outlier);
    s->others_score = second;
    s->was_sick |= s->sick == s->suspect;
    if (s->was_sick)
        hold_suspicion(&outlier->sickness, controller_now(c));
}

static bool can_take_work(const struct controller *c, const struct metadata_node *n) {
    return fitness_for(FIT_TO_RELIEVE, control_node_conditions(c->control, n, controller_now(c))).allowed;
}

static bool is_needed(const struct controller *c, uint32_t suspect) {
    size_t others = 0;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        others += is_of_site(c, n) && n->id != suspect && can_take_work(c, n);
    }
    return !is_majority(c, others) && !MUTATED(needed_node_named);
}

static bool all_take_part(const struct controller *c) {
    PEERS_EACH(c, p) {
        if (neighbour(c, p) && p->heartbeat && p->heartbeat->next_us <= 0)
            return false;
    }
    return c->config->avoid_sick_nodes && is_of_site(c, own_node(c));
}

/* ---- the verdict ---- */

/* The sick node hears the others irregularly, so a suspicion counts for longer than a heartbeat does. */
static const Mr__Suspicion *suspicion_of(const struct controller *c, const struct peer *p) {
    if (!p->heartbeat || !neighbour(c, p) || controller_now(c) - p->heard_at > config_times(c->config).doubt)
        return NULL;
    return p->heartbeat->suspicion;
}

static size_t count_suspicions(const struct controller *c, uint32_t node) {
    size_t count = c->sickness.names_suspect && c->sickness.suspect == node;
    PEERS_EACH(c, p) {
        const Mr__Suspicion *suspicion = suspicion_of(c, p);
        count += suspicion && suspicion->node == node;
    }
    return count;
}

/* A majority includes a peer, because no node is suspected at a site of fewer than three. */
static uint32_t find_sick(const struct controller *c) {
    PEERS_EACH(c, p) {
        const Mr__Suspicion *suspicion = suspicion_of(c, p);
        if (!suspicion || !is_of_site(c, metadata_node(c->metadata, suspicion->node)))
            continue;
        if (is_majority(c, count_suspicions(c, suspicion->node)))
            return suspicion->node;
    }
    return 0;
}

const struct metadata_node *sickness_node(const struct controller *c) {
    return c->sickness.sick ? metadata_node(c->metadata, c->sickness.sick) : NULL;
}

bool sickness_is_own(const struct controller *c) {
    const struct metadata_node *n = sickness_node(c);
    return n && n->info.controller == c->self;
}

const struct metadata_node *sickness_needed_node(const struct controller *c) {
    const struct sickness *s = &c->sickness;
    if (s->sick || !s->was_sick || s->names_suspect)
        return NULL;
    return metadata_node(c->metadata, s->suspect);
}

static Mr__Suspicion own_suspicion(const struct sickness *s) {
    Mr__Suspicion m = MR__SUSPICION__INIT;
    m.node = s->suspect;
    m.late_seconds = s->evidence.late_seconds;
    m.silences = s->evidence.silences;
    m.others_score = s->others_score;
    return m;
}

const char *sickness_describe(const struct controller *c, const struct metadata_node *n,
                              char text[SICKNESS_TEXT_BYTES]) {
    Mr__Suspicion shown = own_suspicion(&c->sickness);
    const char *witness = c->config->node;
    PEERS_EACH(c, p) {
        const Mr__Suspicion *suspicion = suspicion_of(c, p);
        if (shown.node != n->id && suspicion) {
            shown = *suspicion;
            witness = p->name;
        }
    }
    char late[48] = "", stopped[48] = "";
    if (shown.late_seconds)
        snprintf(late, sizeof late, "were late in %u of %d s", shown.late_seconds, LATENESS_LATE_WINDOW_S);
    if (shown.silences)
        snprintf(stopped, sizeof stopped, "%sstopped %u time%s in %d s", late[0] ? " and " : "",
                 shown.silences, shown.silences == 1 ? "" : "s", LATENESS_SILENCE_WINDOW_S);
    const char *effect =
        c->sickness.sick
            ? "Its leaders and the library's clients move away, as long as the other nodes can take them"
            : "It keeps its work, because too few other nodes are in service";
    snprintf(
        text, SICKNESS_TEXT_BYTES,
        "node %s is sick: its heartbeats with %.64s %s%s (other nodes: at most %u). %s. Check its network, "
        "processor and swap, and whether clients fill its link",
        n->info.name, witness, late, stopped, shown.others_score, effect);
    return text;
}

/* A sick controller is about to give up its role, and its successor reports the verdict. */
static void report(struct controller *c) {
    struct sickness *s = &c->sickness;
    const struct metadata_node *before = s->reported ? metadata_node(c->metadata, s->reported) : NULL;
    char text[SICKNESS_TEXT_BYTES];
    if (!c->leads && !s->sick)
        s->reported = 0;
    if (!c->leads || sickness_is_own(c) || s->reported == s->sick)
        return;
    if (before && before == sickness_needed_node(c))
        controller_event(c, LOG_WARN, EVENT_NODE_SICK, before->info.name, "%s",
                         sickness_describe(c, before, text));
    else if (before)
        controller_event(c, LOG_INFO, EVENT_NODE_SICK, before->info.name, "node %s no longer counts as sick",
                         before->info.name);
    if (sickness_node(c))
        controller_event(c, LOG_WARN, EVENT_NODE_SICK, sickness_node(c)->info.name, "%s",
                         sickness_describe(c, sickness_node(c), text));
    s->reported = s->sick;
}

static void set_verdict(struct controller *c, uint32_t sick) {
    struct sickness *s = &c->sickness;
    if (sick == s->sick)
        return;
    s->sick = sick;
    c->map_changed = true;
    control_set_sick(c->control, sick);
    counters_set(COUNTER_node_sick, sickness_is_own(c));
}

void sickness_beat(struct controller *c) {
    struct sickness *s = &c->sickness;
    usec_t now = controller_now(c);
    if (!awake_for(c))
        s->woke_at = now;
    s->beat_at = now;
    bool judges = all_take_part(c);
    if (judges)
        update_suspect(c);
    else
        set_suspect(s, 0);
    s->names_suspect = judges && s->suspect && !is_needed(c, s->suspect);
    set_verdict(c, judges ? find_sick(c) : 0);
    counters_set(COUNTER_nodes_sick, s->sick || sickness_needed_node(c));
    report(c);
    if (!s->sick || !c->leads || sickness_is_own(c) || now < s->hand_over_at)
        return;
    s->hand_over_at = now + HAND_OVER_US;
    control_relieve_sick(c->control, now, &c->control_effects);
    group_run(c);
}

/* ---- heartbeats ---- */

void sickness_add(struct controller *c, Mr__Heartbeat *m) {
    if (c->config->avoid_sick_nodes)
        m->next_us = heartbeat_pause(c);
    if (!c->sickness.names_suspect)
        return;
    m->suspicion = controller_part(c, sizeof *m->suspicion);
    *m->suspicion = own_suspicion(&c->sickness);
}

void sickness_address(struct peer *to, Mr__Heartbeat *m) {
    m->heard_late = to->sickness.heard_late;
    to->sickness.heard_late = false;
}
