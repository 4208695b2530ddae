// SPDX-License-Identifier: Apache-2.0
/*
 * Events update what is known about a partition (struct watch) or its operation (struct op). Then
 * control_review() decides what the partition needs next. Other operations are started only by the
 * placement plan (control_change.c) and by requests.
 */
#include "cluster/control/control.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"
#include "model/aside.h"
#include "testing/mutation.h"

struct control *control_new(const struct control_options *o, const struct metadata *m,
                            const struct detector *d) {
    struct control *c = xcalloc(1, sizeof *c);
    c->options = *o;
    c->options.cool = o->cool ? o->cool : CONTROL_COOL_US;
    c->options.settle = o->settle ? o->settle : CONTROL_SETTLE_US;
    c->m = m;
    c->d = d;
    return c;
}

static void watch_free(struct control *c, struct watch *w) {
    if (w->op)
        op_end(c, w->op);
    watch_deactivate(c, w);
    control_report_blocked(c, w, false, c->blocked_at);
    if (w->queued) {
        DL_DELETE(c->queue, w);
        c->queue_count--;
    }
    HASH_DEL(c->watches, w);
    control_count_leader(c, w, 0);
    free(w->heir);
    restore_promise_free(w);
    free(w);
}

void control_stop(struct control *c) {
    struct watch *w, *next;
    HASH_ITER(hh, c->watches, w, next)
    watch_free(c, w);
    memset(c->leaders, 0, sizeof c->leaders);
    memset(c->loads, 0, sizeof c->loads);
    c->ready_count = c->dropped_count = 0;
    memset(c->tallies, 0, sizeof c->tallies);
    c->blocked = c->blocked_reported = 0;
    c->leaving_count = 0;
    control_forget_walks(c);
    c->running = c->all_at_home = c->standby_follows = false;
}

void control_free(struct control *c) {
    if (!c)
        return;
    control_stop(c);
    usage_free(&c->usage);
    free(c->ready);
    free(c->dropped);
    free(c);
}

/* ---- questions ---- */

struct control_counts control_counts(const struct control *c) {
    return (struct control_counts){
        .seals = c->ops_count, .moves = c->moves, .changes = c->changes, .waiting = c->queue_count};
}

/* ---- review: what does this partition need? ---- */

static const char *seal_reason(const struct control *c, const struct watch *w,
                               const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    enum detector_health h = detector_member(c->d, r->leader);
    if (!metadata_node_of(c->m, r->leader, NULL))
        return "the old leader's disk was replaced";
    if (h == DETECTOR_GONE)
        return "the old leader has died";
    if (h == DETECTOR_DEAD)
        return "the old leader does not respond";
    if (w->cannot_epoch == r->epoch)
        return "the leader requested a new epoch";
    if (w->promise_seen > r->epoch)
        return "a replica has promised a newer epoch";
    if (w->mended)
        return "a damaged replica was repaired";
    if (r->activating && !detector_majority(c->d, &r->current))
        return "the new replicas have no majority";
    if (seal_by_half(c, r))
        return "a replica is lost for good";
    if (!control_led(w, p) && w->led_tries >= CONTROL_LED_TRIES_MAX)
        return "no leader has reported";
    return NULL;
}

void control_review(struct control *c, struct watch *w, usec_t now, struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    watch_activate(c, w);
    if (w->op || metadata_quarantined(p) || volatile_restart(c, w, now))
        return;
    const struct replica_record *r = &p->record;
    const char *why = seal_reason(c, w, p);
    control_report_blocked(c, w, why && !seal_possible(c, r), now);
    if (why) {
        if (!w->blocked && c->ops_count < CONTROL_SEALS_MAX) {
            seal_start(c, op_begin(c, w, OP_SEAL, why, now), now, fx);
        } else if (!w->blocked && !w->queued) { /* control_pump() reviews it again */
            w->queued = true;
            DL_APPEND(c->queue, w);
            c->queue_count++;
        }
        return;
    }
    /* In a switch of sites, clients get over the change of replicas before the leader moves. */
    bool rests = w->heir && w->heir->reason == PLACEMENT_SITE && now < w->led_at + 4 * c->round_trip;
    if (!control_led(w, p) || r->activating || rests || (w->heir && move_to_heir(c, w, now, fx)))
        return;
    if (!replica_set_has(&r->current, r->leader)) {
        if (now >= w->cool_until &&
            !move_start(c, w, change_best(c, p, 0), "the leader is no longer a replica", now, fx))
            w->cool_until = now + CONTROL_SWEEP_US;
    } else if (r->learners.count && learners_stay(c, w, now)) {
        c->plan_wanted = true;
    } else if (r->learners.count && (!w->proposed_at || now >= w->proposed_at + CONTROL_PROPOSE_US)) {
        change_propose_learners(c, w, &(struct replica_set){0}, now, fx);
    }
}

/* ---- leadership ---- */

static struct watch *watch_make(struct control *c, const struct metadata_partition *p, usec_t now) {
    struct watch *w = watch_of(c, p->id);
    if (!w) {
        w = xcalloc(1, sizeof *w);
        w->partition = p->id;
        w->version = p->record.version;
        w->epoch = p->record.epoch;
        w->epoch_at = now;
        w->quarantined = metadata_quarantined(p);
        control_follow_crashes(w, p);
        w->led_due = now + control_wait(c, CONTROL_LED_US);
        HASH_ADD(hh, c->watches, partition, sizeof w->partition, w);
        control_count_leader(c, w, p->record.leader);
    }
    return w;
}

void control_start(struct control *c, uint64_t term, usec_t now, struct control_effects *fx) {
    control_stop(c);
    c->running = true;
    c->term = term;
    c->now = now;
    pace_start(c);
    c->sweep_at = c->drops_at = c->standby_missed_at = now;
    c->plan_at = now + (metadata_sites(c->m)->target[0] ? 0 : c->options.settle);
    c->plan_wanted = true;
    for (const struct metadata_partition *p = metadata_partition_next(c->m, 0); p;
         p = metadata_partition_next(c->m, p->id))
        control_review(c, watch_make(c, p, now), now, fx);
}

/* ---- applied metadata ---- */

static void epoch_changed(struct control *c, struct watch *w, const struct metadata_partition *p, usec_t now,
                          struct control_effects *fx) {
    control_report_epoch(c, w, p, now, fx);
    if (w->op) {
        if ((w->op->kind == OP_MOVE && !w->op->before_change) || w->op->kind == OP_CHANGE)
            w->cool_until = control_cool_until(c, &p->record, now);
        op_end(c, w->op);
    }
    w->epoch = p->record.epoch;
    w->epoch_at = now;
    w->led_due = now + control_wait(c, CONTROL_LED_US) * (1 + w->led_rounds);
    w->led_tries = 0;
    w->mended = false;
    if (w->leader != p->record.leader)
        control_count_leader(c, w, p->record.leader);
}

static void partition_changed(struct control *c, uint64_t id, usec_t now, struct control_effects *fx) {
    const struct metadata_partition *p = metadata_partition(c->m, id);
    struct watch *w = watch_of(c, id);
    if (!p) {
        if (w)
            watch_free(c, w);
        return;
    }
    bool fresh = !w;
    w = watch_make(c, p, now);
    if (!fresh && w->version == p->record.version)
        return;
    w->version = p->record.version;
    w->proposed_at = 0;
    c->standby_follows &= p->record.standby_since != p->record.version;
    control_send_record(p, fx);
    restore_promise_all(w, p, fx);
    control_follow_crashes(w, p);
    control_report_quarantine(c, w, p, fx);
    if (w->epoch != p->record.epoch)
        epoch_changed(c, w, p, now, fx);
    else if (w->op && w->op->stage == STAGE_COMMIT) /* only the settings changed: the proposal is outdated */
        w->op->base_version = w->version;
    else if (w->op)
        change_applied(c, w->op, &p->record, now, fx);
    control_review(c, w, now, fx);
}

void control_applied(struct control *c, const struct metadata_changes *changes, usec_t now,
                     struct control_effects *fx) {
    if (!c->running)
        return;
    if (changes->everything) {
        control_start(c, c->term, now, fx);
        return;
    }
    for (size_t i = 0; i < changes->partitions_count; i++)
        partition_changed(c, changes->partitions[i], now, fx);
    for (size_t i = 0; i < changes->mailboxes_count; i++) { /* perhaps another number of replicas */
        const struct metadata_mailbox *b = metadata_mailbox(c->m, changes->mailboxes[i]);
        for (uint32_t k = 0; b && k < b->partitions_count; k++)
            watch_of(c, b->partitions[k])->occupied_until = 0;
    }
    if (changes->nodes_count) {
        change_nodes_changed(c, now, fx);
        struct watch *w, *next;
        HASH_ITER(hh, c->watches, w, next) {
            w->occupied_until = 0; /* a drain does not wait for it */
            control_review(c, w, now, fx);
        }
    }
    if (changes->sites)
        control_sites_changed(c, now, fx);
    if (changes->drops_count)
        c->drops_at = now;
    c->plan_wanted |= changes->nodes_count || changes->partitions_count || changes->balancing || changes->level;
    control_walk_policies(c, now, fx);
}

void control_proposed(struct control *c, uint64_t tag, enum err code, usec_t now,
                      struct control_effects *fx) {
    struct op *op, *next;
    if (!c->running)
        return;
    if (tag == c->vhost_sweep_tag && code == ERR_OK)
        c->vhost_sweep_at = 0;
    DL_FOREACH_SAFE(c->ops, op, next) {
        /* still waiting after the result: this change was refused */
        if (op->stage != STAGE_COMMIT || op->tag != tag)
            continue;
        /* A damaged replica's reports renew the record, and no review would repeat an operator's recovery. */
        if (op->kind == OP_RECOVER && now - op->started_at < CONTROL_RECOVER_US) {
            seal_start(c, op, now, fx);
            continue;
        }
        struct watch *w = op->watch;
        op_end(c, op);
        control_review(c, w, now, fx);
    }
}

/* ---- members ---- */

void control_node_changed(struct control *c) {
    c->plan_wanted = true;
}

static void damaged_set(struct watch *w, member_t member, bool damaged) {
    struct replica_set *s = &w->damaged;
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->members[i] == member && !damaged)
            s->members[i] = s->members[--s->count];
    }
    if (damaged && !replica_set_has(s, member) && s->count < REPLICA_SET_MAX)
        s->members[s->count++] = member;
}

void control_member(struct control *c, member_t member, enum detector_health health, usec_t now,
                    struct control_effects *fx) {
    if (!c->running)
        return;
    bool usable = control_usable(c, member);
    struct op *op, *next_op;
    DL_FOREACH_SAFE(c->ops, op, next_op) {
        bool needed = member == control_partition(c, op->watch)->record.leader || member == op->target ||
                      replica_set_has(&op->set, member);
        if (op->stage == STAGE_SEAL)
            seal_member(c, op, member, now, fx);
        else if (!usable && needed && op->stage != STAGE_COMMIT)
            change_suspend(c, op, "a replica it needs is down", now, fx);
    }
    struct watch *w, *next;
    HASH_ITER(hh, c->watches, w, next) {
        if (health == DETECTOR_UP)
            damaged_set(w, member, false); /* it repeats its reports of damaged replicas */
        if (w->op || (w->blocked && MUTATED(blocked_not_woken)))
            continue;
        const struct metadata_partition *p = control_partition(c, w);
        bool half_runs = replica_set_has(&p->record.current, member) && seal_by_half(c, &p->record);
        if (w->blocked || half_runs || p->record.leader == member || (p->record.activating && !usable))
            control_review(c, w, now, fx);
    }
    c->plan_wanted = true;
    if (usable)
        c->drops_at = now;
}

/* ---- replies and reports ---- */

static void on_lifetime(struct control *c, const struct metadata_partition *p, bool over,
                        struct control_effects *fx) {
    const struct metadata_mailbox *b = metadata_mailbox(c->m, p->mailbox);
    if (p->number != 0 || (!over && b->used))
        return;
    if (over && (b->settings.expires || b->settings.aside))
        control_report_end(c, b, fx);
    control_propose(c,
                    &(struct command){.type = over ? COMMAND_MAILBOX_END : COMMAND_MAILBOX_USED,
                                      .lifetime = {.mailbox = b->id, .epoch = p->record.epoch}},
                    fx);
}

static void on_lingering(struct control *c, const struct metadata_partition *p, uint64_t number,
                         struct control_effects *fx) {
    struct command command = {.type = COMMAND_MAILBOX_LINGERING,
                              .lifetime = {p->mailbox, p->record.epoch, .lingering = number}};
    if (number > metadata_mailbox(c->m, p->mailbox)->lingering)
        control_propose(c, &command, fx);
}

static void on_lifetime_report(struct control *c, const struct metadata_partition *p,
                               const struct control_report *r, struct control_effects *fx) {
    if (r->kind == CONTROL_LINGERING)
        on_lingering(c, p, r->peer, fx);
    else
        on_lifetime(c, p, r->kind == CONTROL_IDLE, fx);
}

/* The leader repeats its report, so a creation that fails here needs no further attempt. */
static void create_aside(struct control *c, const struct metadata_mailbox *b, usec_t now,
                         struct control_effects *fx) {
    struct command create = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.has_names = true};
    char *name = create.mailbox_create.name, address[ROUTE_ADDRESS_BYTES];
    struct settings_request request;
    struct err_detail detail;
    if (!aside_name(b->name, name) || metadata_mailbox_named(c->m, name))
        return;
    request_init(&request);
    request_take_defaults(&request);
    request.values.aside = true;
    if (b->settings.declared_name[0])
        route_aside(b->name, b->settings.declared_name, request.values.declared_name, address);
    create.mailbox_create.settings = request.values;
    if (control_choose_policies(c, &create, &(struct policy_search){0}, now, fx) &&
        control_prepare(c, &create, &detail) == ERR_OK)
        control_propose(c, &create, fx);
    command_free(&create);
}

static void on_led(struct control *c, struct watch *w, const struct metadata_partition *p, bool has_saved,
                   usec_t now, struct control_effects *fx) {
    if (control_led(w, p))
        return;
    control_report_led(c, w, has_saved, now, fx);
    w->led_epoch = p->record.epoch;
    w->led_at = now;
    w->led_tries = w->led_rounds = 0;
    c->vacate_wanted = true;
    control_review(c, w, now, fx);
    if (!replica_set_has(&p->record.current, p->record.leader) || metadata_drops_count(c->m))
        c->drops_at = now;
    c->plan_wanted = true;
}

/* The partition has no leader. Cancel operations that wait for it (learners catching up, a pause of
 * publishes). */
static void on_cannot(struct control *c, struct watch *w, uint64_t epoch, usec_t now,
                      struct control_effects *fx) {
    struct op *op = w->op;
    w->cannot_epoch = epoch;
    if (w->led_epoch == epoch)
        w->led_epoch = 0;
    if (op && (op->stage == STAGE_HOLD || op->stage == STAGE_LEARN))
        change_suspend(c, op, "the leader requested a new epoch", now, fx);
    control_review(c, w, now, fx);
}

static void on_superseded(struct control *c, struct watch *w, uint64_t promise, usec_t now,
                          struct control_effects *fx) {
    if (promise > w->promise_seen)
        w->promise_seen = promise;
    struct op *op = w->op;
    if (op && op->stage == STAGE_SEAL && promise > op->epoch)
        seal_start(c, op, now, fx);
    else if (op && (op->stage == STAGE_HOLD || op->stage == STAGE_LEARN))
        change_suspend(c, op, "a replica has promised a newer epoch", now, fx);
    control_review(c, w, now, fx);
}

void control_on_seal_reply(struct control *c, uint64_t partition, const struct replica_seal_reply *m,
                           bool unknown, usec_t now, struct control_effects *fx) {
    struct watch *w = watch_of(c, partition);
    if (w && w->op && w->op->stage == STAGE_SEAL)
        seal_on_reply(c, w->op, m, unknown, now, fx);
    else if (w && m->promise > w->epoch) /* the reply has outlasted its seal */
        on_superseded(c, w, m->promise, now, fx);
}

static void on_activated(struct control *c, struct watch *w, const struct metadata_partition *p, usec_t now,
                         struct control_effects *fx) {
    if (!p->record.activating || w->op || (w->proposed_at && now < w->proposed_at + CONTROL_PROPOSE_US))
        return;
    struct command command = {
        .type = COMMAND_ACTIVATED,
        .partition = {.partition = p->id, .base_version = p->record.version, .epoch = p->record.epoch}};
    w->proposed_at = now;
    control_propose(c, &command, fx);
}

/* w: NULL if the mailbox was deleted. */
static void on_dropped(struct control *c, struct watch *w, const struct control_report *r) {
    if (w)
        damaged_set(w, r->from, false); /* a new copy there is complete */
    if (!metadata_drop_find(c->m, r->partition, r->from) || c->dropped_count == COMMAND_RECORDS_MAX)
        return; /* the member repeats it after CONTROL_DROP_RETRY_US */
    xgrow(&c->dropped, &c->dropped_capacity, c->dropped_count + 1, sizeof *c->dropped);
    c->dropped[c->dropped_count++] = (struct drop_done){.partition = r->partition, .member = r->from};
}

static void on_partition_report(struct control *c, struct watch *w, const struct control_report *r,
                                usec_t now, struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    bool now_leads = r->from == p->record.leader && r->epoch == p->record.epoch;
    switch (r->kind) {
    case CONTROL_ACTIVATED:
        if (now_leads)
            on_activated(c, w, p, now, fx);
        break;
    case CONTROL_SUPERSEDED:
        on_superseded(c, w, r->epoch, now, fx);
        break;
    case CONTROL_CANNOT:
        if (now_leads && !metadata_quarantined(p))
            on_cannot(c, w, r->epoch, now, fx);
        break;
    case CONTROL_COPYING:
    case CONTROL_CAUGHT_UP:
        if (now_leads && !r->peer) /* a new epoch would only start the wait again */
            w->led_tries = 0;
        if (w->op && w->op->stage == STAGE_LEARN && r->from == p->record.leader)
            change_learner(c, w->op, r, now, fx);
        break;
    case CONTROL_DAMAGED:
        damaged_set(w, r->from, true);
        if (now_leads && !metadata_quarantined(p)) /* a damaged leader has stopped and reports nothing else */
            on_cannot(c, w, r->epoch, now, fx);
        break;
    case CONTROL_MENDED:
        w->mended |= replica_set_has(&w->damaged, r->from);
        damaged_set(w, r->from, false);
        control_review(c, w, now, fx);
        break;
    case CONTROL_LED:
        if (now_leads && p->record.current.count == 1) /* an accepted loss ends its damage without a repair */
            damaged_set(w, r->from, false);
        if (now_leads)
            on_led(c, w, p, r->peer != 0, now, fx);
        break;
    case CONTROL_HELD:
        if (w->op && w->op->stage == STAGE_HOLD && r->from == p->record.leader)
            seal_start(c, w->op, now, fx);
        break;
    case CONTROL_CRASHED:
        control_on_crashed(c, w, r, now, fx);
        break;
    case CONTROL_PROMISE_LOST:
        restore_lost_promise(c, w, r, now, fx);
        break;
    case CONTROL_USED:
    case CONTROL_IDLE:
    case CONTROL_LINGERING:
        if (now_leads)
            on_lifetime_report(c, p, r, fx);
        break;
    case CONTROL_NO_ASIDE:
        if (now_leads)
            create_aside(c, metadata_mailbox(c->m, p->mailbox), now, fx);
        break;
    case CONTROL_NO_ROOM:
    case CONTROL_NO_COMMIT:
        if (now_leads)
            stall_of_leader(c, w, r, now, fx);
        break;
    default:
        break;
    }
}

void control_on_report(struct control *c, const struct control_report *r, usec_t now,
                       struct control_effects *fx) {
    struct watch *w = watch_of(c, r->partition);
    if (r->kind == CONTROL_DISK_STALLED)
        stall_of_disk(c, r->from, now, fx);
    else if (c->running && r->kind == CONTROL_LEAVING)
        leave_requested(c, r->from, now, fx);
    else if (c->running && r->kind == CONTROL_DROPPED)
        on_dropped(c, w, r);
    else if (w)
        on_partition_report(c, w, r, now, fx);
}

/* ---- the end of a turn ---- */

/* Propose the new records and the finished drops of this turn. */
static void emit_proposals(struct control *c, struct control_effects *fx) {
    for (size_t at = 0; at < c->ready_count; at += COMMAND_RECORDS_MAX) {
        size_t n = c->ready_count - at < COMMAND_RECORDS_MAX ? c->ready_count - at : COMMAND_RECORDS_MAX;
        struct command command = {.type = COMMAND_RECORDS,
                                  .records = {.count = (uint32_t)n, .changes = c->ready + at}};
        uint64_t tag = control_propose(c, &command, fx);
        for (size_t i = at; i < at + n; i++) {
            struct watch *w = watch_of(c, c->ready[i].partition);
            if (w && w->op && w->op->stage == STAGE_COMMIT && w->op->tag == 0)
                w->op->tag = tag;
        }
    }
    c->ready_count = 0;
    if (c->dropped_count == 0)
        return;
    struct command command = {.type = COMMAND_DROPPED,
                              .dropped = {.count = (uint32_t)c->dropped_count, .done = c->dropped}};
    control_propose(c, &command, fx);
    c->dropped_count = 0;
}

void control_pump(struct control *c, usec_t now, struct control_effects *fx) {
    if (!c->running)
        return;
    c->now = now;
    while (c->queue && c->ops_count < CONTROL_SEALS_MAX) {
        struct watch *w = c->queue;
        DL_DELETE(c->queue, w);
        c->queue_count--;
        w->queued = false;
        control_review(c, w, now, fx);
    }
    leave_pump(c, now, fx);
    control_sweep_vhosts(c, now, fx);
    control_walk_policies(c, now, fx);
    emit_proposals(c, fx);
    control_report_turn(c, now, fx);
}

/* ---- time ---- */

usec_t control_deadline(const struct control *c) {
    if (!c->running)
        return USEC_NEVER;
    usec_t at = c->match_again_at && c->match_again_at < c->sweep_at ? c->match_again_at : c->sweep_at;
    at = MIN(at, pace_hurried_plan_at(c));
    struct op *op;
    DL_FOREACH(c->ops, op) {
        if (op->deadline < at)
            at = op->deadline;
    }
    return at;
}

/* Nothing to do until an event: a new record, a report, or a change of a member's health. */
static bool watch_idle(const struct control *c, const struct watch *w, const struct metadata_partition *p) {
    const struct replica_record *r = &p->record;
    if (w->op || w->queued)
        return false;
    if (metadata_quarantined(p) || w->blocked)
        return true;
    if (w->heir)
        return false;
    return control_led(w, p) && !r->activating && r->learners.count == 0 && p->crashes == 0 &&
           replica_set_has(&r->current, r->leader) && !seal_reason(c, w, p);
}

/* Check only active partitions, so that the cost depends on the work, not on the number of partitions. */
static void sweep(struct control *c, usec_t now, struct control_effects *fx) {
    struct watch *w, *next;
    DL_FOREACH_SAFE2(c->active, w, next, active_next) {
        const struct metadata_partition *p = control_partition(c, w);
        if (watch_idle(c, w, p)) {
            watch_deactivate(c, w);
            continue;
        }
        if (w->op)
            continue;
        bool led = control_led(w, p), quarantined = metadata_quarantined(p);
        if (!led && now >= w->led_due && !quarantined) {
            /* The leader has not reported LED: resend the record. After some tries, control_review()
             * seals the partition again, less and less often. */
            w->led_due = now + control_wait(c, CONTROL_LED_US) * (1 + w->led_rounds);
            control_effect_add(fx, CONTROL_SEND_RECORD, p->record.leader, p->id);
            if (++w->led_tries >= CONTROL_LED_TRIES_MAX && w->led_rounds < CONTROL_LED_SLOW_MAX)
                w->led_rounds++;
        }
        if (led && now - w->led_at >= CONTROL_CRASH_FORGET_US && p->crashes && !quarantined) {
            struct command reset = {.type = COMMAND_CRASHES, .crashes = {.partition = p->id}};
            w->led_at = now;
            control_propose(c, &reset, fx);
        }
        control_review(c, w, now, fx);
    }
}

void control_tick(struct control *c, usec_t now, struct control_effects *fx) {
    if (now >= c->match_again_at)
        c->match_again_at = 0;
    if (!c->running)
        return;
    struct op *op, *next;
    DL_FOREACH_SAFE(c->ops, op, next) {
        struct watch *w = op->watch;
        if (now < op->deadline)
            continue;
        if (op->stage == STAGE_COMMIT) { /* no result: start again */
            op_end(c, op);
            control_review(c, w, now, fx);
        } else if (op->stage != STAGE_SEAL) {
            change_cancel(c, op, "timed out", now, fx);
        } else if (now >= op->cancel_at) {
            change_suspend(c, op, "timed out", now, fx);
        } else {
            seal_tick(c, op, now, fx);
        }
    }
    if (now >= c->sweep_at) {
        c->sweep_at = now + CONTROL_SWEEP_US;
        sweep(c, now, fx);
    }
    if (now >= c->drops_at)
        control_send_drops(c, now, fx);
    if (now >= c->plan_at || now >= pace_hurried_plan_at(c)) {
        control_remove_nodes(c, fx);
        control_review_waits(c, now, fx);
        control_review_switch(c);
        pace_review(c, now);
        control_plan_copies(c, now, fx);
        control_plan(c, now, fx);
    }
}
