// SPDX-License-Identifier: Apache-2.0
/*
 * The cluster gives a consumer's messages to others soon after it has lost the consumer. So waiting messages
 * are in doubt when the connection ends, when the gateway is silent, and when the client has made no turn for
 * long.
 *
 * Runs in doubt leave the queue, and the program cannot take them. A strict extension checks each of them:
 *
 *   done              the lease has lasted. The run goes back to the queue, and nothing else changes.
 *   too late          another consumer has the messages, had them, or will get them. The run is released.
 *   already settled   the messages have ended without a later delivery, as after a last attempt.
 *                     This is their last copy, so the run goes back to the queue. With ordered keys
 *                     it is released, because later messages of its keys may have begun.
 *
 * New runs wait behind those of their partition. A partition without a leader holds up no other one.
 */
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"
#include "model/settings/settings.h"

#define WATCH_USEC (500 * USEC_MS)
#define GRACE_USEC (1 * USEC_S) /* the cluster waits this long for a consumer whose connection has ended */

/* Nobody else gets the messages of a reader, or the replies to this client's requests. */
static bool has_rivals(const mr_consumer *k) {
    return !k->reader && k->role == ROLE_PROGRAM;
}

static void hold_back(mr_consumer *k, struct run *r, enum run_doubt doubt) {
    if (!k->doubt.partitions)
        k->doubt.partitions = xcalloc(MAILBOX_PARTITIONS_MAX, sizeof *k->doubt.partitions);
    k->doubt.partitions[r->partition % MAILBOX_PARTITIONS_MAX] = true;
    k->doubt.has_unasked |= doubt == DOUBT_UNASKED;
    r->doubt = doubt;
}

static void enqueue(mr_consumer *k, struct run *r) {
    r->doubt = DOUBT_NONE;
    DL_APPEND2(k->queue, r, queue_prev, queue_next);
    if (k->doubt.watch_at)
        return;
    k->doubt.watch_at = loop_now(k->client->loop) + WATCH_USEC;
    consumer_tick_by(k, k->doubt.watch_at);
}

/* ---- the beginning of a doubt ---- */

void doubt_begin(mr_consumer *k) {
    if (!has_rivals(k))
        return;
    struct run *older = k->queue;
    DL_CONCAT2(older, k->doubt.runs, queue_prev, queue_next);
    k->doubt.runs = older;
    k->queue = NULL;
    for (struct run *r = k->doubt.runs; r; r = r->queue_next) {
        order_leave_line(r);
        hold_back(k, r, r->doubt == DOUBT_ASKED ? DOUBT_ASKED : DOUBT_UNASKED);
    }
    consumer_update_fd(k);
    consumer_dirty(k);
    client_kick(k->client);
}

/* A program may take its fetched messages without waiting, and conclude from a failure that there are no
 * more. */
static bool heeds_suspicion(const mr_consumer *k) {
    return !(k->flags & MR_CONSUMER_PASSIVE);
}

/* The client's own thread has stood still for so long that the gateway may have given the client up, or that
 * deliveries may have used up much of their leases in the socket. */
static bool was_frozen(const mr_client *c, usec_t now) {
    usec_t standstill = now - c->consuming->turn_at;
    if (turns_are_borrowed(c))
        return false;
    return standstill > session_patience(c) / 2 || standstill / 2 > consumers_idle_pause(c);
}

/* The connection may have ended so long ago that others have the messages, and no turn has noticed that. */
static bool has_missed_loss(const mr_client *c, usec_t now) {
    return now - c->consuming->turn_at > GRACE_USEC && session_has_hung_up(c);
}

void doubt_if_frozen(mr_consumer *k, usec_t now) {
    const mr_client *c = k->client;
    if (!k->queue)
        return;
    bool is_suspect = was_frozen(c, now) && heeds_suspicion(k) && !client_in_turn(c);
    if (is_suspect || has_missed_loss(c, now))
        doubt_begin(k);
}

void consumers_begin_turn(mr_client *c, usec_t now) {
    bool is_lost = c->consuming->live && has_missed_loss(c, now);
    if (!is_lost && !was_frozen(c, now))
        return;
    for (mr_consumer *k = c->consuming->consumers; k; k = k->hh.next) {
        if (k->state != CONSUMER_READY || !has_rivals(k) || !(is_lost || heeds_suspicion(k)))
            continue;
        k->doubt.covers_arrivals = true;
        doubt_begin(k);
    }
}

/* During a job on a borrowed loop, nothing watches the connection, and one turn may not find its end. */
void doubt_note_settled(mr_consumer *k) {
    bool had_no_turn = k->is_on_loop && k->leases.active_at >= k->client->consuming->turn_at;
    if (had_no_turn && heeds_suspicion(k) && clock_now() - k->leases.active_at > GRACE_USEC)
        k->doubt.follows_long_job = true;
}

void doubt_watch(mr_consumer *k, usec_t now) {
    if (now >= k->doubt.watch_at) {
        bool is_watched = k->queue && has_rivals(k) && heeds_suspicion(k) && session_is_open(k->client);
        k->doubt.watch_at = is_watched ? now + WATCH_USEC : 0;
        if (is_watched && session_seems_silent(k->client, now))
            doubt_begin(k);
    }
    if (k->doubt.watch_at)
        consumer_tick_by(k, k->doubt.watch_at);
}

void doubt_admit(mr_consumer *k, struct run *r) {
    bool is_behind = k->doubt.runs && k->doubt.partitions[r->partition % MAILBOX_PARTITIONS_MAX];
    if (!is_behind && !k->doubt.covers_arrivals) {
        enqueue(k, r);
        return;
    }
    hold_back(k, r, k->doubt.covers_arrivals ? DOUBT_UNASKED : DOUBT_BEHIND);
    DL_APPEND2(k->doubt.runs, r, queue_prev, queue_next);
    consumer_dirty(k);
}

/* ---- the check ---- */

void doubt_ask(mr_consumer *k) {
    if (k->doubt.follows_long_job)
        doubt_begin(k);
    k->doubt.follows_long_job = false;
    if (!k->doubt.has_unasked)
        return;
    k->doubt.has_unasked = false;
    for (struct run *r = k->doubt.runs; r; r = r->queue_next) {
        if (r->doubt != DOUBT_UNASKED)
            continue;
        r->doubt = DOUBT_ASKED;
        settle_renew_waiting(r, true);
    }
}

void doubt_answered(struct run *r, int result) {
    mr_consumer *k = r->consumer;
    k->doubt.covers_arrivals = false;
    r->is_last_copy = result == MR_SETTLE_ALREADY && !k->ordered_keys;
    r->doubt = DOUBT_BEHIND;
}

void doubt_resolve(mr_consumer *k, usec_t now) {
    struct run *r, *next;
    bool has_lost_run = false;
    free(k->doubt.partitions);
    k->doubt.partitions = NULL;
    DL_FOREACH_SAFE2(k->doubt.runs, r, next, queue_next) {
        bool is_behind = k->doubt.partitions && k->doubt.partitions[r->partition % MAILBOX_PARTITIONS_MAX];
        if (is_behind || r->doubt != DOUBT_BEHIND) {
            hold_back(k, r, r->doubt);
            continue;
        }
        DL_DELETE2(k->doubt.runs, r, queue_prev, queue_next);
        enqueue(k, r);
        has_lost_run |= !r->is_last_copy && r->messages[r->next_index].lease.until <= now;
    }
    if (has_lost_run)
        surplus_return(k, 0);
    leases_review(k);
    consumer_notify(k);
}
