// SPDX-License-Identifier: Apache-2.0
/*
 * Request and reply. A request waits in the router until the mailbox for its reply exists (reply_mailbox.c).
 * If that mailbox is stored and gets lost, its requests fail, and the next one creates another.
 *
 * The reply to a request for a mailbox with durability none stays in memory too, if repeat.c keeps a copy.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/reply/reply_private.h"
#include "client/lib/session/session.h"

#define CORRELATION_ID "correlation-id"

enum { REQUESTS_MAX = 65536 };

static void request_release(struct request *r) {
    if (!r->has_ended || r->publishing || r->looks_up)
        return;
    free(r->failure);
    free(r);
}

static void request_end(struct request *r, mr_message *reply, int code, const char *text) {
    CHECK(r->callback);
    HASH_DEL(r->client->replies->requests, r);
    r->callback->reply = reply;
    error_set(&r->callback->error, code, "%s", text);
    if (code && r->is_repeated)
        r->callback->error.advice = MR_MAYBE;
    callback_push(r->client, r->callback);
    r->callback = NULL;
    r->has_ended = true;
    repeat_forget(r);
    request_release(r);
}

void replies_fail_all(mr_client *c, int code, const char *text) {
    struct request *r, *next;
    if (!c->replies)
        return;
    HASH_ITER(hh, c->replies->requests, r, next) {
        request_end(r, NULL, code, text);
    }
}

void replies_free(mr_client *c) {
    free(c->replies);
}

static void tick_by(mr_client *c, usec_t at) {
    if (at < c->replies->due_at)
        c->replies->due_at = at;
    client_wake(c, c->replies->due_at);
}

void replies_tick(mr_client *c, usec_t now) {
    struct request *r, *next;
    if (!c->replies)
        return;
    repeat_tick(c, now);
    if (now < c->replies->due_at) {
        client_wake(c, c->replies->due_at);
        return;
    }
    c->replies->due_at = USEC_NEVER;
    HASH_ITER(hh, c->replies->requests, r, next) {
        if (now < r->callback->until) {
            tick_by(c, r->callback->until);
        } else if (!r->publishing) { /* otherwise the publish ends now, and knows the cause */
            struct callback *b = r->callback;
            mr_error why;
            error_set(&why, MR_ETIMEOUT, "timed out: no reply to the request%s", while_unreachable(c));
            request_end(r, NULL, why.code, why.text);
            b->error.advice = MR_MAYBE;
        }
    }
}

/* --- the mailbox for the reply --------------------------------------------------- */

static void on_looked_up(void *ctx, const mr_error *error) {
    struct request *r = ctx;
    mr_client *c = r->client;
    client_lock(c);
    r->looks_up = false;
    if (error && !r->failure)
        r->failure = memcpy(xmalloc(sizeof *error), error, sizeof *error);
    request_release(r);
    client_kick(c);
    client_unlock(c);
}

/* False: the durability of the target is not known yet, or *error says why it never will be. */
static bool keep_copy_if_needed(struct request *r, mr_error *error) {
    mr_client *c = r->client;
    enum keeping keeping = mailbox_keeping(c, r->target);
    bool waits = keeping == KEEPING_UNKNOWN && c->replies->stored.state != REPLIES_OPEN;
    if (waits && r->failure)
        *error = *r->failure;
    else if (waits && !r->looks_up)
        r->looks_up = mailbox_find_later(c, r->target, r->until, on_looked_up, r, error) == MR_OK;
    else if (!waits && keeping != KEEPING_IN_MEMORY)
        repeat_forget(r);
    return !waits;
}

const char *request_reply_to(struct request *r, mr_error *error) {
    error->code = MR_OK;
    if (r->has_ended) {
        error_set(error, MR_ECANCELLED, "the request has ended");
        return NULL;
    }
    if (r->target && !r->is_repeated && !keep_copy_if_needed(r, error))
        return NULL;
    r->reply_to = reply_mailbox_choose(r->client, r->target != NULL, r->since, error);
    r->doubt = DOUBT_NONE;
    if (r->reply_to == &r->client->replies->stored)
        repeat_forget(r);
    return r->reply_to ? r->reply_to->name : NULL;
}

void replies_ended(mr_client *c, const mr_consumer *k, const mr_error *why) {
    const struct reply_mailbox *box = reply_mailbox_ended(c, k, why);
    bool is_deleted = why->code == MR_ENOTFOUND;
    struct request *r, *next;
    HASH_ITER(hh, c->replies->requests, r, next) {
        if (r->reply_to != box)
            continue;
        if (is_deleted && r->target && !c->stopping)
            repeat_doubt(r, DOUBT_CERTAIN);
        else
            request_end(r, NULL, is_deleted ? MR_EUNKNOWN : why->code, why->text);
    }
}

void replies_take(mr_client *c, mr_consumer *k) {
    mr_message *m;
    while ((m = reply_consumer_next(k))) {
        struct request *r = NULL;
        size_t size;
        const void *id = mr_message_header_get(m, CORRELATION_ID, &size);
        if (id)
            HASH_FIND(hh, c->replies->requests, id, size, r);
        reply_consumer_ack(m, r != NULL); /* nobody awaits a late reply, or a second one */
        if (!r)
            continue;
        mr_message_payload(m, &size);
        repeat_note_reply(r, size);
        request_end(r, m, MR_OK, "");
    }
}

/* --- requests -------------------------------------------------------------------- */

void request_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct request *r = ctx;
    mr_client *c = r->client;
    client_lock(c);
    r->publishing = false;
    /* If the target refuses a repetition, an earlier attempt may still get its reply. */
    bool may_be_answered = !error || (r->is_repeated && (r->reply_to || error->code == MR_ETIMEOUT));
    if (r->has_ended) {
        request_release(r);
    } else if (!may_be_answered) {
        request_end(r, NULL, r->is_repeated ? MR_EUNKNOWN : error->code, error->text);
        client_kick(c);
    } else {
        r->receipt = receipt ? *receipt : (mr_receipt){.offset = UINT64_MAX};
        if (r->doubt)
            repeat_doubt(r, r->doubt);
        if (r->until < c->replies->due_at) {
            tick_by(c, r->until);
            client_kick(c);
        }
    }
    client_unlock(c);
}

usec_t request_ttl(usec_t deadline) {
    usec_t left = deadline - clock_now();
    if (left >= ATTRIBUTE_US_MAX - USEC_MS)
        return 0;
    return (MAX(left, 0) / USEC_MS + 1) * USEC_MS;
}

static int replies_new(mr_client *c, mr_error *error) {
    uint8_t random[16];
    if (consumer_draw_id(random, error) != MR_OK)
        return MR_EIO;
    c->replies = xcalloc(1, sizeof *c->replies);
    c->replies->last_id = get_u64(random);
    return MR_OK;
}

/* With the lock. */
static int request_start(mr_client *c, const char *exchange, const char *name, struct outgoing *o,
                         const struct callback *callback, mr_error *error) {
    int code = c->replies ? MR_OK : replies_new(c, error);
    struct replies *all = c->replies;
    if (code == MR_OK)
        code = outgoing_wait(c, o, 1, error);
    if (code == MR_OK && HASH_COUNT(all->requests) >= REQUESTS_MAX)
        code = error_set(error, MR_EBUSY, "too many requests wait for a reply, at most %d", REQUESTS_MAX);
    if (code == MR_OK)
        code = reply_mailbox_name(c, &all->stored, error);
    if (code != MR_OK)
        return code;
    usec_t ttl = request_ttl(callback->until);
    if (ttl && (!o->attributes.ttl || ttl < o->attributes.ttl))
        o->attributes.ttl = ttl;
    struct request *r = xmalloc(sizeof *r);
    *r = (struct request){.client = c, .since = clock_now(), .until = callback->until, .publishing = true};
    snprintf(r->id, sizeof r->id, "%016" PRIx64, ++all->last_id);
    outgoing_header(o, REPLY_TO, all->stored.name, strlen(all->stored.name)); /* as long as the final one */
    outgoing_header(o, CORRELATION_ID, r->id, strlen(r->id));
    o->entry.published = request_published;
    o->entry.ctx = o->request = r;
    if (!exchange)
        repeat_prepare(r, name, o, ttl);
    code = router_publish(c, exchange, name, o, error);
    if (code != MR_OK) {
        r->publishing = false;
        r->has_ended = true;
        repeat_forget(r);
        request_release(r);
        return code;
    }
    r->callback = callback_copy(callback);
    HASH_ADD_STR(all->requests, id, r);
    tick_by(c, callback->until);
    return MR_OK;
}

int mr_request_async(mr_client *client, const char *exchange, const char *name, const mr_publication *request,
                     int64_t timeout_ms, mr_replied replied, void *ctx, mr_error *error) {
    struct callback callback = {.replied = replied, .ctx = ctx};
    struct outgoing o;
    int code = outgoing_read(client, request, timeout_ms, 0, &o, error);
    if (code == MR_OK && !replied)
        code = argument_check(NULL, "replied", error);
    if (code == MR_OK && !exchange)
        code = address_check(name, error);
    if (code == MR_OK)
        code = deadline_of(client, timeout_ms, &callback.until, error);
    if (code == MR_OK) {
        client_lock(client);
        code = request_start(client, exchange, name, &o, &callback, error);
        client_unlock(client);
    }
    encoder_free(&o.deaths);
    return code;
}

static void on_replied(void *ctx, mr_message *reply, const mr_error *error) {
    struct waiter *w = ctx;
    w->reply = reply;
    w->free_reply = mr_message_free;
    if (error)
        w->error = *error;
    waiter_done(w);
}

int mr_request(mr_client *client, const char *exchange, const char *name, const mr_publication *request,
               int64_t timeout_ms, mr_message **reply, mr_error *error) {
    usec_t deadline;
    if (!reply)
        return argument_check(reply, "reply", error);
    *reply = NULL;
    int code = client_wait_start(client, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    struct waiter *w = waiter_new();
    code = mr_request_async(client, exchange, name, request, timeout_ms, on_replied, w, error);
    if (code != MR_OK) {
        waiter_drop(w);
    } else if (!waiter_wait(w, deadline + CLIENT_GRACE_USEC)) {
        code = error_set(error, MR_EUNKNOWN, TEXT_BLOCKED ": the request may have been processed");
    } else {
        code = w->error.code;
        *reply = w->reply;
        w->reply = NULL;
        if (error)
            *error = w->error;
    }
    waiter_drop(w);
    return code;
}

/* --- replies --------------------------------------------------------------------- */

/*
 * A reply goes to the virtual host of its request. A requester that uses this library is in none, so a reply
 * to "amq.gen.*" that finds no mailbox there gets a second attempt outside.
 */
struct reply {
    mr_client *client;
    mr_published published; /* the program's */
    void *ctx;
    struct batch_builder message; /* for the second attempt; empty: there is none */
    bool second;
    char queue[ROUTE_NAME_BYTES];
};

static void reply_free(struct reply *r) {
    batch_builder_free(&r->message);
    free(r);
}

static void on_reply_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct reply *r = ctx;
    mr_client *c = r->client;
    struct entry e = *entry_completing(c);
    mr_error cancelled;
    bool gone = error && (error->code == MR_ENOROUTE || (r->second && error->code == MR_EDENIED));
    if (gone && r->message.count && !r->second) {
        client_lock(c);
        r->second = !c->closed;
        if (r->second) {
            struct outgoing o = {.entry = e};
            outgoing_decode(&r->message, &o);
            router_publish_again(c, "amq.default", r->queue, &o);
        }
        client_unlock(c);
        if (r->second)
            return;
        error_set(&cancelled, MR_ECANCELLED, TEXT_CLOSED);
        error = &cancelled;
        gone = false;
    }
    e.published = r->published;
    e.ctx = r->ctx;
    e.inner = false;
    if (gone)
        entry_complete(c, &e, &(mr_receipt){.offset = UINT64_MAX}, NULL, NULL);
    else
        entry_complete(c, &e, receipt, error, entry_completing_target(c));
    reply_free(r);
}

static int reply_address(const mr_message *request, char queue[ROUTE_NAME_BYTES], mr_error *error) {
    char decoded[ROUTE_NAME_BYTES];
    size_t size;
    const char *to = mr_message_header_get(request, REPLY_TO, &size);
    if (!to || !size || size >= ROUTE_NAME_BYTES || memchr(to, 0, size))
        return error_set(error, MR_EINVALID, "the request has no header '" REPLY_TO "' that names a mailbox");
    memcpy(queue, to, size);
    queue[size] = 0;
    if (route_queue_of_path(queue, decoded))
        memcpy(queue, decoded, strlen(decoded) + 1);
    return MR_OK;
}

static int reply_start(struct reply *r, const mr_message *request, struct outgoing *o, mr_error *error) {
    mr_client *c = r->client;
    char exchange[NAME_BYTES_MAX + 1];
    const char *from = mr_message_mailbox(request);
    size_t size, prefix_size = route_prefix_size(from);
    mr_error why;
    const void *id = mr_message_header_get(request, CORRELATION_ID, &size);
    if (id)
        outgoing_header(o, CORRELATION_ID, id, size);
    snprintf(exchange, sizeof exchange, "%.*samq.default", (int)prefix_size, from);
    o->entry.inner = true;
    o->entry.published = on_reply_published;
    o->entry.ctx = r;
    client_lock(c);
    int code = outgoing_fits(c, o, &why);
    if (code == MR_OK && prefix_size && strncmp(r->queue, "amq.gen.", strlen("amq.gen.")) == 0)
        outgoing_encode(o, &r->message);
    if (code == MR_OK)
        code = router_publish(c, exchange, r->queue, o, &why);
    if (code == MR_ENOROUTE) { /* on_reply_published decides what that means */
        entry_accept_failed(c, &o->entry, r->queue, &why);
        code = MR_OK;
    }
    client_unlock(c);
    return code == MR_OK ? MR_OK : error_set(error, code, "%s", why.text);
}

int mr_reply_async(mr_client *client, const mr_message *request, const mr_publication *reply,
                   int64_t timeout_ms, unsigned flags, mr_published published, void *ctx, mr_error *error) {
    struct outgoing o;
    if (!request)
        return argument_check(request, "request", error);
    struct reply *r = xmalloc(sizeof *r);
    *r = (struct reply){.client = client, .published = published, .ctx = ctx};
    int code = outgoing_read(client, reply, timeout_ms, flags, &o, error);
    if (code == MR_OK)
        code = reply_address(request, r->queue, error);
    if (code == MR_OK)
        code = reply_start(r, request, &o, error);
    if (code != MR_OK)
        reply_free(r);
    encoder_free(&o.deaths);
    return code;
}

int mr_reply(mr_client *client, const mr_message *request, const mr_publication *reply, int64_t timeout_ms,
             mr_error *error) {
    usec_t deadline;
    int code = client_wait_start(client, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    struct waiter *w = waiter_new();
    code = mr_reply_async(client, request, reply, timeout_ms, 0, publish_waited, w, error);
    return publish_wait(w, code, deadline, NULL, error);
}
