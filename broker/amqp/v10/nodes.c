// SPDX-License-Identifier: Apache-2.0
/* The steps before a link is granted: its exchange must exist, and a dynamic node must be created.
 * Dynamic nodes and exclusive queues are temporary mailboxes, which their connection owns. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <utlist.h>

#include "amqp/v10/engine.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "front/access.h"

struct errand {
    struct job job;
    struct reply *reply;
    char exchange[ROUTE_ADDRESS_BYTES];
    struct owned *owned; /* to be created */
};

static void on_done(struct loop_event *event) {
    struct errand *t = (struct errand *)event;
    struct reply *r = t->reply;
    if (t->owned && r->error.code)
        free(t->owned);
    else if (t->owned && r->owner)
        LL_PREPEND(((struct engine *)r->connection->state)->owned, t->owned);
    else if (t->owned)
        owned_end(t->owned);
    free(t);
    r->event.fire(&r->event);
}

static void start(struct reply *r, void (*run)(struct job *job), const char *exchange, struct owned *owned) {
    struct errand *t = xcalloc(1, sizeof *t);
    *t = (struct errand){.job = {.event.fire = on_done, .run = run}, .reply = r, .owned = owned};
    snprintf(t->exchange, sizeof t->exchange, "%s", exchange);
    if (jobs_add(r->connection->server->jobs, &t->job))
        return;
    r->error =
        (mr_error){.code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many requests are in progress"};
    loop_post(r->connection->server->loop, &t->job.event);
}

static void run_find(struct job *job) {
    struct errand *t = (struct errand *)job;
    mr_exchange_options o = {.struct_size = sizeof o, .name = t->exchange, .passive = 1};
    mr_exchange_declare(t->reply->connection->client, &o, MR_TIMEOUT_DEFAULT, &t->reply->error);
}

void node_find_exchange(struct reply *r, const char *exchange) {
    start(r, run_find, exchange, NULL);
}

static void run_create(struct job *job) {
    struct errand *t = (struct errand *)job;
    mr_client *client = t->reply->connection->client;
    mr_error *error = &t->reply->error;
    mr_settings s;
    mr_settings_init(&s);
    s.durability = MR_NONE;
    mr_temporary_open(client, t->owned->mailbox, &s, MR_TIMEOUT_DEFAULT, &t->owned->handle, error);
}

static bool wants_direct_reply_to(pn_link_t *link) {
    pn_data_t *all = pn_terminus_capabilities(pn_link_remote_source(link));
    for (pn_data_rewind(all); pn_data_next(all);) {
        pn_bytes_t one = pn_data_get_bytes(all);
        if (amqp_text_equals(one.start, one.size, "rabbitmq:volatile-queue"))
            return true;
        if (pn_data_type(all) == PN_ARRAY)
            pn_data_enter(all);
    }
    return false;
}

void node_set_address(pn_terminus_t *dynamic, const char *queue) {
    char path[ROUTE_ADDRESS_BYTES];
    if (route_is_for_replies(queue)) {
        snprintf(path, sizeof path, "/queues/" MESSAGE_REPLY_TO "%s", queue + strlen(QUEUE_REPLY_TO));
        queue = path;
    }
    pn_terminus_set_address(dynamic, queue);
}

void node_create(struct reply *r, pn_link_t *link, struct terminus *out) {
    const struct engine *e = r->connection->state;
    struct owned *o = xcalloc(1, sizeof *o);
    uint64_t random[2];
    CHECK(getrandom(random, sizeof random, 0) == sizeof random);
    snprintf(o->mailbox, sizeof o->mailbox, "%s%s%016" PRIx64 "%016" PRIx64, e->prefix,
             wants_direct_reply_to(link) ? QUEUE_REPLY_TO : "reply.", random[0], random[1]);
    access_tag_name(r->connection->client, r->connection->user, o->mailbox, sizeof o->mailbox);
    o->link = link;
    *out = (struct terminus){.kind = TERMINUS_MAILBOX};
    name_copy(out->name, o->mailbox);
    name_copy(o->name, o->mailbox);
    start(r, run_create, "", o);
}

void owned_end(struct owned *o) {
    mr_temporary_close(o->handle, 0, NULL);
    free(o);
}

struct owned *owned_find(const struct engine *e, const struct terminus *node) {
    struct owned *o = e->owned;
    while (o && strcmp(o->name, node->name) != 0 && strcmp(o->mailbox, node->name) != 0)
        o = o->next;
    return o;
}

void owned_release(struct engine *e, const pn_link_t *link) {
    for (struct owned **at = &e->owned, *o; (o = *at);) {
        if (link && o->link != link) {
            at = &o->next;
            continue;
        }
        *at = o->next;
        owned_end(o);
    }
}
