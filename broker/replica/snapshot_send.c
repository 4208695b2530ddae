// SPDX-License-Identifier: Apache-2.0
/*
 * Sends a snapshot to a peer: chunks with the state, then one chunk per live batch, with at most
 * REPLICA_WINDOW_BYTES_MAX in flight. Chunks are numbered, so after a lost connection it continues
 * with the first one that is not confirmed. A peer that has restarted refuses the chunk and gets a new
 * snapshot.
 */
#include <stdlib.h>
#include <string.h>

#include "base/large.h"
#include "replica/core.h"

enum { FETCH_GAP_MAX = 16 };

void snapshot_send_free(struct snapshot_send *g) {
    body_drop(g->state);
    large_free(g->live);
    *g = (struct snapshot_send){0};
}

void snapshot_send_start(struct peer *p, struct replica_effects *fx) {
    snapshot_send_free(&p->snapshot_send);
    p->mode = PEER_SNAPSHOT;
    p->waiting = false;
    peer_forget_sent(p);
    p->retry_at = p->notice_at = USEC_NEVER;
    p->snapshot_send.requested = true;
    fx_push(fx, REPLICA_SNAPSHOT)->peer = p->id;
}

void replica_snapshot_head(const struct replica *r, uint64_t base_index, struct encoder *e) {
    core_encode(r, base_index, e);
}

void replica_snapshot(struct replica *r, member_t peer, uint64_t base_index, struct body *state,
                      uint64_t *live, size_t live_count, usec_t now, struct replica_effects *fx) {
    struct peer *p = r->leading ? lead_peer(r, peer) : NULL;
    if (!p || p->mode != PEER_SNAPSHOT || !p->snapshot_send.requested) {
        large_free(live);
        return;
    }
    CHECK(base_index <= r->applied && base_index >= r->log.base_index);
    struct snapshot_send *g = &p->snapshot_send;
    g->requested = false;
    g->base_index = base_index;
    g->base_epoch = replica_epoch_at(r, base_index);
    g->state = body_keep(state);
    g->states = (g->state->size + REPLICA_CHUNK_BYTES_MAX - 1) / REPLICA_CHUNK_BYTES_MAX;
    g->live = live;
    g->live_count = live_count;
    r->dirty = true;
}

static uint64_t chunks_total(const struct snapshot_send *g) {
    return g->states + g->live_count;
}

static struct replica_chunk *send(struct replica *r, struct peer *p, size_t bytes, usec_t now,
                                  struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    struct replica_chunk *m = &fx_push(fx, REPLICA_SEND_CHUNK)->chunk;
    *m = (struct replica_chunk){.from = r->self,
                                .to = p->id,
                                .epoch = r->epoch,
                                .base_index = g->base_index,
                                .base_epoch = g->base_epoch,
                                .number = g->next,
                                .last = g->next + 1 == chunks_total(g)};
    peer_sent(p, g->next++, bytes, now);
    g->asked_at = 0;
    g->passed = false;
    p->retry_at = now + REPLICA_RETRY_US;
    return m;
}

static void send_batch(struct replica *r, struct peer *p, const struct entry *entry, usec_t now,
                       struct replica_effects *fx) {
    struct replica_chunk *m = send(r, p, body_cost(entry->body), now, fx);
    m->is_batch = true;
    m->batch = *entry;
    body_keep(entry->body);
}

/* The index of the batch in the next chunk; 0: the chunk contains state. */
static uint64_t next_live(const struct snapshot_send *g) {
    return g->next < g->states ? 0 : g->live[g->next - g->states];
}

/* Fetch neighbouring live batches together. In a busy mailbox, settlements lie between them. */
static void fetch(struct peer *p, struct replica_effects *fx) {
    const struct snapshot_send *g = &p->snapshot_send;
    uint64_t i = g->next - g->states, from = g->live[i], to = from;
    while (++i < g->live_count && g->live[i] <= to + FETCH_GAP_MAX && g->live[i] - from < REPLICA_APPEND_ENTRIES_MAX)
        to = g->live[i];
    peer_fetch(p, from, to, fx);
}

void snapshot_send_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    while (!g->requested && g->next < chunks_total(g) && !p->fetch_from && peer_window_open(r, p, now)) {
        uint64_t index = next_live(g);
        const struct slot *slot = index ? log_slot(&r->log, index) : NULL;
        if (slot) {
            send_batch(r, p, &(struct entry){index, slot->epoch, slot->type, slot->body}, now, fx);
        } else if (index) {
            fetch(p, fx);
        } else {
            size_t at = g->next * REPLICA_CHUNK_BYTES_MAX, size = g->state->size - at;
            if (size > REPLICA_CHUNK_BYTES_MAX)
                size = REPLICA_CHUNK_BYTES_MAX;
            send(r, p, size, now, fx)->state = body_slice(g->state, at, size);
        }
    }
}

/* A missing batch was settled by all subscriptions meanwhile: a new snapshot does not contain it. */
void snapshot_send_fetched(struct replica *r, struct peer *p, const struct entry *entries, size_t count,
                           usec_t now, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    if (g->requested || !p->up)
        return;
    if (count == 0) {
        snapshot_send_start(p, fx);
        return;
    }
    for (size_t i = 0; i < count && g->next < chunks_total(g); i++)
        if (entries[i].index == next_live(g))
            send_batch(r, p, &entries[i], now, fx);
}

void replica_on_chunk_reply(struct replica *r, const struct replica_chunk_reply *m, usec_t now,
                            struct replica_effects *fx) {
    struct peer *p = r->leading && m->to == r->self && m->epoch == r->epoch ? lead_peer(r, m->from) : NULL;
    if (!p || p->mode != PEER_SNAPSHOT || p->snapshot_send.requested ||
        p->snapshot_send.base_index != m->base_index)
        return;
    struct snapshot_send *g = &p->snapshot_send;
    r->dirty = true;
    if (m->done) {
        if (g->base_index > p->match)
            p->match = g->base_index;
        p->copied = 0;
        p->probe_at = now; /* a mismatch from before would start another snapshot */
        peer_probe(r, p, p->match + 1); /* at once: it informs a damaged peer how far it has to catch up */
        return;
    }
    if (!m->refused) {
        if (m->number >= chunks_total(g) || m->number < g->done)
            return;
        g->done = m->number + 1;
        if (g->next < g->done)
            g->next = g->done;
        peer_arrived(p, m->number, now);
        p->retry_at = now + REPLICA_RETRY_US;
        if (g->done > p->copied) { /* otherwise, it only repeats what an earlier snapshot had reached */
            p->copied = g->done;
            lead_copying(p, now, fx);
        }
        return;
    }
    if (m->promise > r->epoch)
        fx_push(fx, REPLICA_REPORT_SUPERSEDED)->promise.epoch = m->promise;
    /* Pause, so that a peer that cannot accept it is not flooded. */
    peer_probe(r, p, p->next);
    p->waiting = true;
    p->retry_at = now + REPLICA_RETRY_US;
}
