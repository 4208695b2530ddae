// SPDX-License-Identifier: Apache-2.0
/* Runs the comparisons of beliefs.h, and keeps their deadlines. */
#include "beliefs.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/xalloc.h"
#include "config/failure_times.h"
#include "network.h"
#include "wire/dialer.h"
#include "wire/hello.h"

enum {
    POLL_US = 250000,
    LATE_FRAME_US = 2500000, /* the network may repeat a leader's chunk so much later */
    LEADERLESS_US = 3000000, /* until a node reports that it has no controller, plus four round trips */
    IDLE_REPORT_US = 5 * USAGE_REPORT_US,
    UNJOINED_US = 12000000 /* the manual's 10 s, and a scan of the gateway at each end */
};

/* What a node needs to correct a belief. */
enum remedy { BY_SILENCE, BY_LONG_SILENCE, BY_CONTACT, BY_REPORT, BY_REDIRECT };
enum scope { ANY_NODE, CUT_OFF_NODE, LED_NODE };

static const struct comparison_rule {
    void (*compare)(struct inquiry *q);
    enum scope scope;
    enum remedy remedy;
} rules[] = {
    {compare_former_controller, ANY_NODE, BY_SILENCE},
    {compare_isolation, CUT_OFF_NODE, BY_SILENCE},
    {compare_isolation_event, CUT_OFF_NODE, BY_LONG_SILENCE},
    {compare_clients, CUT_OFF_NODE, BY_REDIRECT},
    {compare_controller, LED_NODE, BY_CONTACT},
    {compare_peers, LED_NODE, BY_CONTACT},
    {compare_gateway, LED_NODE, BY_CONTACT},
    {compare_shards, LED_NODE, BY_CONTACT},
    {compare_copies, LED_NODE, BY_REPORT},
    {compare_readiness, LED_NODE, BY_REPORT},
};
enum { RULES = sizeof rules / sizeof *rules };

struct mistake {
    char text[BELIEF_TEXT_BYTES];
    usec_t since;
};

struct beliefs {
    uint64_t changes; /* count_changes at the last look */
    usec_t steady_since;
    struct mistake mistakes[][RULES]; /* by node */
};

static usec_t time_for(const struct sim *s, enum remedy remedy) {
    const struct failure_times times = failure_times(s->failure_timeout);
    usec_t longest_timeout = s->failure_timeout * (s->swarm.timeouts_differ ? SIM_TIMEOUT_FACTOR_MAX : 1);
    /* A leader without a majority steps down, and then its followers lose touch. */
    usec_t silence = times.dead + (s->sites ? times.distant_lost_touch : times.lost_touch) + LATE_FRAME_US;
    /* A dead link or a greeting times out, the next attempt succeeds, and a failover follows. */
    usec_t dead_link = MAX(failure_times(longest_timeout).silent_link, HELLO_TIMEOUT_USEC);
    usec_t contact = dead_link + LINK_DIAL_USEC_DEFAULT + DIALER_RETRY_MAX_USEC_DEFAULT + times.failover;
    const usec_t by_remedy[] = {
        [BY_SILENCE] = silence,
        [BY_LONG_SILENCE] = silence + LEADERLESS_US + 4 * times.round_trip_max,
        [BY_CONTACT] = contact,
        [BY_REPORT] = contact + IDLE_REPORT_US,
        [BY_REDIRECT] = silence + UNJOINED_US,
    };
    return by_remedy[remedy];
}

/* The result differs after a change of the network, and after a process has started, ended or been frozen. */
static uint64_t count_changes(const struct sim *s) {
    uint64_t changes = s->network_changes + (uint64_t)s->suspended;
    for (const struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        changes += (uint64_t)p->down_at + (uint64_t)p->frozen_until + truth_runs(p);
    return changes;
}

static void note_changes(struct sim *s) {
    struct beliefs *b = s->beliefs;
    uint64_t changes = count_changes(s);
    if (changes == b->changes)
        return;
    b->changes = changes;
    b->steady_since = s->now;
    for (const struct stream *st = s->streams; st; st = st->next) /* old news may still be on a slow path */
        b->steady_since = MAX(b->steady_since, st->late_until);
}

void beliefs_mistake(struct inquiry *q, const char *format, ...) {
    if (q->mistake[0])
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(q->mistake, sizeof q->mistake, format, args);
    va_end(args);
}

bool beliefs_is_partner(const struct inquiry *q, int other) {
    return truth_are_connected(q->sim, q->node, other) && truth_controller_for(q->sim, other);
}

static bool applies(const struct inquiry *q, enum scope scope) {
    if (!truth_runs(sim_controller(q->sim, q->node)))
        return false;
    if (scope == LED_NODE)
        return q->leader != NULL;
    return scope == ANY_NODE || q->is_cut_off;
}

static void judge(const struct inquiry *q, struct mistake *known, enum remedy remedy) {
    struct sim *s = q->sim;
    if (strcmp(known->text, q->mistake) != 0) {
        memcpy(known->text, q->mistake, sizeof known->text);
        known->since = s->now;
    }
    usec_t lasted = s->now - MAX(known->since, s->beliefs->steady_since);
    if (known->text[0] && lasted > time_for(s, remedy))
        sim_violation(s, "believed", "for %lld ms, %s %s", (long long)(lasted / USEC_MS),
                      s->nodes[q->node].name, known->text);
}

static void examine_node(struct sim *s, int node) {
    struct inquiry q = {.sim = s, .node = node, .is_cut_off = truth_is_cut_off(s, node)};
    bool is_calm = s->faults_over || s->lasting;
    if (is_calm && !s->sites)
        q.leader = truth_controller_for(s, node);
    if (q.leader)
        q.metadata = controller_metadata(q.leader);
    for (size_t i = 0; i < RULES; i++) {
        q.mistake[0] = 0;
        if (applies(&q, rules[i].scope))
            rules[i].compare(&q);
        judge(&q, &s->beliefs->mistakes[node][i], rules[i].remedy);
    }
}

static void examine_all(struct sim *s) {
    note_changes(s);
    for (int node = 0; node < s->nodes_count; node++)
        examine_node(s, node);
}

bool beliefs_are_right(struct sim *s, char *reason, size_t size) {
    examine_all(s);
    for (int node = 0; node < s->nodes_count; node++) {
        for (size_t i = 0; i < RULES; i++) {
            const char *text = s->beliefs->mistakes[node][i].text;
            if (!text[0])
                continue;
            snprintf(reason, size, "%s %s", s->nodes[node].name, text);
            return false;
        }
    }
    return true;
}

static void on_poll(struct sim *s, struct event *e) {
    sim_at(s, s->now + POLL_US, on_poll);
    examine_all(s);
}

void beliefs_start(struct sim *s) {
    s->beliefs = xcalloc(1, sizeof *s->beliefs + (size_t)s->nodes_count * sizeof *s->beliefs->mistakes);
    sim_at(s, s->now + POLL_US, on_poll);
}
