// SPDX-License-Identifier: Apache-2.0
/* The pair of links to /management: requests (topology.h) arrive on one, and are answered on the other. A
 * connection's requests run one at a time, in their order. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v10/engine.h"
#include "amqp/v10/topology.h"
#include "base/minmax.h"
#include "base/xalloc.h"

enum { UNREAD_RESPONSES_MAX = 256, PROPERTIES = 0x73, VALUE = 0x77 };

struct management {
    struct job job;
    struct connection *connection;
    const pn_session_t *session; /* only compared: it may have ended */
    char *pair;                  /* the name of the link on which the request came */
    struct encoder id;           /* the request's message-id */
    struct terminus queue;
    struct topology_request request;
};

static const char *name_of(pn_link_t *link) {
    return pn_link_name(link) ? pn_link_name(link) : "";
}

/* The links of a pair have the same name. Clients that do not know that get the one in this session, or else
 * any. NULL: there is none. Other open senders have a consumer as context. */
static pn_link_t *response_link(const struct engine *e, const pn_session_t *session, const char *pair) {
    const pn_state_t open = PN_LOCAL_ACTIVE | PN_REMOTE_ACTIVE;
    pn_link_t *found = NULL;
    int best = 0;
    for (pn_link_t *l = pn_link_head(e->driver.connection, open); l; l = pn_link_next(l, open)) {
        if (!pn_link_is_sender(l) || pn_link_get_context(l))
            continue;
        int fit = 2 * (pn_link_session(l) == session) + (strcmp(name_of(l), pair) == 0);
        if (!found || fit >= MAX(best, 1)) {
            found = l;
            best = fit;
        }
    }
    return found;
}

static int unread_responses(const struct engine *e) {
    int count = 0;
    for (pn_link_t *l = pn_link_head(e->driver.connection, 0); l; l = pn_link_next(l, 0))
        if (pn_link_is_sender(l) && !pn_link_get_context(l))
            count += pn_link_queued(l);
    return count;
}

static void respond(struct engine *e, const struct management *m) {
    pn_link_t *link = response_link(e, m->session, m->pair);
    struct encoder head = {0};
    char status[12];
    if (!link)
        return;
    snprintf(status, sizeof status, "%d", m->request.status);
    amqp_write_descriptor(&head, PROPERTIES);
    size_t list = amqp_begin(&head, AMQP_LIST32);
    for (int i = 0; i < 3; i++)
        amqp_write_null(&head);
    amqp_write_string(&head, status); /* subject */
    amqp_write_null(&head);
    encode_raw(&head, m->id.data, m->id.size); /* correlation-id */
    amqp_end(&head, list, 6);
    amqp_write_descriptor(&head, VALUE);
    pool_add_response(&e->pool, head.size + m->request.result.size, (size_t)unread_responses(e));
    e->responses++;
    pn_delivery_t *d = pn_delivery(link, pn_dtag((const char *)&e->responses, sizeof e->responses));
    pn_link_send(link, (const char *)head.data, head.size);
    pn_link_send(link, (const char *)m->request.result.data, m->request.result.size);
    pn_delivery_settle(d);
    encoder_free(&head);
}

static void update_owned(struct engine *e, const struct management *m) {
    struct owned *o = owned_find(e, &m->queue);
    if (o && (m->request.q.deleted || m->request.q.temporary)) {
        LL_DELETE(e->owned, o);
        owned_end(o);
    }
    if (m->request.q.temporary) {
        o = xcalloc(1, sizeof *o);
        o->handle = m->request.q.temporary;
        memcpy(o->name, m->queue.name, sizeof o->name);
        name_copy(o->mailbox, mr_temporary_name(o->handle));
        LL_PREPEND(e->owned, o);
    }
}

static void management_free(struct management *m) {
    topology_free(&m->request);
    encoder_free(&m->id);
    free(m->pair);
    free(m);
}

static void on_done(struct loop_event *event) {
    struct management *m = (struct management *)event;
    struct engine *e = m->connection->state;
    if (e) {
        e->managing = false;
        update_owned(e, m);
        respond(e, m);
    } else {
        mr_temporary_close(m->request.q.temporary, 0, NULL);
    }
    connection_dirty(m->connection);
    connection_drop(m->connection);
    management_free(m);
}

static void run(struct job *job) {
    topology_run(&((struct management *)job)->request);
}

static amqp_bytes_t header_of(const mr_publication *p, const char *name) {
    for (size_t i = 0; i < p->headers_count; i++)
        if (strcmp(p->headers[i].name, name) == 0)
            return (amqp_bytes_t){p->headers[i].value_size, (void *)p->headers[i].value};
    return bytes_text("");
}

/* A body that is no text is its encoded section: skip the descriptor. */
static amqp_bytes_t body_of(const mr_publication *p) {
    struct amqp_cursor c = {p->payload, (const uint8_t *)p->payload + p->payload_size};
    struct amqp_value descriptor;
    if (c.at == c.end || *c.at++ != AMQP_DESCRIBED || !amqp_read(&c, &descriptor))
        return bytes_text("");
    return (amqp_bytes_t){(size_t)(c.end - c.at), (void *)c.at};
}

int management_request(struct engine *e, pn_link_t *link, mr_error *error) {
    const struct incoming *in = &e->incoming;
    const mr_publication *p = &in->publication;
    struct connection *c = e->connection;
    if (e->managing)
        return MR_EBUSY;
    pn_link_t *back = response_link(e, pn_link_session(link), name_of(link));
    if (!back || unread_responses(e) >= UNREAD_RESPONSES_MAX || !in->message_id.at) {
        *error = (mr_error){.code = MR_EINVALID,
                            .text = "a request needs a message-id, and a link from /management with credit"};
        return error->code;
    }
    struct management *m = xcalloc(1, sizeof *m);
    *m = (struct management){
        .job = {.event.fire = on_done, .run = run}, .connection = c, .session = pn_link_session(link)};
    m->pair = xstrdup(name_of(link));
    encode_raw(&m->id, in->message_id.at, (size_t)(in->message_id.end - in->message_id.at));
    topology_read(&m->request, c->vhost, header_of(p, "subject"), header_of(p, "to"), body_of(p));
    terminus_of_queue(e->prefix, m->request.q.queue.name, &m->queue);
    const struct owned *o = owned_find(e, &m->queue);
    m->request.owns = o && o->handle && mr_temporary_error(o->handle, NULL) == MR_OK;
    m->request.by.client = c->client;
    m->request.by.unbound = &c->unbound;
    m->request.by.user = c->user;
    m->request.by.peer = c->stream.peer;
    if (topology_prepare(&m->request)) {
        loop_post(c->server->loop, &m->job.event);
    } else if (!jobs_add(c->server->jobs, &m->job)) {
        management_free(m);
        return MR_EBUSY;
    }
    connection_keep(c);
    e->managing = true;
    return MR_OK;
}
