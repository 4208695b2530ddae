// SPDX-License-Identifier: Apache-2.0
#include "journal/bad_blocks.h"

#include <errno.h>
#include <string.h>

#include "base/minmax.h"
#include "journal/patience.h"

struct range {
    struct store *store;
    uint32_t segment;
    uint64_t offset;
    uint8_t *data;
    size_t size, got;
    size_t known; /* bad blocks from earlier reads */
};

bool bad_blocks_within(const struct store *s, uint32_t segment, uint64_t from, uint64_t to) {
    for (size_t i = 0; i < s->bad_blocks->count; i++) {
        const struct bad_block *b = &s->bad_blocks->blocks[i];
        if (b->segment == segment && b->offset < to && from < b->offset + STORE_BLOCK_BYTES)
            return true;
    }
    return false;
}

/* A patient_attempt. The blocks that fail are listed until the next attempt. */
static uint64_t read_by_block(void *ctx) {
    struct range *r = ctx;
    struct bad_blocks *bad = r->store->bad_blocks;
    uint64_t failure = 0;
    bad->count = r->known;
    for (r->got = 0; r->got < r->size;) {
        uint64_t at = r->offset + r->got, block = at - at % STORE_BLOCK_BYTES;
        size_t size = MIN(r->size - r->got, (size_t)(block + STORE_BLOCK_BYTES - at)), got = 0;
        if (bad_blocks_within(r->store, r->segment, at, at + size)) {
            memset(r->data + r->got, 0, size);
            r->got += size;
        } else if (store_read(r->store, r->segment, at, r->data + r->got, size, &got) == ERR_OK) {
            r->got += got;
            if (got < size)
                break;
        } else if (bad->count < BAD_BLOCKS_MAX) {
            bad->blocks[bad->count++] = (struct bad_block){r->segment, block};
            failure += block + 1;
        } else {
            return PATIENCE_AWAY;
        }
    }
    return failure;
}

static void fail(struct store *s, uint32_t segment, const char *what) {
    char name[32];
    store_name(segment, name);
    store_fail(s, EIO, what, name);
}

enum err bad_blocks_read(struct store *s, uint32_t segment, uint64_t offset, void *data, size_t size,
                         size_t *got) {
    enum err e = store_read(s, segment, offset, data, size, got);
    if (e != ERR_IO || !s->bad_blocks || store_failed(s))
        return e;
    struct range r = {s, segment, offset, data, size, .known = s->bad_blocks->count};
    if (patience_read(s->bad_blocks->options, read_by_block, &r) == ERR_IO)
        fail(s, segment, "read");
    *got = r.got;
    return store_failed(s) ? ERR_IO : ERR_OK;
}

enum err bad_blocks_confirm(struct store *s) {
    for (size_t i = 0; i < s->bad_blocks->count && !store_failed(s); i++) {
        const struct bad_block *b = &s->bad_blocks->blocks[i];
        uint8_t bytes[STORE_BLOCK_BYTES];
        size_t got;
        if (store_read(s, b->segment, b->offset, bytes, sizeof bytes, &got) == ERR_OK)
            fail(s, b->segment, "reliably read");
    }
    return store_failed(s) ? ERR_IO : ERR_OK;
}
