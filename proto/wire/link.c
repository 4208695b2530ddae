// SPDX-License-Identifier: Apache-2.0
/*
 * Lifecycle of a link:
 *
 *   dialing --connected--> open --link_close--> closing --written--> dead
 *      '------refused, timeout------.----peer gone, error----.--------^
 *
 * With TLS, the state `securing` comes before open; accepted links start there.
 *
 * In the state dead, the stream is closed, which completes all operations in flight, and the end is
 * reported at the end of the turn. After both, the link is freed.
 */
#include "wire/link.h"

#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "wire/link_private.h"
#include "wire/local.h"
#include "wire/nng/descriptor.h"
#include "wire/turn_meter.h"

static const struct link_handlers no_handlers;
const struct local_node *local_node;

/* --- creating ------------------------------------------------------------------- */

/* Runs on nng's threads: post the event and do nothing after that. */
static void on_recv_done(void *arg) {
    struct link *link = arg;
    loop_post(link->loop, &link->received);
}

static void on_send_done(void *arg) {
    struct link *link = arg;
    loop_post(link->loop, &link->sent);
}

static nng_aio *aio_new(void (*done)(void *), struct link *link) {
    nng_aio *aio;
    CHECK(nng_aio_alloc(&aio, done, link) == 0);
    nng_aio_set_timeout(aio, NNG_DURATION_INFINITE); /* the loop's timers enforce deadlines */
    return aio;
}

static int call_kernel(int fd, bool sends, unsigned iovs, const nng_iov *iov, size_t *count) {
    struct iovec pieces[TX_LOCAL_VECTOR_MAX];
    struct msghdr m = {.msg_iov = pieces, .msg_iovlen = iovs};
    for (unsigned i = 0; i < iovs; i++)
        pieces[i] = (struct iovec){iov[i].iov_buf, iov[i].iov_len};
    ssize_t n = sends ? sendmsg(fd, &m, MSG_DONTWAIT | MSG_NOSIGNAL) : recvmsg(fd, &m, MSG_DONTWAIT);
    *count = n > 0 ? (size_t)n : 0;
    return n > 0 ? 0 : NNG_EAGAIN;
}

int link_directly(struct link *link, void (*operation)(nng_stream *, nng_aio *), unsigned iovs,
                  const nng_iov *iov, size_t *count) {
    if (link_calls_kernel(link))
        return call_kernel(link->rx.watch.fd, operation == nng_stream_send, iovs, iov, count);
    nng_aio *aio = link->loop->direct;
    CHECK(nng_aio_set_iov(aio, iovs, iov) == 0);
    operation(link->stream, aio);
    nng_aio_abort(aio, NNG_EAGAIN);
    nng_aio_wait(aio);
    *count = nng_aio_count(aio);
    /* The count decides: nng 1.12 overwrites the result of an operation that had finished before the abort.
     */
    return *count ? 0 : nng_aio_result(aio);
}

static void on_deferred(struct loop_deferred *deferred);
static void on_deadline(struct loop_timer *timer);

static struct link *link_make(struct loop *loop, const struct link_options *options) {
    struct link *link = xcalloc(1, sizeof *link);
    link->loop = loop;
    if (options)
        link->options = *options;
    struct link_options *o = &link->options;
    if (!o->handlers)
        o->handlers = &no_handlers;
    if (!o->frame_bytes)
        o->frame_bytes = LINK_FRAME_BYTES_DEFAULT;
    if (!o->header_bytes)
        o->header_bytes = LINK_HEADER_BYTES_DEFAULT;
    if (!o->queued_bytes)
        o->queued_bytes = LINK_QUEUED_BYTES_DEFAULT;
    if (!o->dial_timeout)
        o->dial_timeout = LINK_DIAL_USEC_DEFAULT;
    if (!o->close_timeout)
        o->close_timeout = LINK_CLOSE_USEC_DEFAULT;
    silence_init(&link->silence, link, o);
    link->send_bytes = LINK_FRAME_BYTES_DEFAULT;
    link->received.fire = on_link_received;
    link->rx.watch = (struct loop_watch){.fd = -1, .events = POLLIN, .fire = on_link_readable};
    link->sent.fire = on_link_sent;
    link->job = (struct worker_job){.run = link_tls_run, .loop = loop, .done.fire = on_link_stepped};
    link->deferred.fire = on_deferred;
    link->deadline.fire = on_deadline;
    link->since = link->rx.heard = loop_now(loop);
    link->recv_aio = aio_new(on_recv_done, link);
    link->send_aio = aio_new(on_send_done, link);
    if (!loop->direct)
        loop->direct = aio_new(NULL, NULL);
    loop->attached++;
    loop->stats.links++;
    return link;
}

/* False: there is no peer. nng's dial can succeed before the connection does. */
static bool name_peer(struct link *link) {
    nng_sockaddr sa;
    char text[INET6_ADDRSTRLEN] = "";
    int rv = nng_stream_get_addr(link->stream, NNG_OPT_REMADDR, &sa);
    if (rv != 0)
        return rv == NNG_ENOTSUP;
    if (sa.s_family == NNG_AF_INET) {
        inet_ntop(AF_INET, &sa.s_in.sa_addr, text, sizeof text);
        snprintf(link->peer, sizeof link->peer, "%s:%u", text, ntohs(sa.s_in.sa_port));
    } else if (sa.s_family == NNG_AF_INET6) {
        inet_ntop(AF_INET6, sa.s_in6.sa_addr, text, sizeof text);
        bool four = strncmp(text, "::ffff:", 7) == 0 && strchr(text, '.'); /* through an IPv6 socket */
        snprintf(link->peer, sizeof link->peer, four ? "%s:%u" : "[%s]:%u", four ? text + 7 : text,
                 ntohs(sa.s_in6.sa_port));
    } else if (sa.s_family == NNG_AF_IPC || sa.s_family == NNG_AF_ABSTRACT) {
        uint64_t pid = 0, uid = 0;
        nng_stream_get_uint64(link->stream, NNG_OPT_IPC_PEER_PID, &pid);
        nng_stream_get_uint64(link->stream, NNG_OPT_IPC_PEER_UID, &uid);
        snprintf(link->peer, sizeof link->peer, "pid %llu uid %llu", (unsigned long long)pid,
                 (unsigned long long)uid);
    }
    return true;
}

static void connected(struct link *link, nng_stream *stream) {
    link->stream = stream;
    name_peer(link);
    link->rx.watch.fd = descriptor_find(link->loop, stream, link->descriptor_guess);
    link->local = nng_stream_set_bool(stream, NNG_OPT_TCP_NODELAY, true) == NNG_ENOTSUP;
    /* Unlike TCP's, the buffer of a local socket does not grow by itself. */
    if (link_calls_kernel(link))
        setsockopt(link->rx.watch.fd, SOL_SOCKET, SO_SNDBUF, &(int){LOOP_TURN_BYTES_MAX / 4}, sizeof(int));
}

/* False: this is no local socket of a node. *pid is 0 for a process that the kernel cannot name. */
static bool local_peer(const struct link *link, nng_sockaddr *address, pid_t *pid) {
    uint64_t number = 0;
    if (!local_node || nng_stream_get_addr(link->stream, NNG_OPT_LOCADDR, address) != 0 ||
        address->s_family != NNG_AF_IPC)
        return false;
    nng_stream_get_uint64(link->stream, NNG_OPT_IPC_PEER_PID, &number);
    *pid = (pid_t)number;
    return true;
}

struct link *link_adopt(struct loop *loop, nng_stream *stream, const struct link_options *options) {
    struct link *link = link_make(loop, options);
    nng_sockaddr address;
    pid_t pid;
    connected(link, stream);
    if (local_peer(link, &address, &pid))
        link->role = local_node->role_of(pid);
    if (link->options.security) {
        link->state = LINK_SECURING;
        link->rx.cipher = xmalloc(RX_IDLE_BYTES);
        link_arm(link, options->dial_timeout ? options->dial_timeout : LINK_SECURE_USEC_DEFAULT);
    } else {
        link->state = LINK_OPEN;
    }
    return link;
}

const struct link_security *link_security_for(const char *url, const struct link_security *security) {
    return strncmp(url, "ipc:", 4) == 0 ? NULL : security;
}

void link_open(struct link *link) {
    loop_timer_stop(link->loop, &link->deadline);
    link->state = LINK_OPEN;
    if (link->options.handlers->opened)
        link->options.handlers->opened(link->options.ctx, link);
    loop_defer(link->loop, &link->deferred);
}

/* --- dialling -------------------------------------------------------------------
 *
 * nng can report a connection as established while it is still in progress. So a stream without a peer
 * is checked again until it has one, or fails (then it is dialled again to learn the error), or the
 * time is over. */

static void dialer_drop(struct link *link) {
    if (!link->dialer)
        return;
    nng_stream_dialer_close(link->dialer);
    nng_stream_dialer_free(link->dialer);
    link->dialer = NULL;
}

static void dial_post(struct link *link) {
    link->tx.in_flight = true;
    link->descriptor_guess = descriptor_next(link->loop);
    nng_stream_dialer_dial(link->dialer, link->send_aio);
}

/* Check again soon: a stream without a peer, or an ipc listener whose queue was full. */
static void dial_later(struct link *link) {
    usec_t next = loop_now(link->loop) + LINK_DIAL_AGAIN_USEC;
    loop_timer_start(link->loop, &link->deadline, next < link->dial_until ? next : link->dial_until);
}

/* If the dialled port is in the ephemeral range and nothing listens there, the system may choose it as
 * the source port too. TCP then connects the socket to itself. */
static bool connected_to_itself(const struct link *link) {
    nng_sockaddr here, there;
    if (nng_stream_get_addr(link->stream, NNG_OPT_LOCADDR, &here) != 0 ||
        nng_stream_get_addr(link->stream, NNG_OPT_REMADDR, &there) != 0 || here.s_family != there.s_family)
        return false;
    if (here.s_family == NNG_AF_INET)
        return here.s_in.sa_port == there.s_in.sa_port && here.s_in.sa_addr == there.s_in.sa_addr;
    return here.s_family == NNG_AF_INET6 && here.s_in6.sa_port == there.s_in6.sa_port &&
           memcmp(here.s_in6.sa_addr, there.s_in6.sa_addr, sizeof here.s_in6.sa_addr) == 0;
}

void link_connected(struct link *link) {
    nng_sockaddr address; /* nng gives the dialled path for both ends */
    pid_t pid;
    dialer_drop(link);
    connected(link, link->stream);
    if (local_peer(link, &address, &pid) && !local_node->may_listen(pid, address.s_ipc.sa_path)) {
        link_die(link, LINK_END_FAILED, ERR_CLOSED, "another process listens on this socket");
        return;
    }
    if (connected_to_itself(link)) {
        /* A normal close would block the port for a minute (TIME_WAIT) for the process that should listen
         * there. Disconnecting resets the connection instead. */
        const struct sockaddr nobody = {.sa_family = AF_UNSPEC};
        if (link->rx.watch.fd >= 0)
            connect(link->rx.watch.fd, &nobody, sizeof nobody);
        link_die(link, LINK_END_REFUSED, ERR_CLOSED, "nothing listens on this port");
        return;
    }
    link->sent.fire = on_link_sent;
    if (link->tls)
        link_tls_begin(link);
    else
        link_open(link);
}

void link_not_connected(struct link *link) {
    nng_stream_close(link->stream);
    nng_stream_free(link->stream);
    link->stream = NULL;
    dial_later(link);
}

/* While dialling, send_aio is used for the dial. */
static void on_dialled(struct loop_event *event) {
    struct link *link = container_of(event, struct link, sent);
    int rv = nng_aio_result(link->send_aio);
    char mapped[LINK_PEER_BYTES];
    nng_stream_dialer *other;
    link->tx.in_flight = false;
    if (rv == 0)
        link->stream = nng_aio_get_output(link->send_aio, 0);
    if (link->state == LINK_DEAD) { /* too late, but the stream must be freed */
        if (link->stream)
            nng_stream_close(link->stream);
        link_free_if_ended(link);
    } else if (rv == NNG_EAGAIN) {
        dial_later(link);
    } else if ((wire_mapped_url(rv, link->peer, mapped) || wire_loopback_url(rv, link->peer, mapped)) &&
               nng_stream_dialer_alloc(&other, mapped) == 0) {
        dialer_drop(link);
        link->dialer = other;
        memcpy(link->peer, mapped, sizeof mapped);
        dial_post(link);
    } else if (rv != 0) {
        link_die(link, wire_cause(rv), wire_code(rv), wire_text(rv));
    } else if (name_peer(link)) {
        link_connected(link);
        if (link->state != LINK_DEAD)
            link_rx_post(link);
    } else {
        link_rx_post(link);
        dial_later(link);
    }
}

static void on_dial_deadline(struct link *link) {
    if (loop_now(link->loop) >= link->dial_until) {
        link_die(link, LINK_END_TIMEOUT, ERR_TIMEOUT, "the connection attempt timed out");
    } else if (!link->stream) {
        loop_timer_start(link->loop, &link->deadline, link->dial_until);
        dial_post(link);
    } else if (name_peer(link)) {
        link_connected(link);
    } else {
        dial_later(link);
    }
}

enum err link_check_url(const char *url, struct err_detail *detail) {
    nng_stream_dialer *probe;
    int rv = nng_stream_dialer_alloc(&probe, url);
    if (rv != 0)
        return err_set(detail, ERR_INVALID, "cannot dial %s: %s", url, nng_strerror(rv));
    nng_stream_dialer_free(probe);
    return ERR_OK;
}

struct link *link_dial(struct loop *loop, const char *url, const struct link_options *options,
                       struct err_detail *detail) {
    nng_stream_dialer *dialer;
    int rv = nng_stream_dialer_alloc(&dialer, url);
    if (rv != 0) {
        err_set(detail, ERR_INVALID, "cannot dial %s: %s", url, nng_strerror(rv));
        return NULL;
    }
    struct link *link = link_make(loop, options);
    link->state = LINK_DIALING;
    link->dialer = dialer;
    const struct link_security *security = link_security_for(url, link->options.security);
    if (security && !security->dials_plain) {
        link->tls = tls_new(security->keys, TLS_CLIENT, security->peers);
        link->rx.cipher = xmalloc(RX_IDLE_BYTES);
    }
    snprintf(link->peer, sizeof link->peer, "%s", url);
    nng_stream_dialer_set_bool(dialer, NNG_OPT_TCP_NODELAY, true);
    link->sent.fire = on_dialled;
    link->dial_until = loop_now(loop) + link->options.dial_timeout;
    loop_timer_start(loop, &link->deadline, link->dial_until);
    dial_post(link);
    return link;
}

/* --- ending --------------------------------------------------------------- */

void link_arm(struct link *link, usec_t after) {
    loop_timer_start(link->loop, &link->deadline, loop_now(link->loop) + after);
}

static void set_end(struct link *link, enum link_cause cause, enum err code, const char *text) {
    if (link->end_cause)
        return;
    link->end_cause = cause;
    err_set(&link->end, code, "%s", text);
}

static struct link_end end_of(const struct link *link) {
    return (struct link_end){.cause = link->end_cause, .code = link->end.code, .text = link->end.text};
}

void link_die(struct link *link, enum link_cause cause, enum err code, const char *text) {
    if (link->state == LINK_DEAD)
        return;
    set_end(link, cause, code, text);
    link->state = LINK_DEAD;
    kept_shares_free(&link->kept_shares); /* their room may end before the link is freed */
    loop_watch_stop(link->loop, &link->rx.watch);
    loop_timer_stop(link->loop, &link->deadline);
    if (link->stream)
        nng_stream_close(link->stream);
    if (link->dialer)
        nng_stream_dialer_close(link->dialer);
    loop_defer(link->loop, &link->deferred);
}

/* A reset does not wait behind unacknowledged bytes, so it reaches a peer that can still hear this side. It
 * also keeps the kernel from delivering those bytes much later. */
void link_end_silent(struct link *link) {
    const struct linger resets = {.l_onoff = 1};
    if (link->rx.watch.fd >= 0)
        setsockopt(link->rx.watch.fd, SOL_SOCKET, SO_LINGER, &resets, sizeof resets);
    link_die(link, LINK_END_TIMEOUT, ERR_TIMEOUT, TEXT_SILENT);
}

void link_free_if_ended(struct link *link) {
    struct loop *loop = link->loop;
    if (link->state != LINK_DEAD || !link->reported || link->rx.in_flight || link->tx.in_flight ||
        link->worker_has_tls)
        return;
    loop_timer_stop(loop, &link->deadline);
    silence_stop(&link->silence);
    loop_defer_cancel(loop, &link->deferred);
    nng_aio_free(link->recv_aio);
    nng_aio_free(link->send_aio);
    dialer_drop(link);
    if (link->stream)
        nng_stream_free(link->stream);
    link_rx_free(link);
    link_tx_free(link);
    link_shares_free(link);
    tls_free(link->tls);
    loop->attached--;
    loop->stats.links--;
    free(link);
}

/* At the end of a turn: report a dead link, or send the queue. */
static void on_deferred(struct loop_deferred *deferred) {
    struct link *link = container_of(deferred, struct link, deferred);
    if (link->state != LINK_DEAD) {
        link_tx_flush(link);
        return;
    }
    if (!link->reported) {
        link->reported = true;
        struct link_end end = end_of(link);
        turn_doing(link->loop, "the end of the connection", link->peer);
        if (link->options.handlers->closed)
            link->options.handlers->closed(link->options.ctx, link, &end);
        link->options.handlers = &no_handlers;
    }
    link_free_if_ended(link);
}

static void on_deadline(struct loop_timer *timer) {
    struct link *link = container_of(timer, struct link, deadline);
    if (link->state == LINK_DIALING) {
        on_dial_deadline(link);
    } else if (link->rx.ending || link->tx.failed) {
        link_die(link, LINK_END_PEER, ERR_CLOSED, "connection lost");
    } else if (link->state == LINK_SECURING) {
        link_die(link, LINK_END_TIMEOUT, ERR_TIMEOUT, "the TLS handshake timed out");
    } else {
        if (link->end_cause == LINK_END_LOCAL)
            link->end_cause = 0; /* the owner learns that frames were lost */
        link_die(link, LINK_END_LOCAL, ERR_TIMEOUT, "closed with unsent data: the peer does not read");
    }
}

/* Accept no more frames, send the queue, then end. */
static void start_close(struct link *link) {
    if (link->state < LINK_OPEN) {
        link_die(link, link->end_cause, link->end.code, link->end.text);
        return;
    }
    link->state = LINK_CLOSING;
    kept_shares_free(&link->kept_shares);
    link_arm(link, link->lingers ? LINK_LINGER_USEC : link->options.close_timeout);
    loop_defer(link->loop, &link->deferred);
}

void link_close(struct link *link, enum err code, const char *text) {
    if (link->state == LINK_CLOSING || link->state == LINK_DEAD)
        return;
    set_end(link, LINK_END_LOCAL, code, text);
    start_close(link);
}

void link_linger(struct link *link, enum link_cause cause, enum err code, const char *text) {
    set_end(link, cause, code, text);
    link_tx_drop(link);
    link->state = LINK_OPEN;
    link->lingers = true;
    start_close(link);
}

void link_refuse(struct link *link, enum err code, const char *format, ...) {
    if (link->state == LINK_CLOSING || link->state == LINK_DEAD)
        return;
    char text[ERR_DETAIL_BYTES];
    TEXT_FORMAT(text, sizeof text, format);
    set_end(link, LINK_END_PROTOCOL, code, text);
    struct link_end end = end_of(link);
    if (link->options.handlers->refusing)
        link->options.handlers->refusing(link->options.ctx, link, &end);
    if (link->state != LINK_OPEN)
        return;
    link->lingers = link->tx.count > 0;
    start_close(link);
}

void link_kill(struct link *link) {
    link->options.handlers = &no_handlers;
    link_die(link, LINK_END_LOCAL, ERR_OK, "killed");
}

/* --- accessors ------------------------------------------------------------------ */

void link_attach(struct link *link, const struct link_handlers *handlers, void *ctx) {
    link->options.handlers = handlers ? handlers : &no_handlers;
    link->options.ctx = ctx;
}

struct loop *link_loop(const struct link *link) {
    return link->loop;
}

struct silence *link_silence(struct link *link) {
    return &link->silence;
}

const char *link_peer(const struct link *link) {
    return link->peer;
}

bool link_is_open(const struct link *link) {
    return link->state == LINK_OPEN && !link->tx.failed;
}

const struct identity *link_identity(const struct link *link) {
    return link->tls ? tls_peer(link->tls) : NULL;
}

const char *link_role(const struct link *link) {
    return link->role;
}

void link_name_peer(struct link *link, const char *text) {
    snprintf(link->peer, sizeof link->peer, "%s", text);
}

bool link_binding(const struct link *link, uint8_t out[32]) {
    static_assert(TLS_BINDING_BYTES == 32, "as link.h says");
    if (link->tls)
        tls_binding(link->tls, out);
    return link->tls != NULL;
}

usec_t link_since(const struct link *link) {
    return link->since;
}

usec_t link_heard(const struct link *link) {
    bool waits_for_turn = link->rx.readable || link->rx.unfinished;
    return waits_for_turn ? loop_now(link->loop) : link->rx.heard;
}

void link_set_level(struct link *link, uint32_t level) {
    link->level = level;
}

uint32_t link_level(const struct link *link) {
    return link->level;
}

int link_descriptor(const struct link *link) {
    return link->rx.watch.fd;
}

void link_limit(struct link *link, size_t receive_bytes, size_t send_bytes) {
    if (receive_bytes)
        link->options.frame_bytes = receive_bytes;
    if (send_bytes)
        link->send_bytes = send_bytes;
}
