// SPDX-License-Identifier: Apache-2.0
/*
 * Sends a snapshot to a peer (see struct replica_chunk); snapshot_listed.c chooses the chunks of a listed one.
 * Chunks are numbered, so after a loss it continues with the first one that is not confirmed. A peer that has
 * restarted refuses the chunk and gets a new snapshot.
 */
#include "base/minmax.h"
#include "replica/core.h"

void snapshot_send_free(struct snapshot_send *g) {
    body_drop(g->state);
    body_drop(g->list);
    body_drop(g->fetched);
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

void replica_snapshot(struct replica *r, member_t peer, const struct replica_snapshot *snapshot) {
    struct peer *p = lead_peer(r, peer);
    if (!p || p->mode != PEER_SNAPSHOT || !p->snapshot_send.requested)
        return;
    CHECK(snapshot->base_index <= r->applied && snapshot->base_index >= r->log.base_index);
    struct snapshot_send *g = &p->snapshot_send;
    g->requested = false;
    g->base_index = snapshot->base_index;
    g->base_epoch = replica_epoch_at(r, g->base_index);
    g->state = body_keep(snapshot->state);
    if (snapshot->list)
        listed_begin(r, g, snapshot);
    else
        g->total = (g->state->size + REPLICA_CHUNK_BYTES_MAX - 1) / REPLICA_CHUNK_BYTES_MAX;
    r->dirty = true;
}

void snapshot_send_rewind(struct peer *p) {
    struct snapshot_send *g = &p->snapshot_send;
    if (g->list && g->next > g->done)
        listed_rewind(g);
    g->next = g->done;
    peer_forget_sent(p);
    p->retry_at = USEC_NEVER;
}

struct replica_chunk *snapshot_send_chunk(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    struct replica_chunk *m = &fx_push(fx, REPLICA_SEND_CHUNK)->chunk;
    *m = (struct replica_chunk){.from = r->self,
                                .to = p->id,
                                .epoch = r->epoch,
                                .base_index = g->base_index,
                                .base_epoch = g->base_epoch,
                                .number = g->next,
                                .needed = peer_needed(r, p)};
    g->asked_at = 0;
    g->passed = false;
    p->retry_at = now + REPLICA_RETRY_US;
    return m;
}

void snapshot_send_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    if (g->list) {
        listed_pump(r, p, now, fx);
        return;
    }
    while (g->next < g->total && !p->fetch_from && peer_window_open(r, p, now)) {
        size_t at = g->next * REPLICA_CHUNK_BYTES_MAX, left = g->state->size - at;
        size_t bytes = MIN(left, REPLICA_CHUNK_BYTES_MAX);
        struct replica_chunk *m = snapshot_send_chunk(r, p, now, fx);
        m->state = body_slice(g->state, at, bytes);
        m->last = g->next + 1 == g->total;
        peer_sent(p, g->next++, bytes, now);
    }
}

/* A missing batch was settled by all subscriptions meanwhile: a new snapshot does not contain it. */
void snapshot_send_fetched(struct peer *p, const struct entry *entries, size_t count, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    if (!g->list || !p->up)
        return;
    if (count == 0 || !listed_fetched(g, entries, count))
        snapshot_send_start(p, fx);
}

static void on_progress(struct replica *r, struct peer *p, const struct replica_chunk_reply *m, usec_t now,
                        struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    if (m->number >= g->total || m->until > g->total || m->number + 1 < g->done)
        return;
    if (g->until < m->until)
        g->until = m->until;
    if (!g->list || g->until > g->list->size)
        p->wait = (struct peer_wait){0};
    if (m->number < g->done)
        return;
    bool has_staged = g->list && g->done >= g->list->size + g->state->size && p->sent_count;
    g->done = m->number + 1;
    if (g->next < g->done)
        g->next = g->done;
    peer_arrived(p, m->number, now);
    p->retry_at = now + REPLICA_RETRY_US;
    /* otherwise, it only repeats what an earlier snapshot had reached */
    if (!p->wait.waits && (has_staged || g->done > p->copied)) {
        p->copied = g->done;
        lead_copying(r, p, now, fx);
    }
}

void replica_on_chunk_reply(struct replica *r, const struct replica_chunk_reply *m, usec_t now,
                            struct replica_effects *fx) {
    struct peer *p = m->to == r->self && m->epoch == r->epoch ? lead_peer(r, m->from) : NULL;
    if (!p || p->mode != PEER_SNAPSHOT || p->snapshot_send.requested ||
        p->snapshot_send.base_index != m->base_index || p->snapshot_send.offer != m->offer)
        return;
    struct snapshot_send *g = &p->snapshot_send;
    r->dirty = true;
    if (m->done) {
        if (g->base_index > p->match)
            p->match = g->base_index;
        p->copied = 0;
        p->wait = (struct peer_wait){0};
        p->commit_sent = p->commit_confirmed = 0; /* only an append tells the peer that it is current again */
        p->probe_at = now; /* a mismatch from before would start another snapshot */
        peer_probe(r, p, p->match + 1); /* at once: it informs a damaged peer how far it has to catch up */
        return;
    }
    if (!m->refused) {
        on_progress(r, p, m, now, fx);
        return;
    }
    if (m->promise > r->epoch && leads(r))
        fx_push(fx, REPLICA_REPORT_SUPERSEDED)->promise.epoch = m->promise;
    if (m->no_room || p->wait.waits) {
        peer_wait(r, p, m->lacks_bytes, now);
        return;
    }
    /* Pause, so that a peer that cannot accept it is not flooded. */
    peer_probe(r, p, p->next);
    p->waiting = true;
    p->retry_at = now + REPLICA_RETRY_US;
}
