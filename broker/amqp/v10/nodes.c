// SPDX-License-Identifier: Apache-2.0
/* The steps before a link is granted: its exchange must exist, and a dynamic node must be created. Some
 * addresses of RabbitMQ 3 declare or bind a queue.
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
#include "front/declare.h"

struct errand {
    struct job job;
    struct reply *reply;
    struct terminus address;
    struct owned *owned; /* to be created */
    /* for a declaration */
    struct declarer by;
    char prefix[ROUTE_PREFIX_BYTES];
    bool is_durable;
    struct terminus *result; /* gets the name of `owned`; NULL: nothing does */
};

static void on_done(struct loop_event *event) {
    struct errand *t = (struct errand *)event;
    struct reply *r = t->reply;
    bool is_wanted = !r->error.code && r->owner;
    if (t->result && is_wanted) {
        *t->result = (struct terminus){.kind = TERMINUS_MAILBOX};
        name_copy(t->result->name, t->owned->mailbox);
    }
    if (t->owned && is_wanted)
        LL_PREPEND(((struct engine *)r->connection->state)->owned, t->owned);
    else if (t->owned)
        owned_end(t->owned);
    free(t);
    r->event.fire(&r->event);
}

static void start(struct reply *r, void (*run)(struct job *job), const struct errand *given) {
    struct connection *c = r->connection;
    struct errand *t = xmalloc(sizeof *t);
    *t = *given;
    t->job = (struct job){.event.fire = on_done, .run = run};
    t->reply = r;
    route_prefix(c->vhost, t->prefix);
    t->by = (struct declarer){
        .client = c->client, .user = c->user, .peer = c->stream.peer, .vhost = c->vhost, .prefix = t->prefix};
    if (jobs_add(r->connection->server->jobs, &t->job))
        return;
    r->error =
        (mr_error){.code = MR_EBUSY, .advice = MR_RETRYABLE, .text = "too many requests are in progress"};
    loop_post(r->connection->server->loop, &t->job.event);
}

static void run_find(struct job *job) {
    struct errand *t = (struct errand *)job;
    mr_exchange_options o = {.struct_size = sizeof o, .name = t->address.name, .passive = 1};
    mr_exchange_declare(t->reply->connection->client, &o, MR_TIMEOUT_DEFAULT, &t->reply->error);
}

void node_find_exchange(struct reply *r, const struct terminus *exchange) {
    start(r, run_find, &(struct errand){.address = *exchange});
}

static void random_name(const struct connection *c, const char *prefix, const char *lead, char *out,
                        size_t size) {
    uint64_t random[2];
    CHECK(getrandom(random, sizeof random, 0) == sizeof random);
    snprintf(out, size, "%s%s%016" PRIx64 "%016" PRIx64, prefix, lead, random[0], random[1]);
    access_tag_name(c->client, c->user, out, size);
}

/* ---- addresses of RabbitMQ 3 ---- */

static void report_failure(struct errand *t) {
    t->reply->error = t->by.error;
    if (t->by.code == AMQP_NOT_FOUND)
        t->reply->error.code = MR_ENOTFOUND;
    else if (t->by.code == AMQP_ACCESS_REFUSED)
        t->reply->error.code = MR_EDENIED;
}

static bool create_queue(struct errand *t, const amqp_queue_declare_t *m, struct queue_request *q) {
    amqp_pool_t pool;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    bool is_done = queue_read(&t->by, m, &pool, q) && declare_queue(&t->by, q);
    empty_amqp_pool(&pool);
    return is_done;
}

/* A queue that exists is taken as it is, because an address cannot state arguments. */
static void run_declare(struct job *job) {
    struct errand *t = (struct errand *)job;
    struct queue_request q = {0};
    snprintf(q.queue.name, sizeof q.queue.name, "%.*s", ROUTE_NAME_BYTES - 1, terminus_queue(&t->address));
    if (!queue_resolve(&t->by, &q.queue))
        report_failure(t);
    else if (!q.queue.exists && !create_queue(t, &(amqp_queue_declare_t){.durable = t->is_durable}, &q))
        report_failure(t);
}

void node_declare(struct reply *r, pn_terminus_t *asked, const struct terminus *queue) {
    bool is_durable = pn_terminus_get_durability(asked) != PN_NONDURABLE;
    start(r, run_declare, &(struct errand){.address = *queue, .is_durable = is_durable});
}

static bool owns_every_queue(struct declarer *d, const struct queue_mailbox *q) {
    return true;
}

static bool bind_queue(struct errand *t, const struct queue_mailbox *queue) {
    struct exchange_request x = {.queue = *queue};
    amqp_pool_t pool;
    memcpy(x.exchange.declared, t->address.exchange, sizeof x.exchange.declared);
    memcpy(x.key, t->address.part, sizeof x.key);
    t->by.owns = owns_every_queue;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    bool is_done = binding_read(&t->by, &amqp_empty_table, &pool, &x) && declare_binding(&t->by, &x);
    empty_amqp_pool(&pool);
    return is_done;
}

static void run_subscribe(struct job *job) {
    struct errand *t = (struct errand *)job;
    struct queue_request q = {.server_named = true};
    name_copy(q.queue.name, t->owned->name);
    bool is_created = create_queue(t, &(amqp_queue_declare_t){.exclusive = 1}, &q);
    t->owned->handle = q.temporary;
    name_copy(t->owned->mailbox, q.queue.mailbox);
    name_copy(t->owned->name, q.queue.mailbox);
    if (!is_created || !bind_queue(t, &q.queue))
        report_failure(t);
}

void node_subscribe(struct reply *r, pn_link_t *link, struct terminus *address) {
    struct owned *o = xcalloc(1, sizeof *o);
    o->link = link;
    random_name(r->connection, "", QUEUE_NAMED, o->name, sizeof o->mailbox);
    start(r, run_subscribe, &(struct errand){.address = *address, .owned = o, .result = address});
}

/* ---- dynamic nodes ---- */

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
        snprintf(path, sizeof path, "/queues/" QUEUE_REPLY_ALIAS "%s", queue + strlen(QUEUE_REPLY_TO));
        queue = path;
    }
    pn_terminus_set_address(dynamic, queue);
}

void node_create(struct reply *r, pn_link_t *link, struct terminus *out) {
    const struct engine *e = r->connection->state;
    struct owned *o = xcalloc(1, sizeof *o);
    random_name(r->connection, e->prefix, wants_direct_reply_to(link) ? QUEUE_REPLY_TO : "reply.", o->mailbox,
                sizeof o->mailbox);
    o->link = link;
    *out = (struct terminus){.kind = TERMINUS_MAILBOX};
    name_copy(out->name, o->mailbox);
    name_copy(o->name, o->mailbox);
    start(r, run_create, &(struct errand){.owned = o});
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
