// SPDX-License-Identifier: Apache-2.0
/*
 * Receives a snapshot. Its batches are staged in the journal as they arrive; the state is collected in
 * memory. When all are there, INSTALL replaces checkpoint and log by both, in one record. Until that
 * is synced, the old state remains valid, also after a crash. Then the state machine is restored.
 *
 * If the log already has the snapshot's (index, epoch), the snapshot is not installed: that would
 * delete entries that this replica has confirmed. Only a replica that has asked for it (resend.c) installs
 * such a snapshot, and keeps the entries after the base.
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
                                      .offer = m->offer,
                                      .promise = r->promise};
    return a;
}

static struct replica_chunk sender_of(const struct snapshot_receive *t) {
    return (struct replica_chunk){.from = t->from, .epoch = t->epoch, .base_index = t->base_index, .offer = t->offer};
}

static struct replica_chunk_reply *reply_to_sender(struct replica *r, struct replica_effects *fx) {
    struct replica_chunk m = sender_of(&r->snapshot_receive);
    return new_chunk_reply(r, &m, fx);
}

static void reply_progress(struct replica *r, uint64_t below, struct replica_effects *fx) {
    struct replica_chunk_reply *reply = reply_to_sender(r, fx);
    reply->number = below - 1;
    reply->until = r->snapshot_receive.until;
}

static struct replica_chunk_reply *refuse(struct replica *r, struct replica_effects *fx) {
    struct replica_chunk m = sender_of(&r->snapshot_receive);
    snapshot_receive_abandon(r, fx);
    struct replica_chunk_reply *reply = new_chunk_reply(r, &m, fx);
    reply->refused = true;
    return reply;
}

void snapshot_receive_pass(struct replica *r, struct replica_effects *fx) {
    reply_to_sender(r, fx)->done = true;
    snapshot_receive_abandon(r, fx);
}

static bool is_same_snapshot(const struct snapshot_receive *t, const struct replica_chunk *m) {
    return t->open && t->from == m->from && t->epoch == m->epoch && t->base_index == m->base_index &&
           t->base_epoch == m->base_epoch && t->offer == m->offer;
}

static bool log_has(const struct replica *r, uint64_t index, uint64_t epoch) {
    return index && index <= r->log.last_index && replica_epoch_at(r, index) == epoch && !MUTATED(emptied_with_base);
}

static bool log_has_stored(const struct replica *r, uint64_t index, uint64_t epoch) {
    return log_has(r, index, epoch) && index <= r->log.stored;
}

/* ---- chunks ---- */

static struct decoder received_state(const struct snapshot_receive *t) {
    return decoder_of(t->state.data + HEADROOM_BYTES, t->state.size - HEADROOM_BYTES);
}

static bool has_state(const struct snapshot_receive *t) {
    return t->offer && t->next >= t->list_bytes + t->state_bytes;
}

struct decoder replica_arriving_state(const struct replica *r) {
    struct replica_state head;
    struct decoder d =
        has_state(&r->snapshot_receive) && !r->snapshot_receive.installing ? received_state(&r->snapshot_receive) : (struct decoder){0};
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
}

void replica_snapshot_install(struct replica *r, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    bool is_outdated = t->keeps_log ? r->applied > t->base_index : log_has(r, t->base_index, t->base_epoch);
    if (is_outdated || !assemble(r)) {
        refuse(r, fx);
        return;
    }
    struct replica_effect *e = fx_journal(r, fx, REPLICA_INSTALL);
    fill(t, e);
    e->install.keeps_log = t->keeps_log || r->cut_due;
    r->resend.index = 0;
    t->installing = true;
    t->mark = r->mark;
}

static bool add_state(struct snapshot_receive *t, const struct body *bytes) {
    if (!bytes || has_state(t) || t->state.size + bytes->size > REPLICA_STATE_BYTES_MAX)
        return false;
    large_grow(&t->state.data, &t->state.capacity, t->state.size + bytes->size, 1);
    encode_raw(&t->state, bytes->data, bytes->size);
    return true;
}

static void add(struct replica *r, const struct replica_chunk *m, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    t->next++;
    if (!add_state(t, m->state))
        refuse(r, fx);
    else if (m->last)
        replica_snapshot_install(r, fx);
}

/* A chunk has bytes of only one of the list, the state and the batches. */
static void add_listed(struct replica *r, const struct replica_chunk *m, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    uint64_t end = t->next + m->state->size;
    bool is_list = t->next < t->list_bytes;
    bool is_state = !is_list && !has_state(t);
    bool good = end <= t->until && t->state_bytes <= REPLICA_STATE_BYTES_MAX;
    if (good && is_state)
        good = end <= t->list_bytes + t->state_bytes && add_state(t, m->state);
    if (!good) {
        refuse(r, fx);
        return;
    }
    t->next = end;
    t->needed = m->needed;
    t->may_empty = m->may_empty;
    if (is_state)
        return;
    struct replica_effect *e = is_list ? fx_push(fx, REPLICA_LIST) : fx_journal(r, fx, REPLICA_PIECE);
    e->piece.bytes = body_keep(m->state);
    e->piece.base_index = t->base_index;
    e->piece.ends_list = end == t->list_bytes;
    if (!is_list)
        t->mark = r->mark;
}

void replica_on_chunk(struct replica *r, const struct replica_chunk *m, usec_t now,
                      struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    damage_mark_due(r, fx);
    bool ours = m->to == r->self && m->from != r->self && !(leads(r) && m->epoch == r->epoch);
    if (!ours || t->installing || replica_promise_lost(r) || damage_is_unsynced(r))
        return;
    if (m->epoch < r->promise) {
        new_chunk_reply(r, m, fx)->refused = true;
        return;
    }
    if (follow(r, m->epoch, m->from, fx))
        promise_write(r, fx);
    bool has_base = log_has_stored(r, m->base_index, m->base_epoch);
    bool was_asked_for = r->resend.index && m->base_index >= r->resend.index && m->base_index >= r->applied;
    if (has_base && !was_asked_for) {
        new_chunk_reply(r, m, fx)->done = true;
        if (r->resend.index)
            replica_resend_end(r, fx);
        return;
    }
    if (m->number)
        resend_progress(r, now);
    if (!has_base && log_has(r, m->base_index, m->base_epoch))
        return; /* the base waits for the disk, and the entries after it are about to be confirmed */
    /* Without a list, a partition would get no batches. The refusal makes the leader begin a listed snapshot. */
    bool is_acceptable = m->offer || r->config_in_log;
    if (m->number == 0 && is_acceptable && !is_same_snapshot(t, m)) {
        if (t->open)
            snapshot_receive_abandon(r, fx);
        relay_stop(r);
        if (MUTATED(checkpoint_not_atomic) && r->log.last_index > r->log.base_index)
            log_truncate(r, r->log.base_index, fx);
        *t = (struct snapshot_receive){.open = true,
                                       .keeps_log = has_base,
                                       .from = m->from,
                                       .epoch = m->epoch,
                                       .base_index = m->base_index,
                                       .base_epoch = m->base_epoch,
                                       .offer = m->offer,
                                       .list_bytes = m->list_bytes,
                                       .state_bytes = m->state_bytes,
                                       .until = m->list_bytes};
        if (!r->config_in_log) /* the entries after the snapshot are still part of the copy */
            r->current = false;
        encode_raw(&t->state, (uint8_t[HEADROOM_BYTES]){0}, HEADROOM_BYTES);
    }
    if (!is_same_snapshot(t, m))
        new_chunk_reply(r, m, fx)->refused = true;
    else if (m->declined)
        refuse(r, fx)->no_room = true;
    else if (m->number == t->next && m->offer && m->state)
        add_listed(r, m, fx);
    else if (m->number == t->next && !m->offer)
        add(r, m, fx);
    else if (t->confirmed)
        reply_progress(r, t->confirmed, fx);
    snapshot_receive_stored(r, fx);
}

/* ---- the owner's part in a listed snapshot ---- */

bool replica_offered(const struct replica *r, struct replica_offer *out) {
    const struct snapshot_receive *t = &r->snapshot_receive;
    *out = (struct replica_offer){.state_bytes = t->state_bytes, .has_state = has_state(t), .needed = t->needed};
    return t->offer && !t->installing;
}

void replica_snapshot_want(struct replica *r, uint64_t from, uint64_t to, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    uint64_t start = t->list_bytes + t->state_bytes;
    bool skips = from && start + from > t->next;
    if (skips) { /* a reply that names the new gap must also pass the bytes before it */
        t->confirmed = t->next = start + from;
        t->ack = 0;
    }
    if (!skips && t->until == start + to)
        return;
    t->until = start + to;
    reply_progress(r, t->confirmed, fx);
}

void replica_snapshot_refuse(struct replica *r, uint64_t lacks_bytes, struct replica_effects *fx) {
    struct replica_chunk_reply *reply = refuse(r, fx);
    reply->no_room = lacks_bytes != 0;
    reply->lacks_bytes = lacks_bytes;
}

/* The base is committed, and this log does not have it. So no later commit relies on this replica, and every seal
 * finds a better log among the majority that the leader has named. */
bool replica_empty(struct replica *r, struct replica_effects *fx) {
    const struct snapshot_receive *t = &r->snapshot_receive;
    bool has_base = log_has(r, t->base_index, t->base_epoch);
    bool is_empty = !r->log.last_index && !r->cut_due;
    if (!t->may_empty || has_base || r->config_in_log || replica_promise_lost(r) || is_empty)
        return false;
    r->reply_pending = false;
    r->resend.index = 0;
    promise_record(r, fx);
    log_empty(r, REPLICA_EMPTY, false, fx);
    log_forget_applied(r, fx);
    return true;
}

/* ---- stored ---- */

static void replace_log(struct replica *r, const struct snapshot_receive *t) {
    log_reset(r, &t->decoded);
    r->commit = t->base_index;
    r->verified = t->epoch == r->follow_epoch ? t->base_index : 0;
}

static void move_base(struct replica *r, const struct snapshot_receive *t, struct replica_effects *fx) {
    r->log.base_index = r->log.written_base = t->base_index;
    r->log.base_epoch = t->base_epoch;
    r->fetch_void = true;
    commit_to(r, t->base_index, fx);
}

void snapshot_receive_stored(struct replica *r, struct replica_effects *fx) {
    struct snapshot_receive *t = &r->snapshot_receive;
    if (t->installing && (t->mark <= r->synced_mark || MUTATED(checkpoint_before_sync))) {
        if (t->keeps_log)
            move_base(r, t, fx);
        else
            replace_log(r, t);
        r->applied = t->base_index;
        r->reported = 0;
        fill(t, fx_push(fx, REPLICA_INSTALLED));
        reply_to_sender(r, fx)->done = true;
        snapshot_receive_free(t);
        apply_committed(r, fx);
    }
    if (!t->open || t->installing)
        return;
    /* the leader has sent entries instead of the rest */
    if (!(t->keeps_log && r->resend.index) && log_has_stored(r, t->base_index, t->base_epoch)) {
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
