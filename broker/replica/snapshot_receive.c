// SPDX-License-Identifier: Apache-2.0
/*
 * Receives a snapshot. Its batches are staged in the journal as they arrive; the state is collected in
 * memory. After the last chunk, INSTALL replaces checkpoint and log by both, in one record. Until that
 * is synced, the old state remains valid, also after a crash. Then the state machine is restored.
 *
 * If the log already has the snapshot's (index, epoch), the snapshot is not installed: that would
 * delete entries that this replica has confirmed.
 */
#include <stdlib.h>
#include <string.h>

#include "base/large.h"
#include "replica/core.h"

enum {
    HEADROOM_BYTES = 16
}; /* before the state, because our own promise may need more bytes than the leader's */

void snapshot_receive_free(struct snapshot_receive *t) {
    encoder_free(&t->state);
    large_free(t->live);
    body_drop(t->checkpoint);
    free((void *)t->decoded.epochs);
    *t = (struct snapshot_receive){0};
}

void snapshot_receive_abandon(struct replica *r, struct replica_effects *fx) {
    CHECK(!r->snapshot_receive.installing);
    snapshot_receive_free(&r->snapshot_receive);
    fx_push(fx, REPLICA_UNSTAGE);
}

static struct replica_chunk_reply *new_chunk_reply(struct replica *r, const struct replica_chunk *m,
                                                   struct replica_effects *fx) {
    struct replica_chunk_reply *a = &fx_push(fx, REPLICA_SEND_CHUNK_REPLY)->chunk_reply;
    *a = (struct replica_chunk_reply){.from = r->self,
                                      .to = m->from,
                                      .epoch = m->epoch,
                                      .base_index = m->base_index,
                                      .promise = r->promise};
    return a;
}

static void reply_progress(struct replica *r, uint64_t below, struct replica_effects *fx) {
    const struct snapshot_receive *t = &r->snapshot_receive;
    struct replica_chunk m = {.from = t->from, .epoch = t->epoch, .base_index = t->base_index};
    new_chunk_reply(r, &m, fx)->number = below - 1;
}

static bool is_same_snapshot(const struct snapshot_receive *t, const struct replica_chunk *m) {
    return t->open && t->from == m->from && t->epoch == m->epoch && t->base_index == m->base_index &&
           t->base_epoch == m->base_epoch;
}

static bool log_has(const struct replica *r, uint64_t index, uint64_t epoch) {
    return index && index <= r->log.stored && replica_epoch_at(r, index) == epoch;
}

/* ---- chunks ---- */

static bool add_batch(struct replica *r, const struct replica_chunk *m, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    uint64_t newest = t->live_count ? t->live[t->live_count - 1].index : 0;
    if (!m->batch.body || m->batch.index <= newest || m->batch.index > t->base_index)
        return false;
    large_grow(&t->live, &t->live_capacity, t->live_count + 1, sizeof *t->live);
    t->live[t->live_count++] = (struct replica_live){m->batch.index, m->batch.epoch};
    struct replica_effect *e = fx_journal(r, fx, REPLICA_STAGE);
    e->entry = m->batch;
    body_keep(e->entry.body);
    t->mark = r->mark;
    return true;
}

static struct decoder received_state(const struct snapshot_receive *t) {
    return decoder_of(t->state.data + HEADROOM_BYTES, t->state.size - HEADROOM_BYTES);
}

struct decoder replica_arriving_state(const struct replica *r) {
    struct replica_state head;
    struct decoder d =
        r->snapshot_receive.live_count ? received_state(&r->snapshot_receive) : (struct decoder){0};
    if (!replica_decode(&d, &head))
        return (struct decoder){0};
    free((void *)head.epochs);
    return decoder_of(d.data + d.position, decoder_left(&d));
}

/* Encode the replica's part again with our own promise, followed by the state machine's state. */
static bool assemble(struct replica *r) {
    struct snapshot_receive *t = &r->snapshot_receive;
    struct decoder d = received_state(t);
    if (!replica_decode(&d, &t->decoded) || t->decoded.base_index != t->base_index ||
        t->decoded.base_epoch != t->base_epoch)
        return false;
    struct encoder e = {0};
    t->decoded.promise = r->promise;
    t->decoded.candidate = r->candidate;
    state_encode(&t->decoded, &e);
    size_t start = HEADROOM_BYTES + d.position - e.size;
    struct body *all = encoder_body(&t->state);
    t->checkpoint = body_slice(all, start, all->size - start);
    memcpy(t->checkpoint->data, e.data, e.size);
    body_drop(all);
    encoder_free(&e);
    return true;
}

static void fill(struct snapshot_receive *t, struct replica_effect *e) {
    e->install.base_index = t->base_index;
    e->install.base_epoch = t->base_epoch;
    e->install.state = body_keep(t->checkpoint);
    e->install.live = t->live; /* only INSTALL needs the list */
    e->install.live_count = t->live_count;
    t->live = NULL;
    t->live_count = t->live_capacity = 0;
}

static void add(struct replica *r, const struct replica_chunk *m, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    bool good;
    if (m->is_batch) {
        good = add_batch(r, m, fx);
    } else {
        good = m->state && !t->live_count && t->state.size + m->state->size <= REPLICA_STATE_BYTES_MAX;
        if (good) {
            large_grow(&t->state.data, &t->state.capacity, t->state.size + m->state->size, 1);
            encode_raw(&t->state, m->state->data, m->state->size);
        }
    }
    t->next++;
    if (!good || (m->last && !assemble(r))) {
        snapshot_receive_abandon(r, fx);
        new_chunk_reply(r, m, fx)->refused = true;
        return;
    }
    if (m->last) {
        fill(t, fx_journal(r, fx, REPLICA_INSTALL));
        t->installing = true;
        t->mark = r->mark;
    }
}

void replica_on_chunk(struct replica *r, const struct replica_chunk *m, usec_t now,
                      struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    damage_mark_due(r, fx);
    bool ours = m->to == r->self && m->from != r->self && !(r->leading && m->epoch == r->epoch);
    if (!ours || t->installing || r->promise_lost || (r->damaged && r->synced_mark < r->damage_mark))
        return;
    if (m->epoch < r->promise) {
        new_chunk_reply(r, m, fx)->refused = true;
        return;
    }
    if (follow(r, m->epoch, m->from, fx))
        promise_write(r, fx);
    if (log_has(r, m->base_index, m->base_epoch)) {
        new_chunk_reply(r, m, fx)->done = true;
        return;
    }
    if (m->base_index && m->base_index <= r->log.last_index && replica_epoch_at(r, m->base_index) == m->base_epoch)
        return; /* the base waits for the disk, and the entries after it are about to be confirmed */
    if (m->number == 0 && !is_same_snapshot(t, m)) {
        if (t->open)
            snapshot_receive_abandon(r, fx);
        if (MUTATED(checkpoint_not_atomic) && r->log.last_index > r->log.base_index)
            log_truncate(r, r->log.base_index, fx);
        *t = (struct snapshot_receive){.open = true,
                                       .from = m->from,
                                       .epoch = m->epoch,
                                       .base_index = m->base_index,
                                       .base_epoch = m->base_epoch};
        encode_raw(&t->state, (uint8_t[HEADROOM_BYTES]){0}, HEADROOM_BYTES);
    }
    if (!is_same_snapshot(t, m))
        new_chunk_reply(r, m, fx)->refused = true;
    else if (m->number == t->next)
        add(r, m, fx);
    else if (t->confirmed)
        reply_progress(r, t->confirmed, fx);
    snapshot_receive_stored(r, fx);
}

/* ---- stored ---- */

void snapshot_receive_stored(struct replica *r, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    if (t->installing && (t->mark <= r->synced_mark || MUTATED(checkpoint_before_sync))) {
        log_reset(r, &t->decoded);
        r->commit = r->applied = t->base_index;
        r->verified = t->epoch == r->follow_epoch ? t->base_index : 0;
        r->reported = 0;
        fill(t, fx_push(fx, REPLICA_INSTALLED));
        struct replica_chunk m = {.from = t->from, .epoch = t->epoch, .base_index = t->base_index};
        new_chunk_reply(r, &m, fx)->done = true;
        snapshot_receive_free(t);
    }
    if (!t->open || t->installing)
        return;
    if (log_has(r, t->base_index, t->base_epoch)) { /* the leader has sent entries instead of the rest */
        snapshot_receive_abandon(r, fx);
        return;
    }
    if (t->ack && t->ack_mark <= r->written_mark) {
        reply_progress(r, t->confirmed = t->ack, fx);
        t->ack = 0;
    }
    if (!t->ack && t->next > t->confirmed && t->mark <= r->written_mark)
        reply_progress(r, t->confirmed = t->next, fx);
    if (!t->ack && t->next > t->confirmed) {
        t->ack = t->next;
        t->ack_mark = t->mark;
    }
}
