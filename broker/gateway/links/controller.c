// SPDX-License-Identifier: Apache-2.0
/*
 * The connection to this node's controller, which sends the map and handles administration. A request
 * waits for the connection until its deadline, and is sent again if the connection breaks before the
 * reply.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/states.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"
#include "gateway/requests/lists.h"
#include "gateway/requests/vhosts.h"
#include "wire/request_level.h"

/* ---- administration ---- */

static void request_free(struct gateway *g, struct request *r) {
    struct session *s = sessions_find(g, r->session);
    if (s)
        s->requests--;
    HASH_DEL(g->requests, r);
    mr__request__free_unpacked(r->message, NULL);
    free(r);
}

/* While a node changes its release, the controller may be older than the gateway. Such a controller would drop
 * the parts that it does not know, or may overlook that the cluster lacks their level. */
static bool is_too_new(const struct gateway *g, const Mr__Request *m) {
    if (link_level(g->controller_link) >= mailroom_level)
        return false;
    unsigned level = request_parts_level(m);
    return level > LEVEL_OLDEST && level > g->map.level;
}

static void request_send(struct gateway *g, struct request *r) {
    if (r->sent || !r->start.until || !g->controller_link || !link_is_open(g->controller_link))
        return;
    r->too_new = is_too_new(g, r->message);
    if (r->too_new)
        return;
    r->message->request = r->number;
    r->message->deadline_us = r->deadline - loop_now(g->loop);
    r->message->expires = r->start.until;
    r->sent = frame_send_request(g->controller_link, r->message, NULL, 0) == ERR_OK;
}

/* For a client that gives none. Controllers repeat requests too. */
static uint64_t new_id(const struct gateway *g, uint64_t number) {
    uint64_t unique[] = {g->options.instance, number, (uint64_t)loop_now(g->loop)};
    return XXH64(g->config->node, strlen(g->config->node), XXH64(unique, sizeof unique, 0));
}

void controller_forward(struct session *s, const Mr__Request *message, usec_t deadline) {
    struct gateway *g = s->gateway;
    Mr__Request forwarded = *message;
    forwarded.by = s->user;
    struct request *r = xcalloc(1, sizeof *r);
    r->number = gateway_next_number(g);
    r->session = s->number;
    r->client_request = message->request;
    r->deadline = deadline;
    r->start = start_deadline_begin(s, message);
    if (!forwarded.id && r->start.kind == REQUEST_CHANGES)
        forwarded.id = new_id(g, r->number);
    r->message = message_copy(&forwarded);
    s->requests++;
    HASH_ADD(hh, g->requests, number, sizeof r->number, r);
    request_send(g, r);
}

void controller_ponged(const struct session *s, usec_t sent_at) {
    for (struct request *r = s->gateway->requests; r; r = r->hh.next) {
        if (r->session != s->number)
            continue;
        start_deadline_ponged(&r->start, sent_at);
        request_send(s->gateway, r);
    }
}

/* Lists the mailboxes of the map. The controller sends the map before its response, which only says that the
 * map is up to date. */
static enum err send_mailboxes(void *ctx, const struct session *s, Mr__Response *m,
                               const struct map_mailbox **boxes, size_t count) {
    size_t most = count + 1, bytes = 0;
    Mr__MailboxBrief *briefs = xcalloc(most, sizeof *briefs);
    Mr__Settings *settings = xcalloc(most, sizeof *settings);
    Mr__MailboxList list = MR__MAILBOX_LIST__INIT;
    list.mailboxes = xcalloc(most, sizeof *list.mailboxes);
    m->mailbox_list = &list;
    for (size_t i = 0; i < count; i++) {
        const struct map_mailbox *box = boxes[i];
        Mr__MailboxBrief *brief = &briefs[i];
        mr__mailbox_brief__init(brief);
        brief->id = box->id;
        brief->name = (char *)(uintptr_t)box->name;
        brief->settings = &settings[i];
        brief->declaration = (ProtobufCBinaryData){box->declaration_size, box->declaration};
        rewrite_settings(box, brief->settings);
        if (response_split(s, m, &bytes, mr__mailbox_brief__get_packed_size(brief)))
            list.n_mailboxes = 0;
        list.mailboxes[list.n_mailboxes++] = brief;
    }
    enum err e = frame_send_response(s->link, m, NULL, 0);
    free(list.mailboxes);
    free(settings);
    free(briefs);
    return e;
}

static bool is_in_host(void *prefix, const struct map_mailbox *box) {
    return !prefix || vhost_contains(prefix, box->name);
}

static void list_mailboxes(struct session *s, const struct request *r) {
    static const struct list_kind kind = {.wants = is_in_host, .send = send_mailboxes, .end = free,
                                          .reports_gaps = true};
    const char *vhost = r->message->mailbox_list->vhost;
    char *prefix = vhost[0] && strlen(vhost) < ROUTE_NAME_BYTES ? xmalloc(ROUTE_PREFIX_BYTES) : NULL;
    if (prefix)
        route_prefix(vhost, prefix);
    lists_add(s, r->client_request, r->deadline, "", &kind, prefix);
}

static void on_response(void *ctx, struct link *link, const void *header, struct body *body) {
    struct gateway *g = ctx;
    Mr__Response *m = (Mr__Response *)(uintptr_t)header; /* may be changed until this function returns */
    struct request *r;
    if (parked_caught_up(g, m) || passwords_answered(g, m))
        return;
    HASH_FIND(hh, g->requests, &m->request, sizeof m->request, r);
    if (!r)
        return; /* it has timed out, or its session has ended */
    struct session *s = sessions_find(g, r->session);
    Mr__Request__WhatCase what = r->message->what_case;
    if (r->sent_before && m->code == ERR_NOT_FOUND && request_row(what)->done_before == ERR_NOT_FOUND) {
        /* an earlier attempt, whose reply was lost, has already deleted the object */
        m->code = ERR_OK;
        m->text = (char *)"";
    }
    if (r->sent_before && m->code == ERR_UNAVAILABLE && r->start.kind != REQUEST_READS)
        m->code = ERR_TIMEOUT; /* the client must not conclude that nothing was changed */
    m->request = r->client_request;
    m->clock = loop_now(g->loop);
    if (s && (what == MR__REQUEST__WHAT_VHOST_LIST || what == MR__REQUEST__WHAT_VHOST_KNOWN)) {
        r->sent = false;
        if (vhosts_pass_page(s, r->message->vhost_list, m))
            request_send(g, r);
        else
            request_free(g, r);
        return;
    }
    bool exchanges = what == MR__REQUEST__WHAT_EXCHANGE_LIST && m->what_case == MR__RESPONSE__WHAT_EXCHANGES;
    if (s)
        rewrite_response(s, m);
    if (s && m->mailbox_list && what == MR__REQUEST__WHAT_MAILBOX_LIST)
        list_mailboxes(s, r);
    else if (s && exchanges)
        exchange_list_begin(s, m->request, r->deadline, r->message->exchange_list);
    else if (s && frame_send_response(s->link, m, NULL, 0) == ERR_TOO_LARGE)
        request_reply(g, r->session, r->client_request, ERR_TOO_LARGE, TEXT_LARGE_REPLY);
    request_free(g, r);
}

void controller_tick(struct gateway *g) {
    struct request *r, *tmp;
    usec_t now = loop_now(g->loop);
    if (g->controller_link && now >= g->traffic.due)
        traffic_send(&g->traffic, g->controller_link);
    HASH_ITER(hh, g->requests, r, tmp) {
        if (r->too_new) /* the map may have brought a higher level since */
            request_send(g, r);
        if (r->too_new && g->map.confirmed) {
            request_reply(g, r->session, r->client_request, ERR_VERSION, TEXT_UNFINISHED);
            request_free(g, r);
            continue;
        }
        if (r->deadline > now)
            continue;
        request_reply(g, r->session, r->client_request, ERR_TIMEOUT,
                      r->sent || r->sent_before
                          ? "no reply from the controller in time: the request may have been applied"
                          : "timed out before the controller could be reached");
        request_free(g, r);
    }
}

/* Without the parts that a change may leave as they are. */
static void encode_rights_and_keys(struct user u, struct encoder *e) {
    u.has_limits = false;
    u.hash_check = 0;
    u.tag_names = NULL;
    user_change_encode(&(struct user_change){.user = u}, e);
}

static bool has_taken_effect(const struct gateway *g, const struct user_change *c) {
    const struct user *now = users_find(&g->users, c->user.name);
    struct encoder wanted = {0}, has = {0};
    if (!now || c->removed)
        return !now && c->removed;
    encode_rights_and_keys(c->user, &wanted);
    encode_rights_and_keys(*now, &has);
    bool same = wanted.size == has.size && memcmp(wanted.data, has.data, has.size) == 0;
    encoder_free(&wanted);
    encoder_free(&has);
    return same;
}

void controller_confirm_own_change(const struct session *s) {
    struct gateway *g = s->gateway;
    for (struct request *r = s->requests ? g->requests : NULL; r; r = r->hh.next) {
        struct user_change c;
        if (r->session != s->number || r->message->what_case != MR__REQUEST__WHAT_USER_CHANGE ||
            !user_change_decode(r->message->user_change->change.data, r->message->user_change->change.len, &c))
            continue;
        if (strcmp(c.user.name, s->user) == 0 && has_taken_effect(g, &c))
            request_reply(g, r->session, r->client_request, ERR_OK, "");
        user_free(&c.user);
    }
}

void controller_forget_session(struct gateway *g, const struct session *s) {
    struct request *r, *tmp;
    HASH_ITER(hh, g->requests, r, tmp) {
        if (r->session == s->number)
            request_free(g, r);
    }
}

/* ---- the map ---- */

static void apply_partition(struct gateway *g, struct map_mailbox *box, const Mr__MapPartition *in) {
    struct map_partition_news news = {.id = in->id,
                                      .number = in->number,
                                      .leader = in->leader,
                                      .epoch = in->epoch,
                                      .state = in->state,
                                      .damaged = in->damaged,
                                      .replicas = in->replicas ? in->replicas->members : NULL,
                                      .replica_count = in->replicas ? in->replicas->n_members : 0};
    struct map_partition *p = map_find_partition(&g->map, in->id);
    if (p && p->epoch < in->epoch)
        gateway_leader_lost(g, p);
    map_partition_put(&g->map, box, &news);
    p = map_find_partition(&g->map, in->id);
    /* attaches and sends only what is missing */
    if (p && map_quarantined(p))
        publish_quarantined(g, p);
    else if (p && p->mailbox)
        gateway_leader_found(g, p);
}

static void apply_mailbox(struct gateway *g, const Mr__MapMailbox *in) {
    struct mailbox_settings settings;
    struct map_mailbox *box = map_find_id(&g->map, in->id);
    if (in->removed) {
        if (box) {
            gateway_mailbox_removed(g, box);
            map_remove(&g->map, box);
        }
        return;
    }
    bool valid = in->settings && settings_read_message(in->settings, &settings);
    box = valid ? map_mailbox_put(&g->map, in->id, in->name, &settings) : NULL;
    if (!box) {
        log_error("cluster map: ignoring mailbox '%s' (id %llu), its settings are invalid", in->name,
                  (unsigned long long)in->id);
        return;
    }
    map_declaration_put(box, in->declaration.data, in->declaration.len);
    for (size_t i = 0; i < in->n_subscriptions; i++)
        map_subscription_put(box, in->subscriptions[i]->name);
    for (size_t i = 0; i < in->n_partitions; i++)
        apply_partition(g, box, in->partitions[i]);
    consume_check_subscriptions(g, box);
    parked_mailbox_changed(g, box);
}

static void apply_node(struct gateway *g, const Mr__MapNode *in) {
    map_node_put(&g->map, in->name, in->state, in->client_address, in->stands_by);
    if (state_is(in->state, STATE_LEFT))
        return;
    for (size_t i = 0; i < in->n_shards; i++) {
        const Mr__MemberAddress *a = in->shards[i];
        struct map_shard *s =
            map_shard_put(&g->map, a->member, *a->node ? a->node : in->name, a->index, a->address, a->alive);
        if (s)
            s->reached_elsewhere = a->reached_elsewhere;
    }
}

static void on_mailbox_removed(void *ctx, struct map_mailbox *box) {
    gateway_mailbox_removed(ctx, box);
}

static void on_map(void *ctx, struct link *link, const void *header, struct body *body) {
    struct gateway *g = ctx;
    const Mr__Map *m = header;
    bool first = !g->map.known;
    /* A controller that has just started may have older metadata than this gateway. It sends newer maps
     * while it catches up. */
    bool same_cluster = m->cluster_id == 0 || g->cluster_id == 0 || m->cluster_id == g->cluster_id;
    bool older = g->map.known && same_cluster && m->version < g->map.version;
    if (m->vhosts) {
        if (!older)
            vhosts_follow_map(g, m->vhosts);
        return;
    }
    if (m->exchange_news.len) {
        routes_follow_news(g, link, m, older);
        return;
    }
    if (!older || (m->site && m->site->role == MR__SITE_ROLE__SITE_SUPERSEDED))
        site_follow_map(g, m->site);
    routes_supersede(g, m->superseded);
    for (size_t i = 0; i < m->n_nodes; i++)
        apply_node(g, m->nodes[i]);
    shards_follow_map(g);
    if (older) {
        g->map.confirmed = false;
        routes_confirm(g, m->confirm);
        return;
    }
    g->map.level = m->level;
    if (m->users.len)
        rights_set_users(g, m->users.data, m->users.len);
    if (m->user_change.len)
        rights_change_user(g, m->user_change.data, m->user_change.len);
    if (!m->stored && !g->users_current)
        rights_users_current(g);
    if (m->complete)
        map_begin(&g->map);
    for (size_t i = 0; i < m->n_mailboxes; i++)
        apply_mailbox(g, m->mailboxes[i]);
    if (g->map.receiving && !m->continues)
        map_end(&g->map, on_mailbox_removed, g);
    /* only now: the rest of the map may recreate a mailbox that was removed */
    g->map.confirmed = g->map.known && !g->map.receiving && !m->unconfirmed && m->level >= LEVEL_OLDEST;
    if (!g->map
             .receiving) /* if the link is lost before, the next complete map may be as old as the last one */
        g->map.version = m->version;
    g->cluster_id = m->cluster_id ? m->cluster_id : g->cluster_id;
    routes_follow_map(g, m);
    routes_confirm(g, m->confirm);
    if (first && g->map.known)
        sessions_map_known(g);
    parked_retry(g);
}

/* ---- the connection ---- */

static void on_welcome(void *ctx, struct link *link, const void *header, struct body *body) {
    struct gateway *g = ctx;
    struct hello ours = hello_of_nodes();
    struct hello_agreed agreed;
    struct request *r, *tmp;
    if (hello_welcomed(link, &ours, header, &agreed) != ERR_OK)
        return;
    dialer_settled(g->controller);
    g->controller_link = link;
    connection_limits_connect(&g->connection_limits, link);
    counters_add(COUNTER_links, 1);
    HASH_ITER(hh, g->requests, r, tmp) {
        request_send(g, r);
    }
}

static void on_fail(void *ctx, struct link *link, const void *header, struct body *body) {
    const Mr__Fail *m = header;
    log_warn("controller: %s (%s)", m->text, err_name((int)m->code));
}

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_WELCOME] = on_welcome,
    [FRAME_FAIL] = on_fail,
    [FRAME_PING] = on_ping,
};

static const frame_handler from_controller[FRAME_TYPES] = {
    [FRAME_FAIL] = on_fail,
    [FRAME_PING] = on_ping,
    [FRAME_MAP] = on_map,
    [FRAME_RESPONSE] = on_response,
    [FRAME_REQUEST] = on_connections_request,
};

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    struct gateway *g = ctx;
    g->controller_hello_at = loop_now(g->loop);
    gateway_send_hello(g, link);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct gateway *g = ctx;
    if (!connection_limits_receive(&g->connection_limits, link, frame))
        frame_dispatch(g->controller_link ? from_controller : before_welcome, g, link, frame);
}

static void mark_down(struct gateway *g) {
    struct request *r, *tmp;
    g->controller_hello_at = 0;
    if (!g->controller_link)
        return;
    g->controller_link = NULL;
    connection_limits_connect(&g->connection_limits, NULL);
    g->oldest_change.confirm = g->newest_change.confirm = 0;
    g->parked.next_round_at = 0;
    g->map.receiving = false;
    g->map.confirmed = false; /* from now on, this gateway does not learn about new mailboxes */
    counters_sub(COUNTER_links, 1);
    HASH_ITER(hh, g->requests, r, tmp) {
        r->sent_before |= r->sent;
        r->sent = false;
    }
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    if (was_up && end->cause == LINK_END_PROTOCOL)
        log_warn("link to the controller closed: %s", end->text);
    mark_down(ctx);
}

static const struct dialer_handlers dialer_handlers = {.up = on_up, .frame = on_frame, .down = on_down};

void controller_up(struct gateway *g, const char *path) {
    struct err_detail detail;
    struct dialer_options options = {
        .handlers = &dialer_handlers,
        .ctx = g,
        .link = {.frame_bytes = FRAME_BYTES_DEFAULT, .header_bytes = FRAME_HEADER_BYTES_MAX}};
    char url[LINK_PEER_BYTES];
    controller_close(g);
    snprintf(url, sizeof url, "ipc://%s", path);
    options.link.silent = USEC_NEVER;
    g->controller = dialer_new(g->loop, url, &options, &detail);
    if (!g->controller)
        log_error("controller at %s: %s", url, detail.text);
}

void controller_down(struct gateway *g, const char *path) {
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (g->controller && strcmp(dialer_url(g->controller), url) == 0)
        controller_close(g);
}

void controller_scan(struct gateway *g) {
    struct link *link = g->controller ? dialer_link(g->controller) : NULL;
    usec_t now = loop_now(g->loop) - loop_late(g->loop);
    if (link && !g->controller_link && g->controller_hello_at &&
        now - g->controller_hello_at > HELLO_TIMEOUT_USEC)
        link_close(link, ERR_TIMEOUT, TEXT_NO_WELCOME);
}

void controller_close(struct gateway *g) {
    traffic_send(&g->traffic, g->controller_link);
    if (!g->controller)
        return;
    mark_down(g);
    dialer_free(g->controller);
    g->controller = NULL;
}
