// SPDX-License-Identifier: Apache-2.0
#include "world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/level.h"
#include "base/xalloc.h"
#include "proto/batch.h"
#include "wire/hello.h"

static const char yaml[] = "node: n1\n"
                           "data: /tmp/unused\n"
                           "shards: 1\n"
                           "cluster: { name: test, initial: { n1: 127.0.0.1:7410 } }\n"
                           "limits: { message: 1MiB, memory: 64MiB }\n";

/* ---- connections ---- */

static void drop_current(struct end *e) {
    if (e->current)
        protobuf_c_message_free_unpacked(e->current, NULL);
    body_drop(e->current_body);
    e->current = NULL;
    e->current_body = NULL;
}

static bool next_frame(struct end *e) {
    struct arrived *a = e->first;
    drop_current(e);
    if (!a)
        return false;
    e->first = a->next;
    if (!e->first)
        e->last = NULL;
    e->current_type = a->type;
    e->current = a->message;
    e->current_body = a->body;
    free(a);
    return true;
}

void world_greet(struct link *link, const struct frame *frame, Mr__Identity *own) {
    Mr__Hello *hello = frame_read_hello(link, frame);
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    cr_assert(hello);
    cr_assert_str_eq(hello->identity->role, "gateway");
    cr_assert_str_eq(hello->identity->cluster, "test");
    cr_assert_eq(hello_answer(link, &ours, hello, NEW(welcome, .identity = own), &agreed), ERR_OK);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct end *e = ctx;
    if (frame->type == FRAME_HELLO) {
        world_greet(
            link, frame,
            NEW(identity, .role = (char *)(uintptr_t)e->role, .index = e->index, .member = e->member));
        e->connected++;
        return;
    }
    if (frame->type == FRAME_LOADS) {
        e->loads++;
        return;
    }
    if (frame->type == FRAME_PING) {
        SEND(link, pong, .sent_at = frame_read_ping(link, frame)->sent_at);
        return;
    }
    const Mr__Request *m = e->catches_up && frame->type == FRAME_REQUEST ? frame_read_request(link, frame) : NULL;
    if (m && m->what_case == MR__REQUEST__WHAT_CATCH_UP) {
        SEND(link, response, .request = m->request);
        return;
    }
    struct arrived *a = xcalloc(1, sizeof *a);
    a->type = frame->type;
    a->message =
        protobuf_c_message_unpack(frame_descriptor(frame->type), NULL, frame->header_size, frame->header);
    a->body = body_keep(frame->body);
    cr_assert(a->message);
    if (e->last)
        e->last->next = a;
    else
        e->first = a;
    e->last = a;
}

static void on_closed(void *ctx, struct link *link, const struct link_end *why) {
    struct end *e = ctx;
    if (e->link == link)
        e->link = NULL;
    e->closed = true;
}

static const struct link_handlers end_handlers = {.frame = on_frame, .closed = on_closed};

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    struct end *e = ctx;
    e->link = link;
    link_attach(link, &end_handlers, e);
}

static const struct listener_handlers accepts = {.accepted = on_accepted};

void end_listen(struct end *e, const char *url) {
    struct err_detail detail;
    struct listener_options options = {
        .handlers = &accepts, .ctx = e, .link = {.header_bytes = FRAME_HEADER_BYTES_MAX}};
    e->listener = listener_open(e->world->loop, url, &options, &detail);
    cr_assert(e->listener, "%s", detail.text);
}

void end_die(struct end *e) {
    if (e->listener)
        listener_close(e->listener);
    if (e->link)
        link_kill(e->link);
    e->listener = NULL;
    e->link = NULL;
    while (next_frame(e)) {
    }
}

void *end_expect(struct end *e, uint16_t type) {
    do {
        UNTIL(e->world->loop, e->first || e->closed);
        cr_assert(e->first, "the link closed before %s", frame_name(type));
        next_frame(e);
    } while (e->current_type != type);
    return e->current;
}

const char *end_received(struct end *e) {
    static char text[1024];
    text[0] = 0;
    while (next_frame(e)) {
        if (text[0])
            strcat(text, " ");
        strncat(text, frame_name(e->current_type), sizeof text - strlen(text) - 2);
    }
    drop_current(e);
    return text;
}

void run_until_idle(struct world *w) {
    usec_t idle_at = clock_now() + 60 * USEC_MS; /* longer than the gateway's timer interval */
    uint64_t frames = loop_stats(w->loop)->frames_in;
    while (clock_now() < idle_at) {
        loop_turn(w->loop, 5 * USEC_MS);
        if (loop_stats(w->loop)->frames_in != frames) {
            frames = loop_stats(w->loop)->frames_in;
            idle_at = clock_now() + 60 * USEC_MS;
        }
    }
}

/* ---- the world ---- */

static void on_turn(void *ctx, struct loop *loop) {
    struct world *w = ctx;
    if (w->gateway)
        gateway_turn(w->gateway);
}

static void on_stopped(void *ctx) {
    struct world *w = ctx;
    w->stopped = true;
}

static void end_init(struct world *w, struct end *e, const char *role, unsigned index, uint64_t member) {
    static unsigned n;
    e->world = w;
    e->role = role;
    e->index = index;
    e->member = member;
    snprintf(e->path, sizeof e->path, "/tmp/mailroom-gateway-test-%d-%u.sock", getpid(), ++n);
}

struct world *world_new(void) {
    return world_secured(NULL, TLS_REQUIRE);
}

struct world *world_secured(struct security *security, enum tls_mode mode) {
    struct world *w = xcalloc(1, sizeof *w);
    struct config_errors errors;
    struct err_detail detail;
    cr_assert_eq(config_parse("test", yaml, strlen(yaml), &w->config, &errors), ERR_OK, "%s", errors.text);
    strcpy(w->config.tls_folder, security ? "/unused" : "");
    w->config.tls_mode = mode;
    w->loop = loop_new(&(struct loop_options){.turn = on_turn, .ctx = w});
    end_init(w, &w->controller, "controller", 0, 0);
    for (unsigned i = 0; i < WORLD_SHARDS; i++)
        end_init(w, &w->shards[i], "shard", 0, 11 + i);
    for (size_t i = 0; i < sizeof w->clients / sizeof w->clients[0]; i++)
        w->clients[i].world = w;
    struct gateway_options options = {.loop = w->loop,
                                      .config = &w->config,
                                      .instance = 1,
                                      .security = security,
                                      .client_url = "tcp://127.0.0.1:0",
                                      .stopped = on_stopped,
                                      .ctx = w};
    w->gateway = gateway_new(&options, &detail);
    cr_assert(w->gateway, "%s", detail.text);
    return w;
}

void world_free(struct world *w) {
    gateway_free(w->gateway);
    w->gateway = NULL;
    end_die(&w->controller);
    for (unsigned i = 0; i < WORLD_SHARDS; i++)
        end_die(&w->shards[i]);
    for (size_t i = 0; i < sizeof w->clients / sizeof w->clients[0]; i++)
        end_die(&w->clients[i]);
    cr_assert(loop_drain(w->loop, 5 * USEC_S));
    loop_free(w->loop);
    config_free(&w->config);
    free(w);
}

static void listen_ipc(struct end *e) {
    char url[WORLD_PATH_BYTES + 8];
    snprintf(url, sizeof url, "ipc://%s", e->path);
    end_listen(e, url);
}

struct world *world_ready(void) {
    struct world *w = world_new();
    world_connect(w);
    return w;
}

void world_connect(struct world *w) {
    listen_ipc(&w->controller);
    listen_ipc(&w->shards[0]);
    end_listen(&w->shards[1], "tcp://127.0.0.1:0");
    gateway_peer_up(w->gateway, "controller", 0, w->controller.path);
    gateway_peer_up(w->gateway, "shard", 0, w->shards[0].path);
    UNTIL(w->loop, w->controller.connected && w->shards[0].connected);
    send_map(w, true, 1, 11);
    UNTIL(w->loop, w->shards[1].connected);
    send_led(&w->shards[0], WORLD_P0, 1);
    send_led(&w->shards[0], WORLD_P1, 1);
    end_expect(&w->shards[0], FRAME_ATTACH_DONE);
    end_expect(&w->shards[0], FRAME_ATTACH_DONE);
}

struct end *client_connect(struct world *w, unsigned n) {
    struct end *e = &w->clients[n];
    struct link_options options = {.handlers = &end_handlers, .ctx = e, .security = w->clients_security};
    struct err_detail detail;
    e->closed = false;
    e->link = link_dial(w->loop, gateway_url(w->gateway), &options, &detail);
    cr_assert(e->link, "%s", detail.text);
    return e;
}

struct end *client_dial(struct world *w, unsigned n) {
    struct end *e = client_connect(w, n);
    struct hello ours = hello_ours();
    Mr__Hello hello = MR__HELLO__INIT;
    hello.name = (char *)"test";
    hello_send(e->link, &ours, &hello);
    return e;
}

struct end *client(struct world *w, unsigned n) {
    struct end *e = client_dial(w, n);
    end_expect(e, FRAME_WELCOME);
    return e;
}

/* ---- messages of shards and the controller ---- */

void send_led(struct end *shard, uint64_t partition, uint64_t epoch) {
    SEND(shard->link, led, .leading = ONE(leading, .partition = partition, .epoch = epoch), .n_leading = 1);
}

void send_not_leading(struct end *shard, uint64_t partition) {
    SEND(shard->link, not_leading, .partitions = &partition, .n_partitions = 1);
}

void send_map(struct world *w, bool complete, uint64_t epoch, uint64_t leader) {
    Mr__MapNode nodes[2], *node_list[] = {&nodes[0], &nodes[1]};
    Mr__MemberAddress shards[2], *lists[2][1] = {{&shards[0]}, {&shards[1]}};
    Mr__MapPartition parts[2], *part_list[] = {&parts[0], &parts[1]};
    Mr__Set set = MR__SET__INIT;
    uint64_t members[] = {11, 12};
    const char *url = w->second_shard         ? w->second_shard
                      : w->shards[1].listener ? listener_url(w->shards[1].listener)
                                              : "tcp://127.0.0.1:1";
    for (unsigned i = 0; i < 2; i++) {
        mr__map_node__init(&nodes[i]);
        mr__member_address__init(&shards[i]);
        nodes[i].name = (char *)(i ? "n2" : "n1");
        nodes[i].state = (char *)"alive";
        nodes[i].client_address = (char *)"127.0.0.1:1";
        shards[i].node = nodes[i].name;
        shards[i].alive = true;
        shards[i].member = members[i];
        shards[i].address = (char *)(uintptr_t)(i ? url + strlen("tcp://") : "127.0.0.1:1");
        nodes[i].shards = lists[i];
        nodes[i].n_shards = 1;
        mr__map_partition__init(&parts[i]);
        parts[i].id = WORLD_P0 + i;
        parts[i].number = i;
        parts[i].leader = leader;
        parts[i].epoch = epoch;
        parts[i].state = (char *)(leader ? "ok" : "no-majority");
        parts[i].replicas = &set;
    }
    set.members = members;
    set.n_members = 2;
    SEND(w->controller.link, map, .complete = complete, .version = 7, .cluster = "test", .node = "n1",
         .level = RELEASE_LEVEL,
         .nodes = node_list, .n_nodes = 2,
         .mailboxes =
             ONE(map_mailbox, .id = WORLD_MAILBOX, .name = "orders",
                 .settings = NEW(settings, .partitions = 2, .ack_timeout_us = 30 * USEC_S, .dead_letter = ""),
                 .partitions = part_list, .n_partitions = 2,
                 .subscriptions = ONE(subscription_record, .name = "default"), .n_subscriptions = 1),
         .n_mailboxes = 1);
}

struct body *batch_of(unsigned producer, uint64_t sequence, const char *text) {
    struct batch_builder b = {0};
    struct producer_id id = {{(uint8_t)producer}};
    cr_assert_eq(batch_add(&b, NULL, 0, NULL, 0, text, strlen(text)), ERR_OK);
    batch_finish(&b, &id, sequence, sequence - 1, 0, 0);
    struct body *body = body_copy(b.data, b.size);
    batch_builder_free(&b);
    return body;
}
