// SPDX-License-Identifier: Apache-2.0
/* Tells the program what is going on: notices and counters. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "client/lib/client.h"

/* Late settlements beyond this many in one turn are only counted. The other kinds are bounded by their
 * causes: one for each session, consumer or delivery. */
enum { NOTICES_QUEUED_MAX = 1024 };

void notice_run(mr_client *c, int kind, const mr_error *detail) {
    client_lock(c);
    mr_notice notice = c->notice;
    client_unlock(c);
    if (notice)
        notice(c->notice_ctx, kind, detail);
}

static void notice_push(mr_client *c, int kind, const mr_error *detail) {
    if (!c->notice)
        return;
    callback_push(c, callback_copy(&(struct callback){.notice = kind, .error = *detail}));
    client_kick(c);
}

void notice_connected(mr_client *c) {
    mr_error detail;
    c->counts.sessions++;
    c->disconnected = MR_OK;
    error_set(&detail, MR_OK, "connected to %.200s", c->session->address);
    notice_push(c, MR_NOTICE_CONNECTED, &detail);
}

void notice_disconnected(mr_client *c, int code) {
    mr_error detail;
    if (c->session || c->disconnected == code || (c->disconnected && code == MR_ECLOSED))
        return;
    c->disconnected = code;
    error_set(&detail, code, "%s", c->trouble);
    notice_push(c, MR_NOTICE_DISCONNECTED, &detail);
}

void notice_consumer_ended(const mr_consumer *k) {
    mr_error detail;
    if (!k->opened || k->stopped || k->leaving || k->orphan || k->role == ROLE_REPLIES ||
        k == replies_owner(k->client))
        return;
    if (k->role == ROLE_OWNER)
        error_set(&detail, k->end.code, "temporary mailbox '%s': %s", k->mailbox, k->end.text);
    else if (k->reader)
        error_set(&detail, k->end.code, "reader of mailbox '%s': %s", k->mailbox, k->end.text);
    else
        error_set(&detail, k->end.code, "mailbox '%s', subscription '%s': %s", k->mailbox, k->subscription,
                  k->end.text);
    notice_push(k->client, MR_NOTICE_CONSUMER_ENDED, &detail);
}

void notice_too_late(const struct settlement *item) {
    const struct run *r = item->run;
    mr_client *c = r->consumer->client;
    mr_error detail;
    c->counts.too_late += item->count;
    for (uint32_t i = 0; c->notice && i < item->count; i++) {
        if (c->callbacks_pushed - c->callbacks_done >= NOTICES_QUEUED_MAX)
            return;
        error_set(&detail, MR_ETOOLATE, "mailbox '%s', message %" PRIu32 "/%" PRIu64 ": %s",
                  r->consumer->mailbox, r->partition, r->first_offset + item->first + i,
                  err_text(ERR_TOO_LATE));
        notice_push(c, MR_NOTICE_SETTLE_TOO_LATE, &detail);
    }
}

void notice_overtaken(const struct run *r, uint64_t skipped) {
    mr_error detail;
    if (skipped > r->first_offset)
        error_set(&detail, MR_ETOOLATE,
                  "mailbox '%s', partition %" PRIu32
                  ": messages were lost, and new ones have their offsets from %" PRIu64 " on",
                  r->consumer->mailbox, r->partition, r->first_offset);
    else
        error_set(&detail, MR_ETOOLATE,
                  "mailbox '%s', partition %" PRIu32 ": the messages at offsets %" PRIu64 " to %" PRIu64
                  " were removed before they were read",
                  r->consumer->mailbox, r->partition, r->first_offset - skipped, r->first_offset - 1);
    notice_push(r->consumer->client, MR_NOTICE_READER_OVERTAKEN, &detail);
}

void notice_publish_failed(mr_client *c, const char *target, const mr_error *error) {
    mr_error detail;
    error_set(&detail, error->code, "%s: %s", target, error->text);
    detail.advice = error->advice;
    client_lock(c);
    if (!c->unseen++)
        c->first_unseen = detail;
    c->unseen_maybe |= detail.advice == MR_MAYBE;
    client_unlock(c);
    notice_run(c, MR_NOTICE_PUBLISH_FAILED, &detail);
}

int mr_client_count(mr_client *c, mr_client_counters *counters, mr_error *error) {
    error_clear(error);
    int code = client_check(c, error);
    if (code != MR_OK)
        return code;
    if (!counters)
        return argument_check(counters, "counters", error);
    size_t size = counters->struct_size;
    if (size < sizeof size)
        return error_set(error, MR_EINVALID, "counters: struct_size is %zu, expected the size of the struct",
                         size);
    client_lock(c);
    mr_client_counters now = {.struct_size = size,
                              .connected = session_is_open(c),
                              .reconnects = c->counts.sessions - (c->counts.sessions > 0),
                              .stored = c->counts.stored,
                              .failed = c->counts.failed,
                              .buffered_bytes = c->buffered,
                              .delivered = c->counts.delivered,
                              .too_late = c->counts.too_late};
    if (now.connected)
        snprintf(now.server, sizeof now.server, "%.127s", c->session->address);
    client_unlock(c);
    memset(counters, 0, size);
    memcpy(counters, &now, MIN(size, sizeof now));
    return MR_OK;
}
