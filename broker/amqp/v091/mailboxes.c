// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/mailboxes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <utlist.h>

#include "base/check.h"
#include "base/log.h"
#include "base/xalloc.h"

void queue_random_name(const char *prefix, char out[CHANNEL_TEXT_BYTES]) {
    uint64_t random[2];
    CHECK(getrandom(random, sizeof random, 0) == sizeof random);
    snprintf(out, CHANNEL_TEXT_BYTES, "%s%016" PRIx64 "%016" PRIx64, prefix, random[0], random[1]);
}

void queue_generate_name(const struct channel *ch, const char *prefix, char out[CHANNEL_TEXT_BYTES]) {
    queue_random_name(prefix, out);
    route_name_tag(out, CHANNEL_TEXT_BYTES, ch->all->connection->user);
}

/* ---- finding ---- */

static void owned_forget(struct channels *a, struct owned_queue *owned) {
    LL_DELETE(a->owned, owned);
    mr_temporary_close(owned->temporary, 0, NULL);
    free(owned);
}

void queue_forget(struct call *call, struct queue_mailbox *q) {
    if (q->owned)
        owned_forget(call->all, q->owned);
    q->owned = NULL;
}

/* Also forgets those that have ended, because their names may belong to others now. */
static struct owned_queue *owned_find(struct channels *a, const char *mailbox) {
    struct owned_queue *owned, *next, *found = NULL;
    LL_FOREACH_SAFE(a->owned, owned, next) {
        if (mr_temporary_error(owned->temporary, NULL) != MR_OK)
            owned_forget(a, owned);
        else if (strcmp(owned->mailbox, mailbox) == 0)
            found = owned;
    }
    return found;
}

bool queue_resolve(struct call *call, struct queue_mailbox *q) {
    char address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *found;
    route_address(call->all->prefix, q->name, address);
    enum { RESOLVE_MS = 30000 }; /* it waits for the end of an exclusive queue whose owner is lost */
    if (mr_mailbox_resolve(call->client, address, RESOLVE_MS, &found, &call->error) != MR_OK)
        return false;
    name_copy(q->mailbox, found->mailbox);
    name_copy(q->subscription, found->subscription);
    q->exists = found->settings;
    q->owned = owned_find(call->all, q->mailbox);
    if (found->settings)
        q->settings = *found->settings;
    else
        queue_forget(call, q);
    mr_info_free(found);
    return true;
}

bool queue_unlocked(struct call *call, const struct queue_mailbox *q) {
    const struct connection *c = call->all->connection;
    char method[FRAMING_NAME_BYTES];
    if (!q->exists || !q->settings.owner[0] || q->owned)
        return true;
    log_event(LOG_WARN, EVENT_DENIED, c->user,
              "user '%s' may not %s '%s', which is another connection's, from %s", c->user,
              framing_method_name(call->method, method), q->mailbox, c->stream.peer);
    call_fail(call, AMQP_RESOURCE_LOCKED,
              "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. Another connection owns it",
              q->name, c->vhost);
    return false;
}

bool queue_open(struct call *call, struct queue_mailbox *q) {
    if (!queue_resolve(call, q) || !queue_unlocked(call, q))
        return false;
    if (!q->exists)
        call_not_found(call, "queue", q->name);
    return q->exists;
}

bool queue_count(struct call *call, const struct queue_mailbox *q, struct queue_counts *out) {
    const mr_mailbox_info *info;
    *out = (struct queue_counts){0};
    if (mr_mailbox_show(call->client, q->mailbox, MR_TIMEOUT_DEFAULT, &info, &call->error) != MR_OK)
        return false;
    for (size_t i = 0; i < info->partitions_count; i++) {
        const mr_partition_info *p = info->partitions[i];
        out->incomplete |= p->no_reply || strcmp(p->state, "ok") != 0;
        out->scheduled += p->scheduled;
        for (size_t j = 0; j < p->subscriptions_count; j++) {
            const mr_subscription_state *s = p->subscriptions[j];
            if (strcmp(s->name, q->subscription[0] ? q->subscription : "default") != 0)
                continue;
            out->subscribed = true;
            out->ready += s->ready;
            out->delayed += s->delayed;
            if (out->consumers < s->consumers_count) /* each joins all partitions */
                out->consumers = (uint32_t)s->consumers_count;
        }
    }
    mr_info_free(info);
    return true;
}

/* ---- creating ---- */

static void create(struct call *call, const struct queue_mailbox *q, const mr_settings *s,
                   mr_temporary **owner) {
    if (owner)
        mr_temporary_open(call->client, q->mailbox, s, MR_TIMEOUT_DEFAULT, owner, &call->error);
    else
        mr_mailbox_create(call->client, q->mailbox, s, MR_TIMEOUT_DEFAULT, &call->error);
}

bool queue_create(struct call *call, struct queue_mailbox *q, const mr_settings *settings, bool exclusive) {
    mr_settings s = *settings;
    mr_temporary *temporary = NULL;
    mr_error *error = &call->error;
    memcpy(s.declared_name, q->name, sizeof s.declared_name);
    create(call, q, &s, exclusive ? &temporary : NULL);
    if (error->code == MR_EDENIED && route_is_default(s.dead_letter_exchange) && !s.dead_letter_key[0]) {
        /* the user may not publish to every queue that a message's own key could name */
        memcpy(s.dead_letter_key, q->name, sizeof s.dead_letter_key);
        create(call, q, &s, exclusive ? &temporary : NULL);
    }
    if (error->code == MR_OK && exclusive) {
        q->owned = xcalloc(1, sizeof *q->owned);
        q->owned->temporary = temporary;
        memcpy(q->owned->name, q->name, sizeof q->name);
        name_copy(q->owned->mailbox, q->mailbox);
    }
    return error->code == MR_OK;
}

/* ---- the end of owned queues ---- */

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
