// SPDX-License-Identifier: Apache-2.0
/*
 * A fetch takes the messages that are ready now. The gateway asks one partition after the other with
 * Lend.drain; each leader delivers, then returns the rest of the credit with the number of its ready
 * messages. Each fetch starts with another partition.
 */
#include "base/minmax.h"
#include "gateway/consume/private.h"

enum { FETCH_STEP_MESSAGES = 1024, FETCH_STEP_BYTES = 4 << 20 };

static void next_partition(struct gateway *g, struct consumer *c) {
    struct fetch *f = &c->fetch;
    const struct session *s = sessions_find(g, c->session);
    f->single = false;
    if (--f->partitions)
        f->at = (f->at + 1) % c->group->partitions;
    else if (s)
        SEND(s->link, fetched, .consumer = c->handle, .ready = f->ready);
}

void fetch_continue(struct gateway *g, struct consumer *c) {
    struct fetch *f = &c->fetch;
    if (c->unresolved)
        return;
    while (f->partitions && f->got && c->parts[f->at].state == PART_IDLE)
        next_partition(g, c); /* messages do not wait for a partition without a leader */
    const struct part *part = &c->parts[f->at];
    if (!f->partitions || part->state != PART_ATTACHED || part->drains ||
        consumer_paused(&g->consume->consumers, c))
        return;
    uint32_t left = f->wanted > f->got ? f->wanted - f->got : 0, most = f->single ? 1 : FETCH_STEP_MESSAGES;
    f->asked = MIN(left, most);
    f->got_before = f->got;
    if (consume_lend(g, part,
                     NEW(lend, .more = f->asked, .drain = true,
                         .message_bytes = f->asked > 1 ? FETCH_STEP_BYTES / f->asked : 0))) {
        consumer_draining(&g->consume->consumers, c, f->at, f->asked);
        f->sent = true;
    }
}

void fetch_begin(struct session *s, struct consumer *c, uint32_t most) {
    struct gateway *g = s->gateway;
    c->fetch = (struct fetch){
        .partitions = c->group->partitions, .at = c->fetch.at, .wanted = most == FETCH_NOTHING ? 0 : most};
    consumer_unfinished(&g->consume->consumers, c, true);
    fetch_continue(g, c);
}

void fetch_drained(struct gateway *g, struct consumer *c, uint32_t partition, uint64_t ready) {
    struct fetch *f = &c->fetch;
    struct part *part = &c->parts[partition];
    if (part->state != PART_ATTACHED || !part->drains || --part->drains)
        return;
    if (f->partitions && f->sent && f->at == partition) {
        f->sent = false;
        f->single = f->got == f->got_before;
        if (!ready || f->got >= f->wanted || (f->single && f->asked == 1)) {
            f->ready += ready;
            next_partition(g, c);
        }
    }
    fetch_continue(g, c);
}
