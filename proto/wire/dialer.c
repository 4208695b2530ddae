// SPDX-License-Identifier: Apache-2.0
#include "wire/dialer.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "wire/frames.h"
#include "wire/loop_private.h"

struct dialer {
    struct loop *loop;
    struct dialer_options options;
    char *url;
    struct link *link; /* dialling or up */
    bool up;
    unsigned failures;
    usec_t backoff; /* next pause, before jitter; 0: dial at once */
    struct loop_timer retry;
    struct loop_timer watch; /* runs while an established link is watched for silence */
    usec_t pinged_at;        /* when PING was sent, by the loop's clock */
};

enum {
    DIALER_CHECKS = 6 /* of a link within `silent`; PING is sent after two without a frame */
};

static const struct dialer_handlers no_handlers;
static const struct link_handlers link_handlers;

static enum err dial(struct dialer *dialer, struct err_detail *detail) {
    struct link_options options = dialer->options.link;
    options.handlers = &link_handlers;
    options.ctx = dialer;
    dialer->link = link_dial(dialer->loop, dialer->url, &options, detail);
    return dialer->link ? ERR_OK : ERR_INVALID;
}

static void on_retry(struct loop_timer *timer) {
    struct dialer *dialer = container_of(timer, struct dialer, retry);
    struct err_detail detail;
    CHECK(dial(dialer, &detail) == ERR_OK); /* the url was checked before */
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
    if (dialer->options.asks && frame->type == FRAME_PONG)
        return; /* nothing to do: link_heard has noted it */
    if (dialer->options.handlers->frame)
        dialer->options.handlers->frame(dialer->options.ctx, link, frame);
}

/* Dial again after a pause: half of the back-off plus a random part of the other half. */
static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct dialer *dialer = ctx;
    const struct dialer_options *options = &dialer->options;
    bool was_up = dialer->up;
    loop_timer_stop(dialer->loop, &dialer->watch);
    dialer->link = NULL;
    dialer->up = false;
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

static const struct link_handlers link_handlers = {
    .opened = on_opened, .frame = on_frame, .closed = on_closed, .refusing = frame_say_why};

/* --- silence -------------------------------------------------------------- */

static void schedule_check(struct dialer *dialer) {
    loop_timer_start(dialer->loop, &dialer->watch,
                     loop_now(dialer->loop) + dialer->options.silent / DIALER_CHECKS);
}

/* Do not count our own late wake-up as silence of the peer (the turn has handled all events that
 * arrived before this timer). Nor end a link before a PING had time to be answered. */
static void on_watch(struct loop_timer *timer) {
    struct dialer *dialer = container_of(timer, struct dialer, watch);
    usec_t silence = loop_now(dialer->loop) - loop_late(dialer->loop) - link_heard(dialer->link);
    bool asked = !dialer->options.asks || dialer->pinged_at > link_heard(dialer->link);
    if (silence > dialer->options.silent && asked) {
        struct link_end end = {LINK_END_TIMEOUT, ERR_TIMEOUT, TEXT_SILENT};
        struct link *link = dialer->link;
        link_kill(link);
        on_closed(dialer, link, &end);
        return;
    }
    if (dialer->options.asks && silence > dialer->options.silent / DIALER_CHECKS * 2) {
        Mr__Ping ping = MR__PING__INIT;
        ping.sent_at = dialer->pinged_at = loop_now(dialer->loop);
        frame_send_ping(dialer->link, &ping, NULL, 0);
    }
    schedule_check(dialer);
}

/* --- interface ------------------------------------------------------------------ */

struct dialer *dialer_new(struct loop *loop, const char *url, const struct dialer_options *options,
                          struct err_detail *detail) {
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
    dialer->watch.fire = on_watch;
    dialer->url = xstrdup(url);
    if (dial(dialer, detail) != ERR_OK) {
        free(dialer->url);
        free(dialer);
        return NULL;
    }
    return dialer;
}

struct link *dialer_link(const struct dialer *dialer) {
    return dialer->up ? dialer->link : NULL;
}

const char *dialer_url(const struct dialer *dialer) {
    return dialer->url;
}

unsigned dialer_failures(const struct dialer *dialer) {
    return dialer->failures;
}

void dialer_settled(struct dialer *dialer) {
    dialer->backoff = 0;
    if (dialer->options.silent && dialer->up)
        schedule_check(dialer);
}

void dialer_hurry(struct dialer *dialer) {
    if (loop_timer_started(&dialer->retry))
        loop_timer_start(dialer->loop, &dialer->retry, loop_now(dialer->loop));
}

enum err dialer_redirect(struct dialer *dialer, const char *url, struct err_detail *detail) {
    enum err err = link_check_url(url, detail);
    if (err != ERR_OK)
        return err;
    free(dialer->url);
    dialer->url = xstrdup(url);
    return ERR_OK;
}

void dialer_free(struct dialer *dialer) {
    if (!dialer)
        return;
    loop_timer_stop(dialer->loop, &dialer->retry);
    loop_timer_stop(dialer->loop, &dialer->watch);
    if (dialer->link) {
        struct link *link = dialer->link;
        link_attach(link, NULL, NULL);
        link_close(link, ERR_CLOSED, "closed");
    }
    free(dialer->url);
    free(dialer);
}
