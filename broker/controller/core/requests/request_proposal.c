// SPDX-License-Identifier: Apache-2.0
/* The leading controller checks a waiting request, and proposes it or carries it out. */
#include "controller/core/host/pending_request.h"
#include "controller/core/requests/capacity.h"

/* Another controller proposes a node that has restarted, but the metadata has a later introduction. */
static bool is_outdated(const struct controller *c, const struct pending_request *r,
                        const struct node_info *info) {
    const struct metadata_node *n = metadata_node_named(c->metadata, info->name);
    return r->terms.from == FROM_CONTROLLER && n && n->state != NODE_LEFT &&
           n->info.controller == info->controller && n->info.starts >= info->starts;
}

/* The id of the node whose gateway got the request; 0: not known. */
static uint32_t origin_of(struct controller *c, const struct pending_request *r) {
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
    for (const struct pending_request *r = c->requests; r; r = r->next)
        if (r->stage == STAGE_PROPOSED && r->change.serial)
            return true;
    return false;
}

void requests_turn(struct controller *c) {
    if (!c->serial_waits || serial_is_proposed(c))
        return;
    c->serial_waits = false;
    requests_go(c);
}

/* Adds what only the leading controller knows. */
static enum err complete(struct controller *c, const struct pending_request *r, struct command *command,
                         struct err_detail *detail) {
    if (command->type == COMMAND_MAILBOX_CREATE)
        command->mailbox_create.near = origin_of(c, r);
    if (command->type == COMMAND_USER && !users_rebase(metadata_users(c->metadata), &command->user))
        return err_set(detail, ERR_STALE, TEXT_USERS_STALE);
    return command->type == COMMAND_NODE_SET ? controllers_replaceable(c, &command->node, detail) : ERR_OK;
}

static void propose_command(struct controller *c, struct pending_request *r, const struct command *command) {
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    enum err err = group_propose(c, body, &r->change.index);
    body_drop(body);
    if (err == ERR_OK) {
        pending_enter(r, STAGE_PROPOSED);
        r->passed_on = true;
    } else if (err == ERR_VERSION) {
        pending_answer(c, r, err, "not all nodes could read this change");
    }
}

static void propose_change(struct controller *c, struct pending_request *r) {
    struct command command;
    struct err_detail detail = {0};
    if (!pending_decode(r, &command)) {
        pending_answer(c, r, ERR_INVALID, TEXT_NEWER_REQUEST);
        return;
    }
    if (metadata_awaits_migration(c->metadata) && command.type != COMMAND_LEVEL) {
        command_free(&command);
        return; /* a later tick proposes it */
    }
    bool wait = false;
    /* By now, a removed voter may have joined again with an empty disk. */
    bool was_done = r->terms.id && r->terms.id == c->promotion.removal;
    if (was_done || (command.type == COMMAND_NODE_SET && is_outdated(c, r, &command.node))) {
        command_free(&command);
        pending_answer(c, r, ERR_OK, "");
        return;
    }
    r->change.search_paused = !control_choose_policies(c->control, &command, &r->change.search,
                                                       controller_now(c), &c->control_effects);
    r->change.serial = is_serial(c, &command);
    if (r->change.search_paused || (r->change.serial && serial_is_proposed(c))) {
        c->serial_waits |= r->change.serial;
        command_free(&command);
        return; /* a later tick or requests_turn() goes on */
    }
    enum err err = complete(c, r, &command, &detail);
    if (command.type == COMMAND_NODE_STATE)
        command.node_state.accepts_loss = r->terms.accepts_loss;
    if (err == ERR_OK)
        err = control_prepare(c->control, &command, &detail);
    if (err == ERR_OK)
        err = capacity_check(c, &command, &detail);
    if (err == ERR_OK && command.type == COMMAND_SITE_SWITCH)
        err = sites_check_switch(c, command.site.name, &wait, &detail);
    command.id = r->terms.id;
    if (err == ERR_OK) /* last: a removal that is impossible must not raise the level */
        err = trial_check(c, &command, r->terms.from != FROM_SELF, &wait, &detail);
    if (!wait && err == ERR_OK && command.type == COMMAND_NODE_STATE)
        control_give_up_node(c->control, &command, controller_now(c), &c->control_effects);
    if (!wait && err == ERR_OK) /* with `wait`, a later tick proposes it */
        propose_command(c, r, &command);
    else if (!wait)
        pending_answer(c, r, err, detail.text);
    command_free(&command);
}

void pending_propose(struct controller *c, struct pending_request *r) {
    if (r->kind == PENDING_CATCH_UP) {
        pending_enter(r, STAGE_CONFIRMING);
        c->beat_wanted |= !r->terms.renews; /* a renewal can wait for the next heartbeats */
    } else if (r->kind == PENDING_CHANGE && r->change.serial && serial_is_proposed(c)) {
        c->serial_waits = true;
    } else if (metadata_request_result(c->metadata, r->terms.id, &r->result)) {
        pending_applied(c, r, metadata_index(c->metadata));
    } else if (r->kind == PENDING_CHANGE) {
        propose_change(c, r);
    } else if (!metadata_awaits_migration(c->metadata)) {
        struct err_detail detail = {0};
        enum err err = recovery_run(c, &r->recovery, &detail);
        if (err != ERR_BUSY)
            pending_answer(c, r, err, err == ERR_OK ? "" : detail.text);
    }
}
