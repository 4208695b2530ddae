// SPDX-License-Identifier: Apache-2.0
/*
 * Administration requests: those of this node's gateway, and proposals that other controllers forward.
 *
 * A request waits until the metadata group has a leader. Then it is proposed here or forwarded to the leader,
 * and retried if the leader fails, until it expires (wire/requests.h). The metadata apply each id only once.
 *
 * A request to one node, such as `node deaths`, is forwarded once, to that node's controller, which answers
 * it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "controller/core/requests/layer.h"
#include "controller/core/host/pending_request.h"
#include "testing/mutation.h"

#define REQUEST_TIMEOUT_DEFAULT_US (10 * USEC_S)
#define TEXT_MATCHING      "the patterns of the policies are still being matched against the name"
#define TEXT_NO_CONTROLLER "the cluster has no controller: a majority of its nodes must be up and connected"

static void unlink_request(struct controller *c, struct pending_request *r) {
    LL_DELETE(c->requests, r);
    if (pending_compares(r))
        comparison_end(&r->recovery);
    else if (r->kind == PENDING_CHANGE)
        body_drop(r->change.command);
    free(r);
}

void pending_answer(struct controller *c, struct pending_request *r, enum err code, const char *text) {
    struct controller_link *l = controller_link_by_id(c, r->terms.link); /* NULL: closed */
    if (l && r->terms.from == FROM_GATEWAY) {
        controller_respond(
            l, r->terms.number,
            NEW(response, .code = code, .text = (char *)text, .operation = r->result.operation));
    } else if (l && r->terms.from == FROM_CONTROLLER) {
        SEND(l->link, propose_reply, .request = r->terms.number, .code = code, .text = (char *)text,
             .index = r->visible_index, .operation = r->result.operation);
    } else if (r->terms.from == FROM_SELF && r->kind == PENDING_CATCH_UP) {
        if (code == ERR_OK) {
            leases_renewed(c, r->catch_up.arrived_at);
            safe_point_caught_up(c, r->catch_up.arrived_at);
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

/* ---- all waiting requests ---- */

/* A leader of an earlier release may not know the command, or may overlook that the cluster lacks the command's
 * level. True: do not forward the request. It is refused, or waits until this node knows the cluster's level. */
static bool refuse_if_newer(struct controller *c, struct pending_request *r, const struct peer *leader) {
    unsigned level = link_level(leader->link->link);
    char text[ERR_DETAIL_BYTES];
    struct command command;
    if (level >= RELEASE_LEVEL || !pending_decode(r, &command))
        return false;
    bool finishes = command.type == COMMAND_LEVEL;
    bool newer = finishes ? command.level > level : command_level(&command) > trial_kept_level(c);
    command_free(&command);
    if (newer && !c->caught_up)
        return true;
    snprintf(text, sizeof text, "%snode %.64s runs an earlier release",
             finishes ? TEXT_CANNOT_FINISH : TEXT_UNFINISHED "; ", leader->name);
    if (newer)
        pending_answer(c, r, ERR_VERSION, text);
    return newer;
}

static void preview(struct controller *c, struct pending_request *r) {
    struct controller_link *l = controller_link_by_id(c, r->terms.link);
    struct err_detail detail = {0};
    Mr__Response *m = NEW(response, .text = detail.text);
    if (l) {
        m->code = recovery_preview(c, &r->recovery, m, &detail);
        if (m->code == ERR_BUSY)
            return;
        controller_respond(l, r->terms.number, m);
    }
    unlink_request(c, r);
}

static void mark_forwarded(struct pending_request *r, const struct peer *to, uint64_t number) {
    pending_enter(r, STAGE_FORWARDED);
    r->forwarded.link = to->link->id;
    r->forwarded.number = number;
    r->passed_on = true;
}

static void forward(struct controller *c, struct pending_request *r) {
    member_t leading = election_leader(c->election);
    const struct peer *leader = controllers_member(c, leading);
    usec_t expires;
    if (!leader || !leader->link || !expiry_at(leader, &r->terms, &expires))
        return;
    /* A node that went back while the level rose may lead until it applies that entry. */
    bool leader_will_end = link_level(leader->link->link) < metadata_level(c->metadata);
    if (leader_will_end || refuse_if_newer(c, r, leader))
        return;
    Mr__Propose *m =
        NEW(propose, .request = c->next_request++, .deadline_us = r->deadline - controller_now(c),
            .expires = expires, .id = r->terms.id, .renews = r->terms.renews, .in_force = r->terms.in_force);
    if (r->kind == PENDING_CHANGE) {
        m->consent = r->terms.accepts_loss ? MR__LOSS_CONSENT__LOSS_ACCEPTED : MR__LOSS_CONSENT__LOSS_REFUSED;
        m->more_follow = r->terms.more_follow;
        m->command = (ProtobufCBinaryData){r->change.command->size, r->change.command->data};
    } else if (r->kind == PENDING_RECOVERY) {
        m->recover_mailbox = r->recovery.mailbox;
        m->recover_node = r->recovery.node;
        m->recover_worse = r->recovery.allows_worse;
    }
    if (frame_send_propose(leader->link->link, m, NULL, 0) != ERR_OK)
        return;
    mark_forwarded(r, leader, m->request);
    r->forwarded.leader = leading;
}

static bool search_is_paused(const struct pending_request *r) {
    return r->kind == PENDING_CHANGE && r->change.search_paused;
}

/* The client sends a new copy. */
static void answer_expired(struct controller *c, struct pending_request *r) {
    bool may_be_applied = r->passed_on || r->terms.from != FROM_GATEWAY;
    const char *text = controller_confirmed(c) ? TEXT_REQUEST_EXPIRED : TEXT_NO_CONTROLLER;
    if (search_is_paused(r))
        text = TEXT_MATCHING;
    pending_answer(c, r, may_be_applied ? ERR_TIMEOUT : ERR_UNAVAILABLE, text);
}

static void process_waiting(struct controller *c, struct pending_request *r) {
    if (controller_now(c) >= r->deadline)
        return; /* the deadline can be over if the process was suspended; requests_tick() replies */
    if (r->kind == PENDING_PREVIEW) {
        preview(c, r);
        return;
    }
    if (has_expired(c, &r->terms)) {
        answer_expired(c, r);
        return;
    }
    if (c->leads && election_proposable(c->election)) {
        pending_propose(c, r);
        return;
    }
    /* another leader would take it for an operator's request to end the trial */
    if (r->terms.from == FROM_SELF && pending_command_type(r) == COMMAND_LEVEL) {
        unlink_request(c, r);
        return;
    }
    /* forward a proposal only once: the controller that sent it retries with the next leader */
    if (r->terms.from == FROM_CONTROLLER) {
        pending_answer(c, r, ERR_NOT_LEADER, TEXT_NOT_CONTROLLER);
        return;
    }
    /* The client retries until its deadline, and can then report which nodes are missing. (It sends `mailbox
     * recover` only once, so that request waits here.) */
    if (r->terms.from == FROM_GATEWAY && r->kind == PENDING_CHANGE && !metadata_cluster_id(c->metadata)) {
        char text[ERR_DETAIL_BYTES];
        forming_refusal(c, text);
        pending_answer(c, r, ERR_UNAVAILABLE, text);
        return;
    }
    forward(c, r);
}

/* A replaced leader may be silent for long. Only changes and requests to catch up are safe to repeat. */
static bool needs_new_leader(const struct controller *c, const struct pending_request *r) {
    member_t leading = election_leader(c->election);
    bool repeatable = r->kind == PENDING_CHANGE || r->kind == PENDING_CATCH_UP;
    return repeatable && leading && leading != r->forwarded.leader;
}

static void process_request(struct controller *c, struct pending_request *r) {
    switch (r->stage) {
    case STAGE_WAITING:
        process_waiting(c, r);
        break;
    case STAGE_FORWARDED:
        if (needs_new_leader(c, r)) {
            pending_enter(r, STAGE_WAITING);
            process_waiting(c, r);
        }
        break;
    default: /* request_results.c handles the later stages */
        break;
    }
}

void requests_go(struct controller *c) {
    for (struct pending_request *r = c->requests, *next; r; r = next) {
        next = r->next;
        process_request(c, r);
    }
    group_run(c);
}

static struct pending_request *add(struct controller *c, enum pending_kind kind,
                                   const struct request_terms *terms) {
    struct pending_request *r = xcalloc(1, sizeof *r);
    r->kind = kind;
    r->terms = *terms;
    r->deadline = controller_now(c) + (terms->timeout > 0 ? terms->timeout : REQUEST_TIMEOUT_DEFAULT_US);
    LL_APPEND(c->requests, r);
    return r;
}

bool requests_have_room(const struct controller *c) {
    unsigned n = 0;
    for (const struct pending_request *r = c->requests; r; r = r->next)
        n++;
    return n < CONTROLLER_REQUESTS_MAX;
}

void requests_change(struct controller *c, const struct request_terms *terms, struct body *command) {
    struct pending_request *r = add(c, PENDING_CHANGE, terms);
    r->change.command = body_keep(command);
    process_request(c, r);
    group_run(c);
}

void requests_recover(struct controller *c, const struct request_terms *terms, const Mr__MailboxRecover *m) {
    struct pending_request *r = add(c, PENDING_RECOVERY, terms);
    snprintf(r->recovery.mailbox, sizeof r->recovery.mailbox, "%s", m->name);
    snprintf(r->recovery.node, sizeof r->recovery.node, "%s", m->node);
    r->recovery.allows_worse = m->allow_worse;
    process_request(c, r);
    group_run(c);
}

void requests_compare(struct controller *c, const struct request_terms *terms, const char *mailbox) {
    struct pending_request *r = add(c, PENDING_PREVIEW, terms);
    snprintf(r->recovery.mailbox, sizeof r->recovery.mailbox, "%s", mailbox);
    process_request(c, r);
}

void requests_catch_up(struct controller *c, const struct request_terms *terms) {
    struct pending_request *r = add(c, PENDING_CATCH_UP, terms);
    r->catch_up.arrived_at = controller_now(c);
    process_request(c, r);
}

void on_propose(struct controller_link *l, const void *message, struct body *none) {
    const Mr__Propose *m = message;
    struct controller *c = l->controller;
    struct request_terms terms = {FROM_CONTROLLER, l->id, m->request, m->deadline_us, m->expires, m->id, m->renews};
    terms.in_force = m->in_force;
    terms.accepts_loss = m->consent == MR__LOSS_CONSENT__LOSS_ACCEPTED;
    terms.more_follow = m->more_follow;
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
        mark_forwarded(add(c, PENDING_TO_NODE, terms), p, own_number);
    } else {
        snprintf(text, sizeof text, "node %.100s cannot be reached", node);
        controller_refuse(l, m->request, ERR_UNAVAILABLE, text);
    }
    controller_sent(c);
}

/* ---- failures, deadlines and replies ---- */

void requests_leadership_lost(struct controller *c) {
    for (struct pending_request *r = c->requests; r; r = r->next)
        if (r->stage == STAGE_PROPOSED || r->stage == STAGE_CONFIRMING)
            pending_enter(r, STAGE_WAITING);
}

static const char *timeout_text(const struct pending_request *r) {
    if (r->kind == PENDING_TO_NODE)
        return "no reply from the node in time: the request may have been carried out";
    if (search_is_paused(r))
        return TEXT_MATCHING;
    if (r->stage == STAGE_WALKING && pending_command_type(r) == COMMAND_VHOST_DELETE)
        return "the virtual host is still being deleted";
    if (r->stage == STAGE_WALKING)
        return "the policy is changed, but has not reached all mailboxes yet";
    if (r->stage == STAGE_SPREADING || r->stage == STAGE_DECIDED)
        return "the change is made, but a node that does not answer may not use it yet";
    return TEXT_NO_CONTROLLER;
}

void requests_tick(struct controller *c) {
    usec_t now = controller_now(c);
    requests_answer_visible(c);
    for (struct pending_request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (now >= r->deadline)
            pending_answer(c, r, ERR_TIMEOUT, timeout_text(r));
    }
    requests_go(c);
}

void requests_link_gone(struct controller *c, uint64_t link) {
    for (struct pending_request *r = c->requests, *next; r; r = next) {
        next = r->next;
        if (r->stage != STAGE_FORWARDED)
            continue;
        if (r->kind == PENDING_TO_NODE && (r->terms.link == link || r->forwarded.link == link))
            pending_answer(c, r, ERR_UNAVAILABLE, "the connection to the node was lost");
        else if (r->forwarded.link == link)
            pending_enter(r, STAGE_WAITING); /* the next tick forwards it again */
    }
}

void on_propose_reply(struct controller_link *l, const void *message, struct body *none) {
    const Mr__ProposeReply *m = message;
    struct controller *c = l->controller;
    struct pending_request *r = c->requests;
    while (r && (r->stage != STAGE_FORWARDED || r->forwarded.number != m->request))
        r = r->next;
    if (!r)
        return;
    if (r->kind == PENDING_TO_NODE) {
        struct controller_link *requester = controller_link_by_id(c, r->terms.link); /* NULL: closed */
        Mr__Response *response =
            m->result.len ? mr__response__unpack(NULL, m->result.len, m->result.data) : NULL;
        if (!response) {
            pending_answer(c, r, ERR_VERSION, "unknown request: that node runs an older release");
            return;
        }
        if (requester)
            controller_respond(requester, r->terms.number, response);
        mr__response__free_unpacked(response, NULL);
        unlink_request(c, r);
    } else if (m->code == ERR_NOT_LEADER) {
        pending_enter(r, STAGE_WAITING);
    } else {
        pending_decided(c, r, m);
    }
}

/* ---- this controller's own changes ---- */

bool requests_own_change(struct controller *c, const struct command *command) {
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    bool pending = false;
    for (const struct pending_request *r = c->requests; r; r = r->next)
        pending |= r->terms.from == FROM_SELF && r->kind == PENDING_CHANGE &&
                   r->change.command->size == body->size &&
                   memcmp(r->change.command->data, body->data, body->size) == 0;
    if (!pending)
        requests_change(c, &(struct request_terms){.from = FROM_SELF}, body);
    body_drop(body);
    return !pending;
}

void requests_close(struct controller *c) {
    while (c->requests)
        pending_answer(c, c->requests, ERR_UNAVAILABLE, TEXT_NODE_STOPS);
}
