// SPDX-License-Identifier: Apache-2.0
#include "journal/scrub_job.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc.h"
#include "base/minmax.h"
#include "base/xalloc.h"

enum { PIECE_BYTES = 128 << 10 }; /* a sync may have to wait for one such read */
enum { IDENTITY_AT = 8, IDENTITY_CRC_AT = 16, IDENTITY_BYTES = 20 };
enum source { FROM_CACHE, FROM_DEVICE };

/* ---- files by name ---- */

static void path_of(const struct store *s, uint32_t file, char out[STORE_PATH_BYTES_MAX]) {
    char name[32];
    store_name(file, name);
    store_path(s, file == SCRUB_IDENTITY_FILE ? "identity" : name, out);
}

static enum scrub_verdict verdict_of(int error) {
    return store_lacks_name(error) ? SCRUB_MISSING : SCRUB_REFUSED;
}

static int read_cached(struct disk *d, const char *path, uint64_t offset, void *data, size_t size,
                       size_t *got) {
    struct disk_file *f;
    int error = d->open(d, path, &f, &(uint64_t){0});
    if (error)
        return error;
    error = d->read(d, f, offset, data, size, got);
    d->close(d, f);
    return error;
}

static int read_named(const struct scrub_job *job, uint32_t file, enum source source, uint64_t offset,
                      void *data, size_t size, size_t *got) {
    struct disk *d = job->job.store->disk;
    char path[STORE_PATH_BYTES_MAX];
    path_of(job->job.store, file, path);
    bool is_direct = source == FROM_DEVICE && d->read_device;
    int error = is_direct ? d->read_device(d, path, offset, data, size, got) : EINVAL;
    return error == EINVAL ? read_cached(d, path, offset, data, size, got) : error;
}

static enum scrub_verdict read_file(const struct scrub_job *job, uint32_t file, enum source source,
                                    uint64_t offset, void *data, size_t size) {
    size_t got = 0;
    int error = read_named(job, file, source, offset, data, size, &got);
    if (error == EIO)
        job->job.store->read_refused = true;
    if (error)
        return verdict_of(error);
    return got == size ? SCRUB_GOOD : SCRUB_WRONG;
}

static enum scrub_verdict check_header(const struct scrub_job *job, uint32_t segment, enum source source) {
    uint8_t bytes[SEGMENT_HEADER_BYTES];
    struct segment_header h;
    enum scrub_verdict verdict = read_file(job, segment, source, 0, bytes, sizeof bytes);
    if (verdict != SCRUB_GOOD)
        return verdict;
    if (segment_header_decode(bytes, &h) != HEADER_OK)
        return SCRUB_WRONG;
    return h.identity == job->identity && h.number == segment ? SCRUB_GOOD : SCRUB_WRONG;
}

/* SCRUB_MISSING also if the folder belongs to another journal. */
static enum scrub_verdict check_identity(const struct scrub_job *job, enum source source) {
    uint8_t bytes[IDENTITY_BYTES];
    enum scrub_verdict verdict = read_file(job, SCRUB_IDENTITY_FILE, source, 0, bytes, sizeof bytes);
    if (verdict != SCRUB_GOOD)
        return verdict;
    if (get_u32(bytes + IDENTITY_CRC_AT) != crc32c(0, bytes, IDENTITY_CRC_AT))
        return SCRUB_WRONG;
    return get_u64(bytes + IDENTITY_AT) == job->identity ? SCRUB_GOOD : SCRUB_MISSING;
}

/* ---- a look ---- */

static int stat_file(const struct store *s, uint32_t segment, struct disk_stat *out) {
    char path[STORE_PATH_BYTES_MAX];
    struct disk_file *f;
    path_of(s, segment, path);
    if (s->disk->stat)
        return s->disk->stat(s->disk, path, out);
    int error = s->disk->open(s->disk, path, &f, &out->bytes);
    if (!error)
        s->disk->close(s->disk, f);
    return error;
}

/* Reads nothing from a file that has not changed since the last look. */
static enum scrub_verdict look_at(const struct scrub_job *job, struct store_view *file) {
    struct disk_stat now = {0};
    int error = stat_file(job->job.store, file->number, &now);
    if (error)
        return verdict_of(error);
    if (file->id && file->id != now.id)
        return SCRUB_MISSING;
    if (now.bytes < file->bytes)
        return SCRUB_WRONG;
    if (now.changed == file->changed || file->number > job->look.newest)
        return SCRUB_GOOD;
    enum scrub_verdict verdict = check_header(job, file->number, FROM_CACHE);
    if (verdict == SCRUB_WRONG || verdict == SCRUB_MISSING)
        return verdict;
    file->changed = now.changed; /* a sector that cannot be read is left to the tours */
    return SCRUB_GOOD;
}

static void look(struct scrub_job *job) {
    struct scrub_look *l = &job->look;
    bool all_good = true, any_missing = false;
    l->files = store_views(job->job.store, &l->count);
    l->verdicts = xcalloc(l->count + 1, sizeof *l->verdicts);
    for (size_t i = 0; i < l->count; i++) {
        l->verdicts[i] = look_at(job, &l->files[i]);
        all_good &= l->verdicts[i] == SCRUB_GOOD;
        any_missing |= l->verdicts[i] == SCRUB_MISSING;
        if (l->verdicts[i] != SCRUB_REFUSED)
            store_looked(job->job.store, &l->files[i], l->verdicts[i] != SCRUB_GOOD);
    }
    l->folder = all_good ? SCRUB_GOOD : check_identity(job, FROM_CACHE);
    if (any_missing && l->folder == SCRUB_REFUSED) /* the sandbox refuses another folder of the same name */
        l->folder = SCRUB_MISSING;
}

/* ---- a step of a tour ---- */

/* `data` begins at c->at. Moves the cursor as far as these bytes allow. False: a checksum is wrong. */
static bool check_records(struct scrub_cursor *c, uint32_t seed, const uint8_t *data, uint32_t size) {
    for (uint32_t from = c->at, to = from + size; c->at < to;) {
        if (!c->body_left) {
            struct record r;
            if (to - c->at < RECORD_HEADER_BYTES)
                return to < c->end;
            if (!record_decode(data + (c->at - from), seed, c->at, &r))
                return false;
            c->record = c->at;
            c->at += RECORD_HEADER_BYTES;
            c->body_left = r.bytes;
            c->crc = seed;
            c->expected_crc = r.body_crc;
        }
        uint32_t part = MIN(c->body_left, to - c->at);
        c->crc = crc32c(c->crc, data + (c->at - from), part);
        c->body_left -= part;
        c->at += (uint32_t)record_space(part) - RECORD_HEADER_BYTES; /* pieces end at aligned offsets */
        if (!c->body_left && c->crc != c->expected_crc) {
            c->at = c->record;
            return false;
        }
    }
    return true;
}

static enum scrub_verdict check_piece(struct scrub_job *job) {
    struct scrub_cursor *c = &job->step.cursor;
    uint32_t size = MIN(c->end - c->at, (uint32_t)PIECE_BYTES);
    uint8_t *data = xmalloc(size);
    enum scrub_verdict verdict = read_file(job, c->segment, FROM_DEVICE, c->at, data, size);
    if (verdict == SCRUB_GOOD && !check_records(c, segment_seed(job->identity, c->segment), data, size))
        verdict = SCRUB_WRONG;
    job->step.read_bytes += size;
    free(data);
    return verdict;
}

/* A segment of an earlier run may never have got a seal, and may show that of its file's earlier use. */
static enum scrub_verdict check_seal(struct scrub_job *job, const struct store_view *file) {
    uint8_t header[SEAL_HEADER_BYTES] = {0};
    struct seal seal;
    if (file->seal == STORE_UNSEALED)
        return SCRUB_GOOD;
    enum scrub_verdict verdict =
        read_file(job, file->number, FROM_DEVICE, file->bytes, header, sizeof header);
    if (verdict == SCRUB_REFUSED || verdict == SCRUB_MISSING)
        return verdict;
    bool is_seal = seal_header_decode(header, &seal) && seal.bytes <= file->bytes;
    if (file->seal != STORE_SEALED && (!is_seal || seal.end != job->step.cursor.end))
        return SCRUB_GOOD;
    if (!is_seal)
        return SCRUB_WRONG;
    uint8_t *index = xmalloc(seal.bytes + 1);
    verdict = read_file(job, file->number, FROM_DEVICE, file->bytes + sizeof header, index, seal.bytes);
    if (verdict == SCRUB_GOOD && !seal_check(header, segment_seed(job->identity, file->number), &seal, index))
        verdict = SCRUB_WRONG;
    job->step.read_bytes += seal.bytes;
    free(index);
    return verdict;
}

static enum scrub_verdict check_next(struct scrub_job *job, const struct store_view *file) {
    struct scrub_cursor *c = &job->step.cursor;
    if (c->at == 0) {
        enum scrub_verdict verdict = check_header(job, c->segment, FROM_DEVICE);
        c->at = verdict == SCRUB_GOOD ? SEGMENT_HEADER_BYTES : 0;
        return verdict;
    }
    if (c->at < c->end)
        return check_piece(job);
    enum scrub_verdict verdict = check_seal(job, file);
    job->step.finished = verdict == SCRUB_GOOD;
    return verdict;
}

static bool was_read(enum scrub_verdict verdict) {
    return verdict == SCRUB_GOOD || verdict == SCRUB_WRONG;
}

/* Tells a bad place from an outage, in which no read works. */
static bool disk_works(const struct scrub_job *job) {
    const struct scrub_step *s = &job->step;
    if (s->cursor.at > 0 && check_header(job, s->cursor.segment, FROM_DEVICE) == SCRUB_GOOD)
        return true;
    if (s->cursor.segment != s->newest && check_header(job, s->newest, FROM_DEVICE) == SCRUB_GOOD)
        return true;
    return was_read(check_identity(job, FROM_DEVICE));
}

static void step(struct scrub_job *job) {
    struct scrub_step *s = &job->step;
    struct store_view file;
    s->finished = !store_view(job->job.store, s->cursor.segment, &file);
    while (!s->finished && s->verdict == SCRUB_GOOD && s->read_bytes < s->bytes)
        s->verdict = check_next(job, &file);
    if (s->verdict == SCRUB_WRONG || s->verdict == SCRUB_REFUSED)
        s->disk_works = disk_works(job);
    if (s->disk_works)
        store_distrust(job->job.store, s->cursor.segment);
}

/* ---- a probe ---- */

/* A missing file or a lack of descriptors says nothing against the device. */
static bool refuses_all_places(const struct scrub_job *job) {
    for (size_t i = 0; i < job->probe.count; i++) {
        struct position at = job->probe.places[i];
        if (read_named(job, at.segment, FROM_DEVICE, at.offset, &(uint8_t){0}, 1, &(size_t){0}) != EIO)
            return false;
    }
    return true;
}

void scrub_job_run(struct journal_job *job) {
    struct scrub_job *own = (struct scrub_job *)job;
    if (own->look.wanted)
        look(own);
    if (own->step.bytes)
        step(own);
    if (own->probe.count)
        own->probe.failed = refuses_all_places(own);
    if (own->save.wanted && check_identity(own, FROM_CACHE) == SCRUB_GOOD)
        own->save.succeeded = scrub_stamp_write(job->store, own->identity, own->save.stamp);
    own->done = true;
}
