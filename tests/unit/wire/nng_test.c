// SPDX-License-Identifier: Apache-2.0
/* The links' use of nng. Here every version behaves like 1.12: an abort replaces the result of an
 * operation that has already finished. */
#include <criterion/criterion.h>

#include "pair.h"
#include "wire/link_private.h"

int __real_nng_aio_result(nng_aio *aio);
int __wrap_nng_aio_result(nng_aio *aio);
void __real_nng_aio_abort(nng_aio *aio, int result);
void __wrap_nng_aio_abort(nng_aio *aio, int result);

static _Thread_local nng_aio *aborted;
static _Thread_local int replaced;

void __wrap_nng_aio_abort(nng_aio *aio, int result) {
    aborted = aio;
    replaced = result;
    __real_nng_aio_abort(aio, result);
}

int __wrap_nng_aio_result(nng_aio *aio) {
    return aio == aborted ? replaced : __real_nng_aio_result(aio);
}

static void expect_one_frame_and_the_end(struct pair *p) {
    struct body *body = pattern_body(MIB, 1);
    p->server.keep_bodies = true;
    cr_assert_eq(link_send(p->client.link, FRAME_PING, NULL, &body, 1), ERR_OK);
    body_drop(body);
    link_close(p->client.link, ERR_OK, "");
    UNTIL(p->loop, p->server.closed);
    cr_assert_eq(p->server.frames, 1);
    cr_assert_eq(p->server.cause, LINK_END_PEER);
    cr_assert(pattern_matches(p->server.received[0].body, MIB, 1));
}

static const struct link_options patient = {.close_timeout = 60 * USEC_S};

STORY(nng, the_loop_receives_itself, pair_new("tcp", &patient, NULL)) {
    cr_assert_geq(p->client.link->rx.watch.fd, 0);
    cr_assert(p->server.link->rx.watch.active);
    cr_assert_neq(p->client.link->rx.watch.fd, p->server.link->rx.watch.fd);
    expect_one_frame_and_the_end(p);
}

/* Both ends have the same path and process. */
STORY(nng, a_link_works_if_its_descriptor_is_ambiguous, pair_new("ipc", &patient, NULL)) {
    expect_one_frame_and_the_end(p);
}
