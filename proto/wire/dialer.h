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
 * Thread: the loop's.
 */
#ifndef MAILROOM_WIRE_DIALER_H
#define MAILROOM_WIRE_DIALER_H

#include "wire/link.h"

struct dialer;

#define DIALER_RETRY_MIN_USEC_DEFAULT (20 * USEC_MS)
#define DIALER_RETRY_MAX_USEC_DEFAULT (1 * USEC_S)
#define DIALER_OUTAGE_USEC (3 * USEC_S)

/* All may be NULL. */
struct dialer_handlers {
    void (*up)(void *ctx, struct dialer *dialer, struct link *link);
    void (*frame)(void *ctx, struct link *link, const struct frame *frame);
    /* The link has ended (was_up), or an attempt failed; end->cause distinguishes a refusal from a timeout.
     * The next attempt is scheduled. dialer_redirect and dialer_free are allowed here. */
    void (*down)(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up);
    /* No link has been established for DIALER_OUTAGE_USEC. Called again when the cause changes. */
    void (*outage)(void *ctx, const char *url, const char *why);
    bool (*unused)(void *ctx); /* as in link_handlers */
};

struct dialer_options {
    const struct dialer_handlers *handlers; /* must outlive the dialer */
    void *ctx;
    struct link_options link; /* its handlers and ctx are not used */
    usec_t retry_min;
    usec_t retry_max;
};

/* Start dialling. NULL: url is malformed, see *detail. Copies options. */
struct dialer *dialer_new(struct loop *loop, const char *url, const struct dialer_options *options,
                          struct err_detail *detail);
/* The link if it is up, else NULL. */
struct link *dialer_link(const struct dialer *dialer);
const char *dialer_url(const struct dialer *dialer);
/* The url of the link or attempt in progress, which dialer_redirect does not change. */
const char *dialer_attempt_url(const struct dialer *dialer);
/* The same without its scheme, and with the numeric address in place of a name. */
const char *dialer_attempt_address(const struct dialer *dialer);
/* Failed attempts since the last link was up. */
unsigned dialer_failures(const struct dialer *dialer);
/* Call this when the protocol works (HELLO was answered): it resets the back-off. */
void dialer_settled(struct dialer *dialer);
/* Close the open link, because somebody else has answered. That may last, and handshakes are costly. So a long
 * pause follows, unless the name has another address or the url has changed. */
void dialer_reject(struct dialer *dialer, const char *why);
/* The next attempt uses the url of this one, even after dialer_redirect. */
void dialer_repeat(struct dialer *dialer);
/* Dial now instead of after the pause. */
void dialer_hurry(struct dialer *dialer);
/* Use another address from the next attempt on. An open link stays. ERR_INVALID: url is malformed,
 * nothing changed. */
enum err dialer_redirect(struct dialer *dialer, const char *url, struct err_detail *detail);
/* Close the link like link_close (queued frames are written) and stop dialling. No handler is called
 * any more, and the pointer is invalid. */
void dialer_free(struct dialer *dialer);

#endif
