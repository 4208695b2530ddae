// SPDX-License-Identifier: Apache-2.0
/*
 * Start, stop and clock of the controller, and the table of all messages that it receives.
 */
#include "controller/core/core.h"
#include "controller/core/host/pending_request.h"

#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/text.h"
#include "base/xalloc.h"

/* ---- messages ---- */

static const struct {
    enum link_kind from;
    controller_handler *call;
} handlers[FRAME_TYPES] = {
    /* the metadata group */
    [FRAME_APPENDS] = {LINK_CONTROLLER, on_appends},
    [FRAME_APPEND_REPLIES] = {LINK_CONTROLLER, on_append_replies},
    [FRAME_CHUNK] = {LINK_CONTROLLER, on_chunk},
    [FRAME_CHUNK_REPLY] = {LINK_CONTROLLER, on_chunk_reply},
    [FRAME_PRE_VOTE] = {LINK_CONTROLLER, on_pre_vote},
    [FRAME_PRE_VOTE_REPLY] = {LINK_CONTROLLER, on_pre_vote_reply},
    [FRAME_VOTE] = {LINK_CONTROLLER, on_vote},
    [FRAME_VOTE_REPLY] = {LINK_CONTROLLER, on_vote_reply},
    [FRAME_TIMEOUT_NOW] = {LINK_CONTROLLER, on_timeout_now},
    /* nodes */
    [FRAME_HEARTBEAT] = {LINK_CONTROLLER, on_heartbeat},
    [FRAME_HEARTBEAT_REPLY] = {LINK_CONTROLLER, on_heartbeat_reply},
    [FRAME_INTRODUCE] = {LINK_CONTROLLER, on_introduce},
    [FRAME_PROPOSAL] = {LINK_CONTROLLER, on_proposal},
    [FRAME_HISTORY] = {LINK_CONTROLLER, on_history},
    /* administration */
    [FRAME_REQUEST] = {LINK_GATEWAY, on_gateway_request},
    [FRAME_APPLIED] = {LINK_GATEWAY, on_applied}, /* also from shards */
    [FRAME_PROPOSE] = {LINK_CONTROLLER, on_propose},
    [FRAME_PROPOSE_REPLY] = {LINK_CONTROLLER, on_propose_reply},
    /* partitions */
    [FRAME_SEAL_REPLIES] = {LINK_SHARD, on_seal_replies},
    [FRAME_REPORTS] = {LINK_SHARD, on_reports},
    [FRAME_SCHEDULE_POLL] = {LINK_SHARD, on_schedule_poll},
    [FRAME_SHARD_LOAD] = {LINK_SHARD, on_shard_load},
    [FRAME_STORED] = {LINK_SHARD, on_stored},
    [FRAME_BEHIND] = {LINK_SHARD, on_behind},
    [FRAME_COPIES_STATE] = {LINK_SHARD, on_copies_state},
    [FRAME_INVENTORY] = {LINK_SHARD, on_inventory},
    [FRAME_PONG] = {LINK_SHARD, on_pong},
};

void controller_receive(struct controller_link *from, const struct frame *frame) {
    static const char *const senders[] = {
        [LINK_CONTROLLER] = "controller", [LINK_SHARD] = "shard", [LINK_GATEWAY] = "gateway"};
    struct controller *c = from->controller;
    if (from->kind == LINK_CONTROLLER)
        controllers_heard(c, from->peer);
    else if (from->kind == LINK_SHARD)
        shards_heard(c, from->shard);
    bool confirms = frame->type == FRAME_APPLIED && from->kind == LINK_SHARD;
    if (frame->type >= FRAME_TYPES || (handlers[frame->type].from != from->kind && !confirms)) {
        link_refuse(from->link, ERR_PROTOCOL, "unexpected frame %s from a %s", frame_name(frame->type),
                    senders[from->kind]);
        return;
    }
    const void *message = frame_read(from->link, frame);
    if (message)
        handlers[frame->type].call(from, message, frame->body);
    group_run(c);
}

/* ---- links ---- */

bool shards_up(struct shard_peer *s, struct link *link, member_t member, uint32_t level) {
    if (!shards_take_link(s, link, member, level))
        return false;
    forming_check(s->link.controller);
    return true;
}

void controller_link_add(struct controller *c, struct controller_link *l) {
    l->controller = c;
    l->id = ++c->last_link;
    DL_PREPEND2(c->links, l, previous, next);
}

void controller_link_remove(struct controller_link *l) {
    DL_DELETE2(l->controller->links, l, previous, next);
    if (l->kind == LINK_GATEWAY)
        leases_gateway_gone(l);
    controllers_down(l);
    requests_link_gone(l->controller, l->id);
}

/* ---- the clock ---- */

bool controller_settled(const struct controller *c) {
    return c->caught_up && c->readiness.reached && (c->leads || election_leader(c->election));
}

usec_t controller_deadline(const struct controller *c) {
    bool rests = controller_rests(c), controls = c->leads && !control_idle(c->control);
    usec_t now = controller_now(c), at = now + (rests ? controller_beat_interval(c) : c->config->heartbeat);
    usec_t others[] = {rests || fence_frozen(c) ? USEC_NEVER : election_deadline(c->election),
                       replica_deadline(c->replica), controls ? control_deadline(c->control) : USEC_NEVER,
                       detector_deadline(c->detector), rlog_holes_deadline(c->log)};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        at = others[i] < at ? others[i] : at;
    return at > now + ELECTION_GRAIN_US ? at : now + ELECTION_GRAIN_US;
}

void controller_on_timer(struct controller *c) {
    usec_t now = controller_now(c);
    controllers_heard_self(c);
    detector_tick(c->detector, now, &c->detected);
    group_detected(c);
    election_expire(c->election, now - controller_trust_time(c));
    if (!fence_frozen(c))
        election_tick(c->election, now, &c->replica_effects, &c->election_effects);
    replica_tick(c->replica, now, &c->replica_effects);
    control_measure(c->control, now);
    if (c->leads)
        control_tick(c->control, now, &c->control_effects);
    group_run(c);
    trial_tick(c);
    sites_tick(c);
    forming_check(c);
    moves_tick(c);
    controllers_try_addresses(c);
    requests_tick(c);
    node_events_tick(c);
    warnings_tick(c);
    readiness_tick(c);
    reach_tick(c);
    node_runs_tick(c);
    rlogs_reclaim(&c->logs);
    detector_plan_tick(c->detector, controller_beat_interval(c));
}

/* The leader's heartbeats prevent elections, so they are sent at each call. All others only show that a
 * process is alive. */
void controller_beat(struct controller *c) {
    usec_t soon = controller_now(c) + controller_beat_interval(c) / 2;
    sickness_beat(c);
    if (election_leading(c->election) || soon >= c->beat_due)
        heartbeat_send(c);
    pings_send_due(c);
}

/* After new metadata is applied, send heartbeats at once: a controller may wait for this before it replies to
 * a request. */
static void catch_up_within(struct controller *c, usec_t timeout) {
    if (timeout)
        requests_catch_up(c, &(struct request_terms){.from = FROM_SELF, .timeout = timeout, .renews = true});
}

void controller_turn(struct controller *c) {
    controller_history_turn(c);
    promotion_turn(c);
    requests_turn(c);
    group_turn(c);
    shards_turn(c);
    shards_pace_policies(c);
    catch_up_within(c, safe_point_turn(c));
    stored_sums_turn(c);
    exchanges_turn(c);
    catch_up_within(c, leases_turn(c));
    if (c->beat_wanted)
        heartbeat_send(c);
    else if (exchanges_visible_index(c) != c->applied_sent)
        heartbeat_applied(c);
    status_map_turn(c);
    requests_answer_visible(c);
}

/* ---- start and stop ---- */

void controller_open(struct controller *c, struct journal *journal, member_t self, uint64_t starts) {
    c->logs = (struct rlogs){.journal = journal, .self = self, .starts = starts};
    history_open(&c->logs, 0, controller_now(c));
    c->self = self;
    c->next_request = 1;
    c->leader_heard_at = c->mark_aged_at = controller_now(c);
    c->changes.exchange_edits = &c->news.bytes;
    group_open(c);
    fence_open(c);
    c->inherited_until = controller_now(c) + config_times(c->config).routes_lease;
    c->routes_index = metadata_index(c->metadata);
    c->exchanges_changed = 1; /* the earlier process may have ended before it sent the table */
    c->exchanges_differ = true;
    forming_start(c);
    controllers_refresh(c);
    shards_refresh(c);
}

/* A transfer is faster than an election, which starts only after a timeout. */
usec_t controller_stop(struct controller *c) {
    c->stopping = true;
    controller_history_stop(c);
    if (election_leading(c->election))
        c->return_epoch = election_epoch(c->election) + 1;
    if (!election_leading(c->election) ||
        election_transfer(c->election, 0, controller_now(c), &c->election_effects) != ERR_OK)
        return 0;
    group_run(c);
    return ELECTION_TRANSFER_US + 2 * c->round_trip;
}

void controller_hang_up(struct controller *c) {
    c->stopping = true;
    requests_close(c);
}

void controller_free(struct controller *c) {
    requests_close(c);
    promotion_free(c);
    group_close(c);
    shards_free(c);
    stored_sums_free(&c->stored);
    controllers_free(c);
    moves_free(&c->moves);
    node_runs_free(&c->runs);
    encoder_free(&c->news.bytes);
    free(c->seen);
}
