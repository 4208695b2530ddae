// SPDX-License-Identifier: Apache-2.0
/*
 * Seals: request promises, count them, choose the longest log, commit the new record.
 *
 * Each replica of the current sets (and the leader, if it is in none) is asked to promise the new
 * epoch. When all that are reachable have replied, or CONTROL_SEAL_LINGER_US after a majority has, the
 * replica with the longest log becomes the leader. After power failures, other rules apply (durability
 * written, see replica.h).
 *
 * If a replica has promised a higher epoch, start again above that. If a shard does not know the
 * partition, send it the record and ask again. If no majority can reply, end the operation; the
 * partition is blocked until a member comes up.
 */
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"
#include "testing/mutation.h"

/* ---- requests ---- */

/* A seal waits behind the others. Repeating it meanwhile would only make that line longer. */
static usec_t retry_pause(const struct control *c) {
    enum { EACH_SEAL_US = 50 };
    return control_wait(c, CONTROL_SEAL_RETRY_US + (usec_t)c->ops_count * EACH_SEAL_US);
}

static void vote_add(struct op *op, member_t member) {
    for (uint32_t i = 0; i < op->votes_count; i++) {
        if (op->votes[i].member == member)
            return;
    }
    CHECK(op->votes_count < VOTES_MAX);
    op->votes[op->votes_count++] = (struct vote){.member = member};
}

static bool leader_first(const struct op *op) {
    return op->save || op->if_empty;
}

static void vote_request(struct op *op, struct vote *a, struct control_effects *fx) {
    if (leader_first(op) && a->member != op->from)
        return;
    struct control_effect *e = control_effect_add(fx, CONTROL_SEND_SEAL, a->member, op->watch->partition);
    e->save = op->save;
    e->if_empty = op->if_empty;
    e->seal = (struct replica_seal){
        .token = op->token, .to = a->member, .epoch = op->epoch, .accept_loss = op->kind == OP_RECOVER};
}

void seal_start(struct control *c, struct op *op, usec_t now, struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, op->watch);
    const struct replica_record *r = &p->record;
    uint64_t highest = op->watch->promise_seen > r->epoch ? op->watch->promise_seen : r->epoch;
    op->stage = STAGE_SEAL;
    op->epoch = highest + 1;
    op->token = ++c->next_token;
    op->base_version = r->version;
    op->majority_at = 0;
    op->deadline = now + retry_pause(c);
    op->votes_count = 0;
    if (op->kind == OP_RECOVER) {
        vote_add(op, op->target);
    } else {
        for (uint32_t i = 0; i < r->current.count; i++)
            vote_add(op, r->current.members[i]);
        for (uint32_t i = 0; i < r->previous.count; i++)
            vote_add(op, r->previous.members[i]);
        vote_add(op, r->leader);
    }
    for (uint32_t i = 0; i < op->votes_count; i++) {
        if (control_usable(c, op->votes[i].member))
            vote_request(op, &op->votes[i], fx);
    }
}

/* The set without members whose disks were replaced. */
static struct replica_set survivors(const struct control *c, const struct replica_set *set) {
    struct replica_set left = {0};
    for (uint32_t i = 0; i < set->count; i++)
        if (metadata_node_of(c->m, set->members[i], NULL))
            left.members[left.count++] = set->members[i];
    return left;
}

/* Half of an even set is enough if the other half is lost for good: it has everything that was
 * committed, because a commit needs more than half. */
bool seal_by_half(const struct control *c, const struct replica_record *r) {
    const struct replica_set *set = &r->current;
    uint32_t usable = 0;
    for (uint32_t i = 0; i < set->count; i++)
        usable += control_usable(c, set->members[i]);
    return !r->activating && set->count % 2 == 0 && usable * 2 == set->count &&
           survivors(c, set).count < set->count;
}

bool seal_possible(const struct control *c, const struct replica_record *r) {
    if (r->activating) /* returning to the old set only needs that one */
        return detector_majority(c->d, &r->previous);
    return detector_majority(c->d, &r->current) || seal_by_half(c, r);
}

/* ---- counting ---- */

static const struct vote *granted_by(const struct op *op, member_t member) {
    for (uint32_t i = 0; i < op->votes_count; i++) {
        if (op->votes[i].member == member && op->votes[i].granted)
            return &op->votes[i];
    }
    return NULL;
}

enum grant {
    GRANT_WAIT,
    GRANT_LOST, /* commits may be lost, and the partition continues with the longest log */
    GRANT_KNOWN /* complete logs and promises from enough replicas of each set */
};

/* Of an even set, half is enough. Committed entries are on more than half, so at least one of these
 * replicas has them. And without these replicas, an older epoch cannot commit anything more. */
static enum grant set_grant(const struct op *op, const struct replica_set *set) {
    uint32_t whole = 0, tail_suspect = 0, rebooted = 0, replaced = 0, half = set->count - set->count / 2;
    for (const struct vote *a = op->votes; a < op->votes + op->votes_count; a++) {
        if (!replica_set_has(set, a->member))
            continue;
        whole += a->granted && !a->tail_suspect;
        tail_suspect += a->granted && a->tail_suspect;
        rebooted += a->granted && a->tail_suspect && !a->same_boot;
        replaced += a->replaced;
    }
    if (set->count && whole >= half)
        return GRANT_KNOWN;
    if (tail_suspect && whole + tail_suspect >= half && whole + tail_suspect + replaced == set->count)
        return GRANT_LOST; /* no other log exists that a wait could bring */
    if (MUTATED(half_seals) && whole && (whole + tail_suspect) * 2 + 1 >= set->count)
        return GRANT_KNOWN;
    return rebooted * 2 > set->count ? GRANT_LOST : GRANT_WAIT;
}

static bool set_granted(const struct op *op, const struct replica_set *set) {
    return set_grant(op, set) != GRANT_WAIT;
}

/* The partition continues with what a power failure of a majority has left. */
static bool lossy(const struct op *op, const struct replica_record *r) {
    return op->kind != OP_RECOVER && (set_grant(op, &r->current) == GRANT_LOST ||
                                      (r->activating && set_grant(op, &r->previous) == GRANT_LOST));
}

/* All reachable replicas have replied; if entries may be lost, all replicas have. */
static bool all_answered(const struct control *c, const struct op *op, bool lost) {
    for (uint32_t i = 0; i < op->votes_count; i++) {
        const struct vote *a = &op->votes[i];
        if (!a->granted && !a->damaged && !a->replaced && (lost || control_usable(c, a->member)))
            return false;
    }
    return true;
}

/* What the replies allow: continue with the current sets, return to the old set (while activating), or
 * continue with half of a set. */
enum verdict { VERDICT_WAIT, VERDICT_SETS, VERDICT_RETURN, VERDICT_SURVIVORS };

static enum verdict verdict(const struct control *c, const struct op *op, const struct replica_record *r) {
    if (op->kind == OP_RECOVER)
        return granted_by(op, op->target) ? VERDICT_SETS : VERDICT_WAIT;
    if (!r->activating && set_granted(op, &r->current))
        return seal_by_half(c, r) ? VERDICT_SURVIVORS : VERDICT_SETS;
    if (!r->activating)
        return VERDICT_WAIT;
    if (!set_granted(op, &r->previous) && !(MUTATED(seal_of_one_set) && set_granted(op, &r->current)))
        return VERDICT_WAIT;
    bool new_set_can_commit = detector_majority(c->d, &r->current) && !op->gives_up_change;
    if (new_set_can_commit && set_granted(op, &r->current))
        return VERDICT_SETS;
    return op->gives_up_change || all_answered(c, op, lossy(op, r)) ? VERDICT_RETURN : VERDICT_WAIT;
}

/* ---- choosing the leader ---- */

static int log_compare(const struct vote *a, const struct vote *b) {
    if (a->last_epoch != b->last_epoch && !(MUTATED(index_before_epoch) && a->last_index != b->last_index))
        return a->last_epoch < b->last_epoch ? -1 : 1;
    return a->last_index < b->last_index ? -1 : a->last_index > b->last_index;
}

/* Among equal logs, prefer the target of the operation, then the current leader, then the node that
 * leads the fewest partitions; for a busy partition, the node with the least load. The smallest value wins.
 */
static uint64_t preference(const struct control *c, const struct op *op, const struct replica_record *r,
                           member_t m) {
    const struct metadata_node *n = metadata_node_of(c->m, m, NULL);
    bool stays = op->kind != OP_CHANGE || replica_set_has(&op->set, m);
    if (m == op->target)
        return 0;
    conditions_t conditions = control_conditions(c, m, op->watch->partition, c->now);
    struct fitness fitness = fitness_for(FIT_TO_LEAD, conditions);
    bool keeps_leader = stays && op->kind != OP_MOVE && !op->hand_over;
    if (m == r->leader && keeps_leader && fitness_for(FIT_TO_STAY, conditions).allowed)
        return 1;
    if (fitness.choice == CHOICE_LAST)
        return UINT64_MAX - 1;
    if (!n || n->id >= 1025)
        return UINT64_MAX;
    uint64_t leads = c->leaders[n->id] + (op->watch->load >= USAGE_BUSY ? c->loads[n->id] : 0);
    if (!fitness.allowed || !stays)
        return leads + UINT64_MAX / 2;
    return leads + (fitness.choice == CHOICE_AVOIDED ? UINT64_MAX / 4 : 2);
}

/* A leader that cannot commit has the longest log. It can be passed over only if the promises of the others
 * would be enough had it died. */
static bool others_suffice(const struct op *op, const struct replica_record *r) {
    struct op without = *op;
    for (uint32_t i = 0; i < without.votes_count; i++)
        without.votes[i].granted &= without.votes[i].member != r->leader;
    bool current_suffices = set_grant(&without, &r->current) == GRANT_KNOWN;
    if (!r->activating)
        return current_suffices;
    return set_grant(&without, &r->previous) == GRANT_KNOWN && (current_suffices || op->gives_up_change);
}

static const struct vote *pick(const struct control *c, const struct op *op, const struct replica_record *r,
                               const struct replica_set *a, const struct replica_set *b) {
    const struct vote *best = NULL;
    member_t passed_over = op->hand_over && others_suffice(op, r) ? r->leader : 0;
    for (uint32_t i = 0; i < op->votes_count; i++) {
        const struct vote *x = &op->votes[i];
        if (!x->granted || x->member == passed_over ||
            !(replica_set_has(a, x->member) || replica_set_has(b, x->member)))
            continue;
        int order = !best ? 1 : MUTATED(any_log_leads) ? 0 : log_compare(x, best);
        if (order > 0 || (order == 0 && preference(c, op, r, x->member) < preference(c, op, r, best->member)))
            best = x;
    }
    return best;
}

/* The old leader may deliver until it has promised or its process is gone. But if the process that died had
 * not begun the epoch, the next one leads it, perhaps out of this controller's reach. So without a report
 * that it has led, it must refuse after a majority has promised: from then on, its epoch gets no lease. */
static bool may_deliver(const struct control *c, const struct op *op, const struct replica_record *r) {
    if (granted_by(op, r->leader))
        return false;
    if (detector_member(c->d, r->leader) != DETECTOR_GONE)
        return true;
    return op->watch->led_epoch != r->epoch && !detector_refused_since(c->d, r->leader, op->majority_at);
}

/* Whether each commit of the even set is known to be on a majority of its survivors, as set_grant assumes. A
 * log that is not behind the best one has all commits, and less than half of the set can lack any one. */
static bool survivors_suffice(const struct op *op, const struct replica_set *set,
                              const struct replica_set *left, const struct vote *best) {
    uint32_t may_lack = 0;
    for (uint32_t i = 0; i < left->count; i++) {
        const struct vote *vote = granted_by(op, left->members[i]);
        may_lack += !vote || log_compare(vote, best) < 0;
    }
    return MIN(may_lack, set->count / 2 - 1) * 2 < left->count;
}

/* The old set for the survivors' activation. Without one replaced member, the even set still has each commit
 * on a majority, and its running half is a majority too. */
static struct replica_set without_one_replaced(struct replica_set set, const struct replica_set *left) {
    uint32_t at = 0;
    while (replica_set_has(left, set.members[at]))
        at++;
    set.members[at] = set.members[--set.count];
    set.members[set.count] = 0;
    return set;
}

static void decide(struct control *c, struct op *op, enum verdict v, usec_t now) {
    const struct replica_record *r = &control_partition(c, op->watch)->record;
    struct replica_record next = {.epoch = op->epoch, .current = r->current, .learners = {0}};
    if (op->kind == OP_RECOVER) {
        next.current = (struct replica_set){.count = 1, .members = {op->target}};
    } else if (v == VERDICT_RETURN) {
        next.current = r->previous;
    } else if (v == VERDICT_SURVIVORS) {
        next.current = survivors(c, &r->current);
    } else if (r->activating) {
        next.activating = true;
        next.previous = r->previous;
    } else if (op->kind == OP_CHANGE) {
        next.activating = true;
        next.previous = r->current;
        next.current = op->set;
    } else if (learners_stay(c, op->watch, now)) {
        next.learners = r->learners;
    }
    const struct vote *best = pick(c, op, r, &next.current, &next.previous);
    CHECK(best);
    bool survivors_lag = v == VERDICT_SURVIVORS && !survivors_suffice(op, &r->current, &next.current, best);
    if (survivors_lag) {
        next.activating = true;
        next.previous = without_one_replaced(r->current, &next.current);
    }
    next.leader = best->member;
    next.last_epoch = best->last_epoch;
    next.last_index = best->last_index;
    /* An even older leader may still deliver, too. */
    next.wait_lease =
        (r->wait_lease && now - op->watch->epoch_at < 2 * REPLICA_LEASE_US) || may_deliver(c, op, r);
    xgrow(&c->ready, &c->ready_capacity, c->ready_count + 1, sizeof *c->ready);
    c->ready[c->ready_count++] = (struct record_change){.partition = op->watch->partition,
                                                        .base_version = op->base_version,
                                                        .record = next,
                                                        .lossy = op->kind == OP_RECOVER || survivors_lag};
    op->stage = STAGE_COMMIT;
    op->tag = 0;
    op->deadline = now + control_wait(c, CONTROL_PROPOSE_US);
    control_count_leader(c, op->watch, next.leader);
}

static void count(struct control *c, struct op *op, usec_t now, struct control_effects *fx) {
    const struct replica_record *r = &control_partition(c, op->watch)->record;
    for (struct vote *a = op->votes; a < op->votes + op->votes_count; a++) {
        a->replaced = !metadata_node_of(c->m, a->member, NULL);
        a->granted &= !a->replaced;
    }
    enum verdict v = verdict(c, op, r);
    if (v == VERDICT_WAIT) {
        op->majority_at = 0;
        return;
    }
    bool lost = lossy(op, r);
    if (!op->majority_at)
        op->majority_at = now;
    /* Without the old leader's promise, deliveries would pause for a whole lease. */
    bool move_incomplete = op->kind == OP_MOVE && !(granted_by(op, op->target) && granted_by(op, r->leader));
    bool waits_longer = op->hand_over ? !others_suffice(op, r) : move_incomplete;
    usec_t linger = waits_longer ? control_wait(c, op->hand_over ? CONTROL_STALL_US : CONTROL_HOLD_US)
                                 : CONTROL_SEAL_LINGER_US;
    usec_t until = op->majority_at + (lost ? CONTROL_POWER_LINGER_US : linger);
    bool delivers = may_deliver(c, op, r);
    bool dials = delivers && detector_member(c->d, r->leader) == DETECTOR_GONE &&
                 now < op->majority_at + CONTROL_SEAL_LINGER_US;
    if (dials) { /* a refusal comes sooner than the end of a lease */
        control_effect_add(fx, CONTROL_DIAL, r->leader, op->watch->partition);
        until = op->majority_at + CONTROL_SEAL_LINGER_US;
    } else if (delivers && now < op->extended_until && !MUTATED(long_lease_not_waited)) {
        until = op->extended_until;
    } else if (all_answered(c, op, lost) || now >= until) {
        op->lossy = lost;
        decide(c, op, v, now);
        return;
    }
    if (op->deadline > until)
        op->deadline = until;
}

/* ---- events ---- */

void seal_on_reply(struct control *c, struct op *op, const struct replica_seal_reply *m, bool unknown,
                   usec_t now, struct control_effects *fx) {
    struct watch *w = op->watch;
    if (m->promise > w->promise_seen)
        w->promise_seen = m->promise;
    if (m->token != op->token || m->epoch != op->epoch)
        return;
    for (uint32_t i = 0; i < op->votes_count; i++) {
        struct vote *a = &op->votes[i];
        if (a->member != m->from)
            continue;
        if (unknown) { /* it gets the record and is asked again once; after that, with the next retry */
            control_effect_add(fx, CONTROL_SEND_RECORD, m->from, w->partition);
            if (!a->record_sent)
                vote_request(op, a, fx);
            a->record_sent = true;
            return;
        }
        a->damaged = m->damaged;
        a->granted = m->granted && (!m->damaged || MUTATED(damaged_counts));
        a->tail_suspect = m->tail_suspect;
        a->same_boot = m->same_boot;
        if (a->granted && m->extension > op->extended_until - now && m->extension < CONTROL_LEARN_US)
            op->extended_until = now + m->extension;
        a->last_epoch = m->last_epoch;
        a->last_index = m->last_index;
        if (!m->granted &&
            !m->damaged) { /* a higher promise, or the epoch has entries already: use a higher epoch */
            if (w->promise_seen < m->last_epoch)
                w->promise_seen = m->last_epoch;
            if (w->promise_seen < op->epoch)
                w->promise_seen = op->epoch;
            seal_start(c, op, now, fx);
            return;
        }
    }
    if (leader_first(op) && granted_by(op, op->from)) {
        op->save = op->if_empty = false;
        seal_tick(c, op, now, fx);
        return;
    }
    count(c, op, now, fx);
}

/* If no majority can reply, end the operation and wait for members. */
static bool end_if_impossible(struct control *c, struct op *op, usec_t now) {
    const struct replica_record *r = &control_partition(c, op->watch)->record;
    if (op->kind == OP_RECOVER ? control_usable(c, op->target) : seal_possible(c, r))
        return false;
    control_report_blocked(c, op->watch, !seal_possible(c, r), now);
    op_end(c, op);
    return true;
}

void seal_member(struct control *c, struct op *op, member_t member, usec_t now, struct control_effects *fx) {
    if (op->stage != STAGE_SEAL || end_if_impossible(c, op, now))
        return;
    if (leader_first(op) && !control_usable(c, op->from)) {
        change_cancel(c, op, "the leader is down", now, fx);
        return;
    }
    for (uint32_t i = 0; i < op->votes_count; i++) {
        struct vote *a = &op->votes[i];
        if (a->member == member && !a->granted && control_usable(c, member))
            vote_request(op, a, fx);
    }
    count(c, op, now, fx);
}

void seal_tick(struct control *c, struct op *op, usec_t now, struct control_effects *fx) {
    if (end_if_impossible(c, op, now))
        return;
    for (uint32_t i = 0; i < op->votes_count; i++) {
        struct vote *a = &op->votes[i];
        bool counts = a->granted && !a->tail_suspect; /* a repair may have ended since the last reply */
        if (!counts && control_usable(c, a->member))
            vote_request(op, a, fx);
    }
    op->deadline = now + retry_pause(c);
    count(c, op, now, fx);
}
