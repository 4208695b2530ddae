// SPDX-License-Identifier: Apache-2.0
/* The state that all consumers of a client share, and what client.c asks about it. */
#include <stdlib.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"

enum { OWN_TURNS_PER_LEASE = 4, BORROWED_TURNS_PER_LEASE = 32 }; /* of an idle client */
#define IDLE_PAUSE_USEC_MIN (20 * USEC_MS)

/* This much of a close's timeout is kept for consumers to leave, in case a publish hangs. */
#define LEAVING_USEC_MAX (1 * USEC_S)
enum { LEAVING_PART = 4 };

usec_t consumers_leave_by(usec_t deadline, usec_t now) {
    return deadline - MIN((deadline - now) / LEAVING_PART, LEAVING_USEC_MAX);
}

void client_consuming_new(mr_client *c) {
    c->consuming = xcalloc(1, sizeof *c->consuming);
}

void client_consuming_free(mr_client *c) {
    CHECK(!c->consuming->consumers); /* each holds a reference to the client */
    free(c->consuming);
}

void consumer_tick_by(mr_consumer *k, usec_t at) {
    if (k->state != CONSUMER_ENDED)
        client_timer_advance(k->client, &k->timer, TIMER_OF_CONSUMER, at);
}

/* Only the previous turn shows how long a delivery may have waited in the socket, so an idle client makes
 * turns too. On a borrowed loop, each lease counts from that turn. */
usec_t consumers_idle_pause(const mr_client *c) {
    const struct client_consuming *all = c->consuming;
    if (!all->live || !all->shortest_ack_timeout || all->has_proxies)
        return USEC_NEVER;
    usec_t turns = turns_are_borrowed(c) ? BORROWED_TURNS_PER_LEASE : OWN_TURNS_PER_LEASE;
    return MAX(all->shortest_ack_timeout / turns, IDLE_PAUSE_USEC_MIN);
}

void consumers_note_turn(mr_client *c, usec_t now) {
    c->consuming->turn_at = now;
    usec_t pause = consumers_idle_pause(c);
    if (pause != USEC_NEVER)
        client_wake(c, now + pause);
}

void consumer_on_timer(struct heap_node *timer, usec_t now) {
    mr_consumer *k = (void *)((char *)timer - offsetof(mr_consumer, timer));
    CHECK(k->state != CONSUMER_ENDED);
    consumer_tick(k, now);
}

usec_t consumers_acks_due(const mr_client *c, usec_t now) {
    return c->consuming->dirty && now < c->consuming->acks_at ? c->consuming->acks_at : USEC_NEVER;
}

/* The promoted site knows none of the deliveries. */
void consumers_follow_promotion(mr_client *c) {
    for (mr_consumer *k = c->consuming->consumers; k; k = k->hh.next) {
        if (k->reader) /* its positions hold in both sites, but only for the same mailbox */
            continue;
        k->mailbox_id = 0; /* a lost mailbox may have been declared again */
        runs_outdate(k);
    }
}

bool consumers_await_gateway(const mr_client *c) {
    return c->consuming->settles || c->consuming->asking || c->consuming->fetches;
}

bool consumers_ended(const mr_client *c) {
    return !c->consuming->live;
}

void consumers_fill_counters(const mr_client *c, mr_client_counters *out) {
    out->delivered = c->consuming->delivered;
    out->too_late = c->consuming->too_late;
}
