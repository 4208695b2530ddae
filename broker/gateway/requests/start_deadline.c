// SPDX-License-Identifier: Apache-2.0
/*
 * The time until which a change may begin. The library names it in each request (wire/requests.h).
 *
 * Libraries of earlier releases do not. Their request may have waited in a socket while the client left,
 * repeated it at another node, and returned. So the gateway sends a ping first. A client that answers is
 * still here, and stays at least as long as it waits for a silent gateway.
 */
#include "gateway/requests/private.h"

struct start_deadline start_deadline_begin(const struct session *s, const Mr__Request *m) {
    struct start_deadline p = {.kind = request_kind(m->what_case), .until = m->expires};
    if (p.kind == REQUEST_READS) {
        p.until = USEC_NEVER;
    } else if (!p.until) {
        p.pinged = loop_now(s->gateway->loop);
        SEND(s->link, ping, .sent_at = p.pinged);
    }
    return p;
}

void start_deadline_ponged(struct start_deadline *p, usec_t sent_at) {
    if (!p->until && sent_at >= p->pinged)
        p->until = p->kind == REQUEST_ONCE ? USEC_NEVER : p->pinged + REQUEST_COPY_US;
}
