// SPDX-License-Identifier: Apache-2.0
/*
 * Shows messages without delivering them. A reply has the first ones from some position on; for more, the
 * gateway asks again from where the reply ended. Long values are truncated, unless they are wanted whole.
 *
 * A leader that is cut off does not know what its successor has stored. So a peek begins only when a majority has
 * confirmed the leader after the request arrived, and the leader has the current subscriptions.
 *
 * Batches are read in log order. Scheduled messages can be in any of them, so later ones may still displace
 * what was found. A message that a merge moves meanwhile is met again in a later batch.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/minmax.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "proto/batch_body.h"
#include "journal/holes.h"
#include "mailbox/requests/removal.h"
#include "shard/core/replication/health.h"
#include "shard/core/queries/peek.h"
#include "testing/mutation.h"

enum {
    PEEKS_MAX = 16, /* waiting for the disk, or for a confirmation; all others get ERR_BUSY */
    PEEK_CONFIRM_US = 1000000, /* then the gateway asks again */
    PEEK_MESSAGES_MAX = 4096,
    PEEK_VALUE_BYTES_MAX = 65536,
    PEEK_HEADER_BYTES_MAX = 1024, /* of a name or value */
    PEEK_REPLY_BYTES = 1048576,   /* a reply ends after this size */
    PEEK_PART_BYTES = 64          /* counted for each message, header and name */
};

enum { AHEAD_RUNS = 256, AHEAD_BYTES = 256 << 10, AHEAD_BYTES_MIN = 32 << 10, SMALL_BATCH_BYTES = 16 << 10 };

struct found {
    Mr__PeekedMessage message; /* first */
    size_t bytes;
};

static ProtobufCBinaryData copy(struct found *f, struct batch_string s, size_t most) {
    size_t size = s.size < most ? s.size : most;
    f->bytes += size;
    return (ProtobufCBinaryData){size, size ? memcpy(xmalloc(size), s.data, size) : NULL};
}

static void copy_settled(struct found *f, const struct mailbox *box, const struct backup_pin *hold) {
    Mr__PeekedMessage *m = &f->message;
    struct settler by[MAILBOX_SUBSCRIPTIONS_MAX];
    size_t count = hold ? backup_pin_settled_by(hold, m->offset, by) : mailbox_settled_by(box, m->offset, by);
    m->settled = count ? xmalloc(2 * count * sizeof(char *)) : NULL;
    m->replays = count ? m->settled + count : NULL;
    for (size_t i = 0; i < count; i++) {
        const char *label = by[i].label ? by[i].label : "";
        size_t size = strlen(label) + strlen(by[i].name) + 1;
        char **text = by[i].label ? &m->replays[m->n_replays++] : &m->settled[m->n_settled++];
        *text = xmalloc(size);
        stpcpy(stpcpy(*text, label), by[i].name);
        f->bytes += size + PEEK_PART_BYTES;
    }
}

static struct found *found_new(const struct peek *p, const struct batch_message *m, struct due at) {
    struct found *f = xcalloc(1, sizeof *f);
    Mr__PeekedMessage *out = &f->message;
    const uint8_t *header = m->headers_start;
    struct batch_string name, value, body = m->payload;
    size_t header_bytes = p->what.whole ? SIZE_MAX : PEEK_HEADER_BYTES_MAX;
    size_t body_bytes = p->what.bytes < PEEK_VALUE_BYTES_MAX ? p->what.bytes : PEEK_VALUE_BYTES_MAX;
    if (at.number == p->what.from && p->what.body_from <= body.size)
        body = (struct batch_string){body.data + p->what.body_from, body.size - p->what.body_from};
    mr__peeked_message__init(out);
    out->offset = at.number;
    out->due = at.time;
    out->stamp = p->run.stamp + p->skew;
    out->unverified = p->unverified;
    out->attempts = p->run.attempts;
    out->state = (char *)(uintptr_t)p->run.state;
    out->key = copy(f, m->key, SIZE_MAX);
    out->attributes = copy(f, m->attributes, SIZE_MAX);
    out->body = copy(f, body, p->what.whole ? PEEK_REPLY_BYTES : body_bytes);
    out->body_size = m->payload.size;
    out->headers = xcalloc(m->headers + 1u, sizeof(Mr__PeekedHeader *));
    while (out->n_headers < m->headers) {
        Mr__PeekedHeader *h = out->headers[out->n_headers++] = xmalloc(sizeof *h);
        batch_header_next(&header, &name, &value);
        mr__peeked_header__init(h);
        h->name = copy(f, name, header_bytes);
        h->value = copy(f, value, header_bytes);
    }
    f->bytes += (out->n_headers + 1) * PEEK_PART_BYTES;
    return f;
}

static size_t last_bytes(const struct peek *p) {
    return ((const struct found *)p->found[p->count - 1])->bytes;
}

static void drop_last(struct peek *p) {
    p->bytes -= last_bytes(p);
    Mr__PeekedMessage *m = p->found[--p->count];
    for (size_t i = 0; i < m->n_headers; i++) {
        free(m->headers[i]->name.data);
        free(m->headers[i]->value.data);
        free(m->headers[i]);
    }
    for (size_t i = 0; i < m->n_settled; i++)
        free(m->settled[i]);
    for (size_t i = 0; i < m->n_replays; i++)
        free(m->replays[i]);
    for (size_t i = 0; i < m->n_states; i++)
        mr__message_state__free_unpacked(m->states[i], NULL);
    free(m->states);
    free(m->settled);
    free(m->headers);
    free(m->key.data);
    free(m->attributes.data);
    free(m->body.data);
    free(m);
}

static struct due position(const struct peek *p, size_t i) {
    return (struct due){p->found[i]->due, p->found[i]->offset};
}

bool peek_is_full(const struct peek *p) {
    return p->count >= p->what.messages || p->count >= PEEK_MESSAGES_MAX || p->bytes >= PEEK_REPLY_BYTES;
}

static void add(struct peek *p, const struct mailbox *box, const struct batch_message *m, struct due at) {
    size_t low = LOWER_BOUND(i, 0, p->count, due_before(position(p, i), at));
    if (low == p->count ? peek_is_full(p) : !due_before(at, position(p, low)))
        return;
    struct found *f = found_new(p, m, at);
    if (p->what.stored && !p->what.scheduled)
        copy_settled(f, box, backup_pin_find(box, p->what.backup));
    xgrow(&p->found, &p->capacity, p->count + 1, sizeof(Mr__PeekedMessage *));
    memmove(&p->found[low + 1], &p->found[low], (p->count++ - low) * sizeof(Mr__PeekedMessage *));
    p->found[low] = &f->message;
    p->bytes += f->bytes;
    while (p->count > p->what.messages || p->count > PEEK_MESSAGES_MAX ||
           p->bytes - last_bytes(p) >= PEEK_REPLY_BYTES)
        drop_last(p);
}

void peek_append(struct peek *p, const struct mailbox *box, const struct batch_message *m, struct due at) {
    struct found *f = found_new(p, m, at);
    Mr__PeekedMessage *out = &f->message;
    size_t capacity = 0;
    for (struct whereabouts w; !at.time && mailbox_whereabouts(box, out->n_states, at.number, &w);) {
        Mr__MessageState *state = message_copy(NEW(message_state, .subscription = (char *)w.subscription,
                                                   .state = (char *)w.state, .attempts = w.attempts,
                                                   .client = (char *)w.client, .host = (char *)w.host));
        xgrow(&out->states, &capacity, out->n_states + 1, sizeof(Mr__MessageState *));
        out->states[out->n_states++] = state;
        f->bytes += mr__message_state__get_packed_size(state) + PEEK_PART_BYTES;
    }
    xgrow(&p->found, &p->capacity, p->count + 1, sizeof(Mr__PeekedMessage *));
    p->found[p->count++] = out;
    p->bytes += f->bytes;
}

struct peek_place { /* where the last run has ended; a batch can have thousands */
    const struct body *batch;
    uint32_t position;
    struct batch_cursor messages;
    struct batch_parts parts;
};

static void collect(const struct hosted_partition *hosted, struct peek *p, const struct body *batch,
                    struct peek_place *place) {
    struct batch_header h;
    struct batch_message m;
    uint64_t end = p->run.first - p->run.base + p->run.count;
    batch_read_header(body_head(batch), &h);
    if (place->batch != batch)
        *place = (struct peek_place){batch, 0, batch_body_messages(batch), batch_body_parts(batch)};
    const struct batch_part *part = &place->parts.part;
    const struct mailbox *box = hosted->partition->mailbox;
    const struct backup_pin *hold = backup_pin_find(box, p->what.backup);
    p->reads_ahead = batch->size <= SMALL_BATCH_BYTES;
    for (; place->position < end && batch_next(&place->messages, &m); place->position++) {
        uint32_t i = place->position;
        if (i == part->first + part->count)
            batch_parts_next(&place->parts);
        p->run.stamp = part->stamp;
        p->unverified = part->unverified;
        struct due at = p->what.scheduled ? message_due(&h, i, &m) : (struct due){0, p->run.base + i};
        at.time += p->run.to_wall;
        if (due_before(at, p->from))
            continue;
        if (!p->what.scheduled && peek_is_full(p)) /* later offsets displace nothing */
            return;
        if (hold ? !backup_pin_hides(hold, p->what.scheduled, at.number) : !mailbox_hides(box, p->what.scheduled, at.number))
            add(p, box, &m, at);
    }
}

/* Sets p->run; its count is 0 at the end. */
static enum err next_run(struct peek *p, const struct mailbox *m) {
    const struct backup_pin *hold = backup_pin_find(m, p->what.backup);
    if (p->what.backup && !(hold && backup_pin_state(hold).sealed))
        return ERR_TOO_LATE;
    if (hold && backup_pin_state(hold).gave_way)
        return ERR_TOO_LARGE;
    p->skew = mailbox_skew(m);
    if (p->what.scheduled) {
        struct due until = peek_is_full(p) ? position(p, p->count - 1) : (struct due){INT64_MAX, UINT64_MAX};
        p->from = (struct due){p->what.from_due, p->what.from};
        p->run = hold ? backup_pin_peek_scheduled(hold, p->run.index + 1, &p->from, until)
                      : mailbox_peek_scheduled(m, p->run.index + 1, &p->from, until);
        return ERR_OK;
    }
    uint64_t from = p->run.count ? p->run.first + p->run.count : p->what.from;
    p->run.count = 0;
    enum err code = ERR_OK;
    if (peek_is_full(p) || p->gap.messages)
        return ERR_OK;
    if (hold)
        p->run = backup_pin_peek(hold, from);
    else
        code = mailbox_peek(m, p->what.stored ? NULL : p->subscription, from, &p->run);
    p->from = (struct due){0, p->run.first};
    return code;
}

void peek_reply(struct shard *shard, struct peek *p, enum err code) {
    struct shard_link *l = gateways_find(shard, p->link);
    Mr__ShowPartitionReply m = MR__SHOW_PARTITION_REPLY__INIT;
    const size_t most = FRAME_HEADER_BYTES_MAX - PEEK_VALUE_BYTES_MAX; /* only huge headers exceed it */
    if (p->bytes > most && p->count > 1 && !p->search)
        drop_last(p);
    const struct hosted_partition *h = shard_leader(shard, p->partition);
    Mr__HoldState held = MR__HOLD_STATE__INIT;
    if (h && p->what.backup) {
        backups_describe(h, p->what.backup, &held);
        m.held = &held;
    }
    m.request = p->request;
    m.partition = p->partition;
    m.code = p->bytes > most ? ERR_TOO_LARGE : code;
    m.knows_peek = true;
    m.end = p->end;
    m.peeked = p->found;
    m.n_peeked = m.code == ERR_OK ? p->count : 0;
    m.next = m.n_peeked ? p->found[p->count - 1]->offset + 1 : 0;
    if (p->gap.messages)
        m.next = p->gap.last_offset + 1;
    if (p->gap.messages || p->gap.scheduled)
        m.gap = &p->gap;
    bool has_replied = p->search && search_reply(shard, p, &m);
    if (l && !has_replied)
        frame_send_show_partition_reply(shard_out(l), &m, NULL, 0);
    while (p->count)
        drop_last(p);
    search_free(p->search);
    free(p->found);
    free(p);
}

static bool is_unreadable(const struct hosted_partition *h, uint64_t index) {
    return mailbox_batch_live(h->partition->mailbox, index) && journal_is_hole(h->shard->journal, h->id, index);
}

/* True: no running replica can read the run, and the reply will say so. */
static bool pass_over(const struct hosted_partition *h, struct peek *p) {
    if (!p->what.names_gaps || !is_unreadable(h, p->run.index) || !rlog_holes_last(h->partition->log))
        return false;
    if (p->what.scheduled) {
        Mr__Unreadable all;
        if (!p->gap.scheduled && health_unreadable(h, &all))
            p->gap.scheduled = all.scheduled;
        return p->gap.scheduled != 0;
    }
    p->gap.messages = p->run.count;
    p->gap.first_offset = p->run.first;
    p->gap.last_offset = p->run.first + p->run.count - 1;
    return true;
}

const struct body *peek_batch(struct hosted_partition *h, const struct mailbox_peeked *run,
                              const struct rlog_read *read, size_t *at) {
    for (size_t i = *at; read && i < read->count; i++) {
        if (read->at[i].index == run->index && read->errs[i] == ERR_OK) {
            *at = i;
            return read->bodies[i];
        }
    }
    return run->body ? run->body : deliver_body(h, run->index);
}

/* Reads the batches of p->run and of the next runs. The ledger may change meanwhile, so the peek then goes on
 * from the previous run. If that finds no batch, a single read follows, which also repairs. */
static void read_ahead(struct hosted_partition *h, struct peek *p, struct mailbox_peeked previous) {
    uint64_t indexes[AHEAD_RUNS] = {p->run.index};
    size_t count = 1;
    for (size_t runs = 1; runs < AHEAD_RUNS && runs < p->what.messages; runs++) {
        if (next_run(p, h->partition->mailbox) != ERR_OK || !p->run.count)
            break;
        if (p->run.index != indexes[count - 1] && !deliver_body(h, p->run.index))
            indexes[count++] = p->run.index;
    }
    p->run = previous;
    p->reads_ahead = false;
    peek_read(h, p, indexes, count, AHEAD_BYTES);
}

static void proceed(struct hosted_partition *h, struct peek *p, const struct rlog_read *read) {
    struct mailbox_peeked previous = p->run;
    struct peek_place place = {0};
    size_t at = 0;
    enum err code;
    for (; (code = next_run(p, h->partition->mailbox)) == ERR_OK && p->run.count; previous = p->run) {
        const struct body *batch = peek_batch(h, &p->run, read, &at);
        if (!batch && pass_over(h, p))
            continue;
        if (!batch && p->reads_ahead) {
            read_ahead(h, p, previous);
            return;
        }
        if (!batch) {
            p->batch.index = p->run.index;
            deliver_want(h, &p->batch);
            return;
        }
        collect(h, p, batch, &place);
    }
    peek_reply(h->shard, p, code);
}

static void on_read(struct rlog_read *job, usec_t now) {
    const struct partition *partition = job->log->owner;
    struct hosted_partition *h = partition->user;
    struct wanted_batch *wanted = h->shard->wanted;
    while (wanted && (wanted != job->ctx || wanted->partition != h->id || wanted->index != UINT64_MAX))
        wanted = wanted->next;
    if (!wanted) /* the leadership has ended */
        return;
    DL_DELETE(h->shard->wanted, wanted);
    struct peek *p = (struct peek *)wanted;
    if (!shard_leader(h->shard, h->id))
        peek_reply(h->shard, p, ERR_NOT_LEADER);
    else if (p->search)
        search_resume(h, p, job);
    else
        proceed(h, p, job);
}

void peek_read(struct hosted_partition *h, struct peek *p, const uint64_t *indexes, size_t count,
               size_t bytes_max) {
    uint64_t share = leader_caches_free_bytes(h->shard) / PEEKS_MAX;
    bytes_max = MIN(bytes_max, MAX(share, AHEAD_BYTES_MIN));
    p->batch.partition = h->id;
    p->batch.index = UINT64_MAX; /* no single batch */
    DL_APPEND(h->shard->wanted, &p->batch);
    rlog_read_list(h->partition->log, indexes, count, bytes_max, on_read, &p->batch, shard_now(h->shard));
}

/* The ledger forgets a removed message once its batch has died, or the schedule has passed it. That may happen
 * while the batch is read. False: nothing of the run is left in this batch. */
static bool refresh_run(struct peek *p, const struct mailbox *m) {
    uint64_t index = p->run.index;
    if (p->what.backup || MUTATED(peek_run_outdated))
        return true;
    if (!p->what.scheduled)
        return mailbox_batch_live(m, index);
    p->run.index = index - 1;
    next_run(p, m);
    bool is_left = p->run.index == index;
    p->run.index = index;
    return is_left;
}

static void on_batch(struct wanted_batch *wanted, struct shard *shard, struct body *batch) {
    struct peek *p = (struct peek *)wanted;
    struct hosted_partition *h = wanted->index ? shard_leader(shard, p->partition) : NULL;
    bool is_collected = h && batch && refresh_run(p, h->partition->mailbox);
    if (is_collected)
        collect(h, p, batch, &(struct peek_place){0});
    bool merged = h && !is_collected && !p->what.scheduled &&
                  !mailbox_batch_live(h->partition->mailbox, wanted->index) &&
                  mailbox_batch_index(h->partition->mailbox, p->run.first);
    if (merged)
        p->run.first -= p->run.count;             /* the next run is this one again */
    if (h && !batch && is_unreadable(h, wanted->index))
        peek_reply(shard, p, ERR_DAMAGED);
    else if (h && !batch && !merged && p->what.backup) /* a checkpoint could not wait any longer */
        peek_reply(shard, p, ERR_TOO_LARGE);
    else if (h && (batch || !mailbox_batch_live(h->partition->mailbox, wanted->index)))
        proceed(h, p, NULL);
    else
        peek_reply(shard, p, ERR_NOT_LEADER);
}

void peeks_turn(struct shard *s) {
    struct peek *p, *next;
    DL_FOREACH_SAFE(s->peeks, p, next) {
        struct hosted_partition *h = shard_leader(s, p->partition);
        if (h)
            shard_touch(h); /* reads the confirmations */
        bool confirmed = h && replica_led_at(h->partition->replica, p->arrived) && !subscriptions_lag(h);
        struct mailbox_stats stats;
        if (h && !confirmed && shard_now(s) - p->arrived < PEEK_CONFIRM_US)
            continue;
        DL_DELETE(s->peeks, p);
        if (!confirmed) {
            peek_reply(s, p, ERR_NOT_LEADER);
            continue;
        }
        mailbox_stats(h->partition->mailbox, &stats);
        p->end = stats.next_offset;
        if (p->what.backup)
            backups_step(h, p->what.backup, p->what.step);
        if (p->search)
            search_proceed(h, p);
        else if (p->what.messages)
            proceed(h, p, NULL);
        else
            peek_reply(s, p, ERR_OK);
    }
}

void peeks_free(struct shard *s) {
    struct peek *p, *next;
    DL_FOREACH_SAFE(s->peeks, p, next) {
        search_free(p->search);
        free(p);
    }
}

struct peek *peek_new(struct shard_link *l, uint64_t request, uint64_t partition) {
    struct peek *p = xcalloc(1, sizeof *p);
    p->arrived = shard_now(l->shard);
    p->batch.on_batch = on_batch;
    p->link = l->id;
    p->request = request;
    p->partition = partition;
    mr__unreadable__init(&p->gap);
    return p;
}

void peek_begin(struct shard_link *l, struct hosted_partition *h, struct peek *p, ProtobufCBinaryData owner_id) {
    struct consumer_id owner = {{0}};
    const struct wanted_batch *w;
    const struct peek *other;
    size_t reading, unconfirmed, places = p->gives_way ? PEEKS_MAX / 4 : PEEKS_MAX;
    DL_COUNT(l->shard->wanted, w, reading);
    DL_COUNT(l->shard->peeks, other, unconfirmed);
    if (owner_id.len == sizeof owner.bytes)
        memcpy(owner.bytes, owner_id.data, sizeof owner.bytes);
    enum err code = !h                                               ? ERR_NOT_LEADER
                    : !mailbox_admits(h->partition->mailbox, &owner) ? ERR_DENIED
                    : reading + unconfirmed >= places                ? ERR_BUSY
                                                                     : ERR_OK;
    bool seals = p->what.backup && p->what.step == MR__HOLD_STEP__HOLD_SEAL;
    bool needs_majority = p->what.messages || seals;
    if (code == ERR_OK && p->what.backup && !needs_majority)
        backups_step(h, p->what.backup, p->what.step);
    if (code != ERR_OK || !needs_majority) {
        peek_reply(l->shard, p, code);
        return;
    }
    DL_APPEND(l->shard->peeks, p);
    leases_ask(h);
}

void peek_partition(struct shard_link *l, struct hosted_partition *h, const Mr__ShowPartition *m) {
    struct peek *p = peek_new(l, m->request, m->partition);
    if (m->search) {
        search_begin(l, h, p, m->search, NULL);
        return;
    }
    p->what = *m->peek;
    name_copy(p->subscription, m->peek->subscription);
    peek_begin(l, h, p, m->peek->owner);
}
