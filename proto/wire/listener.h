// SPDX-License-Identifier: Apache-2.0
/*
 * A listener accepts links. It uses the same urls as link.h; "tcp://127.0.0.1:0" chooses a free port,
 * see listener_url.
 *
 * Closing it unlinks an ipc path, even if another process has bound it meanwhile: use one path per
 * process instance.
 *
 * With TLS (options.link.security), a link is accepted when its handshake is done. Handshakes that
 * take more than 5 s are ended. If LISTENER_SECURING_MAX are in progress, one of them is ended for the
 * next (listener.c).
 *
 * If the process has no descriptors left, the listener counts the failure and retries after
 * LISTENER_RETRY_USEC.
 *
 * Thread: the loop's.
 */
#ifndef MAILROOM_WIRE_LISTENER_H
#define MAILROOM_WIRE_LISTENER_H

#include "wire/link.h"

struct listener;

#define LISTENER_RETRY_USEC (100 * USEC_MS)

enum {
    LISTENER_ACCEPTS = 16, /* concurrent accepts */
    LISTENER_SECURING_MAX = 512
};

struct listener_handlers {
    /* A link was accepted and is open. Set its handlers and context with link_attach (it starts with
     * those of the options), or link_kill it. Its frames follow after this call. */
    void (*accepted)(void *ctx, struct listener *listener, struct link *link);
    /* The TLS handshake of a link failed or timed out. NULL is allowed. */
    void (*refused)(void *ctx, struct link *link, const struct link_end *end);
    /* Connections cannot be accepted, usually because no descriptor is left. NULL is allowed. */
    void (*failed)(void *ctx, const char *url, const char *why);
    /* After listener_close, when no operation is in progress any more; then the listener is freed.
     * NULL is allowed. */
    void (*closed)(void *ctx, struct listener *listener);
};

struct listener_options {
    const struct listener_handlers *handlers;
    void *ctx;
    struct link_options link; /* of accepted links */
    int ipc_mode;             /* permissions of an ipc path, such as 0600; 0: by umask */
};

/* NULL: see *detail. ERR_INVALID: url is malformed. ERR_BUSY: address in use. ERR_DENIED, ERR_IO.
 * Copies options. */
struct listener *listener_open(struct loop *loop, const char *url, const struct listener_options *options,
                               struct err_detail *detail);
/* The url with the actual port. Valid as long as the listener. */
const char *listener_url(const struct listener *listener);
/* Failed accepts (no descriptors or memory). */
uint64_t listener_failures(const struct listener *listener);
/* Links whose TLS handshake failed or timed out. */
uint64_t listener_refusals(const struct listener *listener);
/* Stop listening. Open links stay; links that are accepted meanwhile are closed. The pointer is
 * invalid after `closed` was called (without this handler: at once). */
void listener_close(struct listener *listener);

#endif
