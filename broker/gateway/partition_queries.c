// SPDX-License-Identifier: Apache-2.0
/*
 * Administration. Most requests go to the controller (controller.c). Show, purge and peek go to the
 * leaders of partitions. A query waits until its partition has a leader, and is sent again if the leader
 * changes before it has replied. The replies to a show are completed from the map.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/level.h"
#include "base/log.h"
#include "base/states.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"
#include "testing/mutation.h"
#include "wire/shown_times.h"
#include "wire/turn_meter.h"

void request_reply(struct gateway *g, uint64_t session, uint64_t request, enum err code, const char *text) {
    struct session *s = sessions_find(g, session);
    Mr__Response m = MR__RESPONSE__INIT;
    if (!s)
        return;
    m.request = request;
    m.code = code;
    m.text = (char *)(uintptr_t)text;
    m.clock = loop_now(g->loop);
    frame_send_response(s->link, &m, NULL, 0);
}

bool response_split(const struct session *s, Mr__Response *m, size_t *bytes, size_t item) {
    bool full = *bytes && *bytes + item > RESPONSE_FRAME_BYTES && link_level(s->link) >= LEVEL_PARTITIONS;
    if (full && !m->code) {
        bool more = m->more;
        m->more = true;
        if (link_queued_bytes(s->link) > RESPONSES_QUEUED_MAX ||
            frame_send_response(s->link, m, NULL, 0) == ERR_TOO_LARGE) {
            m->code = ERR_TOO_LARGE;
            m->text = (char *)TEXT_LARGE_REPLY;
        }
        m->more = more && !m->code;
    }
    *bytes = full ? item : *bytes + item;
    return full;
}

static void query_free(struct gateway *g, struct partition_query *q) {
    struct session *s = sessions_find(g, q->session);
    if (s)
        s->requests--;
    for (size_t i = 0; i < q->count; i++)
        if (q->parts[i].show)
            mr__partition_show__free_unpacked(q->parts[i].show, NULL);
    mr__price_ask__free_unpacked(q->price, NULL);
    mr__mailbox_set_aside__free_unpacked(q->aside, NULL);
    HASH_DEL(g->queries, q);
    free(q->parts);
    free(q);
}

/* ---- queries ---- */

/* If a partition has no leader, ask the shard that the metadata names as leader, or the only replica: it
 * knows the reason. */
static struct shard_link *query_target(const struct gateway *g, const struct partition_query *q,
                                       const struct map_partition *p) {
    struct shard_link *l = shards_leader(g, p);
    uint64_t knows = p->leader || p->replica_count != 1 ? p->leader : p->replicas[0];
    return l || q->kind != QUERY_SHOW ? l : shards_connected(g, knows);
}

/* A copy that has no reply may still arrive at the same leader, also after the purge is done. So the next one
 * waits until it has expired. */
static enum err send_purge(struct partition_query *q, const struct map_partition *p, struct shard_link *l) {
    struct query_part *part = &q->parts[p->number];
    usec_t now = loop_now(l->gateway->loop);
    if (now >= q->permit.until || (part->epoch == p->epoch && now < part->expires))
        return ERR_BUSY;
    part->epoch = p->epoch;
    part->expires = now + REQUEST_COPY_US < q->permit.until ? now + REQUEST_COPY_US : q->permit.until;
    usec_t expires = remote_clock_at(&l->clock, part->expires);
    /* without the shard's clock, a copy that has expired long ago asks for it */
    return SEND(l->link, purge_partition, .request = q->number, .partition = p->id, .aside = q->aside,
                .ready_of = q->aside ? (char *)"(none)" : q->subscription, .expires = expires ? expires : 1);
}

static void send_query(struct gateway *g, struct partition_query *q, const struct map_partition *p) {
    struct query_part *part = &q->parts[p->number];
    struct shard_link *l = part->state == QUERY_WAITING ? query_target(g, q, p) : NULL;
    enum err e;
    if (!l || (q->kind == QUERY_PEEK && l->peeks >= SHARD_PEEKS_MAX))
        return;
    if (q->kind != QUERY_PURGE) {
        Mr__ShowPartition m = MR__SHOW_PARTITION__INIT;
        m.request = q->number;
        m.partition = p->id;
        m.peek = q->kind == QUERY_PEEK ? &q->peek : NULL;
        m.price = q->price;
        m.touch = q->kind == QUERY_RESOLVE;
        e = frame_send_show_partition(l->link, &m, NULL, 0);
        l->peeks += e == ERR_OK && m.peek;
    } else {
        e = send_purge(q, p, l);
    }
    if (e == ERR_OK)
        part->state = QUERY_SENT;
}

static void send_queries(struct gateway *g, struct partition_query *q, const struct map_mailbox *box) {
    for (size_t i = 0; i < box->partition_count; i++)
        send_query(g, q, box->partitions[i]);
}

static void begin_query(struct session *s, const Mr__Request *m, enum query_kind kind,
                        const struct map_mailbox *box, const char *subscription, usec_t deadline) {
    struct gateway *g = s->gateway;
    struct partition_query *q = xcalloc(1, sizeof *q);
    usec_t show_deadline = loop_now(g->loop) + SHOW_TIMEOUT_US;
    q->kind = kind;
    q->number = gateway_next_number(g);
    q->session = s->number;
    q->client_request = m->request;
    q->mailbox = box->id;
    q->deadline = kind != QUERY_PURGE && kind != QUERY_PEEK && show_deadline < deadline ? show_deadline : deadline;
    q->client_deadline = deadline;
    q->permit = permit_begin(s, m);
    if (q->permit.until && q->permit.until < q->deadline)
        q->deadline = q->permit.until;
    q->count = q->left = box->partition_count;
    q->parts = xcalloc(q->count, sizeof *q->parts);
    name_copy(q->subscription, subscription);
    const Mr__PriceAsk *price = kind == QUERY_SHOW ? m->mailbox_show->price : NULL;
    if (price && mr__price_ask__get_packed_size(price) <= 2 * sizeof box->settings) /* each partition gets a copy */
        q->price = message_copy(price);
    if (kind == QUERY_PEEK) {
        q->peek = *m->mailbox_peek;
        q->peek.name = (char *)(uintptr_t)protobuf_c_empty_string;
        q->peek.base.n_unknown_fields = 0;
        q->peek.subscription = q->subscription;
        q->peek.owner = rights_owner(box, q->owner);
    }
    if (m->what_case == MR__REQUEST__WHAT_MAILBOX_SET_ASIDE) {
        q->aside = message_copy(m->mailbox_set_aside);
        q->left = 1;
    }
    for (size_t i = 0; (kind == QUERY_PEEK || kind == QUERY_RESOLVE || q->aside) && i < q->count; i++)
        q->parts[i].state = i == (q->aside ? q->aside->partition : q->peek.partition) ? QUERY_WAITING : QUERY_DONE;
    if (q->aside && !q->aside->only_checks && s->user[0])
        log_event(LOG_INFO, EVENT_MAILBOX_ADMINISTRATION, box->name, "user %s: mailbox set-aside %s %u/%" PRIu64, s->user,
                  box->name, q->aside->partition, q->aside->offset);
    if (kind == QUERY_PURGE && !q->aside && s->user[0]) /* the controller logs all other changes */
        log_event(LOG_INFO, EVENT_MAILBOX_ADMINISTRATION, box->name, "user %s: mailbox purge %s", s->user, box->name);
    s->requests++;
    HASH_ADD(hh, g->queries, number, sizeof q->number, q);
    send_queries(g, q, box);
}

/* box NULL: it is missing. */
static void reply_resolved(const struct session *s, uint64_t request, const struct map_mailbox *box,
                           const char *mailbox, const char *subscription) {
    Mr__Resolved resolved = MR__RESOLVED__INIT;
    Mr__Settings settings;
    resolved.mailbox = (char *)(uintptr_t)mailbox;
    resolved.subscription = (char *)(uintptr_t)subscription;
    const struct vhost *host = vhosts_find(&s->gateway->vhosts, mailbox);
    resolved.default_quorum = host && host->default_queue_type == VHOST_TYPE_QUORUM;
    resolved.keeps_arguments = s->gateway->map.level >= LEVEL_TENANTS;
    resolved.switches_dispatch = s->gateway->map.level >= LEVEL_RESILIENCE;
    if (box) {
        rewrite_settings(box, &settings);
        resolved.id = box->id;
        resolved.lacks_subscription = subscription[0] && !map_has_subscription(box, subscription);
        resolved.settings = &settings;
        resolved.declaration = (ProtobufCBinaryData){box->declaration_size, box->declaration};
    }
    SEND(s->link, response, .request = request, .what_case = MR__RESPONSE__WHAT_RESOLVED, .resolved = &resolved);
}

static void on_query(struct session *s, const Mr__Request *m, enum query_kind kind, const char *address,
                     usec_t deadline) {
    struct gateway *g = s->gateway;
    char text[ERR_DETAIL_BYTES];
    struct map_resolved name;
    const Mr__MailboxPeek *peek = kind == QUERY_PEEK ? m->mailbox_peek : NULL;
    bool of_ready = m->what_case == MR__REQUEST__WHAT_MAILBOX_PURGE_READY;
    const struct map_mailbox *box = map_resolve(&g->map, address, &name);
    const char *subscription = peek                                ? peek->subscription
                               : of_ready && !name.subscription[0] ? "default"
                                                                   : name.subscription;
    /* the other requests take no address: their right was checked on the text as it is */
    enum err code = map_missing(&g->map, of_ready || kind == QUERY_RESOLVE ? name.mailbox : address,
                                of_ready || (peek && !peek->scheduled && !peek->stored) ? subscription : NULL, text);
    if (code && session_park(s, parked_name(name.mailbox), NULL, &code, text))
        return;
    if (!code && peek && !owner_lets_read(s, box, peek->owner, text))
        code = ERR_DENIED;
    /* only its leader knows whether a mailbox with a lifetime has just ended */
    if (kind == QUERY_RESOLVE && (code ? code == ERR_NOT_FOUND : !settings_have_lifetime(&box->settings)))
        reply_resolved(s, m->request, box, name.mailbox, subscription);
    else if (code)
        request_reply(g, s->number, m->request, code, text);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_PURGE && box->settings.stream)
        request_reply(g, s->number, m->request, ERR_INVALID,
                      "the mailbox is a stream, which cannot be purged: lower its --retain, or delete it");
    else if (peek && peek->backup && !rights_allow(s, MAY_ADMINISTER, ""))
        request_reply(g, s->number, m->request, ERR_DENIED, "only an administrator may hold messages for a backup");
    else if (peek && peek->partition >= box->partition_count)
        request_reply(g, s->number, m->request, peek->backup ? ERR_NOT_FOUND : ERR_INVALID,
                      "the mailbox has no such partition");
    else
        begin_query(s, m, kind, box, subscription, deadline);
}

static void on_set_aside(struct session *s, const Mr__Request *m, usec_t deadline) {
    const Mr__MailboxSetAside *what = m->mailbox_set_aside;
    struct map *map = &s->gateway->map;
    char text[ERR_DETAIL_BYTES], queue[ROUTE_NAME_BYTES], address[ROUTE_ADDRESS_BYTES];
    struct map_resolved name;
    enum err code = map_missing(map, what->name, what->subscription, text);
    const struct map_mailbox *box = map_resolve(map, what->name, &name);
    if (!code) {
        route_aside(box->name, box->settings.declared_name, queue, address);
        map_resolve(map, address, &name);
        code = rights_on_address(s, MAY_FEED, address, &name, text) ? ERR_OK : rights_refusal(s);
    }
    if (code)
        request_reply(s->gateway, s->number, m->request, code, text);
    else if (map->level < LEVEL_TENANTS)
        request_reply(s->gateway, s->number, m->request, ERR_VERSION, TEXT_UNFINISHED);
    else if (what->partition >= box->partition_count)
        request_reply(s->gateway, s->number, m->request, ERR_INVALID, "the mailbox has no such partition");
    else
        begin_query(s, m, QUERY_PURGE, box, what->subscription, deadline);
}

/* A list cannot say that it may be outdated, so it waits until this node has caught up. For an export or a
 * declaration, the lease shows that the mailbox has not been deleted. */
static bool needs_catch_up(const struct gateway *g, const Mr__Request *m) {
    switch (m->what_case) {
    case MR__REQUEST__WHAT_MAILBOX_PEEK:
        return m->mailbox_peek->whole && routes_lease(g) <= loop_now(g->loop);
    case MR__REQUEST__WHAT_MAILBOX_RESOLVE:
        return routes_lease(g) <= loop_now(g->loop);
    default: /* until the cluster has formed, the controller says what it waits for */
        return request_row(m->what_case)->catches_up && g->map.level >= LEVEL_OLDEST;
    }
}

void on_request(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Request *m = header;
    usec_t left = m->deadline_us > 0 ? m->deadline_us : REQUEST_DEADLINE_US;
    usec_t deadline =
        loop_now(s->gateway->loop) + (left < REQUEST_DEADLINE_MAX_US ? left : REQUEST_DEADLINE_MAX_US);
    char text[ERR_DETAIL_BYTES];
    enum err code = ERR_OK;
    if (m->expires && m->expires <= loop_now(s->gateway->loop) && !MUTATED(requests_never_expire)) {
        SEND(link, response, .request = m->request, .code = ERR_UNAVAILABLE, .text = (char *)TEXT_REQUEST_EXPIRED,
             .not_begun = true, .clock = loop_now(s->gateway->loop));
        return;
    }
    if (site_refuses(s, m))
        return;
    if (needs_catch_up(s->gateway, m)) {
        snprintf(text, sizeof text, TEXT_CATCHING_UP);
        if (session_park(s, PARKED_ROUND, NULL, &code, text))
            return;
    }
    struct declaration room; /* the request may come to point into it */
    if (!code && !rewrite_request(s, m, &room)) {
        code = map_missing(&s->gateway->map, m->mailbox_update->name, NULL, text);
        if (session_park(s, parked_name(m->mailbox_update->name), NULL, &code, text))
            return;
    }
    if (code)
        request_reply(s->gateway, s->number, m->request, code, text);
    else if (s->requests >= SESSION_REQUESTS_MAX)
        request_reply(s->gateway, s->number, m->request, ERR_BUSY,
                      "too many requests in progress in this session");
    else if (m->what_case == MR__REQUEST__WHAT__NOT_SET)
        request_reply(s->gateway, s->number, m->request, ERR_INVALID, TEXT_NEWER_REQUEST);
    else if (!rights_allow_request(s, m, text))
        SEND(link, response, .request = m->request, .code = rights_refusal(s), .text = text, .not_begun = true,
             .clock = loop_now(s->gateway->loop));
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_SHOW)
        on_query(s, m, QUERY_SHOW, m->mailbox_show->name, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_PURGE)
        on_query(s, m, QUERY_PURGE, m->mailbox_purge->name, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_PEEK)
        on_query(s, m, QUERY_PEEK, m->mailbox_peek->name, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_PURGE_READY)
        on_query(s, m, QUERY_PURGE, m->mailbox_purge_ready->name, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_RESOLVE)
        on_query(s, m, QUERY_RESOLVE, m->mailbox_resolve->name, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_SET_ASIDE)
        on_set_aside(s, m, deadline);
    else if (m->what_case == MR__REQUEST__WHAT_STATS)
        stats_begin(s, m, deadline);
    else
        controller_forward(s, m, deadline);
}

/* ---- replies ---- */

/* The nodes of a partition's replicas. The strings point into the map. */
static void add_replicas(const struct gateway *g, const struct map_partition *p, Mr__PartitionShow *out) {
    out->replicas = xcalloc(p->replica_count + 1, sizeof *out->replicas);
    for (size_t i = 0; i < p->replica_count; i++) {
        const struct map_shard *s = map_find_shard(&g->map, p->replicas[i]);
        out->replicas[out->n_replicas++] = (char *)(uintptr_t)(s ? s->node : "");
    }
}

static const Mr__ReplicaShow *find_replica(const Mr__PartitionShow *reply, uint64_t member) {
    for (size_t i = 0; reply && i < reply->n_copies; i++)
        if (reply->copies[i]->member == member)
            return reply->copies[i];
    return NULL;
}

/* Adds a replica, as described by the leader's reply if there is one. The map knows which are unreachable. */
static void add_copy(const struct gateway *g, uint64_t member, const Mr__ReplicaShow *known,
                     Mr__PartitionShow *out) {
    const struct map_shard *s = map_find_shard(&g->map, member);
    Mr__ReplicaShow *copy = out->copies[out->n_copies++] = xmalloc(sizeof *copy);
    mr__replica_show__init(copy);
    if (known)
        *copy = *known;
    copy->node = (char *)(uintptr_t)(s ? s->node : "");
    if (!s || !s->alive)
        copy->state = (char *)(uintptr_t) state_word(STATE_UNREACHABLE);
    else if (!known)
        copy->state = (char *)(uintptr_t) state_word(STATE_FOLLOWER);
}

static void add_copies(const struct gateway *g, const struct map_partition *p, const Mr__PartitionShow *reply,
                       Mr__PartitionShow *out) {
    size_t most = p->replica_count + (reply ? reply->n_copies : 0);
    out->copies = xcalloc(most + 1, sizeof *out->copies);
    out->n_copies = 0;
    for (size_t i = 0; i < p->replica_count; i++)
        add_copy(g, p->replicas[i], find_replica(reply, p->replicas[i]), out);
    for (size_t i = 0; reply && i < reply->n_copies; i++)
        if (state_is(reply->copies[i]->state, STATE_LEARNER))
            add_copy(g, reply->copies[i]->member, reply->copies[i], out);
    if (reply && reply->standby) {
        add_copy(g, reply->standby->member, reply->standby, out);
        out->standby = out->copies[--out->n_copies];
    }
}

static void free_lists(Mr__PartitionShow *show) {
    for (size_t i = 0; i < show->n_copies; i++)
        free(show->copies[i]);
    free(show->copies);
    free(show->standby);
    free(show->replicas);
}

/* An isolated leader does not know that it has no majority, but the map does. */
bool partition_state_differs(const char *known, const char *reported) {
    return (state_is(reported, STATE_OK) || state_is(reported, STATE_ELECTING)) &&
           (state_is(known, STATE_NO_MAJORITY) || state_is(known, STATE_QUARANTINED));
}

/* Combines the leader's reply, if there is one, with the map. */
static void merge(const struct gateway *g, const struct map_partition *p, const struct query_part *part,
                  Mr__PartitionShow *out) {
    const Mr__PartitionShow *reply = part->show;
    mr__partition_show__init(out);
    if (reply)
        *out = *reply;
    const struct map_shard *leader = map_find_shard(&g->map, p->leader);
    out->partition = p->number;
    out->leader = (char *)(uintptr_t)(leader ? leader->node : "");
    if (!reply)
        out->epoch = p->epoch;
    const char *state = map_state(&g->map, p);
    if (!reply || partition_state_differs(state, reply->state))
        out->state = (char *)(uintptr_t)state;
    out->no_reply = part->state != QUERY_DONE;
    add_replicas(g, p, out);
    add_copies(g, p, reply, out);
}

/* For a user who may only count the consumers, except those of its own subscriptions. */
static void hide_consumers(const struct session *s, const char *mailbox, Mr__PartitionShow *show) {
    for (size_t i = 0; i < show->n_subscriptions; i++) {
        if (rights_on_subscription(s, MAY_SEE, mailbox, show->subscriptions[i]->name, NULL))
            continue;
        for (size_t k = 0; k < show->subscriptions[i]->n_consumers; k++) {
            Mr__ConsumerShow *c = show->subscriptions[i]->consumers[k];
            char *texts[] = {c->client, c->host, c->user};
            for (size_t t = 0; t < sizeof texts / sizeof *texts; t++)
                if (texts[t][0]) /* an empty one may be a constant */
                    texts[t][0] = 0;
        }
    }
}

static void reply_show(struct gateway *g, struct partition_query *q, const struct map_mailbox *box) {
    struct session *s = sessions_find(g, q->session);
    size_t bytes = 0;
    Mr__Response m = MR__RESPONSE__INIT;
    Mr__MailboxShow show = MR__MAILBOX_SHOW__INIT;
    Mr__Settings settings;
    Mr__PartitionShow *parts = xcalloc(q->count, sizeof *parts);
    turn_doing(g->loop, "mailbox show", s ? s->name : NULL);
    rewrite_settings(box, &settings);
    m.request = q->client_request;
    m.mailbox_show = &show;
    show.name = (char *)(uintptr_t)box->name;
    show.mailbox_id = box->id;
    show.cluster_id = g->cluster_id;
    show.settings = &settings;
    show.declaration = (ProtobufCBinaryData){box->declaration_size, box->declaration};
    show.no_observe = s && !rights_allow(s, MAY_OBSERVE, "");
    if (s)
        rights_begin(s);
    show.partitions = xcalloc(q->count, sizeof *show.partitions);
    for (size_t i = 0; i < q->count; i++) {
        merge(g, box->partitions[i], &q->parts[i], &parts[i]);
        parts[i].wall = loop_wall(g->loop);
        if (s && !rights_on_mailbox(s, MAY_SEE, box->name, NULL))
            hide_consumers(s, box->name, &parts[i]);
        if (show.no_observe && parts[i].shortage && !vhost_contains(parts[i].shortage->prefix, box->name))
            parts[i].shortage = NULL; /* a tenant does not learn the names of the others */
        if (s && response_split(s, &m, &bytes, mr__partition_show__get_packed_size(&parts[i])))
            show.n_partitions = 0;
        show.partitions[show.n_partitions++] = &parts[i];
    }
    if (s && frame_send_response(s->link, &m, NULL, 0) == ERR_TOO_LARGE)
        request_reply(g, q->session, q->client_request, ERR_TOO_LARGE, TEXT_LARGE_REPLY);
    for (size_t i = 0; i < q->count; i++)
        free_lists(&parts[i]);
    free(show.partitions);
    free(parts);
}

static void reply_purge(struct gateway *g, const struct partition_query *q) {
    char text[ERR_DETAIL_BYTES];
    snprintf(text, sizeof text,
             "only %zu of %zu partitions were purged in time; the others have no leader or did not reply",
             q->count - q->left, q->count);
    if (q->left)
        request_reply(g, q->session, q->client_request, ERR_TIMEOUT,
                      q->aside ? "the partition has no leader, or did not reply in time" : text);
    else
        SEND(sessions_find(g, q->session)->link, response, .request = q->client_request, .purged = q->purged);
}

static void finish_query(struct gateway *g, struct partition_query *q) {
    const struct map_mailbox *box = map_find_id(&g->map, q->mailbox);
    if (q->kind == QUERY_RESOLVE && (!box || q->ended)) /* the client asks again */
        request_reply(g, q->session, q->client_request, ERR_UNAVAILABLE, "the mailbox is being deleted");
    else if (q->kind == QUERY_RESOLVE)
        reply_resolved(sessions_find(g, q->session), q->client_request, box, box->name, q->subscription);
    else if (!box)
        request_reply(g, q->session, q->client_request, map_lacks(&g->map), TEXT_MAILBOX_DELETED);
    else if (q->kind == QUERY_SHOW)
        reply_show(g, q, box);
    else if (q->kind == QUERY_PEEK)
        request_reply(g, q->session, q->client_request, ERR_TIMEOUT, "the partition has no leader that a majority confirms");
    else
        reply_purge(g, q);
    query_free(g, q);
}

/* The part of a query that a shard has replied to, or NULL. */
static struct query_part *find_part(struct gateway *g, uint64_t number, uint64_t partition,
                                    struct partition_query **out) {
    const struct map_partition *p = map_find_partition(&g->map, partition);
    struct partition_query *q;
    HASH_FIND(hh, g->queries, &number, sizeof number, q);
    if (!q || !p || !p->mailbox || p->mailbox->id != q->mailbox || q->parts[p->number].state == QUERY_DONE)
        return NULL;
    *out = q;
    return &q->parts[p->number];
}

Mr__PartitionShow *partition_show_copy(const Mr__PartitionShow *show) {
    size_t size = mr__partition_show__get_packed_size(show);
    uint8_t *packed = xmalloc(size + 1);
    mr__partition_show__pack(show, packed);
    Mr__PartitionShow *copy = mr__partition_show__unpack(NULL, size, packed);
    free(packed);
    return copy;
}

static void part_done(struct gateway *g, struct partition_query *q, struct query_part *part) {
    part->state = QUERY_DONE;
    if (--q->left == 0)
        finish_query(g, q);
}

/* The response points into the shard's reply. */
static void reply_peek(struct gateway *g, struct partition_query *q, const Mr__ShowPartitionReply *reply) {
    const struct session *s = sessions_find(g, q->session);
    Mr__Response m = MR__RESPONSE__INIT;
    m.request = q->client_request;
    m.code = reply->knows_peek ? reply->code : ERR_INVALID;
    m.text = (char *)(uintptr_t)(reply->knows_peek ? err_text((int)reply->code) : TEXT_NEWER_REQUEST);
    m.peeked = reply->peeked;
    m.n_peeked = reply->n_peeked;
    m.next = reply->next;
    m.end = reply->end;
    m.held = reply->held;
    if (m.held) {
        m.held->mailbox = q->mailbox;
        m.held->partitions = (uint32_t)q->count;
    }
    for (size_t i = 0; i < m.n_peeked; i++)
        m.peeked[i]->partition = q->peek.partition;
    if (s && frame_send_response(s->link, &m, NULL, 0) == ERR_TOO_LARGE)
        request_reply(g, q->session, q->client_request, ERR_TOO_LARGE, TEXT_LARGE_REPLY);
    query_free(g, q);
}

void on_show_partition_reply(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__ShowPartitionReply *m = header;
    l->peeks -= m->knows_peek && l->peeks;
    struct partition_query *q;
    struct query_part *part = find_part(g, m->request, m->partition, &q);
    if (!part) {
        shards_unawaited_reply(l);
        return;
    }
    if (q->kind == QUERY_PEEK && err_advice((int)m->code) != ERR_ADVICE_RETRY) {
        reply_peek(g, q, m);
        return;
    }
    if (q->kind == QUERY_RESOLVE && err_advice((int)m->code) != ERR_ADVICE_RETRY) {
        q->ended = m->code == ERR_NOT_FOUND;
        finish_query(g, q);
        return;
    }
    if (m->show) {
        if (part->show)
            mr__partition_show__free_unpacked(part->show, NULL);
        part->show = partition_show_copy(m->show);
        shown_partition_move(part->show, loop_wall(g->loop));
    }
    if (m->code == ERR_OK && m->show)
        part_done(g, q, part);
    else
        part->state = QUERY_WAITING; /* the next tick sends the query again */
}

void on_purge_partition_reply(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__PurgePartitionReply *m = header;
    remote_clock_set(&l->clock, m->clock, loop_now(g->loop));
    struct partition_query *q;
    struct query_part *part = find_part(g, m->request, m->partition, &q);
    if (!part)
        return;
    if (m->code == ERR_OK) {
        q->purged += m->purged;
        part_done(g, q, part);
    } else if (err_advice((int)m->code) == ERR_ADVICE_RETRY) {
        part->state = QUERY_WAITING;
        part->expires = 0;
    } else {
        request_reply(g, q->session, q->client_request, (enum err)m->code,
                      q->aside ? "no such message: it may have been settled or set aside meanwhile" : m->text);
        query_free(g, q);
    }
}

/* ---- changes of leaders, time ---- */

void partition_queries_leader_found(struct gateway *g, const struct map_partition *p) {
    struct partition_query *q, *tmp;
    HASH_ITER(hh, g->queries, q, tmp) {
        if (p->mailbox && q->mailbox == p->mailbox->id)
            send_query(g, q, p);
    }
}

void partition_queries_leader_lost(struct gateway *g, const struct map_partition *p) {
    struct partition_query *q, *tmp;
    HASH_ITER(hh, g->queries, q, tmp) {
        if (p->mailbox && q->mailbox == p->mailbox->id && q->parts[p->number].state == QUERY_SENT)
            q->parts[p->number].state = QUERY_WAITING;
    }
}

void partition_queries_ponged(const struct session *s, usec_t sent_at) {
    for (struct partition_query *q = s->gateway->queries; q; q = q->hh.next)
        if (q->session == s->number)
            permit_ponged(&q->permit, sent_at); /* the next tick sends it */
}

/* After SHOW_TIMEOUT_US. An incomplete reply must still reach the client in time. */
static bool awaits_slow_leader(struct gateway *g, const struct partition_query *q,
                               const struct map_mailbox *box) {
    if (q->kind != QUERY_SHOW || loop_now(g->loop) + SHOW_TIMEOUT_US / 2 >= q->client_deadline)
        return false;
    for (size_t i = 0; i < box->partition_count; i++) {
        struct shard_link *l = q->parts[i].state == QUERY_SENT ? shards_leader(g, box->partitions[i]) : NULL;
        if (l && !shards_give_up(l, q->deadline - SHOW_TIMEOUT_US, SHOW_TIMEOUT_US))
            return true;
    }
    return false;
}

void partition_queries_tick(struct gateway *g) {
    struct partition_query *q, *tmp;
    usec_t now = loop_now(g->loop);
    HASH_ITER(hh, g->queries, q, tmp) {
        const struct map_mailbox *box = map_find_id(&g->map, q->mailbox);
        if (!box || (q->deadline <= now && !awaits_slow_leader(g, q, box)))
            finish_query(g, q);
        else
            send_queries(g, q, box);
    }
}

void partition_queries_forget_session(struct gateway *g, const struct session *s) {
    struct partition_query *q, *tmp;
    HASH_ITER(hh, g->queries, q, tmp) {
        if (q->session == s->number)
            query_free(g, q);
    }
}
