// SPDX-License-Identifier: Apache-2.0
/* The table of copies (copies.h): in memory, in the journal, and as the inventory for a promotion. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "shard/core/replication/health.h"
#include "shard/core/replication/layer.h"

enum { MARKS_VERSION = 1, LOGS_PER_FRAME = 256 };

struct copy *copy_find(const struct shard *s, uint64_t partition) {
    struct copy *c;
    HASH_FIND(hh, s->copies.all, &partition, sizeof partition, c);
    return c;
}

struct copy *copy_add(struct shard *s, uint64_t partition) {
    struct copy *c = copy_find(s, partition);
    if (c)
        return c;
    c = xcalloc(1, sizeof *c);
    c->partition = partition;
    HASH_ADD(hh, s->copies.all, partition, sizeof c->partition, c);
    return c;
}

void copy_forget(struct shard *s, uint64_t partition) {
    struct copy *c = copy_find(s, partition);
    if (c)
        HASH_DEL(s->copies.all, c);
    free(c);
}

void copies_free(struct shard *s) {
    while (s->copies.all)
        copy_forget(s, s->copies.all->partition);
}

/* ---- in the journal ---- */

void copies_write(struct shard *s) {
    struct encoder e = {0};
    struct journal_partition jp = {0};
    encode_varint(&e, MARKS_VERSION);
    encode_varint(&e, (uint64_t)s->copies.safe_point);
    for (const struct copy *c = s->copies.all; c; c = c->hh.next) {
        encode_varint(&e, c->partition);
        encode_varint(&e, c->safe.since);
        encode_varint(&e, c->safe.index);
    }
    struct journal_checkpoint checkpoint = {.body = encoder_body(&e), .install = true};
    CHECK(journal_write_checkpoint(s->journal, MARKS_ID, &checkpoint) == ERR_OK);
    body_drop(checkpoint.body);
    if (journal_get(s->journal, MARKS_ID, &jp) && jp.damaged)
        journal_write_mended(s->journal, MARKS_ID);
    s->copies.written.unflushed = true;
    s->copies.written.safe_point = s->copies.safe_point;
}

/* Without its marks, the shard has no safe point until a later round is safe. */
void copies_open(struct shard *s) {
    struct body *body;
    s->copies.state = s->copies.sent = *NEW(copies_state);
    s->copies.advanced_at = shard_now(s);
    if (journal_load_checkpoint(s->journal, MARKS_ID, &body) != ERR_OK)
        return;
    struct decoder d = decoder_of(body->data, body->size);
    bool known = decode_varint(&d) == MARKS_VERSION;
    s->copies.safe_point = known ? (usec_t)decode_varint(&d) : 0;
    while (known && decoder_left(&d) && !d.failed) {
        struct copy *c = copy_add(s, decode_varint(&d));
        c->safe.since = decode_varint(&d);
        c->safe.index = decode_varint(&d);
    }
    s->copies.state.safe_point = s->copies.safe_point;
    body_drop(body);
}

/* ---- the inventory ---- */

/* A power failure leaves the tail of a log suspect, but each round has synced its entries. */
static bool has_lost_data(const struct replica *r) {
    return replica_damaged(r) && (!replica_tail_suspect(r) || replica_promise_lost(r));
}

Mr__InventoryLog copy_describe(struct shard *s, uint64_t partition) {
    const struct hosted_partition *h = shard_find(s, partition);
    const struct replica *r = h && h->partition ? h->partition->replica : NULL;
    const struct copy *c = copy_find(s, partition);
    struct copy_mark safe = c ? c->safe : (struct copy_mark){0};
    struct journal_partition jp = {0};
    journal_get(s->journal, partition, &jp);
    return *NEW(inventory_log, .partition = partition, .last_epoch = jp.last_epoch,
                .last_index = jp.last_index,
                .damaged = jp.damaged || jp.last_index < safe.index || (r && has_lost_data(r)),
                .beyond_mark = jp.base_index > safe.index || (r && replica_applied(r) > safe.index),
                .standby_since = safe.since);
}

struct inventory {
    struct shard_link *link;
    uint64_t request;
    Mr__InventoryLog items[LOGS_PER_FRAME], *logs[LOGS_PER_FRAME];
    size_t count;
};

static void inventory_send(struct inventory *v, bool last) {
    SEND(shard_out(v->link), inventory, .request = v->request, .logs = v->logs, .n_logs = v->count,
         .last = last, .safe_point = v->link->shard->copies.state.safe_point);
    v->count = 0;
}

static void inventory_add(void *inventory, const struct journal_partition *jp) {
    struct inventory *v = inventory;
    if (jp->dropped || jp->id >= MARKS_ID)
        return;
    v->items[v->count] = copy_describe(v->link->shard, jp->id);
    v->logs[v->count] = &v->items[v->count];
    if (++v->count == LOGS_PER_FRAME)
        inventory_send(v, false);
}

void on_inventory_ask(struct shard_link *l, struct hosted_partition *none, const void *message,
                      struct body *body) {
    const Mr__InventoryAsk *m = message;
    if (m->n_partitions) {
        health_send_inventory(l, m);
        return;
    }
    struct inventory v = {.link = l, .request = m->request};
    struct journal_partition jp;
    journal_each(l->shard->journal, inventory_add, &v);
    for (const struct copy *c = l->shard->copies.all; c; c = c->hh.next)
        if (c->safe.index && !journal_get(l->shard->journal, c->partition, &jp)) /* the journal has lost it */
            inventory_add(&v, &(struct journal_partition){.id = c->partition});
    inventory_send(&v, true);
}
