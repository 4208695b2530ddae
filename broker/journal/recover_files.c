// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc.h"
#include "base/minmax.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "journal/bad_blocks.h"
#include "journal/patience.h"
#include "journal/recover.h"

enum { IDENTITY_BYTES = 20 };

struct recover_file *recover_find(const struct recover *r, uint32_t number) {
    size_t at = LOWER_BOUND(i, 0, r->count, r->files[i]->number < number);
    return at < r->count && r->files[at]->number == number ? r->files[at] : NULL;
}

static struct recover_file *file_add(struct recover *r, uint32_t number, uint64_t size) {
    struct recover_file *f = xcalloc(1, sizeof *f);
    *f = (struct recover_file){.number = number, .size = size, .place = PLACE_UNLISTED};
    xgrow(&r->files, &r->capacity, r->count + 1, sizeof *r->files);
    size_t at = r->count++;
    while (at > 0 && r->files[at - 1]->number > number) {
        r->files[at] = r->files[at - 1];
        at--;
    }
    r->files[at] = f;
    return f;
}

static void on_name(void *ctx, const char *name, uint64_t bytes) {
    struct recover *r = ctx;
    uint32_t number = store_name_parse(name);
    if (number)
        file_add(r, number, bytes);
    r->spare_there |= strcmp(name, "spare") == 0;
    r->identity_there |= strcmp(name, "identity") == 0;
}

static enum err io_error(struct recover *r, const char *what, const char *name, int error) {
    return err_set(r->detail, ERR_IO, "cannot %s %.100s/%s: %s", what, r->store->folder, name,
                   strerror(error));
}

/* ---- identity ---- */

/* A patient_attempt. */
static uint64_t try_identity(void *ctx) {
    struct recover *r = ctx;
    char path[STORE_PATH_BYTES_MAX];
    struct disk *d = r->store->disk;
    struct disk_file *f;
    uint8_t bytes[IDENTITY_BYTES];
    uint64_t size;
    size_t got = 0;
    store_path(r->store, "identity", path);
    int error = d->open(d, path, &f, &size);
    if (error)
        return (uint64_t)error;
    error = d->read(d, f, 0, bytes, sizeof bytes, &got);
    d->close(d, f);
    if (error)
        return (uint64_t)error;
    r->identity_known = got == sizeof bytes && memcmp(bytes, "MRIDENT1", 8) == 0 &&
                        get_u32(bytes + 16) == crc32c(0, bytes, 16);
    if (r->identity_known)
        r->identity = get_u64(bytes + 8);
    return 0;
}

static enum err read_identity(struct recover *r) {
    if (r->identity_there && patience_read(r->options, try_identity, r) == ERR_IO)
        return io_error(r, "read", "identity", EIO);
    return ERR_OK;
}

/* ---- headers ---- */

static enum err open_file(struct recover *r, struct recover_file *f) {
    char path[STORE_PATH_BYTES_MAX], name[32];
    struct disk *d = r->store->disk;
    struct disk_file *file;
    uint8_t bytes[SEGMENT_HEADER_BYTES];
    size_t got = 0;
    store_name(f->number, name);
    store_path(r->store, name, path);
    int error = d->open(d, path, &file, &f->size);
    if (error)
        return io_error(r, "open", name, error);
    struct store_file *stored = store_add(r->store, f->number, file, f->size);
    if (bad_blocks_read(r->store, f->number, 0, bytes, sizeof bytes, &got) != ERR_OK)
        return ERR_IO;
    enum header_verdict v = got < sizeof bytes ? HEADER_BAD : segment_header_decode(bytes, &f->header);
    f->header_right = v == HEADER_OK;
    if (f->header_right)
        stored->bytes = f->seal_at = f->header.data_bytes;
    if (v == HEADER_NEWER)
        return err_set(r->detail, ERR_VERSION, "%s: written by a newer release", name);
    return ERR_OK;
}

static enum file_state state_of(const struct recover *r, const struct recover_file *f) {
    if (!f->header_right)
        return f->size < JOURNAL_SEGMENT_BYTES_MIN ? FILE_SHORT : FILE_HEADLESS;
    if (f->header.identity != r->identity || f->header.number != f->number)
        return FILE_FOREIGN;
    return f->size < f->header.data_bytes ? FILE_SHORT : FILE_WHOLE;
}

static uint32_t scan_size(const struct recover_file *f) {
    uint64_t size = f->header_right && f->header.data_bytes < f->size ? f->header.data_bytes : f->size;
    return size < JOURNAL_SEGMENT_BYTES_MAX ? (uint32_t)size : JOURNAL_SEGMENT_BYTES_MAX;
}

static enum err scan_file(struct recover *r, struct recover_file *f) {
    if (f->scanned)
        return ERR_OK;
    enum err e = scan_segment(r->store, r->identity, f->number, scan_size(f), &f->scan);
    if (e != ERR_OK)
        return err_set(r->detail, ERR_IO, "cannot read segment %08x", f->number);
    f->scanned = true;
    return ERR_OK;
}

/* The header says where the seal is. A bad first block takes the header and some records, which the seal lists. */
static bool search_seal(struct recover *r, struct recover_file *f, struct scan *out) {
    uint32_t last = scan_size(f) / STORE_BLOCK_BYTES * STORE_BLOCK_BYTES;
    for (uint32_t at = last; at > 0 && at >= f->end; at -= STORE_BLOCK_BYTES)
        if (scan_seal(r->store, r->identity, f->number, at, f->end, out)) {
            f->seal_at = at;
            return true;
        }
    return false;
}

enum err recover_load(struct recover *r, struct recover_file *f, struct scan *out, bool *borrowed) {
    if (r->options->opening)
        r->options->opening(r->options->ctx);
    *borrowed = f->scanned;
    if (f->scanned) {
        *out = f->scan;
        return ERR_OK;
    }
    if (f->state == FILE_WHOLE &&
        scan_seal(r->store, r->identity, f->number, f->header.data_bytes, f->end, out))
        return ERR_OK;
    if (f->state == FILE_HEADLESS && search_seal(r, f, out))
        return ERR_OK;
    enum err e = scan_segment(r->store, r->identity, f->number, scan_size(f), out);
    return e == ERR_OK ? e : err_set(r->detail, ERR_IO, "cannot read segment %08x", f->number);
}

/* ---- the proven position ---- */

static const struct scan_item *find_list(const struct scan *s) {
    for (size_t i = 0; i < s->count; i++)
        if (s->items[i].what == SCAN_RECORD && s->items[i].record.kind == RECORD_SEGMENTS)
            return &s->items[i];
    return NULL;
}

static void read_proven_positions(struct recover *r, const struct recover_file *f) {
    const struct scan_item *list = find_list(&f->scan);
    struct position p;
    /* A list that does not directly follow the first FLUSH belongs to a segment of a recovery. Everything
     * before that list's FLUSH was synced when it was written. */
    if (list && list->offset > SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES) {
        p = (struct position){f->number, list->offset - RECORD_HEADER_BYTES};
        if (position_before(r->proven, p))
            r->proven = p;
    }
    for (size_t i = 0; i < f->scan.count; i++) {
        const struct scan_item *item = &f->scan.items[i];
        if (item->what != SCAN_RECORD || item->record.kind != RECORD_FLUSH)
            continue;
        p = position_of(item->record.index);
        bool older = position_before(p, (struct position){f->number, item->offset + 1});
        if (older && position_before(r->proven, p)) /* a flush cannot prove what comes after it */
            r->proven = p;
        if (item->record.epoch > r->flush)
            r->flush = item->record.epoch;
    }
}

/* Search from the newest segment down to the one with the proven position; older ones have lower
 * positions. */
static enum err find_proven(struct recover *r) {
    for (size_t i = r->count; i-- > 0 && r->proven.segment < r->files[i]->number;) {
        if (r->files[i]->state == FILE_FOREIGN)
            continue;
        enum err e = scan_file(r, r->files[i]);
        if (e != ERR_OK)
            return e;
        read_proven_positions(r, r->files[i]);
    }
    return ERR_OK;
}

static enum folder_segments folder_state(const struct recover *r) {
    if (r->proven.segment)
        return SEGMENTS_PROVEN;
    if (r->count == 0)
        return SEGMENTS_NONE;
    return r->count == 1 && r->files[0]->number == 1 ? SEGMENTS_FIRST : SEGMENTS_LOST;
}

/* ---- the list of older segments ---- */

static enum err read_list(struct recover *r, const struct recover_file *f, uint8_t **out, size_t *size) {
    const struct scan_item *list = find_list(&f->scan);
    *out = NULL;
    *size = 0;
    if (!list)
        return ERR_OK;
    size_t got = 0;
    uint8_t *body = xmalloc(list->record.bytes + 1);
    if (bad_blocks_read(r->store, f->number, list->offset + RECORD_HEADER_BYTES, body, list->record.bytes, &got) !=
        ERR_OK) {
        free(body);
        return err_set(r->detail, ERR_IO, "cannot read segment %08x", f->number);
    }
    *out = body;
    *size = got / 8 * 8;
    return ERR_OK;
}

/* The journal consists of this file too, up to `end`. */
static struct recover_file *place_file(struct recover *r, uint32_t number, enum file_place place,
                                       uint32_t end) {
    struct recover_file *f = recover_find(r, number);
    if (!f) {
        f = file_add(r, number, 0);
        f->state = FILE_MISSING;
    }
    f->place = place;
    f->end = end;
    if (f->state == FILE_WHOLE && f->size < end)
        f->state = FILE_SHORT;
    return f;
}

/* It is unknown which segments there should be: use all that exist. */
static void list_existing(struct recover *r) {
    r->list_bad = true;
    for (size_t i = 0; i < r->count && r->files[i]->number < r->proven.segment; i++) {
        struct recover_file *f = r->files[i];
        struct scan scan;
        bool borrowed;
        if (f->state == FILE_FOREIGN || recover_load(r, f, &scan, &borrowed) != ERR_OK)
            continue;
        f->place = PLACE_LISTED;
        f->end = scan.end;
        if (!borrowed)
            scan_free(&scan);
    }
}

static enum err list_files(struct recover *r) {
    uint8_t *list = NULL;
    size_t size = 0;
    for (size_t i = 0; i < r->count && !list; i++) {
        if (r->files[i]->number < r->proven.segment || !r->files[i]->scanned)
            continue;
        enum err e = read_list(r, r->files[i], &list, &size);
        if (e != ERR_OK)
            return e;
        /* use the list of a later segment. It cannot tell segments that were removed since the head's
         * own list from lost ones */
        r->list_bad |= !list && r->files[i]->number == r->proven.segment;
    }
    if (!list)
        list_existing(r);
    for (size_t at = 0; at < size; at += 8)
        if (get_u32(list + at) < r->proven.segment)
            place_file(r, get_u32(list + at), PLACE_LISTED, get_u32(list + at + 4));
    free(list);
    return ERR_OK;
}

/* ---- the tail ---- */

uint32_t recover_unbroken(const struct scan *s, uint32_t from) {
    uint32_t at = from;
    for (size_t i = 0; i < s->count; i++) {
        const struct scan_item *item = &s->items[i];
        if (item->offset < from)
            continue;
        enum bytes_found found = item->what == SCAN_RECORD ? FOUND_RECORD : FOUND_GAP;
        if (item->offset != at || bytes_decide(BYTES_UNPROVEN, found) == BYTES_CUT)
            break;
        at = item->end;
    }
    return at;
}

/* Whether the segment after f continues where f ends, according to its own list. */
static bool follows(struct recover *r, const struct recover_file *f, uint32_t end,
                    const struct recover_file *next) {
    if (file_decide(PLACE_TAIL, next->state) != FILE_REWRITE || next->header.origin != ORIGIN_ROTATION ||
        next->header.previous != f->number)
        return false;
    uint8_t *list;
    size_t size;
    bool fits = false;
    if (f->state == FILE_MISSING || f->state == FILE_FOREIGN)
        return true;
    if (read_list(r, next, &list, &size) != ERR_OK)
        return false;
    for (size_t at = 0; at < size; at += 8)
        fits |= get_u32(list + at) == f->number && get_u32(list + at + 4) == end;
    free(list);
    return fits;
}

bool recover_is_sealed(struct recover *r, const struct recover_file *f, uint32_t end) {
    struct scan scan;
    if (f->state != FILE_WHOLE ||
        !scan_seal(r->store, r->identity, f->number, f->header.data_bytes, end, &scan))
        return false;
    scan_free(&scan);
    return true;
}

static void find_tail(struct recover *r) {
    struct recover_file *f = recover_find(r, r->proven.segment), *next;
    for (size_t i = 0; i < r->count; i++)
        if (r->files[i]->number > f->number)
            r->files[i]->place = PLACE_BEGUN;
    uint32_t end = f->scanned ? recover_unbroken(&f->scan, r->proven.offset) : r->proven.offset;
    for (;;) {
        next = recover_find(r, f->number + 1);
        if (!next || !next->scanned || !follows(r, f, end, next))
            break;
        f = next;
        end = recover_unbroken(&f->scan, SEGMENT_HEADER_BYTES);
        f->place = PLACE_TAIL;
        f->end = end;
    }
    /* a segment is sealed only after the next one exists durably */
    r->end_lost = recover_is_sealed(r, f, SEGMENT_HEADER_BYTES) && f == r->files[r->count - 1];
}

/* Where the records that recovery keeps of the head, or of a later file, end. */
static uint32_t cut_of(const struct recover_file *f) {
    return f->place == PLACE_BEGUN ? 0 : recover_unbroken(&f->scan, f->end);
}

/* Whether a record with a wrong header seems to begin at this offset. Otherwise, the bytes are zeros or the old
 * contents of a reused file. */
static bool has_wrong_header(const struct recover *r, const struct recover_file *f, uint32_t offset) {
    uint8_t header[RECORD_HEADER_BYTES] = {0};
    size_t got;
    if (bad_blocks_read(r->store, f->number, offset, header, sizeof header, &got) != ERR_OK)
        return true;
    if (header[7] == RECORD_MAGIC)
        return true;
    header[7] = RECORD_MAGIC;
    return record_decode(header, segment_seed(r->identity, f->number), offset, &(struct record){0});
}

/* Whether a bad block may have headers of records after `end`. A record with a wrong header may have any size. */
static bool may_hide_headers(const struct recover *r, const struct recover_file *f, uint32_t end) {
    if (bad_blocks_within(r->store, f->number, end, end + RECORD_HEADER_BYTES))
        return true;
    return bad_blocks_within(r->store, f->number, end, scan_size(f)) && has_wrong_header(r, f, end);
}

/* A bad block is no torn write: the records that are cut off with it may have been confirmed. Returns a summary
 * of their partitions. A block in the unused part of a file hides nothing. */
static uint64_t find_unreadable_tail(const struct recover *r) {
    uint64_t summary = 0;
    bool is_unreadable = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        if (!f->scanned || f->number < r->proven.segment)
            continue;
        uint32_t cut = cut_of(f), end = MAX(cut, f->scan.end);
        if (may_hide_headers(r, f, end))
            return UINT64_MAX;
        is_unreadable |= bad_blocks_within(r->store, f->number, cut, end);
        for (size_t n = f->scan.count; n-- > 0 && f->scan.items[n].end > cut;) {
            const struct scan_item *item = &f->scan.items[n];
            if (item->what == SCAN_GAP)
                summary = UINT64_MAX;
            else if (item->record.kind != RECORD_FLUSH)
                summary |= summary_bit(item->record.partition);
        }
    }
    return is_unreadable ? summary : 0;
}

/* Segments that were removed after the list was written. */
static void forget_removed(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        const struct recover_file *f = r->files[i];
        if (!f->scanned || (f->place != PLACE_HEAD && f->place != PLACE_TAIL))
            continue;
        uint32_t to = f->place == PLACE_HEAD ? recover_unbroken(&f->scan, r->proven.offset) : f->end;
        for (size_t n = 0; n < f->scan.count && f->scan.items[n].end <= to; n++) {
            const struct scan_item *item = &f->scan.items[n];
            if (item->what != SCAN_RECORD || item->record.kind != RECORD_REMOVED)
                continue;
            struct recover_file *gone = recover_find(r, (uint32_t)item->record.index);
            if (gone && gone->place == PLACE_LISTED)
                gone->place = PLACE_UNLISTED;
        }
    }
}

static enum err read_headers(struct recover *r) {
    for (size_t i = 0; i < r->count; i++) {
        enum err e = open_file(r, r->files[i]);
        if (e != ERR_OK)
            return e;
    }
    if (!r->identity_known) /* every segment's header has the identity too */
        for (size_t i = r->count; i-- > 0 && !r->identity;)
            if (r->files[i]->header_right)
                r->identity = r->files[i]->header.identity;
    for (size_t i = 0; i < r->count; i++)
        r->files[i]->state = state_of(r, r->files[i]);
    return ERR_OK;
}

enum err recover_classify(struct recover *r) {
    struct disk *d = r->store->disk;
    int error = d->list(d, r->store->folder, on_name, r);
    if (error)
        return io_error(r, "list", "", error);
    if (r->count && r->files[r->count - 1]->number == UINT32_MAX)
        return err_set(r->detail, ERR_IO,
                       "%.100s/ffffffff.seg has the last possible segment number; move this file away",
                       r->store->folder);
    enum err e = read_identity(r);
    if (e == ERR_OK)
        e = read_headers(r);
    if (e == ERR_OK)
        e = find_proven(r);
    if (e != ERR_OK)
        return e;
    r->action = folder_decide(r->identity_known ? IDENTITY_KNOWN : IDENTITY_NONE, folder_state(r));
    if (r->action != FOLDER_OPEN)
        return ERR_OK;
    struct recover_file *head = place_file(r, r->proven.segment, PLACE_HEAD, r->proven.offset);
    if (head->state != FILE_MISSING && head->state != FILE_FOREIGN)
        e = scan_file(r, head);
    if (e == ERR_OK)
        e = list_files(r);
    if (e != ERR_OK)
        return e;
    find_tail(r);
    r->unreadable_tail = find_unreadable_tail(r);
    forget_removed(r);
    return ERR_OK;
}
