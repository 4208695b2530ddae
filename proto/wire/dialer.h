// SPDX-License-Identifier: Apache-2.0
/*
 * A dialer maintains an outgoing connection: it dials again whenever the link ends, one attempt at a
 * time. The pause between attempts doubles from retry_min to retry_max and is randomised.
 *
 * An attempt tries each address of a host name (resolver.h). It counts as refused only if the address that
 * worked last refuses, or all do.
 *
 * If the link was established before (dialer_settled), the first attempt follows at once. So
 * within milliseconds after a reset, the owner learns whether the port refuses (the process is gone)
 * or accepts.
 *
 * A broken connection may not be reported (a cut cable, a firewall): TCP keeps sending for minutes,
 * and recovers late. So if nothing arrives on an established link for `silent`, the dialer ends it
 * (LINK_END_TIMEOUT) and dials again.
 *
 * Thread: the loop's.
 */
#ifndef MAILROOM_WIRE_DIALER_H
#define MAILROOM_WIRE_DIALER_H

#include "wire/link.h"

struct dialer;

#define DIALER_RETRY_MIN_USEC_DEFAULT (20 * USEC_MS)
#define DIALER_RETRY_MAX_USEC_DEFAULT (1 * USEC_S)
/* The usual value of `silent`. Longer than the default failure timeout, so that the controllers decide
 * first. */
#define DIALER_SILENT_USEC (1500 * USEC_MS)
#define DIALER_OUTAGE_USEC (3 * USEC_S)

/* `silent` for a node with this failure timeout. */
static inline usec_t dialer_silent_for(usec_t timeout) {
    return 2 * timeout > DIALER_SILENT_USEC ? 2 * timeout : DIALER_SILENT_USEC;
}

/* All may be NULL. */
struct dialer_handlers {
    void (*up)(void *ctx, struct dialer *dialer, struct link *link);
    void (*frame)(void *ctx, struct link *link, const struct frame *frame);
    /* The link has ended (was_up), or an attempt failed; end->cause distinguishes a refusal from a timeout.
     * The next attempt is scheduled. dialer_redirect and dialer_free are allowed here. */
    void (*down)(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up);
    /* No link has been established for DIALER_OUTAGE_USEC. Called again when the cause changes. */
    void (*outage)(void *ctx, const char *url, const char *why);
    /* True: nothing depends on the link yet. With `asks`, it gets no PING then, and may stay silent. */
    bool (*unused)(void *ctx);
};

struct dialer_options {
    const struct dialer_handlers *handlers; /* must outlive the dialer */
    void *ctx;
    struct link_options link; /* its handlers and ctx are not used */
    usec_t retry_min;
    usec_t retry_max;
    usec_t silent; /* 0: a silent link is not ended */
    bool asks;     /* send a PING when the link is silent; PONG is not passed to `frame`. Without it, the
                      protocol's own frames must arrive more often than `silent`. */
};

/* Start dialling. NULL: url is malformed, see *detail. Copies options. */
struct dialer *dialer_new(struct loop *loop, const char *url, const struct dialer_options *options,
                          struct err_detail *detail);
/* The link if it is up, else NULL. */
struct link *dialer_link(const struct dialer *dialer);
const char *dialer_url(const struct dialer *dialer);
/* Failed attempts since the last link was up. */
unsigned dialer_failures(const struct dialer *dialer);
/* Call this when the protocol works (HELLO was answered): it resets the back-off and starts to watch
 * for silence. */
void dialer_settled(struct dialer *dialer);
/* Dial now instead of after the pause. */
void dialer_hurry(struct dialer *dialer);
/* Use another address from the next attempt on. An open link stays. ERR_INVALID: url is malformed,
 * nothing changed. */
enum err dialer_redirect(struct dialer *dialer, const char *url, struct err_detail *detail);
/* Close the link like link_close (queued frames are written) and stop dialling. No handler is called
 * any more, and the pointer is invalid. */
void dialer_free(struct dialer *dialer);

#endif
