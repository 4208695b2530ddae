// SPDX-License-Identifier: Apache-2.0
#include "journal/recover.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"
#include "journal/bad_blocks.h"
#include "testing/mutation.h"

/* ---- replaying ---- */

static void replay_file(struct recover *r, const struct recover_file *f, const struct scan *s) {
    uint32_t bytes = f->seal_at             ? f->seal_at
                     : f->size < UINT32_MAX ? (uint32_t)f->size
                                            : UINT32_MAX;
    segment_add(r->writer->state, f->number, bytes, f->end)->records = (uint32_t)s->count;
    enum file_action action = file_decide(f->place, f->state);
    if (action == FILE_LOST || action == FILE_ASIDE_LOST)
        replay_lost(&r->replay, UINT64_MAX);
    else
        replay_segment(&r->replay, f->number, s, SEGMENT_HEADER_BYTES, f->end);
    if (action == FILE_SCAN_LOST)
        replay_lost(&r->replay, UINT64_MAX);
    if (f->place == PLACE_HEAD && r->list_bad) {
        CHECK(bytes_decide(BYTES_PROVEN, FOUND_BAD_LIST) == BYTES_DAMAGE_FLUSH);
        replay_lost(&r->replay, UINT64_MAX);
    }
}

/* Read the valid parts of the listed files and the head, in order. survey: only to find the latest
 * checkpoints. */
static enum err replay_proven(struct recover *r, bool survey) {
    for (size_t i = 0; i < r->count; i++) {
        struct recover_file *f = r->files[i];
        if (f->place != PLACE_LISTED && f->place != PLACE_HEAD)
            continue;
        struct scan scan = {0};
        bool borrowed = true, there = f->state != FILE_MISSING && f->state != FILE_FOREIGN;
        enum err e = there ? recover_load(r, f, &scan, &borrowed) : ERR_OK;
        if (e != ERR_OK)
            return e;
        if (survey)
            replay_survey(&r->replay, f->number, &scan, SEGMENT_HEADER_BYTES, f->end);
        else
            replay_file(r, f, &scan);
        if (!borrowed)
            scan_free(&scan);
    }
    return ERR_OK;
}

/* Where the records after the proven position are, up to the first bad byte. False: f has none. */
static bool find_unproven(const struct recover_file *f, uint32_t *from, uint32_t *to) {
    if (!f->scanned || (f->place != PLACE_HEAD && f->place != PLACE_TAIL))
        return false;
    *from = f->place == PLACE_HEAD ? f->end : SEGMENT_HEADER_BYTES;
    *to = recover_unbroken(&f->scan, *from);
    return true;
}

static enum err find_checkpoints(struct recover *r) {
    for (;;) {
        enum err error;
        uint32_t from, to;
        enum err e = replay_proven(r, true);
        if (e != ERR_OK)
            return e;
        for (size_t i = 0; i < r->count; i++)
            if (find_unproven(r->files[i], &from, &to))
                replay_survey(&r->replay, r->files[i]->number, &r->files[i]->scan, from, to);
        if (replay_checkpoints(&r->replay, &error))
            return ERR_OK;
        if (error)
            return err_set(r->detail, ERR_IO, "cannot read a checkpoint");
    }
}

/* ---- the new segment ---- */

typedef void (*with_item)(struct recover *r, const struct recover_file *f, const struct scan_item *item);

/* The records after the proven position that the new segment repeats. A SHARED record comes with
 * the first of them that names it, also from before that position. */
static void each_rewritten(struct recover *r, with_item each) {
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        uint32_t from, to;
        if (!find_unproven(f, &from, &to))
            continue;
        for (size_t n = 0; n < f->scan.count; n++) {
            const struct scan_item *item = &f->scan.items[n];
            uint8_t kind = item->record.kind;
            bool own = kind == RECORD_FLUSH || kind == RECORD_SEGMENTS || kind == RECORD_REMOVED;
            if (item->offset >= from && item->end <= to && !own && kind != RECORD_SHARED)
                each(r, f, item);
        }
    }
}

static void count_bytes(struct recover *r, const struct recover_file *f, const struct scan_item *item) {
    r->out->rewritten_bytes += item->end - item->offset;
    struct scan_item *tail = scan_tail_of(&f->scan, item);
    if (tail && !tail->counted) {
        r->out->rewritten_bytes += tail->end - tail->offset;
        tail->counted = true;
    }
}

/* Returns the offset of the copy. tail_offset: where the tail of a joined record is now. */
static uint32_t copy_item(struct recover *r, const struct recover_file *f, const struct scan_item *item,
                          uint32_t tail_offset) {
    struct position from = {f->number, item->offset}, now = {0};
    size_t got = 0;
    if (store_failed(r->store))
        return 0;
    struct body *body = item->record.bytes ? body_new(item->record.bytes) : NULL;
    enum err e = ERR_OK;
    if (body)
        e = bad_blocks_read(r->store, f->number, item->offset + RECORD_HEADER_BYTES, body->data, body->size, &got);
    bool right =
        !body || (e == ERR_OK && got == body->size &&
                  crc32c(segment_seed(r->identity, f->number), body->data, got) == item->record.body_crc);
    if (right) {
        struct record record = item->record;
        if (body && record_is_joined(&record) && !MUTATED(shared_left_behind)) {
            record.tail_offset = tail_offset;
            put_u32(body->data, tail_offset);
        }
        now = writer_add(r->writer, &record, body);
        replay_record(&r->replay, &record, SCAN_RECORD, from, now);
    } else {
        /* it could be read before: the disk is unreliable */
        store_fail(r->store, EIO, "read", "tail");
    }
    body_drop(body);
    return now.offset;
}

static void rewrite(struct recover *r, const struct recover_file *f, const struct scan_item *item) {
    struct scan_item *tail = scan_tail_of(&f->scan, item);
    if (tail && !tail->copied_to)
        tail->copied_to = copy_item(r, f, tail, 0);
    copy_item(r, f, item, tail ? tail->copied_to : 0);
}

/* The records count too, because the header of their segment may be bad. */
static bool has_shared(const struct recover_file *f) {
    if (f->state == FILE_FOREIGN)
        return false;
    for (size_t i = 0; i < f->scan.count; i++)
        if (record_is_joined(&f->scan.items[i].record))
            return true;
    return f->header_right && f->header.shares;
}

static void write_damage(struct recover *r) {
    struct partition *p, *next;
    HASH_ITER(hh, r->writer->state->partitions, p, next) {
        if (!p->damaged)
            continue;
        struct record record = {.kind = RECORD_DAMAGE,
                                .flags = p->promise_lost ? DAMAGE_FLAG_PROMISE_LOST : 0,
                                .partition = p->id,
                                .index = p->damaged_from};
        writer_add(r->writer, &record, NULL);
        segment_note(segment_head(r->writer->state), p);
    }
}

static void ignore_completion(void *ctx, uint64_t ticket) {
}

static enum err write_now(struct recover *r) {
    static const struct job_hooks silent = {.completed = ignore_completion};
    struct turn *t = writer_close_turn(r->writer);
    t->job.hooks = &silent;
    bool done = job_run_turns(&t->job);
    turn_free(t);
    return done ? ERR_OK : ERR_IO;
}

static uint32_t fresh_number(const struct recover *r) {
    uint32_t last = r->count ? r->files[r->count - 1]->number : 0;
    return (last > r->proven.segment ? last : r->proven.segment) + 1;
}

/* Files after the proven position that are missing or have lost bytes. */
static bool end_lost(const struct recover *r) {
    bool lost = r->end_lost;
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        bool behind = f->place == PLACE_TAIL || f->place == PLACE_BEGUN;
        lost |= behind && r->action == FOLDER_OPEN && file_decide(f->place, f->state) == FILE_ASIDE_LOST;
    }
    return lost;
}

/* Copy everything that is not proven, and records of damage, to a new segment, and make it valid. */
static enum err write_fresh(struct recover *r) {
    struct writer *w = r->writer;
    each_rewritten(r, count_bytes);
    CHECK(r->out->rewritten_bytes < JOURNAL_SEGMENT_BYTES_MAX / 2);
    uint32_t number = fresh_number(r), usual = atomic_load(&r->store->next_bytes);
    uint64_t least = usual < STORE_SEGMENT_BYTES_MIN ? usual : STORE_SEGMENT_BYTES_MIN;
    uint64_t damages = RECORD_HEADER_BYTES * (uint64_t)HASH_COUNT(w->state->partitions);
    uint64_t need = 4096 + r->out->rewritten_bytes + damages + 8 * (uint64_t)r->count;
    need = (need + 4095) / 4096 * 4096;
    if (r->short_of_space)
        least = recover_claim_space(r, (uint32_t)need);

    w->identity = r->identity;
    w->flush = r->flush;
    w->proven = r->proven;
    w->suspect = r->replay.suspect;
    for (size_t i = 0; i < r->count && !w->shares; i++)
        w->shares = has_shared(r->files[i]);
    w->turn = turn_new(0);
    writer_begin(w, number, (uint32_t)(need > least ? need : least), ORIGIN_RECOVERY);
    each_rewritten(r, rewrite);
    if (end_lost(r))
        replay_lost(&r->replay, UINT64_MAX);
    if (r->unreadable_tail)
        replay_lost(&r->replay, r->unreadable_tail);
    replay_finish(&r->replay);
    write_damage(r);
    CHECK(segment_head(w->state)->number == number);
    if (store_failed(r->store)) {
        turn_free(w->turn);
        w->turn = NULL;
        return ERR_IO;
    }
    if (write_now(r) != ERR_OK)
        return ERR_IO;

    /* everything is synced: with its list, the new segment becomes valid */
    w->turn = turn_new(0);
    writer_list(w);
    enum err e = write_now(r);
    const struct segment *head = segment_head(w->state);
    w->proven = (struct position){head->number, head->end}; /* a list proves everything before it */
    w->proven_written = w->proven;
    return e;
}

/* ---- cleaning up ---- */

static int write_identity(struct recover *r) {
    char new[STORE_PATH_BYTES_MAX], path[STORE_PATH_BYTES_MAX];
    struct disk *d = r->store->disk;
    struct disk_file *f;
    uint8_t bytes[20];
    memcpy(bytes, "MRIDENT1", 8);
    put_u64(bytes + 8, r->identity);
    put_u32(bytes + 16, crc32c(0, bytes, 16));
    store_path(r->store, "identity.new", new);
    store_path(r->store, "identity", path);
    d->remove(d, new);
    int error = d->create(d, new, sizeof bytes, &f);
    if (error)
        return error;
    struct iovec piece = {bytes, sizeof bytes};
    error = d->write(d, f, 0, &piece, 1);
    if (!error)
        error = d->sync(d, f);
    d->close(d, f);
    if (!error)
        error = d->rename(d, new, path);
    return error ? error : d->sync_folder(d, r->store->folder);
}

static void set_aside(struct recover *r, const struct recover_file *f) {
    char name[32], aside[64], from[STORE_PATH_BYTES_MAX], to[STORE_PATH_BYTES_MAX];
    store_name(f->number, name);
    snprintf(aside, sizeof aside, "aside-%016llx-%s", (unsigned long long)r->out->start, name);
    store_path(r->store, name, from);
    store_path(r->store, aside, to);
    store_fail(r->store, r->store->disk->rename(r->store->disk, from, to), "set aside", name);
    store_forget(r->store, f->number);
    r->out->files_aside++;
}

static void tidy(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        bool may_be_needed = r->unreadable_tail && f->number > r->proven.segment;
        switch (may_be_needed ? FILE_ASIDE : file_decide(f->place, f->state)) {
        case FILE_REWRITE:
        case FILE_CUT:
        case FILE_REMOVE:
            if (f->place == PLACE_UNLISTED)
                store_retire(r->store, f->number);
            else
                store_remove(r->store, f->number);
            break;
        case FILE_ASIDE:
        case FILE_ASIDE_LOST:
        case FILE_ASIDE_CUT:
            set_aside(r, f);
            break;
        default:
            break;
        }
    }
}

/* Whether the scan has found the header of each record in the valid part of f. Bodies may be bad. */
static bool has_all_headers(const struct recover_file *f) {
    uint32_t at = SEGMENT_HEADER_BYTES;
    for (size_t i = 0; i < f->scan.count && at < f->end && f->scan.items[i].what != SCAN_GAP; i++)
        at = f->scan.items[i].end;
    return at == f->end;
}

/* A seal makes the next start faster, and stands in for headers that go bad later. Only a segment without bad
 * records gets a new seal. A segment with a bad header loses its seal, which would show the next start a
 * partition that this one could not mark as damaged. A seal that ends early is invalid. */
static void seal_head(struct recover *r) {
    struct recover_file *f = recover_find(r, r->proven.segment);
    struct encoder index = {0};
    uint32_t count = 0, seed = segment_seed(r->identity, r->proven.segment);
    if (!f || !f->scanned || f->state != FILE_WHOLE)
        return;
    uint32_t at = SEGMENT_HEADER_BYTES;
    for (size_t i = 0; i < f->scan.count && f->scan.items[i].end <= f->end; i++) {
        const struct scan_item *item = &f->scan.items[i];
        if (item->what != SCAN_RECORD || item->offset != at)
            break;
        seal_add(&index, &item->record);
        at = item->end;
        count++;
    }
    uint8_t header[SEAL_HEADER_BYTES];
    seal_header_encode(header, seed, count, f->end, &index);
    struct iovec pieces[2] = {{header, sizeof header}, {index.data, index.size}};
    bool is_sealed = recover_is_sealed(r, f, f->end);
    bool gets_seal = !is_sealed && at == f->end;
    bool loses_seal = is_sealed && !has_all_headers(f);
    if (gets_seal || loses_seal)
        store_seal(r->store, f->number, pieces, 2);
    encoder_free(&index);
}

static void count_torn(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        uint32_t from, cut = SEGMENT_HEADER_BYTES;
        if (!f->scanned || f->number < r->proven.segment)
            continue;
        find_unproven(f, &from, &cut);
        if (f->scan.end > cut && !(f->place == PLACE_BEGUN && f->header.origin == ORIGIN_RECOVERY))
            r->out->torn_bytes += f->scan.end - cut;
    }
}

/* ---- all together ---- */

/* The start counter rises by one, which shows the owner that no other start came between. It rises further
 * only if the newest header is unreadable: each start creates a segment, so the counter is never higher than
 * the newest segment's number. Older files without a header, such as reclaimed ones, hide no start. */
static uint64_t next_start(const struct recover *r) {
    uint64_t start = 0;
    bool unread = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        bool ours = f->header_right && f->state != FILE_FOREIGN;
        unread = !ours;
        if (ours && f->header.start > start)
            start = f->header.start;
    }
    uint64_t above_all = fresh_number(r);
    return unread && start < above_all ? above_all : start + 1;
}

static void forget_files(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        scan_free(&r->files[i]->scan);
        free(r->files[i]);
    }
    r->count = 0;
}

static void begin_new(struct recover *r) {
    r->out->created = r->action == FOLDER_CREATE;
    r->out->lost = r->action == FOLDER_LOST;
    r->out->damaged = r->out->lost;
    r->identity = r->options->random;
    r->out->start = r->writer->start = 1;
    r->flush = 0;
    r->proven = (struct position){0};
    for (size_t i = 0; i < r->count; i++) {
        r->files[i]->place = PLACE_BEGUN;
        /* unreadable files may still be useful to somebody */
        r->files[i]->state = r->out->lost ? FILE_FOREIGN : FILE_HEADLESS;
    }
    if (r->out->created) { /* at most the first one, which was never valid */
        tidy(r);
        forget_files(r);
    }
}

static enum err restore(struct recover *r) {
    r->out->start = r->writer->start = next_start(r);
    r->replay.identity = r->identity;
    enum err e = recover_make_space(r);
    if (e == ERR_OK)
        e = find_checkpoints(r);
    if (e == ERR_OK)
        e = replay_proven(r, false);
    count_torn(r);
    /* the new segment's header repeats the suspects of earlier recoveries */
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        if (f->place == PLACE_HEAD || f->place == PLACE_TAIL)
            r->replay.suspect |= f->header_right ? f->header.suspect : UINT64_MAX;
    }
    if (end_lost(r))
        r->replay.suspect = UINT64_MAX;
    r->replay.suspect |= r->unreadable_tail;
    return e == ERR_OK ? bad_blocks_confirm(r->store) : e;
}

static enum err finish(struct recover *r) {
    tidy(r);
    if (r->action == FOLDER_OPEN)
        seal_head(r);
    if (!r->identity_known || r->action != FOLDER_OPEN)
        store_fail(r->store, write_identity(r), "write", "identity");
    if (!r->short_of_space)
        store_keep_ballast(r->store);
    if (r->spare_there && !r->store->spare) {
        char path[STORE_PATH_BYTES_MAX];
        struct disk *d = r->store->disk;
        struct disk_file *spare;
        uint64_t size;
        store_path(r->store, "spare", path);
        if (d->open(d, path, &spare, &size) == 0)
            store_add_spare(r->store, spare, size);
    }
    r->out->identity = r->identity;
    r->out->flush = r->writer->flush;
    r->out->damaged |= r->replay.damaged;
    r->out->partitions = HASH_COUNT(r->writer->state->partitions);
    r->out->segments = r->writer->state->segments_count;
    return store_failed(r->store) ? ERR_IO : ERR_OK;
}

enum err recover(struct writer *w, const struct journal_options *options, struct journal_recovered *out,
                 struct err_detail *detail) {
    struct recover r = {.writer = w, .store = w->store, .options = options, .out = out, .detail = detail};
    r.replay = (struct replay){.state = w->state, .store = w->store};
    struct bad_blocks bad_blocks = {.options = options};
    r.store->bad_blocks = &bad_blocks;
    enum err e = recover_classify(&r);
    if (e == ERR_OK)
        e = bad_blocks_confirm(r.store);
    if (e == ERR_OK && r.action == FOLDER_OPEN)
        e = restore(&r);
    else if (e == ERR_OK)
        begin_new(&r);
    if (e == ERR_OK)
        e = write_fresh(&r);
    if (e == ERR_OK)
        e = finish(&r);
    r.store->bad_blocks = NULL;
    forget_files(&r);
    free(r.files);
    return e;
}
