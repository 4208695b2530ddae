// SPDX-License-Identifier: Apache-2.0
/*
 * Administration requests: those of this node's gateway, and proposals that other controllers forward.
 *
 * A request waits until the metadata group has a leader. Then it is proposed here or forwarded to the leader,
 * and retried if the leader fails, until it expires (wire/requests.h). The metadata apply each id only once.
 * The leading controller replies to a change when every live node has applied it (or after
 * CONTROLLER_VISIBLE_US), so that a new mailbox can be used on every node.
 *
 * A request to one node, such as `node deaths`, is forwarded once, to that node's controller, which answers
 * it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "controller/core/capacity.h"
#include "controller/core/core.h"
#include "controller/core/recovery.h"
#include "controller/core/vhosts.h"
#include "testing/mutation.h"

#define REQUEST_TIMEOUT_DEFAULT_US (10 * USEC_S)
#define TEXT_MATCHING      "the patterns of the policies are still being matched against the name"
#define TEXT_NO_CONTROLLER "the cluster has no controller: a majority of its nodes must be up and connected"

static void unlink_request(struct controller *c, struct request *r) {
    for (struct request **at = &c->requests; *at; at = &(*at)->next) {
        if (*at == r) {
            *at = r->next;
            break;
        }
    }
    comparison_end(r);
    body_drop(r->command);
    free(r);
}

void controller_respond(struct controller_link *l, uint64_t number, Mr__Response *m) {
    enum err err;
    if (l->kind == LINK_GATEWAY) {
        m->request = number;
        err = frame_send_response(l->link, m, NULL, 0);
    } else {
        size_t size = mr__response__get_packed_size(m);
        uint8_t *packed = controller_part(l->controller, size);
        mr__response__pack(m, packed);
        err = SEND(l->link, propose_reply, .request = number, .code = m->code, .text = m->text,
                   .result = {size, packed});
    }
    controller_sent(l->controller);
    if (err == ERR_TOO_LARGE)
        controller_refuse(l, number, err, TEXT_LARGE_REPLY);
}

void controller_refuse(struct controller_link *l, uint64_t number, enum err code, const char *text) {
    controller_respond(l, number, NEW(response, .code = code, .text = (char *)text));
}

static void answer(struct controller *c, struct request *r, enum err code, const char *text) {
    struct controller_link *l = controller_link_by_id(c, r->terms.link); /* NULL: closed */
    if (r->terms.is_step && code == ERR_NOT_FOUND) /* the thing has ended by itself */
        code = ERR_OK;
    if (l && r->terms.from == FROM_GATEWAY) {
        controller_respond(
            l, r->terms.number,
            NEW(response, .code = code, .text = (char *)text, .operation = r->result.operation,
                .incomplete = r->terms.is_step));
    } else if (l && r->terms.from == FROM_CONTROLLER) {
        SEND(l->link, propose_reply, .request = r->terms.number, .code = code, .text = (char *)text,
             .index = r->visible_index, .operation = r->result.operation);
    } else if (r->terms.from == FROM_SELF && r->catch_up) {
        if (code == ERR_OK) {
            leases_renewed(c, r->started_at);
            safe_point_caught_up(c, r->started_at);
        }
    } else if (r->terms.from == FROM_SELF && code != ERR_OK) {
        controller_say(c, LOG_WARN, "the controller refused to update this node in the metadata: %s",
                       text[0] ? text : err_text(code));
    }
    unlink_request(c, r);
}

static bool has_expired(const struct controller *c, const struct request_terms *terms) {
    return terms->expires && controller_now(c) >= terms->expires && !MUTATED(requests_never_expire);
}

/* False: the time cannot be expressed in that node's clock before its first heartbeat. */
static bool expiry_at(const struct peer *p, const struct request_terms *terms, usec_t *out) {
    *out = terms->expires ? remote_clock_at(&p->clock, terms->expires) : 0;
    return !terms->expires || *out;
}

/* ---- proposing, at the leading controller ---- */

static void mark_applied(struct controller *c, struct request *r, uint64_t index);

bool requests_removing(const struct controller *c, const char *node) {
    bool found = false;
    for (const struct request *r = c->requests; r && !found; r = r->next) {
        struct command command;
        if (!r->command || !command_decode(r->command->data, r->command->size, &command))
            continue;
        found = command.type == COMMAND_NODE_STATE && command.node_state.state == NODE_LEAVING &&
                strcmp(command.node_state.name, node) == 0;
        command_free(&command);
    }
    return found;
}

/* Another controller proposes a node that has restarted, but the metadata has a later introduction. */
static bool is_outdated(const struct controller *c, const struct request *r, const struct node_info *info) {
    const struct metadata_node *n = metadata_node_named(c->metadata, info->name);
    return r->terms.from == FROM_CONTROLLER && n && n->state != NODE_LEFT &&
           n->info.controller == info->controller && n->info.starts >= info->starts;
}

/* The id of the node whose gateway got the request; 0: not known. */
static uint32_t origin_of(struct controller *c, const struct request *r) {
    const struct controller_link *l = controller_link_by_id(c, r->terms.link);
    const struct metadata_node *n =
        metadata_node_named(c->metadata, l && l->peer ? l->peer->name : c->config->node);
    return n ? n->id : 0;
}

/* A change of a user names the version of the whole table. Several deletions of many bindings would make one
 * long turn in each process that has the exchanges. */
static bool is_serial(const struct controller *c, const struct command *command) {
    enum { MANY_BINDINGS = 256 };
    return command->type == COMMAND_USER ||
           (command->type == COMMAND_MAILBOX_DELETE &&
            exchanges_bindings_to(metadata_exchanges(c->metadata), command->mailbox.name) >= MANY_BINDINGS);
}

static bool serial_is_proposed(const struct controller *c) {
    for (const struct request *r = c->requests; r; r = r->next)
        if (r->proposed && !r->applied && r->serial)
            return true;
    return false;
}

void requests_turn(struct controller *c) {
    if (!c->serial_waits || serial_is_proposed(c))
        return;
    c->serial_waits = false;
    requests_go(c);
}

/* With what only the leading controller knows. */
static enum err complete(struct controller *c, const struct request *r, struct command *command,
                         struct err_detail *detail) {
    if (command->type == COMMAND_MAILBOX_CREATE)
        command->mailbox_create.near = origin_of(c, r);
    if (command->type == COMMAND_USER && !users_rebase(metadata_users(c->metadata), &command->user))
        return err_set(detail, ERR_STALE, TEXT_USERS_STALE);
    return command->type == COMMAND_NODE_SET ? controllers_replaceable(c, &command->node, detail) : ERR_OK;
}

static void propose_command(struct controller *c, struct request *r, const struct command *command) {
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    enum err err = group_propose(c, body, &r->index);
    body_drop(body);
    r->proposed = err == ERR_OK;
    r->passed_on |= r->proposed;
    if (err == ERR_VERSION)
        answer(c, r, err, "not all nodes could read this change");
}

static void propose_here(struct controller *c, struct request *r) {
    struct command command;
    struct err_detail detail = {0};
    enum err err = ERR_OK;
    if (r->catch_up) {
        r->proposed = true;
        c->beat_wanted |= !r->terms.renews; /* a renewal can wait for the next heartbeats */
        return;
    }
    if (metadata_request_result(c->metadata, r->terms.id, &r->result)) {
        r->proposed = true;
        mark_applied(c, r, metadata_index(c->metadata));
        return;
    }
    if (!r->command) {
        err = recovery_run(c, r, &detail);
        if (err != ERR_BUSY)
            answer(c, r, err, err == ERR_OK ? "" : detail.text);
        return;
    }
    if (!command_decode(r->command->data, r->command->size, &command)) {
        answer(c, r, ERR_INVALID, TEXT_NEWER_REQUEST);
        return;
    }
    bool wait = false;
    if (command.type == COMMAND_NODE_SET && is_outdated(c, r, &command.node)) {
        command_free(&command);
        answer(c, r, ERR_OK, "");
        return;
    }
    r->matching =
        !control_choose_policies(c->control, &command, &r->search, controller_now(c), &c->control_effects);
    r->serial = is_serial(c, &command);
    if (r->matching || (r->serial && serial_is_proposed(c))) {
        c->serial_waits |= r->serial;
        command_free(&command);
        return; /* a later tick or requests_turn() goes on */
    }
    err = complete(c, r, &command, &detail);
    if (err == ERR_OK)
        err = control_prepare(c->control, &command, &detail);
    if (err == ERR_OK)
        err = capacity_check(c, &command, &detail);
    if (err == ERR_OK && command.type == COMMAND_SITE_SWITCH)
        err = sites_check_switch(c, command.site.name, &wait, &detail);
    command.id = metadata_level(c->metadata) >= LEVEL_SAFETY ? r->terms.id : 0;
    if (err == ERR_OK) /* last: a removal that is impossible must not raise the level */
        err = trial_check(c, &command, r->terms.from != FROM_SELF, &wait, &detail);
    if (!wait && err == ERR_OK) /* with `wait`, a later tick proposes it */
        propose_command(c, r, &command);
    else if (!wait)
        answer(c, r, err, detail.text);
    command_free(&command);
}

/* ---- all waiting requests ---- */

/* A leader of an earlier release may not know the command, or may overlook that the cluster lacks the command's
 * level. True: do not forward the request. It is refused, or waits until this node knows the cluster's level. */
static bool refuse_if_newer(struct controller *c, struct request *r, const struct peer *leader) {
    unsigned level = link_level(leader->link->link);
    char text[ERR_DETAIL_BYTES];
    struct command command;
    if (level >= RELEASE_LEVEL || !r->command || !command_decode(r->command->data, r->command->size, &command))
        return false;
    bool finishes = command.type == COMMAND_LEVEL;
    bool newer = finishes ? command.level > level : command_level(&command) > trial_kept_level(c);
    command_free(&command);
    if (newer && !c->caught_up)
        return true;
    snprintf(text, sizeof text, "%snode %.64s runs an earlier release",
             finishes ? TEXT_CANNOT_FINISH : TEXT_UNFINISHED "; ", leader->name);
    if (newer)
        answer(c, r, ERR_VERSION, text);
    return newer;
}

/* A leader of an earlier release would recover from any copy, so this controller compares them. True: do not
 * forward the request. It is refused, or waits for the comparison. */
static bool refuse_if_worse(struct controller *c, struct request *r, const struct peer *leader) {
    struct err_detail detail = {0};
    if (!r->recover_mailbox[0] || link_level(leader->link->link) >= LEVEL_RESTRAINT)
        return false;
    enum err err = recovery_run(c, r, &detail);
    if (err != ERR_OK && err != ERR_BUSY)
        answer(c, r, err, detail.text);
    return err != ERR_OK;
}

static void preview(struct controller *c, struct request *r) {
    struct controller_link *l = controller_link_by_id(c, r->terms.link);
    struct err_detail detail = {0};
    Mr__Response *m = NEW(response, .text = detail.text);
    if (l) {
        m->code = recovery_preview(c, r, m, &detail);
        if (m->code == ERR_BUSY)
            return;
        controller_respond(l, r->terms.number, m);
    }
    unlink_request(c, r);
}

static void process_request(struct controller *c, struct request *r) {
    member_t leading = election_leader(c->election);
    if (leading && leading != r->leader && !r->applied && (r->catch_up || r->command))
        r->forwarded_to = 0; /* a replaced leader may be silent for long */
    if (r->proposed || r->applied || r->forwarded_to || controller_now(c) >= r->deadline)
        return; /* the deadline can be over if the process was suspended; requests_tick() replies */
    if (r->previews) {
        preview(c, r);
        return;
    }
    if (has_expired(c, &r->terms)) { /* the client sends a new copy */
        answer(c, r, r->passed_on || r->terms.from != FROM_GATEWAY ? ERR_TIMEOUT : ERR_UNAVAILABLE,
               r->matching ? TEXT_MATCHING : controller_confirmed(c) ? TEXT_REQUEST_EXPIRED : TEXT_NO_CONTROLLER);
        return;
    }
    if (c->leads && election_proposable(c->election)) {
        if (r->serial && serial_is_proposed(c))
            c->serial_waits = true;
        else
            propose_here(c, r);
        return;
    }
    /* another leader would take it for an operator's request to end the trial */
    if (r->terms.from == FROM_SELF && r->command && r->command->data[0] == COMMAND_LEVEL) {
        unlink_request(c, r);
        return;
    }
    /* forward a proposal only once: the controller that sent it retries with the next leader */
    if (r->terms.from == FROM_CONTROLLER) {
        answer(c, r, ERR_NOT_LEADER, TEXT_NOT_CONTROLLER);
        return;
    }
    /* The client retries until its deadline, and can then report which nodes are missing. (It sends `mailbox
     * recover` only once, so that request waits here.) */
    if (r->terms.from == FROM_GATEWAY && r->command && !metadata_cluster_id(c->metadata)) {
        char text[ERR_DETAIL_BYTES];
        forming_refusal(c, text);
        answer(c, r, ERR_UNAVAILABLE, text);
        return;
    }
    const struct peer *leader = controllers_member(c, leading);
    usec_t expires;
    if (!leader || !leader->link || !expiry_at(leader, &r->terms, &expires))
        return;
    /* A node that went back while the level rose may lead until it applies that entry. */
    bool leader_will_end = link_level(leader->link->link) < metadata_level(c->metadata);
    if (leader_will_end || refuse_if_newer(c, r, leader) || refuse_if_worse(c, r, leader))
        return;
    ProtobufCBinaryData command = {0};
    if (r->command)
        command = (ProtobufCBinaryData){r->command->size, r->command->data};
    r->own_number = c->next_request++;
    if (SEND(leader->link->link, propose, .request = r->own_number,
             .deadline_us = r->deadline - controller_now(c), .command = command,
             .recover_mailbox = r->recover_mailbox, .recover_node = r->recover_node, .expires = expires,
             .recover_worse = r->recover_worse, .id = r->terms.id, .renews = r->terms.renews,
             .in_force = r->terms.in_force) == ERR_OK) {
        r->forwarded_to = leader->link->id;
        r->leader = leading;
        r->passed_on = true;
    }
}

void requests_go(struct controller *c) {
    for (struct request *r = c->requests, *next; r; r = next) {
        next = r->next;
        process_request(c, r);
    }
    group_run(c);
}

static struct request *add(struct controller *c, const struct request_terms *terms) {
    struct request *r = xcalloc(1, sizeof *r);
    r->terms = *terms;
    r->deadline = controller_now(c) + (terms->timeout > 0 ? terms->timeout : REQUEST_TIMEOUT_DEFAULT_US);
    struct request **at = &c->requests;
    while (*at)
        at = &(*at)->next;
    *at = r;
    return r;
}

bool requests_have_room(const struct controller *c) {
    unsigned n = 0;
    for (const struct request *r = c->requests; r; r = r->next)
        n++;
    return n < CONTROLLER_REQUESTS_MAX;
}

void requests_change(struct controller *c, const struct request_terms *terms, struct body *command) {
    struct request *r = add(c, terms);
    r->command = body_keep(command);
    process_request(c, r);
    group_run(c);
}

void requests_recover(struct controller *c, const struct request_terms *terms, const Mr__MailboxRecover *m) {
    struct request *r = add(c, terms);
    snprintf(r->recover_mailbox, sizeof r->recover_mailbox, "%s", m->name);
    snprintf(r->recover_node, sizeof r->recover_node, "%s", m->node);
    r->recover_worse = m->allow_worse;
    process_request(c, r);
    group_run(c);
}

void requests_compare(struct controller *c, const struct request_terms *terms, const char *mailbox) {
    struct request *r = add(c, terms);
    snprintf(r->recover_mailbox, sizeof r->recover_mailbox, "%s", mailbox);
    r->previews = true;
    process_request(c, r);
}

void requests_catch_up(struct controller *c, const struct request_terms *terms) {
    struct request *r = add(c, terms);
    r->catch_up = true;
    r->started_at = controller_now(c);
    process_request(c, r);
}

void on_propose(struct controller_link *l, const void *message, struct body *none) {
    const Mr__Propose *m = message;
    struct controller *c = l->controller;
    struct request_terms terms = {FROM_CONTROLLER, l->id, m->request, m->deadline_us, m->expires, m->id, m->renews};
    terms.in_force = m->in_force;
    if (m->node_request.len) {
        Mr__Request *r = mr__request__unpack(NULL, m->node_request.len, m->node_request.data);
        if (!r) {
            controller_refuse(l, m->request, ERR_INVALID, "malformed request");
            return;
        }
        if (r->what_case == MR__REQUEST__WHAT_SITE_PROMOTE)
            promotion_request(l, &terms, r->site_promote);
        else
            requests_to_node(l, &terms, c->config->node, r);
        mr__request__free_unpacked(r, NULL);
    } else if (m->command.len) {
        struct body *command = body_copy(m->command.data, m->command.len);
        requests_change(c, &terms, command);
        body_drop(command);
    } else if (!m->recover_mailbox[0] && !m->recover_node[0]) {
        const struct metadata_node *n = metadata_node_named(c->metadata, l->peer->name);
        if (m->renews && n && n->state == NODE_LEFT) {
            controller_refuse(l, m->request, ERR_DENIED, "this node was removed from the cluster");
            return;
        }
        l->peer->caught_up_at = controller_now(c);
        requests_catch_up(c, &terms);
    } else {
        requests_recover(c, &terms,
                         NEW(mailbox_recover, .name = m->recover_mailbox, .node = m->recover_node,
                             .allow_worse = m->recover_worse));
    }
}

/* ---- requests to one node ---- */

/* The client retries after ERR_UNAVAILABLE, so do not wait here for an unreachable node. */
void requests_to_node(struct controller_link *l, const struct request_terms *terms, const char *node,
                      const Mr__Request *m) {
    struct controller *c = l->controller;
    const struct metadata_node *n = metadata_node_named(c->metadata, node);
    struct peer *p = controllers_named(c, node);
    char text[ERR_DETAIL_BYTES];
    if (has_expired(c, terms)) {
        controller_refuse(l, terms->number, ERR_UNAVAILABLE, TEXT_REQUEST_EXPIRED);
        return;
    }
    if (strcmp(node, c->config->node) == 0) {
        c->calls->serve(c->host, l, terms->number, m);
        return;
    }
    if (!n || n->state == NODE_LEFT) {
        snprintf(text, sizeof text, TEXT_NO_NODE, node);
        controller_refuse(l, m->request, ERR_NOT_FOUND, text);
        return;
    }
    size_t size = mr__request__get_packed_size(m);
    uint8_t *packed = controller_part(c, size);
    uint64_t own_number = c->next_request++;
    usec_t expires;
    mr__request__pack(m, packed);
    if (p && p->link && expiry_at(p, terms, &expires) &&
        SEND(p->link->link, propose, .request = own_number, .deadline_us = m->deadline_us,
             .node_request = {size, packed}, .expires = expires) == ERR_OK) {
        struct request *r = add(c, terms);
        r->to_node = true;
        r->own_number = own_number;
        r->forwarded_to = p->link->id;
    } else {
        snprintf(text, sizeof text, "node %.100s cannot be reached", node);
        controller_refuse(l, m->request, ERR_UNAVAILABLE, text);
    }
    controller_sent(c);
}

/* ---- after the proposal ---- */

/* own: this node's exchanges_visible_index. The leading controller waits for the other nodes. */
static bool visible(struct controller *c, const struct request *r, uint64_t own) {
    if (r->catch_up)
        return metadata_index(c->metadata) >= r->visible_index && !c->exchanges_changed;
    if (own < r->visible_index)
        return false;
    PEERS_EACH(c, p)
    if (r->proposed && p->link && metadata_node_named(c->metadata, p->name) &&
        p->applied < r->visible_index && detector_member(c->detector, p->member) != DETECTOR_DEAD &&
        !sites_apart(c, metadata_node_named(c->metadata, p->name)))
        return false;
    return true;
}

/* Whether gateways and shards confirm it (exchanges.c). */
static bool needs_confirmation(enum command_type type) {
    return type == COMMAND_EXCHANGE || type == COMMAND_MAILBOX_UPDATE || type == COMMAND_MAILBOX_DELETE ||
           type == COMMAND_MAILBOX_END || type == COMMAND_VHOST_DELETE || type == COMMAND_SUBSCRIPTION_CREATE ||
           type == COMMAND_SUBSCRIPTION_DELETE || type == COMMAND_SUBSCRIPTION_PAUSE || type == COMMAND_POLICY;
}

static usec_t visible_by(const struct controller *c, const struct request *r) {
    if (r->catch_up)
        return USEC_NEVER;
    bool confirmed = r->command && r->proposed && needs_confirmation(r->command->data[0]);
    usec_t at =
        controller_now(c) + (confirmed ? CONTROLLER_CONFIRM_US : CONTROLLER_VISIBLE_US) + 2 * c->round_trip;
    return at < r->deadline ? at : r->deadline;
}

/* No message can be confirmed that the change should have affected, but has not. */
static bool in_force(struct controller *c, const struct request *r) {
    if (r->leases_index)
        return leases_follow(c, r);
    return !r->mailbox || exchanges_visible_to_leaders(c, r);
}

/* The mailbox whose settings or subscriptions the request changes; 0: none. */
static uint64_t mailbox_changed(const struct controller *c, const struct request *r) {
    struct command command;
    if (!command_decode(r->command->data, r->command->size, &command))
        return 0;
    const struct metadata_mailbox *b = metadata_mailbox_named(
        c->metadata,
        command.type == COMMAND_MAILBOX_UPDATE ? command.mailbox_update.name : command.subscription.mailbox);
    command_free(&command);
    return b ? b->id : 0;
}

/* For a request that changes a policy. */
static struct policy_walk walk_of(const struct controller *c, const struct request *r) {
    struct command command;
    if (!command_decode(r->command->data, r->command->size, &command))
        return (struct policy_walk){0};
    struct policy_walk walk = metadata_policy_scope(c->metadata, command.policy.item.prefix)->walk;
    command_free(&command);
    return walk;
}

static bool deletes_vhost(const struct request *r) {
    return r->command->data[0] == COMMAND_VHOST_DELETE;
}

static bool slices_remain(const struct controller *c, const struct request *r) {
    return deletes_vhost(r) ? vhosts_still_deleting(c, r->command) : walk_of(c, r).next != 0;
}

/* At the leading controller, for a request to catch up. Raft's read index: this node still led after the
 * request had arrived. */
static void take_read_index(struct controller *c, struct request *r) {
    if (!election_confirmed(c->election, r->started_at))
        return;
    if (r->terms.in_force && metadata_index(c->metadata) < replica_commit(c->replica))
        return;
    r->applied = true;
    r->applied_at = controller_now(c);
    r->visible_index = replica_commit(c->replica);
    r->visible_by = USEC_NEVER;
    r->leases_index = r->terms.in_force ? c->routes_index : 0;
}

void requests_answer_visible(struct controller *c) {
    usec_t now = controller_now(c);
    uint64_t own = c->requests ? exchanges_visible_index(c) : 0;
    for (struct request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (r->catch_up && r->proposed && !r->applied)
            take_read_index(c, r);
        if (r->walks && slices_remain(c, r))
            continue;
        if (r->walks) /* nodes have to confirm the last slice */
            mark_applied(c, r, metadata_index(c->metadata));
        if (r->applied &&
            (r->result.code != ERR_OK || ((now >= r->visible_by || visible(c, r, own)) && in_force(c, r))))
            answer(c, r, r->result.code, r->result.text);
    }
}

/* At the controller that has proposed it. Even a change without an effect waits for the latest one: it may be
 * the second copy of that. */
static void mark_applied(struct controller *c, struct request *r, uint64_t index) {
    enum command_type type = r->command ? r->command->data[0] : 0;
    bool routes = type == COMMAND_EXCHANGE || type == COMMAND_MAILBOX_DELETE || type == COMMAND_MAILBOX_END;
    r->applied = true;
    r->applied_at = controller_now(c);
    r->visible_index = index;
    r->visible_by = visible_by(c, r);
    if (!needs_confirmation(type))
        return;
    bool alternates = type == COMMAND_POLICY && (r->leases_index || walk_of(c, r).with_exchanges);
    if (routes || alternates || type == COMMAND_VHOST_DELETE)
        r->leases_index = c->routes_index;
    if (type == COMMAND_POLICY || type == COMMAND_VHOST_DELETE)
        r->walks = r->result.code == ERR_OK && slices_remain(c, r);
    else if (!routes)
        r->mailbox = mailbox_changed(c, r);
}

void requests_applied(struct controller *c, uint64_t index, const struct metadata_result *result) {
    for (struct request *r = c->requests; r; r = r->next) {
        if (!r->proposed || r->applied || r->index != index)
            continue;
        r->result = *result;
        mark_applied(c, r, index);
    }
    requests_answer_visible(c);
}

void requests_leadership_lost(struct controller *c) {
    for (struct request *r = c->requests; r; r = r->next)
        r->proposed = r->proposed && r->applied;
}

void requests_tick(struct controller *c) {
    usec_t now = controller_now(c);
    requests_answer_visible(c);
    for (struct request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (now >= r->deadline)
            answer(c, r, ERR_TIMEOUT,
                   r->to_node   ? "no reply from the node in time: the request may have been carried out"
                   : r->matching ? TEXT_MATCHING
                   : r->walks && deletes_vhost(r) ? "the virtual host is still being deleted"
                   : r->walks ? "the policy is changed, but has not reached all mailboxes yet"
                   : r->applied ? "the change is made, but a node that does not answer may not use it yet"
                                : TEXT_NO_CONTROLLER);
    }
    requests_go(c);
}

void requests_link_gone(struct controller *c, uint64_t link) {
    for (struct request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (r->to_node && (r->terms.link == link || r->forwarded_to == link))
            answer(c, r, ERR_UNAVAILABLE, "the connection to the node was lost");
        else if (r->forwarded_to == link)
            r->forwarded_to = 0; /* the next tick forwards it again */
    }
}

void on_propose_reply(struct controller_link *l, const void *message, struct body *none) {
    const Mr__ProposeReply *m = message;
    struct controller *c = l->controller;
    struct request *r = c->requests;
    while (r && (!r->forwarded_to || r->own_number != m->request))
        r = r->next;
    if (!r)
        return;
    if (r->to_node) {
        struct controller_link *requester = controller_link_by_id(c, r->terms.link); /* NULL: closed */
        Mr__Response *response =
            m->result.len ? mr__response__unpack(NULL, m->result.len, m->result.data) : NULL;
        if (!response) {
            answer(c, r, ERR_VERSION, "unknown request: that node runs an older release");
            return;
        }
        if (requester)
            controller_respond(requester, r->terms.number, response);
        mr__response__free_unpacked(response, NULL);
        unlink_request(c, r);
    } else if (m->code == ERR_NOT_LEADER) {
        r->forwarded_to = 0;
    } else {
        r->applied = true;
        /* An earlier release takes a request to catch up for a recovery without a name. It has replied to
         * changes only after this node had applied them. */
        r->result.code = r->catch_up && m->code == ERR_NOT_FOUND ? ERR_OK : m->code;
        r->result.operation = m->operation;
        snprintf(r->result.text, sizeof r->result.text, "%s", m->text);
        r->visible_index = m->index;
        r->visible_by = visible_by(c, r);
        requests_answer_visible(c);
    }
}

/* ---- this controller's own changes ---- */

bool requests_own_change(struct controller *c, const struct command *command) {
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    bool pending = false;
    for (const struct request *r = c->requests; r; r = r->next)
        pending |= r->terms.from == FROM_SELF && r->command && r->command->size == body->size &&
                   memcmp(r->command->data, body->data, body->size) == 0;
    if (!pending)
        requests_change(c, &(struct request_terms){.from = FROM_SELF}, body);
    body_drop(body);
    return !pending;
}

void requests_close(struct controller *c) {
    while (c->requests)
        answer(c, c->requests, ERR_UNAVAILABLE, TEXT_NODE_STOPS);
}
