// SPDX-License-Identifier: Apache-2.0
/*
 * Scripts that lead a cluster into situations that are too rare by chance, one for each rule of the protocol.
 * A script waits for a state that it can observe (leaders, disk writes, frames), then kills processes, cuts
 * connections, or drops frames between replicas. All of this may also happen in other seeds; the times stay
 * random. Each step has a deadline: if the cluster develops differently, the script ends.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"
#include "clients.h"
#include "damage.h"
#include "scripts.h"
#include "wire/frames.h"

enum {
    POLL_MIN_US = 100,
    POLL_MAX_US = 600,
    STEP_US_MAX = 2500000,
    LONG_US = 20000000,
    LATE_READ_US = 1500000,
    PARTITION = 1,
    DEATH_OF_10000 = 500
};

enum sets_variant { NEW_SET_ALONE, SEAL_OF_ONE, ACTIVATED_BY_ONE, LEARNER_ALONE, SETS_VARIANTS };

struct script {
    int step, variant;
    usec_t step_at, wait;                 /* start of this step; delay after the awaited condition */
    struct process *first, *next, *third; /* replicas, or nodes, with a part in the script */
    bool (*drops)(struct sim *s, int from, int to, uint16_t type, const void *header);
    uint64_t index, epoch;
    bool seen, older;
};

/* ---- frames ---- */

/* The partition's part of an Appends frame. NULL: none, or a frame of another type. */
static const Mr__Append *append_of(uint16_t type, const void *header, uint64_t partition) {
    const Mr__Appends *m = header;
    for (size_t i = 0; type == FRAME_APPENDS && i < m->n_appends; i++)
        if (m->appends[i]->partition == partition)
            return m->appends[i];
    return NULL;
}

static bool is_report(uint16_t type, const void *header, Mr__ReportKind kind) {
    const Mr__Reports *m = header;
    for (size_t i = 0; type == FRAME_REPORTS && i < m->n_reports; i++)
        if (m->reports[i]->partition == PARTITION && m->reports[i]->kind == kind)
            return true;
    return false;
}

/* ---- helpers ---- */

static const struct replica *replica_of(struct process *p) {
    struct partition *at = p && p->up ? shard_partition(p, PARTITION) : NULL;
    return at ? at->replica : NULL;
}

static bool leads(struct process *p) {
    const struct replica *r = replica_of(p);
    return r && replica_leading(r);
}

static struct process *leader(struct sim *s) {
    struct process *best = NULL;
    for (int i = 0; i < s->nodes_count; i++) {
        struct process *p = sim_shard(s, i, 0);
        if (leads(p) && (!best || replica_epoch(replica_of(p)) > replica_epoch(replica_of(best))))
            best = p;
    }
    return best;
}

static struct process *other_replica(struct sim *s, const struct process *a, const struct process *b) {
    int first = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    for (int i = 0; i < s->nodes_count; i++) {
        struct process *p = sim_shard(s, (first + i) % s->nodes_count, 0);
        if (p != a && p != b && replica_of(p))
            return p;
    }
    return NULL;
}

static void start_step(struct sim *s, int step, usec_t wait_max) {
    struct script *t = s->script;
    sim_trace(s, "script: step %d", step);
    t->step = step;
    t->step_at = s->now;
    t->wait = sim_between(&s->rng, 0, wait_max);
    t->seen = false;
}

/* True after a random delay (t->wait), counted from when the condition was first true. */
static bool waited_for(struct sim *s, bool condition) {
    struct script *t = s->script;
    if (condition && !t->seen) {
        t->seen = true;
        t->wait += s->now;
    }
    return t->seen && s->now >= t->wait;
}

/* The partition's leader, some time after its first commits; NULL: not yet. */
static struct process *ready_leader(struct sim *s) {
    struct process *l = leader(s);
    return waited_for(s, l && replica_commit(replica_of(l)) > 4) ? l : NULL;
}

static void kill_replica(struct process *p) {
    process_kill_for(p, "killed by the script", LONG_US);
}

/* Cuts or repairs the connections of this kind between the node and the others. except: a node, or -1. */
static void cut_node(struct sim *s, enum sim_cut kind, int node, int except, bool cut) {
    for (int i = 0; i < s->nodes_count; i++) {
        if (i == except)
            continue;
        network_cut(s, kind, node, i, cut);
        network_cut(s, kind, i, node, cut);
    }
}

static void end_script(struct sim *s) {
    struct script *t = s->script;
    sim_trace(s, "script: ends");
    network_heal(s);
    t->drops = NULL;
    t->step = -1;
    for (int i = 0; i < s->nodes_count; i++)
        process_revive(sim_shard(s, i, 0));
}

/* True if the leading controller is on another node than `l`. Otherwise, kills it and restarts the script. */
static bool controller_elsewhere(struct sim *s, const struct process *l) {
    struct process *c = sim_leading_controller(s);
    if (c && c->node != l->node)
        return true;
    if (c)
        process_kill(c, "killed by the script");
    start_step(s, 0, 300 * USEC_MS);
    return false;
}

/* ---- figure 8 of the Raft paper ----
 *
 * Only `first` has stored an entry. `next` becomes the leader without it. Then `first` leads again and
 * replicates that entry to `third`, but nothing newer. It crashes, and `next` returns. */

static bool drop_all(struct sim *s, int from, int to, uint16_t type, const void *header) {
    (void)to;
    if (!append_of(type, header, PARTITION))
        return false;
    if (s->script->step == 2 && &s->processes[from] != s->script->first)
        s->script->next = &s->processes[from];
    return true;
}

static bool has_entry_of(const Mr__Append *a, bool own) {
    for (size_t i = 0; i < a->n_entries; i++)
        if ((a->entries[i]->epoch == a->epoch) == own)
            return true;
    return false;
}

/* The leader first finds out where the logs agree, then sends the older entries one by one. From then on,
 * entries of its own epoch are redirected to a partition that does not exist. They have no bodies, because
 * the leader accepts no messages before the first of them is committed. */
static bool drop_own_epoch(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    const Mr__Appends *m = header;
    if (!append_of(type, header, PARTITION) || &s->processes[from] != t->first ||
        &s->processes[to] != t->third)
        return false;
    for (size_t i = 0; i < m->n_appends; i++)
        t->older |= m->appends[i]->partition == PARTITION && has_entry_of(m->appends[i], false);
    for (size_t i = 0; i < m->n_appends; i++)
        if (t->older && m->appends[i]->partition == PARTITION && has_entry_of(m->appends[i], true))
            m->appends[i]->partition = UINT32_MAX;
    return false;
}

static void figure8(struct sim *s) {
    struct script *t = s->script;
    const struct replica *r = replica_of(t->first);
    switch (t->step) {
    case 0:
        t->first = ready_leader(s);
        if (!t->first)
            return;
        t->drops = drop_all;
        t->index = replica_last_index(replica_of(t->first)) + 1;
        start_step(s, 1, 40 * USEC_MS);
        return;
    case 1:
        if (!waited_for(s, r && replica_last_index(r) >= t->index + 1) || !r)
            return;
        t->index = replica_last_index(r) - 1; /* an entry of its own epoch, which no other replica has */
        t->epoch = replica_epoch_at(r, t->index);
        kill_replica(t->first);
        start_step(s, 2, 10 * USEC_MS);
        return;
    case 2:
        if (!waited_for(s, t->next))
            return;
        kill_replica(t->next);
        process_revive(t->first);
        t->drops = drop_own_epoch;
        t->third = other_replica(s, t->first, t->next);
        start_step(s, 3, 100 * USEC_MS);
        return;
    case 3:
        r = replica_of(t->third);
        if (!waited_for(s, r && leads(t->first) && replica_last_index(r) >= t->index &&
                               replica_epoch_at(r, t->index) == t->epoch))
            return;
        kill_replica(t->first);
        process_revive(t->next);
        t->drops = NULL;
        start_step(s, 4, 2 * USEC_S);
        return;
    default:
        if (waited_for(s, true))
            end_script(s);
    }
}

/* ---- two sets ----
 *
 * A replica moves, because its node is drained. While majorities of both the old and the new set are needed,
 * only some replicas receive the entries; these crash. */

static bool drop_to_old_set(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct process *l = &s->processes[from], *p = &s->processes[to];
    if (!append_of(type, header, PARTITION) || !leads(l))
        return false;
    const struct replica_record *r = shard_record(l, PARTITION);
    if (!r->activating || !replica_set_has(&r->previous, l->self))
        return false;
    if (s->script->first != l) /* the controllers do not learn of its progress */
        cut_node(s, CUT_ORDERS, l->node, -1, true);
    s->script->first = l;
    if (!replica_set_has(&r->previous, p->self))
        s->script->next = p;
    return replica_set_has(&r->previous, p->self);
}

/* Only learners receive entries: they must not count toward a majority. */
static bool drop_to_voters(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    struct process *l = &s->processes[from], *p = &s->processes[to];
    if (!append_of(type, header, PARTITION) || !leads(l))
        return false;
    const struct replica_record *r = shard_record(l, PARTITION);
    if (r->activating || !r->learners.count)
        return false;
    if (t->first != l) {
        cut_node(s, CUT_ORDERS, l->node, -1, true);
        t->index = replica_last_index(replica_of(l));
    }
    t->first = l;
    if (replica_set_has(&r->learners, p->self))
        t->next = p;
    return !replica_set_has(&r->learners, p->self);
}

/* After the new replica is reported complete, only the one to be removed receives entries. */
static bool drop_except_to_leaving(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    if (is_report(type, header, MR__REPORT_KIND__REPORT_CAUGHT_UP) && !t->index) {
        t->index = 1;
        t->first = &s->processes[from];
        usec_t duration = sim_between(&s->rng, 10 * USEC_MS, 80 * USEC_MS);
        for (int i = 0; i < s->nodes_count; i++) /* entries are committed meanwhile */
            faults_cut_orders(s, i, duration);
    }
    return append_of(type, header, PARTITION) && t->index && &s->processes[to] != t->third;
}

static bool activating(struct sim *s) {
    struct process *c = sim_leading_controller(s);
    const struct metadata_partition *p = c ? metadata_partition(controller_metadata(c), PARTITION) : NULL;
    return p && p->record.activating;
}

static void two_sets_wait(struct sim *s) {
    struct script *t = s->script;
    const struct replica *l = replica_of(t->first), *n = replica_of(t->next);
    if (t->variant == NEW_SET_ALONE) {
        if (!waited_for(s, l && n && replica_leading(l) && replica_last_epoch(n) == replica_epoch(l)))
            return;
        kill_replica(t->next);
        cut_node(s, CUT_ORDERS, t->first->node, -1, false);
    } else if (t->variant == LEARNER_ALONE) {
        if (!waited_for(s, l && n && replica_leading(l) && replica_last_index(n) > t->index))
            return;
        cut_node(s, CUT_ORDERS, t->first->node, -1, false);
    } else if (t->variant == SEAL_OF_ONE) {
        if (!t->first || !activating(s))
            return;
        cut_node(s, CUT_ORDERS, t->third->node, -1, true); /* it cannot reply, but may be alive */
    } else {
        if (!waited_for(s, t->first && activating(s) && leader(s)) || !leader(s))
            return;
        t->first = leader(s);
    }
    if (t->first)
        kill_replica(t->first);
    t->drops = NULL;
    start_step(s, 2, USEC_S);
    t->wait += USEC_S;
}

static void two_sets(struct sim *s) {
    struct script *t = s->script;
    struct process *l = leader(s);
    switch (t->step) {
    case 0:
        l = ready_leader(s);
        if (!l || !(t->third = other_replica(s, l, NULL)) || !controller_elsewhere(s, l))
            return;
        t->variant = (int)rng_below(&s->rng, SETS_VARIANTS);
        t->drops = t->variant == NEW_SET_ALONE   ? drop_to_old_set
                   : t->variant == LEARNER_ALONE ? drop_to_voters
                                                 : drop_except_to_leaving;
        faults_drain(s, t->third->node, 3 * USEC_S);
        start_step(s, 1, t->variant == ACTIVATED_BY_ONE ? 400 * USEC_MS : 100 * USEC_MS);
        t->wait += t->variant == ACTIVATED_BY_ONE ? 100 * USEC_MS : 20 * USEC_MS;
        return;
    case 1:
        two_sets_wait(s);
        return;
    default:
        if (waited_for(s, true))
            end_script(s);
    }
}

/* ---- a late fence ----
 *
 * The leader is cut off together with some of its consumers, and its successor delivers. Then the old leader
 * reaches another replica, which has promised the newer epoch. All other messages that would inform the old
 * leader are lost. In some seeds, one of its deliveries waits for a read until then. */

/* Lets the leader's reads hang. True: a delivery waits for one. */
static bool holds_up_a_delivery(struct sim *s, struct process *leader) {
    leader->reads_hang_until = s->now + LATE_READ_US;
    return shard_delivery_waits(leader, PARTITION);
}

static bool drop_followers(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    if (s->processes[to].node == t->first->node && s->processes[to].kind == PROCESS_CONTROLLER)
        return type == FRAME_APPENDS ||
               type == FRAME_CHUNK; /* its own controller must not inform it either */
    bool first = &s->processes[from] == t->first || &s->processes[to] == t->first;
    return first && (type == FRAME_APPENDS || type == FRAME_APPEND_REPLIES || type == FRAME_CHUNK ||
                     type == FRAME_CHUNK_REPLY);
}

static void isolate_node(struct sim *s, int node, bool cut) {
    for (int i = 0; i < s->nodes_count; i++) {
        for (int kind = CUT_ORDERS; kind <= CUT_CLIENTS; kind++) {
            network_cut(s, (enum sim_cut)kind, node, i, cut);
            network_cut(s, (enum sim_cut)kind, i, node, cut);
        }
    }
}

static void late_fence(struct sim *s) {
    struct script *t = s->script;
    struct process *l = leader(s);
    switch (t->step) {
    case 0:
        l = ready_leader(s);
        if (!l || !other_replica(s, l, NULL) || !controller_elsewhere(s, l))
            return;
        if (s->swarm.reads_cold && !holds_up_a_delivery(s, l))
            return;
        t->first = l;
        t->third = other_replica(s, l, NULL);
        t->variant = (int)rng_below(&s->rng, 2);
        t->epoch = replica_epoch(replica_of(l));
        t->drops = drop_followers;
        isolate_node(s, l->node, true);
        cut_node(s, CUT_SHARDS, l->node, t->variant ? -1 : t->third->node, true);
        start_step(s, 1, 100 * USEC_MS);
        return;
    case 1: /* another leader has delivered; messages in flight to the old one are lost */
        if (!waited_for(s, check_log(s, PARTITION)->delivering_epoch > t->epoch))
            return;
        if (t->variant) {
            for (int i = 0; i < s->nodes_count; i++)
                if (i != t->first->node)
                    network_reset(s, t->first, sim_shard(s, i, 0));
            cut_node(s, CUT_SHARDS, t->first->node, -1, false);
        }
        start_step(s, 2, 600 * USEC_MS);
        t->wait += 600 * USEC_MS;
        return;
    default: /* deaths and credit give the old leader messages to deliver, and consumers */
        if (sim_chance(&s->rng, DEATH_OF_10000))
            clients_kill_consumer(s);
        if (sim_chance(&s->rng, DEATH_OF_10000))
            clients_raise_credit(s);
        if (!waited_for(s, true))
            return;
        isolate_node(s, t->first->node, false);
        cut_node(s, CUT_SHARDS, t->first->node, -1, false);
        end_script(s);
    }
}

/* ---- a voter is removed ----
 *
 * One of three nodes is drained and removed while another one is down. The new voters must not be only the
 * third node and the one that is down. */

static void voter_goes(struct sim *s) {
    struct script *t = s->script;
    struct process *c = sim_leading_controller(s);
    switch (t->step) {
    case 0:
        if (!waited_for(s, c && leader(s) && replica_commit(replica_of(leader(s))) > 4) || !c)
            return;
        t->first = sim_controller(s, (c->node + 1) % s->nodes_count);
        t->next = sim_controller(s, (c->node + 2) % s->nodes_count);
        faults_drain(s, t->first->node, LONG_US);
        start_step(s, 1, 10 * USEC_MS);
        return;
    case 1:
        if (!waited_for(s, !members_has_replicas(s, t->first->node)))
            return;
        node_power_off(s, t->next->node, 4 * USEC_S);
        start_step(s, 2, 100 * USEC_MS);
        t->wait += 2100 * USEC_MS;
        return;
    case 2: /* all nodes know that `next` is down */
        if (!waited_for(s, true))
            return;
        members_remove_node(s, t->first->node);
        start_step(s, 3, USEC_S);
        t->wait += USEC_S;
        return;
    default:
        if (waited_for(s, true))
            end_script(s);
    }
}

/* ---- a stale record ----
 *
 * A replica moves. The metadata group is slow to commit the record that contains only the new set. Before
 * this, the leader crashes, and its successor is chosen by the previous record. */

static bool drop_metadata(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    (void)to;
    if (is_report(type, header, MR__REPORT_KIND__REPORT_ACTIVATED) && !t->first)
        t->first = &s->processes[from];
    const Mr__Append *a = append_of(type, header, 0);
    return t->first && a && a->n_entries > 0;
}

static void stale_record(struct sim *s) {
    struct script *t = s->script;
    struct process *l = leader(s);
    switch (t->step) {
    case 0:
        l = ready_leader(s);
        if (!l || !(t->third = other_replica(s, l, NULL)) || !controller_elsewhere(s, l))
            return;
        t->drops = drop_metadata;
        faults_drain(s, t->third->node, 3 * USEC_S);
        start_step(s, 1, 8 * USEC_MS);
        return;
    case 1:
        if (!waited_for(s, t->first))
            return;
        kill_replica(t->first);
        start_step(s, 2, 100 * USEC_MS);
        t->wait += 50 * USEC_MS;
        return;
    case 2:
        if (!waited_for(s, true))
            return;
        t->drops = NULL;
        start_step(s, 3, USEC_S);
        t->wait += USEC_S;
        return;
    default:
        if (waited_for(s, true))
            end_script(s);
    }
}

/* ---- a lost promise ----
 *
 * The leader reaches only one other replica. This one promises a newer epoch, but then its disk loses the
 * promise. For a while, it receives no messages of the new leader. */

static bool drop_successor(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    if (type != FRAME_APPENDS && type != FRAME_CHUNK)
        return false;
    if (s->processes[to].node == t->first->node && s->processes[to].kind == PROCESS_CONTROLLER)
        return true;
    return &s->processes[to] == t->third && (t->step == 1 || &s->processes[from] != t->first);
}

static void forgetful(struct sim *s) {
    struct script *t = s->script;
    struct process *l = leader(s);
    switch (t->step) {
    case 0:
        l = ready_leader(s);
        if (!l || !other_replica(s, l, NULL) || !controller_elsewhere(s, l))
            return;
        t->first = l;
        t->third = other_replica(s, l, NULL);
        t->epoch = replica_epoch(replica_of(l));
        t->drops = drop_successor;
        cut_node(s, CUT_ORDERS, l->node, -1, true);
        cut_node(s, CUT_SHARDS, l->node, t->third->node, true);
        start_step(s, 1, 100 * USEC_MS);
        t->wait += 100 * USEC_MS; /* until the promise is proven (spots.c) */
        return;
    case 1:
        if (!waited_for(s, replica_of(t->third) && replica_promise(replica_of(t->third)) > t->epoch &&
                               l != t->first && l != t->third))
            return;
        if (damage_flip(t->third, AIM_LAST_HEADER))
            process_kill(t->third, "killed by the script");
        start_step(s, 2, 500 * USEC_MS);
        t->wait += 500 * USEC_MS;
        return;
    default:
        if (waited_for(s, true))
            end_script(s);
    }
}

/* ---- a late Attach ----
 *
 * A consumer's Attach is held up on its way to the leader `first`. The leadership moves to `next`, which alone
 * learns that the consumer has ended. Then `first` leads again, and the Attach arrives. */

static bool note_attach(struct sim *s, int from, int to, uint16_t type, const void *header) {
    struct script *t = s->script;
    if (type == FRAME_ATTACH && &s->processes[from] == t->third)
        t->next = &s->processes[to];
    return false;
}

static void late_attach(struct sim *s) {
    struct script *t = s->script;
    struct consumer *c = &s->clients->consumers[0];
    switch (t->step) {
    case 0:
        t->first = ready_leader(s);
        if (!t->first || !c->handle || s->now < s->swarm.settle + 500 * USEC_MS) /* no leader moves earlier */
            return;
        t->third = sim_gateway(s, (t->first->node + 1) % s->nodes_count);
        t->drops = note_attach;
        network_cut(s, CUT_CLIENTS, t->third->node, t->first->node, true);
        session_break(&c->session, 0);
        c->session.gateway = t->third->id;
        c->session.connect_at = 0;
        start_step(s, 1, USEC_MS);
        return;
    case 1:
        if (t->next != t->first)
            return;
        faults_drain(s, t->first->node, USEC_S);
        start_step(s, 2, USEC_MS);
        return;
    case 2:
        if (t->next == t->first || !c->session.open)
            return;
        end_consumer(s, c, true);
        members_set_state(s, t->first->node, NODE_ALIVE);
        start_step(s, 3, 100 * USEC_MS);
        return;
    case 3:
        if (!waited_for(s, true))
            return;
        kill_replica(t->next);
        start_step(s, 4, 10 * USEC_MS);
        return;
    default:
        if (waited_for(s, leads(t->first)))
            end_script(s);
    }
}

/* ---- */

static void (*const scripts[THEMES])(struct sim *) = {
    [THEME_figure8] = figure8,       [THEME_two_sets] = two_sets,         [THEME_late_fence] = late_fence,
    [THEME_voter_goes] = voter_goes, [THEME_stale_record] = stale_record, [THEME_forgetful] = forgetful,
    [THEME_late_attach] = late_attach,
};

static void on_poll(struct sim *s, struct event *e) {
    struct script *t = s->script;
    (void)e;
    if (s->faults_over || t->step < 0)
        return;
    if (s->now - t->step_at > STEP_US_MAX) {
        end_script(s);
        return;
    }
    scripts[s->swarm.theme](s);
    sim_at(s, s->now + sim_between(&s->rng, POLL_MIN_US, POLL_MAX_US), on_poll);
}

void scripts_start(struct sim *s) {
    if (!scripts[s->swarm.theme])
        return;
    s->script = xcalloc(1, sizeof *s->script);
    start_step(s, 0, 500 * USEC_MS);
    sim_at(s, s->now, on_poll);
}

void scripts_stop(struct sim *s) {
    if (s->script && s->script->step >= 0)
        end_script(s);
}

bool scripts_drop_frame(struct sim *s, int from, int to, uint16_t type, const void *header) {
    return s->script && s->script->drops && s->script->drops(s, from, to, type, header);
}
