// SPDX-License-Identifier: Apache-2.0
/*
 * Creates, changes, purges, deletes and recreates mailboxes and subscriptions while faults are injected. A
 * simulated operator sets the desired state (struct box: wanted, subscription_wanted). Every RECONCILE_US,
 * the state in the metadata is compared with it: missing changes are requested, and the clients are informed
 * of completed ones.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "asides.h"
#include "base/check.h"
#include "check.h"
#include "clients.h"

enum { PURGE_US = 500000, RECONCILE_US = 50000, RECREATE_US_MAX = 2000000, TRIES = 8 };

/* ---- the state in the metadata ---- */

static void subscription_deleted(struct sim *s, struct box *b, int index, int k) {
    sim_trace(s, "%s has no subscription %s any more", b->name, b->subscriptions[k]);
    b->subscription_exists[k] = false;
    for (int i = 0; i < s->clients->consumers_count; i++) {
        struct consumer *c = &s->clients->consumers[i];
        if (c->box == index && c->subscription == k)
            consumer_reset(c);
    }
    for (uint32_t i = 0; i < b->settings.partitions; i++)
        checker_subscription_deleted(s, (uint64_t)b->first_partition + i, k);
    /* a new name distinguishes messages of the old subscription that are still in flight */
    snprintf(b->subscriptions[k], sizeof b->subscriptions[k], "extra%d-%u", k, ++b->names_used);
}

static void mailbox_deleted(struct sim *s, struct box *b, int index) {
    sim_trace(s, "%s is gone", b->name);
    for (int i = 0; i < s->clients->publishers_count; i++)
        if (s->clients->publishers[i].box == index)
            publisher_start_over(s, &s->clients->publishers[i]);
    for (int i = 0; i < s->clients->consumers_count; i++)
        if (s->clients->consumers[i].box == index)
            consumer_reset(&s->clients->consumers[i]);
    b->first_partition = 0;
    b->created = false;
    memset(b->subscription_exists, 0, sizeof b->subscription_exists);
}

/* ---- the desired state ---- */

static void request_mailbox(struct process *p, const struct box *b, enum command_type type) {
    struct command command = {.type = type};
    if (type == COMMAND_MAILBOX_CREATE) {
        strcpy(command.mailbox_create.name, b->name);
        command.mailbox_create.settings = b->settings;
    } else {
        strcpy(command.mailbox.name, b->name);
    }
    controller_request(p, &command);
    if (type == COMMAND_MAILBOX_CREATE)
        free(command.mailbox_create.placing);
}

static void request_subscription(struct process *p, const struct box *b, const char *name,
                                 struct command *command) {
    strcpy(command->subscription.mailbox, b->name);
    strcpy(command->subscription.name, name);
    controller_request(p, command);
}

/* The index of the metadata entry that created the subscription; 0: it does not exist. */
static uint64_t created_index(const struct metadata_mailbox *b, const char *name) {
    for (uint32_t i = 0; i < b->subscriptions_count; i++)
        if (strcmp(b->subscriptions[i].name, name) == 0)
            return b->subscriptions[i].made;
    return 0;
}

static void compare_subscriptions(struct sim *s, struct process *p, int index,
                                  const struct metadata_mailbox *found) {
    struct box *b = clients_box(s, index);
    bool all = true;
    for (int k = 0; k < b->subscriptions_count; k++) {
        uint64_t created = created_index(found, b->subscriptions[k]);
        bool exists = created && (!b->subscription_exists[k] || created == b->subscription_created[k]);
        if (b->subscription_exists[k] && !exists)
            subscription_deleted(s, b, index, k);
        b->subscription_exists[k] = exists;
        b->subscription_created[k] = created;
        if (exists == b->subscription_wanted[k])
            continue;
        all = false;
        struct command command = {.type = COMMAND_SUBSCRIPTION_DELETE};
        if (!exists) {
            command.type = COMMAND_SUBSCRIPTION_CREATE;
            command.subscription.from = b->from[k];
            command.subscription.value = b->from_value[k];
        }
        request_subscription(p, b, b->subscriptions[k], &command);
    }
    b->created |= all;
    /* delete subscriptions that were created by a delayed request, after the request that deleted them */
    for (uint32_t i = 0; i < found->subscriptions_count; i++) {
        struct command command = {.type = COMMAND_SUBSCRIPTION_DELETE};
        if (clients_subscription(b, found->subscriptions[i].name) >= 0)
            continue;
        all = false;
        request_subscription(p, b, found->subscriptions[i].name, &command);
    }
    b->as_configured = all;
}

static void reconcile(struct sim *s, struct process *p, int index) {
    struct box *b = clients_box(s, index);
    const struct metadata_mailbox *found = metadata_mailbox_named(controller_metadata(p), b->name);
    b->as_configured = false;
    if (b->first_partition && (!found || found->partitions[0] != (uint64_t)b->first_partition))
        mailbox_deleted(s, b, index);
    if (found && !b->first_partition) {
        b->first_partition = (int)found->partitions[0];
        b->id = found->id;
        for (uint32_t i = 1; i < found->partitions_count; i++)
            CHECK(found->partitions[i] == found->partitions[0] + i);
        sim_trace(s, "%s is there: %u partitions from p%d", b->name, found->partitions_count,
                  b->first_partition);
        if (b->times_created++)
            sim_count(s, RARE_created_again);
    }
    if (found)
        b->settings = found->settings;
    bool may_create = asides_reconcile(s, p, b);
    if (b->wanted && !found && may_create)
        request_mailbox(p, b, COMMAND_MAILBOX_CREATE);
    else if (!b->wanted && found)
        request_mailbox(p, b, COMMAND_MAILBOX_DELETE);
    else if (found)
        compare_subscriptions(s, p, index, found);
}

static void on_reconcile(struct sim *s, struct event *e) {
    struct process *p = sim_leading_controller(s);
    struct clients *c = s->clients;
    (void)e;
    sim_at(s, s->now + RECONCILE_US, on_reconcile);
    /* it has been replaced as the leader without knowing it: its metadata are old */
    if (!p || metadata_index(controller_metadata(p)) < c->metadata_seen)
        return;
    c->metadata_seen = metadata_index(controller_metadata(p));
    for (int i = 0; i < c->boxes_count; i++) {
        clients_box(s, i)->wanted |= s->faults_over;
        reconcile(s, p, i);
    }
}

void life_start(struct sim *s) {
    sim_at(s, s->now, on_reconcile);
}

bool life_settled(struct sim *s, char *reason, size_t size) {
    for (int i = 0; i < s->clients->boxes_count; i++) {
        if (clients_box(s, i)->as_configured)
            continue;
        snprintf(reason, size, "mailbox %s is not yet as configured", clients_box(s, i)->name);
        return false;
    }
    return true;
}

/* ---- faults: each one counts itself if it does something ---- */

static struct box *some_box(struct sim *s) {
    struct box *b = clients_box(s, (int)rng_below(&s->rng, (uint64_t)s->clients->boxes_count));
    return b->created && b->wanted ? b : NULL;
}

static void on_wanted(struct sim *s, struct event *e) {
    clients_box(s, (int)e->a)->wanted = true;
}

void life_delete(struct sim *s) {
    struct box *b = some_box(s);
    if (!b)
        return;
    uint64_t ids = b->settings.partitions; /* they are never reused: enough must be left to recreate it */
    for (int i = 0; i < s->clients->boxes_count; i++)
        ids += clients_box(s, i)->settings.partitions * (clients_box(s, i)->times_created + 1);
    if (ids > SIM_PARTITIONS_MAX)
        return;
    sim_count(s, FAULT_mailbox_delete);
    sim_trace(s, "delete %s", b->name);
    b->wanted = false;
    s->clients->dead_letters_lost = true;
    sim_at(s, s->now + sim_between(&s->rng, 0, RECREATE_US_MAX), on_wanted)->a =
        (uint64_t)(b - s->clients->boxes);
}

static void draw_update(struct sim *s, struct box *b, struct command *c) {
    struct mailbox_settings *to = &c->mailbox_update.settings;
    bool off = sim_chance(&s->rng, 4000);
    switch (rng_below(&s->rng, 5)) {
    case 0:
        c->mailbox_update.fields = SETTINGS_ACK_TIMEOUT;
        to->ack_timeout = sim_between(&s->rng, 300 * USEC_MS, 6 * USEC_S);
        if (to->ack_timeout < b->ack_timeout_min)
            b->ack_timeout_min = to->ack_timeout;
        return;
    case 1:
        c->mailbox_update.fields = SETTINGS_TTL;
        to->ttl = off ? 0 : sim_between(&s->rng, 200 * USEC_MS, 5 * USEC_S);
        break;
    case 2:
        c->mailbox_update.fields = SETTINGS_MAX_MESSAGES | SETTINGS_OVERFLOW;
        to->max_messages = off ? 0 : 20 + rng_below(&s->rng, 200);
        to->overflow = (enum overflow)rng_below(&s->rng, 2);
        if (to->max_bytes || to->limit_zero) /* these might refuse a batch forever */
            to->overflow = OVERFLOW_DROP_OLDEST;
        off |= to->overflow == OVERFLOW_REJECT;
        break;
    case 3:
        c->mailbox_update.fields = SETTINGS_MAX_DELIVERIES;
        to->max_deliveries = off || b->is_dead_letter_box ? 0 : 1 + (uint32_t)rng_below(&s->rng, 6);
        break;
    default:
        c->mailbox_update.fields = SETTINGS_RETAIN;
        to->retain_time = off ? 0 : sim_between(&s->rng, 100 * USEC_MS, 5 * USEC_S);
        return;
    }
    b->exact &= off;
    b->only_attempts_drop &= off;
    /* A message that expires or is dropped while its dead letter is being sent is not counted as dead. */
    if (!off && c->mailbox_update.fields != SETTINGS_MAX_DELIVERIES)
        s->clients->dead_letters_lost = true;
}

void life_update(struct sim *s) {
    struct box *b = some_box(s);
    struct process *p = sim_leading_controller(s);
    struct command c = {.type = COMMAND_MAILBOX_UPDATE};
    if (!b || !p)
        return;
    c.mailbox_update.settings = b->settings;
    strcpy(c.mailbox_update.name, b->name);
    draw_update(s, b, &c);
    if (dispatch_is_switchable(b->settings.dispatch) && sim_chance(&s->rng, 5000)) {
        c.mailbox_update.fields |= SETTINGS_DISPATCH;
        c.mailbox_update.settings.dispatch = rng_below(&s->rng, 2) ? DISPATCH_LEAST_LOADED : DISPATCH_ROUND_ROBIN;
    }
    sim_count(s, FAULT_mailbox_update);
    sim_trace(s, "%s is updated: fields %u", b->name, c.mailbox_update.fields);
    controller_request(p, &c);
}

void life_resize(struct sim *s) {
    struct box *b = some_box(s);
    struct process *p = sim_leading_controller(s);
    struct command c = {.type = COMMAND_MAILBOX_UPDATE, .mailbox_update = {.fields = SETTINGS_REPLICAS}};
    if (!b || !p)
        return;
    uint32_t least = s->swarm.replicated ? 3 : 1;
    c.mailbox_update.settings = b->settings;
    c.mailbox_update.settings.replicas = least + (uint32_t)rng_below(&s->rng, 6 - least);
    strcpy(c.mailbox_update.name, b->name);
    sim_count(s, FAULT_resize);
    sim_trace(s, "resize %s to %u replicas", b->name, c.mailbox_update.settings.replicas);
    controller_request(p, &c);
}

void life_purge(struct sim *s) {
    struct box *b = some_box(s);
    if (!b)
        return;
    /* an operator sends the request over the connection of a random publisher */
    struct publisher *p = &s->clients->publishers[rng_below(&s->rng, (uint64_t)s->clients->publishers_count)];
    Mr__Request m = MR__REQUEST__INIT;
    Mr__MailboxName name = MR__MAILBOX_NAME__INIT;
    if (!p->session.open)
        return;
    name.name = b->name;
    m.request = ++s->next_request;
    m.deadline_us = PURGE_US;
    m.what_case = MR__REQUEST__WHAT_MAILBOX_PURGE;
    m.mailbox_purge = &name;
    frame_send_request(p->session.link, &m, NULL, 0);
    sim_count(s, FAULT_purge);
    sim_trace(s, "%s is purged", b->name);
    s->clients->dead_letters_lost = true;
}

/* A subscription that is in the state `wanted`, except the default one; -1: none. */
static int some_subscription(struct sim *s, const struct box *b, bool wanted) {
    for (int i = 0; b->subscriptions_count > 1 && i < TRIES; i++) {
        int k = 1 + (int)rng_below(&s->rng, (uint64_t)b->subscriptions_count - 1);
        if (b->subscription_wanted[k] == wanted && b->subscription_exists[k] == wanted)
            return k;
    }
    return -1;
}

void life_subscribe(struct sim *s) {
    struct box *b = some_box(s);
    int k = b ? some_subscription(s, b, false) : -1;
    if (k < 0)
        return;
    uint64_t end = check_log(s, (uint64_t)b->first_partition)->next_offset;
    sim_count(s, FAULT_subscribe);
    b->from[k] = (uint32_t)rng_below(&s->rng, 3); /* enum subscription_from */
    b->from_value[k] = b->from[k] == FROM_OFFSET ? rng_below(&s->rng, end + 1) : 0;
    b->subscription_wanted[k] = true;
    sim_trace(s, "%s: create subscription %s", b->name, b->subscriptions[k]);
}

void life_unsubscribe(struct sim *s) {
    struct box *b = some_box(s);
    int k = b ? some_subscription(s, b, true) : -1;
    if (k < 0)
        return;
    sim_count(s, FAULT_unsubscribe);
    sim_trace(s, "%s: delete subscription %s", b->name, b->subscriptions[k]);
    b->subscription_wanted[k] = false;
    s->clients->dead_letters_lost = true;
}
