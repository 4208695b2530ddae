// SPDX-License-Identifier: Apache-2.0
#include "harness.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "replica/batch_list.h"

static struct record *journal(struct node *n, enum record_type type) {
    xgrow(&n->journal, &n->capacity, n->count + 1, sizeof *n->journal);
    struct record *r = &n->journal[n->count++];
    *r = (struct record){.type = type, .mark = replica_mark(n->r)};
    return r;
}

static void journal_entry(struct node *n, enum record_type type, const struct entry *e) {
    struct record *r = journal(n, type);
    r->entry = *e;
    body_keep(e->body);
    replay(&n->disk, r);
}

/* ---- the machine and the oracle ---- */

static void apply(struct harness *h, struct node *n, const struct entry *e) {
    struct machine *m = &n->machine;
    cr_assert_eq(e->index, m->applied + 1, "applied out of order");
    cr_assert(e->body || e->type == ENTRY_EPOCH);
    h->epoch_used[e->epoch] = true;
    m->applied = e->index;
    uint64_t x = m->digest ^ e->epoch * 31 ^ e->type * 1009;
    for (size_t i = 0; e->body && i < e->body->size; i++)
        x = (x ^ e->body->data[i]) * 0x100000001b3u;
    m->digest = x * 0x9E3779B97F4A7C15u + e->index;
    if (e->type == ENTRY_BATCH && !h->options.config_in_log) { /* the metadata group has no live batches */
        memmove(m->live, m->live + 1, sizeof m->live - sizeof m->live[0]);
        m->live[LIVE_ENTRIES - 1] = e->index;
    }
    cr_assert_lt(e->index, LOG_MAX);
    if (e->index > h->committed) {
        cr_assert_eq(e->index, h->committed + 1);
        h->committed = e->index;
        h->committed_epoch[e->index] = e->epoch;
        h->committed_digest[e->index] = m->digest;
    }
    cr_assert_eq(h->committed_epoch[e->index], e->epoch, "committed entry %lu changed", e->index);
    cr_assert_eq(h->committed_digest[e->index], m->digest, "the states differ at index %lu", e->index);
}

static void machine_encode(const struct machine *m, struct encoder *e) {
    encode_u64(e, m->applied);
    encode_u64(e, m->digest);
    for (size_t i = 0; i < LIVE_ENTRIES; i++)
        encode_u64(e, m->live[i]);
}

/* Splits a checkpoint into the parts of the replica and of the state machine. */
static void checkpoint_decode(const struct body *b, struct replica_state *state, struct machine *m) {
    struct decoder d = decoder_of(b->data, b->size);
    cr_assert(replica_decode(&d, state));
    *m = (struct machine){0};
    if (decoder_left(&d) == 0) /* an empty checkpoint, after everything was lost */
        return;
    m->applied = decode_u64(&d);
    m->digest = decode_u64(&d);
    for (size_t i = 0; i < LIVE_ENTRIES; i++)
        m->live[i] = decode_u64(&d);
    cr_assert(!d.failed && m->applied == state->base_index);
}

static size_t live_of(const struct machine *m, uint64_t out[LIVE_ENTRIES]) {
    size_t count = 0;
    for (size_t i = 0; i < LIVE_ENTRIES; i++)
        if (m->live[i])
            out[count++] = m->live[i];
    return count;
}

static void installed(struct harness *h, struct node *n, const struct replica_effect *e) {
    struct replica_state state;
    checkpoint_decode(e->install.state, &state, &n->machine);
    free((void *)state.epochs);
    cr_assert_leq(n->machine.applied, h->committed);
    cr_assert_eq(n->machine.digest, h->committed_digest[n->machine.applied], "the installed state is wrong");
}

/* ---- listed snapshots ---- */

static void list_live(const struct node *n, struct replica_snapshot *snapshot) {
    uint64_t live[LIVE_ENTRIES];
    size_t count = live_of(&n->machine, live);
    struct encoder list = {0};
    struct listed_batch last = {0};
    for (size_t i = 0; i < count; i++) {
        const struct entry *e = disk_find(&n->disk, live[i]);
        cr_assert(e, "live batch %lu is not stored", live[i]);
        batch_list_add(&list, &last, (struct listed_batch){e->index, e->epoch, (uint32_t)e->body->size, e->type});
        snapshot->batch_bytes += e->body->size;
    }
    batch_list_end(&list);
    snapshot->list = encoder_body(&list);
}

static void forget_arriving(struct node *n) {
    encoder_free(&n->arriving.list);
    encoder_free(&n->arriving.bytes);
    n->arriving = (struct arriving){0};
}

/* Stages the batches that this piece completes. */
static void stage_piece(struct node *n, const struct body *piece) {
    struct arriving *a = &n->arriving;
    struct decoder list = decoder_of(a->list.data, a->list.size);
    struct listed_batch batch = {0};
    size_t before = a->bytes.size;
    encode_raw(&a->bytes, piece->data, piece->size);
    for (size_t at = 0; batch_list_next(&list, &batch) == BATCH_LIST_BATCH; at += batch.bytes) {
        if (at + batch.bytes <= before || at + batch.bytes > a->bytes.size)
            continue;
        struct entry e = {batch.index, batch.epoch, batch.type, body_copy(a->bytes.data + at, batch.bytes)};
        journal_entry(n, R_STAGE, &e);
        body_drop(e.body);
    }
}

/* Asks for the rest of the snapshot, or installs the snapshot. */
static void steer_arriving(struct node *n, struct replica_effects *fx) {
    const struct arriving *a = &n->arriving;
    struct replica_offer offer;
    if (!a->has_list || !replica_offered(n->r, &offer))
        return;
    struct decoder list = decoder_of(a->list.data, a->list.size);
    struct listed_batch batch = {0};
    uint64_t total = 0;
    while (batch_list_next(&list, &batch) == BATCH_LIST_BATCH)
        total += batch.bytes;
    if (offer.has_state && a->bytes.size == total)
        replica_snapshot_install(n->r, fx);
    else
        replica_snapshot_want(n->r, 0, total, fx);
}

/* ---- effects ---- */

static void send(struct harness *h, struct replica_effect *e) {
    member_t from = replica_message_from(e), to = replica_message_to(e);
    if (from <= h->count && to <= h->count && h->cut[from - 1][to - 1])
        return;
    xgrow(&h->messages, &h->messages_capacity, h->messages_count + 1, sizeof *h->messages);
    h->messages[h->messages_count++] = *e;
    e->type = REPLICA_REPORT_MENDED; /* the message owns its body now */
}

static void do_install(struct node *n, const struct replica_effect *e) {
    struct record *r = journal(n, R_INSTALL);
    r->number = e->install.base_index;
    r->epoch = e->install.base_epoch;
    r->state = body_keep(e->install.state);
    r->keeps_log = e->install.keeps_log;
    r->live_count = n->disk.staged_count;
    r->live = xmalloc((r->live_count + 1) * sizeof *r->live);
    for (size_t i = 0; i < r->live_count; i++)
        r->live[i] = n->disk.staged[i].index;
    replay(&n->disk, r);
}

static void do_numbered(struct node *n, enum record_type type, uint64_t number, member_t candidate) {
    struct record *r = journal(n, type);
    r->number = number;
    r->candidate = candidate;
    replay(&n->disk, r);
}

/* False: the effect is not for the journal. */
static bool do_journal(struct node *n, struct replica_effect *e) {
    switch (e->type) {
    case REPLICA_WRITE:
        journal_entry(n, R_WRITE, &e->entry);
        break;
    case REPLICA_PIECE:
        stage_piece(n, e->piece.bytes);
        break;
    case REPLICA_UNSTAGE:
        do_numbered(n, R_UNSTAGE, 0, 0);
        forget_arriving(n);
        break;
    case REPLICA_TRUNCATE:
        do_numbered(n, R_TRUNCATE, e->index, 0);
        break;
    case REPLICA_PROMISE:
        do_numbered(n, R_PROMISE, e->promise.epoch, e->promise.candidate);
        break;
    case REPLICA_MARK_DAMAGED:
        do_numbered(n, R_DAMAGED, e->damage.number, 0);
        n->unreadable = 0;
        break;
    case REPLICA_MARK_WHOLE:
        do_numbered(n, R_WHOLE, 0, 0);
        break;
    case REPLICA_INSTALL:
        do_install(n, e);
        break;
    default:
        return false;
    }
    return true;
}

static void do_effect(struct harness *h, struct node *n, struct replica_effect *e) {
    n->effects_seen[e->type]++;
    n->effects_total[e->type]++;
    if (do_journal(n, e))
        return;
    if (e->type == REPLICA_SEND_APPEND)
        h->epoch_used[e->append.epoch] = true;
    if (replica_message(e)) {
        send(h, e);
        return;
    }
    switch (e->type) {
    case REPLICA_LIST:
        encode_raw(&n->arriving.list, e->piece.bytes->data, e->piece.bytes->size);
        n->arriving.has_list = e->piece.ends_list;
        break;
    case REPLICA_INSTALLED:
        installed(h, n, e);
        forget_arriving(n);
        break;
    case REPLICA_APPLY:
        apply(h, n, &e->entry);
        break;
    case REPLICA_FETCH:
        xgrow(&n->fetches, &n->fetches_capacity, n->fetches_count + 1, sizeof *n->fetches);
        n->fetches[n->fetches_count++] = (struct fetch){e->fetch.from, e->fetch.to, e->fetch.reader};
        break;
    case REPLICA_SNAPSHOT:
        xgrow(&n->snapshots, &n->snapshots_capacity, n->snapshots_count + 1, sizeof *n->snapshots);
        n->snapshots[n->snapshots_count++] = e->peer;
        break;
    case REPLICA_SEND_SEAL_REPLY:
        xgrow(&h->seal_reply, &h->seal_reply_capacity, h->seal_reply_count + 1, sizeof *h->seal_reply);
        h->seal_reply[h->seal_reply_count++] = e->seal_reply;
        break;
    case REPLICA_LEADING:
        cr_assert_lt(e->epoch, LOG_MAX);
        /* An epoch may be led twice only if nothing of the first time remains, not even on the leader's own
         * disk. */
        cr_assert(h->leader_of[e->epoch] == 0 || h->leader_of[e->epoch] == n->id, "epoch %lu has two leaders",
                  e->epoch);
        cr_assert_not(h->epoch_used[e->epoch], "epoch %lu is led twice", e->epoch);
        h->leader_of[e->epoch] = n->id;
        break;
    case REPLICA_REPORT_ACTIVATED:
        if (e->epoch > n->activated)
            n->activated = e->epoch;
        break;
    case REPLICA_REPORT_SUPERSEDED:
        if (e->promise.epoch > n->superseded)
            n->superseded = e->promise.epoch;
        break;
    default:
        break;
    }
}

static void carry_out(struct harness *h, struct node *n, struct replica_effects *fx) {
    do {
        replica_verify(n->r);
        for (size_t i = 0; i < fx->count; i++)
            do_effect(h, n, &fx->items[i]);
        replica_effects_free(fx);
        steer_arriving(n, fx);
    } while (fx->count);
}

/* ---- life ---- */

static void start(struct harness *h, struct node *n) {
    struct replica_state state = {0};
    struct disk *d = &n->disk;
    n->machine = (struct machine){0};
    memset(n->effects_seen, 0, sizeof n->effects_seen);
    if (d->checkpoint)
        checkpoint_decode(d->checkpoint, &state, &n->machine);
    if (d->promise >= state.promise) {
        state.promise = d->promise;
        state.candidate = d->candidate;
    }
    struct entry *entries = xmalloc((d->count + 1) * sizeof *entries);
    for (size_t i = 0; i < d->count; i++) {
        entries[i] = d->entries[i];
        if (entries[i].type != ENTRY_CONFIG)
            entries[i].body = NULL;
    }
    state.entries = entries;
    state.entries_count = d->count;
    state.damaged = d->damaged;
    state.promise_lost = d->promise_lost;
    state.tail_suspect = d->tail_suspect;
    state.damage = ++n->starts << 20;
    struct replica_options options = h->options;
    options.self = n->id;
    n->r = replica_new(&options, &state);
    n->alive = true;
    free(entries);
    free((void *)state.epochs);
}

struct harness *harness_new(size_t count, const struct replica_options *options) {
    struct harness *h = xcalloc(1, sizeof *h);
    h->count = count;
    h->options = *options;
    h->now = USEC_S;
    for (size_t i = 0; i < count; i++) {
        h->nodes[i].id = i + 1;
        start(h, &h->nodes[i]);
    }
    return h;
}

static void node_stop(struct node *n) {
    replica_free(n->r);
    n->r = NULL;
    n->alive = false;
    n->fetches_count = n->snapshots_count = 0;
    n->own_checkpoint = 0;
    forget_arriving(n);
}

void harness_free(struct harness *h) {
    while (h->messages_count)
        lose(h, 0);
    for (size_t i = 0; i < h->count; i++) {
        struct node *n = &h->nodes[i];
        node_stop(n);
        for (size_t k = 0; k < n->count; k++)
            record_free(&n->journal[k]);
        disk_free(&n->disk);
        disk_free(&n->floor);
        free(n->journal);
        free(n->fetches);
        free(n->snapshots);
    }
    free(h->messages);
    free(h->seal_reply);
    free(h);
}

struct node *node_of(struct harness *h, member_t id) {
    cr_assert(id >= 1 && id <= h->count);
    return &h->nodes[id - 1];
}

void crash(struct harness *h, member_t id, size_t keep) {
    struct node *n = node_of(h, id);
    node_stop(n);
    while (n->count > n->synced + keep)
        record_free(&n->journal[--n->count]);
    n->synced = n->count;
    disk_free(&n->disk);
    n->disk = disk_copy(&n->floor);
    for (size_t i = 0; i < n->count; i++)
        replay(&n->disk, &n->journal[i]);
    entries_cut(n->disk.staged, &n->disk.staged_count, 0);
    for (size_t i = 0; i < h->count; i++) /* its links break */
        if (h->nodes[i].alive) {
            struct replica_effects fx = {0};
            replica_peer_down(h->nodes[i].r, id, h->now, &fx);
            carry_out(h, &h->nodes[i], &fx);
        }
}

void restart(struct harness *h, member_t id) {
    start(h, node_of(h, id));
    for (size_t i = 0; i < h->count; i++)
        if (h->nodes[i].alive && h->nodes[i].id != id) {
            struct replica_effects fx = {0};
            replica_peer_up(h->nodes[i].r, id, h->now, &fx);
            carry_out(h, &h->nodes[i], &fx);
        }
}

static void cut_disk(struct node *n, size_t entries, bool checkpoint_lost) {
    struct disk *d = &n->disk;
    cr_assert(!n->alive);
    for (size_t i = 0; i < d->count; i++) /* other records still show the epochs of the lost entries */
        if (d->entries[i].epoch > d->promise) {
            d->promise = d->entries[i].epoch;
            d->candidate = 0;
        }
    entries_cut(d->entries, &d->count, entries < d->count ? entries : d->count);
    if (checkpoint_lost) {
        entries_cut(d->entries, &d->count, 0);
        entries_cut(d->live, &d->live_count, 0);
        body_drop(d->checkpoint);
        d->checkpoint = NULL;
        d->base_index = d->base_epoch = 0;
    }
}

/* The current state of the disk becomes the start of an empty journal. */
static void restart_journal(struct node *n) {
    while (n->count)
        record_free(&n->journal[--n->count]);
    n->synced = 0;
    disk_free(&n->floor);
    n->floor = disk_copy(&n->disk);
}

void damage(struct harness *h, member_t id, size_t entries, bool checkpoint_lost) {
    struct node *n = node_of(h, id);
    cut_disk(n, entries, checkpoint_lost);
    n->disk.damaged = true;
    restart_journal(n);
}

void lose_promise(struct harness *h, member_t id, size_t entries, uint64_t promise) {
    struct node *n = node_of(h, id);
    cut_disk(n, entries, false);
    n->disk.damaged = n->disk.promise_lost = true;
    n->disk.promise = promise;
    restart_journal(n);
}

void power_lost(struct harness *h, member_t id, size_t entries) {
    struct node *n = node_of(h, id);
    cut_disk(n, entries, false);
    n->disk.tail_suspect = true;
    restart_journal(n);
}

/* ---- events ---- */

void send_record(struct harness *h, member_t id, const struct replica_record *record) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    if (record->version > n->record.version)
        n->record = *record;
    replica_on_record(n->r, record, h->now, &fx);
    carry_out(h, n, &fx);
}

void restore_promise(struct harness *h, member_t id, uint64_t epoch, uint64_t damage) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    replica_on_restore_promise(n->r, epoch, damage, &fx);
    carry_out(h, n, &fx);
}

enum err propose(struct harness *h, member_t id, const char *text) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    struct body *body = body_copy(text, strlen(text));
    uint64_t index;
    enum err e = replica_propose(n->r, ENTRY_BATCH, body, h->now, &index, &fx);
    body_drop(body);
    carry_out(h, n, &fx);
    return e;
}

void pump(struct harness *h, member_t id) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    replica_pump(n->r, h->now, &fx);
    carry_out(h, n, &fx);
}

void tick(struct harness *h, member_t id) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    replica_tick(n->r, h->now, &fx);
    carry_out(h, n, &fx);
}

void fail_read(struct harness *h, member_t id, uint64_t index) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    replica_unreadable(n->r, index, h->now, &fx);
    carry_out(h, n, &fx);
}

void resend(struct harness *h, member_t id, uint64_t index) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    replica_resend(n->r, index, h->now, &fx);
    carry_out(h, n, &fx);
}

void sync_node_until(struct harness *h, member_t id, uint64_t mark) {
    struct node *n = node_of(h, id);
    struct replica_effects fx = {0};
    n->synced = n->count;
    replica_stored(n->r, mark, true, h->now, &fx);
    carry_out(h, n, &fx);
}

void sync_node(struct harness *h, member_t id) {
    struct node *n = node_of(h, id);
    sync_node_until(h, id, replica_mark(n->r));
    if (n->own_checkpoint) {
        replica_checkpointed(n->r, n->own_checkpoint);
        n->own_checkpoint = 0;
    }
}

void checkpoint(struct harness *h, member_t id) {
    struct node *n = node_of(h, id);
    struct encoder e = {0};
    if (n->machine.applied <= n->disk.base_index || !replica_counts(n->r) || n->own_checkpoint)
        return;
    struct record *r = journal(n, R_CHECKPOINT);
    r->number = n->machine.applied;
    r->epoch = replica_epoch_at(n->r, r->number);
    r->live = xmalloc(LIVE_ENTRIES * sizeof *r->live);
    r->live_count = live_of(&n->machine, r->live);
    replica_encode(n->r, r->number, &e);
    machine_encode(&n->machine, &e);
    r->state = encoder_body(&e);
    replay(&n->disk, r);
    n->own_checkpoint = r->number;
}

static void answer_fetch(struct harness *h, struct node *n, struct fetch f) {
    struct replica_effects fx = {0};
    struct entry found[READ_ENTRIES];
    size_t count = 0, bytes = 0;
    while (count < READ_ENTRIES && bytes < REPLICA_APPEND_BYTES_MAX && f.from + count <= f.to &&
           f.from + count != n->unreadable) {
        const struct entry *e = disk_find(&n->disk, f.from + count);
        if (!e)
            break;
        found[count++] = *e;
        bytes += e->body ? e->body->size : 0;
    }
    replica_fetched(n->r, f.reader, f.from, found, count, n->unreadable && f.from == n->unreadable, h->now,
                    &fx);
    carry_out(h, n, &fx);
}

void read_node(struct harness *h, member_t id) {
    struct node *n = node_of(h, id);
    if (n->fetches_count) {
        struct fetch f = n->fetches[0];
        memmove(n->fetches, n->fetches + 1, --n->fetches_count * sizeof f);
        answer_fetch(h, n, f);
    } else if (n->snapshots_count) {
        member_t peer = n->snapshots[0];
        memmove(n->snapshots, n->snapshots + 1, --n->snapshots_count * sizeof peer);
        struct replica_effects fx = {0};
        struct encoder e = {0};
        replica_snapshot_head(n->r, n->machine.applied, &e);
        machine_encode(&n->machine, &e);
        uint8_t *padding = xcalloc(1, h->padding_bytes + 1);
        encode_raw(&e, padding, h->padding_bytes);
        free(padding);
        struct replica_snapshot snapshot = {.base_index = n->machine.applied, .state = encoder_body(&e)};
        if (!h->options.config_in_log && !n->omits_list)
            list_live(n, &snapshot);
        n->omits_list = false;
        replica_snapshot(n->r, peer, &snapshot);
        body_drop(snapshot.state);
        body_drop(snapshot.list);
        carry_out(h, n, &fx);
    }
}

static void deliver_seal(struct harness *h, const struct replica_seal *m) {
    struct node *n = node_of(h, m->to);
    struct replica_effects fx = {0};
    replica_on_seal(n->r, m, h->now, &fx);
    carry_out(h, n, &fx);
}

void seal(struct harness *h, member_t id, uint64_t epoch, member_t candidate) {
    deliver_seal(h, &(struct replica_seal){.token = epoch, .to = id, .epoch = epoch, .candidate = candidate});
}

void accept_loss(struct harness *h, member_t id, uint64_t epoch) {
    deliver_seal(h, &(struct replica_seal){.token = epoch, .to = id, .epoch = epoch, .accept_loss = true});
}

/* ---- the network ---- */

size_t find_message(const struct harness *h, enum replica_effect_type type, member_t from, member_t to) {
    for (size_t i = 0; i < h->messages_count; i++) {
        const struct replica_effect *e = &h->messages[i];
        if (e->type == type && (!from || replica_message_from(e) == from) &&
            (!to || replica_message_to(e) == to))
            return i;
    }
    return SIZE_MAX;
}

static void remove_message(struct harness *h, size_t i) {
    memmove(h->messages + i, h->messages + i + 1, (--h->messages_count - i) * sizeof *h->messages);
}

void lose(struct harness *h, size_t i) {
    cr_assert_lt(i, h->messages_count);
    replica_message_drop(&h->messages[i]);
    remove_message(h, i);
}

void deliver(struct harness *h, size_t i, bool keep) {
    cr_assert_lt(i, h->messages_count);
    struct replica_effect e = h->messages[i];
    struct replica_effects fx = {0};
    struct node *n = node_of(h, replica_message_to(&e));
    if (!keep)
        remove_message(h, i);
    h->now++;
    if (n->alive) {
        replica_message_deliver(&e, n->r, h->now, &fx);
        carry_out(h, n, &fx);
    }
    if (!keep)
        replica_message_drop(&e);
}

static bool turn(struct harness *h, struct node *n) {
    bool busy = false;
    if (!n->manual_sync && (n->synced < n->count || n->own_checkpoint)) {
        sync_node(h, n->id);
        busy = true;
    }
    if (!n->manual_reads && (n->fetches_count || n->snapshots_count)) {
        read_node(h, n->id);
        busy = true;
    }
    if (replica_dirty(n->r)) {
        size_t before = h->messages_count + n->snapshots_count;
        pump(h, n->id);
        busy = busy || h->messages_count + n->snapshots_count > before;
    }
    return busy;
}

void run_until_idle(struct harness *h) {
    bool busy = true;
    for (unsigned turns = 0; busy; turns++) {
        cr_assert_lt(turns, 100000u, "the replicas never become idle");
        busy = h->messages_count > 0;
        if (busy)
            deliver(h, 0, false);
        for (size_t i = 0; i < h->count; i++)
            if (h->nodes[i].alive)
                busy = turn(h, &h->nodes[i]) || busy;
    }
}

void run_for(struct harness *h, usec_t span) {
    usec_t end = h->now + span;
    for (;;) {
        run_until_idle(h);
        usec_t next = end;
        struct node *due = NULL;
        for (size_t i = 0; i < h->count; i++) {
            struct node *n = &h->nodes[i];
            usec_t at = n->alive ? replica_deadline(n->r) : USEC_NEVER;
            if (at < next) {
                next = at;
                due = n;
            }
        }
        if (next > h->now)
            h->now = next;
        if (!due)
            return;
        tick(h, due->id);
    }
}

void isolate(struct harness *h, member_t id, bool cut) {
    for (size_t i = 0; i < h->count; i++)
        h->cut[i][id - 1] = h->cut[id - 1][i] = cut;
}

/* ---- shorthands ---- */

struct replica_record first_epoch(struct harness *h, struct replica_set set) {
    struct replica_record record = {.version = 1, .epoch = 1, .leader = set.members[0], .current = set};
    for (size_t i = 0; i < h->count; i++)
        send_record(h, h->nodes[i].id, &record);
    run_until_idle(h);
    return record;
}

bool longer(const struct replica_seal_reply *a, const struct replica_seal_reply *b) {
    return a->last_epoch != b->last_epoch ? a->last_epoch > b->last_epoch : a->last_index > b->last_index;
}

bool reseal(struct harness *h, struct replica_record *record, struct replica_set among) {
    uint64_t epoch = record->epoch + 1;
    for (uint32_t i = 0; i < among.count; i++)
        if (node_of(h, among.members[i])->alive && replica_promise(node_of(h, among.members[i])->r) >= epoch)
            epoch = replica_promise(node_of(h, among.members[i])->r) + 1;
    h->seal_reply_count = 0;
    for (uint32_t i = 0; i < among.count; i++)
        if (node_of(h, among.members[i])->alive)
            seal(h, among.members[i], epoch, 0);
    run_until_idle(h);
    const struct replica_seal_reply *best = NULL;
    for (size_t i = 0; i < h->seal_reply_count; i++)
        if (h->seal_reply[i].granted && (!best || longer(&h->seal_reply[i], best)))
            best = &h->seal_reply[i];
    if (!best)
        return false;
    record->version++;
    record->epoch = epoch;
    record->leader = best->from;
    record->last_epoch = best->last_epoch;
    record->last_index = best->last_index;
    for (size_t i = 0; i < h->count; i++)
        if (h->nodes[i].alive && !h->nodes[i].skip_records)
            send_record(h, h->nodes[i].id, record);
    run_until_idle(h);
    return true;
}

uint64_t last_of(struct harness *h, member_t id) {
    return replica_last_index(node_of(h, id)->r);
}

uint64_t commit_of(struct harness *h, member_t id) {
    return replica_commit(node_of(h, id)->r);
}

void propose_some(struct harness *h, member_t leader, int count) {
    for (int i = 0; i < count; i++) {
        char text[16] = {'x', (char)('a' + i % 26)};
        cr_assert_eq(propose(h, leader, text), ERR_OK);
        run_until_idle(h);
    }
}

void expect_agreement(struct harness *h) {
    for (size_t i = 0; i < h->count; i++)
        if (h->nodes[i].alive) {
            cr_assert_eq(h->nodes[i].machine.applied, h->committed, "node %zu", i + 1);
            cr_assert_eq(h->nodes[i].machine.digest, h->committed_digest[h->committed]);
        }
}
