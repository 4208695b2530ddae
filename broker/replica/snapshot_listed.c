// SPDX-License-Identifier: Apache-2.0
/*
 * Sends the bytes of a listed snapshot that the peer asks for (see struct replica_chunk). The list is also
 * the sender's own map from positions to batches.
 */
#include "base/minmax.h"
#include "replica/core.h"

enum { FETCH_GAP_MAX = 16 };

static uint64_t batches_start(const struct snapshot_send *g) {
    return g->list->size + g->state->size;
}

static bool place_next(struct list_place *place) {
    if (batch_list_next(&place->rest, &place->batch) != BATCH_LIST_BATCH)
        return false;
    place->end += place->batch.bytes;
    return true;
}

/* Moves forward to the batch that has the byte at this position. */
static void place_seek(struct list_place *place, uint64_t position) {
    while (place->end <= position && place_next(place))
        continue;
}

void listed_begin(struct replica *r, struct snapshot_send *g, const struct replica_snapshot *snapshot) {
    g->list = body_keep(snapshot->list);
    g->offer = ++r->offers;
    g->total = batches_start(g) + snapshot->batch_bytes;
    g->until = g->list->size;
    listed_rewind(g);
}

void listed_rewind(struct snapshot_send *g) {
    g->place = (struct list_place){.rest = decoder_of(g->list->data, g->list->size), .end = batches_start(g)};
}

/* Sends the next bytes of `part`, which begins at the position `start`. Without a part, the chunk only asks
 * for a reply. */
static void send_from(struct replica *r, struct peer *p, struct body *part, uint64_t start, usec_t now,
                      struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    struct replica_chunk *m = snapshot_send_chunk(r, p, now, fx);
    m->offer = g->offer;
    m->list_bytes = g->list->size;
    m->state_bytes = g->state->size;
    m->may_empty = peer_may_empty(r, p);
    if (!part)
        return;
    uint64_t left = start + part->size - g->next;
    size_t bytes = MIN(left, REPLICA_CHUNK_BYTES_MAX);
    m->state = body_slice(part, g->next - start, bytes);
    g->next += bytes;
    peer_sent(p, g->next - 1, bytes, now);
}

static bool fetch_reaches(uint64_t from, uint64_t to, uint64_t next) {
    return next <= to + FETCH_GAP_MAX && next - from < REPLICA_APPEND_ENTRIES_MAX;
}

/* Fetches neighbouring batches together. In a busy mailbox, settlements lie between them. */
static void fetch(struct peer *p, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    struct list_place place = g->place;
    uint64_t from = place.batch.index, to = from;
    while (place.end < g->until && place_next(&place) && fetch_reaches(from, to, place.batch.index))
        to = place.batch.index;
    peer_fetch(p, from, to, fx);
}

static void forget_passed(struct snapshot_send *g) {
    place_seek(&g->place, g->next);
    if (g->fetched && g->next >= g->fetched_start && g->next < g->fetched_start + g->fetched->size)
        return;
    body_drop(g->fetched);
    g->fetched = NULL;
}

/* Unconfirmed chunks may be lost, and then the peer ignores all later ones. Sending those would only put off
 * the rewind of peer_retry. */
static bool may_have_lost(const struct snapshot_send *g) {
    return g->passed && g->next > g->done;
}

void listed_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx) {
    struct snapshot_send *g = &p->snapshot_send;
    forget_passed(g);
    while (g->next < g->until && !p->fetch_from && !may_have_lost(g) && peer_window_open(r, p, now)) {
        if (g->next < g->list->size)
            send_from(r, p, g->list, 0, now, fx);
        else if (g->next < batches_start(g))
            send_from(r, p, g->state, g->list->size, now, fx);
        else if (g->fetched)
            send_from(r, p, g->fetched, g->fetched_start, now, fx);
        else
            fetch(p, fx);
        forget_passed(g);
    }
    if (g->next >= g->until && p->retry_at == USEC_NEVER) /* the reply with the next gap may be lost */
        send_from(r, p, NULL, 0, now, fx);
}

bool listed_fetched(struct snapshot_send *g, const struct entry *entries, size_t count) {
    struct list_place place = g->place;
    struct encoder bytes = {0};
    for (size_t i = 0; i < count && place.end <= g->until; i++) {
        if (entries[i].index != place.batch.index)
            continue;
        if (entries[i].body->size != place.batch.bytes || entries[i].type != place.batch.type) {
            encoder_free(&bytes);
            return false;
        }
        encode_body(&bytes, entries[i].body);
        if (!place_next(&place))
            break;
    }
    body_drop(g->fetched);
    g->fetched = encoder_body(&bytes);
    g->fetched_start = g->place.end - g->place.batch.bytes;
    return true;
}
