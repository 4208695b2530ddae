// SPDX-License-Identifier: Apache-2.0
/*
 * Requests to this node, from its gateway or forwarded by another controller (core/requests.c): lists of its
 * process deaths and events, and orders to its supervisor.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/xalloc.h"
#include "controller/process.h"
#include "model/status/states.h"
#include "peering/roster.h"
#include "supervisor/deaths.h"
#include "supervisor/events.h"

enum {
    NODE_REQUESTS_MAX = 256,    /* waiting */
    NODE_PROGRESS_US = 1000000, /* without progress, send the same state again after this */
    NODE_EVENTS_MAX = 1000,     /* per reply: 512 KB at most */
    NODE_RELAY_US = 5000000,
    NODE_EVENTS_CHECK_US = 100000
};

#define TEXT_NO_ANSWER "the process that has these connections does not answer"

/* A request that waits for the supervisor, or for something new to report. */
struct node_request {
    uint64_t own_number;
    uint64_t requester, requester_number; /* its link's id, and its number for the request */
    uint64_t operation;                   /* wait for its progress; 0: none */
    char seen[ERR_DETAIL_BYTES];
    uint64_t events_after; /* wait for events after this one; 0: none */
    uint32_t events_count;
    uint64_t relayed_to; /* wait for the answer on the link with this id; 0: none */
    uint64_t next_seat;  /* a list goes on from this id after the last page of that link; 0: it ends */
    usec_t check_at; /* next check for events */
    usec_t until;
    struct node_request *next;
};

static struct controller_process *process_of(const struct controller_link *l) {
    return l->controller->host;
}

/* ---- deaths ---- */

static void reply_deaths(struct controller_link *l, uint64_t number) {
    enum { HOW_BYTES = 64, PARTITION_BYTES = NAME_BYTES_MAX + 32 };
    struct controller *c = l->controller;
    struct death *deaths = controller_part(c, DEATHS_MAX * sizeof *deaths);
    Mr__NodeDeath *list[DEATHS_MAX];
    size_t count = deaths_read(c->config->data, deaths);
    for (size_t i = 0; i < count; i++) {
        struct death *d = &deaths[i];
        const struct metadata_partition *p =
            d->partition ? metadata_partition(c->metadata, d->partition) : NULL;
        const struct metadata_mailbox *b = p ? metadata_mailbox(c->metadata, p->mailbox) : NULL;
        char *role = controller_part(c, CHILD_NAME_BYTES), *how = controller_part(c, HOW_BYTES);
        char *partition = controller_part(c, PARTITION_BYTES);
        child_name(d->role, d->index, role);
        if (d->signal)
            snprintf(how, HOW_BYTES, "signal %d (%s)", d->signal, strsignal(d->signal));
        else
            snprintf(how, HOW_BYTES, "exit code %d", d->exit_code);
        if (b)
            snprintf(partition, PARTITION_BYTES, "%s/%u", b->name, p->number);
        else if (d->partition)
            snprintf(partition, PARTITION_BYTES, "%llu (deleted)", (unsigned long long)d->partition);
        list[i] = PART(c, node_death, .role = role, .pid = d->pid, .version = d->version, .at = d->at,
                       .uptime_us = d->uptime, .signal = d->signal, .exit_code = d->exit_code, .how = how,
                       .cause = d->cause, .partition = partition, .crashes = d->crashes,
                       .last_words = d->last_words, .stack = d->stack);
    }
    RESPOND(l, number, NODE_DEATHS, .node_deaths = NEW(node_deaths, .deaths = list, .n_deaths = count));
}

/* ---- events ---- */

/* False: no reply was sent, because there are no events after `after`. */
static bool reply_events(struct controller_link *l, uint64_t number, uint64_t after, uint32_t count,
                         bool allow_empty) {
    struct controller *c = l->controller;
    struct ring ring;
    events_open(&ring, c->config->data, false); /* no file: no events */
    unsigned first = ring_find(&ring, after), left = ring.used - first;
    count = count && count < NODE_EVENTS_MAX ? count : NODE_EVENTS_MAX;
    if (left > count && !after)
        first = ring.used - count;
    left = left < count ? left : count;
    if (!left && !allow_empty) {
        ring_close(&ring);
        return false;
    }
    Mr__NodeEvents *all = NEW(node_events, .node = (char *)c->config->node);
    all->events = controller_part(c, left * sizeof *all->events);
    for (unsigned i = 0; i < left; i++) {
        struct event *e = controller_part(c, sizeof *e);
        if (events_read(&ring, first + i, e))
            all->events[all->n_events++] =
                PART(c, node_event, .number = e->number, .at = e->at, .level = (char *)e->level,
                     .process = (char *)e->process, .kind = (char *)e->kind, .subject = (char *)e->subject,
                     .text = (char *)e->text, .object = (char *)e->object);
    }
    RESPOND(l, number, NODE_EVENTS, .node_events = all);
    ring_close(&ring);
    return true;
}

/* ---- orders to the supervisor, and their progress ---- */

/* NULL: refused, because there are too many. */
static struct node_request *add(struct controller_link *requester, uint64_t requester_number) {
    struct controller_process *p = process_of(requester);
    unsigned count = 0;
    for (const struct node_request *r = p->node_requests; r; r = r->next)
        count++;
    if (count == NODE_REQUESTS_MAX) {
        controller_refuse(requester, requester_number, ERR_BUSY,
                          "too many requests to nodes in progress; try again");
        return NULL;
    }
    struct node_request *r = xcalloc(1, sizeof *r);
    *r = (struct node_request){.own_number = p->controller.next_request++,
                               .requester = requester->id,
                               .requester_number = requester_number,
                               .next = p->node_requests};
    p->node_requests = r;
    return r;
}

/* Removes it from the list. NULL: not found. */
static struct node_request *remove_request(struct controller_process *p, uint64_t own_number) {
    struct node_request **at = &p->node_requests, *r;
    while (*at && (*at)->own_number != own_number)
        at = &(*at)->next;
    r = *at;
    if (r)
        *at = r->next;
    return r;
}

static void order_supervisor(struct controller_link *l, uint64_t number, enum child_order_kind kind,
                             unsigned flags, const char *binary, uint64_t token) {
    struct controller_process *p = process_of(l);
    struct node_request *r = add(l, number);
    if (r && child_order(p->child, kind, flags, binary, r->own_number, token) != ERR_OK) {
        controller_refuse(l, number, ERR_TOO_LARGE, "the path of the binary is too long");
        free(remove_request(p, r->own_number));
    }
}

static void reply_operation(struct controller_link *l, uint64_t number, uint64_t id, const char *state,
                            const char *text) {
    RESPOND(l, number, OPERATION_SHOW,
            .operation_show = NEW(operation_info, .id = id, .state = (char *)state, .text = (char *)text));
}

void node_requests_ordered(struct controller_process *p, const struct child_ordered *answer) {
    struct node_request *r = remove_request(p, answer->number);
    struct controller_link *l = r ? controller_link_by_id(&p->controller, r->requester) : NULL;
    if (l && answer->code)
        controller_refuse(l, r->requester_number, answer->code, answer->text);
    else if (l)
        reply_operation(l, r->requester_number, answer->operation, state_word(STATE_RUNNING), "");
    free(r);
}

/* False: no reply was sent, because there is no progress. */
static bool reply_progress(struct controller_link *l, uint64_t number, uint64_t id, const char *seen) {
    static struct board_view board;
    const struct board_operation *o = &board.operation;
    if (!child_board(process_of(l)->child, &board))
        return false;
    if (o->id != id)
        controller_refuse(l, number, ERR_NOT_FOUND, "operation not found, or a later one has started");
    else if (seen && state_is(o->state, STATE_RUNNING) && strcmp(o->text, seen) == 0)
        return false;
    else
        reply_operation(l, number, id, o->state, o->text);
    return true;
}

static void on_operation(struct controller_link *l, uint64_t number, const Mr__NodeOperation *m) {
    if (reply_progress(l, number, m->operation, m->seen))
        return;
    struct node_request *r = add(l, number);
    if (!r)
        return;
    r->operation = m->operation;
    r->until = loop_now(process_of(l)->loop) + NODE_PROGRESS_US;
    snprintf(r->seen, sizeof r->seen, "%s", m->seen);
}

static void on_events(struct controller_link *l, uint64_t number, const Mr__NodeEventsGet *m) {
    bool waits = m->after && m->wait_us > 0;
    struct node_request *r = reply_events(l, number, m->after, m->count, !waits) ? NULL : add(l, number);
    if (!r)
        return;
    usec_t now = loop_now(process_of(l)->loop);
    r->events_after = m->after;
    r->events_count = m->count;
    r->check_at = now + NODE_EVENTS_CHECK_US;
    r->until = now + (m->wait_us < NODE_PROGRESS_US ? m->wait_us : NODE_PROGRESS_US);
}

/* True: a reply was sent. */
static bool try_reply(struct controller_link *l, struct node_request *r, usec_t now) {
    if (r->relayed_to && (now >= r->until || !controller_link_by_id(l->controller, r->relayed_to))) {
        controller_refuse(l, r->requester_number, ERR_UNAVAILABLE, TEXT_NO_ANSWER);
        return true;
    }
    if (r->operation)
        return reply_progress(l, r->requester_number, r->operation, now < r->until ? r->seen : NULL);
    if (!r->events_after || (now < r->check_at && now < r->until))
        return false;
    r->check_at = now + NODE_EVENTS_CHECK_US;
    return reply_events(l, r->requester_number, r->events_after, r->events_count, now >= r->until);
}

void node_requests_tick(struct controller_process *p) {
    usec_t now = loop_now(p->loop);
    for (struct node_request **at = &p->node_requests, *r; (r = *at);) {
        struct controller_link *l = controller_link_by_id(&p->controller, r->requester);
        if (l && !try_reply(l, r, now)) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        free(r);
    }
}

/* ---- connections: peering/roster.h ---- */

static struct controller_link *link_at(struct controller_process *p, uint64_t id) {
    uint64_t link = p->seat_links[id % 2][id / ROSTER_SEAT_IDS];
    return link ? controller_link_by_id(&p->controller, link) : NULL;
}

/* The first id of the process that has this one, or else of the next process of its kind; 0: none. */
static uint64_t first_id_from(struct controller_process *p, uint64_t id) {
    for (uint64_t seat = id / ROSTER_SEAT_IDS; seat < TREE_CHILDREN_MAX; seat++)
        if (link_at(p, seat * ROSTER_SEAT_IDS + id % 2))
            return seat * ROSTER_SEAT_IDS + 2 - id % 2;
    return 0;
}

static void relay(struct controller_link *l, uint64_t number, const Mr__Request *m, uint64_t id) {
    struct controller_process *p = process_of(l);
    uint64_t first = first_id_from(p, id);
    struct node_request *r = first ? add(l, number) : NULL;
    if (r) {
        Mr__Request relayed = *m;
        relayed.request = r->own_number;
        r->relayed_to = link_at(p, first)->id;
        r->next_seat = first_id_from(p, first + ROSTER_SEAT_IDS);
        r->until = loop_now(p->loop) + NODE_RELAY_US;
        frame_send_request(link_at(p, first)->link, &relayed, NULL, 0);
    }
    if (first)
        return;
    if (id == 0)
        controller_refuse(l, number, ERR_UNAVAILABLE, TEXT_NO_ANSWER);
    else if (m->what_case == MR__REQUEST__WHAT_CONNECTION_LIST) /* amqp dials with its first connection */
        RESPOND(l, number, CONNECTIONS, .connections = NEW(connections, .n_items = 0));
    else
        controller_refuse(l, number, ERR_NOT_FOUND, "connection not found");
}

void node_requests_answered(struct controller_process *p, Mr__Response *m) {
    struct node_request *r = m ? remove_request(p, m->request) : NULL;
    struct controller_link *l = r ? controller_link_by_id(&p->controller, r->requester) : NULL;
    if (l && m->what_case == MR__RESPONSE__WHAT_CONNECTIONS && !m->connections->next)
        m->connections->next = r->next_seat;
    if (l)
        controller_respond(l, r->requester_number, m);
    free(r);
}

/* ---- all requests ---- */

void node_requests_serve(void *host, struct controller_link *l, uint64_t number, const Mr__Request *m) {
    switch (m->what_case) {
    case MR__REQUEST__WHAT_NODE_DEATHS:
        reply_deaths(l, number);
        break;
    case MR__REQUEST__WHAT_NODE_EVENTS:
        on_events(l, number, m->node_events);
        break;
    case MR__REQUEST__WHAT_NODE_RELOAD:
        order_supervisor(l, number, CHILD_ORDER_RELOAD, 0, "", m->node_reload->token);
        break;
    case MR__REQUEST__WHAT_NODE_UPGRADE:
        order_supervisor(l, number, CHILD_ORDER_UPGRADE, m->node_upgrade->closes ? CHILD_ORDER_CLOSES : 0,
                         m->node_upgrade->binary, m->node_upgrade->token);
        break;
    case MR__REQUEST__WHAT_NODE_OPERATION:
        on_operation(l, number, m->node_operation);
        break;
    case MR__REQUEST__WHAT_EXCHANGE_TRAFFIC:
        traffic_serve(host, l, number, m->exchange_traffic->exchange);
        break;
    case MR__REQUEST__WHAT_CONNECTION_COUNT:
        connection_counts_serve(host, l, number, m);
        break;
    case MR__REQUEST__WHAT_CONNECTION_LIST:
        relay(l, number, m, m->connection_list->from);
        break;
    case MR__REQUEST__WHAT_CONNECTION_CLOSE:
    case MR__REQUEST__WHAT_CONNECTION_CLOSE_OWN:
        relay(l, number, m, m->connection_close->id);
        break;
    default:
        controller_refuse(l, number, ERR_INVALID, TEXT_NEWER_REQUEST);
    }
}

void node_requests_close(struct controller_process *p) {
    while (p->node_requests) {
        struct node_request *r = p->node_requests;
        p->node_requests = r->next;
        free(r);
    }
}
