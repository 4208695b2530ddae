// SPDX-License-Identifier: Apache-2.0
/*
 * Log lines and events of the leading controller. A failed node may have led thousands of partitions,
 * so their changes are reported together.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/counters.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"
#include "model/queue_names.h"

enum {
    LINES_PER_TURN_MAX = 16,
    LOSSES_NAMED_MAX = 16,        /* in REPORT_FAILOVER_US */
    REPORT_FAILOVER_US = 1000000, /* slower partitions are reported in another event */
    REPORT_PLANNED_US = 3000000,  /* planned changes come in groups */
    REPORT_MAJORITY_US = 1000000
};

void control_event(struct control *c, struct control_effects *fx, enum log_level level, enum event_kind event,
                   const char *subject, const char *format, ...) {
    if (!event && c->lines++ >= LINES_PER_TURN_MAX)
        return;
    struct control_note *n = xcalloc(1, sizeof *n);
    *n = (struct control_note){.level = level, .event = event, .cause = format};
    snprintf(n->subject, sizeof n->subject, "%s", subject);
    TEXT_FORMAT(n->text, sizeof n->text, format);
    control_effect_add(fx, CONTROL_SAY, 0, 0)->note = n;
}

/* ---- changes of many partitions ---- */

static const char *plural(size_t count) {
    return count == 1 ? "" : "s";
}

static void report_tally(struct control *c, enum op_kind kind, struct control_effects *fx) {
    struct tally t = c->tallies[kind];
    const char *node = t.several ? "" : t.from;
    c->tallies[kind] = (struct tally){0};
    if (!t.count)
        return;
    if (kind == OP_SEAL)
        control_event(c, fx, LOG_WARN, EVENT_FAILOVER, node,
                      "failover: %zu partition%s led by %s continue%s on other nodes after %.0f ms (%s)",
                      t.count, plural(t.count), *node ? node : "several nodes", t.count == 1 ? "s" : "",
                      (double)(t.last - t.since) / USEC_MS, t.why);
    else if (kind == OP_MOVE)
        control_event(c, fx, LOG_INFO, EVENT_LEADER_MOVED, node,
                      "moved the leader%s of %zu partition%s (%s)%s", plural(t.count), t.count,
                      plural(t.count), t.why, t.first);
    else
        control_event(c, fx, LOG_INFO, EVENT_REPLICAS_MOVED, node,
                      "changed the replicas of %zu partition%s (%s)%s", t.count, plural(t.count), t.why,
                      t.first);
}

static void tally_add(struct control *c, const struct op *op, usec_t now, struct control_effects *fx) {
    struct tally *t = &c->tallies[op->kind];
    const struct metadata_node *n = metadata_node_of(c->m, op->from, NULL);
    const char *from = control_node(c, op->from);
    if (t->count && t->why != op->why)
        report_tally(c, op->kind, fx);
    if (!t->count) {
        /* a failover starts when the old leader's node dies, possibly under an earlier controller */
        usec_t dead = n && op->kind == OP_SEAL ? detector_dead_since(c->d, n->id) : USEC_NEVER;
        *t = (struct tally){.since = dead < op->started_at ? dead : op->started_at, .why = op->why};
        snprintf(t->from, sizeof t->from, "%s", from);
        const struct placement_step *s = &op->step;
        char name[NAME_BYTES_MAX + 16];
        if (s->from)
            snprintf(t->first, sizeof t->first,
                     ", first %.60s from %.30s, which had %u, to %.30s, which had %u",
                     control_name(c, control_partition(c, op->watch), name), control_node(c, s->from),
                     (unsigned)s->from_has, control_node(c, s->to), (unsigned)s->to_has);
    }
    t->count++;
    t->last = now;
    t->several |= strcmp(t->from, from) != 0;
}

/* "n1", or "n1 shard 0" for a move within a node. */
static const char *place_name(const struct control *c, member_t member, member_t other, char *out,
                              size_t size) {
    int shard = 0;
    if (metadata_node_of(c->m, member, &shard) != metadata_node_of(c->m, other, NULL))
        return control_node(c, member);
    snprintf(out, size, "%s shard %d", control_node(c, member), shard);
    return out;
}

/* Moves for load and disk space are few, so each has its own event. */
static void report_step(struct control *c, const struct op *op, const char *name,
                        struct control_effects *fx) {
    const struct placement_step *s = &op->step;
    const struct partition_usage *u = usage_of(&c->usage, s->partition);
    char a[NODE_NAME_BYTES_MAX + 24], b[sizeof a];
    const char *from = place_name(c, s->from, s->to, a, sizeof a),
               *to = place_name(c, s->to, s->from, b, sizeof b);
    if (s->reason == PLACEMENT_DISK)
        control_event(c, fx, LOG_INFO, EVENT_REPLICAS_MOVED, name,
                      "%s: moved a replica of %" PRIu64 " MiB from %s (%" PRIu64 " MiB free) to %s (%" PRIu64
                      " MiB free): %s",
                      name, u->bytes >> 20, from, s->from_has >> 20, to, s->to_has >> 20, op->why);
    else
        control_event(c, fx, LOG_INFO, op->kind == OP_MOVE ? EVENT_LEADER_MOVED : EVENT_REPLICAS_MOVED, name,
                      "%s: %s the leader with load %" PRIu64 " from %s (load %" PRIu64
                      ") to %s (load %" PRIu64 "): %s",
                      name, op->kind == OP_MOVE ? "moved" : "moved a replica, in order to move", u->load,
                      from, s->from_has, to, s->to_has, op->why);
}

/* False: too many have been named already. */
static bool count_loss(struct control *c, usec_t now) {
    if (!c->losses++)
        c->losses_at = now;
    return c->losses <= LOSSES_NAMED_MAX;
}

/* Durability none: the epoch w->epoch has ended. Without a count, only the next leader knows whether the messages
 * were saved. */
static void report_volatile(struct control *c, struct watch *w, const char *name, usec_t now,
                            struct control_effects *fx) {
    const char *why = w->op ? w->op->why : "it has a new leader";
    if (w->counted_epoch != w->epoch)
        w->uncounted = w->uncounted ? w->uncounted : why;
    else if (w->counted && count_loss(c, now))
        control_event(c, fx, LOG_WARN, EVENT_DATA_LOSS, name,
                      "%s: lost %" PRIu64 " message%s with durability none (%s)", name, w->counted,
                      plural(w->counted), why);
}

void control_report_led(struct control *c, struct watch *w, bool has_saved, usec_t now, struct control_effects *fx) {
    char name[NAME_BYTES_MAX + 16];
    if (w->uncounted && !has_saved && count_loss(c, now)) {
        control_name(c, control_partition(c, w), name);
        control_event(c, fx, LOG_WARN, EVENT_DATA_LOSS, name,
                      "%s: has durability none, so any messages that it held are lost (%s)", name, w->uncounted);
    }
    w->uncounted = NULL;
}

void control_report_epoch(struct control *c, struct watch *w, const struct metadata_partition *p,
                          usec_t now, struct control_effects *fx) {
    const struct op *op = w->op;
    const char *leader = control_node(c, p->record.leader);
    unsigned long long epoch = p->record.epoch;
    char name[NAME_BYTES_MAX + 16];
    control_name(c, p, name);
    if (control_volatile(c, p))
        report_volatile(c, w, name, now, fx);
    if (!op) {
        control_log(c, fx, LOG_DEBUG, "%s: new epoch (leader %s, epoch %llu)", name, leader, epoch);
        return;
    }
    /* A partition is also sealed while its leader is healthy, such as after an interrupted move. */
    bool seal = op->kind == OP_SEAL, leader_failed = op->failover || op->hand_over || w->cannot_epoch == w->epoch;
    if (seal && leader_failed)
        counters_time(HISTOGRAM_failover_seconds, now - op->started_at, 1);
    control_log(c, fx, seal && !leader_failed ? LOG_INFO : LOG_DEBUG, "%s: %s (leader %s, epoch %llu, took %.1f ms)",
                name, op->why, leader, epoch, (double)(now - op->started_at) / USEC_MS);
    if (op->lossy || op->kind == OP_RECOVER)
        control_event(c, fx, LOG_ERROR, EVENT_DATA_LOSS, name,
                      op->kind == OP_RECOVER
                          ? "%s: messages may be lost: an operator continued it with one replica"
                          : "%s: messages may be lost: most replicas lost power at the same time, had a similar "
                            "fault, or were replaced or restored from copies",
                      name);
    bool moved = p->record.leader != op->from;
    bool planned = op->kind == OP_MOVE ? moved && !op->before_change : op->kind == OP_CHANGE;
    counters_add(COUNTER_planned_moves, planned);
    if (planned && (op->step.reason == PLACEMENT_LOAD || op->step.reason == PLACEMENT_DISK))
        report_step(c, op, name, fx);
    else if (planned || op->failover || (op->hand_over && moved))
        tally_add(c, op, now, fx);
}

void control_report_end(struct control *c, const struct metadata_mailbox *b, struct control_effects *fx) {
    char queue[ROUTE_NOTE_BYTES];
    control_event(c, fx, LOG_INFO, EVENT_MAILBOX_ENDED, b->name,
                  "deleting mailbox %s%s: it has no consumer any more", b->name,
                  route_queue_note(b->name, b->settings.declared_name, queue));
}

/* ---- partitions without a leader ---- */

void control_report_quarantine(struct control *c, struct watch *w, const struct metadata_partition *p,
                               struct control_effects *fx) {
    char name[NAME_BYTES_MAX + 16];
    if (metadata_quarantined(p) == w->quarantined)
        return;
    w->quarantined = !w->quarantined;
    control_name(c, p, name);
    if (w->quarantined)
        control_event(
            c, fx, LOG_ERROR, EVENT_QUARANTINE, name,
            "%s: stopped after it crashed a shard %u times in a row; 'mailbox release' starts it again", name,
            p->crashes);
    else
        control_event(c, fx, LOG_INFO, EVENT_QUARANTINE, name, "%s: released from quarantine", name);
}

void control_report_blocked(struct control *c, struct watch *w, bool blocked, usec_t now) {
    if (w->blocked == blocked)
        return;
    w->blocked = blocked;
    c->blocked += blocked ? 1 : -1;
    c->blocked_at = now;
}

/* ---- the end of a turn ---- */

void control_report_turn(struct control *c, usec_t now, struct control_effects *fx) {
    const struct tally *failover = &c->tallies[OP_SEAL];
    bool over = c->failovers == 0 && c->queue_count == 0;
    if (failover->count && (over || now - failover->last >= REPORT_FAILOVER_US))
        report_tally(c, OP_SEAL, fx);
    for (enum op_kind k = OP_MOVE; k <= OP_CHANGE; k++)
        if (c->tallies[k].count && now - c->tallies[k].last >= REPORT_PLANNED_US)
            report_tally(c, k, fx);
    c->lines = 0;
    if (c->losses && now - c->losses_at >= REPORT_FAILOVER_US) {
        if (c->losses > LOSSES_NAMED_MAX)
            control_event(c, fx, LOG_WARN, EVENT_DATA_LOSS, "",
                          "%zu more partitions with durability none have lost any messages that they held",
                          c->losses - LOSSES_NAMED_MAX);
        c->losses = 0;
    }
    if (c->blocked == c->blocked_reported || now - c->blocked_at < REPORT_MAJORITY_US)
        return;
    c->blocked_reported = c->blocked;
    if (c->blocked)
        control_event(c, fx, LOG_ERROR, EVENT_NO_MAJORITY, "",
                      "%d partition%s unavailable: most of their replicas are on nodes that are down",
                      c->blocked, c->blocked == 1 ? " is" : "s are");
    else
        control_event(c, fx, LOG_INFO, EVENT_NO_MAJORITY, "",
                      "every partition has a majority of its replicas again");
}

bool control_idle(const struct control *c) {
    return !c->ops && !c->active && !c->match_again_at;
}
