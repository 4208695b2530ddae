// SPDX-License-Identifier: Apache-2.0
/* A dialer connects its link, reconnects after failures, and closes cleanly. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "pair.h"
#include "wire/dialer.h"
#include "wire/frames.h"

struct events {
    unsigned up, down, was_up, refused, frames;
    struct link *link;
    enum link_cause cause;
    const char *redirect; /* url for the next connection */
    bool free;            /* free the dialer at the next disconnection */
    bool settles;
};

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    struct events *k = ctx;
    k->up++;
    cr_assert_eq(dialer_link(dialer), link);
    if (k->settles)
        dialer_settled(dialer);
    cr_assert_eq(link_send(link, 1, NULL, NULL, 0), ERR_OK);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    ((struct events *)ctx)->frames++;
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    struct events *k = ctx;
    k->down++;
    k->was_up += was_up;
    k->refused += end->cause == LINK_END_REFUSED;
    k->cause = end->cause;
    cr_assert_null(dialer_link(dialer));
    if (k->redirect)
        cr_assert_eq(dialer_redirect(dialer, k->redirect, NULL), ERR_OK);
    if (k->free)
        dialer_free(dialer);
}

static const struct dialer_handlers dialer_handlers = {.up = on_up, .frame = on_frame, .down = on_down};

static struct dialer *start_dialer(struct loop *loop, struct events *k, const char *url) {
    struct dialer_options options = {
        .handlers = &dialer_handlers, .ctx = k, .retry_max = 100 * USEC_MS, .link.security = pair_security()};
    struct dialer *dialer = dialer_new(loop, url, &options, NULL);
    cr_assert_not_null(dialer);
    return dialer;
}

STORY(dialer, a_lost_link_is_reconnected, pair_listen("tcp", NULL)) {
    struct events k = {.settles = true};
    struct dialer *dialer = start_dialer(p->loop, &k, listener_url(p->listener));
    for (unsigned round = 1; round <= 5; round++) {
        UNTIL(p->loop, k.up == round && p->server.frames == round);
        cr_assert_eq(link_send(p->server.link, 2, NULL, NULL, 0), ERR_OK);
        UNTIL(p->loop, k.frames == round);
        link_kill(p->server.link);
        p->server.link = NULL;
    }
    UNTIL(p->loop, k.was_up == 5);
    cr_assert_eq(k.cause, LINK_END_PEER);
    dialer_free(dialer);
}

Test(dialer, a_refusal_is_reported_at_once_and_retried) {
    struct pair *p = pair_listen("tcp", NULL);
    struct events k = {.settles = true};
    struct dialer *dialer = start_dialer(p->loop, &k, listener_url(p->listener));
    UNTIL(p->loop, k.up == 1 && p->server.opened == 1);
    char url[LINK_PEER_BYTES];
    strcpy(url, listener_url(p->listener));
    listener_close(p->listener);
    UNTIL(p->loop, p->listener_closed == 1);
    usec_t closed_at = clock_now();
    link_kill(p->server.link);
    p->server.link = NULL;
    UNTIL(p->loop, k.refused >= 1);
    cr_assert_lt(clock_now() - closed_at, 2 * USEC_S, "it must not wait for the timeout");
    UNTIL(p->loop, k.refused >= 4);
    cr_assert_eq(dialer_failures(dialer), k.refused);
    struct pair *successor = pair_listen("tcp", NULL);
    cr_assert_eq(dialer_redirect(dialer, listener_url(successor->listener), NULL), ERR_OK);
    dialer_hurry(dialer);
    usec_t deadline = clock_now() + 5 * USEC_S;
    while (k.up < 2 && clock_now() < deadline) {
        loop_turn(p->loop, USEC_MS);
        loop_turn(successor->loop, USEC_MS);
    }
    cr_assert_eq(k.up, 2);
    cr_assert_eq(dialer_failures(dialer), 0);
    dialer_free(dialer);
    cr_assert(loop_drain(p->loop, 5 * USEC_S));
    loop_free(p->loop);
    free(p);
    pair_free(successor);
}

STORY(dialer, a_peer_that_accepts_and_disconnects_is_dialled_less_often, pair_listen("tcp", NULL)) {
    struct events k = {0};
    struct dialer *dialer = start_dialer(p->loop, &k, listener_url(p->listener));
    usec_t end = clock_now() + 500 * USEC_MS;
    while (clock_now() < end) {
        loop_turn(p->loop, 5 * USEC_MS);
        if (p->server.link) {
            link_kill(p->server.link);
            p->server.link = NULL;
        }
    }
    cr_assert_gt(k.up, 2);
    cr_assert_lt(k.up, 30, "dialled %u times in half a second", k.up);
    dialer_free(dialer);
}

STORY(dialer, a_dialer_may_be_freed_by_its_own_handler, pair_listen("ipc", NULL)) {
    struct events k = {.free = true};
    start_dialer(p->loop, &k, "ipc:///tmp/mailroom-wire-nobody");
    UNTIL(p->loop, k.down == 1);
    cr_assert_eq(k.cause, LINK_END_REFUSED);
}

Test(dialer, a_malformed_url_is_refused) {
    struct loop *loop = loop_new(NULL);
    struct err_detail detail;
    cr_assert_null(dialer_new(loop, "nothing", &(struct dialer_options){0}, &detail));
    cr_assert_eq(detail.code, ERR_INVALID);
    loop_free(loop);
}

/* Replaces the system's connect(), which nng calls on its own threads. `own_port` binds the next socket to
 * the port it connects to, as the system may do if that port is in the ephemeral range. Only one socket: it
 * keeps a bound port until nng closes it, which may be after the next attempt. */
static atomic_bool own_port, got_own_port;
__attribute__((visibility("default"))) int connect(int fd, const struct sockaddr *address, socklen_t size) {
    if (address->sa_family == AF_INET && atomic_exchange(&own_port, false))
        got_own_port = bind(fd, address, size) == 0;
    return (int)syscall(SYS_connect, fd, address, size);
}

Test(dialer, a_connection_to_itself_counts_as_refused_and_releases_the_port) {
    char url[LINK_PEER_BYTES];
    struct err_detail detail = {0};
    struct loop *loop = loop_new(NULL);
    struct listener_options plain = {.link.security = pair_security()};
    /* On a shared address, a socket of another test could take the port while it is free. */
    snprintf(url, sizeof url, "tcp://127.1.%d.%d:0", getpid() / 256 % 256, getpid() % 256);
    struct listener *listener = listener_open(loop, url, &plain, &detail);
    strcpy(url, listener_url(listener));
    listener_close(listener);
    cr_assert(loop_drain(loop, 5 * USEC_S));

    own_port = true;
    struct events k = {.settles = true};
    struct dialer *dialer = start_dialer(loop, &k, url);
    UNTIL(loop, k.up || k.refused == 3);
    cr_assert(got_own_port);
    cr_assert_eq(k.up, 0);
    UNTIL(loop,
          (listener = listener_open(loop, url, &plain,
                                    &detail))); /* a socket in TIME_WAIT would block the port for a minute */
    UNTIL(loop, k.up == 1);

    dialer_free(dialer);
    listener_close(listener);
    cr_assert(loop_drain(loop, 5 * USEC_S));
    loop_free(loop);
}
