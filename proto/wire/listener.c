// SPDX-License-Identifier: Apache-2.0
#include "wire/listener.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/storage_wait.h"
#include "base/xalloc.h"
#include "wire/frames.h"
#include "wire/link_private.h"

/*
 * nng's thread starts the next accept itself, so that many simultaneous connections do not wait for
 * the loop. (The kernel's queue holds 128; a client that finds it full retries a second later.) Each
 * stream goes to the loop as an event. An accept's own event is only posted when it has failed. So
 * after a close, no stream follows the event of the last accept.
 */
struct accept {
    struct listener *listener;
    nng_aio *aio;
    struct loop_event failed;
    bool in_flight; /* for the loop: until it handles `failed` */
};

/* A connection that is not accepted yet. */
struct arrival {
    struct loop_event event;
    struct listener *listener;
    nng_stream *stream;
    struct link *link; /* during its TLS handshake: securing[place] */
    unsigned place;
};

struct listener {
    struct loop *loop;
    struct listener_options options;
    nng_stream_listener *stream;
    struct accept accepts[LISTENER_ACCEPTS];
    struct loop_timer retry;
    struct loop_deferred deferred;
    struct arrival *securing[LISTENER_SECURING_MAX];
    unsigned securing_count;
    uint64_t failures;
    uint64_t refusals;
    bool closing;
    char url[LINK_PEER_BYTES];
};

static void accept_post(struct accept *accept) {
    accept->in_flight = true;
    nng_stream_listener_accept(accept->listener->stream, accept->aio);
}

static void on_retry(struct loop_timer *timer) {
    struct listener *listener = container_of(timer, struct listener, retry);
    for (int i = 0; i < LISTENER_ACCEPTS; i++)
        if (!listener->accepts[i].in_flight)
            accept_post(&listener->accepts[i]);
}

/* The listener is closing: free it after its last accept. */
static void on_deferred(struct loop_deferred *deferred) {
    struct listener *listener = container_of(deferred, struct listener, deferred);
    for (int i = 0; i < LISTENER_ACCEPTS; i++)
        if (listener->accepts[i].in_flight)
            return;
    if (listener->options.handlers && listener->options.handlers->closed)
        listener->options.handlers->closed(listener->options.ctx, listener);
    for (int i = 0; i < LISTENER_ACCEPTS; i++)
        nng_aio_free(listener->accepts[i].aio);
    nng_stream_listener_free(listener->stream);
    loop_timer_stop(listener->loop, &listener->retry);
    loop_defer_cancel(listener->loop, &listener->deferred);
    listener->loop->attached--;
    free(listener);
}

static void accepted(struct listener *listener, struct link *link) {
    if (listener->options.handlers && listener->options.handlers->accepted)
        listener->options.handlers->accepted(listener->options.ctx, listener, link);
}

/* --- links in their TLS handshake ------------------------------------------- */

static void arrival_free(struct arrival *arrival) {
    struct listener *listener = arrival->listener;
    struct arrival *last = listener->securing[--listener->securing_count];
    listener->securing[arrival->place] = last;
    last->place = arrival->place;
    free(arrival);
}

static void on_secured(void *ctx, struct link *link) {
    struct arrival *arrival = ctx;
    struct listener *listener = arrival->listener;
    arrival_free(arrival);
    link_attach(link, listener->options.link.handlers, listener->options.link.ctx);
    accepted(listener, link);
}

static void on_not_secured(void *ctx, struct link *link, const struct link_end *end) {
    struct arrival *arrival = ctx;
    const struct listener_options *options = &arrival->listener->options;
    arrival->listener->refusals++;
    if (options->handlers && options->handlers->refused)
        options->handlers->refused(options->ctx, link, end);
    arrival_free(arrival);
}

static const struct link_handlers securing_handlers = {
    .opened = on_secured, .closed = on_not_secured, .refusing = frame_say_why};

static size_t host_size(const struct arrival *arrival) {
    const char *peer = link_peer(arrival->link), *port = strrchr(peer, ':');
    return port ? (size_t)(port - peer) : strlen(peer);
}

/* How many links in their handshake come from the same host. */
static unsigned links_from_same_host(const struct listener *listener, const struct arrival *one) {
    size_t size = host_size(one);
    unsigned count = 0;
    for (unsigned i = 0; i < listener->securing_count; i++)
        count += host_size(listener->securing[i]) == size &&
                 memcmp(link_peer(listener->securing[i]->link), link_peer(one->link), size) == 0;
    return count;
}

/* If there are too many handshakes, choose two at random and end the one whose host has more of them. So a
 * host that floods the port mostly ends its own connections. */
static void secure(struct listener *listener, struct arrival *arrival) {
    if (listener->securing_count == LISTENER_SECURING_MAX) {
        struct arrival *a = listener->securing[loop_random(listener->loop, LISTENER_SECURING_MAX)];
        struct arrival *b = listener->securing[loop_random(listener->loop, LISTENER_SECURING_MAX)];
        struct arrival *out = links_from_same_host(listener, a) > links_from_same_host(listener, b) ? a : b;
        link_kill(out->link);
        listener->refusals++;
        arrival_free(out);
    }
    struct link_options options = listener->options.link;
    options.handlers = &securing_handlers;
    options.ctx = arrival;
    arrival->link = link_adopt(listener->loop, arrival->stream, &options);
    arrival->place = listener->securing_count++;
    listener->securing[arrival->place] = arrival;
    link_rx_post(arrival->link);
}

/* --- accepting ------------------------------------------------------------------ */

static void on_arrived(struct loop_event *event) {
    struct arrival *arrival = container_of(event, struct arrival, event);
    struct listener *listener = arrival->listener;
    if (!listener->closing && listener->options.link.security) {
        secure(listener, arrival);
        return;
    }
    if (listener->closing) {
        nng_stream_free(arrival->stream);
    } else {
        struct link *link = link_adopt(listener->loop, arrival->stream, &listener->options.link);
        accepted(listener, link);
        if (link->state == LINK_OPEN || link->state == LINK_CLOSING)
            link_rx_post(link);
    }
    free(arrival);
}

static void on_accept_failed(struct loop_event *event) {
    struct accept *accept = container_of(event, struct accept, failed);
    struct listener *listener = accept->listener;
    accept->in_flight = false;
    if (listener->closing) {
        loop_defer(listener->loop, &listener->deferred);
        return;
    }
    listener->failures++;
    if (loop_timer_started(&listener->retry))
        return;
    loop_timer_start(listener->loop, &listener->retry, loop_now(listener->loop) + LISTENER_RETRY_USEC);
    const struct listener_handlers *handlers = listener->options.handlers;
    if (handlers && handlers->failed)
        handlers->failed(listener->options.ctx, listener->url, wire_text(nng_aio_result(accept->aio)));
}

/* Runs on nng's thread. After the last submit or post, another thread may already use the object. */
static void on_accept_done(void *arg) {
    struct accept *accept = arg;
    struct listener *listener = accept->listener;
    if (nng_aio_result(accept->aio) != 0) {
        loop_post(listener->loop, &accept->failed);
        return;
    }
    struct arrival *arrival = xmalloc(sizeof *arrival);
    *arrival = (struct arrival){.event.fire = on_arrived, .listener = listener};
    arrival->stream = nng_aio_get_output(accept->aio, 0);
    loop_post(listener->loop, &arrival->event);
    nng_stream_listener_accept(listener->stream, accept->aio);
}

static nng_stream_listener *bind_stream(const char *url, const struct listener_options *options,
                                        struct err_detail *detail) {
    nng_stream_listener *stream;
    int rv = nng_stream_listener_alloc(&stream, url);
    if (rv != 0) {
        err_set(detail, ERR_INVALID, "cannot listen on %s: %s", url, nng_strerror(rv));
        return NULL;
    }
    nng_stream_listener_set_bool(stream, NNG_OPT_TCP_NODELAY, true);
    if (options->ipc_mode)
        nng_stream_listener_set_int(stream, NNG_OPT_IPC_PERMISSIONS, options->ipc_mode);
    WAITS_FOR_STORAGE; /* a local socket is a file */
    rv = nng_stream_listener_listen(stream);
    if (rv == 0)
        return stream;
    enum err code = rv == NNG_EADDRINUSE ? ERR_BUSY : wire_code(rv);
    if (code == ERR_CLOSED)
        code = ERR_IO;
    err_set(detail, code, "cannot listen on %s: %s", url, wire_text(rv));
    nng_stream_listener_free(stream);
    char mapped[LINK_PEER_BYTES];
    return wire_mapped_url(rv, url, mapped) ? bind_stream(mapped, options, detail) : NULL;
}

struct listener *listener_open(struct loop *loop, const char *url, const struct listener_options *options,
                               struct err_detail *detail) {
    nng_stream_listener *stream = bind_stream(url, options, detail);
    if (!stream)
        return NULL;
    struct listener *listener = xcalloc(1, sizeof *listener);
    listener->loop = loop;
    listener->options = *options;
    listener->options.link.security = link_security_for(url, options->link.security);
    listener->stream = stream;
    listener->retry.fire = on_retry;
    listener->deferred.fire = on_deferred;
    snprintf(listener->url, sizeof listener->url, "%s", url);
    char *colon = strrchr(listener->url, ':');
    bool any_port = strncmp(url, "ipc", 3) != 0 && colon && strcmp(colon, ":0") == 0;
    int port; /* that the system chose */
    if (any_port && nng_stream_listener_get_int(stream, NNG_OPT_TCP_BOUND_PORT, &port) == 0)
        snprintf(colon + 1, sizeof listener->url - (size_t)(colon + 1 - listener->url), "%d", port);
    loop->attached++;
    for (int i = 0; i < LISTENER_ACCEPTS; i++) {
        struct accept *accept = &listener->accepts[i];
        accept->listener = listener;
        accept->failed.fire = on_accept_failed;
        CHECK(nng_aio_alloc(&accept->aio, on_accept_done, accept) == 0);
        nng_aio_set_timeout(accept->aio, NNG_DURATION_INFINITE);
        accept_post(accept);
    }
    return listener;
}

const char *listener_url(const struct listener *listener) {
    return listener->url;
}

uint64_t listener_failures(const struct listener *listener) {
    return listener->failures;
}

uint64_t listener_refusals(const struct listener *listener) {
    return listener->refusals;
}

void listener_close(struct listener *listener) {
    if (listener->closing)
        return;
    listener->closing = true;
    while (listener->securing_count) {
        struct arrival *arrival = listener->securing[0];
        link_kill(arrival->link);
        arrival_free(arrival);
    }
    loop_timer_stop(listener->loop, &listener->retry);
    nng_stream_listener_close(listener->stream);
    loop_defer(listener->loop, &listener->deferred);
}
