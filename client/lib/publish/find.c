// SPDX-License-Identifier: Apache-2.0
/* Looking up a mailbox for a program with an event loop. */
#include "base/xalloc.h"
#include "client/lib/publish/publish_private.h"

void finds_done(struct mailbox *m, const mr_error *error) {
    struct callback *list = m->finds, *b, *next;
    m->finds = NULL;
    LL_FOREACH_SAFE(list, b, next) {
        if (error && !b->asked) {
            LL_PREPEND(m->finds, b);
            continue;
        }
        if (error)
            b->error = *error;
        callback_push(m->client, b);
    }
}

void finds_fail_all(mr_client *c, int code, const char *text) {
    mr_error error;
    error_set(&error, code, "%s", text);
    for (struct mailbox *m = c->publishing->mailboxes; m; m = m->hh.next) {
        for (struct callback *b = m->finds; b; b = b->next)
            b->asked = true;
        finds_done(m, &error);
    }
}

void finds_tick(struct mailbox *m, usec_t now) {
    struct callback *b, *next;
    LL_FOREACH_SAFE(m->finds, b, next) {
        if (now < b->until) {
            mailbox_wake(m, b->until);
            continue;
        }
        LL_DELETE(m->finds, b);
        error_set(&b->error, MR_ETIMEOUT, TEXT_TIMED_OUT, waiting_for(m->client, &m->refusal));
        callback_push(m->client, b);
    }
}

int mailbox_find_later(mr_client *c, const char *name, usec_t deadline, mr_found found, void *ctx,
                       mr_error *error) {
    if (c->stopping)
        return error_set(error, MR_ECANCELLED, TEXT_CLOSING);
    struct mailbox *m = mailbox_find(c, "", name, error);
    if (!m)
        return error->code;
    struct callback *b = xcalloc(1, sizeof *b);
    b->done = found;
    b->ctx = ctx;
    b->until = deadline;
    LL_PREPEND(m->finds, b);
    if (m->state == MAILBOX_KNOWN) /* it may have been deleted since */
        mailbox_stale(m);
    mailbox_mark_dirty(m);
    mailbox_wake(m, deadline);
    client_kick(c);
    return MR_OK;
}

int mr_mailbox_find_async(mr_client *c, const char *mailbox, int64_t timeout_ms, mr_found found, void *ctx,
                          mr_error *error) {
    usec_t deadline;
    mr_error why;
    error_clear(error);
    int code = client_check(c, error);
    if (code == MR_OK)
        code = argument_check((const void *)(uintptr_t)found, "found", error);
    if (code == MR_OK)
        code = address_check(mailbox, error);
    if (code == MR_OK)
        code = deadline_of(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    code = mailbox_find_later(c, mailbox, deadline, found, ctx, &why);
    client_unlock(c);
    return code == MR_OK ? MR_OK : error_set(error, code, "%s", why.text);
}
