// SPDX-License-Identifier: Apache-2.0
#include "journal/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "testing/mutation.h"

static const char spare_name[] = "spare", ballast_name[] = "ballast";

enum err store_open(struct store *s, struct disk *disk, const char *folder, struct err_detail *detail) {
    s->disk = disk;
    s->folder = xstrdup(folder);
    pthread_mutex_init(&s->mutex, NULL);
    int error = strlen(folder) + 64 > STORE_PATH_BYTES_MAX ? ENAMETOOLONG : disk->make_folder(disk, folder);
    if (!error)
        error = disk->lock(disk, folder, &s->lock);
    if (error == EWOULDBLOCK)
        return err_set(detail, ERR_BUSY, "%s is in use by another process", folder);
    if (error)
        return err_set(detail, ERR_IO, "%s: %s", folder, strerror(error));
    store_measure(s);
    return ERR_OK;
}

static void file_close(struct store *s, struct store_file *f) {
    if (f->file)
        s->disk->close(s->disk, f->file);
    free(f);
}

static void spare_close(struct store *s) {
    if (s->spare)
        s->disk->close(s->disk, s->spare);
    s->spare = NULL;
    atomic_store(&s->has_spare, false);
}

void store_close(struct store *s) {
    for (size_t i = 0; i < s->count; i++) {
        CHECK(s->files[i]->users == 0);
        file_close(s, s->files[i]);
    }
    spare_close(s);
    trash_close(s);
    if (s->lock)
        s->disk->unlock(s->disk, s->lock);
    free(s->files);
    free(s->folder);
    pthread_mutex_destroy(&s->mutex);
}

int store_fail(struct store *s, int error, const char *what, const char *name) {
    if (error == 0 || atomic_exchange(&s->failed, true))
        return error;
    char text[ERR_DETAIL_BYTES];
    snprintf(text, sizeof text, "journal: cannot %s %.100s/%s: %s", what, s->folder, name, strerror(error));
    if (s->fatal)
        s->fatal(s->ctx, text);
    return error;
}

bool store_failed(const struct store *s) {
    return atomic_load(&s->failed);
}

void store_name(uint32_t number, char out[32]) {
    snprintf(out, 32, "%08x.seg", number);
}

uint32_t store_name_parse(const char *name) {
    char again[32];
    char *end;
    unsigned long number = strtoul(name, &end, 16);
    if (number == 0 || number > UINT32_MAX)
        return 0;
    store_name((uint32_t)number, again);
    return strcmp(name, again) == 0 ? (uint32_t)number : 0;
}

void store_path(const struct store *s, const char *name, char out[STORE_PATH_BYTES_MAX]) {
    int n = snprintf(out, STORE_PATH_BYTES_MAX, "%s/%s", s->folder, name);
    CHECK(n > 0 && n < STORE_PATH_BYTES_MAX);
}

/* ---- handles ---- */

/* The functions up to file_hold need the mutex. */
static size_t place(const struct store *s, uint32_t number) {
    return LOWER_BOUND(i, 0, s->count, s->files[i]->number < number);
}

static struct store_file *find(const struct store *s, uint32_t number) {
    size_t i = place(s, number);
    return i < s->count && s->files[i]->number == number ? s->files[i] : NULL;
}

/* Closes the file that has been idle longest, but not the newest, which is being written. False: none. */
static bool close_idle(struct store *s) {
    struct store_file *oldest = NULL;
    for (size_t i = 0; i + 1 < s->count; i++) {
        struct store_file *f = s->files[i];
        if (f->file && !f->users && !f->unsynced && !f->misplaced && (!oldest || f->used < oldest->used))
            oldest = f;
    }
    if (!oldest)
        return false;
    s->disk->close(s->disk, oldest->file);
    oldest->file = NULL;
    s->open_count--;
    return true;
}

static bool lacks_descriptors(int error) {
    return error == EMFILE || error == ENFILE;
}

static bool lacks_space(int error) {
    return error == ENOSPC || error == EDQUOT;
}

bool store_lacks_name(int error) {
    return error == ENOENT || error == ENOTDIR;
}

/* Tells the next start that the kernel may have dropped unsynced writes. */
static void remove_cache_mark(struct store *s) {
    if (MUTATED(failed_write_trusted))
        return;
    pthread_mutex_lock(&s->mutex);
    s->has_lost_writes = true;
    s->disk->set_cache_mark(s->disk, s->lock, false);
    pthread_mutex_unlock(&s->mutex);
}

static bool is_refusal(int error) {
    return lacks_space(error) || lacks_descriptors(error) || store_lacks_name(error);
}

/* Like store_fail. A write that is only refused says nothing about earlier ones. */
static int fail_write(struct store *s, int error, const char *what, const char *name) {
    if (error && !is_refusal(error))
        remove_cache_mark(s);
    return store_fail(s, error, what, name);
}

static uint64_t file_id(const struct store *s, struct disk_file *file) {
    return file && s->disk->file_id ? s->disk->file_id(s->disk, file) : 0;
}

static int reopen(struct store *s, struct store_file *f) {
    char name[32], path[STORE_PATH_BYTES_MAX];
    uint64_t size;
    int error;
    store_name(f->number, name);
    store_path(s, name, path);
    do
        error = s->disk->open(s->disk, path, &f->file, &size);
    while (lacks_descriptors(error) && close_idle(s));
    s->open_count += !error;
    f->id = error ? 0 : file_id(s, f->file);
    return error;
}

/* NULL: see *error, which is 0 if the segment is not in the table. */
static struct store_file *file_hold(struct store *s, uint32_t number, int *error) {
    pthread_mutex_lock(&s->mutex);
    struct store_file *f = find(s, number);
    *error = f && !f->file ? reopen(s, f) : 0;
    if (f && !*error) {
        f->users++;
        f->used = ++s->uses;
        if (s->open_count > STORE_OPEN_FILES_MAX) /* only now, because a closed file may not open again */
            close_idle(s);
    }
    pthread_mutex_unlock(&s->mutex);
    return *error ? NULL : f;
}

static void file_release(struct store *s, struct store_file *f) {
    pthread_mutex_lock(&s->mutex);
    bool last = --f->users == 0 && f->gone;
    pthread_mutex_unlock(&s->mutex);
    if (last)
        file_close(s, f);
}

struct store_file *store_add(struct store *s, uint32_t number, struct disk_file *file, uint64_t bytes) {
    struct store_file *f = xmalloc(sizeof *f);
    *f = (struct store_file){.number = number, .bytes = bytes, .size = bytes, .file = file, .id = file_id(s, file)};
    s->files_bytes += bytes;
    f->seal = s->running ? STORE_UNSEALED : STORE_SEAL_UNKNOWN;
    pthread_mutex_lock(&s->mutex);
    xgrow(&s->files, &s->capacity, s->count + 1, sizeof *s->files);
    size_t at = place(s, number);
    memmove(s->files + at + 1, s->files + at, (s->count++ - at) * sizeof *s->files);
    s->files[at] = f;
    f->used = ++s->uses;
    if (++s->open_count > STORE_OPEN_FILES_MAX)
        close_idle(s);
    pthread_mutex_unlock(&s->mutex);
    return f;
}

static struct store_view view_of(const struct store_file *f) {
    return (struct store_view){
        .number = f->number, .seal = f->seal, .bytes = f->bytes, .changed = f->changed, .id = f->file ? f->id : 0};
}

struct store_view *store_views(struct store *s, size_t *count) {
    pthread_mutex_lock(&s->mutex);
    struct store_view *views = xcalloc(s->count + 1, sizeof *views);
    for (size_t i = 0; i < s->count; i++)
        views[i] = view_of(s->files[i]);
    *count = s->count;
    pthread_mutex_unlock(&s->mutex);
    return views;
}

bool store_view(struct store *s, uint32_t number, struct store_view *out) {
    pthread_mutex_lock(&s->mutex);
    const struct store_file *f = find(s, number);
    if (f)
        *out = view_of(f);
    pthread_mutex_unlock(&s->mutex);
    return f != NULL;
}

void store_looked(struct store *s, const struct store_view *view, bool misplaced) {
    pthread_mutex_lock(&s->mutex);
    struct store_file *f = find(s, view->number);
    if (f) {
        f->changed = view->changed;
        f->misplaced = misplaced;
    }
    pthread_mutex_unlock(&s->mutex);
}

/* ---- the spare ---- */

/* Halve segment_bytes as often as necessary, so that removed segments can be reused. */
static uint32_t fitting_bytes(const struct store *s) {
    uint64_t room = atomic_load(&s->free_bytes) + (s->spare ? s->spare_bytes : 0);
    uint32_t bytes = s->segment_bytes;
    while (bytes / 2 >= STORE_SEGMENT_BYTES_MIN && bytes > room / STORE_SEGMENT_PART)
        bytes = bytes / 2 / 8 * 8;
    while (!s->spare && bytes / 2 >= STORE_SEGMENT_BYTES_LEAST && bytes > room / 2)
        bytes = bytes / 2 / 8 * 8;
    return bytes;
}

/* Another program has probably filled the disk, and may take whatever the journal frees. So the journal keeps a
 * spare of any size. */
static bool is_starved(const struct store *s) {
    return s->free_bytes < s->reserve / 4;
}

static void spare_is(struct store *s, struct disk_file *file, uint32_t bytes, bool reused) {
    s->spare = file;
    atomic_store(&s->has_spare, file != NULL);
    s->over_quota = s->over_quota && !file;
    s->spare_bytes = bytes;
    s->spare_reused = reused;
    atomic_store(&s->next_bytes, bytes);
}

void store_add_spare(struct store *s, struct disk_file *file, uint64_t size) {
    uint32_t bytes = fitting_bytes(s);
    bool fits = size >= bytes && size < 2 * (uint64_t)bytes; /* an old segment has its seal at the end */
    if (fits && !store_writes_need_space(s, file))
        spare_is(s, file, bytes, true);
    else
        s->disk->close(s->disk, file); /* store_reserve removes it */
}

bool store_remove_spare(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    spare_close(s);
    store_path(s, spare_name, path);
    return s->disk->remove(s->disk, path) == 0;
}

bool store_writes_need_space(const struct store *s, struct disk_file *file) {
    return s->disk->writes_need_space && s->disk->writes_need_space(s->disk, file);
}

static bool has_reused_spare(const struct store *s) {
    return s->spare && s->spare_reused;
}

static bool spare_from_trash(struct store *s, uint32_t bytes) {
    char path[STORE_PATH_BYTES_MAX];
    store_path(s, spare_name, path);
    struct disk_file *file = trash_reuse(s, bytes, path);
    if (!file)
        return false;
    spare_close(s);
    spare_is(s, file, bytes, true);
    return true;
}

static int create_file(struct store *s, const char *path, uint64_t bytes, struct disk_file **out) {
    int error;
    trash_make_room(s, bytes);
    do
        error = s->disk->create(s->disk, path, bytes, out);
    while (lacks_space(error) && trash_free_file(s));
    return error;
}

void store_reserve(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    struct disk_file *file;
    uint32_t bytes = fitting_bytes(s);
    bool keeps = s->spare && (s->spare_bytes <= bytes || is_starved(s));
    if (store_failed(s) || keeps || spare_from_trash(s, bytes))
        return;
    spare_close(s);
    store_path(s, spare_name, path);
    s->disk->remove(s->disk, path); /* too large, or left by a crash */
    int error = create_file(s, path, bytes, &file);
    while (error == EDQUOT && bytes / 2 >= STORE_SEGMENT_BYTES_MIN) {
        bytes = bytes / 2 / 8 * 8;
        error = s->disk->create(s->disk, path, bytes, &file);
    }
    s->over_quota = error == EDQUOT;
    spare_is(s, error ? NULL : file, bytes, false);
}

static int give_name(struct store *s, const char *from, const char *to, struct disk_file **file) {
    int error = s->disk->rename(s->disk, from, to);
    if (error) {
        s->disk->close(s->disk, *file);
        *file = NULL;
    }
    return error;
}

/* Files are complete before they get their name, so a short segment file has lost bytes. */
static int create_whole(struct store *s, const char *to, uint64_t bytes, struct disk_file **out) {
    char path[STORE_PATH_BYTES_MAX];
    store_path(s, spare_name, path);
    if (s->spare && s->spare_bytes == bytes) {
        *out = s->spare;
        s->spare = NULL;
        atomic_store(&s->has_spare, false);
        int error = give_name(s, path, to, out);
        if (!store_lacks_name(error)) /* otherwise, somebody has deleted the spare */
            return error;
    }
    if (s->spare) /* its space may be needed */
        store_remove_spare(s);
    trash_free_scratch(s);
    store_path(s, STORE_SCRATCH_NAME, path);
    int error = create_file(s, path, bytes, out);
    return error ? error : give_name(s, path, to, out);
}

/* After an error that lost nothing: frees what was lacking, or waits for it. False: give up. */
static bool may_retry(struct store *s, int error) {
    bool freed;
    if (lacks_descriptors(error)) {
        pthread_mutex_lock(&s->mutex);
        freed = close_idle(s);
        pthread_mutex_unlock(&s->mutex);
    } else if (lacks_space(error)) {
        if (trash_free_file(s))
            return true;
        atomic_store(&s->full, true);
        s->refused = true;
        freed = store_remove_spare(s);
    } else if (store_lacks_name(error) && s->running) {
        freed = false; /* the folder may come back, and the open files may be the only copy */
    } else {
        s->refused = false;
        return false;
    }
    return freed || (s->wait_for_space && s->wait_for_space(s->waiter));
}

uint32_t store_claim(struct store *s, uint32_t least, uint32_t most) {
    char path[STORE_PATH_BYTES_MAX];
    struct disk_file *file;
    uint32_t bytes = most;
    int error;
    store_path(s, spare_name, path);
    for (;; bytes -= bytes / 4) {
        bytes = MAX(least, bytes / STORE_BLOCK_BYTES * STORE_BLOCK_BYTES);
        error = create_file(s, path, bytes, &file);
        bool try_smaller = lacks_space(error) && bytes > least;
        if (!try_smaller && !may_retry(s, error))
            break;
    }
    if (fail_write(s, error, "create", spare_name) == 0)
        spare_is(s, file, bytes, false);
    return bytes;
}

void store_keep_ballast(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    struct disk_file *file;
    store_path(s, ballast_name, path);
    if (s->disk->punch_hole && s->disk->create(s->disk, path, STORE_BALLAST_BYTES, &file) == 0)
        s->disk->close(s->disk, file);
}

static void punch_hole(struct store *s, struct disk_file *file, uint64_t offset, uint64_t bytes) {
    char path[STORE_PATH_BYTES_MAX];
    struct disk *d = s->disk;
    store_path(s, ballast_name, path);
    if (!lacks_space(d->punch_hole(d, file, offset, bytes)) || d->remove(d, path) != 0)
        return;
    d->punch_hole(d, file, offset, bytes);
    store_keep_ballast(s);
}

void store_release_unused(struct store *s, uint32_t number, uint64_t end) {
    int error;
    struct store_file *f = s->disk->punch_hole ? file_hold(s, number, &error) : NULL;
    if (!f)
        return;
    uint64_t from = roundup(end, STORE_BLOCK_BYTES), to = f->bytes / STORE_BLOCK_BYTES * STORE_BLOCK_BYTES;
    if (from < to)
        punch_hole(s, f->file, from, to - from);
    file_release(s, f);
    store_measure(s);
}

int store_begin(struct store *s, uint32_t number, uint32_t bytes) {
    char path[STORE_PATH_BYTES_MAX], name[32];
    struct disk_file *file = NULL;
    int error;
    if (store_failed(s))
        return EIO;
    store_name(number, name);
    store_path(s, name, path);
    do
        error = create_whole(s, path, bytes, &file);
    while (may_retry(s, error));
    if (!error) {
        do
            error = s->disk->sync_folder(s->disk, s->folder);
        while ((lacks_descriptors(error) || store_lacks_name(error)) && may_retry(s, error));
    }
    if (file)
        store_add(s, number, file, bytes);
    return fail_write(s, error, "create", name);
}

/* ---- bytes ---- */

int store_try_write(struct store *s, uint32_t number, uint64_t offset, const struct iovec *pieces,
                    size_t count) {
    char name[32];
    if (store_failed(s))
        return EIO;
    store_name(number, name);
    int error;
    struct store_file *f = file_hold(s, number, &error);
    CHECK(f);
    error = s->disk->write(s->disk, f->file, offset, pieces, count);
    f->unsynced = true;
    file_release(s, f);
    return is_refusal(error) ? error : fail_write(s, error, "write", name);
}

int store_write(struct store *s, uint32_t number, uint64_t offset, const struct iovec *pieces, size_t count) {
    char name[32];
    int error;
    do /* a file system that copies on write needs space even within a reserved file */
        error = store_try_write(s, number, offset, pieces, count);
    while (may_retry(s, error));
    if (!is_refusal(error))
        return error;
    store_name(number, name);
    return fail_write(s, error, "write", name);
}

void store_write_ahead(struct store *s, uint32_t number) {
    int error;
    struct store_file *f = s->disk->write_ahead && !store_failed(s) ? file_hold(s, number, &error) : NULL;
    if (!f)
        return;
    s->disk->write_ahead(s->disk, f->file);
    file_release(s, f);
}

int store_sync(struct store *s, uint32_t number) {
    char name[32];
    if (store_failed(s))
        return EIO;
    store_name(number, name);
    int error;
    struct store_file *f = file_hold(s, number, &error);
    CHECK(f);
    f->unsynced = false; /* first, because the sync may miss a write that ends meanwhile */
    error = s->disk->sync(s->disk, f->file);
    file_release(s, f);
    if (error)
        remove_cache_mark(s);
    return store_fail(s, error, "sync", name);
}

/* The seal can be written even if this fails. */
static void set_size(struct store *s, struct store_file *f, uint64_t size) {
    if (s->disk->resize)
        s->disk->resize(s->disk, f->file, size);
    s->files_bytes += size - f->size;
    f->size = size;
}

int store_seal(struct store *s, uint32_t number, const struct iovec *pieces, size_t count) {
    char name[32];
    if (store_failed(s))
        return EIO;
    store_name(number, name);
    int error;
    struct store_file *f = file_hold(s, number, &error);
    CHECK(f || error);
    if (!f)
        return 0;
    uint64_t size = f->bytes;
    for (size_t i = 0; i < count; i++)
        size += pieces[i].iov_len;
    bool shrinks = size < f->size; /* an older seal stays whole until the new one is written */
    if (!shrinks)
        set_size(s, f, size);
    error = s->disk->write(s->disk, f->file, f->bytes, pieces, count);
    if (shrinks)
        set_size(s, f, size);
    if (!error)
        error = s->disk->sync(s->disk, f->file);
    if (lacks_space(error)) /* a hole would keep the file from being reused, and half a seal looks like damage */
        set_size(s, f, f->bytes);
    f->seal = error ? STORE_UNSEALED : STORE_SEALED;
    file_release(s, f);
    /* a seal only makes the next start faster */
    return lacks_space(error) ? 0 : fail_write(s, error, "seal", name);
}

/* Remove it from the table; NULL if the file was missing when the journal was opened. */
static struct store_file *remove_from_table(struct store *s, uint32_t number, bool *idle) {
    pthread_mutex_lock(&s->mutex);
    struct store_file *f = find(s, number);
    if (f) {
        size_t at = place(s, number);
        memmove(s->files + at, s->files + at + 1, (--s->count - at) * sizeof *s->files);
        s->open_count -= f->file != NULL;
        s->files_bytes -= f->size;
        *idle = f->users == 0;
        f->gone = true;
    }
    pthread_mutex_unlock(&s->mutex);
    return f;
}

static int remove_file(struct store *s, uint32_t number, bool in_steps) {
    char name[32], path[STORE_PATH_BYTES_MAX], spare[STORE_PATH_BYTES_MAX];
    bool idle = false;
    if (store_failed(s))
        return EIO;
    store_name(number, name);
    store_path(s, name, path);
    store_path(s, spare_name, spare);
    struct store_file *f = remove_from_table(s, number, &idle);
    if (!f)
        return 0;
    bool is_reusable = idle && !f->distrusted && !f->misplaced;
    if (in_steps && is_reusable) {
        uint64_t bytes = f->bytes;
        file_close(s, f);
        trash_add(s, number, bytes);
        if (!s->spare && is_starved(s))
            spare_from_trash(s, (uint32_t)bytes);
        else if (!has_reused_spare(s) && !is_starved(s))
            spare_from_trash(s, fitting_bytes(s));
        return 0;
    }
    bool wanted = is_reusable && f->file && f->bytes == fitting_bytes(s) && !has_reused_spare(s);
    if (wanted && !store_writes_need_space(s, f->file) && s->disk->rename(s->disk, path, spare) == 0) {
        spare_close(s);
        spare_is(s, f->file, (uint32_t)f->bytes, true);
        free(f);
        return 0;
    }
    /* If the name stays or reappears, it is in no list, and recovery removes it. */
    s->disk->remove(s->disk, path);
    if (idle)
        file_close(s, f);
    return 0;
}

int store_remove(struct store *s, uint32_t number) {
    return remove_file(s, number, false);
}

void store_retire(struct store *s, uint32_t number) {
    remove_file(s, number, s->frees_in_steps && s->disk->shrink);
}

static bool space_is_tight(const struct store *s) {
    return s->full || s->free_bytes / STORE_TIGHT_RESERVES < s->reserve;
}

bool store_free_step(struct store *s) {
    if (space_is_tight(s))
        trash_free_file(s);
    else
        trash_step(s);
    store_measure(s);
    return space_is_tight(s);
}

void store_forget(struct store *s, uint32_t number) {
    bool idle = false;
    struct store_file *f = remove_from_table(s, number, &idle);
    if (f && idle)
        file_close(s, f);
}

uint64_t store_occupied(const struct store *s) {
    return s->files_bytes + s->trash.bytes + (s->has_spare ? s->next_bytes : 0);
}

void store_measure(struct store *s) {
    uint64_t bytes, total, written_ticket = s->written_ticket;
    if (s->disk->space(s->disk, s->folder, &bytes, &total) == 0) {
        uint64_t reserve = s->reserve_bytes ? s->reserve_bytes : store_reserve_of(total);
        atomic_store(&s->free_bytes, bytes);
        atomic_store(&s->measured_ticket, written_ticket);
        atomic_store(&s->disk_bytes, total);
        atomic_store(&s->reserve, reserve);
        atomic_store(&s->full, s->refused || s->over_quota || bytes < reserve + (s->full ? reserve / 4 : 0));
    }
    if (s->spare || (s->over_quota && !s->refused))
        store_reserve(s);
    else
        atomic_store(&s->next_bytes, fitting_bytes(s));
    atomic_store(&s->measuring, false);
}

void store_distrust(struct store *s, uint32_t number) {
    pthread_mutex_lock(&s->mutex);
    struct store_file *f = find(s, number);
    if (f)
        f->distrusted = true;
    pthread_mutex_unlock(&s->mutex);
}

/* The data may be intact. A running journal reads again later, and recovery must not find damage. */
static enum err read_without_file(struct store *s, uint32_t number, int error) {
    char name[32];
    store_name(number, name);
    if (!s->running)
        store_fail(s, error, "open", name);
    return ERR_IO;
}

enum err store_read(struct store *s, uint32_t number, uint64_t offset, void *data, size_t size, size_t *got) {
    int error;
    struct store_file *f = file_hold(s, number, &error);
    *got = 0;
    if (error == EIO)
        s->read_refused = true;
    if (!f)
        return error ? read_without_file(s, number, error) : ERR_STALE;
    error = s->disk->read(s->disk, f->file, offset, data, size, got);
    file_release(s, f);
    if (error)
        s->read_refused = true;
    return error ? ERR_IO : ERR_OK;
}

bool store_prefetch(struct store *s, uint32_t number, uint64_t offset, size_t size) {
    int error;
    struct store_file *f = s->disk->prefetch ? file_hold(s, number, &error) : NULL;
    if (!f)
        return true;
    bool cached = s->disk->prefetch(s->disk, f->file, offset, size);
    file_release(s, f);
    if (!cached && !s->fetching)
        s->missed = (struct store_range){number, offset, size};
    return cached;
}

void store_fetch(struct store *s) {
    uint8_t piece[16 * STORE_BLOCK_BYTES];
    const struct store_range *r = &s->missed;
    for (size_t at = 0, got = 1; got && at < r->size; at += got)
        if (store_read(s, r->number, r->offset + at, piece, MIN(sizeof piece, r->size - at), &got) != ERR_OK)
            break;
    s->fetching = false;
}
