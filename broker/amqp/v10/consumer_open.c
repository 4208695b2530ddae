// SPDX-License-Identifier: Apache-2.0
/* Attaches a link on which the client receives: reads its source and filters, and joins the mailbox as a
 * consumer or a reader. */
#include <stdio.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v10/engine.h"
#include "amqp/value.h"
#include "base/log.h"
#include "base/xalloc.h"

#define ONLY_STREAMS                                                                                         \
    "only a stream has filters, and not its subscriptions: bind a mailbox to an exchange instead"

static void on_ready(void *consumer) {
    struct consumer *k = consumer;
    k->readable = true;
    consumer_wake(k);
    connection_dirty(k->engine->connection);
}

static void join(struct consumer *k);

static bool asks_for_copies(const struct consumer *k) {
    return pn_terminus_get_distribution_mode(pn_link_remote_source(k->link)) == PN_DIST_MODE_COPY;
}

/* Returns why a link that must be a reader cannot have another source than a stream. */
static const char *needs_stream(const struct consumer *k) {
    if (asks_for_copies(k))
        return "links can browse (distribution-mode copy) only a stream: use a subscription, or 'mailroom "
               "mailbox peek'";
    return ONLY_STREAMS;
}

/* Only streams have readers here. Other mailboxes refuse the link for its filters or its subscription. */
static void check_reader(const struct consumer *k, struct reply *r) {
    bool no_stream = r->error.code ? r->error.code == MR_EINVALID : !k->of_stream;
    if (!no_stream)
        return;
    r->error.code = k->not_found ? MR_ENOTFOUND : MR_EVERSION;
    snprintf(r->error.text, sizeof r->error.text, "%s", k->not_found ? k->not_found : needs_stream(k));
}

/* A link with filters joins as a reader. Another one does so after it has found no default subscription. */
static void on_joined(struct loop_event *event) {
    struct reply *r = (struct reply *)event;
    struct consumer *k = r->owner;
    if (k && r->error.code == MR_ENOTFOUND && !k->reads && !k->address.part[0]) {
        k->not_found = xstrdup(r->error.text);
        k->reads = true;
        join(k);
        reply_free(r);
        return;
    }
    if (k && !r->error.code)
        k->of_stream = proxy_consumes_stream(r->consumer);
    if (k && k->reads)
        check_reader(k, r);
    if (k && !r->error.code) {
        k->consumer = r->consumer;
        k->watch = consumer_watch_new(r->connection, k->consumer, on_ready, k);
        consumer_wake(k);
        r->connection->consumers++;
        if (k->reads) /* each filter is applied, or the link would have been refused */
            pn_data_copy(pn_terminus_filter(pn_link_source(k->link)),
                         pn_terminus_filter(pn_link_remote_source(k->link)));
        if (asks_for_copies(k))
            pn_terminus_set_distribution_mode(pn_link_source(k->link), PN_DIST_MODE_COPY);
        engine_grant(k->engine, k->link, &k->address);
    } else {
        mr_consumer_close_async(r->consumer);
        if (k)
            engine_refuse_for(k->engine, k->link, k->address.name, &r->error);
    }
    if (k)
        k->opening = NULL;
    reply_free(r);
}

static void post_joined(void *reply, mr_consumer *consumer, const mr_error *error) {
    struct reply *r = reply;
    r->consumer = consumer;
    reply_post(r, error);
}

static int32_t priority_of(pn_link_t *link) {
    struct amqp_value map = engine_map(pn_link_remote_properties(link)), v;
    int64_t n;
    if (!amqp_find(&map, "rabbitmq:priority", &v) || !amqp_integer(&v, &n))
        return 0;
    return n < INT32_MIN ? INT32_MIN : n > INT32_MAX ? INT32_MAX : (int32_t)n;
}

static void join(struct consumer *k) {
    struct connection *c = k->engine->connection;
    const struct owned *owned = owned_find(k->engine, &k->address);
    mr_error error;
    mr_consumer_options options = {.struct_size = sizeof options,
                                   .subscription = k->address.part[0] ? k->address.part : NULL,
                                   .credit = MR_CREDIT_NONE,
                                   .flags = k->settled ? PROXY_CONSUMER_AUTOMATIC : 0,
                                   .owner = owned ? owned->handle : NULL,
                                   .priority = priority_of(k->link)};
    connection_identify(c, &options);
    if (k->reads)
        reading_options(&k->reading, &options);
    k->opening = reply_new(c, k, on_joined);
    if (mr_consumer_open_async(c->client, k->address.name, &options, MR_TIMEOUT_DEFAULT, post_joined,
                               k->opening, &error) != MR_OK)
        reply_post(k->opening, &error);
}

static void on_created(struct loop_event *event) {
    struct reply *r = (struct reply *)event;
    if (!r->owner || r->error.code) {
        on_joined(event);
        return;
    }
    join(r->owner);
    reply_free(r);
}

/* False: the link is refused. Ignoring a filter would deliver messages that the client does not want. */
static bool read_filters(struct consumer *k, pn_terminus_t *source) {
    struct amqp_value filters = engine_map(pn_terminus_filter(source)), name, v;
    bool unknown;
    k->reads = asks_for_copies(k);
    for (struct amqp_cursor c = amqp_elements(&filters); amqp_read(&c, &name) && amqp_read(&c, &v);)
        k->reads |= v.code != AMQP_NULL;
    const char *wrong =
        reading_of_filters(&k->reading, &filters, loop_wall(k->engine->connection->server->loop), &unknown);
    if (wrong) {
        /* Some clients do not report the end of a link. */
        log_warn("refused an AMQP receiver of %s: %s", k->engine->connection->stream.peer, wrong);
        engine_refuse(k->link, unknown ? "amqp:not-implemented" : "amqp:invalid-field", wrong);
        return false;
    }
    bool is_whole_mailbox = k->address.kind != TERMINUS_EXCHANGE && !k->address.part[0];
    if (k->reads && (!is_whole_mailbox || pn_terminus_is_dynamic(source))) {
        engine_refuse(k->link, "amqp:not-implemented", needs_stream(k));
        return false;
    }
    return true;
}

static bool is_source(const struct terminus *t) {
    return t->kind != TERMINUS_EXCHANGE || (t->is_older && t->exchange[0]);
}

void consumer_open(struct engine *e, pn_link_t *link) {
    pn_terminus_t *source = pn_link_remote_source(link);
    const char *name = pn_terminus_get_address(source);
    bool dynamic = pn_terminus_is_dynamic(source);
    struct terminus address = {0};
    if (!dynamic &&
        (!name || !terminus_parse(e->prefix, name, strlen(name), &address) || !is_source(&address))) {
        engine_refuse(link, "amqp:not-found", "expected MAILBOX[/SUBSCRIPTION] or /queues/NAME as source");
        return;
    }
    if (address.kind == TERMINUS_MANAGEMENT) {
        engine_grant(e, link, &address);
        return;
    }
    struct consumer *k = xcalloc(1, sizeof *k);
    k->engine = e;
    k->link = link;
    k->settled = pn_link_remote_snd_settle_mode(link) == PN_SND_SETTLED;
    k->confirms = pn_link_remote_rcv_settle_mode(link) == PN_RCV_SECOND;
    pn_link_set_context(link, k);
    DL_APPEND(e->consumers, k);
    k->serial = ++e->connection->serial;
    k->address = address;
    if (!read_filters(k, source))
        return;
    if (!dynamic && !address.declares && address.kind != TERMINUS_EXCHANGE) {
        join(k);
        return;
    }
    k->opening = reply_new(e->connection, k, on_created);
    if (dynamic)
        node_create(k->opening, link, &k->address);
    else if (address.declares)
        node_declare(k->opening, source, &address);
    else
        node_subscribe(k->opening, link, &k->address);
}
