// SPDX-License-Identifier: Apache-2.0
/*
 * Connections that send invalid data to the client port and the cluster ports. Each gets an error and is
 * closed, without an effect on other connections.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/level.h"
#include "cluster_story.h"
#include "shell.h"

enum {
    HELLO = 1,
    PUBLISH = 13,
    REQUEST = 23,
    FENCED = 48,
    UNKNOWN = 127,
    PREFIX = 12,
    ANSWER_MAX = 4096,
    CONNECTIONS = 200
};

static size_t frame(uint8_t *out, uint32_t length, uint16_t type, const void *header, size_t size) {
    for (int i = 0; i < 4; i++)
        out[i] = (uint8_t)(length >> 8 * i);
    out[4] = (uint8_t)type;
    out[5] = (uint8_t)(type >> 8);
    out[6] = out[7] = 0;
    for (int i = 0; i < 4; i++)
        out[8 + i] = (uint8_t)((uint32_t)size >> 8 * i);
    if (size)
        memcpy(out + PREFIX, header, size);
    return PREFIX + size;
}

/* Reads until the other side closes the connection. */
static size_t read_all(int fd, uint8_t *answer, const char *what) {
    size_t size = 0;
    int64_t stop = clock_ms() + CLUSTER_WAIT_MS;
    for (;;) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        int64_t left = stop - clock_ms();
        cr_assert(left > 0 && poll(&p, 1, (int)left) > 0, "%s: the session is still open", what);
        ssize_t got = read(fd, answer + size, ANSWER_MAX - size);
        if (got <= 0)
            return size;
        size += (size_t)got;
        cr_assert_lt(size, (size_t)ANSWER_MAX, "%s: the reply does not end", what);
    }
}

/* Sends the bytes over a new connection, and reads the reply until the other side closes it. */
static size_t exchange(int port, const uint8_t *bytes, size_t size, uint8_t *answer, const char *what) {
    int fd = dial(port);
    cr_assert_eq(write(fd, bytes, size), (ssize_t)size);
    size = read_all(fd, answer, what);
    close(fd);
    return size;
}

static bool contains(const uint8_t *answer, size_t size, const char *word) {
    return memmem(answer, size, word, strlen(word)) != NULL;
}

/* version_min, version_max, and frame_bytes_max (64 KiB), encoded in protobuf. */
static size_t hello(uint8_t *out, uint8_t min, uint8_t max) {
    const uint8_t header[] = {0x08, min, 0x10, max, 0x20, 0x80, 0x80, 0x04, 0x32, 1, 't'};
    return frame(out, 8 + sizeof header, HELLO, header, sizeof header);
}

/* A text field, encoded in protobuf. */
static size_t field(uint8_t *out, uint8_t number, const char *text) {
    out[0] = (uint8_t)(number << 3 | 2);
    out[1] = (uint8_t)strlen(text);
    memcpy(out + 2, text, out[1]);
    return 2 + (size_t)out[1];
}

/* The same with an identity, as the processes of a cluster send it. */
static size_t hello_as(uint8_t *out, const char *cluster, const char *node, const char *role) {
    uint8_t header[256] = {0x08, LEVEL_OLDEST, 0x10, RELEASE_LEVEL, 0x20, 0x80, 0x80, 0x04, 0x3a};
    size_t size = 10;
    size += field(header + size, 1, cluster);
    size += field(header + size, 3, node);
    size += field(header + size, 4, role);
    header[9] = (uint8_t)(size - 10);
    return frame(out, (uint32_t)(8 + size), HELLO, header, size);
}

struct invalid_input {
    const char *name;
    const char *word; /* part of the gateway's reply; NULL: not checked */
    bool after_hello;
    size_t size;
    uint8_t bytes[256];
};

static size_t invalid_inputs(struct invalid_input *o) {
    size_t n = 0;
    o[n] = (struct invalid_input){"garbage", NULL, false, 0, {0}};
    for (size_t i = 0; i < 200; i++)
        o[n].bytes[o[n].size++] = (uint8_t)(i * 37 + 255);
    n++;
    o[n] = (struct invalid_input){"http", NULL, false, 0, {0}};
    o[n].size = (size_t)snprintf((char *)o[n].bytes, 200, "GET / HTTP/1.1\r\nHost: x\r\n\r\n");
    n++;
    o[n] = (struct invalid_input){"a frame of 4 GiB", "at most", false, 0, {0}};
    o[n].size = frame(o[n].bytes, 0xffffffff, HELLO, NULL, 0);
    n++;
    o[n] = (struct invalid_input){"a frame of 4 GiB after the hello", "at most", true, 0, {0}};
    o[n].size = frame(o[n].bytes, 0xffffffff, PUBLISH, NULL, 0);
    n++;
    o[n] = (struct invalid_input){"an unknown type", "127", true, 0, {0}};
    o[n].size = frame(o[n].bytes, 8, UNKNOWN, NULL, 0);
    n++;
    o[n] = (struct invalid_input){"a length of 0", NULL, true, 0, {0}};
    o[n].size = frame(o[n].bytes, 0, PUBLISH, NULL, 0);
    n++;
    o[n] = (struct invalid_input){"a malformed header", NULL, true, 0, {0}};
    o[n].size = frame(o[n].bytes, 12, PUBLISH, "\xff\xff\xff\xff", 4);
    n++;
    o[n] = (struct invalid_input){"an unsupported version", "version", false, 0, {0}};
    o[n].size = hello(o[n].bytes, 90, 99);
    n++;
    o[n] = (struct invalid_input){"a version that is too old", "upgrade", false, 0, {0}};
    o[n].size = hello(o[n].bytes, LEVEL_FIRST, LEVEL_OLDEST - 1);
    n++;
    o[n] = (struct invalid_input){"a first frame other than HELLO", NULL, false, 0, {0}};
    o[n].size = frame(o[n].bytes, 8, PUBLISH, NULL, 0);
    n++;
    return n;
}

static void send_invalid(int port, const struct invalid_input *o, bool expect_reply) {
    uint8_t answer[ANSWER_MAX], first[64];
    char what[128];
    snprintf(what, sizeof what, "%s to port %d", o->name, port);
    int fd = dial(port);
    if (o->after_hello)
        cr_assert_gt(write(fd, first, hello(first, LEVEL_OLDEST, RELEASE_LEVEL)), 0);
    cr_assert_eq(write(fd, o->bytes, o->size), (ssize_t)o->size);
    size_t size = read_all(fd, answer, what);
    if (expect_reply && o->word)
        cr_assert(contains(answer, size, o->word), "%s: '%s' is not in the answer of %zu bytes: %.*s", what,
                  o->word, size, (int)(size > 16 ? size - 16 : 0), (char *)answer + 16);
    close(fd);
}

STORY_WITH_CLIENT(garbage, invalid_data_ends_only_its_connection) {
    create_mailbox(client, "a");
    static struct invalid_input all[16];
    size_t count = invalid_inputs(all);
    const struct cluster_node *n = &c->nodes[1];
    int ports[] = {n->client_port, n->cluster_port, n->cluster_port + 1};
    for (size_t i = 0; i < count; i++)
        for (int p = 0; p < 3; p++) {
            send_invalid(ports[p], &all[i], p == 0);
            publish_text(client, "a", "meanwhile");
        }
    cr_assert_eq(totals_of(client, "a", "default").published, count * 3);
    cr_assert_eq(count_restarts(c), 0, "a process was restarted");
    expect_event(c, "connection-refused");
}

/* Processes of the same node only connect over local sockets. A remote process must not be accepted as a
 * gateway: it would get the names of all mailboxes and dead letters, and its requests would be carried
 * out. */
STORY_WITH_CLIENT(garbage, a_remote_connection_cannot_act_as_a_process_of_the_node) {
    create_mailbox(client, "a");
    const struct cluster_node *n = &c->nodes[0];
    struct {
        int port;
        const char *role;
    } claims[] = {
        {n->cluster_port, "gateway"}, {n->cluster_port + 1, "gateway"}, {n->cluster_port + 1, "controller"}};
    create_mailbox(client, "secret-name");
    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++) {
        /* Request { request: 1, mailbox_delete: { name: "a" } } */
        const uint8_t delete_a[] = {0x08, 1, 0x62, 3, 0x0a, 1, 'a'};
        uint8_t bytes[512], answer[ANSWER_MAX];
        size_t size = hello_as(bytes, "test", n->name, claims[i].role);
        if (i == 0)
            size += frame(bytes + size, 8 + sizeof delete_a, REQUEST, delete_a, sizeof delete_a);
        size = exchange(claims[i].port, bytes, size, answer, claims[i].role);
        cr_expect(contains(answer, size, "own socket"), "port %d, %s: the reply has no reason",
                  claims[i].port, claims[i].role);
        cr_expect(!contains(answer, size, "secret-name"), "the names of mailboxes were sent");
    }
    publish_text(client, "a", "it is still there");
}

STORY_WITH_CLIENT(garbage, a_remote_connection_cannot_forge_a_log_line) {
    create_mailbox(client, "a");
    const struct cluster_node *n = &c->nodes[0];
    for (int port = n->cluster_port; port <= n->cluster_port + 1; port++) {
        uint8_t bytes[512], answer[ANSWER_MAX];
        size_t size =
            hello_as(bytes, "x\n2026-01-01T00:00:00.000Z n1 supervisor error forged\x1b[2J", "n9", "shard");
        exchange(port, bytes, size, answer, "a forged line");
    }
    SHELL(c, 0, "cat n1.log");
    EXPECT_WORDS("x\\x0a2026-01-01T00:00:00.000Z n1 supervisor error forged\\x1b[2J");
    cr_expect(!strstr(shell_output(), "\n2026-01-01T00:00:00.000Z"), "the log has a forged line");
    cr_expect(!strchr(shell_output(), 0x1b));
}

STORY_WITH_CLIENT(garbage, a_new_connection_cannot_announce_a_large_frame) {
    create_mailbox(client, "a");
    const struct cluster_node *n = &c->nodes[0];
    int ports[] = {n->client_port, n->cluster_port, n->cluster_port + 1};
    for (int p = 0; p < 3; p++) {
        struct invalid_input o = {"a hello of more than 16 KiB", "at most 16384", false, 0, {0}};
        o.size = frame(o.bytes, 8 + 16385, HELLO, NULL, 0);
        send_invalid(ports[p], &o, true);
    }
}

/* The HELLO of the shard with this member id. */
static size_t hello_of(uint8_t *out, uint64_t member) {
    uint8_t bytes[256], header[256];
    size_t size = hello_as(bytes, "test", "n9", "shard") - PREFIX;
    memcpy(header, bytes + PREFIX, size);
    header[size++] = 7 << 3 | 1;
    memcpy(header + size, &member, sizeof member);
    size += sizeof member;
    header[9] = (uint8_t)(size - 10);
    return frame(out, (uint32_t)(8 + size), HELLO, header, size);
}

/* The member id of a shard, from its WELCOME. It follows the role, the index and the instance. */
static uint64_t member_at(int port) {
    uint8_t bytes[256], answer[ANSWER_MAX];
    uint64_t member;
    size_t size = exchange(port, bytes, hello_of(bytes, 1), answer, "the hello of an unknown shard");
    uint8_t *at = memmem(answer, size, "\x22\x05shard", 7);
    cr_assert(at, "no welcome");
    for (at += 7; (*at & 7) == 0; at++) /* a tag, then a varint */
        while (*++at & 0x80)
            ;
    memcpy(&member, at + 1, sizeof member);
    return member;
}

/* The malformed frame may be a fence, which must not be lost. */
STORY_WITH_CLIENT(garbage, a_shard_that_sends_malformed_frames_is_disconnected) {
    create_mailbox(client, "a");
    uint8_t bytes[512], answer[ANSWER_MAX];
    uint64_t member = member_at(c->nodes[1].cluster_port + 1);
    size_t size = hello_of(bytes, member);
    size += frame(bytes + size, 12, FENCED, "\xff\xff\xff\xff", 4);
    size = exchange(c->nodes[0].cluster_port + 1, bytes, size, answer, "a fence that cannot be read");
    cr_expect(contains(answer, size, "FENCED"), "the reply has no reason");
    publish_text(client, "a", "the shard has its peer back");
}

/* false: errno has the cause. A send() that fails after a part of the bytes returns their count and leaves
 * the error to the next call. */
static bool send_all(int fd, const uint8_t *bytes, size_t size) {
    for (ssize_t sent; size; bytes += sent, size -= (size_t)sent)
        if ((sent = send(fd, bytes, size, MSG_NOSIGNAL)) < 0)
            return false;
    return true;
}

/* The gateway buffers replies only up to a limit. */
STORY_WITH_CLIENT(garbage, a_client_that_never_reads_its_replies_is_disconnected) {
    create_mailbox(client, "a");
    /* frames up to 16 MiB; Request { mailbox_peek: the first 100 messages from offset 1 } */
    static const uint8_t hello[] = {0x08, LEVEL_OLDEST, 0x10, RELEASE_LEVEL, 0x20, 0x80, 0x80, 0x80, 0x08, 0x32, 1, 't'};
    static const uint8_t peek[] = "\x08\x01\xda\x01\x14\x0a\x01"
                                  "a\x12\x07"
                                  "default\x20\x01\x28\x64\x30\x80\x80\x04";
    uint8_t bytes[128];
    struct timeval wait = {.tv_sec = CLUSTER_WAIT_MS / 1000};
    SHELL(c, 0, "head -c 60000 /dev/zero > body && mailroom publish a --file body --count 20");
    int fd = dial(c->nodes[0].client_port);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
    size_t size = frame(bytes, 8 + sizeof hello, HELLO, hello, sizeof hello);
    while (send_all(fd, bytes, size))
        size = frame(bytes, 8 + sizeof peek - 1, REQUEST, peek, sizeof peek - 1);
    cr_assert(errno == ECONNRESET || errno == EPIPE, "%s", strerror(errno));
    close(fd);
    expect_event(c, "limit-reached");
    cr_assert_eq(count_restarts(c), 0, "a process was restarted");
}

/* Many connections send half a frame and stay open. */
STORY_WITH_CLIENT(garbage, incomplete_frames_do_not_block_others) {
    create_mailbox(client, "a");
    int fds[CONNECTIONS];
    const struct cluster_node *n = &c->nodes[0];
    int ports[] = {n->client_port, n->cluster_port, n->cluster_port + 1};
    for (int i = 0; i < CONNECTIONS; i++) {
        uint8_t bytes[64];
        size_t size = hello(bytes, LEVEL_OLDEST, RELEASE_LEVEL);
        fds[i] = dial(ports[i % 3]);
        if (i % 4)
            cr_assert_gt(write(fds[i], bytes, size / 2), 0);
    }
    SHELL(c, 0, "mailroom --server 127.0.0.1:%d publish a x", n->client_port);
    uint8_t answer[ANSWER_MAX];
    int64_t start = clock_ms();
    for (int i = 0; i < CONNECTIONS; i++) {
        read_all(fds[i], answer, "half a hello");
        close(fds[i]);
    }
    fprintf(stderr, "incomplete connections were closed within %lld ms\n", (long long)(clock_ms() - start));
    publish_text(client, "a", "after");
    cr_assert_eq(count_restarts(c), 0, "a process was restarted");
}

STORY_WITH_CLIENT(garbage, damaged_frames_end_only_their_session) {
    create_mailbox(client, "a");
    uint8_t bytes[4096], answer[ANSWER_MAX];
    unsigned seed = 7;
    for (int i = 0; i < 100; i++) {
        int fd = dial(c->nodes[0].client_port + (i % 3 == 0 ? 0 : 1 + i % 3)); /* client, cluster, shard */
        size_t size = hello(bytes, LEVEL_OLDEST, RELEASE_LEVEL);
        uint8_t header[64];
        for (size_t k = 0; k < sizeof header; k++)
            header[k] = (uint8_t)(rand_r(&seed) >> 8);
        for (int f = 0; f < 3; f++)
            size += frame(bytes + size, 8 + sizeof header, (uint16_t)(2 + rand_r(&seed) % 80), header,
                          sizeof header);
        if (write(fd, bytes, size) > 0) {
            shutdown(fd, SHUT_WR);
            read_all(fd, answer, "random frames");
        }
        close(fd);
    }
    publish_text(client, "a", "after");
    cr_assert_eq(count_restarts(c), 0, "a process was restarted");
}
