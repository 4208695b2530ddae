// SPDX-License-Identifier: Apache-2.0
/*
 * The invariant owned: a temporary mailbox lives as long as its owner, which reconnects after faults, and
 * ends when the owner has closed it or vanished. In half of the seeds, the owner belongs to a run of a node,
 * like an AMQP connection.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "jobs.h"

enum {
    TICK_US = 100000,
    FAULTS_US_MAX = 3000000, /* with the last outage, less than the 10 s for which an owner may be lost */
    LIVES_US = 16000000
};

static char name[] = "owned";

struct owner {
    struct session session;
    struct consumer_id id;
    uint32_t handle; /* 0: not subscribed */
    uint64_t connection;
    usec_t leaves_at; /* 0: the mailbox does not exist yet */
    bool left, ended;
    struct owner_run run;
    int home; /* the node of that run */
    usec_t homed_at;
};

static void on_new_session(struct session *c) {
    ((struct owner *)c->owner)->handle = 0;
}

static void on_frame(struct session *c, const struct frame *frame) {
    if (frame->type == FRAME_FAIL || frame->type == FRAME_CONSUMER_END)
        on_new_session(c);
}

static const struct session_calls calls = {.open = on_new_session, .frame = on_frame, .lost = on_new_session};

static void create(struct process *p, const struct owner *o) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.owner_run = o->run};
    struct mailbox_settings *settings = &c.mailbox_create.settings;
    name_copy(c.mailbox_create.name, name);
    settings_default(settings);
    for (size_t i = 0; i < sizeof o->id.bytes; i++)
        snprintf(settings->owner + 2 * i, 3, "%02x", o->id.bytes[i]);
    controller_request(p, &c);
}

static void attach(struct sim *s, struct owner *o) {
    Mr__Subscribe m = MR__SUBSCRIBE__INIT;
    session_tick(&o->session);
    if (!o->session.open || o->handle)
        return;
    m.request = ++s->next_request;
    m.consumer = o->handle = (uint32_t)m.request;
    m.consumer_id = m.owner = (ProtobufCBinaryData){sizeof o->id.bytes, o->id.bytes};
    m.mailbox = name;
    m.subscription = (char *)"default";
    m.connection = ++o->connection;
    frame_send_subscribe(o->session.link, &m, NULL, 0);
}

static void leave(struct sim *s, struct owner *o) {
    Mr__Unsubscribe m = MR__UNSUBSCRIBE__INIT;
    m.consumer = o->handle;
    o->left = true;
    if (o->handle && sim_chance(&s->work, 7000))
        frame_send_unsubscribe(o->session.link, &m, NULL, 0);
    else
        session_break(&o->session, 0);
}

/* Prefers a run that has just begun, which the controllers do not know yet. False: the owner waits for one.
 */
static bool choose_run(struct sim *s, struct owner *o, const struct metadata *m) {
    if (o->run.node || s->seed % 2)
        return true;
    for (int i = 0; i < s->nodes_count; i++) {
        const struct metadata_node *n = metadata_node_named(m, s->nodes[i].name);
        if (!n || (!s->nodes[i].ended_runs && !s->faults_over))
            continue;
        o->run = (struct owner_run){n->id, node_run(s, i)};
        o->home = i;
        o->homed_at = s->now;
        return true;
    }
    return false;
}

/* A node without its controller and shards counts as ended if the owner is away too. */
static bool run_may_be_over(struct sim *s, const struct owner *o) {
    if (!o->run.node)
        return false;
    const struct process *controller = sim_controller(s, o->home);
    bool all_died = controller->down_at > o->homed_at || !controller->up; /* or it has never started */
    for (int i = 0; i < s->shards_per_node; i++)
        all_died &= sim_shard(s, o->home, i)->down_at > 0;
    return all_died || node_run(s, o->home) != o->run.run;
}

static void on_tick(struct sim *s, struct event *e) {
    struct owner *o = s->clients->owner;
    struct process *p = sim_leading_controller(s);
    sim_at(s, s->now + TICK_US, on_tick);
    if (o->leaves_at && !o->left)
        (s->now < o->leaves_at ? attach : leave)(s, o);
    if (!p || o->ended || metadata_index(controller_metadata(p)) < s->clients->metadata_seen)
        return;
    s->clients->metadata_seen = metadata_index(controller_metadata(p));
    if (metadata_mailbox_named(controller_metadata(p), name)) {
        o->leaves_at = o->leaves_at ? o->leaves_at : s->now + LIVES_US;
    } else if (o->left || run_may_be_over(s, o)) {
        o->left = o->ended = true;
        sim_count(s, RARE_owned_ended);
    } else if (!o->leaves_at) {
        if (choose_run(s, o, controller_metadata(p)))
            create(p, o);
    } else {
        sim_violation(s, "owned", "the mailbox has ended before its owner");
    }
}

void owner_start(struct sim *s) {
    struct owner *o = s->clients->owner = xcalloc(1, sizeof *o);
    s->swarm.interval[FAULT_suspend] = s->swarm.interval[FAULT_mailbox_delete] = 0;
    if (s->swarm.faults_duration > FAULTS_US_MAX)
        s->swarm.faults_duration = FAULTS_US_MAX;
    for (size_t i = 0; i < sizeof o->id.bytes; i++)
        o->id.bytes[i] = (uint8_t)rng_next(&s->work);
    o->session.gateway = sim_gateway(s, 0)->id;
    session_start(&o->session, s, &calls, o);
    sim_at(s, s->now, on_tick);
}

bool owner_done(struct sim *s, char *reason, size_t size) {
    if (!s->clients->owner || s->clients->owner->ended)
        return true;
    snprintf(reason, size, "the mailbox has not ended with its owner");
    return false;
}
