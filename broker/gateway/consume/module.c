// SPDX-License-Identifier: Apache-2.0
/* The start and end of the module, and of its part of each session. */
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "gateway/consume/private.h"

void consume_init(struct gateway *g, size_t memory) {
    g->consume = xcalloc(1, sizeof *g->consume);
    g->consume->gateway = g;
    consumers_init(&g->consume->consumers, MIN(memory, (size_t)GATEWAY_LENT_BYTES_MAX));
}

void consume_free(struct gateway *g) {
    struct consuming *t = g->consume;
    CHECK(!t->consumers.by_key);
    pending_acks_free(&t->pending_acks);
    consumers_free(&t->consumers);
    loop_timer_stop(g->loop, &t->reader_reports.timer);
    free(t->reader_reports.consumers);
    free(t);
}

enum tick_need consume_tick_need(const struct gateway *g) {
    return g->consume->consumers.unfinished || g->consume->pending_acks.all ? TICK_AT_RETRY : TICK_AT_SCAN;
}

size_t consume_memory(const struct gateway *g) {
    return consumers_memory(&g->consume->consumers);
}

/* ---- sessions ---- */

void consume_session_opened(struct session *s) {
    s->consume = xcalloc(1, sizeof *s->consume);
}

void consume_session_ended(struct session *s) {
    pending_acks_forget(&s->gateway->consume->pending_acks, s->number);
    if (redirects_moving(s))
        consume_plan_end(s);
    consume_detach_all(s);
    CHECK(!s->consume->consumers);
    free(s->consume);
    s->consume = NULL;
}

void consume_plan_end(struct session *s) {
    for (struct consumer *c = s->consume->consumers; c; c = c->hh_handle.next)
        c->planned = true;
}

bool consume_has_consumers(const struct session *s) {
    return s->consume->consumers != NULL;
}

bool consume_lacks_leader(const struct session *s) {
    for (const struct consumer *c = s->consume->consumers; c; c = c->hh_handle.next) {
        const struct map_mailbox *box = map_find_id(&s->gateway->map, c->group->mailbox);
        for (size_t i = 0; box && i < box->partition_count; i++)
            if (box->partitions[i] && !shards_leader(s->gateway, box->partitions[i]))
                return true;
    }
    return false;
}

void consume_describe(const struct session *s, Mr__Connection *out) {
    out->consumers = HASH_CNT(hh_handle, s->consume->consumers);
    out->delivered = s->consume->delivered;
}
