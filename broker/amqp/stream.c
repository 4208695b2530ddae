// SPDX-License-Identifier: Apache-2.0
#include "amqp/stream.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/xalloc.h"
#include "config/address.h"

enum { CIPHERTEXT_BYTES = 65536 };

/* A client without heartbeats may vanish: the kernel notices it after a minute of silence. */
static void keep_alive(int fd) {
    int on = 1, idle_s = 30, interval_s = 10, probes = 3;
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

/* Not TCP_USER_TIMEOUT, which would also end a live client that does not read for a while. */
bool stream_vanished(const struct stream *s) {
    enum { SILENT_MS = 60000, TRIES = 3 };
    struct tcp_info info;
    socklen_t size = sizeof info;
    return getsockopt(s->watch.fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           info.tcpi_last_ack_recv > SILENT_MS && (info.tcpi_retransmits >= TRIES || info.tcpi_probes >= TRIES);
}

static void write_address(const struct sockaddr_storage *a, char *out, size_t capacity) {
    char host[INET6_ADDRSTRLEN] = "?";
    const struct sockaddr_in *four = (const void *)a;
    const struct sockaddr_in6 *six = (const void *)a;
    bool v4 = a->ss_family == AF_INET;
    inet_ntop(a->ss_family, v4 ? (const void *)&four->sin_addr : (const void *)&six->sin6_addr, host, sizeof host);
    snprintf(out, capacity, v4 ? "%s:%u" : "[%s]:%u", host, ntohs(v4 ? four->sin_port : six->sin6_port));
}

void stream_open(struct stream *s, struct loop *loop, int fd, struct tls_keys *keys) {
    int on = 1;
    struct sockaddr_storage a;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    keep_alive(fd);
    s->loop = loop;
    s->watch.fd = fd;
    s->watch.events = EPOLLIN;
    s->tls = keys ? tls_new(keys, TLS_SERVER_OPEN, NULL) : NULL;
    s->secured = !keys;
    if (getpeername(fd, (struct sockaddr *)&a, &(socklen_t){sizeof a}) == 0)
        write_address(&a, s->peer, sizeof s->peer);
    if (getsockname(fd, (struct sockaddr *)&a, &(socklen_t){sizeof a}) == 0)
        write_address(&a, s->local, sizeof s->local);
    loop_watch_start(loop, &s->watch);
}

/* ---- the socket ---- */

void stream_fired(struct stream *s, short ready) {
    s->emptied = false;
    s->left |= (ready & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
}

static size_t receive(struct stream *s, void *to, size_t size) {
    if (s->ended || s->emptied)
        return 0;
    ssize_t n = recv(s->watch.fd, to, size, MSG_DONTWAIT);
    s->received_bytes += n > 0 ? (size_t)n : 0;
    s->emptied = n < (ssize_t)size;
    if (n > 0)
        return (size_t)n;
    if (n == 0 || (errno != EAGAIN && errno != EINTR))
        s->ended = true;
    s->failed |= n < 0 && s->ended;
    return 0;
}

static size_t transmit(struct stream *s, const void *from, size_t size) {
    ssize_t n = s->failed ? -1 : send(s->watch.fd, from, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    s->sent_bytes += n > 0 ? (size_t)n : 0;
    if (n >= 0)
        return (size_t)n;
    if (s->failed || (errno != EAGAIN && errno != EINTR))
        s->ended = s->failed = true;
    return 0;
}

/* ---- TLS ---- */

/* True: all output of TLS was sent. */
static bool flush(struct stream *s) {
    struct tls_bytes *out = tls_out(s->tls);
    if (s->sent < out->size)
        s->sent += transmit(s, out->data + s->sent, out->size - s->sent);
    if (s->sent < out->size)
        return false;
    out->size = s->sent = 0;
    return true;
}

void stream_close(struct stream *s) {
    if (s->tls && s->secured && !s->failed) {
        tls_end(s->tls);
        flush(s);
    }
    loop_watch_stop(s->loop, &s->watch);
    close(s->watch.fd);
    tls_free(s->tls);
    free(s->in.data);
}

/* Receive more ciphertext if the previous bytes were read. */
static bool feed(struct stream *s) {
    if (tls_unread(s->tls) == 0) {
        xgrow(&s->in.data, &s->in.capacity, CIPHERTEXT_BYTES, 1);
        size_t size = receive(s, s->in.data, CIPHERTEXT_BYTES);
        tls_feed(s->tls, s->in.data, size);
    }
    return tls_unread(s->tls) > 0;
}

static void on_step(struct stream *s, enum tls_step step) {
    struct config_address peer;
    if (step == TLS_FAILED && !s->failed && address_parse(s->peer, &peer))
        log_event(LOG_WARN, EVENT_CONNECTION_REFUSED, peer.host, "refused %s at the AMQP port: %s", s->peer,
                  tls_failure(s->tls)->text);
    s->ended |= step == TLS_END || step == TLS_FAILED;
    flush(s);
    s->failed |= step == TLS_FAILED;
}

size_t stream_read(struct stream *s, void *to, size_t size) {
    if (!s->tls)
        return receive(s, to, size);
    while (!s->secured && !s->ended && feed(s)) {
        enum tls_step step = tls_handshake(s->tls);
        s->secured = step == TLS_DONE;
        on_step(s, step);
    }
    if (!s->secured)
        return 0;
    for (;;) {
        size_t n = size;
        enum tls_step step = tls_read(s->tls, to, &n);
        if (step == TLS_DONE)
            return n;
        if (step != TLS_WANT) {
            on_step(s, step);
            return 0;
        }
        if (s->ended || !feed(s))
            return 0;
    }
}

size_t stream_write(struct stream *s, const void *from, size_t size) {
    if (!s->tls)
        return transmit(s, from, size);
    if (!s->secured || s->failed || !flush(s))
        return 0;
    if (size > CIPHERTEXT_BYTES)
        size = CIPHERTEXT_BYTES;
    if (!tls_write(s->tls, from, size))
        s->ended = s->failed = true;
    flush(s);
    return size;
}

static void free_bytes(struct tls_bytes *b) {
    free(b->data);
    *b = (struct tls_bytes){0};
}

/* An idle connection keeps no buffer. */
static void free_empty_buffers(struct stream *s) {
    if (tls_unread(s->tls) == 0)
        free_bytes(&s->in);
    if (tls_out(s->tls)->size == 0)
        free_bytes(tls_out(s->tls));
}

size_t stream_memory(const struct stream *s) {
    enum { SESSION_BYTES = 12 << 10 };
    return s->tls ? SESSION_BYTES + s->in.capacity + tls_out(s->tls)->capacity : 0;
}

void stream_wait(struct stream *s, bool reads, bool writes) {
    bool sending = s->tls && !flush(s);
    if (s->tls)
        free_empty_buffers(s);
    loop_watch_change(s->loop, &s->watch,
                      (reads && !s->ended ? EPOLLIN : 0) | (writes || sending ? EPOLLOUT : 0) |
                          (s->left ? 0 : EPOLLRDHUP));
}
