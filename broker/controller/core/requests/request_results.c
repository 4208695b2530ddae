// SPDX-License-Identifier: Apache-2.0
/*
 * When a request with a result gets its reply.
 *
 * The leading controller replies to a change when every live node has applied it (or after
 * CONTROLLER_VISIBLE_US), so that a new mailbox can be used on every node.
 */
#include <stdio.h>

#include "base/minmax.h"
#include "controller/core/host/pending_request.h"
#include "controller/core/status/vhosts.h"

/* own: this node's exchanges_visible_index. The leading controller waits for the other nodes. */
static bool visible(struct controller *c, const struct pending_request *r, uint64_t own) {
    if (r->kind == PENDING_CATCH_UP)
        return metadata_index(c->metadata) >= r->visible_index && !c->exchanges_changed;
    if (own < r->visible_index)
        return false;
    if (r->stage == STAGE_DECIDED)
        return true;
    PEERS_EACH(c, p) {
        const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
        if (!n || !p->link || p->applied >= r->visible_index)
            continue;
        if (detector_member(c->detector, p->member) != DETECTOR_DEAD && !sites_apart(c, n))
            return false;
    }
    return true;
}

/* Whether gateways and shards confirm the command (exchanges.c). */
static bool needs_confirmation(enum command_type type) {
    return type == COMMAND_EXCHANGE || type == COMMAND_MAILBOX_UPDATE || type == COMMAND_MAILBOX_DELETE ||
           type == COMMAND_MAILBOX_END || type == COMMAND_VHOST_DELETE ||
           type == COMMAND_SUBSCRIPTION_CREATE || type == COMMAND_SUBSCRIPTION_DELETE ||
           type == COMMAND_SUBSCRIPTION_PAUSE || type == COMMAND_POLICY;
}

static usec_t visible_by(const struct controller *c, const struct pending_request *r) {
    if (r->kind == PENDING_CATCH_UP)
        return USEC_NEVER;
    bool confirmed = r->stage != STAGE_DECIDED && needs_confirmation(pending_command_type(r));
    usec_t at =
        controller_now(c) + (confirmed ? CONTROLLER_CONFIRM_US : CONTROLLER_VISIBLE_US) + 2 * c->round_trip;
    return MIN(at, r->deadline);
}

/* No message can be confirmed that the change should have affected, but has not. */
static bool in_force(struct controller *c, const struct pending_request *r) {
    if (r->leases_index)
        return leases_follow(c, r);
    return !r->mailbox || exchanges_visible_to_leaders(c, r);
}

/* The mailbox whose settings or subscriptions the request changes; 0: none. */
static uint64_t mailbox_changed(const struct controller *c, const struct pending_request *r) {
    struct command command;
    if (!pending_decode(r, &command))
        return 0;
    const struct metadata_mailbox *b = metadata_mailbox_named(
        c->metadata,
        command.type == COMMAND_MAILBOX_UPDATE ? command.mailbox_update.name : command.subscription.mailbox);
    command_free(&command);
    return b ? b->id : 0;
}

/* For a request that changes a policy. */
static const struct policy_scope *scope_of(const struct controller *c, const struct pending_request *r) {
    static const struct policy_scope empty;
    struct command command;
    if (!pending_decode(r, &command))
        return &empty;
    const struct policy_scope *scope = metadata_policy_scope(c->metadata, command.policy.item.prefix);
    command_free(&command);
    return scope;
}

/* Without an alternate, a later change does not wait for the exchanges. So the change that has removed the
 * last alternate waits itself. */
static bool awaits_walk(const struct pending_request *r, const struct policy_scope *scope) {
    bool has_lost_alternates = scope->walk.with_exchanges && !scope->alternates;
    return scope->walk.next && (!r->terms.more_follow || has_lost_alternates);
}

static bool slices_remain(const struct controller *c, const struct pending_request *r) {
    if (pending_command_type(r) == COMMAND_VHOST_DELETE)
        return vhosts_still_deleting(c, r->change.command);
    return pending_command_type(r) == COMMAND_POLICY && awaits_walk(r, scope_of(c, r));
}

/* At the leading controller, for a request to catch up. Raft's read index: this node still led after the
 * request had arrived. */
static void take_read_index(struct controller *c, struct pending_request *r) {
    if (!election_confirmed(c->election, r->catch_up.arrived_at))
        return;
    if (r->terms.in_force && metadata_index(c->metadata) < replica_commit(c->replica))
        return;
    pending_enter(r, STAGE_SPREADING);
    r->applied_at = controller_now(c);
    r->visible_index = replica_commit(c->replica);
    r->visible_by = USEC_NEVER;
    r->leases_index = r->terms.in_force ? c->routes_index : 0;
}

/* Notes what the reply waits for, at the controller that has proposed the request. Even a change without an
 * effect waits for the latest change, whose second copy it may be. */
static void await_index(struct controller *c, struct pending_request *r, uint64_t index) {
    enum command_type type = pending_command_type(r);
    bool routes = type == COMMAND_EXCHANGE || type == COMMAND_MAILBOX_DELETE || type == COMMAND_MAILBOX_END ||
                  type == COMMAND_VHOST_DELETE;
    bool alternates = type == COMMAND_POLICY && (r->leases_index || scope_of(c, r)->walk.with_exchanges);
    r->applied_at = controller_now(c);
    r->visible_index = index;
    r->visible_by = visible_by(c, r);
    if (routes || alternates)
        r->leases_index = c->routes_index;
    else if (needs_confirmation(type) && type != COMMAND_POLICY)
        r->mailbox = mailbox_changed(c, r);
}

void requests_answer_visible(struct controller *c) {
    usec_t now = controller_now(c);
    uint64_t own = c->requests ? exchanges_visible_index(c) : 0;
    for (struct pending_request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (r->stage == STAGE_CONFIRMING)
            take_read_index(c, r);
        if (r->stage == STAGE_WALKING && !slices_remain(c, r)) {
            pending_enter(r, STAGE_SPREADING);
            await_index(c, r, metadata_index(c->metadata)); /* nodes have to confirm the last slice */
        }
        if (r->stage != STAGE_SPREADING && r->stage != STAGE_DECIDED)
            continue;
        bool has_spread = now >= r->visible_by || visible(c, r, own);
        if (r->result.code != ERR_OK || (has_spread && in_force(c, r)))
            pending_answer(c, r, r->result.code, r->result.text);
    }
}

void pending_applied(struct controller *c, struct pending_request *r, uint64_t index) {
    bool walks = r->result.code == ERR_OK && slices_remain(c, r);
    pending_enter(r, walks ? STAGE_WALKING : STAGE_SPREADING);
    await_index(c, r, index);
}

void pending_decided(struct controller *c, struct pending_request *r, const Mr__ProposeReply *m) {
    pending_enter(r, STAGE_DECIDED);
    r->result.code = m->code;
    r->result.operation = m->operation;
    snprintf(r->result.text, sizeof r->result.text, "%s", m->text);
    r->visible_index = m->index;
    r->visible_by = visible_by(c, r);
    requests_answer_visible(c);
}

void requests_applied(struct controller *c, uint64_t index, const struct metadata_result *result) {
    for (struct pending_request *r = c->requests; r; r = r->next) {
        if (r->stage != STAGE_PROPOSED || r->change.index != index)
            continue;
        r->result = *result;
        pending_applied(c, r, index);
    }
    requests_answer_visible(c);
}
