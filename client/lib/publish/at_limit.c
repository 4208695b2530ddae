// SPDX-License-Identifier: Apache-2.0
/*
 * Partitions whose publishers wait at a limit of their virtual host or mailbox. Connections of several hosts
 * can share a client, so such a wait marks only its host, and its retries get only a small part of the
 * session's window.
 */
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/reason.h"
#include "base/xalloc.h"
#include "client/lib/publish/publish_private.h"
#include "model/queue_names.h"

#define AT_LIMIT_USEC           (2 * USEC_S)     /* a mark outlasts the last refusal by this time */
#define AT_LIMIT_PAUSE_USEC_MAX (1500 * USEC_MS) /* so that a publisher finds new room within 2 s */

enum { RETRIES_WINDOW_PART = 8 };

struct limit_mark {
    char prefix[ROUTE_PREFIX_BYTES];
    usec_t until;
    UT_hash_handle hh;
};

static struct limit_mark *find(const mr_client *c, const char *stored_name) {
    struct limit_mark *mark;
    size_t size = route_prefix_size(stored_name);
    HASH_FIND(hh, c->publishing->limit_marks, stored_name, size, mark);
    return mark;
}

static bool lasts(const struct limit_mark *mark, usec_t now) {
    return now < mark->until;
}

/* Takes an expired mark out of the table, or else allocates one. */
static struct limit_mark *unused_mark(mr_client *c) {
    for (struct limit_mark *mark = c->publishing->limit_marks; mark; mark = mark->hh.next) {
        if (lasts(mark, loop_now(c->loop)))
            continue;
        HASH_DEL(c->publishing->limit_marks, mark);
        return memset(mark, 0, sizeof *mark);
    }
    return xcalloc(1, sizeof(struct limit_mark));
}

static struct limit_mark *mark_of(const struct mailbox *m) {
    struct limit_mark *mark = find(m->client, m->target);
    if (mark)
        return mark;
    mark = unused_mark(m->client);
    memcpy(mark->prefix, m->target, route_prefix_size(m->target));
    HASH_ADD_STR(m->client->publishing->limit_marks, prefix, mark);
    return mark;
}

void at_limit_note(struct partition *p) {
    p->at_limit = true;
    mark_of(p->mailbox)->until = loop_now(p->mailbox->client->loop) + AT_LIMIT_USEC;
}

bool at_limit_in(const mr_client *c, const char *prefix) {
    const struct limit_mark *mark = find(c, prefix);
    return mark && lasts(mark, clock_now());
}

bool at_limit_is_reason(uint32_t reason) {
    return reason == REASON_VHOST_FULL || reason == REASON_MUCH_WAITING;
}

bool at_limit_lets_retry(const struct batch *b) {
    const mr_client *c = b->mailbox->client;
    if (!b->partition->at_limit || !c->publishing->at_limit_bytes)
        return true;
    return c->publishing->at_limit_bytes + b->built.size <= session_limits(c)->window / RETRIES_WINDOW_PART;
}

/* Each retry sends the whole batch again. The pause grows with the wait, so a short wait stays short. Patient
 * batches have their own pace. */
usec_t at_limit_pause(const struct partition *p) {
    enum { RETRY_BYTES_A_USEC = 2 };
    const struct batch *b = p->sent;
    struct loop *loop = p->mailbox->client->loop;
    if (!p->at_limit || !b || batch_is_patient(b))
        return 0;
    usec_t by_size = (usec_t)b->built.size / RETRY_BYTES_A_USEC, waited = loop_now(loop) - b->first_sent;
    usec_t most = MIN(by_size, waited);
    usec_t pause = most / 2 + (usec_t)loop_random(loop, (uint64_t)most / 2 + 1);
    return MIN(pause, AT_LIMIT_PAUSE_USEC_MAX);
}

void at_limit_free(mr_client *c) {
    HASH_FREE_ALL(c->publishing->limit_marks, free);
}
