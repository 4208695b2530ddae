// SPDX-License-Identifier: Apache-2.0
/* A controller's journal in virtual time, hooks for the checker, and administration requests. */
#include <stdlib.h>

#include "base/body.h"
#include "base/check.h"
#include "check.h"
#include "controller/process.h"
#include "damage.h"
#include "feeding.h"
#include "moves.h"
#include "sim.h"

enum {
    CHECKPOINT_ENTRIES = 256, /* fewer than in the broker, so that short runs have checkpoints */
    REQUEST_US = 100000,      /* time limit of a request */
    STATE_PARTITIONS = 1000   /* with more, the state is not compared after every entry */
};

bool controller_leads(const struct process *p) {
    return p->controller->controller.leads;
}

bool controller_voter(const struct process *p, member_t m) {
    const struct replica *r = p->controller->controller.replica;
    return replica_set_has(replica_voters(r), m) || replica_config_index(r) > replica_commit(r);
}

const struct replica_set *controller_voters(const struct process *p) {
    return replica_voters(p->controller->controller.replica);
}

bool controller_all_applied(const struct process *p) {
    const struct replica *r = p->controller->controller.replica;
    return replica_last_index(r) == replica_applied(r);
}

bool controller_is_whole(const struct process *p) {
    struct journal_partition stored = {0};
    struct journal_location at;
    journal_get(p->journal, GROUP_PARTITION, &stored);
    for (uint64_t index = stored.base_index + 1; index <= stored.last_index; index++)
        if (journal_describe(p->journal, GROUP_PARTITION, index, &at) && !inventory_is_good(p, &at))
            return false;
    return replica_counts(p->controller->controller.replica);
}

bool controller_has_caught_up(const struct process *p) {
    const struct replica *r = p->controller->controller.replica;
    return replica_current(r) && replica_counts(r);
}

bool controller_reaches(struct process *p, int node) {
    const struct peer *peer = controllers_named(&p->controller->controller, p->sim->nodes[node].name);
    return node == p->node || (peer && peer->link);
}

bool controller_expects_lease(struct process *p, int node) {
    const struct peer *peer = controllers_named(&p->controller->controller, p->sim->nodes[node].name);
    return !peer || peer->no_lease_after < metadata_sites(controller_metadata(p))->operation;
}

const struct metadata *controller_metadata(const struct process *p) {
    return p->controller->controller.metadata;
}

/* ---- requests ---- */

/* Any controller may receive the request, like one that a gateway forwards. */
void controller_request(struct process *p, struct command *command) {
    struct sim *s = p->sim;
    struct process *other = sim_controller(s, (int)rng_below(&s->rng, (uint64_t)s->nodes_count));
    struct process *receiver = other->up && other->frozen_until <= s->now ? other : p;
    struct process *before = process_enter(receiver);
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    struct request_terms terms = {.from = FROM_GATEWAY, .number = ++s->next_request, .timeout = REQUEST_US};
    requests_change(&receiver->controller->controller, &terms, body);
    body_drop(body);
    process_schedule_turn(receiver);
    process_enter(before);
}

void controller_synced(struct process *p, uint64_t ticket) {
    rlogs_synced(&p->controller->controller.logs, ticket, process_now(p));
}

/* ---- hooks for the checker ---- */

/* A controller answers reads, and renews leases, if a majority has confirmed its epoch since the request. */
void controller_check_deposed(struct process *p) {
    const struct election *e = p->controller && !is_twin(p) ? p->controller->controller.election : NULL;
    bool is_deposed =
        e && election_leading(e) && election_epoch(e) < check_log_at(p, GROUP_PARTITION)->active_epoch;
    if (!is_deposed)
        p->deposed_since = 0;
    else if (!p->deposed_since)
        p->deposed_since = process_now(p) + 1;
    else if (election_confirmed(e, p->deposed_since))
        sim_violation(p->sim, "fenced", "a majority confirms %s in epoch %llu, although a newer one is active",
                      p->name, (unsigned long long)election_epoch(e));
}

static struct process *process_of(const void *controller) {
    return child_process(((const struct controller_process *)controller)->child);
}

static void on_effect(void *controller, const struct replica_effect *e) {
    struct process *p = process_of(controller);
    feeding_effect(p, GROUP_PARTITION, e);
    switch (e->type) {
    case REPLICA_APPLY:
        checker_apply(p, GROUP_PARTITION, &e->entry);
        break;
    case REPLICA_WRITE:
        checker_write(p, GROUP_PARTITION, &e->entry);
        break;
    case REPLICA_LEADING:
        sim_count(p->sim, RARE_elections);
        checker_leading(p, GROUP_PARTITION, e->epoch);
        break;
    case REPLICA_ACTIVE:
        checker_active(p, GROUP_PARTITION, e->epoch, replica_applied(p->controller->controller.replica));
        break;
    case REPLICA_STOPPED:
        if (controller_leads(p))
            sim_count(p->sim, RARE_deposed);
        break;
    case REPLICA_TRUNCATE:
        sim_count(p->sim, RARE_truncations);
        break;
    case REPLICA_MARK_DAMAGED:
        sim_count(p->sim, RARE_damaged);
        break;
    case REPLICA_EMPTY:
        sim_violation(p->sim, "majority", "%s empties the log of the metadata group", p->name);
    case REPLICA_INSTALL:
        sim_count(p->sim, RARE_checkpoints_installed);
        break;
    default:
        break;
    }
}

static void on_changed(void *controller, const struct metadata_changes *changes) {
    struct process *p = process_of(controller);
    const struct metadata *m = controller_metadata(p);
    struct encoder e = {0};
    records_changed(p, m, changes);
    uint64_t every = 1 + metadata_partitions_count(m) / STATE_PARTITIONS;
    if (changes->everything || metadata_index(m) % every == 0) {
        metadata_encode(m, &e);
        checker_state(p, GROUP_PARTITION, metadata_index(m), &e);
        encoder_free(&e);
    }
}

/* ---- the journal: controller/disk.c ---- */

bool controller_disk_open(struct controller_process *controller, struct err_detail *detail) {
    static struct controller_calls watched;
    struct controller *c = &controller->controller;
    struct process *p = child_process(controller->child);
    struct sim *s = p->sim;
    watched = *c->calls;
    watched.effect = on_effect;
    watched.changed = on_changed;
    if (!is_twin(p))
        c->calls = &watched;
    c->cool = s->swarm.cool;
    c->settle = s->swarm.settle;
    c->checkpoint_entries = s->checkpoint_entries ? s->checkpoint_entries : CHECKPOINT_ENTRIES;
    c->rng.state = rng_next(&s->rng);
    c->control_seed = rng_next(&s->rng);
    p->controller = controller; /* on_effect needs it already in controller_open */
    controller_open(c, p->journal, p->self, p->starts);
    return true;
}

void controller_disk_close(struct controller_process *controller) {
    /* world.c frees the journal when the process ends */
}
