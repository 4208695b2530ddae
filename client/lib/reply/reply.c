// SPDX-License-Identifier: Apache-2.0
/*
 * Request and reply. The first request creates the client's temporary mailbox; requests wait in the router
 * until it exists. If it is lost, the waiting requests fail, and the next one creates another.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/consume/consume.h"
#include "client/lib/publish/publish.h"
#include "client/lib/reply/reply.h"
#include "client/lib/session/session.h"
#include "wire/settings_message.h"

#define REPLY_TO       "reply-to"
#define CORRELATION_ID "correlation-id"

enum { REQUESTS_MAX = 65536, REPLIES_CREDIT = 1024 };

struct request {
    UT_hash_handle hh; /* in replies.requests, while it has a callback */
    mr_client *client;
    char id[17];
    struct callback *callback;
    bool publishing;
};

struct replies {
    enum { REPLIES_NONE, REPLIES_CREATING, REPLIES_OPEN } state;
    char mailbox[NAME_BYTES_MAX + 1];
    uint8_t owner_id[16], consumer_id[16];
    mr_temporary *owner; /* these two may have ended */
    mr_consumer *consumer;
    struct request *requests;
    usec_t due_at; /* none of them has an earlier deadline that is still to be handled */
    struct mailbox_settings settings;
};

static void request_end(struct request *r, mr_message *reply, int code, const char *text) {
    CHECK(r->callback);
    HASH_DEL(r->client->replies->requests, r);
    r->callback->reply = reply;
    error_set(&r->callback->error, code, "%s", text);
    callback_push(r->client, r->callback);
    r->callback = NULL;
    if (!r->publishing)
        free(r);
}

void replies_fail_all(mr_client *c, int code, const char *text) {
    struct request *r, *next;
    if (!c->replies)
        return;
    HASH_ITER(hh, c->replies->requests, r, next) {
        request_end(r, NULL, code, text);
    }
    router_fail(c, true, code, text);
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

/* --- the mailbox for replies ----------------------------------------------------- */

static void on_created(mr_client *c, const struct waiter *result);

static void request_mailbox(mr_client *c) {
    Mr__Settings wire;
    Mr__MailboxCreate what = MR__MAILBOX_CREATE__INIT;
    settings_fill_message(&c->replies->settings, &wire);
    what.name = c->replies->mailbox;
    what.settings = &wire;
    c->replies->state = REPLIES_CREATING;
    call_background(c, MR__REQUEST__WHAT_MAILBOX_CREATE, &what, on_created);
}

static void on_created(mr_client *c, const struct waiter *result) {
    struct replies *all = c->replies;
    bool unanswered = result->error.code == MR_ETIMEOUT || result->error.code == MR_EUNKNOWN;
    if (unanswered && all->requests && !c->stopping) { /* requests have their own deadlines */
        request_mailbox(c);
        return;
    }
    int code = result->error.code ? result->error.code : c->stopping ? MR_ECANCELLED : MR_OK;
    all->state = code ? REPLIES_NONE : REPLIES_OPEN;
    if (code) {
        replies_fail_all(c, code == MR_EUNKNOWN ? MR_ETIMEOUT : code,
                         result->error.code ? result->error.text : TEXT_CLOSING);
        return;
    }
    all->owner = temporary_attach(c, all->mailbox, all->owner_id);
    all->consumer = reply_consumer_open(all->owner, REPLIES_CREDIT, all->consumer_id);
    router_admit_requests(c, true);
}

void replies_ended(mr_client *c, const mr_error *why) {
    router_admit_requests(c, false);
    c->replies->state = REPLIES_NONE;
    replies_fail_all(c, why->code == MR_ENOTFOUND ? MR_EUNKNOWN : why->code, why->text);
}

static int replies_create(mr_client *c, mr_error *error) {
    struct replies *all = c->replies;
    if (all->owner) {
        reply_consumer_close(all->consumer, all->owner);
        all->owner = NULL;
    }
    settings_default(&all->settings);
    all->settings.durability = DURABILITY_WRITTEN;
    if (temporary_draw(all->owner_id, &all->settings, all->mailbox, error) != MR_OK ||
        consumer_draw_id(all->consumer_id, error) != MR_OK)
        return MR_EIO;
    route_name_tag(all->mailbox, sizeof all->mailbox, session_login_status(c).name);
    request_mailbox(c);
    return MR_OK;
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
        if (r)
            request_end(r, m, MR_OK, "");
    }
}

/* --- requests -------------------------------------------------------------------- */

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct request *r = ctx;
    mr_client *c = r->client;
    client_lock(c);
    r->publishing = false;
    if (!r->callback) {
        free(r);
    } else if (error) {
        request_end(r, NULL, error->code, error->text);
        client_kick(c);
    } else if (r->callback->until < c->replies->due_at) {
        tick_by(c, r->callback->until);
        client_kick(c);
    }
    client_unlock(c);
}

/* With the lock. */
static int request_start(mr_client *c, const char *exchange, const char *name, struct outgoing *o,
                         const struct callback *callback, mr_error *error) {
    if (!c->replies)
        c->replies = xcalloc(1, sizeof *c->replies);
    struct replies *all = c->replies;
    int code = outgoing_wait(c, o, 1, error);
    if (code == MR_OK && HASH_COUNT(all->requests) >= REQUESTS_MAX)
        code = error_set(error, MR_EBUSY, "too many requests wait for a reply, at most %d", REQUESTS_MAX);
    if (code == MR_OK && all->state == REPLIES_NONE)
        code = replies_create(c, error);
    if (code != MR_OK)
        return code;
    struct request *r = xmalloc(sizeof *r);
    *r = (struct request){.client = c, .publishing = true};
    snprintf(r->id, sizeof r->id, "%016" PRIx64, get_u64(all->consumer_id) + client_request(c));
    outgoing_header(o, REPLY_TO, all->mailbox, strlen(all->mailbox));
    outgoing_header(o, CORRELATION_ID, r->id, strlen(r->id));
    o->entry.published = on_published;
    o->entry.ctx = r;
    code = router_publish(c, exchange, name, o, true, error);
    if (code != MR_OK) {
        free(r);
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
        usec_t ttl = ((callback.until - clock_now()) / USEC_MS + 1) * USEC_MS;
        if (ttl > 0 && ttl < (o.attributes.ttl ? o.attributes.ttl : ATTRIBUTE_US_MAX))
            o.attributes.ttl = ttl;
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
        if (r->second)
            router_publish_again(c, "amq.default", r->queue, &r->message, &e);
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
        code = router_publish(c, exchange, r->queue, o, false, &why);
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
