// SPDX-License-Identifier: Apache-2.0
/*
 * Request and reply. The first request creates the client's temporary mailbox; requests wait in the router
 * until it exists. If it is lost, the waiting requests fail, and the next one creates another.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/admin.h"
#include "client/lib/publish.h"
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
};

static void request_end(struct request *r, mr_message *reply, int code, const char *text) {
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

void replies_tick(mr_client *c, usec_t now) {
    struct request *r, *next;
    if (!c->replies)
        return;
    HASH_ITER(hh, c->replies->requests, r, next) {
        if (now < r->callback->until) {
            client_wake(c, r->callback->until);
        } else if (!r->publishing) { /* otherwise the publish ends now, and knows the cause */
            struct callback *b = r->callback;
            request_end(r, NULL, MR_ETIMEOUT, "timed out: no reply to the request");
            b->error.advice = MR_MAYBE;
        }
    }
}

/* --- the mailbox for replies ----------------------------------------------------- */

bool replies_open(const mr_client *c) {
    return c->replies->state == REPLIES_OPEN;
}

static void on_created(mr_client *c, const struct waiter *result) {
    struct replies *all = c->replies;
    int code = result->error.code ? result->error.code : c->stopping ? MR_ECANCELLED : MR_OK;
    all->state = code ? REPLIES_NONE : REPLIES_OPEN;
    if (code) {
        replies_fail_all(c, code == MR_EUNKNOWN ? MR_ETIMEOUT : code,
                         result->error.code ? result->error.text : TEXT_CLOSING);
        return;
    }
    all->owner = temporary_attach(c, all->mailbox, all->owner_id);
    mr_consumer_options options = {.credit = REPLIES_CREDIT, .owner = all->owner};
    all->consumer = consumer_new(c, all->mailbox, &options, all->consumer_id);
    all->consumer->role = ROLE_REPLIES;
}

void replies_ended(mr_consumer *k) {
    k->client->replies->state = REPLIES_NONE;
    replies_fail_all(k->client, k->end.code == MR_ENOTFOUND ? MR_EUNKNOWN : k->end.code, k->end.text);
}

static int replies_create(mr_client *c, mr_error *error) {
    struct replies *all = c->replies;
    struct mailbox_settings settings;
    Mr__Settings wire;
    Mr__MailboxCreate what = MR__MAILBOX_CREATE__INIT;
    if (all->owner) {
        consumer_abandon(all->consumer);
        consumer_drop(all->consumer);
        consumer_abandon(&all->owner->consumer);
        consumer_drop(&all->owner->consumer);
        all->owner = NULL;
    }
    settings_default(&settings);
    settings.durability = DURABILITY_WRITTEN;
    if (temporary_draw(all->owner_id, &settings, all->mailbox, error) != MR_OK ||
        consumer_draw_id(all->consumer_id, error) != MR_OK)
        return MR_EIO;
    route_name_tag(all->mailbox, sizeof all->mailbox, c->credentials.user);
    settings_fill_message(&settings, &wire);
    what.name = all->mailbox;
    what.settings = &wire;
    all->state = REPLIES_CREATING;
    call_background(c, MR__REQUEST__WHAT_MAILBOX_CREATE, &what, on_created);
    return MR_OK;
}

void replies_take(mr_consumer *k) {
    mr_message *m;
    while ((m = run_pop(k, loop_now(k->client->loop)))) {
        struct request *r = NULL;
        size_t size;
        const void *id = mr_message_header_get(m, CORRELATION_ID, &size);
        if (id)
            HASH_FIND(hh, k->client->replies->requests, id, size, r);
        settle_add(m, MR_ACK, 0, NULL, NULL, NULL);
        m->freed = !r; /* a late reply, or a second one */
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
    } else if (r->callback->until < c->wake_at) {
        client_wake(c, r->callback->until);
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
    r->callback = xmalloc(sizeof *r->callback);
    *r->callback = *callback;
    HASH_ADD_STR(all->requests, id, r);
    client_wake(c, callback->until);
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

/* `queue` is a name in the virtual host with that prefix. */
static int reply_to(mr_client *c, const char *prefix, size_t prefix_size, const char *queue,
                    struct outgoing *o, mr_error *error) {
    char exchange[NAME_BYTES_MAX + 1];
    struct waiter *w = waiter_new();
    snprintf(exchange, sizeof exchange, "%.*samq.default", (int)prefix_size, prefix);
    o->entry.published = publish_waited;
    o->entry.ctx = w;
    client_lock(c);
    int code = router_publish(c, exchange, queue, o, false, error);
    client_unlock(c);
    return publish_wait(w, code, o->entry.deadline, NULL, error);
}

int mr_reply(mr_client *client, const mr_message *request, const mr_publication *reply, int64_t timeout_ms,
             mr_error *error) {
    char queue[ROUTE_NAME_BYTES] = "", decoded[ROUTE_NAME_BYTES];
    struct outgoing o;
    size_t size;
    if (!request)
        return argument_check(request, "request", error);
    const char *to = mr_message_header_get(request, REPLY_TO, &size), *from = mr_message_mailbox(request);
    if (!to || !size || size >= sizeof queue || memchr(to, 0, size))
        return error_set(error, MR_EINVALID, "the request has no header '" REPLY_TO "' that names a mailbox");
    memcpy(queue, to, size);
    if (route_queue_of_path(queue, decoded))
        memcpy(queue, decoded, strlen(decoded) + 1);
    int code = outgoing_read(client, reply, timeout_ms, 0, &o, error);
    if (code == MR_OK)
        code = client_check_wait(client, error);
    const void *id = mr_message_header_get(request, CORRELATION_ID, &size);
    if (code == MR_OK && id)
        outgoing_header(&o, CORRELATION_ID, id, size);
    if (code == MR_OK)
        code = reply_to(client, from, route_prefix_size(from), queue, &o, error);
    /* a requester that uses this library is in no virtual host */
    if (code == MR_ENOROUTE && route_prefix_size(from) && strncmp(queue, "amq.gen.", 8) == 0) {
        code = reply_to(client, "", 0, queue, &o, error);
        code = code == MR_EDENIED ? MR_ENOROUTE : code;
    }
    encoder_free(&o.deaths);
    if (code != MR_OK && code != MR_ENOROUTE)
        return code;
    error_clear(error);
    return MR_OK;
}
