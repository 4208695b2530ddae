// SPDX-License-Identifier: Apache-2.0
#include "shard/core/reads/replay.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/body.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "shard/core/reads/layer.h"

enum {
    READING_BYTES_MAX = 512 << 10, /* the last read may exceed it */
    BATCH_BYTES_MIN = 16 << 10,    /* a small batch counts for so much, because it takes a read too */
    PASSED_BYTES_MAX = 4 << 20,    /* kept for readers that follow closely */
    PATIENCE_US = 1000000          /* for how long urgent reads may overtake another one */
};

struct replay_batch {
    struct heap_node queued; /* first */
    uint64_t index;
    UT_hash_handle hh;
    struct hosted_partition *partition;
    struct replay_list *list; /* NULL: queued, or it waits for a repair */
    struct replay_batch *prev, *next;
    size_t bytes;
    struct body *body; /* NULL: not read yet */
};

static struct replay_batch *find(const struct hosted_partition *h, uint64_t index) {
    struct replay_batch *b;
    HASH_FIND(hh, h->replay.batches, &index, sizeof index, b);
    return b;
}

static void move_to(struct replay_batch *b, struct replay_list *list) {
    heap_remove(&b->partition->shard->replay.queued, &b->queued);
    if (b->list) {
        DL_DELETE(b->list->first, b);
        b->list->bytes -= b->bytes;
    }
    b->list = list;
    if (list) {
        DL_APPEND(list->first, b);
        list->bytes += b->bytes;
    }
}

static void drop(struct replay_batch *b) {
    move_to(b, NULL);
    HASH_DELETE(hh, b->partition->replay.batches, b);
    body_drop(b->body);
    free(b);
}

/* ---- struct readers_log ---- */

static void on_overtaken(void *ctx, const struct consumer_stats *reader) {
    struct hosted_partition *h = ctx;
    shard_event(h->shard, LOG_WARN, EVENT_READER_OVERTAKEN, h->name,
                "retention of %s has passed the reader %s at %s; skipped messages so far: %llu", h->name,
                reader->client, reader->host, (unsigned long long)reader->skipped);
}

static struct body *on_batch(void *ctx, uint64_t index, uint32_t bytes, bool urgent) {
    struct hosted_partition *h = ctx;
    struct shard_replay *all = &h->shard->replay;
    struct replay_batch *b = find(h, index);
    struct body *body = b ? b->body : deliver_body(h, index);
    if (b && body)
        move_to(b, &all->in_use);
    if (b || body)
        return body;
    b = xmalloc(sizeof *b);
    *b = (struct replay_batch){
        .queued.tie = (int64_t)index, .index = index, .partition = h, .bytes = MAX(bytes, BATCH_BYTES_MIN)};
    HASH_ADD(hh, h->replay.batches, index, sizeof b->index, b);
    heap_put(&all->queued, &b->queued, shard_now(h->shard) + (urgent ? 0 : PATIENCE_US));
    return NULL;
}

static void on_passed(void *ctx, uint64_t index) {
    struct hosted_partition *h = ctx;
    struct replay_batch *b = find(h, index);
    if (b)
        move_to(b, &h->shard->replay.passed);
}

static bool on_led_at(void *ctx, usec_t at) {
    return replica_led_at(((struct hosted_partition *)ctx)->partition->replica, at);
}

static uint64_t on_epoch_at(void *ctx, uint64_t index) {
    return replica_epoch_at(((struct hosted_partition *)ctx)->partition->replica, index);
}

/* ---- turns ---- */

static void set_unconfirmed(struct hosted_partition *h, bool unconfirmed) {
    if (unconfirmed && !h->replay.prev) {
        DL_APPEND2(h->shard->replay.unconfirmed, h, replay.prev, replay.next);
    } else if (!unconfirmed && h->replay.prev) {
        DL_DELETE2(h->shard->replay.unconfirmed, h, replay.prev, replay.next);
        h->replay.prev = NULL;
    }
}

void replay_wake(struct shard *s) {
    if (s->replay.replies == s->leases.replies)
        return;
    s->replay.replies = s->leases.replies;
    for (struct hosted_partition *h; (h = s->replay.unconfirmed);) {
        set_unconfirmed(h, false);
        shard_touch(h);
    }
}

void replay_pump(struct hosted_partition *h) {
    struct partition *p = h->partition;
    if (!readers_exist(p->mailbox) || p->preserved) {
        replay_forget(h);
        return;
    }
    struct readers_log log = {h, on_batch, on_passed, on_led_at, on_epoch_at, on_overtaken};
    readers_turn(p->mailbox, &log, shard_now(h->shard), &p->mailbox_effects);
    set_unconfirmed(h, readers_unconfirmed(p->mailbox));
    partition_run(p, shard_now(h->shard));
}

static void on_read(struct rlog_read *job, usec_t now) {
    struct partition *p = job->log->owner;
    struct hosted_partition *h = p->user;
    struct replay_batch *b = find(h, job->from);
    enum err err = rlog_read_error(job);
    if (!b || b->body)
        return; /* the read was for an earlier epoch, or for readers that have left */
    if (rlog_await_repair(job)) {
        move_to(b, NULL); /* so that it keeps no other read waiting */
        return;
    }
    if (err == ERR_OK) {
        b->body = body_keep(job->bodies[0]);
        move_to(b, &h->shard->replay.in_use);
    } else {
        drop(b);
    }
    if (err == ERR_NOT_FOUND && mailbox_batch_live(p->mailbox, job->from))
        replica_unreadable(p->replica, job->from, now, &p->replica_effects);
    else if (readers_exist(p->mailbox))
        readers_read(p->mailbox, job->from);
}

/* The limit is shared with the batches that were read for consumers. Those may take half of it. */
static size_t kept_bytes_max(const struct shard *s) {
    size_t most = s->budget.limit ? s->budget.cache_limit : SHARD_READS_BYTES_DEFAULT;
    return most - MIN(read_cache_bytes(s), most / 2);
}

void replay_turn(struct shard *s) {
    struct shard_replay *all = &s->replay;
    size_t most = kept_bytes_max(s);
    while (all->passed.first &&
           (all->passed.bytes > PASSED_BYTES_MAX || all->passed.bytes + all->in_use.bytes > most))
        drop(all->passed.first);
    while (all->in_use.bytes > most && all->in_use.first->next)
        drop(all->in_use.first);
    for (size_t bytes = all->reading.bytes; all->queued.count && bytes < READING_BYTES_MAX;) {
        struct replay_batch *b = (struct replay_batch *)heap_first(&all->queued);
        bytes += b->bytes;
        move_to(b, &all->reading);
        rlog_read(b->partition->partition->log, b->index, b->index, 0, on_read, shard_now(s));
    }
}

void replay_forget(struct hosted_partition *h) {
    struct replay_batch *b, *next;
    set_unconfirmed(h, false);
    HASH_ITER(hh, h->replay.batches, b, next) {
        drop(b);
    }
}
