// SPDX-License-Identifier: Apache-2.0
#include "role.h"

#include <ftw.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/body.h"
#include "base/codec.h"
#include "config/config.h"
#include "base/level.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "supervisor/board.h"
#include "supervisor/child.h"
#include "supervisor/node.h"
#include "wire/hello.h"
#include "wire/link.h"
#include "wire/listener.h"
#include "wire/loop.h"

enum {
    FRAMES_MAX = 16,
    WAIT_S = 10,
    FOLDERS = 16,
    INPUTS_MAX = 1000, /* inputs until the process is restarted */
    REPLY_US = 20000   /* timeout for a connection that may have been refused */
};
#define SHARD_PATH "/fuzz/shard.sock"

struct child {
    struct role *role;
    struct config config;
    int stop_fd;
    atomic_bool stops, shard_up; /* pending events */
    char folder[64], path[CHILD_PATH_BYTES];
    pthread_t thread;
};

static struct child child;
static unsigned starts;

/* ---- the supervisor's side ---- */

unsigned node_level(const struct config *config) {
    return 0; /* none was recorded */
}

enum err node_note_level(const struct config *config, unsigned level, struct err_detail *detail) {
    return ERR_OK;
}

enum err node_note_superseded(const struct config *config, const char *peer, struct err_detail *detail) {
    return ERR_OK;
}

void node_superseded(const struct config *config, char *peer, size_t size) {
    peer[0] = 0;
}

int child_fd(const struct child *c) {
    return c->stop_fd;
}

bool child_next(struct child *c, struct child_event *out) {
    uint64_t ignored;
    if (read(c->stop_fd, &ignored, sizeof ignored) < 0) /* several events may have been combined */
        ignored = 0;
    if (atomic_exchange(&c->shard_up, false)) {
        *out =
            (struct child_event){.kind = CHILD_EVENT_PEER_UP, .peer = {.role = "shard", .instance = starts}};
        snprintf(out->peer.path, sizeof out->peer.path, "%s", SHARD_PATH);
        return true;
    }
    *out = (struct child_event){.kind = CHILD_EVENT_STOP};
    return atomic_exchange(&c->stops, false);
}

int child_supervisor(const struct child *c) {
    return 1;
}

void child_ready(struct child *c) {
}

void child_settled(struct child *c) {
}

void child_readiness(struct child *c, enum node_readiness readiness, const char *reason) {
}

void child_shortages(struct child *c, const struct child_shortage hosts[CHILD_SHORTAGES_MAX]) {
}

void child_released(struct child *c) {
}

void child_give_up(struct child *c, const char *why) {
    _exit(CHILD_EXIT_OPERATOR);
}

/* No supervisor executes the order. */
enum err child_order(struct child *c, enum child_order_kind kind, unsigned flags, const char *binary,
                     uint64_t number, uint64_t token) {
    return ERR_TOO_LARGE;
}

void child_await_reads(struct child *c, int ms) {
}

void child_await_space(struct child *c) {
}

void child_turn(struct child *c, usec_t now) {
}

void child_beat(struct child *c) {
}

usec_t child_beat_interval(const struct child *c) {
    return USEC_S / 2;
}

void child_working_on(struct child *c, uint64_t partition) {
}

unsigned child_crashes(const struct child *c, uint64_t partition) {
    return 0;
}

bool child_crashed_on(const struct child *c, uint64_t partition) {
    return false;
}

bool child_next_crash(const struct child *c, unsigned *position, uint64_t *partition, unsigned *count) {
    return false;
}

void child_forgive(struct child *c, uint64_t partition) {
}

const char *child_role(const struct child *c) {
    return c->role->name;
}

unsigned child_index(const struct child *c) {
    return 0;
}

uint32_t child_instance(const struct child *c) {
    return starts;
}

const char *child_own_path(const struct child *c) {
    return c->path;
}

const struct config *child_config(const struct child *c) {
    return &c->config;
}

uint64_t child_token(void) {
    return 1;
}

const struct key_texts *child_keys(const struct child *c) {
    return NULL; /* no TLS */
}

const struct child_peer *child_next_peer(const struct child *c, unsigned *position) {
    return NULL;
}

const void *child_counters_of(const struct child *c, const char *role, unsigned index) {
    return NULL;
}

int child_listener(const struct child *c, unsigned port) {
    return -1;
}

void child_share_listener(struct child *c, unsigned port, int fd) {
}

unsigned child_seat(const struct child *c) {
    return 0;
}

bool child_board(const struct child *c, struct board_view *out) {
    return false;
}

/* ---- start and stop ---- */

/* A role does not free its loop and its peers, since its process ends. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void) {
    return "leak:loop_new\nleak:peer_add\n";
}

static int unlink_one(const char *path, const struct stat *st, int type, struct FTW *at) {
    return remove(path);
}

static void *run(void *arg) {
    EXPECT(child.role->main(&child) == 0);
    return NULL;
}

static void post_event(atomic_bool *event) {
    uint64_t one = 1;
    atomic_store(event, true);
    EXPECT(write(child.stop_fd, &one, sizeof one) == sizeof one);
}

static void folder_remove(void) {
    nftw(child.folder, unlink_one, FOLDERS, FTW_DEPTH | FTW_PHYS);
}

static void listen_as_shard(struct role *r);

static void start(struct role *r) {
    char text[512];
    struct config_errors errors;
    snprintf(child.folder, sizeof child.folder, "/dev/shm/mailroom-fuzz-%d", getpid());
    folder_remove();
    EXPECT(mkdir(child.folder, 0700) == 0);
    if (!starts++) {
        atexit(folder_remove);
        log_open("n1", r->name, (struct log_settings){.level = LOG_ERROR}); /* refusals are expected */
    }
    child.role = r;
    snprintf(child.path, sizeof child.path, "%s/%s.sock", child.folder, r->name);
    int n = snprintf(text, sizeof text,
                     "node: n1\ndata: %s\nshards: 1\n"
                     "cluster: { name: test, initial: { n1: 127.0.0.1:7410 } }\n"
                     "limits: { message: 1MiB, memory: 256MiB, segment: 4MiB }\n",
                     child.folder);
    EXPECT(config_parse("f.yaml", text, (size_t)n, &child.config, &errors) == ERR_OK);
    child.config.shards = 1;
    child.stop_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    for (size_t i = 0; i < r->ends_count; i++) {
        r->ends[i].of = r;
        r->ends[i].was_connected = false;
    }
    r->loop = loop_new(NULL);
    listen_as_shard(r);
    EXPECT(pthread_create(&child.thread, NULL, run, NULL) == 0);
}

static void stop(struct role *r) {
    for (size_t i = 0; i < r->ends_count; i++) {
        if (r->ends[i].link)
            link_kill(r->ends[i].link);
        r->ends[i].link = NULL;
    }
    if (r->listener)
        listener_close(r->listener);
    r->listener = NULL;
    post_event(&child.stops);
    pthread_join(child.thread, NULL);
    EXPECT(loop_drain(r->loop, WAIT_S * USEC_S));
    loop_free(r->loop);
    r->loop = NULL;
    close(child.stop_fd);
    config_free(&child.config);
}

/* ---- the ends ---- */

static void send_welcome(struct role_end *e, const struct frame *frame) {
    Mr__Hello *hello = frame_read_hello(e->link, frame);
    Mr__Welcome welcome = MR__WELCOME__INIT;
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    welcome.identity = NEW(identity, .cluster = "test", .node = (char *)(uintptr_t)e->node,
                           .role = (char *)(uintptr_t)e->role, .member = e->member, .starts = 1);
    EXPECT(hello && hello_answer(e->link, &ours, hello, &welcome, &agreed) == ERR_OK);
    e->welcome = true;
}

static void on_welcome(struct role_end *e, const struct frame *frame) {
    Mr__Welcome *m = frame_read_welcome(e->link, frame);
    e->welcome = true;
    if (m && m->identity)
        e->of->self = m->identity->member;
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct role_end *e = ctx;
    Mr__Pong pong = MR__PONG__INIT;
    if (frame->type == FRAME_HELLO)
        send_welcome(e, frame);
    else if (frame->type == FRAME_WELCOME)
        on_welcome(e, frame);
    else if (frame->type == FRAME_PING)
        frame_send_pong(link, &pong, NULL, 0);
    else if (frame->type == (e->of->ends_with_request ? FRAME_RESPONSE : FRAME_PONG))
        e->replies++;
}

static void on_closed(void *ctx, struct link *link, const struct link_end *why) {
    struct role_end *e = ctx;
    if (e->link == link)
        e->link = NULL;
}

static const struct link_handlers handlers = {.frame = on_frame, .closed = on_closed};

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    struct role *r = ctx;
    for (size_t i = 0; i < r->ends_count; i++)
        if (r->ends[i].listens) {
            r->ends[i].link = link;
            r->ends[i].welcome = false;
            link_attach(link, &handlers, &r->ends[i]);
        }
}

static void listen_as_shard(struct role *r) {
    static const struct listener_handlers calls = {.accepted = on_accepted};
    struct listener_options options = {.handlers = &calls, .ctx = r};
    struct err_detail detail;
    for (size_t i = 0; i < r->ends_count; i++)
        if (r->ends[i].listens) {
            r->listener = listener_open(r->loop, "ipc://" SHARD_PATH, &options, &detail);
            EXPECT(r->listener);
            post_event(&child.shard_up);
        }
}

static void dial(struct role *r, struct role_end *e) {
    struct link_options options = {.handlers = &handlers, .ctx = e};
    struct hello ours = hello_ours();
    struct err_detail detail;
    Mr__Hello hello = MR__HELLO__INIT;
    char url[CHILD_PATH_BYTES + 8];
    snprintf(url, sizeof url, "ipc://%s", child.path);
    e->welcome = false;
    e->link = link_dial(r->loop, e->url ? e->url : url, &options, &detail);
    EXPECT(e->link);
    hello.identity = NEW(identity, .cluster = "test", .node = (char *)(uintptr_t)e->node,
                         .role = (char *)(uintptr_t)e->role, .index = e->index, .member = e->member);
    hello_send(e->link, &ours, &hello);
}

/* Connects all ends that are not connected, and exchanges HELLO and WELCOME. The role connects to some ends
 * itself: wait for them only the first time. */
static void connect_all(struct role *r) {
    usec_t until = clock_now() + WAIT_S * USEC_S;
    for (size_t i = 0; i < r->ends_count; i++) {
        struct role_end *e = &r->ends[i];
        while ((!e->link || !e->welcome) && !(e->listens && e->was_connected)) {
            EXPECT(clock_now() < until);
            if (!e->link && !e->listens)
                dial(r, e);
            loop_turn(r->loop, USEC_MS);
        }
        e->was_connected = true;
    }
}

/* ---- frames ---- */

/* Replaces ROLE_SELF in a header by the role's identity. */
static uint8_t *with_self(const struct role *r, const uint8_t *header, size_t size) {
    static const uint64_t self = ROLE_SELF;
    uint8_t *out = xmalloc(size + 1), *at = out;
    memcpy(out, header, size);
    while ((at = memmem(at, size - (size_t)(at - out), &self, sizeof self))) {
        memcpy(at, &r->self, sizeof r->self);
        at += sizeof self;
    }
    return out;
}

static void send_frames(struct role *r, const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    for (int i = 0; i < FRAMES_MAX && in.size > 0; i++) {
        struct role_end *e = &r->ends[fuzz_take(&in, 1) % r->ends_count];
        struct fuzz_frame f = fuzz_frame(&in);
        uint8_t *header = with_self(r, f.header, f.header_size);
        if (f.type && e->link && e->welcome)
            link_send_raw(e->link, f.type, header, f.header_size, &f.body, f.body ? 1 : 0);
        free(header);
        body_drop(f.body);
    }
}

static void send_last_request(struct role *r, struct role_end *e) {
    Mr__Ping ping = MR__PING__INIT;
    Mr__Request request = MR__REQUEST__INIT;
    request.request = UINT64_MAX;
    request.deadline_us = USEC_S;
    request.what_case = MR__REQUEST__WHAT_MAILBOX_LIST;
    request.mailbox_list = NEW(mailboxes_get);
    if (r->ends_with_request)
        frame_send_request(e->link, &request, NULL, 0);
    else
        frame_send_ping(e->link, &ping, NULL, 0);
}

/* Waits until the role has handled all frames: it replies to a last request. A refused connection does not
 * reply; close it, and connect_all opens a new one. */
static void wait_until_handled(struct role *r) {
    usec_t until = clock_now() + REPLY_US;
    size_t count = r->ends_with_request ? 1 : r->ends_count;
    uint64_t expected[ROLE_ENDS];
    for (size_t i = 0; i < count; i++) {
        expected[i] = r->ends[i].replies + 1;
        if (r->ends[i].link)
            send_last_request(r, &r->ends[i]);
    }
    for (size_t i = 0; i < count; i++) {
        struct role_end *e = &r->ends[i];
        while (e->link && e->replies < expected[i] && clock_now() < until)
            loop_turn(r->loop, USEC_MS);
        if (!e->link || e->replies >= expected[i])
            continue;
        link_kill(e->link);
        e->link = NULL;
    }
}

static void stop_at_exit(void) {
    if (child.role->loop)
        stop(child.role);
}

void role_input(struct role *r, const uint8_t *data, size_t size) {
    struct encoder first = {0};
    if (r->loop && ++r->inputs % INPUTS_MAX == 0)
        stop(r);
    bool fresh = !r->loop;
    if (fresh)
        start(r);
    if (starts == 1 && fresh)
        atexit(stop_at_exit);
    connect_all(r);
    if (fresh && r->begin) {
        r->begin(&first);
        send_frames(r, first.data, first.size);
        encoder_free(&first);
        wait_until_handled(r);
        connect_all(r);
    }
    send_frames(r, data, size);
    wait_until_handled(r);
}
