// SPDX-License-Identifier: Apache-2.0
/*
 * Planned changes: moving leaders, changing replicas, deleting old replicas, and operators' requests.
 *
 * Changing the replicas from P to S:
 *   1. Propose learners (S without P). Each reports CAUGHT_UP.
 *   2. Seal P and commit the activating record. This ends the operation.
 *   3. The leader reports ACTIVATED. Commit that: S alone.
 *   4. If the leader is not in S, move the leadership.
 *   5. Replicas that are not in S delete their data.
 *
 * If a step fails, P stays as it is. The learners are removed, or stay for another try (control_learners.c).
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"
#include "cluster/liveness/faults.h"
#include "cluster/metadata/metadata_asides.h"
#include "testing/mutation.h"

enum { DROPS_PER_TURN_MAX = 1024 };

/* ---- leaders per node ---- */

static void count_leader(struct control *c, const struct watch *w, int by) {
    const struct metadata_node *n = metadata_node_of(c->m, w->leader, NULL);
    if (n && n->id < 1025 && (by > 0 || c->leaders[n->id] > 0)) {
        c->leaders[n->id] += (uint32_t)by;
        c->loads[n->id] += (uint64_t)by * w->load;
    }
}

/* For the choice of a new leader, a load counts at once: waiting for the median avoids no move. */
void control_count_leader(struct control *c, struct watch *w, member_t leader) {
    const struct partition_usage *u = usage_of(&c->usage, w->partition);
    count_leader(c, w, -1);
    w->leader = leader;
    w->load = u->load > u->rates[0] ? u->load : u->rates[0];
    count_leader(c, w, 1);
}

/* ---- measurements ---- */

struct usage *control_usage(struct control *c) {
    return &c->usage;
}

void control_round_trip(struct control *c, usec_t longest) {
    c->round_trip = longest;
}

void control_measure(struct control *c, usec_t now) {
    usec_t window = c->options.cool * 4 / 5;
    if (window < USAGE_REPORT_US)
        window = USAGE_REPORT_US;
    if (now < c->window_at)
        return;
    c->window_at = now + window;
    usage_roll(&c->usage, c->m, window);
    for (const struct partition_usage *u = c->usage.partitions; u; u = u->hh.next) {
        struct watch *w = watch_of(c, u->partition);
        c->plan_wanted |= w && w->load >= USAGE_BUSY;
        if (w)
            control_count_leader(c, w, w->leader);
    }
}

/* ---- moving a leader ---- */

bool move_start(struct control *c, struct watch *w, member_t to, const char *why, usec_t now,
                struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    if (w->op || to == 0 || c->moves >= c->pace.moves_max || !control_usable(c, to) ||
        !detector_majority(c->d, &p->record.current))
        return false;
    struct op *op = op_begin(c, w, OP_MOVE, why, now);
    op->stage = STAGE_HOLD;
    op->target = to;
    op->base_version = p->record.version;
    op->deadline = now + 2 * control_wait(c, CONTROL_HOLD_US);
    struct control_effect *e = control_effect_add(fx, CONTROL_SEND_HOLD, p->record.leader, p->id);
    e->hold.target = to;
    e->hold.at_most = control_wait(c, CONTROL_HOLD_US);
    return true;
}

static const char *reason_of(const struct placement_step *s) {
    static const char *const reasons[] = {
        [PLACEMENT_COUNT] = "balancing replicas", [PLACEMENT_REPAIR] = "adding replicas",
        [PLACEMENT_DISK] = "the disk is filling", [PLACEMENT_ZONES] = "spreading over zones",
        [PLACEMENT_LOAD] = "balancing load",      [PLACEMENT_HOME] = "the leader locator",
        [PLACEMENT_SITE] = "switching sites",     [PLACEMENT_RESUME] = "finishing an interrupted copy"};
    return s->reason == PLACEMENT_COUNT && s->type == PLACEMENT_LEAD ? "balancing leaders"
                                                                     : reasons[s->reason];
}

static void op_for_step(struct control *c, struct op *op, const struct placement_step *s) {
    op->step = *s;
    op->if_empty = control_volatile(c, control_partition(c, op->watch));
}

static bool move_for_step(struct control *c, struct watch *w, member_t to, const struct placement_step *s,
                          usec_t now, struct control_effects *fx) {
    if (fault_of(&c->usage, to, w->partition)->reads) { /* publishers would wait for that */
        w->cool_until = now + c->options.cool;          /* so that the plan turns to other partitions */
        return false;
    }
    bool started = move_start(c, w, to, reason_of(s), now, fx);
    if (started)
        op_for_step(c, w->op, s);
    return started;
}

bool move_to_heir(struct control *c, struct watch *w, usec_t now, struct control_effects *fx) {
    const struct replica_record *r = &control_partition(c, w)->record;
    struct placement_step step = *w->heir;
    free(w->heir);
    w->heir = NULL;
    return step.to != r->leader && replica_set_has(&r->current, step.to) &&
           move_for_step(c, w, step.to, &step, now, fx);
}

/* Among the fittest replicas, the one whose node leads the fewest partitions; 0: none may lead. */
member_t change_best(const struct control *c, const struct metadata_partition *p, member_t except) {
    member_t best = 0;
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        member_t m = p->record.current.members[i];
        const struct metadata_node *n = metadata_node_of(c->m, m, NULL);
        struct fitness fitness = control_fitness(c, FIT_TO_LEAD, m, p->id);
        if (m == except || !fitness.allowed || !n || n->id >= 1025)
            continue;
        uint64_t rank = (uint64_t)fitness.choice << 32 | c->leaders[n->id];
        if (rank < least) {
            least = rank;
            best = m;
        }
    }
    return best;
}

/* ---- changing the set ---- */

void change_propose_learners(struct control *c, struct watch *w, const struct replica_set *learners,
                             usec_t now, struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    struct command command = {
        .type = COMMAND_LEARNERS,
        .partition = {.partition = p->id, .base_version = p->record.version, .learners = *learners}};
    w->proposed_at = now;
    control_propose(c, &command, fx);
}

static struct replica_set set_difference(const struct replica_set *set, const struct replica_set *from) {
    struct replica_set out = {0};
    for (uint32_t i = 0; i < set->count; i++) {
        if (!replica_set_has(from, set->members[i]))
            out.members[out.count++] = set->members[i];
    }
    return out;
}

/* Whether a new replica is down or still has old data. */
static bool change_impossible(const struct control *c, const struct watch *w, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++) {
        if (!control_usable(c, set->members[i]) || metadata_drop_find(c->m, w->partition, set->members[i]))
            return true;
    }
    return false;
}

/* Whether a replica would leave that may have the last good copy of an entry. One that is down may be replaced:
 * its successor catches up only if every entry can be read somewhere. */
static bool risks_last_copy(const struct control *c, const struct watch *w, const struct replica_set *set) {
    const struct replica_set *current = &control_partition(c, w)->record.current;
    if (!faults_holes_in(&c->usage, c->d, w->partition, set))
        return false;
    struct replica_set leavers = set_difference(current, set);
    bool rebuilds = set_difference(set, current).count > 0;
    for (uint32_t i = 0; i < leavers.count; i++) {
        member_t m = leavers.members[i];
        if (metadata_node_of(c->m, m, NULL) && (control_usable(c, m) || !rebuilds))
            return true;
    }
    return false;
}

static bool change_start(struct control *c, struct watch *w, const struct placement_step *step, usec_t now,
                         struct control_effects *fx) {
    const struct replica_set *set = &step->set;
    bool leads = step->reason == PLACEMENT_LOAD || step->reason == PLACEMENT_SITE; /* the new replica */
    const struct replica_record *r = &control_partition(c, w)->record;
    struct replica_set learners = set_difference(set, &r->current);
    if (w->op || r->activating || change_impossible(c, w, &learners) || !detector_majority(c->d, &r->current))
        return false;
    if (!pace_admits(c, w->partition)) {
        pace_note_backlog(c, w->partition);
        return false;
    }
    if (risks_last_copy(c, w, set)) {
        w->cool_until = control_cool_until(c, r, now); /* so that the plan turns to other partitions */
        return false;
    }
    /* If the leader does not stay, a member that does takes over first, so that the leadership does not
     * have to move a second time. The change follows at the next plan. */
    for (uint32_t i = 0; i < set->count && !leads && !replica_set_has(set, r->leader); i++) {
        member_t heir = set->members[i];
        struct fitness fitness = control_fitness(c, FIT_TO_LEAD, heir, w->partition);
        if (!replica_set_has(&r->current, heir) || !fitness.allowed || fitness.choice != CHOICE_FIRST)
            continue;
        bool started = move_for_step(c, w, heir, step, now, fx);
        if (started)
            w->op->before_change = true;
        return started;
    }
    struct op *op = op_begin(c, w, OP_CHANGE, reason_of(step), now);
    op_for_step(c, op, step);
    pace_count(c, w->partition);
    if (leads) {
        w->heir = xrealloc(w->heir, sizeof *w->heir);
        *w->heir = *step;
    }
    op->set = *set;
    op->base_version = r->version;
    if (learners.count == 0) {
        seal_start(c, op, now, fx);
        return true;
    }
    op->stage = STAGE_LEARN;
    op->resumed = r->learners.count > 0;
    w->learners_up_at = 0;
    w->learners_dismissed = false;
    if (op->resumed) {
        change_applied(c, op, r, now, fx);
        return true;
    }
    op->deadline =
        now + control_wait(c, CONTROL_PROPOSE_US); /* for the proposal; catching up has another deadline */
    change_propose_learners(c, w, &learners, now, fx);
    return true;
}

void change_applied(struct control *c, struct op *op, const struct replica_record *r, usec_t now,
                    struct control_effects *fx) {
    op->base_version = r->version;
    if (op->kind != OP_CHANGE || op->stage != STAGE_LEARN)
        return;
    struct replica_set learners = set_difference(&op->set, &r->current);
    if (r->learners.count && !replica_set_equal(&learners, &r->learners)) {
        change_cancel(c, op, "other replicas were chosen meanwhile", now, fx);
        return;
    }
    if (r->learners.count) {
        op->deadline = now + CONTROL_LEARN_US;
        return;
    }
    op->deadline = now + control_wait(c, CONTROL_PROPOSE_US);
    change_propose_learners(c, op->watch, &learners, now,
                            fx); /* the record changed: the earlier proposal is outdated */
}

void change_learner(struct control *c, struct op *op, const struct control_report *report, usec_t now,
                    struct control_effects *fx) {
    const struct replica_record *r = &control_partition(c, op->watch)->record;
    member_t peer = report->peer;
    if (report->kind == CONTROL_COPYING) { /* a large partition may need hours */
        if (replica_set_has(&r->learners, peer))
            op->deadline = now + CONTROL_LEARN_US;
        return;
    }
    if (replica_set_has(&op->set, peer) && !replica_set_has(&op->caught_up, peer))
        op->caught_up.members[op->caught_up.count++] = peer;
    struct replica_set learners = set_difference(&op->set, &r->current);
    if (op->caught_up.count < learners.count)
        return;
    op->cancel_at = now + control_wait(c, CONTROL_PLANNED_US);
    seal_start(c, op, now, fx);
}

void change_cancel(struct control *c, struct op *op, const char *why, usec_t now,
                   struct control_effects *fx) {
    op->watch->learners_dismissed |= op->kind == OP_CHANGE;
    change_suspend(c, op, why, now, fx);
}

void change_suspend(struct control *c, struct op *op, const char *why, usec_t now, struct control_effects *fx) {
    struct watch *w = op->watch;
    const struct metadata_partition *p = control_partition(c, w);
    char name[NAME_BYTES_MAX + 16];
    control_log(c, fx, LOG_DEBUG, "%s: %s cancelled (%s)", control_name(c, p, name),
                op->kind == OP_MOVE ? "moving the leader" : "changing the replicas", why);
    w->cool_until = control_cool_until(c, &p->record, now);
    bool learning = op->kind == OP_CHANGE;
    if (learning && !learners_worth_keeping(c, op, now))
        w->learners_dismissed = true;
    op_end(c, op);
    if (learning && p->record.learners.count && !learners_stay(c, w, now))
        change_propose_learners(c, w, &(struct replica_set){0}, now, fx);
    control_review(c, w, now, fx);
}

/* Whether a replica that the operation needs has lost its disk. Its replacement is another member, so
 * nobody reports the old one as dead. */
static bool op_member_replaced(const struct control *c, const struct op *op) {
    const struct metadata_partition *p = control_partition(c, op->watch);
    bool lacks = !metadata_node_of(c->m, p->record.leader, NULL) ||
                 (op->target && !metadata_node_of(c->m, op->target, NULL));
    for (uint32_t i = 0; !lacks && i < op->set.count; i++)
        lacks = !metadata_node_of(c->m, op->set.members[i], NULL);
    return lacks;
}

void change_nodes_changed(struct control *c, usec_t now, struct control_effects *fx) {
    c->copies_at = now + c->options.settle / 3; /* the nodes of a site often join together */
    memset(c->leaders, 0, sizeof c->leaders);
    memset(c->loads, 0, sizeof c->loads);
    for (const struct watch *w = c->watches; w; w = w->hh.next)
        count_leader(c, w, 1);
    struct op *op, *next;
    DL_FOREACH_SAFE(c->ops, op, next) {
        if ((op->stage == STAGE_HOLD || op->stage == STAGE_LEARN) && op_member_replaced(c, op))
            change_suspend(c, op, "a replica's disk was replaced", now, fx);
    }
}

/* ---- drops ---- */

/* The epoch up to which the member may delete its data; 0: not yet. */
static uint64_t drop_epoch(struct control *c, const struct metadata_drop *d) {
    const struct metadata_partition *p = metadata_partition(c->m, d->partition);
    if (d->removed || !p)
        return d->epoch;
    const struct watch *w = watch_of(c, d->partition);
    const struct replica_record *r = &p->record;
    if (w && MUTATED(leavers_drop_early) && !replica_set_has(&r->current, d->member))
        return r->epoch;
    if (!w || r->activating || !control_led(w, p) || !replica_set_has(&r->current, r->leader) ||
        metadata_holds(r, d->member) || control_keeps_old_copy(c, r, d->member))
        return 0;
    if (fault_of(&c->usage, r->leader, p->id)->has_holes)
        return 0;
    return r->epoch > d->epoch ? r->epoch : d->epoch;
}

void control_send_drops(struct control *c, usec_t now, struct control_effects *fx) {
    size_t sent = 0;
    c->drops_at = now + CONTROL_DROP_RETRY_US;
    for (size_t i = 0; i < metadata_drops_count(c->m) && sent < DROPS_PER_TURN_MAX; i++) {
        const struct metadata_drop *d = metadata_drop_at(c->m, i);
        if (!metadata_node_of(c->m, d->member, NULL)) { /* its disk was replaced */
            control_on_report(c,
                              &(struct control_report){
                                  .kind = CONTROL_DROPPED, .partition = d->partition, .from = d->member},
                              now, fx);
            continue;
        }
        uint64_t epoch = control_usable(c, d->member) ? drop_epoch(c, d) : 0;
        if (epoch == 0)
            continue;
        struct control_effect *e = control_effect_add(fx, CONTROL_SEND_DROP, d->member, d->partition);
        const struct metadata_partition *p = metadata_partition(c->m, d->partition);
        e->drop.version = p ? p->record.version : 0;
        e->drop.epoch = epoch;
        e->drop.removed = d->removed;
        sent++;
    }
}

/* ---- placement ---- */

static void fill_view_node(const struct control *c, const struct metadata_node *n, usec_t now,
                           struct placement_node *out) {
    usec_t dead_since = detector_dead_since(c->d, n->id);
    struct fitness fitness = fitness_for(FIT_TO_RECEIVE, control_node_conditions(c, n, c->now));
    out->id = n->id;
    out->usable = fitness.allowed;
    out->shunned = fitness.choice != CHOICE_FIRST;
    out->full = fitness.choice == CHOICE_LAST;
    out->lost =
        n->state != NODE_ALIVE || (dead_since != USEC_NEVER && now - dead_since >= c->options.rebuild_grace);
    out->dead = dead_since != USEC_NEVER;
    out->stays = n->state == NODE_ALIVE;
    out->shards_count = n->info.shards_count;
    strcpy(out->zone, n->info.zone);
    for (uint32_t s = 0; s < n->info.shards_count; s++) {
        out->shards[s] = n->info.shards[s];
        out->shard_up[s] = control_fitness(c, FIT_TO_LEAD, n->info.shards[s], 0).allowed;
    }
    out->load = c->loads[n->id];
    out->disk = usage_node_disk(&c->usage, &n->info);
    out->memory = usage_node_memory(&c->usage, &n->info);
}

/* The bytes of a replica that is being copied will leave one disk and fill another. */
static void count_bytes(const struct control *c, struct placement_view *v, const struct placement_step *s) {
    const struct metadata_node *from = metadata_node_of(c->m, s->from, NULL);
    const struct metadata_node *to = metadata_node_of(c->m, s->to, NULL);
    uint64_t bytes = usage_of(&c->usage, s->partition)->bytes;
    if (!from || !to)
        return;
    struct disk_usage *disk = &v->nodes[to->id - 1].disk;
    disk->free -= bytes < disk->free ? bytes : disk->free;
    v->nodes[to->id - 1].leaving_bytes += bytes; /* a part has arrived and is counted twice: evict nothing */
    v->nodes[from->id - 1].leaving_bytes += bytes;
}

static void view_site(struct control *c, struct placement_view *v, bool away, usec_t now) {
    *v = (struct placement_view){.seed = c->options.seed ^ metadata_index(c->m),
                                 .usage = &c->usage,
                                 .paused = metadata_balancing_paused(c->m)};
    v->count = metadata_nodes_count(c->m);
    v->nodes = xcalloc(v->count + 1, sizeof *v->nodes);
    for (size_t i = 0; i < v->count; i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        if (metadata_is_away(c->m, n) == away) {
            fill_view_node(c, n, now, &v->nodes[i]);
        } else {
            v->nodes[i] = (struct placement_node){.id = n->id, .lost = true};
            v->elsewhere++;
        }
    }
    placement_view_fill(v, c->m);
}

void control_view_away(struct control *c, struct placement_view *v, usec_t now) {
    view_site(c, v, true, now);
}

/* The caller frees v->nodes. */
static void control_view(struct control *c, struct placement_view *v, usec_t now) {
    view_site(c, v, false, now);
    struct op *op;
    DL_FOREACH(c->ops, op) {
        const struct replica_record *r = &control_partition(c, op->watch)->record;
        if (op->kind == OP_CHANGE)
            count_bytes(c, v, &op->step);
        if (op->kind == OP_MOVE) {
            placement_count_leader(v, c->m, r->leader, -1);
            placement_count_leader(v, c->m, op->target, 1);
        }
        for (uint32_t k = 0; op->kind == OP_CHANGE && k < r->current.count; k++) {
            if (!replica_set_has(&op->set, r->current.members[k]))
                placement_count_replica(v, c->m, r->current.members[k], -1);
        }
        for (uint32_t k = 0; op->kind == OP_CHANGE && k < op->set.count; k++) {
            if (!replica_set_has(&r->current, op->set.members[k]) &&
                !replica_set_has(&r->learners, op->set.members[k]))
                placement_count_replica(v, c->m, op->set.members[k], 1);
        }
    }
}

struct may {
    struct control *c;
    usec_t now;
    bool overtakes; /* plan only repairs, and only in the lane without a backlog */
};

/* Whether the leader is repairing a damaged replica of this partition. A replica that is down, or whose disk
 * was replaced, may never report the end of its repair. */
static bool repair_in_progress(const struct control *c, const struct watch *w,
                               const struct replica_record *r) {
    for (uint32_t i = 0; i < w->damaged.count; i++) {
        member_t m = w->damaged.members[i];
        bool may_report = control_usable(c, m) || MUTATED(absent_repair_awaited);
        if (metadata_holds(r, m) && m != r->standby && may_report)
            return true;
    }
    return false;
}

static bool may_change(void *ctx, const struct metadata_partition *p) {
    struct may *may = ctx;
    struct watch *w = watch_of(may->c, p->id);
    if (may->overtakes && pace_lane_has_backlog(may->c, p->id))
        return false;
    if (w && !w->op && p->record.learners.count && !learners_may_resume(may->c, w, may->now))
        return false;
    if (!replica_set_has(&p->record.current, p->record.leader))
        return false; /* it hands over first: it could not be its own learner */
    return w && !w->op && !w->queued && !w->blocked && may->now >= w->cool_until &&
           may->now >= w->occupied_until && control_led(w, p) && !metadata_quarantined(p) &&
           !repair_in_progress(may->c, w, &p->record) && detector_majority(may->c->d, &p->record.current);
}

static member_t heading(void *ctx, const struct metadata_partition *p) {
    const struct watch *w = watch_of(((struct may *)ctx)->c, p->id);
    if (w && w->op && w->op->kind == OP_MOVE)
        return w->op->target;
    return w && w->heir ? w->heir->to : p->record.leader;
}

/* Whether the plan has to be checked again without an event: a grace period ends, a partition may move
 * again, or a node's controller returns after its shards (which nobody reports). */
static bool plan_pending(const struct control *c, usec_t now) {
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        usec_t dead = detector_dead_since(c->d, n->id);
        if (n->state == NODE_ALIVE && dead == USEC_NEVER && detector_node(c->d, n->id) != DETECTOR_UP)
            return true;
        if (fitness_for(FIT_TO_RECEIVE, control_node_conditions(c, n, c->now)).choice != CHOICE_FIRST)
            return true;
        if (dead != USEC_NEVER && now - dead <= c->options.rebuild_grace + CONTROL_PLAN_US)
            return true;
    }
    for (const struct watch *w = c->watches; w; w = w->hh.next) {
        if (w->op || w->cool_until > now || w->occupied_until > now)
            return true;
    }
    return false;
}

static size_t steps_allowed(const struct control *c) {
    size_t busy = c->moves + c->changes - c->waiting_changes;
    return c->pace.moves_max > busy ? c->pace.moves_max - busy : 0;
}

/* Returns the number of steps that were planned. Not all of them may have started. */
static size_t start_steps(struct may *may, size_t most, struct control_effects *fx) {
    struct control *c = may->c;
    struct placement_view v;
    struct placement_step steps[PLACEMENT_STEPS_MAX];
    control_view(c, &v, may->now);
    v.heading = heading;
    v.paused |= may->overtakes;
    size_t count = placement_plan(&v, c->m, may_change, may, steps, most);
    free(v.nodes);
    for (size_t i = 0; i < count; i++) {
        const struct placement_step *s = &steps[i];
        struct watch *w = watch_of(c, s->partition);
        if (s->type == PLACEMENT_SET)
            change_start(c, w, s, may->now, fx);
        else if (move_for_step(c, w, s->to, s, may->now, fx))
            w->op->before_change = s->reason == PLACEMENT_REPAIR;
        if (i + 1 == most && w->op && (s->type == PLACEMENT_SET || s->reason == PLACEMENT_REPAIR))
            pace_note_backlog(c, s->partition); /* the plan had no room for further steps */
    }
    return count;
}

void control_plan(struct control *c, usec_t now, struct control_effects *fx) {
    size_t most = steps_allowed(c);
    c->plan_at = now + CONTROL_PLAN_US;
    if (!c->plan_wanted || most == 0)
        return;
    size_t count = start_steps(&(struct may){.c = c, .now = now}, most, fx);
    if (count == most && pace_has_one_backlog(c) && steps_allowed(c))
        start_steps(&(struct may){.c = c, .now = now, .overtakes = true}, steps_allowed(c), fx);
    c->plan_wanted = count > 0 || plan_pending(c, now);
}

/* ---- requests ---- */

/* An aside with one or two copies shares the nodes of its source, so that both outlast the same failures. */
static void place_with_source(const struct control *c, struct command *create) {
    const struct metadata_mailbox *source = asides_source(c->m, create->mailbox_create.name);
    struct placing *at = &create->mailbox_create.placing[0];
    if (!source || at->set.count > 2)
        return;
    for (uint32_t i = 0; i < source->partitions_count; i++) {
        const struct replica_record *r = &metadata_partition(c->m, source->partitions[i])->record;
        bool runs = replica_set_has(&r->current, r->leader) && control_usable(c, r->leader);
        if (runs && !r->activating && r->current.count == at->set.count) {
            at->set = r->current;
            at->leader = r->leader;
            return;
        }
    }
}

enum err control_prepare(struct control *c, struct command *request, struct err_detail *detail) {
    if (request->type == COMMAND_NODE_STATE)
        return control_may_leave(c, request, detail);
    if (request->type == COMMAND_SITE_SWITCH)
        return control_may_switch(c, request->site.name, detail);
    if (request->type != COMMAND_MAILBOX_CREATE)
        return ERR_OK;
    const struct mailbox_settings *s = &request->mailbox_create.settings;
    if (s->partitions < 1 || s->partitions > MAILBOX_PARTITIONS_MAX)
        return err_set(detail, ERR_INVALID, TEXT_BAD_PARTITIONS, s->partitions, MAILBOX_PARTITIONS_MAX);
    const struct metadata_mailbox *there = metadata_mailbox_named(c->m, request->mailbox_create.name);
    if (there)
        return ERR_OK; /* applying it reports whether the settings are the same */
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        if (n->state == NODE_ALIVE && detector_node(c->d, n->id) == DETECTOR_UNKNOWN &&
            !metadata_is_away(c->m, n))
            return err_set(detail, ERR_UNAVAILABLE,
                           "the controller has just started and not yet heard from all nodes");
    }
    struct mailbox_settings in_force;
    struct declaration declared;
    metadata_settle_new(c->m, request, &declared, &in_force);
    s = &in_force;
    struct placement_view v;
    control_view(c, &v, c->plan_at);
    enum leader_locator locator = metadata_locator(c->m, request->mailbox_create.name, &declared);
    if (placement_stays_near(s))
        locator = LOCATOR_CLIENT_LOCAL;
    v.near = locator == LOCATOR_BALANCED ? 0 : request->mailbox_create.near;
    v.near_if_even = locator == LOCATOR_DEFAULT;
    free(request->mailbox_create.placing);
    request->mailbox_create.placing = xcalloc(s->partitions, sizeof *request->mailbox_create.placing);
    request->mailbox_create.count = s->partitions;
    enum err err =
        placement_new(&v, s->partitions, metadata_replicas(c->m, s), request->mailbox_create.placing);
    free(v.nodes);
    if (err == ERR_OK && s->aside)
        place_with_source(c, request);
    if (s->durability != DURABILITY_NONE)
        control_place_copies(c, request);
    return err == ERR_OK ? ERR_OK : err_set(detail, err, "no running node can hold a replica");
}
