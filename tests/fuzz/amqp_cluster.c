// SPDX-License-Identifier: Apache-2.0
#include "amqp_cluster.h"

#include <stdlib.h>

#include <utlist.h>

#include "amqp/server.h"
#include "base/xalloc.h"
#include "client/lib/consume/consume_state.h"
#include "front/access.h"

/* Defines the stand-in for a function. meson.build has to list the name. */
#define WRAP(result, name, ...)                                                                              \
    __typeof__(name) __wrap_##name;                                                                          \
    result __wrap_##name(__VA_ARGS__)

/* One of the callbacks, or the job, is set. */
struct waiting_call {
    struct waiting_call *prev, *next;
    void *ctx;
    mr_opened opened;
    mr_fetched fetched;
    mr_settled settled;
    mr_published published;
    void (*found)(void *ctx, const mr_error *error);
    struct job *job;
};

static struct waiting_call *calls;
static mr_consumer *consumers;
static size_t payload_size;

static int add_call(struct waiting_call call) {
    struct waiting_call *c = xmalloc(sizeof *c);
    *c = call;
    DL_APPEND(calls, c);
    return MR_OK;
}

static mr_consumer *add_consumer(void) {
    mr_consumer *k = xcalloc(1, sizeof *k);
    k->mailbox = "jobs";
    LL_PREPEND2(consumers, k, dirty_next);
    return k;
}

bool cluster_answer(struct loop *loop, bool fail) {
    static const mr_error missing = {.code = MR_ENOTFOUND, .text = "no such mailbox"};
    const mr_error *error = fail ? &missing : NULL;
    struct waiting_call *c, *next;
    bool any = calls;
    DL_FOREACH_SAFE(calls, c, next) {
        if (c->opened)
            c->opened(c->ctx, fail ? NULL : add_consumer(), error);
        else if (c->fetched)
            c->fetched(c->ctx, 0, error);
        else if (c->settled)
            c->settled(c->ctx, fail ? MR_SETTLE_TOO_LATE : MR_SETTLE_DONE, NULL);
        else if (c->published)
            c->published(c->ctx, NULL, error);
        else if (c->found)
            c->found(c->ctx, error);
        else
            loop_post(loop, &c->job->event);
        free(c);
    }
    calls = NULL;
    return any;
}

void cluster_deliver(unsigned count, bool large) {
    payload_size = large ? 2 * CONNECTION_FRAME_BYTES : 1;
    for (mr_consumer *k = consumers; k; k = k->dirty_next) {
        k->queued = count;
        if (k->readable)
            k->readable(k->readable_ctx);
    }
}

/* ---- calls that wait ---- */

WRAP(int, mr_consumer_open_async, mr_client *c, const char *mailbox, const mr_consumer_options *o, int64_t ms,
     mr_opened opened, void *ctx, mr_error *error) {
    return add_call((struct waiting_call){.opened = opened, .ctx = ctx});
}

WRAP(int, mr_consumer_fetch_async, mr_consumer *k, uint32_t most, int64_t ms, mr_fetched fetched, void *ctx,
     mr_error *error) {
    return add_call((struct waiting_call){.fetched = fetched, .ctx = ctx});
}

WRAP(int, mr_mailbox_find_async, mr_client *c, const char *name, int64_t ms,
     void (*found)(void *ctx, const mr_error *error), void *ctx, mr_error *error) {
    return add_call((struct waiting_call){.found = found, .ctx = ctx});
}

WRAP(int, proxy_settle, mr_message *m, int kind, int64_t ms, struct body *annotations, mr_settled settled,
     void *ctx, mr_error *error) {
    return add_call((struct waiting_call){.settled = settled, .ctx = ctx});
}

WRAP(int, proxy_publish, mr_client *c, struct proxy_account *account, const char *exchange, const char *name,
     const mr_publication *m, int64_t deadline, mr_published published, void *ctx, bool *stalled,
     mr_error *error) {
    return add_call((struct waiting_call){.published = published, .ctx = ctx});
}

WRAP(bool, jobs_add, struct jobs *jobs, struct job *job) {
    return add_call((struct waiting_call){.job = job}) == MR_OK;
}

/* ---- consumers. Without a client, the library's other calls for them only return an error. ---- */

WRAP(int, mr_consumer_next, mr_consumer *k, int64_t ms, mr_message **message, mr_error *error) {
    static const uint8_t payload[2 * CONNECTION_FRAME_BYTES];
    if (!k->queued)
        return MR_ETIMEOUT;
    k->queued--;
    struct run *r = xcalloc(1, sizeof *r + sizeof **message);
    r->consumer = k;
    r->count = r->attempt = 1;
    r->messages[0] =
        (mr_message){.run = r, .view.payload = {.data = (const void *)payload, .size = payload_size}};
    *message = r->messages;
    return MR_OK;
}

WRAP(void, mr_message_free, mr_message *m) {
    free(m->details);
    free(m->run);
}

WRAP(void, proxy_watch, mr_consumer *k, void (*readable)(void *ctx), void *ctx) {
    k->readable = readable;
    k->readable_ctx = ctx;
}

WRAP(void, mr_consumer_close_async, mr_consumer *k) {
    if (k)
        LL_DELETE2(consumers, k, dirty_next);
    free(k);
}

WRAP(void, proxy_extend, mr_consumer *k) {
}

WRAP(void, proxy_note_progress, mr_consumer *k, const mr_message *m) {
}

WRAP(struct proxy_memory, proxy_memory_of, mr_consumer *k) {
    return (struct proxy_memory){payload_size, 1};
}

WRAP(struct body *, proxy_payload, const mr_message *m) {
    return NULL;
}

WRAP(size_t, proxy_payload_bytes, const struct body *payload) {
    return payload_size;
}

WRAP(void, proxy_limit_supply, mr_consumer *k, struct proxy_supply supply) {
}

/* ---- the node ---- */

const char mailroom_release[] = "fuzz";

WRAP(mr_client *, server_anonymous, struct server *s) {
    static max_align_t never_read;
    return (mr_client *)&never_read;
}

WRAP(bool, access_allows, mr_client *c, enum user_action action, const char *prefix) {
    return action != MAY_IMPERSONATE;
}

WRAP(const struct user *, proxy_user_lock, mr_client *c, bool *logs_in) {
    *logs_in = false;
    return NULL;
}

WRAP(void, proxy_user_unlock, mr_client *c) {
}

WRAP(int, mr_client_blocked, mr_client *c) {
    return MR_OK;
}

WRAP(bool, proxy_consumes_stream, mr_consumer *k) {
    return payload_size <= 1; /* so that an input can choose */
}

WRAP(bool, proxy_is_stalled, mr_client *c) {
    return false;
}

WRAP(struct seat_counts, server_seat_counts, const struct server *s) {
    return (struct seat_counts){0};
}

WRAP(unsigned, child_seat, const struct child *child) {
    return 0;
}

WRAP(void, listing_dial, struct server *s) {
}

WRAP(void, retire_check, struct server *s) {
}
