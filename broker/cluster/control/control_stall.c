// SPDX-License-Identifier: Apache-2.0
/*
 * Leaders that are alive but make no progress: they get nothing committed, or their disk has stalled or is
 * full. If the other replicas are a majority by themselves, one of them takes over. A leader that cannot
 * read an entry names its successor, and stays part of the majority.
 *
 * Two rules prevent flapping. The shard is shunned: it gets no leaders for a time that doubles if it fails
 * again. And a partition whose next leader does no better waits twice as long before each hand-over.
 */
#include "cluster/control/control_private.h"

enum {
    SHUN_COOLS = 12, /* the first time, in units of options.cool */
    PAUSE_US = 1000000,
    DOUBLINGS_MAX = 5
};

static bool is_sick(const struct control *c, member_t member) {
    const struct metadata_node *n = c->sick ? metadata_node_of(c->m, member, NULL) : NULL;
    return n && n->id == c->sick;
}

/* Counts a failure. The count starts again if the last pause ended long ago. */
static uint32_t next_strike(uint32_t strikes, usec_t pause_end, usec_t first_pause, usec_t now) {
    if (!pause_end || now - pause_end > first_pause << DOUBLINGS_MAX)
        return 0;
    return strikes + (strikes < DOUBLINGS_MAX);
}

static void shun(struct control *c, member_t member, usec_t now) {
    struct shard_usage *s = usage_shard(&c->usage, member);
    usec_t first = SHUN_COOLS * c->options.cool;
    if (now >= s->shunned_until)
        s->strikes = next_strike(s->strikes, s->shunned_until, first, now);
    s->shunned_until = now + (first << s->strikes);
}

static bool others_can(const struct control *c, const struct watch *w, const struct replica_set *set,
                       member_t leader, usec_t now) {
    /* A copy's wait for room ends only when a leader sends entries. So the wait is no obstacle to replacing a
     * leader that is overdue: that leader may be unable to send any, and the copy may need none. */
    bool is_overdue = w->led_rounds > 0;
    conditions_t ignored = is_overdue ? CONDITION_COPY_NO_DISK | CONDITION_COPY_NO_MEMORY : 0;
    uint32_t able = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        member_t m = set->members[i];
        conditions_t conditions = control_conditions(c, m, w->partition, now) & ~ignored;
        able += m != leader && fitness_for(FIT_TO_COMMIT, conditions).allowed;
    }
    return able * 2 > set->count;
}

/* If this does nothing, the next report tries again. */
static void hand_over(struct control *c, struct watch *w, const char *why, member_t successor, usec_t now,
                      struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    const struct replica_record *r = &p->record;
    member_t unable = successor ? 0 : r->leader;
    if (now < w->hand_over_at || metadata_quarantined(p) || c->ops_count >= CONTROL_SEALS_MAX)
        return;
    if (!others_can(c, w, r->activating ? &r->previous : &r->current, unable, now))
        return;
    if (w->op && w->op->stage != STAGE_HOLD && w->op->stage != STAGE_LEARN)
        return;
    if (w->op)
        op_end(c, w->op);
    usec_t pause = control_wait(c, PAUSE_US);
    w->hand_overs = next_strike(w->hand_overs, w->hand_over_at, pause, now);
    w->hand_over_at = now + (pause << w->hand_overs);
    if (!is_sick(c, r->leader)) /* that verdict has its own end */
        shun(c, r->leader, now);
    struct op *op = op_begin(c, w, OP_SEAL, why, now);
    op->hand_over = true;
    op->gives_up_change = !others_can(c, w, &r->current, unable, now);
    op->target = successor;
    op->if_empty = control_volatile(c, p) && control_led(w, p);
    if (op->if_empty)
        op->cancel_at = now + control_wait(c, CONTROL_PLANNED_US);
    seal_start(c, op, now, fx);
}

void stall_of_leader(struct control *c, struct watch *w, const struct control_report *report, usec_t now,
                     struct control_effects *fx) {
    if (report->kind == CONTROL_NO_ROOM)
        hand_over(c, w, "the old leader's disk or memory is full", 0, now, fx);
    else if (report->peer)
        hand_over(c, w, "the old leader could not read its log", report->peer, now, fx);
    else
        hand_over(c, w, "the old leader could not commit", 0, now, fx);
}

void stall_of_disk(struct control *c, member_t member, usec_t now, struct control_effects *fx) {
    uint32_t leaders, replicas;
    usage_shard(&c->usage, member)->stalled_until = now + CONTROL_STALL_US;
    shun(c, member, now);
    metadata_member_load(c->m, member, &leaders, &replicas);
    for (struct watch *w = leaders ? c->watches : NULL; w; w = w->hh.next) {
        const struct metadata_partition *p = w->leader == member ? control_partition(c, w) : NULL;
        /* with durability none, an active leader needs no disk */
        if (p && p->record.leader == member && !(control_volatile(c, p) && control_led(w, p)))
            hand_over(c, w, "the old leader's disk has stalled", 0, now, fx);
    }
}

void control_set_sick(struct control *c, uint32_t node) {
    c->sick = node;
    c->plan_wanted = true;
}

/* A partition stays if no replica is in better shape. With durability none, only a leader that has reported
 * can refuse because it holds messages. */
void control_relieve_sick(struct control *c, usec_t now, struct control_effects *fx) {
    for (struct watch *w = c->leaders[c->sick] ? c->watches : NULL; w; w = w->hh.next) {
        const struct metadata_partition *p = is_sick(c, w->leader) ? control_partition(c, w) : NULL;
        if (!p || p->record.leader != w->leader || !control_led(w, p))
            continue;
        bool is_drained = metadata_node(c->m, c->sick)->state != NODE_ALIVE;
        if (control_volatile(c, p) && (w->op || is_drained))
            continue; /* a planned move can save the messages, and a refusal would postpone that move */
        member_t heir = change_best(c, p, w->leader);
        if (heir && control_fitness(c, FIT_TO_LEAD, heir, 0).choice == CHOICE_FIRST)
            hand_over(c, w, "the old leader's node is sick", 0, now, fx);
    }
}
