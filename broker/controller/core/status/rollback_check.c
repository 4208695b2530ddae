// SPDX-License-Identifier: Apache-2.0
/* Asks the other controllers whether this disk was set back (rlog/history.h). */
#include "controller/core/status/layer.h"
#include "peering/replication.h"

/* The mark of an idle node ages too, so that the others can tell the node from a copy of its disk (moves.h).
 */
enum { MARK_AGES_US = 60000000 };

void on_history(struct controller_link *l, const void *message, struct body *body) {
    const Mr__History *m = message;
    struct controller *c = l->controller;
    if (marks_receive(&c->logs, l->peer->member, m, controller_now(c))) {
        controller_event(c, LOG_ERROR, EVENT_DISK_SET_BACK, c->config->node, TEXT_SET_BACK);
        c->introduced = false; /* with a higher number of starts */
    }
    l->asked |= m->asks;
    if (m->asks) {
        marks_tell(l->link, &c->logs, c->replica);
        return;
    }
    l->answered = true;
    l->set_back = m->set_back;
    l->voters_index = m->voters && replication_read_set(m->voters, &l->voters) ? m->voters_index : 0;
}

/* A log that was set back may name voters that the group has outgrown. */
static const struct replica_set *newest_voters(const struct controller *c) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint64_t index = replica_config_index(c->replica);
    for (const struct controller_link *l = c->links; l; l = l->next) {
        if (l->voters_index <= index)
            continue;
        voters = &l->voters;
        index = l->voters_index;
    }
    return voters;
}

static bool any_has_answered(const struct controller *c) {
    for (const struct controller_link *l = c->links; l; l = l->next)
        if (l->answered)
            return true;
    return false;
}

/* All nodes were restored from copies of different times, so the complete voters are no majority. Then the
 * others count again one by one, until there is just a majority: it has to include the newest log.
 * Only the answers of other nodes tell who the voters are now, and which of them are complete. */
static bool is_needed(const struct controller *c) {
    if (!any_has_answered(c))
        return false;
    const struct replica_set *voters = newest_voters(c);
    uint32_t complete = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct peer *p = controllers_member(c, voters->members[i]);
        if (voters->members[i] == c->self)
            continue;
        if (!p || !p->link || !p->link->answered)
            return false;
        if (p->link->set_back && p->member < c->self)
            return false;
        complete += !p->link->set_back;
    }
    return complete * 2 <= voters->count && replica_set_has(voters, c->self);
}

static void age_mark(struct controller *c) {
    c->mark_aged_at = controller_now(c);
    if (controllers_any_up(c))
        history_age(&c->logs);
}

void controller_history_stop(struct controller *c) {
    age_mark(c);
}

bool controller_has_taken_leave(const struct controller *c) {
    return !controllers_any_up(c) || (history_is_told(&c->logs) && !leases_await_gateway(c));
}

void controller_history_turn(struct controller *c) {
    if (controller_now(c) - c->mark_aged_at >= MARK_AGES_US)
        age_mark(c);
    if (replica_tail_suspect(c->replica) && is_needed(c)) {
        controller_event(
            c, LOG_WARN, EVENT_DISK_SET_BACK, c->config->node,
            "the disks of most nodes were set back: continuing with the newest metadata that is left");
        replica_accept_tail(c->replica, &c->replica_effects);
        group_run(c);
    }
    bool set_back = replica_tail_suspect(c->replica);
    if (!history_turn(&c->logs, controller_now(c)) && set_back == c->set_back)
        return;
    c->set_back = set_back;
    for (struct controller_link *l = c->links; l; l = l->next)
        if (l->asked)
            marks_tell(l->link, &c->logs, c->replica);
}
