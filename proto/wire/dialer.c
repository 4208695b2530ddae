// SPDX-License-Identifier: Apache-2.0
#include "wire/dialer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "wire/frames.h"
#include "wire/loop_private.h"
#include "wire/resolver.h"

struct dialer {
    struct loop *loop;
    struct dialer_options options;
    char *url;
    struct resolver *resolver;
    bool redirected;           /* the resolver has an earlier url */
    bool repeats;              /* and keeps that url for one more attempt */
    bool resumes;              /* the last attempt ended early: the next one tries the other addresses */
    char *attempt_url;         /* `url` when the latest attempt began */
    bool settled;              /* dialer_settled was called for this link */
    enum link_cause cause;     /* of the attempt in progress, from the addresses that have failed */
    struct err_detail failure; /* the same */
    usec_t down_since;
    enum link_cause reported; /* by `outage`; 0: nothing */
    struct link *link; /* dialling or up */
    bool up;
    unsigned failures;
    usec_t backoff; /* next pause, before jitter; 0: dial at once */
    struct loop_timer retry;
};

static const struct dialer_handlers no_handlers;
static const struct link_handlers link_handlers;

static void on_down(struct dialer *dialer, const struct link_end *end);

/* Dial the next address, or end the attempt. */
static void dial_next(void *ctx) {
    struct dialer *dialer = ctx;
    struct link_options options = dialer->options.link;
    options.handlers = &link_handlers;
    options.ctx = dialer;
    for (const char *url; (url = resolver_next(dialer->resolver));) {
        if ((dialer->link = link_dial(dialer->loop, url, &options, &dialer->failure)))
            return;
        dialer->cause = LINK_END_FAILED;
    }
    struct err_detail failure = dialer->failure; /* a handler may free the dialer */
    if (!dialer->cause)
        err_set(&failure, ERR_UNAVAILABLE, "%s", resolver_trouble(dialer->resolver));
    on_down(dialer,
            &(struct link_end){dialer->cause ? dialer->cause : LINK_END_FAILED, failure.code, failure.text});
}

static void begin_attempt(struct dialer *dialer) {
    bool changes_url = dialer->redirected && !dialer->repeats;
    if (changes_url) {
        dialer->redirected = false;
        resolver_free(dialer->resolver);
        dialer->resolver = resolver_new(dialer->loop, dialer->url, dial_next, dialer);
        free(dialer->attempt_url);
        dialer->attempt_url = xstrdup(dialer->url);
    }
    if (changes_url || !dialer->resumes)
        resolver_rewind(dialer->resolver);
    dialer->repeats = false;
    dialer->cause = 0;
    dialer->failure.text[0] = 0;
    if (!resolver_waits(dialer->resolver))
        dial_next(dialer);
}

static void on_retry(struct loop_timer *timer) {
    begin_attempt(container_of(timer, struct dialer, retry));
}

/* --- the link's events ---------------------------------------------------- */

static void on_opened(void *ctx, struct link *link) {
    struct dialer *dialer = ctx;
    dialer->up = true;
    dialer->failures = 0;
    if (dialer->options.handlers->up)
        dialer->options.handlers->up(dialer->options.ctx, dialer, link);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct dialer *dialer = ctx;
    if (dialer->options.handlers->frame)
        dialer->options.handlers->frame(dialer->options.ctx, link, frame);
}

static void report_outage(struct dialer *dialer, const struct link_end *end) {
    if (dialer->settled) {
        dialer->down_since = loop_now(dialer->loop);
        dialer->reported = 0;
    }
    if (loop_now(dialer->loop) - dialer->down_since < DIALER_OUTAGE_USEC || dialer->reported == end->cause)
        return;
    dialer->reported = end->cause;
    if (dialer->options.handlers->outage)
        dialer->options.handlers->outage(dialer->options.ctx, dialer->url, end->text);
}

/* Dial again after a pause: half of the back-off plus a random part of the other half. */
static void on_down(struct dialer *dialer, const struct link_end *end) {
    const struct dialer_options *options = &dialer->options;
    bool was_up = dialer->up;
    dialer->link = NULL;
    report_outage(dialer, end);
    dialer->resumes = !dialer->settled && resolver_has_next(dialer->resolver);
    dialer->up = dialer->settled = false;
    dialer->failures += !was_up;

    usec_t pause = 0, next = options->retry_min;
    if (dialer->backoff) {
        pause = dialer->backoff / 2 + (usec_t)loop_random(dialer->loop, (uint64_t)dialer->backoff / 2 + 1);
        next = dialer->backoff * 2;
    }
    dialer->backoff = next < options->retry_max ? next : options->retry_max;
    loop_timer_start(dialer->loop, &dialer->retry, loop_now(dialer->loop) + pause);
    if (options->handlers->down)
        options->handlers->down(options->ctx, dialer, end, was_up);
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct dialer *dialer = ctx;
    const char *address = resolver_current(dialer->resolver);
    if (dialer->up || strcmp(address, dialer->url) == 0 ||
        (end->cause == LINK_END_REFUSED && resolver_at_preferred(dialer->resolver))) {
        on_down(dialer, end);
        return;
    }
    struct err_detail before = dialer->failure;
    err_set(&dialer->failure, end->code, "%s%s%s: %s", before.text, before.text[0] ? "; " : "", address,
            end->text);
    if (!dialer->cause || dialer->cause == LINK_END_REFUSED || end->cause == LINK_END_UNTRUSTED)
        dialer->cause = end->cause;
    dialer->link = NULL;
    dial_next(dialer);
}

static bool is_unused(void *ctx) {
    const struct dialer_options *options = &((struct dialer *)ctx)->options;
    return options->handlers->unused && options->handlers->unused(options->ctx);
}

static const struct link_handlers link_handlers = {
    .opened = on_opened, .frame = on_frame, .closed = on_closed, .refusing = frame_say_why, .unused = is_unused};

/* --- interface ------------------------------------------------------------------ */

struct dialer *dialer_new(struct loop *loop, const char *url, const struct dialer_options *options,
                          struct err_detail *detail) {
    if (link_check_url(url, detail) != ERR_OK)
        return NULL;
    struct dialer *dialer = xcalloc(1, sizeof *dialer);
    dialer->loop = loop;
    dialer->options = *options;
    if (!dialer->options.handlers)
        dialer->options.handlers = &no_handlers;
    if (!dialer->options.retry_min)
        dialer->options.retry_min = DIALER_RETRY_MIN_USEC_DEFAULT;
    if (!dialer->options.retry_max)
        dialer->options.retry_max = DIALER_RETRY_MAX_USEC_DEFAULT;
    dialer->backoff = dialer->options.retry_min;
    dialer->retry.fire = on_retry;
    dialer->url = xstrdup(url);
    dialer->redirected = true;
    dialer->down_since = loop_now(loop);
    begin_attempt(dialer);
    return dialer;
}

struct link *dialer_link(const struct dialer *dialer) {
    return dialer->up ? dialer->link : NULL;
}

const char *dialer_url(const struct dialer *dialer) {
    return dialer->url;
}

const char *dialer_attempt_url(const struct dialer *dialer) {
    return dialer->attempt_url;
}

const char *dialer_attempt_address(const struct dialer *dialer) {
    const char *separator = strstr(resolver_current(dialer->resolver), "://");
    return separator ? separator + strlen("://") : "";
}

unsigned dialer_failures(const struct dialer *dialer) {
    return dialer->failures;
}

void dialer_settled(struct dialer *dialer) {
    dialer->backoff = 0;
    dialer->settled = true;
    resolver_prefer(dialer->resolver);
}

void dialer_reject(struct dialer *dialer, const char *why) {
    if (!dialer->redirected && !resolver_has_next(dialer->resolver))
        dialer->backoff = DIALER_RETRY_MAX_USEC_DEFAULT;
    link_close(dialer->link, ERR_STALE, why);
}

void dialer_repeat(struct dialer *dialer) {
    dialer->repeats = true;
}

void dialer_hurry(struct dialer *dialer) {
    if (loop_timer_started(&dialer->retry))
        loop_timer_start(dialer->loop, &dialer->retry, loop_now(dialer->loop));
}

enum err dialer_redirect(struct dialer *dialer, const char *url, struct err_detail *detail) {
    enum err err = link_check_url(url, detail);
    if (err != ERR_OK)
        return err;
    dialer->redirected |= strcmp(dialer->url, url) != 0;
    free(dialer->url);
    dialer->url = xstrdup(url);
    return ERR_OK;
}

void dialer_free(struct dialer *dialer) {
    if (!dialer)
        return;
    loop_timer_stop(dialer->loop, &dialer->retry);
    if (dialer->link) {
        struct link *link = dialer->link;
        link_attach(link, NULL, NULL);
        link_close(link, ERR_CLOSED, "closed");
    }
    resolver_free(dialer->resolver);
    free(dialer->url);
    free(dialer->attempt_url);
    free(dialer);
}
