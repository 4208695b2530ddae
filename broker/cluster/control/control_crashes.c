// SPDX-License-Identifier: Apache-2.0
/*
 * Decides whether crashes count against a partition. Those of one node may be its machine's fault, so only
 * that node stops its replica (shard/core/replication/crashes.h). They count once a second node crashes on
 * the partition, or if it has no other replica. METADATA_CRASHES_MAX of them are a quarantine.
 *
 * The first node's crashes are not in the metadata: its shard repeats them to each new leading controller.
 */
#include "cluster/control/control_private.h"
#include "testing/mutation.h"

#define DUPLICATE_USEC (5 * USEC_S)

static uint32_t node_id(const struct control *c, member_t member) {
    const struct metadata_node *n = metadata_node_of(c->m, member, NULL);
    return n ? n->id : 0;
}

static bool has_suspect(const struct watch *w, usec_t now) {
    return w->suspect.crashes && now - w->suspect.at < CONTROL_CRASH_FORGET_US;
}

bool control_crashed_on(const struct control *c, const struct watch *w, member_t member) {
    return has_suspect(w, c->now) && w->suspect.node == node_id(c, member);
}

static bool counts_every_crash(const struct metadata_partition *p, member_t from) {
    return p->crashes || replica_only_copy(&p->record, from) || MUTATED(one_node_quarantines);
}

/* With epoch 0, a report repeats crashes that may have been counted already. Like any frame, the report of
 * a new crash may also arrive twice. Each crash raises the shard's count, so the same count soon after is the
 * same crash. */
static bool take_as_new(struct watch *w, const struct control_report *r, usec_t now) {
    struct crash_news *last = &w->crash_news;
    bool is_duplicate =
        last->from == r->from && last->crashes == r->crashes && now - last->at < DUPLICATE_USEC;
    if (!r->epoch || is_duplicate)
        return false;
    *last = (struct crash_news){.from = r->from, .crashes = r->crashes, .at = now};
    return true;
}

void control_on_crashed(struct control *c, struct watch *w, const struct control_report *r, usec_t now,
                        struct control_effects *fx) {
    const struct metadata_partition *p = control_partition(c, w);
    uint32_t node = node_id(c, r->from), crashes = r->crashes;
    char name[NAME_BYTES_MAX + 16];
    bool is_new = take_as_new(w, r, now);
    if (!is_new && (crashes <= p->crashes || !metadata_holds(&p->record, r->from)))
        return; /* an earlier crash, which is counted already or concerns a former replica */
    if (metadata_stands_by(c->m, metadata_node_of(c->m, r->from, NULL)))
        return; /* that shard stops its copy, and the replicas go on */
    if (is_new)
        control_log(c, fx, LOG_WARN, "partition %s crashed a shard on node %s", control_name(c, p, name),
                    control_node(c, r->from));
    bool is_second_node = has_suspect(w, now) && w->suspect.node != node && !MUTATED(second_node_excused);
    if (is_second_node) {
        crashes += w->suspect.crashes;
    } else if (!counts_every_crash(p, r->from)) {
        w->suspect = (struct crash_suspect){.node = node, .crashes = crashes, .at = now};
        return;
    }
    if (w->crash_number < p->crash_number)
        w->crash_number = p->crash_number;
    struct command command = {
        .type = COMMAND_CRASHES,
        .crashes = {.partition = p->id, .number = is_new ? ++w->crash_number : 0, .crashes = crashes}};
    control_propose(c, &command, fx);
}

void control_follow_crashes(struct watch *w, const struct metadata_partition *p) {
    bool is_released = p->crash_number != w->applied_crash_number;
    if (p->crashes || is_released)
        w->suspect = (struct crash_suspect){0};
    w->applied_crash_number = p->crash_number;
}
