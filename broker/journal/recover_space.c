// SPDX-License-Identifier: Apache-2.0
/*
 * Opens a journal on a full disk. Only an open journal can free space, so opening must need next to none.
 *
 * The records after the proven position are proven where they are, instead of being copied. The new segment
 * then takes the space of files and parts of files that hold no record. No step changes what a later recovery
 * finds.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/bad_blocks.h"
#include "journal/recover.h"

enum { PIECE_BYTES = 256 << 10, ENOUGH_FREE_BYTES = 4 * STORE_SEGMENT_BYTES_MIN };

static bool is_unproven(const struct recover_file *f) {
    return f->place == PLACE_HEAD || f->place == PLACE_TAIL;
}

static uint32_t unproven_from(const struct recover_file *f) {
    return f->place == PLACE_HEAD ? f->end : 0;
}

/* A copy of the unproven records needs their tails, which may be earlier. */
static uint32_t copied_from(const struct recover_file *f) {
    uint32_t from = unproven_from(f);
    for (size_t i = f->scan.count; i-- > 0 && f->scan.items[i].offset >= unproven_from(f);)
        if (f->scan.items[i].record.tail_offset)
            from = MIN(from, f->scan.items[i].record.tail_offset);
    return from;
}

static bool is_short_of_space(const struct recover *r) {
    uint64_t wanted = r->store->reserve;
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        if (is_unproven(f) && f->scan.end > unproven_from(f))
            wanted += f->scan.end - copied_from(f);
    }
    return r->store->free_bytes < wanted;
}

static bool is_intact(const struct recover *r, const struct recover_file *f) {
    return f->state == FILE_WHOLE && !bad_blocks_within(r->store, f->number, unproven_from(f), f->scan.end);
}

static bool has_intact_end(const struct recover *r) {
    for (size_t i = 0; i < r->count; i++)
        if (is_unproven(r->files[i]) && !is_intact(r, r->files[i]))
            return false;
    return !r->list_bad && !r->end_lost && !r->unreadable_tail;
}

/* A sync alone proves nothing: after a failed sync, the page cache takes its bytes for written. */
static void write_again(struct store *s, const struct recover_file *f) {
    uint8_t *piece = xmalloc(PIECE_BYTES);
    for (size_t at = unproven_from(f); at < f->scan.end && !store_failed(s); at += PIECE_BYTES) {
        size_t size = MIN(f->scan.end - at, (size_t)PIECE_BYTES), got = 0;
        enum err e = store_read(s, f->number, at, piece, size, &got);
        if (e == ERR_OK && got == size)
            store_write(s, f->number, at, &(struct iovec){piece, size}, 1);
        else
            store_fail(s, EIO, "read", "tail");
    }
    free(piece);
    store_sync(s, f->number);
}

static enum err prove_in_place(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        struct recover_file *f = r->files[i];
        if (!is_unproven(f))
            continue;
        write_again(r->store, f);
        f->end = recover_unbroken(&f->scan, f->end);
        f->place = PLACE_LISTED;
        r->proven = (struct position){f->number, f->end};
    }
    recover_find(r, r->proven.segment)->place = PLACE_HEAD;
    return store_failed(r->store) ? ERR_IO : ERR_OK;
}

/* The REMOVED records of these files must be proven. */
static void remove_reclaimed(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        if (f->place == PLACE_UNLISTED && file_decide(f->place, f->state) == FILE_REMOVE)
            store_remove(r->store, f->number);
    }
}

static void trim_file(void *ctx, const char *name, uint64_t bytes) {
    struct recover *r = ctx;
    char path[STORE_PATH_BYTES_MAX];
    struct disk *d = r->store->disk;
    bool fits = snprintf(path, sizeof path, "%s/%s", r->store->folder, name) < (int)sizeof path;
    if (fits && d->trim(d, path) && r->options->opening)
        r->options->opening(r->options->ctx);
}

/* On XFS, the files that releases up to 0.6.0 have sealed hold space past their ends. */
static void trim_files(struct recover *r) {
    struct disk *d = r->store->disk;
    if (!d->trim)
        return;
    d->list(d, r->store->folder, trim_file, r);
    store_measure(r->store);
}

enum err recover_make_space(struct recover *r) {
    trim_files(r);
    r->short_of_space = is_short_of_space(r);
    if (!r->short_of_space || !has_intact_end(r))
        return ERR_OK;
    enum err e = prove_in_place(r);
    if (e == ERR_OK)
        remove_reclaimed(r);
    return e;
}

/* Frees the unused ends of segments, newest first, until enough is free. */
static void release_unused(struct recover *r) {
    for (size_t i = r->count; i-- > 0 && r->store->free_bytes < ENOUGH_FREE_BYTES;) {
        const struct recover_file *f = r->files[i];
        bool never_written = f->place == PLACE_BEGUN && f->state == FILE_HEADLESS;
        if (f->state == FILE_WHOLE || never_written)
            store_release_unused(r->store, f->number, MAX(f->end, f->scan.end));
        if (r->options->opening)
            r->options->opening(r->options->ctx);
    }
}

uint32_t recover_claim_space(struct recover *r, uint32_t least) {
    struct store *s = r->store;
    store_measure(s);
    uint64_t shared = s->free_bytes;
    store_remove_spare(s);
    trash_free_scratch(s);
    store_measure(s);
    if (!r->list_bad && !r->unreadable_tail) /* otherwise, the ends of the records are not known */
        release_unused(r);
    /* Half of the space that was free before is left to the node's other journals. */
    uint64_t available = s->free_bytes - MIN(shared, s->free_bytes) / 2;
    uint32_t usual = MIN(s->segment_bytes, (uint32_t)STORE_SEGMENT_BYTES_MIN);
    return store_claim(s, least, (uint32_t)MIN(available, usual));
}
