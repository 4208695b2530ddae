// SPDX-License-Identifier: Apache-2.0
#include "shard/core/reads/own_reads.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "shard/core/reads/layer.h"

enum {
    TURN_US = 1000000,
    WORKING_MAX = 256,
    WORK_BYTES_MAX = 8 << 20, /* the last turn may exceed it */
    SMALL_BYTES = 4096,       /* such work needs no room */
    PATIENCE_US_PER_BYTE = 16 /* for how long smaller work may overtake */
};

void own_reads_ask(struct hosted_partition *h, uint64_t index) {
    struct shard *s = h->shard;
    struct mailbox *box = h->partition->mailbox;
    struct own_reader *r = h->own_reader;
    struct body *body = deliver_body(h, index);
    size_t bytes = mailbox_work_bytes(box);
    if (body) {
        mailbox_read(box, index, body, shard_now(s), &h->partition->mailbox_effects);
        return;
    }
    if (bytes <= SMALL_BYTES || (r && r->has_turn)) {
        read_batch(h, index);
        return;
    }
    if (!r) {
        r = h->own_reader = xcalloc(1, sizeof *r);
        r->partition = h;
        heap_put(&s->own_reads.waiting, &r->node, shard_now(s) + (usec_t)bytes * PATIENCE_US_PER_BYTE);
    }
    xgrow(&r->indexes, &r->capacity, r->count + 1, sizeof *r->indexes);
    r->indexes[r->count++] = index;
}

void own_reads_forget(struct hosted_partition *h) {
    struct own_reads *all = &h->shard->own_reads;
    struct own_reader *r = h->own_reader;
    if (!r)
        return;
    heap_remove(r->has_turn ? &all->working : &all->waiting, &r->node);
    all->bytes -= r->bytes;
    free(r->indexes);
    free(r);
    h->own_reader = NULL;
}

void own_reads_count(struct hosted_partition *h) {
    struct own_reader *r = h->own_reader;
    size_t bytes = r && h->partition ? mailbox_work_bytes(h->partition->mailbox) : 0;
    bool has_asked = r && h->partition && !r->has_turn; /* not every read counts as work */
    if (has_asked)
        return;
    if (!bytes) {
        own_reads_forget(h);
    } else {
        h->shard->own_reads.bytes += bytes - r->bytes;
        r->bytes = bytes;
    }
}

void own_reads_turn(struct shard *s) {
    struct own_reads *all = &s->own_reads;
    size_t share = s->budget.cache_limit / 2, most = share && share < WORK_BYTES_MAX ? share : WORK_BYTES_MAX;
    struct own_reader *r;
    while ((r = (struct own_reader *)heap_first(&all->working)) && r->node.key <= shard_now(s))
        own_reads_forget(r->partition);
    while (all->bytes < most && all->working.count < WORKING_MAX && all->waiting.count) {
        r = (struct own_reader *)heap_first(&all->waiting);
        heap_remove(&all->waiting, &r->node);
        heap_put(&all->working, &r->node, shard_now(s) + TURN_US);
        r->has_turn = true;
        struct own_reader asked = *r; /* a read may end at once, and the leadership with it */
        r->indexes = NULL;
        for (size_t i = 0; i < asked.count && asked.partition->partition; i++)
            read_batch(asked.partition, asked.indexes[i]);
        free(asked.indexes);
        own_reads_count(asked.partition);
    }
}

void own_reads_free(struct own_reads *all) {
    heap_free(&all->waiting);
    heap_free(&all->working);
}
