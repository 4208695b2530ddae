// SPDX-License-Identifier: Apache-2.0
/* The client as a publisher: its state, its part of each turn, and what it reports to the program. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/core/taken.h"
#include "client/lib/publish/publish_private.h"

void publisher_new(mr_client *c, const mr_client_options *o) {
    c->publishing = xcalloc(1, sizeof *c->publishing);
    c->publishing->any_id = o->flags & MR_CLIENT_ANY_ID;
    taken_start();
}

void publisher_free(mr_client *c) {
    mailboxes_free(c);
    at_limit_free(c);
    stalled_free(c);
    router_free(c);
    free(c->publishing->completions.items);
    free(c->publishing);
}

/* ---- turns ---- */

void mailbox_wake(struct mailbox *m, usec_t at) {
    client_timer_advance(m->client, &m->timer, TIMER_OF_MAILBOX, at);
}

void publisher_on_timer(struct heap_node *timer, usec_t now) {
    sender_tick((void *)((char *)timer - offsetof(struct mailbox, timer)), now);
}

void publisher_tick(mr_client *c, usec_t now) {
    batch_sweep(c, now);
    router_tick(c, now);
}

void publisher_pump(mr_client *c, usec_t now) {
    router_pump(c, now);
    sender_pump(c, now);
}

/* ---- changes of the session ---- */

void publisher_lost(mr_client *c) {
    sender_lost(c);
    router_lost(c);
}

/* The promoted site may lack batches that had a receipt, so the client continues as another producer. */
void publisher_follow_promotion(mr_client *c) {
    c->publishing->producer_salt = loop_random(c->loop, UINT64_MAX);
    for (struct mailbox *m = c->publishing->mailboxes; m; m = m->hh.next) {
        mailbox_set_producer(m);
        sender_start_anew(m);
    }
}

void publisher_leave(mr_client *c) {
    if (session_site_refusal(c))
        return;
    router_report(c, USEC_NEVER);
    mailboxes_leave(c);
}

/* ---- reports ---- */

bool publisher_awaits_gateway(const mr_client *c) {
    return c->publishing->batches || c->publishing->held_back;
}

bool publisher_is_idle(const mr_client *c) {
    return !c->publishing->backlog.open && !c->publishing->batches && !c->publishing->completing;
}

bool publisher_is_stalled(const mr_client *c) {
    return clock_now() < c->publishing->stalled_until;
}

void publisher_fill_counters(const mr_client *c, mr_client_counters *out) {
    out->stored = c->publishing->stored;
    out->failed = c->publishing->failed;
    out->buffered_bytes = c->publishing->buffered;
}

void notice_publish_failed(mr_client *c, const char *target, const mr_error *error) {
    mr_error detail;
    error_set(&detail, error->code, "%s: %s", target, error->text);
    detail.advice = error->advice;
    client_lock(c);
    if (!c->publishing->unseen)
        c->publishing->first_unseen = detail;
    if (c->publishing->unseen == c->publishing->reported)
        c->publishing->first_unreported = detail;
    c->publishing->unseen++;
    if (detail.advice == MR_MAYBE)
        c->publishing->first_unseen.advice = c->publishing->first_unreported.advice = MR_MAYBE;
    client_unlock(c);
    notice_run(c, MR_NOTICE_PUBLISH_FAILED, &detail);
}

static int failures_error(uint64_t count, const mr_error *first, mr_error *error) {
    if (!count)
        return MR_OK;
    error_set(error, first->code, "%" PRIu64 " message%s without a callback failed, first for %s", count,
              count == 1 ? "" : "s", first->text);
    if (error)
        error->advice = first->advice;
    return first->code;
}

int publisher_unseen_error(const mr_client *c, mr_error *error) {
    return failures_error(c->publishing->unseen, &c->publishing->first_unseen, error);
}

int publisher_report_failures(mr_client *c, uint64_t reported, mr_error *error) {
    mr_error first = c->publishing->first_unreported;
    if (first.code == MR_ETIMEOUT) /* from a flush, that code asks the program to wait longer */
        first.code = MR_EUNAVAILABLE;
    c->publishing->reported = c->publishing->unseen;
    return failures_error(c->publishing->unseen - reported, &first, error);
}

int mr_client_blocked(mr_client *c) {
    if (client_check(c, NULL) != MR_OK)
        return MR_OK;
    client_lock(c);
    if (c->publishing->blocked && clock_now() >= c->publishing->blocked_until)
        c->publishing->blocked = MR_OK;
    int code = c->publishing->blocked;
    client_unlock(c);
    return code;
}
