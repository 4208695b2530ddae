// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/mailboxes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <utlist.h>

#include "base/check.h"
#include "base/xalloc.h"

void queue_random_name(const char *prefix, char out[CHANNEL_TEXT_BYTES]) {
    uint64_t random[2];
    CHECK(getrandom(random, sizeof random, 0) == sizeof random);
    snprintf(out, CHANNEL_TEXT_BYTES, "%s%016" PRIx64 "%016" PRIx64, prefix, random[0], random[1]);
}

void queue_generate_name(const struct channel *ch, const char *prefix, char out[CHANNEL_TEXT_BYTES]) {
    queue_random_name(prefix, out);
    access_tag_name(ch->all->connection->client, ch->all->connection->user, out, CHANNEL_TEXT_BYTES);
}

/* ---- owned queues ---- */

static void owned_forget(struct channels *a, struct owned_queue *owned) {
    LL_DELETE(a->owned, owned);
    mr_temporary_close(owned->temporary, 0, NULL);
    free(owned);
}

void owned_queue_forget(struct call *call) {
    if (call->owned)
        owned_forget(call->all, call->owned);
    call->owned = NULL;
}

/* Also forgets those that have ended, because their names may belong to others now. */
bool owned_queue_find(struct declarer *d, const struct queue_mailbox *q) {
    struct call *call = (struct call *)((char *)d - offsetof(struct call, by));
    struct owned_queue *owned, *next;
    call->owned = NULL;
    LL_FOREACH_SAFE(call->all->owned, owned, next) {
        if (mr_temporary_error(owned->temporary, NULL) != MR_OK)
            owned_forget(call->all, owned);
        else if (strcmp(owned->mailbox, q->mailbox) == 0)
            call->owned = owned;
    }
    if (!q->exists)
        owned_queue_forget(call);
    return call->owned;
}

struct owned_queue *owned_queue_take(struct queue_request *r) {
    if (!r->temporary)
        return NULL;
    struct owned_queue *owned = xcalloc(1, sizeof *owned);
    owned->temporary = r->temporary;
    r->temporary = NULL;
    memcpy(owned->name, r->queue.name, sizeof owned->name);
    name_copy(owned->mailbox, r->queue.mailbox);
    return owned;
}

/* It stops when the cluster does not answer: the others are released in the background. */
static void run_delete_all(struct call *call) {
    for (int code = MR_OK; code != MR_ETIMEOUT && code != MR_EUNKNOWN && call->all->owned;) {
        struct owned_queue *owned = call->all->owned;
        call->all->owned = owned->next;
        code = mr_temporary_close(owned->temporary, MR_TIMEOUT_DEFAULT, NULL);
        free(owned);
    }
}

void owned_queues_delete(struct channels *a) {
    if (!a->owned)
        return;
    struct call *call = xcalloc(1, sizeof *call);
    call->run = run_delete_all;
    call_start(a, NULL, call);
}

void owned_queue_release(struct owned_queue *owned) {
    if (owned)
        mr_temporary_close(owned->temporary, 0, NULL);
    free(owned);
}
